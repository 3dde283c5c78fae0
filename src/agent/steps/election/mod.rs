//! Elections: standing as a candidate, voting, deciding, and the final position of a stopped node.

pub mod candidacy;
pub mod catch_up;
pub mod conclusion;
pub mod confirmation;
pub mod exclusion;
pub mod final_position;
pub mod lineage;
mod misconfigured;
pub mod notes;
pub mod poll;
pub mod reservation;
pub mod unmonitored;
pub mod voter;
