//! Becoming the primary, and what its monitor maintains in the cluster.

pub mod disqualifications;
pub mod handover;
pub mod notes;
pub mod origin;
pub mod promotion;
pub mod promotion_history;
pub mod publication;
pub mod resumption;
pub mod scoring;
pub mod second_promotion;
