//! Objections to promoting this node, and the cases in which it disqualifies itself.

use std::time::Duration;

use super::lineage;
use super::notes::NotStreamingNote;
use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::agent::steps::sync;
use crate::agent::timer::Timer;
use crate::cluster::{finish, heartbeats, members, safety_records, scores};
use crate::instance::files::{data_directory, promise};
use crate::instance::position;
use crate::policy::election::ballots::objection_to_all;
use crate::policy::election::candidacy::{
    Disqualification, DoubtFacts, Objection, OnRecord, cause_on_return, doubts_in_minority, doubts_on_return,
    may_fetch, objection,
};
use crate::policy::election::cause::Cause;
use crate::policy::election::coverage::{lapsed_at, lapses_at};
use crate::policy::election::disqualification::{StandbyStep, standby_step};
use crate::policy::election::records::Records;
use crate::policy::election::scores::GRACE;
use crate::policy::standby::follow::FIRST_RELOADABLE_VERSION;
use crate::sys::repeats::NEWS;
use crate::sys::{Deadline, now};
use crate::types::{Failure, Moment, NodeName, Position, Score, Timeline, Vote};

/// The time limit for all queries of one decision.
pub(super) const QUESTIONS: Duration = Duration::from_secs(8);

/// The time limit for each cluster operation on behalf of a standby that is not streaming.
pub const TIME: Duration = Duration::from_secs(3);

/// How long the cluster may take to say whether it has quorum.
const QUORUM: Duration = Duration::from_secs(2);

/// Tracks how long this standby has not been streaming, and disqualifies it if a primary that cannot see its
/// standbys has carried on meanwhile. `streams` is `None` if unknown.
pub fn track_stream_or_disqualify(cx: &Context, streams: Option<bool>) {
    let before = cx.notes.load().presence.not_streaming;

    // A time in the future was noted before a reboot.
    let noted = before.clone().filter(|note| note.since.is_due());
    let note = noted.unwrap_or_else(|| NotStreamingNote { since: Timer::now(), ..NotStreamingNote::default() });
    let away = note.since.elapsed();
    let asks = streams == Some(false) && away >= GRACE;
    if asks && sync::mode::is_on(cx) {
        // The primary may take something else for this standby. The next monitor tries again.
        let _ = heartbeats::publish_as_standby(cx.cluster(), cx.deadline().at_most(TIME / 3));
    }
    let said = if asks { heartbeats::of_primaries(cx.cluster(), cx.deadline().at_most(TIME)).ok() } else { None };
    let said = said.unwrap_or_else(|| note.words.clone());
    let step = standby_step(streams, away, &note.words, &said);
    log::debug!(
        "verdict on this standby's stream: {step:?}, from streams {streams:?}, away {away:?}, heartbeats {said:?}"
    );
    let after = match step {
        StandbyStep::Reset => None,
        StandbyStep::Wait if streams.is_none() => before.clone(),
        StandbyStep::Wait => Some(note),
        StandbyStep::Remember => Some(NotStreamingNote { words: said, ..note }),
        StandbyStep::Disqualify(primary) => {
            let cause = Cause::NotStreaming { primary, seconds: GRACE.as_secs() };
            if let Err(failure) = disqualify_self(cx, cause, cx.deadline().at_most(TIME)) {
                log::warn!("cannot record yet that this standby may lack WAL: {failure}");
            }
            Some(note)
        }
    };
    if after != before {
        cx.notes.change(|notes| notes.presence.not_streaming = after);
    }
}

