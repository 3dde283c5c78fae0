//! Gathers the facts about a standby that does not follow. Those that cost time are read only if a cheaper one hints at
//! them, so the usual failover reads no WAL and asks no other node.

use std::time::Duration;

use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::agent::steps::report::CALL;
use crate::agent::steps::server::torn_record::{self, Lacking};
use crate::agent::steps::server::{overrides, relaunch};
use crate::agent::steps::sync;
use crate::instance::process::{processes, progress};
use crate::instance::server::{connect, upstream};
use crate::instance::wal::{history_files, reach, timelines};
use crate::instance::{Following, Session, position};
use crate::policy::lifecycle::overrides::abandoned_timeline;
use crate::policy::rejoin::standing::Trouble;
use crate::policy::standby::lag::NEGLIGIBLE;
use crate::policy::standby::remedy::{Comparison, Occasion, RemedyFacts};
use crate::policy::standby::standby_health::Stall;
use crate::types::{Failure, Lsn, NodeName, Record, Timeline};

/// The time for asking the server or the cluster one round of questions.
pub(super) const INQUIRY: Duration = Duration::from_secs(5);

/// The facts for the decision, and what the remedies need besides.
#[derive(Debug, Default)]
pub(super) struct Found<'a> {
    pub(super) facts: RemedyFacts<'a>,
    pub(super) primary: Option<NodeName>,
    /// What keeps the standby from following, and the record of the primary that it was compared with.
    pub(super) trouble: Option<(Trouble, Record)>,
    /// The files that lead past a torn record.
    pub(super) lacking: Option<Lacking>,
    pub(super) replayed: Option<Lsn>,
}

impl<'a> Found<'a> {
    fn new(cx: &'a Context, occasion: Occasion) -> Self {
        let facts = RemedyFacts {
            occasion,
            overrides: processes::overrides(cx.instance()),
            age: progress::age(cx.instance()),
            start_opts: &cx.request.parameters.start_opts,
            ..RemedyFacts::default()
        };
        Found { facts, ..Found::default() }
    }

    fn set_primary(&mut self, primary: &NodeName, timeline: Timeline) {
        (self.primary, self.facts.primary) = (Some(primary.clone()), Some(timeline));
    }

    fn set_comparison(&mut self, trouble: Option<Trouble>, primary: &Record) {
        self.facts.comparison = match trouble {
            None => Comparison::CanFollow,
            Some(Trouble::TooFarBehind { .. }) => Comparison::TooFarBehind,
            Some(Trouble::Diverged(..) | Trouble::Wrote(_) | Trouble::Empty | Trouble::Foreign { .. }) => {
                Comparison::CannotFollow
            }
        };
        self.trouble = trouble.map(|trouble| (trouble, primary.clone()));
    }

    fn look_for_torn_record(&mut self, cx: &Context, following: &Following) {
        let (Some(primary), Some(timeline)) = (&self.primary, self.facts.primary) else { return };
        if !following.paused && following.received > following.replayed {
            self.lacking = torn_record::find(cx, primary, timeline);
            self.facts.has_torn_record = self.lacking.is_some();
        }
    }
}

pub(super) fn of_open_server<'a>(
    cx: &'a Context,
    session: &Session,
    following: &Following,
    stall: Option<Stall>,
    is_cut_off: bool,
) -> Result<Found<'a>, Failure> {
    let mut found = Found::new(cx, Occasion::Monitor);
    let deadline = cx.deadline().at_most(INQUIRY);
    let Some(primary) = cx.primaries().published(deadline).or_warn(None) else { return Ok(found) };
    found.set_primary(&primary.primary, primary.history.last().timeline);
    let notes = cx.notes.load();
    found.replayed = following.replayed;
    found.facts.monitors_without_stream = notes.stream.monitors_without();
    found.facts.stall = stall;
    found.facts.was_restarted_here = notes.replay.restarted_at == following.replayed;
    // That may be a tablespace's disk, or a read that hangs while writes work.
    found.facts.waits_for_disk = stall.is_some() && progress::follower_waits_for_disk(cx.instance());
    if is_cut_off {
        found.set_comparison(cx.comparison().of_running(session, &primary, deadline)?, &primary);
        found.facts.abandoned_target = abandoned_target(cx, session, &primary);
        found.facts.has_replayed = cx.positions().has_no_wal_left(session);
        found.facts.archive_hangs = overrides::waits_for_archive(cx);
    }
    if found.trouble.is_none() && (is_cut_off || matches!(stall, Some(Stall::Idle(_)))) {
        found.look_for_torn_record(cx, following);
    }
    Ok(found)
}

