//! The shell in which an administrator's commands run, as they would for the server.

use super::environment;
use crate::instance::Instance;
use crate::policy::archive::command::archive_command_for;
use crate::sys::{Deadline, Program};

/// `/bin/sh`, as the system user and with the server's variables.
pub(in crate::instance) fn program(instance: &Instance) -> Result<Program, String> {
    let owner = instance.owner().map_err(|e| e.to_string())?;
    Ok(environment::as_server(instance, Program::new("/bin/sh").owned_by(&owner)))
}

/// Refuses a command that the shell cannot parse, or that begins with the name of a program that is not there.
pub(in crate::instance) fn refuse_mistyped(
    instance: &Instance,
    command: &str,
    deadline: Deadline,
) -> Result<(), String> {
    program(instance)?.args(["-nc", command]).run(deadline).map_err(|e| e.to_string())?;
    let is_plain = |word: &&str| word.chars().all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c));
    // A relative path counts from the data directory.
    let is_found_from_anywhere = |word: &&str| word.starts_with('/') || !word.contains('/');
    let first = command.split_whitespace().next().filter(is_plain).filter(is_found_from_anywhere);
    let Some(first) = first else { return Ok(()) };
    let found = program(instance)?.args(["-c", "command -v \"$0\"", first]).run(deadline);
    let user = &instance.parameters.system_user;
    found.map(drop).map_err(|_| format!("{user} finds no program {first}; correct the command"))
}

/// Refuses a `restore_command` that ends as the shell does for a program that it cannot find or run. The startup process
/// would exit on that. It is asked for a file that no archive has, and one that is slow to say so passes.
pub(in crate::instance) fn refuse_unrunnable(
    instance: &Instance,
    command: &str,
    deadline: Deadline,
) -> Result<(), String> {
    const MISSING: &str = "00000000.history";
    let command = archive_command_for(&command.replace("%r", MISSING), "/dev/null", MISSING);
    let shell = program(instance)?.args(["-c", "cd \"$0\" && exec timeout 2 /bin/sh -c \"$1\""]);
    match shell.arg(instance.data_directory()).arg(command).output(deadline) {
        Ok(output) if matches!(output.status.code(), Some(126 | 127)) => {
            Err(format!("{}; correct the command", output.stderr.lines().last().unwrap_or("it cannot be run")))
        }
        _ => Ok(()),
    }
}
