//! SBD, quorum devices and drills: `docs/fencing.md`.

pub(super) mod create;
pub(super) mod drill;
pub(super) mod sbd;
