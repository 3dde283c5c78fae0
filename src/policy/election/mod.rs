//! Who may be promoted: the rules of an election, and the scores and records that prepare it.

pub mod ballots;
pub mod candidacy;
pub mod catch_up;
pub(crate) mod cause;
// Public only for the model checker.
#[doc(hidden)]
pub mod confirmation;
pub mod count;
pub mod coverage;
pub mod disqualification;
pub mod durable;
pub mod final_position;
pub mod followers;
pub mod origin;
pub(crate) mod overruling;
pub mod patience;
// Public only for the model checker.
#[doc(hidden)]
pub mod resumption;
// Public only for the model checker.
#[doc(hidden)]
pub mod round;
pub mod rules;
pub mod scores;
pub mod stopped;
pub(crate) mod unanimous;
pub mod words;

// The paths of earlier releases.
#[doc(hidden)]
pub use self::{
    ballots as unreadable, candidacy as absence, catch_up as refetch, coverage as confirmed, rules as grounds,
    scores as correction, scores as insistence,
};
#[doc(hidden)]
pub use crate::compat::placeholders;
#[doc(hidden)]
pub mod doubt {
    pub use crate::policy::election::candidacy::{DoubtFacts as Facts, doubts_in_minority, doubts_on_return};
}
#[doc(hidden)]
pub mod eligibility {
    pub use crate::policy::election::candidacy::{EligibilityFacts as Facts, is_eligible};
}
#[doc(hidden)]
pub mod not_streaming {
    pub use crate::policy::election::disqualification::{
        Heartbeats, StandbyStep as Step, UNMONITORED, may_have_gone_on, standby_step as step, went_unmonitored,
    };
}
#[doc(hidden)]
pub mod lineage {
    pub use crate::policy::election::origin::{Descent, Evidence, TimelineFacts as Facts, descent};
}
#[doc(hidden)]
pub mod vote {
    pub use crate::policy::election::ballots::{VoteSource as Source, vote_source as source};
}
#[doc(hidden)]
pub use {
    self::rules::{Poll as Ballot, Verdict, decide, missing_bytes},
    crate::types::Vote,
};
