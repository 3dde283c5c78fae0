//! Elections: standing as a candidate, voting, deciding, and the final position of a stopped node.

pub(crate) mod candidacy;
pub(crate) mod catch_up;
pub(crate) mod conclusion;
pub(crate) mod confirmation;
pub(crate) mod exclusion;
pub(crate) mod final_position;
pub(crate) mod lineage;
mod misconfigured;
pub(crate) mod notes;
pub(crate) mod poll;
pub(crate) mod reservation;
pub(crate) mod unmonitored;
pub(crate) mod voter;
