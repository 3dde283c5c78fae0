//! Becoming the primary, and what its monitor maintains in the cluster.

pub(crate) mod handover;
pub(crate) mod origin;
pub(crate) mod promotion;
pub(crate) mod record;
pub(crate) mod scores;
pub(crate) mod strikes;
