//! What a forecast means for quorum, commits and clients, and how far it can be trusted.

use super::forecast::{Election, Forecast};
use crate::policy::election::rules::Verdict;
use crate::policy::instance_state::{Activity, InstanceState};
use crate::policy::overview::commits::{self, Commits, Wait};
use crate::policy::overview::facts::Overview;
use crate::policy::overview::pacemaker::{Member, Planned, Presence};
use crate::policy::reachability::Reachability;
use crate::policy::silence::Silence;
use crate::types::{NodeName, Score, Vote, size};

/// Whether quorum outlasts the loss; Pacemaker's simulation does not work that out. `spare` is how many votes Corosync
/// has beyond quorum, each node counting as one. Without it, exactly half of the nodes may or may not be enough.
pub fn keeps_quorum(overview: &Overview, lost: &[NodeName], spare: Option<usize>) -> Option<bool> {
    let voting = overview.status.members.iter().filter(|member| !member.is_remote);
    let present = voting.clone().filter(|it| matches!(it.presence, Presence::Online | Presence::Pending));
    let going = present.clone().filter(|member| lost.contains(&member.name)).count();
    let (remaining, all) = (present.count() - going, voting.count());
    match spare {
        _ if going == 0 || !overview.status.has_quorum => Some(overview.status.has_quorum),
        Some(spare) => Some(going <= spare),
        None => (remaining * 2 != all).then_some(remaining * 2 > all),
    }
}

/// The primary, unless the plan interrupts it.
pub fn survivor<'a>(overview: &'a Overview, plan: &[Planned]) -> Option<&'a NodeName> {
    let primary = &overview.leader()?.name;
    let there = plan.iter().filter(|step| step.node == primary.as_str() && step.verb != "reload");
    let mut resources = there.map(|step| &step.resource);
    (!resources.any(|id| id.is_empty() || *id == overview.definition.resource)).then_some(primary)
}

/// What could make it come otherwise.
pub fn doubts(overview: &Overview, election: &Election<'_>, elects: bool, quorum: Option<bool>) -> Vec<String> {
    let mut doubts = Vec::new();
    if quorum.is_none() {
        doubts.push("half of the nodes have quorum only by two_node, a tie breaker or a quorum device".to_owned());
    }
    doubts.extend(overview.status.broken_devices.iter().map(|id| format!("fencing may fail: {id} does not work")));
    doubts.extend(outsider(overview).map(|node| format!("{node} may take writes outside of Pacemaker's control")));
    if !elects || quorum == Some(false) {
        return doubts;
    }
    for node in election.unknown() {
        let why = if let Vote::Unknown { why, .. } = election.vote(node) { why } else { "none reported".to_owned() };
        doubts.push(format!("the position of {node} is not known here ({why}); it may win, or be waited for"));
    }
    let voters = overview.status.members.iter().filter(|member| election.voters.contains(&member.name));
    for Member { name, .. } in voters.clone().filter(|member| member.in_maintenance) {
        doubts.push(format!(
            "{name} is in maintenance mode and cannot report its WAL position; it is left out after election_timeout"
        ));
    }
    if voters.filter(|member| overview.streams(member)).count() > 1 {
        doubts.push("while clients write, whichever standby has received most at that instant wins".to_owned());
    }
    doubts
}

/// What is known to stand in the way of the forecast's winner.
pub fn doubt_about_winner(overview: &Overview, forecast: &Forecast, reachability: &Reachability) -> Option<String> {
    let (winner, verdict) = forecast.winner.as_ref()?;
    let has_failed =
        overview.status.failures.iter().any(|it| it.action == "promote" && it.resource == overview.definition.resource);
    if let Verdict::CatchUp { from, .. } = verdict
        && (has_failed || overview.is_silent(from))
    {
        return Some(format!("the fetch from {from} may fail; see \"If the fetch fails\" in pgbaton-failures(7)"));
    }
    let witness = reachability.0.keys().find(|node| reachability.has_no_route(node, winner))?;
    Some(format!("{witness} cannot connect to the port of {winner}, so clients and standbys may not either"))
}

/// What Pacemaker would be surprised by on this node, if it managed the instance again.
pub fn difference(overview: &Overview, member: &Member) -> Option<String> {
    let name = &member.name;
    match overview.answer(name)? {
        Ok(server) if Some(server.role) != member.role => {
            Some(format!("{name} is a {} without Pacemaker's knowledge, and may be restarted or rewound", server.role))
        }
        Err(Silence::NoAnswer(why)) if member.role.is_some() => Some(format!("{name} may be recovered: {why}")),
        _ => None,
    }
}

/// A node that may serve the clients outside of Pacemaker's control, while no promoted one answers. Bringing the
/// cluster back would stop or fence that server, and might discard what it has written.
pub fn outsider(overview: &Overview) -> Option<&NodeName> {
    let status = &overview.status;
    if status.has_quorum
        && status.promoted().is_some_and(|it| it.presence == Presence::Online && !overview.is_silent(&it.name))
    {
        return None;
    }
    let is_in_hand = |it: &&Member| match (it.presence, status.in_maintenance || status.is_unwatched(it.name.as_str()))
    {
        (_, true) => is_recorded(overview, &it.name),
        (Presence::Online, false) => it.role.is_some(),
        (Presence::Unclean, false) => status.has_quorum,
        (Presence::Offline | Presence::Pending | Presence::Unknown, false) => false,
    };
    status.members.iter().filter(|it| !is_in_hand(it)).map(|it| &it.name).find(|node| overview.may_take_writes(node))
}

