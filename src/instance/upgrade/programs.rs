//! Running PostgreSQL's programs for an upgrade, and the servers that no client can reach.

use std::fs::{self, File};
use std::io::{Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::sys::signal::Signal;

use super::marker::{Upgrade, as_owner, with_layout};
use crate::instance::Instance;
use crate::instance::directories::lock;
use crate::instance::directories::paths::resolve;
use crate::instance::files::io::beside;
use crate::instance::process::procfs::process_ids;
use crate::instance::process::{environment, shutdown};
use crate::instance::session_options::to_work;
use crate::policy::lifecycle::stop::budget;
use crate::policy::upgrade::checks::Database;
use crate::policy::upgrade::output;
use crate::policy::upgrade::plan::Layout;
use crate::sys::{Deadline, Group, Pace, ProcessHandle, Program, Progress, detach, open_log_file, server_log};
use crate::types::{given_settings, split_words};

/// The programs that log in to the databases.
const CLIENTS: [&str; 3] = ["psql", "pg_dumpall", "pg_upgrade"];

/// The number in the name of a socket in the work directory.
pub(super) const PORT: &str = "50432";

/// How long programs that an earlier command has left may take to end.
const ENDING: Duration = Duration::from_secs(600);

/// How long a Ctrl-C may go unanswered.
pub(super) const BETWEEN_ANSWERS: Duration = Duration::from_millis(500);

/// Nothing leaves these servers, they wait for no standby, and they fit into memory beside the running one. Without a
/// command WAL still waits for the archive, so the old one has no gap if the upgrade is cancelled.
///
/// `pg_upgrade` does not keep background workers from writing. In the old database they would use transaction IDs that
/// the new one gives out again, and in the new one they would change files that the old one shares.
const PRIVATE: [&str; 9] = [
    "max_worker_processes=0",
    "archive_command=",
    "synchronous_standby_names=",
    "wal_log_hints=on",
    "logging_collector=off",
    "log_destination=stderr",
    "shared_buffers=128MB",
    "huge_pages=off",
    "listen_addresses=",
];

/// What a first Ctrl-C does to a program.
#[derive(Clone, Copy)]
pub(super) enum OnInterrupt<'a> {
    End,
    /// The function is called again and again, so that the user gets an answer meanwhile.
    GoOn(&'a dyn Fn()),
}

/// A program that has ended by itself.
pub(super) struct Ended {
    pub(super) has_succeeded: bool,
    /// What it has printed, or the beginning and the end of that.
    pub(super) output: String,
}

/// The two versions on this node.
pub(super) struct Programs<'a> {
    pub(super) old: Instance,
    pub(super) new: Instance,
    pub(super) work: PathBuf,
    pub(super) deadline: Deadline,
    pub(super) on_interrupt: OnInterrupt<'a>,
}

/// Where the programs' output goes. Root owns it.
pub fn log_file(instance: &Instance) -> PathBuf {
    beside(instance.log_file(), ".upgrade")
}

