//! The decisions. Nothing here reads, writes, waits or logs: facts come in by reference, an enum goes
//! out. One file per subject, which opens with its rules.

pub(crate) mod absence;
pub(crate) mod address;
pub(crate) mod archive;
pub mod change;
pub mod condition;
pub(crate) mod connections;
pub(crate) mod constraints;
pub mod convert;
pub mod doctor;
pub(crate) mod drill;
pub mod election;
pub(crate) mod findings;
pub mod follow;
pub mod health;
pub(crate) mod instance_state;
pub mod lag;
pub mod lifecycle;
pub(crate) mod listening;
pub(crate) mod loaded_certificate;
pub(crate) mod log_time;
pub mod login;
pub(crate) mod next_start;
pub mod overview;
pub(crate) mod pgbouncer;
pub(crate) mod reachability;
pub(crate) mod reason_kind;
pub(crate) mod reconnection;
pub mod rejoin;
pub(crate) mod remedy;
pub(crate) mod restore;
pub(crate) mod secrets;
pub(crate) mod server_messages;
pub mod settings;
pub(crate) mod setup;
pub mod site;
pub mod slots;
pub(crate) mod standby_health;
pub mod stream;
pub(crate) mod subscriptions;
pub mod succession;
pub mod sync;
pub(crate) mod turn;
pub(crate) mod upgrade;
pub mod wal_end;
pub(crate) mod warnings;

// The paths of earlier releases.
#[doc(hidden)]
pub mod degraded {
    pub use crate::policy::condition::{DegradedMemory as Memory, DegradedStep as Step, degraded_step as step};
}
#[doc(hidden)]
pub use self::{
    election::scores as score,
    lifecycle::{demote, monitor, promote, start, stop},
    rejoin::aside,
    slots::primary_slot,
};
#[doc(hidden)]
pub mod conninfo {
    pub use crate::types::{Conninfo, ConninfoError};
}
#[doc(hidden)]
pub mod hold {
    pub use crate::policy::slots::hold::{hold, is_away};
    pub use crate::types::Hold;
}
