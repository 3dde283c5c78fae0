//! Who may be promoted: the rules of an election, and the scores and records that prepare it.

pub mod ballots;
pub mod candidacy;
pub mod catch_up;
pub mod cause;
pub mod confirmation;
pub mod count;
pub mod coverage;
pub mod disqualification;
pub mod final_position;
pub mod followers;
pub mod origin;
pub mod overruling;
pub mod records;
pub mod resumption;
pub mod round;
pub mod rules;
pub mod scores;
pub mod stopped;
pub mod timeout;
pub mod unanimous;
pub mod words;
