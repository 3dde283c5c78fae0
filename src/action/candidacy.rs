//! Whether this node stands for election: at its start, and again when what stood against it is gone.

use std::time::Duration;

use super::notes::Notes;
use super::slots::time_since;
use super::{Agent, failed, finish};
use crate::cluster::{ClusterError, ballots, ledger, members, record, scores};
use crate::instance::files::{control, promise};
use crate::instance::process::progress;
use crate::instance::wal::{reach, timelines};
use crate::policy::election::candidacy::{
    CAME_BACK_ALONE, Lacks, Objection, OnRecord, are_too_few, may_fetch, may_have_been_passed_over, objection,
    score_at_start, speaks_for_absent, stands_again, struck_itself_off, takes_itself_back,
};
use crate::policy::election::durable::Durable;
use crate::policy::election::patience::{Noted, may_stand_again};
use crate::policy::election::rules::REPLAY_TOLERANCE;
use crate::policy::follow::FIRST_RELOADABLE_VERSION;
use crate::sys::{Deadline, ms_since_boot, utc_now};
use crate::types::{Ballot, Failure, NodeName, Position, Record, Role, Score, Timeline, Vote};

/// How long all questions of one decision may take.
const QUESTIONS: Duration = Duration::from_secs(8);

/// How long it is looked for how far a server has replayed that lets nobody in.
const REPLAY: Duration = Duration::from_secs(2);

/// How long a node has to have been without quorum when it starts, for others to have gone on without it meanwhile: its start waits until
/// they are fenced, which is part of that time.
const CUT_OFF: Duration = Duration::from_secs(90);

/// How long a standby without a promotion score believes that there is a primary which it has seen.
const BELIEVED_MS: u64 = 30_000;

/// What came of standing for election.
#[derive(Debug, PartialEq, Eq)]
enum Standing {
    /// It has a score that allows its promotion.
    Stands,
    /// Something speaks against it.
    Refused(String),
    /// There is a primary, or it is to wait.
    NotNow,
}

impl Agent {
    /// What is on record, and not who witnessed what, which costs a program.
    pub(super) fn on_record(durable: &Durable) -> OnRecord {
        let last = durable.record.as_ref().map(|last| (last.primary.clone(), last.history.last().timeline));
        OnRecord { lacks: durable.lacks.clone(), last, witnessed: Default::default() }
    }

    /// The same with the witnesses, where one of these timelines is older than the last primary's.
    pub(super) fn on_record_for(
        &self,
        durable: &Durable,
        mut timelines: impl Iterator<Item = Timeline>,
    ) -> Result<OnRecord, ClusterError> {
        let mut on_record = Self::on_record(durable);
        let last = on_record.last.as_ref().map(|(_, timeline)| *timeline);
        if timelines.any(|timeline| Some(timeline) < last) {
            on_record.witnessed = record::witnessed(&self.cluster, self.deadline)?;
        }
        Ok(on_record)
    }

    /// For `start`. A failure is a warning: the instance runs.
    pub(super) fn stand_if_nobody_is_promoted(&self, has_instance: bool, durable: Option<&Durable>) {
        if let Err(error) = self.update_own_score(has_instance, durable, self.deadline.at_most(QUESTIONS)) {
            log::warn!("cannot set this node's promotion score: {error}; a primary's monitor will set it");
        }
    }

