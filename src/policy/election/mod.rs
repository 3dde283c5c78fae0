//! Who may be promoted: the rules of an election, and the scores and records that prepare it.

pub mod absence;
pub mod ballots;
pub mod candidacy;
pub mod catch_up;
pub mod correction;
pub mod count;
pub mod disqualification;
pub mod doubt;
pub mod durable;
pub mod eligibility;
pub mod final_position;
pub mod followers;
pub mod grounds;
pub mod insistence;
pub mod lineage;
pub mod not_streaming;
pub mod origin;
pub mod patience;
pub mod placeholders;
pub mod refetch;
pub mod rules;
pub mod scores;
pub mod stopped;
pub mod unreadable;
pub mod vote;
pub mod words;
