//! The executable: `pgbaton ocf ACTION` for Pacemaker, anything else for administrators.

use pgbaton::ocf::{Environment, report};
use pgbaton::operator::Invocation;
use pgbaton::types::Failure;
use pgbaton::{agent, operator, sys};

fn main() {
    std::panic::set_hook(Box::new(|panic| {
        let place = panic.location().map_or(String::new(), |at| format!(" at {}:{}", at.file(), at.line()));
        report(&Failure::generic(format!("internal error{place}, please report it: {panic}")));
        std::process::exit(1);
    }));
    sys::exit(exit_code());
}

/// The OCF side is parsed by hand: an unknown action must exit 3, and clap's usage errors exit 2, which
/// Pacemaker reads as "wrong arguments".
fn exit_code() -> i32 {
    let mut arguments = std::env::args_os().skip(1);
    let first = arguments.next().unwrap_or_default();
    if first == "reconnect" && std::env::var_os("OCF_RESOURCE_INSTANCE").is_some() {
        agent::reconnect(&Environment::of_this_process(), &arguments.next().unwrap_or_default().to_string_lossy());
        sys::flush_log();
        return 0;
    }
    if first == "wake-clients" && std::env::var_os("OCF_RESOURCE_INSTANCE").is_some() {
        agent::wake_clients(&Environment::of_this_process());
        sys::flush_log();
        return 0;
    }
    if first == "pgbouncer" {
        return operator::pgbouncer_worker() as i32;
    }
    if first == "upgrade-node" {
        return operator::upgrade_worker() as i32;
    }
    let asks_for_help = std::env::args_os().nth(2).is_some_and(|word| word == "--help" || word == "-h");
    if first == "ocf" && !asks_for_help {
        // As the interpreter of the entry in `resource.d` it gets that file's path first (execve(2)).
        let mut arguments = arguments.peekable();
        arguments.next_if(|word| word.as_encoded_bytes().contains(&b'/'));
        let word = arguments.next().unwrap_or_default();
        return ocf(&word.to_string_lossy());
    }
    match Invocation::parse() {
        Ok(invocation) => invocation.run(ocf, rejoin),
        Err(exit) => exit as i32,
    }
}

/// The rejoin worker: started by the agent, as the instance's system user.
fn rejoin(ticket: u64) -> i32 {
    let done = agent::rejoin(&Environment::of_this_process(), ticket);
    if let Err(failure) = &done {
        log::error!("rejoin failed: {failure}");
    }
    sys::flush_log();
    i32::from(done.is_err())
}

fn ocf(word: &str) -> i32 {
    let environment = Environment::of_this_process();
    let answered = sys::apart(agent::patience(&environment), || act(word, &environment));
    answered.unwrap_or_else(|why| {
        let failure = Failure::generic(why);
        report(&failure);
        failure.code().number()
    })
}

fn act(word: &str, environment: &Environment) -> i32 {
    match agent::run(word, environment) {
        Ok(code) => {
            sys::flush_log();
            code.number()
        }
        Err(failure) => {
            log::error!("{word} failed: {failure}");
            sys::flush_log();
            report(&failure);
            failure.code().number()
        }
    }
}
