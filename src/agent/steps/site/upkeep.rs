//! The monitor of a standby site. There is no primary to rank and reinstate the nodes, so each does that for itself.

use super::upstream;
use crate::agent::context::{Context, Site};
use crate::agent::steps::election::{exclusion, final_position};
use crate::agent::steps::primary::publication;
use crate::agent::steps::{report, slots, standby};
use crate::cluster::{self, finish, safety_records, scores};
use crate::instance::Session;
use crate::instance::files::promise;
use crate::instance::server::standbys;
use crate::policy::condition::Condition;
use crate::policy::instance_state::{Activity, InstanceState};
use crate::policy::site::adoption::Known;
use crate::policy::site::facts::{Heard, StandbySite, is_near};
use crate::policy::site::standby::{Part, is_unfit, score};
use crate::policy::standby::stream;
use crate::survey::node::ONE_LOOK;
use crate::sys::now;
use crate::types::{Failure, NodeName, Position, Role, Score};

/// Whether this standby gets the duties of a standby site. In doubt, one that is set up as the standby leader does: the
/// duties of a single site would give it a slot that the other site lacks.
pub fn applies(cx: &Context, session: &Session) -> bool {
    match cx.site.get() {
        Some(Site::Standby(_)) => true,
        Some(Site::Active) => false,
        None => cx.has_other_site() && upstream::leads(cx, session),
    }
}

/// For a standby that answers: sets its upstream, checks and repairs it, and sets its score and its slots. While the
/// site cannot be read, it is only checked and repaired.
pub fn follow_and_rank(cx: &Context, session: &Session) -> Option<Condition> {
    let Some(site) = cx.standby_site() else { return standby::check_and_repair(cx, session) };
    let own = cx.node.name().ok()?;
    forget_election(cx, &own);
    upstream::follow(cx, session, site);
    let position = cx.positions().current_position(session);
    if let Err(failure) = position.map_or(Ok(()), |ours| report_and_reinstate(cx, site, &own, ours)) {
        log::warn!("cannot tell the cluster how far this node is behind the other site: {failure}");
    }
    let condition = standby::check_and_repair(cx, session);
    let state = condition.as_ref().map(|condition| condition.state.clone());
    let is_disqualified = site.records.disqualifications.contains_key(&own);
    let may_answer =
        position.is_none_or(|ours| Known::of(&site.records).may_answer_for_site(ours.timeline, is_disqualified));
    set_score(cx, site, |leader| match site.is_led_by(&own) {
        _ if state.as_ref().is_some_and(is_unfit) || !may_answer => Part::Unfit,
        true if position.is_some_and(|ours| is_overtaken(cx, site, &own, ours)) => Part::Overtaken,
        true => Part::Leader,
        false => Part::Follower(leader),
    });
    if let Some(state) = state.filter(InstanceState::is_rejoining) {
        // The next standby leader must not begin a clone too.
        report::show_at_once(cx, &state);
        return condition;
    }
    keep_wal(cx, session, site.is_led_by(&own));
    match &site.other {
        _ if is_on_timeline_by_hand(cx, position) && site.followed().is_none() => {
            let why = "it is on a timeline that Pacemaker did not create, and is rewound when there is a primary";
            Some(Condition::degraded_standby(Activity::PromotedByHand, why))
        }
        Ok((_, Err(refusal))) => Some(Condition::degraded_standby(Activity::RefusesOtherSite, refusal.to_string())),
        _ => condition,
    }
}

/// Keeps the site's address off a node that is being rewound or cloned, which may take hours.
pub fn stand_aside_while_rejoining(cx: &Context) {
    if let Some(site) = cx.standby_site().filter(|_| cx.directory().is_being_rebuilt()) {
        set_score(cx, site, |_| Part::Unfit);
        slots::finish_withdrawing_hold(cx, slots::begin_withdrawing_hold(cx));
    }
}

/// An election that the loss of the ticket has ended must leave no vote, since WAL arrives again.
fn forget_election(cx: &Context, own: &NodeName) {
    if cx.notes.load().election.is_undecided() {
        final_position::withdraw_vote(cx, own);
        cx.notes.change(|notes| notes.election.forget());
    }
}

fn is_on_timeline_by_hand(cx: &Context, position: Option<Position>) -> bool {
    promise::timeline_by_hand(cx.instance()).zip(position).is_some_and(|(made, ours)| made.timeline == ours.timeline)
}

fn report_and_reinstate(cx: &Context, site: &StandbySite, own: &NodeName, ours: Position) -> Result<(), Failure> {
    let (cluster, deadline) = (cx.cluster(), cx.deadline().at_most(ONE_LOOK));
    let Ok((other, verdict)) = &site.other else { return Ok(()) };
    let (role, theirs) = (other.server.role, other.server.position);
    // What a standby there has says nothing about the last primary there, so that one's report stays.
    if role == Role::Standby && verdict.is_ok() && Known::of(&site.records).own().is_none() {
        return Ok(());
    }
    let heard = verdict.is_ok().then(|| Heard { at: now().into(), role, theirs, ours });
    cluster::site::publish_heard(cluster, heard.as_ref(), deadline)?;
    if site.followed().is_some() && is_near(ours, theirs) && site.records.disqualifications.contains_key(own) {
        finish(safety_records::begin_writing_disqualification(cluster, own, None), deadline)?;
        log::info!("{own} has caught up with the other site: it may be promoted again");
    }
    Ok(())
}

/// Whether this standby leader gets no WAL, while a node that was cloned since could.
fn is_overtaken(cx: &Context, site: &StandbySite, own: &NodeName, ours: Position) -> bool {
    let heard = || cluster::site::read_heard(cx.cluster(), cx.deadline().at_most(ONE_LOOK)).unwrap_or_default();
    site.followed().is_some()
        && stream::is_lost(cx.notes.load().stream.monitors_without())
        && heard().iter().any(|(node, it)| node != own && it.ours > ours && it.ours.timeline == it.theirs.timeline)
}

/// `part` is given the standby leader's score.
fn set_score(cx: &Context, site: &StandbySite, part: impl FnOnce(Option<Score>) -> Part) {
    let set = || {
        let (own, scores) = (cx.node.name()?, cx.record_reader().scores()?);
        let before = scores.get(&own).copied();
        let part = part(site.leader.as_ref().and_then(|(leader, _)| scores.get(leader).copied()));
        let wanted = score(part, before);
        log::debug!("verdict on the score at a standby site: {wanted}, from {part:?}, {scores:?}");
        if !before.is_some_and(Score::allows_promotion) && !cx.directory().is_being_rebuilt() {
            // The new score may not keep this node from an election, so any doubt about it has to be on record.
            exclusion::settle_objection(cx, &own, &site.records, cx.deadline())?;
        }
        if before == Some(wanted) {
            return Ok(());
        }
        log::info!("promotion score of {own}: {wanted}");
        scores::write(cx.cluster(), &[(own, Some(wanted))], cx.deadline()).map_err(Failure::of)
    };
    set().unwrap_or_else(|failure: Failure| log::warn!("cannot set this node's promotion score: {failure}"));
}

/// For the slots, the standby leader is the others' primary.
fn keep_wal(cx: &Context, session: &Session, is_leader: bool) {
    let deadline = cx.deadline().at_most(ONE_LOOK);
    if let Some(sending) = is_leader.then(|| standbys::cascading(session, deadline).ok()).flatten() {
        publication::publish_oldest(cx, session, &sending, deadline);
    }
    slots::maintain(cx, if is_leader { Role::Primary } else { Role::Standby }, session);
}
