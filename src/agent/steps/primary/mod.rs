//! Becoming the primary, and what its monitor maintains in the cluster.

pub(crate) mod disqualifications;
pub(crate) mod handover;
pub(crate) mod notes;
pub(crate) mod origin;
pub(crate) mod promotion;
pub(crate) mod promotion_history;
pub(crate) mod publication;
pub(crate) mod resumption;
pub(crate) mod scoring;
pub(crate) mod second_promotion;
