//! The rules that are explored: the agent's own functions, and any of them may be replaced, to show that it is missed.

use pgbaton::internals::policy::election::candidacy::{self, Objection, OnRecord};
use pgbaton::internals::policy::election::records::Records;
use pgbaton::internals::policy::election::resumption::{self, Obstacle};
use pgbaton::internals::policy::election::rules::{self as election, Grounds, Poll, Verdict};
use pgbaton::internals::policy::election::scores::{self, Plan, View};
use pgbaton::internals::policy::election::{disqualification, final_position, origin, round};
use pgbaton::internals::policy::rejoin::standing::{self as rejoin, OwnWal, Reference, Remedy, Standing, Trouble};
use pgbaton::internals::types::{NodeName, Priorities, Rejoin, Role, Score, Stretch, SystemId, Timeline};

/// Among whom a promotion is decided, by who voted among whom.
pub type Electorate = fn(&[(NodeName, Vec<NodeName>)]) -> Vec<NodeName>;

/// Whether what a node left is overtaken.
pub type Overtaken = fn((&NodeName, Role, Timeline), Option<(&NodeName, Timeline)>, &[(NodeName, Timeline)]) -> bool;

/// What keeps the winner of an election from going on with its timeline, by who is present.
pub type Resumption = fn(&NodeName, SystemId, &Grounds, &Records, &[NodeName]) -> Option<Obstacle>;

/// The rules.
#[derive(Clone, Copy, Debug)]
pub struct Rules {
    /// Who may be promoted.
    pub judge: fn(&NodeName, &Poll<'_>, &OnRecord) -> Verdict,
    /// Gives the round wrong facts before its first step, so that the rule which would ask for them never applies.
    pub misleads: fn(&mut round::RoundFacts),
    /// The scores that a primary gives.
    pub plan: fn(&View<'_>, &Priorities) -> Plan,
    /// Whom a primary strikes off.
    pub disqualify: fn(&disqualification::View<'_>) -> disqualification::Plan,
    /// What on record speaks against a node.
    pub objection: fn(&NodeName, Option<Timeline>, &OnRecord) -> Option<Objection>,
    /// Whether a node that comes back may have been passed over.
    pub passed_over: fn(&NodeName, &[NodeName], &[NodeName], &OnRecord) -> bool,
    /// Whether the last primary, which struck itself off, takes that back.
    pub reinstates_itself: fn(&NodeName, &[NodeName], &[NodeName], &OnRecord) -> bool,
    /// Whether a node against which something speaks stands for election all the same.
    pub may_fetch: fn(&NodeName, &Objection, &OnRecord, &[NodeName]) -> bool,
    /// The score that a start gives its node; none when it leaves it.
    pub score_at_start: fn(Option<Score>, bool) -> Option<Score>,
    /// Whether a standby without a primary stands again: its score, whether another is promoted, and whether something
    /// on record speaks against it.
    pub stands_again: fn(Option<Score>, bool, bool) -> bool,
    /// How an instance stands to the primary.
    pub standing: fn(&OwnWal, &Reference, Option<Stretch>) -> Standing,
    /// How it is mended.
    pub remedy: fn(&Trouble, Rejoin) -> Remedy,
    /// The number of the next timeline, by the candidate's own and by the highest that is known to be used.
    pub next_timeline: fn(Timeline, Option<Timeline>) -> Timeline,
    /// What an instance leaves when it is stopped.
    pub left: fn(&final_position::StopFacts) -> final_position::FinalPosition,
    /// Whether it leaves that for longer than its node is there, by whether it is started again.
    pub is_permanent: fn(&final_position::StopFacts, bool) -> bool,
    /// Whether nobody needs to know any more what a node left, by its role and timeline, the record, and who is a primary.
    pub is_overtaken: Overtaken,
    /// Among whom a promotion is decided at its last moment, by who voted among whom.
    pub electorate: Electorate,
    /// Whether a last primary that has stayed down must be promoted all the same.
    pub obstacle: Resumption,
    /// Whether the votes are discarded before a promotion.
    pub discards_votes: bool,
    /// Whether `promote` asks the election once more.
    pub asks_again: bool,
}

impl Default for Rules {
    fn default() -> Self {
        Rules {
            judge: election::judge,
            misleads: |_| {},
            plan: scores::plan,
            disqualify: disqualification::plan,
            objection: candidacy::objection,
            passed_over: candidacy::may_have_been_passed_over,
            reinstates_itself: candidacy::reinstates_itself,
            may_fetch: candidacy::may_fetch,
            score_at_start: candidacy::score_at_start,
            stands_again: candidacy::stands_again,
            standing: rejoin::standing,
            remedy: rejoin::remedy,
            next_timeline: origin::next_timeline,
            left: final_position::final_position,
            is_permanent: final_position::is_permanent,
            is_overtaken: final_position::is_overtaken,
            electorate: |papers| election::electorate(papers.iter().map(|(node, among)| (node, among.as_slice()))),
            obstacle: resumption::obstacle,
            discards_votes: true,
            asks_again: true,
        }
    }
}
