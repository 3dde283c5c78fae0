//! What a primary publishes about its timeline: attributes for the other nodes, and the record that outlasts it.

use std::time::Duration;

use super::promotion_history;
use crate::agent::context::Context;
use crate::agent::event::Event;
use crate::agent::notes::Notes;
use crate::agent::steps::checks;
use crate::agent::timer::Timer;
use crate::cluster::{covered, finish, record, reports, wal_retention};
use crate::instance::files::control;
use crate::instance::server::{archiver, standbys};
use crate::instance::wal::timelines;
use crate::instance::{Sending, Session};
use crate::policy::archive::ArchiveMode;
use crate::policy::election::records::Records;
use crate::policy::standby::lag::{Lag, to_publish};
use crate::sys::{Deadline, Running};
use crate::types::{Failure, Record, Stored, Timeline};

/// Publishes the timeline that this primary writes, once after each promotion. A failure is a warning,
/// and the next monitor tries again. `read` is what this monitor has found on record, if it has looked.
pub fn publish_timeline(cx: &Context, timeline: Timeline, read: Option<Records>, deadline: Deadline) {
    promotion_history::call_off_handover(cx);
    if cx.notes.load().published.timeline == Some(timeline.0) {
        return;
    }
    match write_record(cx, timeline, read, deadline) {
        Ok(()) => {
            cx.notes
                .change(|notes| (notes.published.timeline, notes.history.promoted_at_ms) = (Some(timeline.0), None));
            checks::check_order(cx).iter().for_each(|text| log::warn!("{text}"));
        }
        Err(failure) => log::warn!("the record of timeline {timeline} was not written: {failure}"),
    }
}

fn write_record(cx: &Context, timeline: Timeline, read: Option<Records>, deadline: Deadline) -> Result<(), Failure> {
    let control = control::read(cx.instance(), deadline)?;
    if let Err(why) = control.rewindable() {
        log::warn!(
            "this primary cannot be rewound when it loses the role: {why}, or have the cluster restart this server"
        );
    }
    let history = timelines::history_of(cx.instance(), timeline, control.segment_size, deadline)?;
    let stored = match read {
        Some(read) => read.why_unreadable(&Stored::Record).map(Err).or(read.record.map(Ok)),
        None => record::read(cx.cluster(), deadline)?,
    };
    let stored = stored.transpose();
    let stored = stored.map_err(|why| log::warn!("not updating the record, which {why}"));
    let (may_write, written) = (stored.is_ok(), stored.unwrap_or_default());
    let known = written.as_ref().filter(|record| record.system == control.system);
    let history = known.map_or(history.clone(), |record| history.with_ids_of(&record.history));
    let since = known.map_or(Timeline(1), |record| record.history.last().timeline);
    let history = timelines::with_ids_since(cx.instance(), history, since, control.segment_size, deadline);
    let record = Record { system: control.system, primary: cx.node.name()?, history };
    // Before the record, which lets the last primary begin its rewind.
    if cx.notes.load().rejoin.is_covered(timeline) {
        let published = covered::publish(cx.cluster(), &record.history, deadline.at_most(deadline.remaining() / 4));
        published.unwrap_or_else(|error| {
            log::warn!("the last primary's saved WAL may stay until it is removed by hand: {error}")
        });
    }
    let publishing = record::begin_publishing(cx.cluster(), Some(&record))?;
    if may_write && written.as_ref() != Some(&record) {
        log::info!("the record in the cluster configuration: {record}");
        if !promotion_history::enter_with_record(cx, &record, known, deadline) {
            record::write(cx.cluster(), &record, deadline)?;
        }
    } else if may_write {
        // A primary that resumes after a major upgrade finds its record written, and has no entry yet.
        promotion_history::enter_with_record(cx, &record, known, deadline);
    }
    publishing.finish(deadline).map(drop).map_err(Failure::of)
}

/// Withdraws the timeline and oldest WAL that this node published as a primary.
pub fn withdraw(cx: &Context) {
    let has_oldest = cx.request.in_cluster() && cx.notes.load().published.oldest.is_some();
    let mut started = begin_withdrawing(cx);
    started.extend(has_oldest.then(|| wal_retention::begin_publishing_oldest(cx.cluster(), None).ok()).flatten());
    finish_withdrawing(cx, started);
    cx.notes.change(|notes| notes.published.oldest = None);
}

