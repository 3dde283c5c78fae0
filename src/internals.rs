//! What the model checkers, the generator of the manual and the tests need of the program. It promises nothing.
//!
//! Items are listed one by one, because the compiler reports no dead code in a module that is exported whole.

pub mod cluster {
    pub mod cib {
        pub use crate::cluster::cib::Cib;
    }
    pub mod reports {
        pub use crate::cluster::reports::parse_about;
    }
}
pub mod instance {
    pub use crate::instance::Instance;
    pub mod server_status {
        pub use crate::instance::server_status::statements;
    }
    pub mod rejoin {
        pub mod inventory {
            pub use crate::instance::rejoin::inventory::{list, need_for};
        }
    }
}
pub mod ocf {
    pub use crate::ocf::{ADVISED, Advised, CLONE_ATTRIBUTES, DESCRIPTION};
}
pub mod operator {
    pub use crate::operator::parser;
}
pub mod parameters {
    pub use crate::parameters::{Entry, Parameters, TABLE, Unset};
}
pub mod policy {
    pub mod election {
        pub mod ballots {
            pub use crate::policy::election::ballots::{Ballots, vote_of};
        }
        pub mod candidacy {
            pub use crate::policy::election::candidacy::{
                CAME_BACK_ALONE, Disqualification, DoubtFacts, Objection, OnRecord, doubts_on_return, may_fetch,
                may_have_been_passed_over, objection, reinstates_itself, score_at_start, stands_again,
            };
        }
        pub mod catch_up {
            pub use crate::policy::election::catch_up::refuse_stale_votes;
        }
        pub mod confirmation {
            pub use crate::policy::election::confirmation::{Step, next};
        }
        pub mod count {
            pub use crate::policy::election::count::{Questions, Round, verdict, verdict_by};
        }
        pub mod disqualification {
            pub use crate::policy::election::disqualification::{Plan, View, plan};
        }
        pub mod records {
            pub use crate::policy::election::records::Records;
        }
        pub mod final_position {
            pub use crate::policy::election::final_position::{
                FinalPosition, StopFacts, final_position, is_overtaken, is_permanent, last_before,
            };
        }
        pub mod origin {
            pub use crate::policy::election::origin::next_timeline;
        }
        pub mod timeout {
            pub use crate::policy::election::timeout::times_picked;
        }
        pub mod resumption {
            pub use crate::policy::election::resumption::{Obstacle, is_last_primary, obstacle, score};
        }
        pub mod round {
            pub use crate::policy::election::round::{Decision, Notification, Pick, RoundFacts, Step, Tally, next};
        }
        pub mod rules {
            pub use crate::policy::election::rules::{Grounds, Poll, Verdict, electorate, judge};
        }
        pub mod scores {
            pub use crate::policy::election::scores::{Connected, GRACE, Plan, View, plan};
        }
    }
    pub mod follow {
        pub use crate::policy::standby::follow::FIRST_RELOADABLE_VERSION;
    }
    pub mod rejoin {
        pub mod standing {
            pub use crate::policy::rejoin::standing::{OwnWal, Reference, Remedy, Standing, Trouble, remedy, standing};
        }
    }
    pub mod site {
        pub mod activation {
            pub use crate::policy::site::activation::{ActivationFacts, Plan, Refusal, Token, plan};
        }
        pub mod adoption {
            pub use crate::policy::site::adoption::{
                Identity, Known, Refusal, Step, end_of_gap, is_second_writer, judge,
            };
        }
    }
    pub mod sync {
        pub mod guards {
            pub use crate::policy::sync::guards::{Membership, follows, may_record, may_set, obstacle};
        }
        pub mod next {
            pub use crate::policy::sync::next::{Step, StepFacts, next};
        }
        pub mod rollback {
            pub use crate::policy::sync::rollback::Found;
        }
        pub mod target {
            pub use crate::policy::sync::target::{Known, Wish, at_promotion, target, trusted};
        }
        pub mod zones {
            pub use crate::policy::sync::zones::{Zones, falls_back};
        }
    }
}
pub mod sys {
    pub use crate::sys::{Deadline, now};
}
pub mod types {
    pub use crate::types::{
        About, Ballot, History, Lsn, NodeName, Nodes, Pending, Position, Priorities, Rank, Reach, Record, Recorded,
        Rejoin, Reply, Role, Score, SenderState, StandbyNames, Stretch, SyncMethod, SyncRecord, SystemId, Timeline,
        Vote,
    };
}
