//! What a monitor does for a running server, in this order. [`super::duty`] explains the columns:
//! for which server, how often, whether safety depends on it, and whether it may fail the action.

use std::time::Duration;

use super::duty::Duty::{
    self, Any, AnyPrimary, AnyStandby, AtStandbySite, Primary, PrimaryWithoutLogin, Standby, StandbyWithoutLogin,
};
use super::duty::Rank::{Other, Safety};
use super::duty::Work::{Guards, Logs, MayFail, Reports};
use super::duty::{ALWAYS, Call};
use crate::agent::steps::change::{configuration, next_start};
use crate::agent::steps::clients::listing;
use crate::agent::steps::election::candidacy;
use crate::agent::steps::primary::{origin, promotion, promotion_history, scoring};
use crate::agent::steps::server::{liveness, recovery};
use crate::agent::steps::{
    archive, follow, login_refused, reachability, report, restored, site, slots, standby, subscriptions, sync, warnings,
};
use crate::instance::Session;
use crate::instance::process::processes;
use crate::types::Failure;

/// For every monitor, even a probe.
pub(super) const CHECKS: &[Duty] = &[
    AnyStandby(ALWAYS, Other, MayFail(|it| liveness::fail_when_suspended(it.cx))),
    Any(ALWAYS, Other, MayFail(|it| liveness::fail_when_unable_to_fork(it.cx, it.role, it.refusal))),
    Any(ALWAYS, Other, Reports(|it| report::note_login_refused(it.cx, it.role, it.refusal))),
    Any(ALWAYS, Other, Logs(warn_of_renamed)),
];

/// For a recurring monitor in a cluster, after the checks.
pub(super) const DUTIES: &[Duty] = &[
    // The end of a recovery drops the flushed position, so it precedes the scores, which note a new one.
    Any(ALWAYS, Other, Logs(|it| recovery::note_end(it.cx))),
    Any(ALWAYS, Other, Logs(|it| processes::take_out_of_session(it.cx.instance()))),
    // Without a primary, clients wait for a candidate.
    AnyStandby(ALWAYS, Other, Logs(|it| candidacy::stand_again(it.cx))),
    Any(ALWAYS, Other, Logs(|it| restored::track_catch_up(it.cx, it.role, it.session.as_ref()))),
    Primary(ALWAYS, Other, Logs(|it| promotion::let_clients_go_first(it.cx, it.session))),
    // A primary that Pacemaker has not promoted must change nothing in the cluster.
    Primary(ALWAYS, Safety(20), Guards(|it| origin::settle_and_warn(it.cx, it.session))),
    // It also disqualifies absent standbys, and publishes the timeline, which `note_here` and the archive need.
    Primary(ALWAYS, Safety(25), Reports(|it| scoring::update(it.cx, it.session))),
    // What follows may need the disk.
    Primary(ALWAYS, Safety(10), MayFail(fail_when_unflushed)),
    Primary(ALWAYS, Safety(20), Reports(|it| sync::upkeep::on_monitor(it.cx, it.session, it.condition.cloned()))),
    // Right after commits have become synchronous.
    Primary(ALWAYS, Other, Logs(|it| subscriptions::raise_commits(it.cx, it.session))),
    Primary(ALWAYS, Other, Logs(|it| candidacy::note_here_as_primary(it.cx))),
    Primary(secs(10), Other, Logs(|it| archive::take_over_and_publish(it.cx, it.session, it.every))),
    Primary(ALWAYS, Other, Logs(|it| slots::maintain(it.cx, it.role, it.session))),
    Primary(ALWAYS, Other, Logs(|it| promotion_history::complete_entry(it.cx))),
    Primary(ALWAYS, Other, Logs(|it| report::list_kept(it.cx))),
    // The last, because it waits for a site that is silent.
    Primary(secs(60), Other, Reports(|it| site::guard::two_writers(it.cx, it.every))),
    // The upstream is corrected first, so that a standby is not judged by a stream that was about to be mended.
    Standby(ALWAYS, Safety(10), Logs(|it| site::upstream::leave_if_activated(it.cx, it.session))),
    Standby(ALWAYS, Other, Logs(|it| sync::copies::attach_late(it.cx, it.session))),
    Standby(secs(60), Other, Logs(|it| follow::correct_upstream(it.cx, it.session, it.every))),
    // It may disqualify this node, and restart, rewind or clone the server: see `steps::remedy`.
    Standby(ALWAYS, Safety(45), Reports(|it| standby::check_and_repair(it.cx, it.session))),
    // The slots retain what that check has found the archive to lack.
    Standby(ALWAYS, Other, Logs(|it| slots::maintain(it.cx, it.role, it.session))),
    // The same check, with another upstream and other slots, and with the score that no primary gives there.
    AtStandbySite(ALWAYS, Safety(55), Reports(|it| site::upkeep::follow_and_rank(it.cx, it.session))),
    // Without SQL, a primary cannot see its standbys. It publishes a heartbeat, by which they disqualify themselves.
    PrimaryWithoutLogin(ALWAYS, Safety(45), Reports(|it| sync::upkeep::on_monitor_without_login(it.cx))),
    PrimaryWithoutLogin(ALWAYS, Safety(25), Logs(|it| login_refused::score_or_publish_heartbeat(it.cx))),
    StandbyWithoutLogin(ALWAYS, Safety(10), Logs(|it| standby::check_without_login(it.cx))),
    StandbyWithoutLogin(ALWAYS, Safety(45), Reports(|it| login_refused::track_stream_and_stand(it.cx))),
    // `wal_keep_size` goes by what the scores and the archive have just noted, and the next start by the new files.
    Any(ALWAYS, Other, Logs(|it| configuration::apply_and_publish(it.cx, it.session.as_ref()))),
    // Less than a standby's usual interval of 10 s, so that none of its monitors comes just too early.
    Any(secs(9), Other, Logs(|it| next_start::examine(it.cx, it.session.as_ref(), it.every))),
    Any(secs(9), Other, Logs(|it| reachability::try_ports(it.cx, it.role, it.session.as_ref(), it.every))),
    // The sample includes what the archive has just noted.
    Any(secs(60), Other, Logs(|it| warnings::sample(it.cx, it.role, it.session.as_ref(), it.every))),
    Primary(secs(10), Other, Logs(|it| warnings::compare_collations(it.cx, it.every))),
    // With a monitor every 2 s, every connection that is 10 s old is listed.
    AnyPrimary(secs(5), Other, Logs(|it| listing::send_to_standbys(it.cx, it.session.as_ref(), it.every))),
    AnyStandby(ALWAYS, Other, Logs(|it| listing::send_to_primary(it.cx))),
];

const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn warn_of_renamed(it: &Call<'_, Option<Session>>) {
    if it.refusal.is_none() {
        liveness::warn_of_renamed(it.cx);
    }
}

/// Only after an update of the scores has succeeded are the notes about the flushed WAL certain to be this monitor's.
fn fail_when_unflushed(it: &Call<'_, Session>) -> Result<(), Failure> {
    if it.condition.is_some() { scoring::fail_when_unflushed(it.cx, it.session) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::super::duty::{Kind, reserved_percent};
    use super::*;

    #[test]
    fn safety_leaves_a_quarter_of_the_time_to_the_first_duties() {
        for kind in
            [Kind::Primary, Kind::PrimaryWithoutLogin, Kind::Standby, Kind::StandbyWithoutLogin, Kind::AtStandbySite]
        {
            assert!((1..=75).contains(&reserved_percent(DUTIES, kind)), "{kind:?}");
        }
    }
}