    fn update_own_score(
        &self,
        has_instance: bool,
        durable: Option<&Durable>,
        deadline: Deadline,
    ) -> Result<(), Failure> {
        let own = self.own_name()?;
        // With a score it would look like a standby that is away.
        if self.instance.missing_program().is_some() {
            return scores::write(&self.cluster, &[(own, None)], deadline).map_err(failed);
        }
        let scores = scores::read(&self.cluster, deadline).map_err(failed)?;
        // The score of a primary may be left of one that is stopped.
        let high: Vec<_> = scores.iter().filter(|(node, score)| **node != own && **score >= Score::PRIMARY).collect();
        let promoted = if high.is_empty() { Ok(Vec::new()) } else { members::promoted(&self.cluster, deadline) };
        let elsewhere = promoted.as_ref().map_or(true, |nodes| high.iter().any(|(node, _)| nodes.contains(node)));
        let mut may_stand = has_instance && !elsewhere;
        // What is not known now may speak against this node: a monitor asks again, and this one is not noted to have been here.
        if durable.is_none() {
            may_stand = false;
        }
        if let Some(durable) = durable.filter(|_| may_stand) {
            if let Some(found) = self.what_speaks_against(&own, durable, deadline)? {
                log::warn!("{}", self.objection_in_words(&own, &found));
                may_stand = false;
            }
        }
        // A node without an instance is not back yet: see [`takes_itself_back`].
        let has_come = durable.is_some() && has_instance;
        let noted = if has_come { ballots::note_here(&self.cluster, deadline).map_err(failed) } else { Ok(()) };
        let wanted = score_at_start(scores.get(&own).copied(), may_stand).map(|score| (own, Some(score)));
        scores::write(&self.cluster, wanted.as_slice(), deadline).map_err(failed).and(noted)
    }

    /// A node that follows, or serves as the cluster's primary, has not just come back, whoever started its instance: this agent,
    /// an earlier version, or Pacemaker before it was started anew. What it left when it was stopped is withdrawn. Told once, and
    /// again when it may be lost.
    pub(super) fn note_here(&self, role: Role, timeline: Option<Timeline>) {
        if Notes::load(&self.notes_path()).here {
            return;
        }
        if let Err(error) = ballots::note_here(&self.cluster, self.deadline.at_most(QUESTIONS / 4)) {
            return log::warn!("cannot note that this node has been in the cluster since before now: {error}");
        }
        match self.withdraw_left(role, timeline) {
            Ok(true) => self.change_notes(|notes| (notes.here, notes.cut_off_ms) = (true, None)),
            Ok(false) => {}
            Err(error) => log::warn!("cannot withdraw the position that this node left when it stopped: {error}"),
        }
    }

    /// What speaks against this node. One that has just come back and may have been passed over is struck off, by
    /// itself, before anything else.
    fn what_speaks_against(
        &self,
        own: &NodeName,
        durable: &Durable,
        deadline: Deadline,
    ) -> Result<Option<Objection>, Failure> {
        let timeline = self.own_timeline(deadline);
        let mut on_record = self.on_record_for(durable, timeline.into_iter()).map_err(failed)?;
        let is_judged = !on_record.lacks.contains_key(own);
        if is_judged && self.may_have_been_passed_over(own, durable, &on_record, deadline)? {
            let lacks = self.strike_itself_off(own, came_back(own, &on_record), &on_record, deadline)?;
            // Once: a person may take that back.
            ballots::note_here(&self.cluster, deadline).map_err(failed)?;
            on_record.lacks.insert(own.clone(), lacks);
        } else if self.nobody_is_away(own, durable, &on_record, deadline)? {
            finish(ledger::begin_striking_off(&self.cluster, own, None), deadline).map_err(Failure::generic)?;
            log::info!(
                "{own}, the last primary, came back alone; now all nodes are back, and it stands for election again"
            );
            on_record.lacks.remove(own);
        }
        if is_judged {
            self.change_notes(|notes| notes.cut_off_ms = None);
        }
        let made_by_hand = || {
            let until = timeline.and_then(|timeline| self.fork_of(timeline, durable))?;
            Some(Objection::MadeByHand { until })
        };
        let found = objection(own, timeline, &on_record).or_else(made_by_hand);
        if let Some(Objection::LacksTimeline { theirs, .. }) = found {
            self.remember_lost_timeline(theirs);
        }
        Ok(found)
    }

    /// Asked only by the last primary after it came back alone.
    fn nobody_is_away(
        &self,
        own: &NodeName,
        durable: &Durable,
        on_record: &OnRecord,
        deadline: Deadline,
    ) -> Result<bool, Failure> {
        if !struck_itself_off(own, on_record) {
            return Ok(false);
        }
        let mut standbys = members::standbys(&self.cluster, deadline).map_err(failed)?;
        let here = ballots::here(&self.cluster, deadline).map_err(failed)?;
        standbys.retain(|node| here.contains(node));
        Ok(takes_itself_back(own, &durable.nodes, &standbys, on_record))
    }

