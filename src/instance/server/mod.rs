//! The running server, asked by SQL.

pub mod archiver;
pub(crate) mod clients;
pub mod connect;
pub mod error;
pub mod failover_slots;
pub(crate) mod forewarning;
pub mod loaded;
pub(in crate::instance) mod locked;
pub mod login;
pub mod observe;
pub(crate) mod reads;
pub mod replay;
pub mod row;
pub mod session;
pub(crate) mod slot_copying;
pub mod slots;
pub mod standbys;
pub(crate) mod subscriptions;
pub mod sync;
pub mod temporary_upstream;
pub mod upstream;

// The paths of earlier releases.
#[doc(hidden)]
pub use self::{loaded as sizes, login as first_reply, replay as conflict};
#[doc(hidden)]
pub mod following {
    pub use crate::instance::server::upstream::{Following, following as status, recovery_from_archive};
}