impl Programs<'_> {
    pub(super) fn of(instance: &Instance, upgrade: &Upgrade, deadline: Deadline) -> Self {
        let [old, new] = [&upgrade.plan.old, &upgrade.plan.new].map(|layout| with_layout(instance, layout));
        Programs { old, new, work: upgrade.work(), deadline, on_interrupt: OnInterrupt::End }
    }

    /// A program of this instance's version, with its server's variables.
    pub(super) fn program(instance: &Instance, name: &str) -> Result<Program, String> {
        let owner = instance.owner().map_err(|error| error.to_string())?;
        let program = environment::as_server(instance, Program::new(instance.program(name)).owned_by(&owner));
        // They log in to servers of both versions.
        Ok(if CLIENTS.contains(&name) { program.variable("PGOPTIONS", to_work(None, None)) } else { program })
    }

    pub(super) fn run(&self, program: &Program) -> Result<(), String> {
        self.run_with(program, None)
    }

    fn run_with(&self, program: &Program, input: Option<File>) -> Result<(), String> {
        let Ended { has_succeeded, output } = self.run_to_end(program, input)?;
        if has_succeeded { Ok(()) } else { Err(self.failure(program, &cause(&output))) }
    }

    pub(super) fn failure(&self, program: &Program, cause: &str) -> String {
        format!("{cause}; {program} failed, see {}", log_file(&self.old).display())
    }

    /// Runs it in the work directory. Its output goes to a file, so it does not end halfway when this process is killed.
    pub(super) fn run_to_end(&self, program: &Program, input: Option<File>) -> Result<Ended, String> {
        let path = log_file(&self.old);
        let unwritable = |error| format!("cannot write {}: {error}", path.display());
        let mut log = open_log_file(&path).map_err(unwritable)?;
        writeln!(log, "== {program}").map_err(unwritable)?;
        let begin = log.metadata().map_err(unwritable)?.len();
        let (output, errors) = (log.try_clone().map_err(unwritable)?, log.try_clone().map_err(unwritable)?);
        let started = Group::start(program, |command| {
            detach(command, Some(&self.work)).stdout(output).stderr(errors);
            if let Some(input) = input {
                command.stdin(input);
            }
        });
        let mut group = started.map_err(|cause| program.not_started(cause).to_string())?.terminated_on_interrupt();
        if let OnInterrupt::GoOn(_) = self.on_interrupt {
            group = group.finished_on_interrupt();
        }
        loop {
            match group.wait(self.deadline.at_most(BETWEEN_ANSWERS)).map_err(|error| error.to_string())? {
                Progress::Exited(status) => {
                    return Ok(Ended { has_succeeded: status.success(), output: output_since(log, begin) });
                }
                Progress::Interrupted => return Err("the command was interrupted".to_owned()),
                Progress::Runs if self.deadline.has_passed() => {
                    group.end(Signal::SIGTERM);
                    return Err(format!("{program} has not ended in time"));
                }
                Progress::Runs => {}
            }
            if let OnInterrupt::GoOn(answer) = self.on_interrupt {
                answer();
            }
        }
    }

    pub(super) fn initdb(&self, instance: &Instance, options: &[String]) -> Result<(), String> {
        let initdb = Self::program(instance, "initdb")?.args(["--no-sync", "--auth=trust"]).args(options);
        self.run(&initdb.arg("--pgdata").arg(instance.data_directory()))
    }

    /// The settings with which a server of this version runs on `data`, with the configuration of the real one.
    pub(super) fn private_settings(&self, layout: &Layout, data: &Path) -> Vec<String> {
        let given = given_settings(&split_words(&layout.start_opts).unwrap_or_default());
        let mut settings: Vec<_> = given.iter().map(|(name, value)| format!("{name}={value}")).collect();
        // `pg_upgrade` sets these itself, before the options that it is given.
        settings.retain(|setting| !setting.starts_with("port=") && !setting.starts_with("unix_socket_"));
        settings.extend(PRIVATE.map(str::to_owned));
        // Debian's directory for statistics is that of the running server.
        settings
            .push(if layout.major >= 15 { "archive_library=" } else { "stats_temp_directory=pg_stat_tmp" }.to_owned());
        let config_file = with_layout(&self.old, layout).parameters.config_file();
        settings.push(format!("config_file={}", config_file.display()));
        settings.push(format!("data_directory={}", data.display()));
        settings.push(format!("external_pid_file={}", self.work.join("external.pid").display()));
        settings
    }

    /// Like `private_settings`, for a server to which the programs log in. Only the system user can reach its socket.
    pub(super) fn settings_for_logins(&self, layout: &Layout, data: &Path) -> Vec<String> {
        let rules = format!("hba_file={}", self.work.join(HBA).display());
        [self.private_settings(layout, data), vec![rules, "ssl=off".to_owned()]].concat()
    }

    pub(super) fn admit_logins(&self) -> Result<(), String> {
        let file = self.work.join(HBA);
        as_owner(&self.old, move || fs::write(file, "local all all trust\n"))
    }

    /// Starts a server, does `work`, and stops it.
    pub(super) fn while_running(
        &self,
        instance: &Instance,
        settings: &[String],
        work: impl FnOnce() -> Result<(), String>,
    ) -> Result<(), String> {
        let socket = [format!("port={PORT}"), format!("unix_socket_directories={}", self.work.display())];
        let pg_ctl = Self::program(instance, "pg_ctl")?.args(["--timeout=3600", "-D"]).arg(instance.data_directory());
        self.run(&pg_ctl.clone().args(["start", "-o", &for_pg_ctl(&[settings, &socket].concat())?]))?;
        work()?;
        self.run(&pg_ctl.arg("stop"))
    }

    /// A server without any other process, which reads its statements from `input`.
    pub(super) fn run_single(&self, instance: &Instance, settings: &[String], input: &str) -> Result<(), String> {
        let (file, input) = (self.work.join("input.sql"), input.to_owned());
        let input = as_owner(instance, move || fs::write(&file, input).and_then(|()| File::open(&file)))?;
        let postgres = Self::program(instance, "postgres")?.args(["--single", "-D"]).arg(instance.data_directory());
        let postgres = postgres.args(settings.iter().flat_map(|setting| ["-c", setting]));
        self.run_with(&postgres.args(["-c", "exit_on_error=on", "template1"]), Some(input))
    }

    /// A client of the server of [`Self::while_running`].
    pub(super) fn client(&self, instance: &Instance, name: &str, database: &Database) -> Result<Program, String> {
        let program = Self::program(instance, name)?.arg("--host").arg(&self.work);
        Ok(program.args(["--port", PORT, "--username", &database.install_user]))
    }

    /// Ends the programs and servers that work on the new directories, as after a kill of the command. Their files are
    /// about to be removed, so none is shut down cleanly.
    pub(super) fn end_leftovers(&self) -> Result<(), String> {
        let (mut pace, time_limit) = (Pace::up_to(Duration::from_millis(100)), self.deadline.at_most(ENDING));
        loop {
            let left = self.leftovers();
            if left.is_empty() {
                return Ok(());
            }
            for pid in &left {
                let _ = ProcessHandle::of(*pid).and_then(|process| process.send(Signal::SIGQUIT));
            }
            if !pace.step(time_limit) {
                return Err(format!("the processes {left:?} of an earlier attempt do not end; kill them"));
            }
        }
    }

    fn leftovers(&self) -> Vec<i32> {
        let places = [resolve(&self.work), resolve(self.new.data_directory())];
        let uid = self.old.owner().map(|owner| owner.uid());
        let is_left = |pid: &i32| {
            let directory = fs::read_link(format!("/proc/{pid}/cwd")).unwrap_or_default();
            places.iter().any(|place| directory.starts_with(place))
                && uid.as_ref().is_ok_and(|uid| crate::sys::runs_as(*pid, *uid))
                && [&self.old, &self.new].iter().any(|instance| lock::is_ours(*pid, &instance.parameters.bindir))
        };
        process_ids().filter(is_left).collect()
    }

    /// Stops the server that a killed `pg_upgrade` has left on the old data.
    pub(super) fn stop_old_server(&self) -> Result<(), String> {
        shutdown::stop(&self.old, budget(ENDING), &[], &|| false).map(drop).map_err(|error| error.to_string())
    }
}