/// Starts withdrawing the published timeline, so that a demotion can continue meanwhile. Without it, other nodes
/// ignore the published oldest WAL.
pub fn begin_withdrawing(cx: &Context) -> Vec<Running> {
    if !cx.request.in_cluster() {
        return Vec::new();
    }
    let published = cx.notes.load().published.timeline;
    published.and_then(|_| record::begin_publishing(cx.cluster(), None).ok()).into_iter().collect()
}

/// Waits briefly for the withdrawal; a failure is a warning. If the action is killed first, the notes remain for
/// the next one.
pub fn finish_withdrawing(cx: &Context, started: Vec<Running>) {
    let shortly = cx.deadline().at_most(Duration::from_secs(1));
    for running in started {
        if let Err(error) = running.finish(shortly) {
            log::warn!("cannot withdraw what this node has published as a primary: {error}");
        }
    }
    cx.notes.forget_on(Event::SteppedDown);
}

/// Publishes how far back this primary's WAL goes, which a cluster node that is not connected may need to know.
pub fn publish_oldest(cx: &Context, session: &Session, sending: &Sending, deadline: Deadline) {
    let before = cx.notes.load();
    let oldest = match standbys::oldest_wal(session, deadline) {
        Ok(Some(oldest)) if oldest <= sending.end => oldest.to_string(),
        Ok(_) => return,
        Err(error) => return log::debug!("the oldest WAL is not known: {error}"),
    };
    if before.published.oldest.as_deref() == Some(oldest.as_str()) {
        return;
    }
    match finish(wal_retention::begin_publishing_oldest(cx.cluster(), Some(&oldest)), deadline) {
        Ok(()) => cx.notes.change(|notes| notes.published.oldest = Some(oldest)),
        Err(error) => log::warn!("the oldest WAL was not published: {error}"),
    }
}

/// Publishes the standbys' lag if that is due. After a failure the next monitor tries again.
pub fn publish_lag(cx: &Context, lags: &[Lag], before: &Notes, deadline: Deadline) {
    let published = reports::parse_lag(&before.published.lag);
    let Some(lags) = to_publish(&published, before.published.lag_published.elapsed(), lags) else { return };
    let text = reports::lag_text(&lags);
    if reports::publish_lag(cx.cluster(), &text, deadline.at_most(Duration::from_millis(500))).is_ok() {
        cx.notes.change(|notes| (notes.published.lag, notes.published.lag_published) = (text, Timer::now()));
    }
}

/// Switches to a new WAL segment if the timeline is still in its first one. A standby whose WAL ends at a segment
/// boundary, in the middle of a record, requests the next segment, which this primary does not have until then
/// ("ahead of the upstream server's flush position"; newer minor versions wait instead). On an idle primary that
/// may take hours. Not meant for an absent node: the sooner a segment is completed, the sooner a checkpoint removes
/// it.
pub fn leave_first_segment(cx: &Context, session: &Session, timeline: Timeline, deadline: Deadline) {
    let Ok(history) = timelines::lineage_of(cx.instance(), timeline) else { return };
    if let Err(error) = standbys::leave_segment_of(session, history.last().begin, deadline) {
        log::debug!("cannot switch from the first segment of timeline {timeline} yet: {error}");
    }
}

/// Gets the timeline's first segment archived if standbys cannot stream it. During its promotion a server may find
/// a lost primary's timeline history in its archive, and name that timeline as its parent. Its WAL sender then
/// looks for the rest of the previous timeline in a file that no node has (`WalSndSegmentOpen` in walsender.c). A
/// standby that lacks some of that WAL gets it from the archive, with this timeline's first segment.
pub fn archive_what_cannot_be_sent(cx: &Context, session: &Session, timeline: Timeline, deadline: Deadline) {
    if timelines::has_unreached_parent(cx.instance(), timeline)
        && archiver::setup(session, deadline).is_ok_and(|(mode, _)| mode != ArchiveMode::Off)
    {
        leave_first_segment(cx, session, timeline, deadline);
    }
}
