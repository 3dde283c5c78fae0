//! Whether this node stands for election: at its start, and again once an objection to it is gone.

use std::time::Duration;

use super::exclusion::{self, QUESTIONS};
use super::{final_position, misconfigured};
use crate::agent::context::Context;
use crate::agent::event::Event;
use crate::agent::steps::site::guard;
use crate::agent::steps::sync::restoration;
use crate::agent::timer::Timer;
use crate::cluster::{Cluster, ClusterError, attributes, heartbeats, members, scores};
use crate::instance::files::data_directory;
use crate::instance::position;
use crate::instance::process::progress;
use crate::policy::election::ballots::objection_to_all;
use crate::policy::election::candidacy::{EligibilityFacts, Objection, is_eligible, score_at_start, stands_again};
use crate::policy::election::coverage::uncovered;
use crate::policy::election::records::Records;
use crate::policy::election::timeout::{Noted, may_stand_again};
use crate::policy::election::words::objection_for_log;
use crate::policy::lifecycle::promote::has_replayed;
use crate::policy::standby::stream;
use crate::survey::sync;
use crate::sys::{Deadline, ms_since_boot};
use crate::types::{Failure, NodeName, Recorded, Role, Score, Timeline};

/// The time limit for finding the replay position of a server that accepts no connections.
const REPLAY: Duration = Duration::from_secs(2);

/// How long a standby without a promotion score trusts that a primary it has seen still exists.
const BELIEVED: Duration = Duration::from_secs(30);

/// The outcome of an attempt to stand for election.
#[derive(Debug, PartialEq, Eq)]
enum Standing {
    /// It has a score that allows its promotion.
    Stands,
    /// There is an objection to it.
    Refused(String),
    /// There is a primary, or the node has to wait.
    NotNow,
}

/// Sets this node's promotion score during `start`. A failure is only a warning, since the instance runs.
pub fn stand_if_nobody_is_promoted(cx: &Context, has_instance: bool, records: Option<&Records>) {
    if let Err(error) = update_own_score(cx, has_instance, records, cx.deadline().at_most(QUESTIONS)) {
        log::warn!("cannot set this node's promotion score: {error}; a primary's monitor will set it");
    }
}

fn update_own_score(
    cx: &Context,
    has_instance: bool,
    records: Option<&Records>,
    deadline: Deadline,
) -> Result<(), Failure> {
    let own = cx.node.name()?;
    // With a score it would look like a standby that is merely absent.
    if data_directory::missing_program(cx.instance()).is_some() {
        return scores::write(cx.cluster(), &[(own, None)], deadline).map_err(Failure::of);
    }
    let scores = scores::read(cx.cluster(), deadline)?;
    let facts = EligibilityFacts { own: &own, scores: &scores, has_instance, knows_record: records.is_some() };
    let mut may_stand = is_eligible(facts, || cx.primaries().promoted_nodes(deadline).ok());
    log::debug!("verdict on standing for election at the start: {may_stand:?}, from {facts:?}");
    may_stand &= guard::lasting_refusal(cx).is_none();
    if let Some(records) = records.filter(|_| may_stand)
        && let Some(found) = exclusion::settle_objection(cx, &own, records, deadline)?
    {
        log::warn!("{}", objection_for_log(&found, &own, cx.cluster().resource()));
        may_stand = false;
    }
    // A node is not back until it has an instance (see `reinstates_itself`) and has checked the record.
    let has_come = has_instance && records.is_some_and(|records| objection_to_all(records).is_none());
    let noted =
        if has_come { heartbeats::publish_started(cx.cluster(), deadline).map_err(Failure::of) } else { Ok(()) };
    let written = match score_at_start(scores.get(&own).copied(), may_stand) {
        Some(score) if records.is_some_and(|records| records.remote.contains(&own)) => {
            scores::write_remote(cx.cluster(), &own, score, deadline)
        }
        Some(score) => scores::write(cx.cluster(), &[(own, Some(score))], deadline),
        None => Ok(()),
    };
    written.map_err(Failure::of).and(noted)
}

