//! Whether Pacemaker made this instance the primary, and what becomes of one that a person has promoted.
//!
//! Pacemaker takes the answer 8 of an unpromoted instance's monitor for a failure: it demotes the instance, stops it and starts
//! it as a standby (`unpack_rsc_op` and `remap_operation` in its scheduler). That is what is wanted, as long as the scores still
//! say who the primary is. It then comes back as any instance that has diverged: what it wrote is kept aside.

use std::time::Duration;

use super::Agent;
use super::notes::Notes;
use crate::cluster::{ledger, record};
use crate::instance::Session;
use crate::instance::files::{control, promise};
use crate::instance::process::progress;
use crate::instance::server::standbys;
use crate::instance::wal::timelines;
use crate::policy::condition::Condition;
use crate::policy::election::durable::Durable;
use crate::policy::election::origin::{Facts, Line, Origin, fork, goes_on, made_by_hand, origin, writes_beside};
use crate::sys::Deadline;
use crate::types::{Failure, History, Position, Record, Timeline, Vote};

/// How long the questions may take.
pub(super) const QUESTIONS: Duration = Duration::from_secs(4);

/// How long a disk may take in a notification, for whose end the address waits.
const NOTIFIED: Duration = Duration::from_secs(2);

impl Agent {
    /// Who made this server the primary. Once it is known to be ours it needs no more questions.
    pub(super) fn origin(&self, session: &Session, deadline: Deadline) -> Result<Origin, Failure> {
        let failed = |e: &dyn std::fmt::Display| Failure::generic(e.to_string());
        let server = progress::postmaster_identity(&self.instance);
        let ordered = server.is_some() && Notes::load(&self.notes_path()).promoted_server == server;
        if ordered {
            return Ok(Origin::Ours);
        }
        let own = self.own_name()?;
        let timeline = standbys::sending(session, deadline).map_err(|e| failed(&e))?.timeline;
        let record = record::last_primary(&self.cluster, deadline).map_err(|e| failed(&e))?;
        let primaries = record::primaries(&self.cluster, deadline).map_err(|e| failed(&e))?;
        let last = record.as_ref().map(|record| (&record.primary, record.history.last().timeline));
        let primary_elsewhere = primaries.iter().any(|record| record.primary != own);
        let by_hand = promise::timeline_by_hand(&self.instance).is_some_and(|noted| noted.timeline == timeline);
        let was_ordered = !by_hand && promise::own_timeline(&self.instance) == Some(timeline);
        let found = match origin(&Facts { own: &own, timeline, record: last, was_ordered, primary_elsewhere }) {
            Origin::ByHand if !by_hand && !primary_elsewhere && self.goes_on_from_stop(timeline, deadline) => {
                Origin::Ours
            }
            found => found,
        };
        self.change_notes(|notes| match found {
            Origin::Ours => (notes.promoted_server, notes.by_hand) = (server, false),
            Origin::ByHand => notes.by_hand = true,
        });
        // A person has said that it is the one to keep.
        if found == Origin::Ours && by_hand {
            self.forget_timeline_by_hand();
        }
        match (found, record.as_ref().or(primaries.first())) {
            (Origin::ByHand, Some(theirs)) => self.note_timeline_by_hand(session, timeline, &theirs.history, deadline),
            (Origin::ByHand, None) => {}
            (Origin::Ours, _) => self.note_wrote_on(None, deadline),
        }
        Ok(found)
    }

    /// Whether a person has run the last primary's database while the cluster was stopped.
    fn goes_on_from_stop(&self, timeline: Timeline, deadline: Deadline) -> bool {
        let (Ok(durable), Ok(own)) =
            (ledger::query(&self.cluster, deadline), timelines::lineage_of(&self.instance, timeline))
        else {
            return false;
        };
        self.is_of_last_primary(&own, &durable)
    }

    /// Another node's may be a trial.
    fn is_of_last_primary(&self, history: &History, durable: &Durable) -> bool {
        let Some(record) = &durable.record else { return false };
        let left: Vec<_> = durable.left.iter().map(|(_, left, _)| *left).collect();
        goes_on(history, &record.history, &left) && self.own_name().is_ok_and(|own| own == record.primary)
    }