/// Whether this is the primary that the cluster has made, as far as it can be seen.
fn is_recorded(overview: &Overview, node: &NodeName) -> bool {
    let is_on = |timeline| overview.server(node).is_none_or(|server| server.position.timeline == timeline);
    overview
        .records
        .record
        .as_ref()
        .is_some_and(|record| record.primary == *node && is_on(record.history.last().timeline))
}

/// How the end of a maintenance could cost the clients their primary, or its last commits.
pub fn interruption(overview: &Overview) -> Option<String> {
    let is_stranger = |it: &&Member| overview.serving() != Some(it) && !overview.is_silent(&it.name);
    let stranger = overview.primaries().into_iter().filter(is_stranger).find_map(|it| difference(overview, it));
    unwatched_loss(overview).or(stranger).or_else(|| planned_interruption(overview))
}

/// Without monitors, a primary records no standby as left behind. The record of synchronous commits stays true.
pub fn unwatched_loss(overview: &Overview) -> Option<String> {
    let last = absent_unwatched_primary(overview).filter(|_| overview.records.sync_record.present().is_none())?;
    Some(format!("the last primary {last} is away, and nobody has watched whether the standbys kept up"))
}

/// The last primary, if its node is away and a maintenance keeps Pacemaker from replacing it.
pub fn absent_unwatched_primary(overview: &Overview) -> Option<&NodeName> {
    let last = &overview.records.record.as_ref()?.primary;
    let is_away = overview.status.member(last.as_str())?.presence != Presence::Online;
    (is_away && overview.status.is_unwatched(last.as_str())).then_some(last)
}

/// Where no primary works, Pacemaker's plan is the cure.
fn planned_interruption(overview: &Overview) -> Option<String> {
    let works = |it: &&Member| overview.may_take_writes(&it.name) || (overview.primary() == Some(it) && !it.has_failed);
    let primary = overview.status.members.iter().find(works)?.name.as_str();
    let Some(plan) = &overview.held_back else { return Some("what Pacemaker would do is not known".to_owned()) };
    let interrupts = |step: &&Planned| match step.verb.as_str() {
        "fence" => step.node == primary,
        verb if step.resource != overview.definition.resource => {
            !matches!(verb, "start" | "reload") && overview.definition.followers.contains(&step.resource)
        }
        verb if step.node == primary => !matches!(verb, "start" | "promote" | "reload"),
        _ => step.ends_promoted,
    };
    plan.iter().find(interrupts).map(|step| format!("Pacemaker would {step}"))
}

/// What is gone after this promotion.
pub fn loss(overview: &Overview, winner: &NodeName, verdict: &Verdict) -> String {
    let best = if let Verdict::CatchUp { from, .. } = verdict { from } else { winner };
    let recorded = overview.records.sync_record.for_system(|| overview.server(winner).map(|server| server.system));
    match (recorded.present(), overview.behind(best).map(size)) {
        (Some(sync_record), _) => format!("no synchronous commit that was acknowledged: each is on {sync_record}"),
        (None, Some(bytes)) => {
            format!("what {best} has not received by then: {bytes} at {} UTC", overview.at.time_of_day())
        }
        (None, None) => format!("whatever the last primary had not sent to {best}"),
    }
}

/// What the winner has to replay.
pub fn replay(overview: &Overview, winner: &NodeName, verdict: &Verdict) -> String {
    let fetched =
        if let Verdict::CatchUp { theirs, ours, .. } = verdict { theirs.end.bytes_beyond(ours.end) } else { 0 };
    match overview.unreplayed(winner).map(|bytes| bytes + fetched) {
        Some(0) => format!("nothing left before {winner} takes writes"),
        Some(bytes) => format!("{} before {winner} takes writes", size(bytes)),
        None => "not known".to_owned(),
    }
}

/// What becomes of synchronous commits on this primary, old or new, when these nodes are gone.
pub fn commits(overview: &Overview, primary: &NodeName, lost: &[NodeName]) -> Option<String> {
    let is_unwatched = overview.status.is_unwatched(primary.as_str());
    Some(match commits::without(overview, primary, lost) {
        Commits::Asynchronous => return None,
        Commits::GoOn => "go on: enough standbys remain".to_owned(),
        Commits::FewerCopies { .. } if is_unwatched => "WAIT until the maintenance ends".to_owned(),
        Commits::FewerCopies { .. } => "go on with fewer copies, after the fencing".to_owned(),
        Commits::Wait(Wait::Strict { .. }) => "WAIT until another standby is back, because of sync=strict".to_owned(),
        Commits::Wait(Wait::OwnSetting) => {
            let names = overview.server(primary)?.standby_names.as_ref()?;
            format!("WAIT for as long as synchronous_standby_names = '{names}' is not satisfied")
        }
    })
}

