//! The package, and what depends on a version of PostgreSQL.

pub(crate) mod major;
pub(super) mod major_interrupted;
pub(super) mod major_of_real_data;
pub(super) mod major_old_cib;
pub(super) mod major_rolled_back;
pub(super) mod package;
pub(super) mod subscriber;
pub(crate) mod upgrades;