/// Disqualifies this node. Like the primary, it puts that on record before it changes the score.
pub fn disqualify_self(cx: &Context, cause: Cause, deadline: Deadline) -> Result<(), Failure> {
    let own = cx.node.name()?;
    let records = safety_records::read(cx.cluster(), deadline)?;
    if records.disqualifications.contains_key(&own) && lapses_at(&own, &records).is_none() {
        return Ok(());
    }
    let disqualification = Disqualification::because(cause, Moment::from(now()));
    log::warn!(target: NEWS, "{own} is not to be promoted: {disqualification}");
    finish(safety_records::begin_writing_disqualification(cx.cluster(), &own, Some(&disqualification)), deadline)?;
    scores::write(cx.cluster(), &[(own, Some(Score::NEVER))], deadline).map_err(Failure::of)
}

/// The objection to promoting this node, if any. A node that has just come back and may have been passed over first
/// disqualifies itself; a last primary that did so reinstates itself once all nodes are back, and so does a
/// node that commits have waited for.
pub fn settle_objection(
    cx: &Context,
    own: &NodeName,
    records: &Records,
    deadline: Deadline,
) -> Result<Option<Objection>, Failure> {
    // Nothing is settled, so that the node is still judged once it can read the entry.
    if let found @ Some(_) = objection_to_all(records) {
        return Ok(found);
    }
    let timeline = cx.timelines().own_timeline(deadline).known();
    if let Some(timeline) = timeline {
        lineage::reserve_unrecorded(cx, own, timeline, records, deadline);
    }
    let mut on_record = cx.record_reader().on_record_for(records, timeline.into_iter())?;
    let is_judged = !on_record.disqualifications.contains_key(own) || lapses_at(own, records).is_some();
    if is_judged && may_have_been_passed_over(cx, own, records, &on_record, deadline)? {
        let disqualification = record_doubt(cx, own, cause_on_return(own, &on_record), &on_record, deadline)?;
        // Only once, so that an administrator can reinstate the node.
        heartbeats::publish_started(cx.cluster(), deadline)?;
        on_record.disqualifications.insert(own.clone(), disqualification);
    } else if cx.record_reader().may_reinstate_itself(own, records, &on_record, deadline)? {
        reinstate(cx, own, &mut on_record, deadline)?;
        log::info!(
            "{own}, the last primary, came back alone; now all nodes are back, and it stands for election again"
        );
    } else if let Some(confirmed) = lapsed_at(own, records, || reached(cx, records, deadline)) {
        reinstate(cx, own, &mut on_record, deadline)?;
        log::info!(
            "{own} is no longer disqualified: the record of synchronous commits still names it, and it has the WAL \
             up to {confirmed}, which the standbys had confirmed"
        );
    }
    if is_judged {
        cx.notes.change(|notes| notes.presence.cut_off_since = None);
    }
    // Even a node with another objection, since the others wait to hear which timeline it is on.
    let fork = timeline.and_then(|timeline| lineage::adopt_or_find_fork(cx, timeline, records));
    let found = objection(own, timeline, &on_record).or(fork.map(|until| Objection::MadeByHand { until }));
    log::debug!("verdict on objections to {own}: {found:?}, from timeline {timeline:?}, {on_record:?}");
    if let Some(Objection::LacksTimeline { theirs, .. }) = found {
        remember_lost_timeline(cx, theirs);
    }
    Ok(found)
}

fn reinstate(cx: &Context, own: &NodeName, on_record: &mut OnRecord, deadline: Deadline) -> Result<(), Failure> {
    on_record.disqualifications.remove(own);
    finish(safety_records::begin_writing_disqualification(cx.cluster(), own, None), deadline).map_err(Failure::of)
}

/// WAL of a manually created timeline does not count.
fn reached(cx: &Context, records: &Records, deadline: Deadline) -> Option<Position> {
    let found = position::vote_by_files(cx.instance(), deadline.at_most(TIME / 2));
    Some(lineage::limit_to_cluster_history(cx, found, records).reach()?.position)
}

/// Keeps the last primary's timeline number from being reused. An administrator who gives up that primary removes
/// the record, and with it the only trace of the number.
fn remember_lost_timeline(cx: &Context, timeline: Timeline) {
    if promise::promised_timeline(cx.instance()) < Some(timeline) {
        lineage::promise(cx, timeline, QUESTIONS);
    }
}

