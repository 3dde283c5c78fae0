//! Elections: standing for one, voting, deciding, and what a stopped node leaves for the next.

pub(crate) mod candidacy;
pub(crate) mod catch_up;
pub(crate) mod confirmation;
pub(crate) mod exclusion;
pub(crate) mod final_position;
pub(crate) mod lineage;
pub(crate) mod poll;
pub(crate) mod reservation;
pub(crate) mod unwatched;
pub(crate) mod voter;
