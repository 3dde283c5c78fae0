//! Changes to a running cluster: orders, cluster-wide settings, restarts.

pub(crate) mod comeback;
pub(crate) mod cure;
pub(crate) mod hba;
pub mod orders;
pub mod pending;
pub mod restarts;

// The paths of earlier releases.
#[doc(hidden)]
pub use self::pending as effect;