/// A server with overrides may stay closed although it has replayed its WAL: it waits for the end of a transaction that
/// only a later timeline contains.
pub(super) fn of_closed_server(cx: &Context) -> Found<'_> {
    let mut found = Found::new(cx, Occasion::Monitor);
    // A slow archive delivers the foreign history only after the start has returned.
    found.facts.misses_checkpoint_of = relaunch::misses_checkpoint(cx);
    found.facts.has_replayed = found.facts.overrides.is_some() && cx.positions().is_replayed_but_closed();
    if found.facts.has_replayed
        && let Some(primary) = cx.primaries().published(cx.deadline().at_most(INQUIRY)).or_warn(None)
    {
        found.set_primary(&primary.primary, primary.history.last().timeline);
    }
    found
}

pub(super) fn of_rejoined_server(cx: &Context, is_cut_off: bool) -> Result<Found<'_>, Failure> {
    let mut found = Found::new(cx, Occasion::MonitorAfterRejoin);
    found.facts.misses_checkpoint_of = relaunch::misses_checkpoint(cx);
    if !is_cut_off || found.facts.misses_checkpoint_of.is_some() {
        return Ok(found);
    }
    let Some(primary) = cx.primaries().promoted().or_warn(None) else { return Ok(found) };
    found.set_primary(&primary.primary, primary.history.last().timeline);
    let deadline = cx.deadline().at_most(INQUIRY);
    if let Ok((end, replayed)) = reach::recovery_by_files(cx.instance(), deadline) {
        found.replayed = Some(replayed);
        found.set_comparison(cx.comparison().too_far_behind(&primary.primary, end, deadline)?, &primary);
        found.facts.archive_hangs = overrides::waits_for_archive(cx);
    }
    Ok(found)
}

/// `None` if the server accepts no login.
pub(super) fn after_failover<'a>(
    cx: &'a Context,
    primary: &NodeName,
    timeline: Timeline,
) -> Result<Option<(Found<'a>, Session)>, Failure> {
    let deadline = cx.deadline().at_most(CALL);
    let Ok(session) = connect::connect(cx.instance(), deadline) else { return Ok(None) };
    let commits_need_standby = sync::mode::is_on(cx);
    let mut found = Found::new(cx, Occasion::Promotion { commits_need_standby });
    found.set_primary(primary, timeline);
    found.look_for_torn_record(cx, &upstream::following(&session, None, deadline)?);
    if commits_need_standby && found.facts.overrides.is_some() && !found.facts.has_torn_record {
        let vote = position::vote(cx.instance(), &session, cx.deadline().at_most(INQUIRY))?;
        found.facts.has_replayed = vote.reach().is_some_and(|reach| reach.to_replay <= NEGLIGIBLE);
    }
    Ok(Some((found, session)))
}

/// A server does not start without the history file of its target timeline, so without that of the primary's there is
/// no better target.
fn abandoned_target(cx: &Context, session: &Session, primary: &Record) -> Option<Timeline> {
    let own = cx.positions().current_position(session)?;
    let younger = history_files::younger_timelines(cx.instance(), own.timeline);
    let abandoned = abandoned_timeline(own, &younger, &primary.history)?;
    let wanted = primary.history.last().timeline;
    let can_do_better =
        !processes::keeps_to(cx.instance(), wanted) && timelines::lineage_of(cx.instance(), wanted).is_ok();
    can_do_better.then_some(abandoned)
}