const HBA: &str = "pg_hba.conf";

/// Settings as one option of `pg_ctl` or `pg_upgrade`. The first hands it to a shell, and the second puts it into double
/// quotes for another one before that.
pub(super) fn for_pg_ctl(settings: &[String]) -> Result<String, String> {
    if let Some(setting) = settings.iter().find(|setting| setting.contains(['\'', '"', '$', '`', '\\', '\n'])) {
        return Err(format!("pg_upgrade cannot pass on {setting:?}; move it from start_opts into postgresql.conf"));
    }
    Ok(settings.iter().map(|setting| format!("-c '{setting}'")).collect::<Vec<_>>().join(" "))
}

/// What was written to the log since `begin`. Of much, it is the beginning and the end.
fn output_since(mut log: File, begin: u64) -> String {
    const PART: u64 = 1 << 16;
    let (mut bytes, length) = (Vec::new(), log.metadata().map_or(0, |file| file.len()));
    for from in [begin, length.saturating_sub(PART).max(begin + PART)] {
        let _ = log.seek(SeekFrom::Start(from)).and_then(|_| (&log).take(PART).read_to_end(&mut bytes));
    }
    String::from_utf8_lossy_owned(bytes)
}

/// `initdb` lists each step that has succeeded, and then explains in several lines.
fn cause(output: &str) -> String {
    server_log::failure(output).unwrap_or_else(|| output::failure(output, &[]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_setting_reaches_a_shell_as_code() {
        let settings = ["a=".to_owned(), "data_directory=/my data; x".to_owned()];
        assert_eq!(for_pg_ctl(&settings).unwrap(), "-c 'a=' -c 'data_directory=/my data; x'");
        for setting in ["a=$(id)", "a=`id`", "a='", "a=\"", "a=\\"] {
            assert!(for_pg_ctl(&[setting.to_owned()]).is_err(), "{setting}");
        }
    }
}