/// The verdict on a node in a few words.
pub fn verdict_in_brief(election: &Election<'_>, forecast: &Forecast, member: &Member) -> String {
    let name = &member.name;
    let winner = forecast.winner.as_ref().map(|(winner, _)| winner);
    match (election.last_verdict(name), &member.unpromotable_by) {
        _ if winner == Some(name) => "promoted".to_owned(),
        _ if member.presence != Presence::Online => member.presence.to_string(),
        _ if member.role.is_none() => "stopped".to_owned(),
        _ if member.in_maintenance => "in maintenance".to_owned(),
        (_, Some(constraint)) => format!("banned by {constraint}"),
        _ if election.vote(name).may_change() => "position not known".to_owned(),
        (Verdict::Yield { to, .. }, _) => format!("would yield to {to}"),
        (Verdict::Promote(_) | Verdict::CatchUp { .. }, _) if member.score.is_some_and(Score::allows_promotion) => {
            "would do, but is not picked".to_owned()
        }
        (Verdict::Promote(_) | Verdict::CatchUp { .. }, _) => "would do, but has no score".to_owned(),
        (Verdict::Wait { .. } | Verdict::Replays { .. }, _) => "has to wait".to_owned(),
        (Verdict::DataElsewhere { node, .. } | Verdict::DataInFork { node, .. } | Verdict::Hidden { node, .. }, _) => {
            format!("refused: {node} has more")
        }
        (Verdict::AnotherPrimary { node }, _) => format!("refused: {node} takes writes"),
        (Verdict::Barred { .. }, _) => "refused by the record".to_owned(),
    }
}

/// The primary's state with the standbys that stream now. Its own count is two monitors old.
pub fn recounted(overview: &Overview, state: InstanceState) -> InstanceState {
    let members = &overview.status.members;
    let is_known = |it: &Member| match overview.answer(&it.name) {
        Some(Ok(_)) => !overview.is_obscure(it),
        Some(Err(Silence::NoAnswer(_))) | None => true,
        Some(Err(Silence::NotAsked(_))) => false,
    };
    if !members.iter().all(is_known) {
        return state;
    }
    let streaming = members.iter().filter(|member| overview.streams(member));
    match *state.activity() {
        Activity::InSync { of, .. } => {
            let standbys = streaming.filter(|it| overview.holds_commits(&it.name)).count();
            state.with_activity(Activity::InSync { standbys, of })
        }
        Activity::LacksStandbys { of, .. } => {
            state.with_activity(Activity::LacksStandbys { streaming: streaming.count(), of })
        }
        Activity::Alone if streaming.count() > 0 => state.with_activity(Activity::Primary),
        _ => state,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::overview::sample::{changed, node, step, two_of_three};

    #[test]
    fn the_primarys_count_of_standbys_agrees_with_their_servers() {
        let starting = changed(&[two_of_three, |it| it.servers[1].1 = Err(Silence::NoAnswer("".into()))]);
        assert_eq!(
            recounted(&starting, InstanceState::parse("primary, 0 of 2 in sync")).to_string(),
            "primary, 1 of 2 in sync"
        );
        let overview = changed(&[two_of_three]);
        for (published, shown) in [
            ("primary, 0 of 2 in sync", "primary, 2 of 2 in sync"),
            ("primary, 1 of 2 standbys", "primary, 2 of 2 standbys"),
            ("alone", "primary"),
            ("primary, not in sync", "primary, not in sync"),
        ] {
            assert_eq!(recounted(&overview, InstanceState::parse(published)).to_string(), shown);
        }
    }

    #[test]
    fn quorum_goes_by_corosyncs_votes_or_else_by_the_majority() {
        let (three, two) = (changed(&[]), changed(&[|it| it.status.members.truncate(2)]));
        let lost = [node("srv1"), node("srv2")];
        for (overview, count, spare, expected) in [
            (&three, 1, None, Some(true)),
            (&three, 2, None, Some(false)),
            (&three, 2, Some(2), Some(true)),
            (&two, 0, None, Some(true)),
            (&two, 1, None, None),
            (&two, 1, Some(0), Some(false)),
        ] {
            assert_eq!(keeps_quorum(overview, &lost[..count], spare), expected);
        }
    }

    #[test]
    fn strict_commits_wait_on_a_new_primary_without_standbys() {
        let strict = changed(&[|it| drop(it.definition.values.insert("sync".to_owned(), "strict".to_owned()))]);
        let after = |lost: &[NodeName]| commits(&strict, &node("srv2"), lost).unwrap();
        assert!(after(&[node("srv1")]).starts_with("go on"));
        assert!(after(&[node("srv1"), node("srv3")]).starts_with("WAIT"));
    }

    #[test]
    fn a_primary_survives_what_happens_elsewhere() {
        let survives = |step| survivor(&changed(&[]), &[step]).is_some();
        assert!(survives(step("fence", "", "srv2")) && survives(step("start", "other", "srv1")));
        assert!(!survives(step("fence", "", "srv1")) && !survives(step("stop", "pgsql", "srv1")));
    }
}