    /// A person who gives up the last primary removes the record, and with it all that tells of its timeline's number: the next one
    /// may not have the same.
    fn remember_lost_timeline(&self, timeline: Timeline) {
        if promise::promised_timeline(&self.instance) < Some(timeline) {
            self.promise(timeline, QUESTIONS);
        }
    }

    pub(super) fn own_timeline(&self, deadline: Deadline) -> Option<Timeline> {
        let control = control::control_data(&self.instance, deadline).map_err(|e| log::warn!("{e}")).ok()?;
        Some(timelines::youngest_timeline(&self.instance, &control))
    }

    fn may_have_been_passed_over(
        &self,
        own: &NodeName,
        durable: &Durable,
        on_record: &OnRecord,
        deadline: Deadline,
    ) -> Result<bool, Failure> {
        // Most often it is not so, whoever is present. The attribute goes with its daemon, too; the note goes with the probe or start
        // that each return begins with.
        let alone = std::slice::from_ref(own);
        if !may_have_been_passed_over(own, &durable.nodes, alone, on_record) {
            return Ok(false);
        }
        let notes = Notes::load(&self.notes_path());
        // Who was cut off for a moment was not passed over, nor was the last primary: somebody would have fenced it first.
        let was_another = on_record.last.as_ref().is_some_and(|(last, _)| last != own);
        let was_cut_off = was_another && notes.cut_off_ms.is_some_and(|since| time_since(since) >= CUT_OFF);
        if !was_cut_off && (notes.here || ballots::here(&self.cluster, deadline).map_err(failed)?.contains(own)) {
            return Ok(false);
        }
        let present = members::present(deadline).map_err(failed)?;
        Ok(may_have_been_passed_over(own, &durable.nodes, &present, on_record))
    }

    /// For a node that votes among these: see [`are_too_few`].
    pub(super) fn doubt_minority(
        &self,
        (own, vote): (&NodeName, &Vote),
        among: &[NodeName],
        mut durable: Durable,
    ) -> Result<Durable, Failure> {
        let on_record = Self::on_record(&durable);
        let is_judged = || {
            let last = on_record.last.as_ref().map(|(_, timeline)| timeline.0);
            on_record.lacks.contains_key(own) || Notes::load(&self.notes_path()).doubted_timeline == last
        };
        let without_last = |nodes: &[NodeName]| -> Vec<_> {
            nodes.iter().filter(|node| on_record.last.as_ref().is_none_or(|(last, _)| last != *node)).cloned().collect()
        };
        if !are_too_few(&durable.nodes, &without_last(among), &on_record) || is_judged() {
            return Ok(durable);
        }
        let speaks = self.last_primary_speaks((own, vote.at_least()), among, &durable)?;
        let is_too_few = |nodes: &[NodeName]| {
            are_too_few(&durable.nodes, &if speaks { nodes.to_vec() } else { without_last(nodes) }, &on_record)
        };
        if is_too_few(among) && is_too_few(&members::present(self.deadline).map_err(failed)?) {
            let why = format!("{own} is among fewer than half of the nodes, and a standby that is away may have more");
            durable.lacks.insert(own.clone(), self.strike_itself_off(own, why, &on_record, self.deadline)?);
        }
        Ok(durable)
    }

    /// Whether the last primary tells what it has ([`speaks_for_absent`]), or may yet.
    fn last_primary_speaks(
        &self,
        (own, ours): (&NodeName, Option<Position>),
        among: &[NodeName],
        durable: &Durable,
    ) -> Result<bool, Failure> {
        let Some(Record { primary: last, history, .. }) = &durable.record else { return Ok(false) };
        // What a promotion has made since was never the last primary's to have.
        let ours = ours.filter(|ours| ours.timeline <= history.last().timeline);
        let ballots = ballots::all(&self.cluster, self.deadline).map_err(failed)?;
        let left = durable.left.iter().find(|(node, ..)| node == last).map(|(_, at, _)| *at);
        Ok(match ballots.iter().find(|(node, _)| node == last).map(|(_, ballot)| ballot) {
            _ if last == own => true,
            Some(Ballot::Vote(_, vote)) => speaks_for_absent(Some(vote), left, ours),
            _ if among.contains(last) => true,
            Some(Ballot::Final(at, _)) => speaks_for_absent(None, left.max(Some(*at)), ours),
            None => speaks_for_absent(None, left, ours),
        })
    }

