//! pgbaton: PostgreSQL high availability under Pacemaker.
//!
//! `agent` has the OCF actions, and `operator` the administrator's commands. Both get their facts from `survey`,
//! leave decisions to `policy`, and act through `instance` and `cluster`. `docs/internals/architecture.md` describes
//! the layers, follows a promotion and a rejoin through the code, and says where a change goes.

mod agent;
mod cluster;
mod instance;
pub mod internals;
mod ocf;
mod operator;
mod parameters;
mod policy;
mod secret_names;
mod survey;
mod sys;
mod types;

use std::ffi::OsString;

use crate::ocf::{Environment, report};
use crate::types::Failure;

/// The executable: `pgbaton ocf ACTION` for Pacemaker, anything else for administrators.
pub fn main() {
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
    let words: Vec<_> = std::env::args_os().skip(1).collect();
    if let Some(worker) = Worker::named(&words) {
        return worker.run();
    }
    let asks_for_help = words.get(1).is_some_and(|word| word == "--help" || word == "-h");
    if words.first().is_some_and(|first| first == "ocf") && !asks_for_help {
        let (debug, rest): (Vec<_>, Vec<_>) = words[1..].iter().partition(|word| *word == "--debug");
        if !debug.is_empty() {
            sys::ask_for_debug_log();
        }
        // As the interpreter of the entry in `resource.d` it gets that file's path first (execve(2)).
        let mut rest = rest.into_iter().peekable();
        rest.next_if(|word| word.as_encoded_bytes().contains(&b'/'));
        return ocf(&rest.next().map(|word| word.to_string_lossy()).unwrap_or_default());
    }
    operator::run(words, ocf, |ticket| Worker::Rejoin { ticket }.run())
}

/// Every process that pgbaton starts for work that outlasts an action or a command.
enum Worker<'a> {
    /// Rewinds or clones the instance, or archives its WAL, as the instance's system user.
    Rejoin { ticket: u64 },
    /// Has a standby connect to the primary of a new timeline.
    Reconnect { timeline: String },
    /// Wakes the clients of the last primary.
    WakeClients,
    /// Is a standby's `restore_command`.
    RestoreWal(&'a [OsString]),
    /// Resumes or reconnects PgBouncer, or runs the checkpoint before its pause.
    Pgbouncer(&'a [OsString]),
    /// Takes a standby's step of a major upgrade.
    UpgradeNode(&'a [OsString]),
}

impl<'a> Worker<'a> {
    /// The worker that the first argument names. `rejoin` is left to the parser, which has it as a hidden command.
    fn named(words: &'a [OsString]) -> Option<Self> {
        let is_from_agent = || std::env::var_os("OCF_RESOURCE_INSTANCE").is_some();
        match words.first()?.to_str()? {
            "reconnect" if is_from_agent() => Some(Worker::Reconnect {
                timeline: words.get(1).cloned().unwrap_or_default().to_string_lossy().into_owned(),
            }),
            "wake-clients" if is_from_agent() => Some(Worker::WakeClients),
            policy::archive::delivery::WORKER => Some(Worker::RestoreWal(&words[1..])),
            "pgbouncer" => Some(Worker::Pgbouncer(words)),
            "upgrade-node" => Some(Worker::UpgradeNode(words)),
            _ => None,
        }
    }

    /// Returns the exit code.
    fn run(self) -> i32 {
        let environment = Environment::of_this_process();
        let mut code = 0;
        match self {
            Worker::Rejoin { ticket } => {
                if let Err(failure) = agent::rejoin(&environment, ticket) {
                    log::error!("rejoin failed: {failure}");
                    code = 1;
                }
            }
            Worker::Reconnect { timeline } => agent::reconnect(&environment, &timeline),
            Worker::WakeClients => agent::wake_clients(&environment),
            Worker::RestoreWal(words) => {
                let words: Vec<_> = words.iter().map(|word| word.to_string_lossy().into_owned()).collect();
                return i32::from(!instance::archive::restore_wal::run(&words));
            }
            Worker::Pgbouncer(words) => return operator::pgbouncer_worker(words) as i32,
            Worker::UpgradeNode(words) => return operator::upgrade_worker(words) as i32,
        }
        sys::flush_log();
        code
    }
}

fn ocf(word: &str) -> i32 {
    let environment = Environment::of_this_process();
    let answered = sys::apart(agent::time_limit(&environment), || act(word, &environment));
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
