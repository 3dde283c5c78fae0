//! May this site get the site ticket, and what has to be on record first?
//!
//! | the administrator gives | the other site | this site |
//! |---|---|---|
//! | nothing | is in recovery, and has no more WAL | had the last primary |
//! | a token | is in recovery, and has nothing after the token | ends with the token's WAL record |
//! | that the other site is lost | is silent or in recovery | has a running instance |
//! | both | is silent, or has nothing after the token | ends with the token's WAL record |
//!
//! A site that had the last primary *resumes*: its records stay as they are, and bind the election. Any other *takes
//! over*. Its record is fitted to its best node, since the stream may be a timeline ahead of the last adoption or
//! behind it. Nodes that lack the accepted position are disqualified, in case the best one fails before the election.

use std::fmt;
use std::str::FromStr;

use super::adoption::{self, Identity, Known, end_of_gap};
use crate::policy::election::final_position::covers;
use crate::types::{History, Position, Record, Role, SystemId, Timeline};

/// The last WAL record of a primary that was stopped cleanly: its shutdown checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Token {
    /// The system identifier.
    pub system: SystemId,
    /// Where the record begins.
    pub checkpoint: Position,
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.system, self.checkpoint.timeline, self.checkpoint.end)
    }
}

impl FromStr for Token {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let read = || {
            let [system, timeline, end] = text.trim().split(':').collect::<Vec<_>>()[..] else { return None };
            let checkpoint = Position { timeline: timeline.parse().ok()?, end: end.parse().ok()? };
            Some(Token { system: system.parse().ok()?, checkpoint })
        };
        read().ok_or("give SYSTEM:TIMELINE:LSN, as pgbaton site release has printed it")
    }
}

/// What the administrator says, and what can be seen.
#[derive(Clone, Copy, Debug)]
pub struct ActivationFacts<'a> {
    /// The token from the other site.
    pub token: Option<Token>,
    /// The administrator vouches that the other site takes no writes, and gives up what only it has.
    pub is_lost: bool,
    /// What is on record here.
    pub known: Known<'a>,
    /// The instance here with the most WAL.
    pub best: Identity,
    /// The history of its timeline.
    pub history: &'a History,
    /// Whether all instances here have answered.
    pub is_complete: bool,
    /// The other site's server, if it answers.
    pub other: Option<Identity>,
}

/// What precedes the grant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Plan {
    /// Nothing.
    Resume,
    /// These writes, in this order; then the nodes with less WAL than the best are disqualified.
    TakeOver {
        /// The timeline to announce, so that a lower record does not free the other site's IDs.
        announce: Option<Timeline>,
        /// The record to adopt.
        record: Record,
    },
}

/// Why the ticket is not granted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// What answers is not this database.
    #[error(transparent)]
    Foreign(adoption::Refusal),
    /// There would be two writers.
    #[error("the other site takes writes; run pgbaton site release there first, or use --via")]
    Writes,
    /// It may take writes.
    #[error(
        "the other site does not answer, and may take writes; check the parameter other_site, or make sure that it is \
         down and add --other-site-is-lost"
    )]
    Silent,
    /// The token has the first system identifier, this site the second.
    #[error("the token is of another database: its system identifier is {0}, this site's is {1}")]
    ForeignToken(SystemId, SystemId),
    /// The token has the first position, and the second is known to exist.
    #[error("the token is stale: it names {0}, and there is WAL up to {1}; get a new one from pgbaton site release")]
    Stale(Position, Position),
    /// The token has the first position, the best node here the second.
    #[error("this site has not received the token's WAL: it needs {0}, and has {1}; see pgbaton status")]
    Behind(Position, Position),
    /// An earlier activation may have got as far as this timeline.
    #[error(
        "an absent node may have commits on timeline {0}, from an earlier activation; start all nodes here, or give \
         those up with --other-site-is-lost"
    )]
    Unfinished(Timeline),
    /// Nothing shows where the other site's WAL ends.
    #[error(
        "the last primary was not at this site; give --via, or --token from pgbaton site release at the other site, or \
         --other-site-is-lost"
    )]
    NeedsToken,
    /// The other site has the first position, the best node here the second.
    #[error("the other site has more WAL: {0}, against {1} here; activate that site, or wait until this one has it")]
    HasMore(Position, Position),
}

/// Decides.
pub fn plan(facts: &ActivationFacts<'_>) -> Result<Plan, Refusal> {
    let ActivationFacts { known, best, .. } = facts;
    match facts.other {
        Some(other) if other.system != best.system => {
            return Err(Refusal::Foreign(adoption::Refusal::Foreign(other.system, best.system)));
        }
        Some(other) if other.role == Role::Primary => return Err(Refusal::Writes),
        None if !facts.is_lost => return Err(Refusal::Silent),
        _ => {}
    }
    let resumes = had_last_primary(known, best.position.timeline);
    match (facts.token, facts.other) {
        (Some(token), _) => check_token(facts, token)?,
        _ if facts.is_lost => {}
        _ if !resumes => return Err(Refusal::NeedsToken),
        (_, Some(other)) if other.position > best.position => {
            return Err(Refusal::HasMore(other.position, best.position));
        }
        _ => {}
    }
    if resumes {
        return Ok(Plan::Resume);
    }
    let unfinished = known.announced.filter(|announced| *announced > best.position.timeline);
    if let Some(timeline) = unfinished.filter(|_| !facts.is_complete && !facts.is_lost) {
        return Err(Refusal::Unfinished(timeline));
    }
    let theirs = known.timeline().max(facts.other.map(|other| other.position.timeline));
    let announce = theirs.filter(|theirs| *theirs > best.position.timeline).map(end_of_gap);
    Ok(Plan::TakeOver {
        announce: announce.filter(|announce| Some(*announce) > known.announced),
        record: known.adopting(best.system, facts.history),
    })
}

/// Whether a node of this site made this timeline. The record may lag behind a promotion at either site, but the gap
/// tells their IDs apart, and an activation announces its own.
pub fn had_last_primary(known: &Known<'_>, timeline: Timeline) -> bool {
    match known.own() {
        Some(record) => timeline <= end_of_gap(record.history.last().timeline),
        None => known.announced == Some(timeline),
    }
}

fn check_token(facts: &ActivationFacts<'_>, Token { system, checkpoint }: Token) -> Result<(), Refusal> {
    if system != facts.best.system {
        return Err(Refusal::ForeignToken(system, facts.best.system));
    }
    let ours = facts.best.position;
    let last = facts.known.record.map(|record| record.history.last());
    let recorded = last.map(|last| Position { timeline: last.timeline, end: last.begin });
    let furthest = recorded.into_iter().chain(facts.other.map(|other| other.position)).fold(ours, Position::max);
    if !covers(checkpoint, furthest) {
        return Err(Refusal::Stale(checkpoint, furthest));
    }
    if ours <= checkpoint || ours < furthest { Err(Refusal::Behind(checkpoint, ours)) } else { Ok(()) }
}
