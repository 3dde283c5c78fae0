//! The local PostgreSQL: facts read from it, orders given to it. It knows nothing of the cluster.
//!
//! The modules are layers, and each uses only those before it: [`files`], [`process`], [`wal`], [`server`],
//! `archive`, `directories`, [`rejoin`], [`position`]. `restore` and `upgrade` stand beside the rejoin, whose worker fills their
//! standbys. [`peer`] and [`server_status`] use its credentials to ask the servers of other nodes.

pub mod address;
pub mod admission;
pub mod archive;
pub mod checkup;
pub mod directories;
pub mod files;
pub mod handshake;
pub mod installation;
pub mod listener;
pub mod other_site;
pub mod peer;
pub mod pgbouncer;
pub mod position;
pub mod prepared;
pub mod process;
pub mod psql;
pub mod reconnection;
pub mod rejoin;
pub mod restore;
pub mod server;
pub mod server_status;
pub mod session_options;
pub mod tickle;
pub mod unit;
pub mod upgrade;
pub mod wal;

pub use files::as_owner::AsOwnerError;
pub use files::control::{ControlData, ControlError};
pub use files::pidfile::PidFile;
pub use files::settings::SettingsError;
pub use files::signal_file::SignalFileError;
pub use process::launch::{LaunchError, Launched};
pub use process::progress::Watch;
pub use process::shutdown::{EndError, Ending};
pub use server::error::SqlError;
pub use server::observe::Observation;
pub use server::session::Session;
pub use server::slots::SlotFacts;
pub use server::standbys::{Receiver, Sending};
pub use server::temporary_upstream::{TemporaryUpstream, TemporaryUpstreamError};
pub use server::upstream::{Following, Upstream};
pub use wal::timelines::WalError;

use std::path::{Path, PathBuf};

use crate::parameters::Parameters;
use crate::sys::{IdentityError, Owner, Remarks};
use process::scanner::LastLook;

/// The only entry of a new file system.
pub(in crate::instance) const LOST_AND_FOUND: &str = "lost+found";

/// The instance as the parameters describe it.
#[derive(Clone, Debug)]
pub struct Instance {
    parameters: Parameters,
    log_file: PathBuf,
    last_look: LastLook,
    remarks: Remarks,
}

impl Instance {
    /// The instance of this resource. Nothing is read yet.
    pub fn new(parameters: &Parameters, resource: &str) -> Self {
        let log_file = Path::new("/var/log/pgbaton").join(format!("{resource}.log"));
        Instance {
            parameters: parameters.clone(),
            log_file,
            last_look: Default::default(),
            remarks: Remarks::default(),
        }
    }

    /// What the readers of this instance have passed over or worked around.
    pub fn remarks(&self) -> &Remarks {
        &self.remarks
    }

    pub fn parameters(&self) -> &Parameters {
        &self.parameters
    }

    /// The data directory.
    pub fn data_directory(&self) -> &Path {
        self.parameters.data_directory()
    }

    /// Where the server's output goes until its logging collector runs.
    pub fn log_file(&self) -> &Path {
        &self.log_file
    }

    /// The user that owns the instance according to `system_user`.
    pub fn configured_owner(&self) -> Result<Owner, IdentityError> {
        Owner::lookup(&self.parameters.system_user).inspect(|owner| self.remark_on_groups(owner))
    }

    /// The instance's system user: the configured one or, if that does not exist, the owner of the data directory. A
    /// typo in the parameter must not make a healthy server look dead.
    pub fn owner(&self) -> Result<Owner, IdentityError> {
        let of_directory = || Owner::of_path(self.data_directory()).inspect(|owner| self.remark_on_groups(owner));
        self.configured_owner().or_else(|error| of_directory().ok_or(error))
    }

    fn remark_on_groups(&self, owner: &Owner) {
        if owner.has_local_groups_only() {
            self.remarks.add(format!("the groups of {} cannot be looked up in time; using /etc/group", owner.name()));
        }
    }

    /// The path of one of PostgreSQL's programs.
    pub fn program(&self, name: &str) -> PathBuf {
        self.parameters.bindir.join(name)
    }
}
