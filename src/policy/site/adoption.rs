//! Does a standby site follow the other site?
//!
//! It *adopts* the other site's history by writing it as its own record of the last primary. Only then are its nodes
//! compared with that history, and rewound. The first row that applies:
//!
//! | the other site | step |
//! |---|---|
//! | has another system identifier | refuse |
//! | is on a higher timeline that does not descend from this site's last promotion | refuse: both have promoted |
//! | is in recovery | stream, but adopt and rewind nothing |
//! | writes the timeline on record as its own, and this site has used no higher one | follow |
//! | writes a timeline above all that this site knows of | adopt |
//! | any other | refuse: this site may have later commits |
//!
//! # Timeline IDs
//!
//! Sites that are cut apart would both take the next ID, and `pg_rewind` cannot tell such timelines apart. So a site
//! that goes above an ID of the other site leaves [`GAP`] IDs to that site's failovers.

use crate::policy::election::records::Records;
use crate::types::{Common, History, NodeName, Position, Record, Role, SystemId, Timeline};

/// It is small because each skipped ID costs a history file, which every standby fetches.
pub const GAP: u32 = 20;

/// What a server says about itself over a replication connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// Its system identifier.
    pub system: SystemId,
    /// Whether it takes writes.
    pub role: Role,
    /// The end of its WAL.
    pub position: Position,
}

/// What this site knows without asking the other.
#[derive(Clone, Copy, Debug)]
pub struct Known<'a> {
    /// The record of the last primary.
    pub record: Option<&'a Record>,
    /// The highest timeline that a promotion here was about to create.
    pub announced: Option<Timeline>,
    /// The system identifier of the database here, unless there is none yet.
    pub system: Option<SystemId>,
}

impl<'a> Known<'a> {
    pub fn of(records: &'a Records) -> Self {
        let record = records.record.as_ref();
        Known { record, announced: records.announced, system: record.map(|record| record.system) }
    }

    /// The timeline on record.
    pub fn timeline(&self) -> Option<Timeline> {
        self.record.map(|record| record.history.last().timeline)
    }

    /// The record, if it names the other site.
    pub fn adopted(&self) -> Option<&'a Record> {
        self.record.filter(|record| record.primary.is_other_site())
    }

    /// The record, if it names a node of this site.
    pub fn own(&self) -> Option<&'a Record> {
        self.record.filter(|record| !record.primary.is_other_site())
    }

    /// The highest ID that a promotion here must leave to the other site, if it takes over from that.
    pub fn left_to_other_site(&self) -> Option<Timeline> {
        self.adopted().map(|record| end_of_gap(record.history.last().timeline))
    }

    /// Whether a node may hold the site's address. While this site may have the last commits, a node that lacks them
    /// would make the other site believe that there are none.
    pub fn may_answer_for_site(&self, timeline: Timeline, is_disqualified: bool) -> bool {
        let has_last_commits = self.own().is_some() || self.announced > self.timeline();
        !has_last_commits || (!is_disqualified && Some(timeline) >= self.timeline())
    }

    /// The record that names the other site as the primary of this history.
    pub fn adopting(&self, system: SystemId, history: &History) -> Record {
        let with_ids = self.record.map(|record| history.clone().with_ids_of(&record.history));
        Record { system, primary: NodeName::other_site(), history: with_ids.unwrap_or_else(|| history.clone()) }
    }
}

/// The highest ID that is left to a site that is on this timeline.
pub fn end_of_gap(timeline: Timeline) -> Timeline {
    Timeline(timeline.0.saturating_add(GAP))
}

/// What a standby site does about the other site.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Stream from it, and nothing else.
    Stream,
    /// Stream from it, and rewind or clone the nodes that cannot.
    Follow,
    /// Write this record, remove that of synchronous commits, and follow.
    Adopt(Record),
}

/// Why a standby site neither streams nor rewinds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The other site has the first system identifier, this site the second.
    #[error(
        "the other site has another database: its system identifier is {0}, this site's is {1}; correct the parameter \
         other_site, or see \"Setting up\" in pgbaton-sites(7)"
    )]
    Foreign(SystemId, SystemId),
    /// The other site is on the first timeline, which does not descend from this site's, the second.
    #[error(
        "both sites have promoted: the other site's timeline {0} does not descend from this site's timeline {1}; to \
         follow it and save this site's last commits as WAL, run here: pgbaton site release --discard"
    )]
    BothPromoted(Timeline, Timeline),
    /// The other site writes the first timeline, and this site has used the second.
    #[error(
        "this site may have later commits: it has used timeline {1}, and the other site writes timeline {0}; to go on \
         without them, run at the other site: pgbaton site activate --above {1}"
    )]
    NotAbove(Timeline, Timeline),
}

/// Judges the other site by what its server says, and the history of that server's timeline.
pub fn judge(known: &Known<'_>, other: &Identity, history: &History) -> Result<Step, Refusal> {
    if let Some(ours) = known.system.filter(|ours| *ours != other.system) {
        return Err(Refusal::Foreign(other.system, ours));
    }
    let (theirs, highest) = (other.position.timeline, known.timeline().max(known.announced));
    if let Some(last) = known.own().map(|record| record.history.last())
        && Some(theirs) > highest
        && !history.stretches().iter().any(|stretch| stretch.is_same(&last))
    {
        return Err(Refusal::BothPromoted(theirs, last.timeline));
    }
    let is_adopted = known.adopted().is_some_and(|record| record.history.common(history) == Common::All);
    match highest {
        _ if other.role == Role::Standby => Ok(Step::Stream),
        Some(highest) if highest == theirs && is_adopted => Ok(Step::Follow),
        Some(highest) if highest >= theirs => Err(Refusal::NotAbove(theirs, highest)),
        _ => Ok(Step::Adopt(known.adopting(other.system, history))),
    }
}

/// Whether the other site's server takes writes on this site's database. Nothing else there forbids a promotion here.
pub fn is_second_writer(known: &Known<'_>, other: &Identity) -> bool {
    other.role == Role::Primary && known.system.is_none_or(|ours| ours == other.system)
}

/// Whether this site gives its ticket up on seeing that second writer. If it kept it, it would promote its older data
/// at the other site's next switchover. A site with the higher timeline keeps it, and waits for a person.
pub fn is_superseded(known: &Known<'_>, writer: &Identity) -> bool {
    Some(writer.position.timeline) >= known.timeline().max(known.announced)
}