    /// Noted durably: as a standby, this instance will be asked by the number of its timeline, which the cluster may have used.
    fn note_timeline_by_hand(&self, session: &Session, timeline: Timeline, record: &History, deadline: Deadline) {
        let noted = promise::timeline_by_hand(&self.instance);
        let Some(history) = self.identified(timeline, deadline) else { return };
        if writes_beside(&history, record) {
            let first = promise::wrote_on(&self.instance).filter(|from| from.timeline == timeline);
            let end = || standbys::began_to_write(session, deadline).unwrap_or(history.last().begin);
            return self.note_wrote_on(first.or_else(|| Some(Position { timeline, end: end() })), deadline);
        }
        let made = made_by_hand(&history, record);
        if made.is_none() || made == noted {
            return;
        }
        if let Err(error) = promise::note_timeline_by_hand(&self.instance, made, deadline) {
            self.log_refusal_once(&format!(
                "cannot note beside the data directory that timeline {timeline} is made by hand: {error}"
            ));
        }
    }

    /// Nothing in its WAL tells later where this instance began to write by itself.
    fn note_wrote_on(&self, from: Option<Position>, deadline: Deadline) {
        if promise::wrote_on(&self.instance) == from {
            return;
        }
        if let Err(error) = promise::note_wrote_on(&self.instance, from, deadline) {
            self.log_refusal_once(&format!("cannot note beside the data directory who has written in it: {error}"));
        }
    }

    /// The history of a timeline of this instance, with the promotion that made it where that can be told.
    fn identified(&self, timeline: Timeline, deadline: Deadline) -> Option<History> {
        let control = control::control_data(&self.instance, deadline).map_err(|e| e.to_string());
        let history = control.and_then(|control| {
            timelines::history_of(&self.instance, timeline, control.segment_size, deadline).map_err(|e| e.to_string())
        });
        history.map_err(|e| log::warn!("cannot see who made timeline {timeline}: {e}")).ok()
    }

    /// The instance was made anew, or rewound to the primary's line: what a person has made of it is gone.
    pub(super) fn forget_timeline_by_hand(&self) {
        if promise::timeline_by_hand(&self.instance).is_none() {
            return;
        }
        if let Err(error) = promise::note_timeline_by_hand(&self.instance, None, self.deadline.at_most(QUESTIONS)) {
            log::warn!("that a person made a timeline of this instance, which is gone, stays noted: {error}");
        }
    }

    /// For the monitor of a primary: what is to be shown when it is none of the cluster's, or when that is not known. It
    /// then writes nothing about itself or others.
    pub(super) fn disowned(&self, session: &Session) -> Option<Condition> {
        let (words, why) = match self.origin(session, self.deadline.at_most(QUESTIONS)) {
            Ok(Origin::Ours) => return None,
            Ok(Origin::ByHand) => ("promoted by hand", self.by_hand_in_words()),
            Err(failure) => {
                let why = format!("cannot see whether the cluster has promoted this instance: {failure}");
                log::warn!("the promotion scores were not updated: {why}");
                return Some(Condition::primary("primary", why));
            }
        };
        self.log_refusal_once(&why);
        Some(Condition::primary(words, why))
    }

    /// A vote of this node, which counts only as far as its timeline is one of the cluster's.
    pub(super) fn in_line(&self, vote: Vote, durable: &Durable) -> Vote {
        let timeline = vote.reach().map(|reach| reach.position.timeline);
        timeline.and_then(|timeline| self.fork_of(timeline, durable)).map_or(vote, Vote::Fork)
    }

    /// The timeline that this node knows to be the cluster's without a question: it has made it, or followed it, and no person
    /// was seen at work.
    pub(super) fn timeline_in_line(&self) -> Option<Timeline> {
        let followed = Notes::load(&self.notes_path()).followed_timeline.map(Timeline);
        let is_untouched =
            promise::timeline_by_hand(&self.instance).is_none() && promise::wrote_on(&self.instance).is_none();
        followed.max(promise::own_timeline(&self.instance)).filter(|_| is_untouched)
    }

    /// Where this timeline of this node has left the record's, if nobody but a person made it.
    pub(super) fn fork_of(&self, timeline: Timeline, durable: &Durable) -> Option<Position> {
        let (record, noted) = (durable.record.as_ref()?, promise::timeline_by_hand(&self.instance));
        let (history, last) = (&record.history, record.history.last().timeline);
        if let Some(from) = promise::wrote_on(&self.instance).filter(|from| from.timeline == timeline) {
            return Some(from);
        }
        let is_noted = noted.is_some_and(|noted| noted.timeline == timeline);
        if !is_noted && (timeline < last || timeline > last && self.is_promised(timeline, durable)) {
            return None;
        }
        let own = if is_noted || timeline == last && !self.is_known_to_be(record) {
            self.identified(timeline, self.deadline.at_most(QUESTIONS))?
        } else {
            let lineage = timelines::lineage_of(&self.instance, timeline);
            lineage.map_err(|e| log::warn!("cannot see who made timeline {timeline}: {e}")).ok()?
        };
        let by_hand = noted.is_some_and(|noted| noted.is_same(&own.last()));
        if !by_hand && timeline > last && self.is_promised(timeline, durable) {
            return None;
        }
        if !by_hand && timeline > last && self.is_of_last_primary(&own, durable) {
            log::info!(
                "timeline {timeline}, which a person made while the cluster was stopped, goes on where that had ended"
            );
            return None;
        }
        fork(&Line { history: &own, record: history, by_hand })
    }