fn may_have_been_passed_over(
    cx: &Context,
    own: &NodeName,
    records: &Records,
    on_record: &OnRecord,
    deadline: Deadline,
) -> Result<bool, Failure> {
    let notes = cx.notes.load();
    // The attribute is also lost when its daemon restarts; the note is cleared by the probe or start with which a
    // node comes back.
    let is_established =
        || Ok(notes.presence.established || heartbeats::started_nodes(cx.cluster(), deadline)?.contains(own));
    let facts = DoubtFacts { own, nodes: &records.nodes, on_record };
    doubts_on_return(facts, notes.presence.cut_off_since.map(Timer::elapsed), is_established, || {
        members::present(deadline)
    })
    .map_err(Failure::of)
}

/// Disqualifies this node if too few nodes vote with it: see [`doubts_in_minority`]. Returns `records`, updated.
pub fn disqualify_if_in_minority(
    cx: &Context,
    (own, vote): (&NodeName, &Vote),
    among: &[NodeName],
    mut records: Records,
) -> Result<Records, Failure> {
    let mut on_record = records.on_record();
    // A disqualification that may lapse does not stand in for the doubt.
    on_record.disqualifications.retain(|node, _| lapses_at(node, &records).is_none());
    let doubted = || cx.notes.load().presence.doubted_timeline.map(Timeline);
    let covers_them = || cx.record_reader().last_primary_covers_absent((own, vote.at_least()), among, &records);
    let present = || members::present(cx.deadline()).map_err(Failure::of);
    let facts = DoubtFacts { own, nodes: &records.nodes, on_record: &on_record };
    if doubts_in_minority(facts, among, doubted, covers_them, present)? {
        let cause = Cause::VotedInMinority(own.clone());
        records.disqualifications.insert(own.clone(), record_doubt(cx, own, cause, &on_record, cx.deadline())?);
    }
    Ok(records)
}

fn record_doubt(
    cx: &Context,
    own: &NodeName,
    cause: Cause,
    on_record: &OnRecord,
    deadline: Deadline,
) -> Result<Disqualification, Failure> {
    let disqualification = Disqualification::because(cause, Moment::from(now()));
    finish(safety_records::begin_writing_disqualification(cx.cluster(), own, Some(&disqualification)), deadline)?;
    cx.notes.change(|notes| notes.presence.doubted_timeline = on_record.last.as_ref().map(|(_, timeline)| timeline.0));
    Ok(disqualification)
}

/// Whether this node can fetch its missing WAL from another standby: see [`may_fetch`].
pub fn can_fetch_missing_wal(
    cx: &Context,
    own: &NodeName,
    found: &Objection,
    records: &Records,
    deadline: Deadline,
) -> Result<bool, Failure> {
    if data_directory::major_version(cx.instance()).is_none_or(|major| major < FIRST_RELOADABLE_VERSION) {
        return Ok(false);
    }
    let standbys = members::standbys(cx.cluster(), deadline)?;
    let has_diverged =
        || records.record.as_ref().is_none_or(|last| cx.comparison().of_stopped(last).or_warn(None).is_some());
    let older = if let Objection::LacksTimeline { ours, .. } = found { Some(*ours) } else { None };
    let on_record = cx.record_reader().on_record_for(records, older.into_iter())?;
    Ok(may_fetch(own, found, &on_record, &standbys) && !has_diverged())
}

/// Notes a loss of quorum: the others may continue without this node, and on its return the cluster is not asked
/// whether it was a member all along.
pub fn note_loss_of_quorum(cx: &Context) {
    if !members::has_quorum(cx.deadline().at_most(QUORUM)).unwrap_or(true) {
        cx.notes
            .change(|notes| notes.presence.cut_off_since = notes.presence.cut_off_since.or_else(|| Some(Timer::now())));
    }
}
