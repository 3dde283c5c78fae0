//! Becoming the primary, and what its monitor maintains in the cluster.

pub(crate) mod chronicle;
pub(crate) mod disqualifications;
pub(crate) mod handover;
pub(crate) mod origin;
pub(crate) mod promotion;
pub(crate) mod record;
pub(crate) mod scores;