    fn strike_itself_off(
        &self,
        own: &NodeName,
        why: String,
        on_record: &OnRecord,
        deadline: Deadline,
    ) -> Result<Lacks, Failure> {
        let lacks = Lacks { from: None, since: utc_now(), why };
        finish(ledger::begin_striking_off(&self.cluster, own, Some(&lacks)), deadline).map_err(Failure::generic)?;
        self.change_notes(|notes| notes.doubted_timeline = on_record.last.as_ref().map(|(_, timeline)| timeline.0));
        Ok(lacks)
    }

    /// The reason, and what a person may do.
    pub(super) fn objection_in_words(&self, node: &NodeName, found: &Objection) -> String {
        match found {
            Objection::StruckOff(lacks) => format!(
                "{node} is not promoted: {lacks}; start the node that has it (once that is given up, only together with \
                 {node}), or give it up with: {}",
                ledger::way_to_take_back(&self.cluster, node)
            ),
            Objection::LacksTimeline { ours, theirs, primary } => format!(
                "{node} is not promoted: it is on timeline {ours}, and {primary} was the primary on timeline {theirs} while {node} \
                 was away; start {primary} again (once its data is given up, only together with {node}), or give its data up with: {}",
                record::way_to_remove_record(&self.cluster)
            ),
            Objection::InMaintenance { primary } => format!(
                "{node} is not promoted: {primary}, the last primary, is in maintenance, and its server may take writes; end that with: pcs \
                 node unmaintenance {primary}"
            ),
            Objection::MadeByHand { until } => format!(
                "{node} is not promoted: it left the cluster's timelines at {until} for one that no promotion by Pacemaker made; if \
                 that is the one to keep, forget the last primary: {}",
                record::way_to_remove_record(&self.cluster)
            ),
        }
    }

    /// A candidate that an election excluded stands again at its next monitor: what stood against it may
    /// be gone, and if it is not, the next election says so again.
    pub(super) fn stand_again(&self) {
        if Notes::load(&self.notes_path()).candidate {
            self.stand_if_possible();
        }
    }

    /// Whether a standby's stream comes from a primary that the cluster has: a receiver believes one whose node has lost its power for
    /// `wal_receiver_timeout`, or for ever. One that has a promotion score need not know: it is promoted without standing by itself.
    /// Not knowing is as good as there being a primary.
    pub(super) fn is_fed(&self) -> bool {
        let now = ms_since_boot();
        if now < Notes::load(&self.notes_path()).fed_until_ms {
            return true;
        }
        let (own, deadline) = (self.own_name(), self.deadline.at_most(QUESTIONS / 4));
        let (Ok(own), Ok(scores)) = (own, scores::read(&self.cluster, deadline)) else { return true };
        let would_stand = |promoted: &[NodeName]| {
            stands_again(scores.get(&own).copied(), promoted.iter().any(|node| *node != own), false)
        };
        let until = if would_stand(&[]) {
            let Ok(promoted) = members::promoted(&self.cluster, deadline) else { return true };
            if would_stand(&promoted) {
                return false;
            }
            now + BELIEVED_MS
        } else {
            u64::MAX
        };
        self.change_notes(|notes| notes.fed_until_ms = until);
        true
    }

    /// For a standby that lets nobody in yet: it may wait for the end of a transaction of a primary that is lost. It stands like
    /// any other when little is left to replay. Returns what speaks against it.
    pub(super) fn stand_while_recovering(&self) -> Option<String> {
        let is_fed = progress::streams_by_title(&self.instance) == Some(true) && self.is_fed();
        let is_away = self.note_stream(is_fed) >= 2;
        if !is_away && !Notes::load(&self.notes_path()).candidate {
            return None;
        }
        self.stand_if(&|| has_replayed(&reach::reach_by_files(&self.instance, self.deadline.at_most(REPLAY))))
    }