    /// Whether this node's timeline of the record's number is the record's for sure: it made it, or has followed it. For any other
    /// the promotions are compared, which takes two programs.
    fn is_known_to_be(&self, record: &Record) -> bool {
        let last = record.history.last().timeline;
        last.0 == 1
            || Notes::load(&self.notes_path()).followed_timeline == Some(last.0)
            || self.own_name().is_ok_and(|own| own == record.primary)
    }

    /// By this node's own note, which outlives it, by what is on record, or reserved on the nodes that are there.
    fn is_promised(&self, timeline: Timeline, durable: &Durable) -> bool {
        if promise::promised_timeline(&self.instance).max(durable.announced) >= Some(timeline) {
            return true;
        }
        let reserved = record::reserved(&self.cluster, self.deadline.at_most(QUESTIONS)).unwrap_or_else(|error| {
            log::warn!("cannot see which timelines are reserved: {error}");
            None
        });
        reserved >= Some(timeline)
    }

    /// For a promotion of this node: the number that it is about to use, in a file that outlives the node. False when it is not written.
    pub(super) fn promise_own(&self, timeline: Timeline) -> bool {
        is_promised(
            timeline,
            &promise::promise_own_timeline(&self.instance, timeline, self.deadline.at_most(QUESTIONS)),
        )
    }

    /// The same of a timeline that another node makes.
    pub(super) fn promise(&self, timeline: Timeline, within: Duration) {
        is_promised(timeline, &promise::promise_timeline(&self.instance, timeline, self.deadline.at_most(within)));
    }

    /// After a promotion elsewhere: what it was about to use was reserved on this node, and is returned.
    pub(super) fn promise_what_is_reserved(&self) -> Result<Option<Timeline>, Failure> {
        let witnessed = record::witnessed(&self.cluster, self.deadline.at_most(QUESTIONS)).map_err(super::failed)?;
        let reserved = witnessed.get(&self.own_name()?).copied();
        if let Some(timeline) = reserved.filter(|timeline| promise::promised_timeline(&self.instance) < Some(*timeline))
        {
            self.promise(timeline, NOTIFIED);
        }
        Ok(reserved)
    }

    /// For a standby that streams: the timeline that the cluster's primary says it writes is the cluster's, also for a node that
    /// was away when it was made, and should the record be lost or replaced by an old one. Asked once for each timeline.
    pub(super) fn promise_what_is_followed(&self, timeline: Option<Timeline>) {
        let Some(timeline) = timeline.filter(|timeline| timeline.0 > 1) else { return };
        if Notes::load(&self.notes_path()).followed_timeline == Some(timeline.0) {
            return;
        }
        let deadline = self.deadline.at_most(QUESTIONS);
        let Some(primary) = self.other_primary(deadline) else { return };
        if primary.history.last().timeline != timeline {
            return;
        }
        let Some(own) = self.identified(timeline, deadline) else { return };
        if !primary.history.last().is_same(&own.last()) {
            let other = primary.primary;
            return log::warn!(
                "this standby's timeline {timeline} is not the one that {other} made under the same number, though it streams from \
                 there; clone it anew"
            );
        }
        if promise::timeline_by_hand(&self.instance).is_some_and(|noted| noted.timeline == timeline) {
            self.forget_timeline_by_hand();
        }
        if promise::promised_timeline(&self.instance) < Some(timeline) {
            self.promise(timeline, QUESTIONS);
        }
        self.change_notes(|notes| notes.followed_timeline = Some(timeline.0));
    }

    pub(super) fn by_hand_in_words(&self) -> String {
        format!(
            "this instance takes writes, and Pacemaker has not promoted it: a person has promoted it, or started it by hand; it \
             writes no promotion scores and is to be demoted, and what it wrote is kept aside when it is rewound; if it \
             is the one to keep, and no other node is the primary, forget the last primary: {}",
            record::way_to_remove_record(&self.cluster)
        )
    }
}

fn is_promised<E: std::fmt::Display>(timeline: Timeline, written: &Result<(), E>) -> bool {
    if let Err(error) = written {
        log::warn!("cannot note beside the data directory that timeline {timeline} is made by the cluster: {error}");
    }
    written.is_ok()
}