/// Marks this node as established in the cluster and withdraws its final position. A node that streams, or serves
/// as the cluster's primary, has not just come back, whoever started its instance: this agent, an earlier version,
/// or Pacemaker before a restart. The mark is published once, and again when it may have been lost.
pub fn note_here(cx: &Context, role: Role, timeline: Option<Timeline>) {
    if cx.notes.load().presence.established {
        return;
    }
    if let Err(error) = heartbeats::publish_started(cx.cluster(), cx.deadline().at_most(QUESTIONS / 4)) {
        return log::warn!("cannot mark this node as established in the cluster: {error}");
    }
    match final_position::withdraw(cx, role, timeline) {
        Ok(true) => cx.notes.change(|notes| (notes.presence.established, notes.presence.cut_off_since) = (true, None)),
        Ok(false) => {}
        Err(error) => log::warn!("cannot withdraw this node's final position: {error}"),
    }
}

/// [`note_here`] for the timeline that this primary has published.
pub fn note_here_as_primary(cx: &Context) {
    note_here(cx, Role::Primary, cx.notes.load().published.timeline());
}

/// Lets a candidate that an election excluded stand again at its next monitor. The objection may be gone; if not,
/// the next election raises it again.
pub fn stand_again(cx: &Context) {
    if cx.notes.load().election.candidate {
        stand_if_possible(cx);
    }
}

/// Whether this standby streams from a primary that the cluster still has; the answer is cached in the notes. A WAL
/// receiver trusts a primary whose node has lost power for `wal_receiver_timeout`, or forever. A standby with a
/// promotion score need not check, since it can be promoted as it is. In doubt, a primary is assumed to exist.
pub fn check_and_note_primary(cx: &Context) -> bool {
    let now = Timer::now();
    if !cx.notes.load().stream.upstream_trusted_until.is_due() {
        return true;
    }
    let (own, deadline) = (cx.node.name(), cx.deadline().at_most(QUESTIONS / 4));
    let (Ok(own), Ok(scores)) = (own, scores::read(cx.cluster(), deadline)) else { return true };
    let would_stand = |promoted: &[NodeName]| {
        stands_again(scores.get(&own).copied(), promoted.iter().any(|node| *node != own), false)
    };
    let until = if would_stand(&[]) {
        let Ok(promoted) = cx.primaries().promoted_nodes(deadline) else { return true };
        if would_stand(&promoted) {
            return false;
        }
        now.plus(BELIEVED)
    } else {
        Timer::NEVER
    };
    cx.notes.change(|notes| notes.stream.upstream_trusted_until = until);
    true
}

/// Stands for election although the server accepts no connections yet: it may be waiting for the end of a lost
/// primary's transaction. It stands like any other standby once little is left to replay. Returns the objection, if
/// any.
pub fn stand_while_recovering(cx: &Context) -> Option<String> {
    let is_streaming = progress::streams_by_title(cx.instance()) == Some(true) && check_and_note_primary(cx);
    let is_away = note_stream(cx, is_streaming);
    if !is_away && !cx.notes.load().election.candidate {
        return None;
    }
    stand_if(cx, &|| has_replayed(&position::vote_by_files(cx.instance(), cx.deadline().at_most(REPLAY))))
}

/// For a standby that is not streaming: stands for election if no node is promoted and there is no objection to
/// this one. Returns the objection, if any.
pub fn stand_if_possible(cx: &Context) -> Option<String> {
    stand_if(cx, &|| true)
}

/// Like [`stand_if_possible`], but only if `is_ready` returns true.
pub fn stand_if(cx: &Context, is_ready: &dyn Fn() -> bool) -> Option<String> {
    let standing = try_to_stand(cx, is_ready, cx.deadline().at_most(QUESTIONS / 2));
    let standing = standing.unwrap_or_else(|failure| {
        log::warn!("this node cannot stand for election again: {failure}");
        Standing::NotNow
    });
    if standing != Standing::NotNow {
        cx.notes.change(|notes| notes.election.candidate = false);
    }
    let Standing::Refused(why) = standing else { return None };
    log::warn!("{why}");
    Some(why)
}

fn is_time_to_stand(cx: &Context) -> bool {
    let notes = cx.notes.load();
    let noted = Noted { since: notes.election.undecided_since_ms, seen: notes.election.undecided_seen_ms };
    may_stand_again(noted, notes.election.stood_ms, ms_since_boot())
}

