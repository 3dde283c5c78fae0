//! The local PostgreSQL: facts read from it, orders given to it. It knows nothing of the cluster.

pub mod files;
pub mod process;
pub mod rejoin;
pub mod server;
pub mod wal;

pub use files::as_owner::AsOwnerError;
pub use files::control::{ControlData, ControlError};
pub use files::pidfile::{PidFile, PostmasterStatus};
pub use files::settings::SettingsError;
pub use files::signal_file::SignalFileError;
pub use process::launch::{LaunchError, Launched};
pub use process::progress::Watch;
pub use process::shutdown::{Decoding, EndError, Ending};
pub use server::detour::{Detour, DetourError};
pub use server::following::Following;
pub use server::observe::Observation;
pub use server::session::{Session, SqlError};
pub use server::slots::SlotFacts;
pub use server::standbys::{Receiver, Sending};
pub use server::upstream::Upstream;
pub use wal::planted::Archiving;
pub use wal::timelines::WalError;

use std::path::{Path, PathBuf};

use crate::parameters::Parameters;
use crate::sys::{Deadline, IdentityError, Owner, Program};
use crate::types::Failure;
use files::io;
use process::processes;
use rejoin::{abandon, nursery};

/// What a new file system has in it.
const LOST_AND_FOUND: &str = "lost+found";

/// The instance as the parameters describe it.
#[derive(Clone, Debug)]
pub struct Instance {
    parameters: Parameters,
    log_file: PathBuf,
    last_look: processes::LastLook,
}

impl Instance {
    /// The instance of this resource. Nothing is looked at yet.
    #[must_use]
    pub fn new(parameters: &Parameters, resource: &str) -> Self {
        let log_file = Path::new("/var/log/pgbaton").join(format!("{resource}.log"));
        Instance { parameters: parameters.clone(), log_file, last_look: Default::default() }
    }

    /// The data directory.
    #[must_use]
    pub fn data_directory(&self) -> &Path {
        self.parameters.data_directory()
    }

    /// Where the server's output goes until its logging collector runs.
    #[must_use]
    pub fn log_file(&self) -> &Path {
        &self.log_file
    }

    /// The user that owns the instance according to `system_user`.
    ///
    /// # Errors
    /// When there is no such user.
    pub fn configured_owner(&self) -> Result<Owner, IdentityError> {
        Owner::lookup(&self.parameters.system_user)
    }

    /// The user that owns the instance: the configured one, or if there is none by that name the data
    /// directory's owner, so that a slip in the parameter does not make a healthy server look dead.
    ///
    /// # Errors
    /// When neither is a user.
    pub fn owner(&self) -> Result<Owner, IdentityError> {
        self.configured_owner().or_else(|error| Owner::of_path(self.data_directory()).ok_or(error))
    }

    /// The major version of the data directory, as `PG_VERSION` says it.
    #[must_use]
    pub fn version(&self) -> String {
        let text = io::read_small(&self.data_directory().join("PG_VERSION"));
        text.unwrap_or_default().trim().to_owned()
    }

    /// The number of the major version, when `PG_VERSION` says one.
    #[must_use]
    pub fn major_version(&self) -> Option<u32> {
        self.version().split('.').next()?.parse().ok()
    }

    /// The path of one of PostgreSQL's programs.
    #[must_use]
    pub fn program(&self, name: &str) -> PathBuf {
        self.parameters.bindir.join(name)
    }

    /// Whether the data directory is there to be filled: empty, or not made yet in a directory that is there.
    #[must_use]
    pub fn has_empty_directory(&self) -> bool {
        let data = self.data_directory();
        match std::fs::read_dir(data) {
            Ok(_) => !nursery::is_in_use(data),
            Err(_) => !data.exists() && data.parent().is_some_and(Path::is_dir),
        }
    }

    /// What is missing on this node, if anything: the data directory, or a program.
    #[must_use]
    pub fn missing(&self) -> Option<String> {
        let data = self.data_directory();
        if !data.join("PG_VERSION").is_file() {
            if abandon::was_abandoned(data) {
                return Some(format!(
                    "{} is half rewound or cloned, and its return was ended by 'pgbaton abandon'; put a copy of the database \
                     there, or empty the directory and set rejoin=clone",
                    data.display()
                ));
            }
            let entries = std::fs::read_dir(data).into_iter().flatten().flatten();
            let names: Vec<_> = entries.take(2).map(|entry| entry.file_name()).collect();
            let data = data.display();
            if names == [LOST_AND_FOUND] {
                return Some(format!(
                    "{data} is a new volume: remove its {LOST_AND_FOUND}, which PostgreSQL's programs stumble over, or use a directory in it"
                ));
            }
            return Some(format!(
                "{data} is not a data directory: it has no PG_VERSION; mount it, or correct pgdata or datadir"
            ));
        }
        self.missing_program()
    }

    /// A program of the server's that is missing. A node without them is there for other resources, or for quorum.
    #[must_use]
    pub fn missing_program(&self) -> Option<String> {
        let programs = ["postgres", "pg_ctl", "pg_controldata"];
        let missing = programs.iter().map(|name| self.program(name)).find(|path| !path.is_file())?;
        Some(format!("{} is missing; install PostgreSQL's server, or correct bindir", missing.display()))
    }

    /// Whether any server process of the data directory is alive.
    #[must_use]
    pub fn is_running(&self) -> bool {
        !processes::processes(self).all().is_empty()
    }

    /// Tells the server to leave recovery, and does not wait for that.
    ///
    /// # Errors
    /// When `pg_ctl` cannot be run or refuses.
    pub fn promote(&self, deadline: Deadline) -> Result<(), Failure> {
        let owner = self.owner().map_err(Failure::of)?;
        let program = Program::new(self.program("pg_ctl")).owned_by(&owner);
        let program = program.args(["promote", "--no-wait", "--silent", "-D"]).arg(self.data_directory());
        program.run(deadline).map(drop).map_err(|e| Failure::generic(format!("cannot promote: {e}")))
    }
}