    /// Stands for election if nobody is promoted and nothing speaks against this node, which does not stream. Returns what
    /// does.
    pub(super) fn stand_if_possible(&self) -> Option<String> {
        self.stand_if(&|| true)
    }

    /// The same if it `is_ready`, too.
    pub(super) fn stand_if(&self, is_ready: &dyn Fn() -> bool) -> Option<String> {
        let standing = self.try_to_stand(is_ready, self.deadline.at_most(QUESTIONS / 2));
        let standing = standing.unwrap_or_else(|failure| {
            log::warn!("this node cannot stand for election again: {failure}");
            Standing::NotNow
        });
        if standing != Standing::NotNow {
            self.change_notes(|notes| notes.candidate = false);
        }
        let Standing::Refused(why) = standing else { return None };
        self.log_refusal_once(&why);
        Some(why)
    }

    fn may_stand_again(&self) -> bool {
        let notes = Notes::load(&self.notes_path());
        let noted = Noted { since: notes.undecided_since_ms, seen: notes.undecided_seen_ms };
        may_stand_again(noted, ms_since_boot())
    }

    fn try_to_stand(&self, is_ready: &dyn Fn() -> bool, deadline: Deadline) -> Result<Standing, Failure> {
        if !self.may_stand_again() {
            return Ok(Standing::NotNow);
        }
        let own = self.own_name()?;
        let scores = scores::read(&self.cluster, deadline).map_err(failed)?;
        let now = scores.get(&own).copied();
        if !stands_again(now, false, false) {
            return Ok(Standing::Stands);
        }
        let promoted = members::promoted(&self.cluster, deadline).map_err(failed)?;
        if !stands_again(now, promoted.iter().any(|node| *node != own), false) || !is_ready() {
            return Ok(Standing::NotNow);
        }
        let durable = ledger::query(&self.cluster, deadline).map_err(failed)?;
        let why = match self.what_speaks_against(&own, &durable, deadline)? {
            None => "nothing on record speaks against this node",
            Some(found) if self.may_fetch(&own, &found, &durable, deadline)? => {
                "this node can fetch what it lacks from another standby"
            }
            Some(found) => return Ok(Standing::Refused(self.objection_in_words(&own, &found))),
        };
        log::info!("standing for election again: there is no primary, and {why}");
        scores::write(&self.cluster, &[(own, Some(Score::CANDIDATE))], deadline).map_err(failed)?;
        Ok(Standing::Stands)
    }

    /// Whether this node can fetch what it lacks from another standby: see [`may_fetch`].
    fn may_fetch(
        &self,
        own: &NodeName,
        found: &Objection,
        durable: &Durable,
        deadline: Deadline,
    ) -> Result<bool, Failure> {
        if self.instance.major_version().is_none_or(|major| major < FIRST_RELOADABLE_VERSION) {
            return Ok(false);
        }
        let standbys = members::standbys(&self.cluster, deadline).map_err(failed)?;
        let has_diverged = || durable.record.as_ref().is_none_or(|last| self.trouble_of_stopped(last).is_some());
        let older = if let Objection::LacksTimeline { ours, .. } = found { Some(*ours) } else { None };
        let on_record = self.on_record_for(durable, older.into_iter()).map_err(failed)?;
        Ok(may_fetch(own, found, &on_record, &standbys) && !has_diverged())
    }
}

pub(super) fn has_replayed(vote: &Vote) -> bool {
    vote.reach().is_some_and(|reach| reach.to_replay <= REPLAY_TOLERANCE)
}

/// Why a node strikes itself off that may have been passed over.
fn came_back(own: &NodeName, on_record: &OnRecord) -> String {
    match on_record.last.as_ref().map(|(last, _)| last).filter(|last| *last != own) {
        None => format!("{own} {CAME_BACK_ALONE}"),
        Some(last) => format!(
            "{own} came back without more than half of the nodes: {last}, the last primary that it knows, or another one may have gone \
             on without it"
        ),
    }
}