fn try_to_stand(cx: &Context, is_ready: &dyn Fn() -> bool, deadline: Deadline) -> Result<Standing, Failure> {
    if !is_time_to_stand(cx) {
        return Ok(Standing::NotNow);
    }
    let own = cx.node.name()?;
    let scores = scores::read(cx.cluster(), deadline)?;
    let now = scores.get(&own).copied();
    if !stands_again(now, false, false) {
        restore_score(cx.cluster(), &own, deadline);
        return Ok(Standing::Stands);
    }
    if cx.standby_site().is_some() {
        return Ok(Standing::NotNow);
    }
    let promoted = cx.primaries().promoted_nodes(deadline)?;
    if !stands_again(now, promoted.iter().any(|node| *node != own), false) || !is_ready() {
        return Ok(Standing::NotNow);
    }
    if let Some(why) = guard::refusal(cx) {
        return Ok(Standing::Refused(why));
    }
    let records = restoration::read_and_restore(cx, Role::Standby, deadline)?;
    let why = match exclusion::settle_objection(cx, &own, &records, deadline)? {
        None => "no objection to this node is on record",
        Some(found) if exclusion::can_fetch_missing_wal(cx, &own, &found, &records, deadline)? => {
            "this node can fetch the missing WAL from another standby"
        }
        Some(found) => return Ok(Standing::Refused(objection_for_log(&found, &own, cx.cluster().resource()))),
    };
    if let Some(found) = too_few_for_record(cx, &own, &records, deadline)? {
        return Ok(Standing::Refused(objection_for_log(&found, &own, cx.cluster().resource())));
    }
    if misconfigured::ignores_reloads(cx) {
        let standbys = members::standbys(cx.cluster(), deadline)?;
        if let Some(why) = misconfigured::obstacle(cx, &own, &standbys) {
            return Ok(Standing::Refused(format!("{own} is not promoted: {why}")));
        }
    }
    log::info!("standing for election again: there is no primary, and {why}");
    scores::write(cx.cluster(), &[(own, Some(Score::CANDIDATE))], deadline)?;
    cx.notes.change(|notes| notes.election.stood_ms = Some(ms_since_boot()));
    Ok(Standing::Stands)
}

/// The objection that the next election would raise even if every running standby reported its position.
fn too_few_for_record(
    cx: &Context,
    own: &NodeName,
    records: &Records,
    deadline: Deadline,
) -> Result<Option<Objection>, Failure> {
    let recorded = records.sync_record.for_system(|| sync::system(&cx.node, deadline).ok());
    if recorded == Recorded::Absent {
        return Ok(None);
    }
    let standbys = members::standbys(cx.cluster(), deadline)?;
    Ok(uncovered(&recorded, &standbys.into_iter().chain([own.clone()]).collect()))
}

/// Counts consecutive monitors that found the standby not streaming, and returns whether its stream is lost.
pub fn note_stream(cx: &Context, streams: bool) -> bool {
    let looks = stream::monitors_without(cx.notes.load().stream.monitors_without, streams);
    cx.notes.change(|notes| {
        if streams {
            notes.forget_on(Event::Streaming { has_lasted: notes.stream.monitors_without == 0 });
        } else {
            notes.stream.upstream_trusted_until = Timer::DUE;
        }
        notes.stream.monitors_without = looks;
    });
    stream::is_lost(looks)
}

/// Restores a promotion score that the attribute daemon has, but the scheduler cannot see. A failure is only logged.
///
/// A controller erases the attributes of a node that it has lost from the cluster configuration. If the node is back at
/// once, that may come after the daemon has written them again (seen with 3.0.0; `peer_update_callback` in
/// `controld_callbacks.c`). The daemon does not notice, and no standby could take over.
pub fn restore_score(cluster: &Cluster, own: &NodeName, deadline: Deadline) {
    if let Err(error) = resend_if_erased(cluster, own, deadline) {
        log::warn!("this node's promotion score may be missing in the cluster configuration: {error}");
    }
}

/// Never without need: it writes the attributes of other resources too, whatever their delay.
fn resend_if_erased(cluster: &Cluster, own: &NodeName, deadline: Deadline) -> Result<(), ClusterError> {
    if scores::is_erased(cluster, own, deadline)? {
        log::warn!("this node's promotion score is missing in the cluster configuration; having it written again");
        attributes::resend(deadline)?;
    }
    Ok(())
}
