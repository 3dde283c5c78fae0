//! May the primary be moved to this node, and when is that over?
//!
//! What speaks against a node is in `policy::findings`.

use std::cmp::Reverse;

use crate::policy::election::scores::TOLERANCE;
use crate::policy::failover::forecast::{Election, promotes};
use crate::policy::findings::gate::{Forbidden, Operation, permit};
use crate::policy::findings::views::Findings;
use crate::policy::overview::commits::is_meant_to_confirm;
use crate::policy::overview::facts::{Overview, Published, Server};
use crate::policy::overview::pacemaker::{Member, Presence};
use crate::types::{NodeName, Role, Score};

/// Why a switchover is not begun.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Refusal {
    #[error(transparent)]
    Forbidden(#[from] Forbidden),
    #[error("there is no primary to move; see pgbaton explain")]
    NoPrimary,
    #[error("{0} is the primary already; name a standby")]
    IsPrimary(NodeName),
    #[error("no standby can take over: there is no other node")]
    NoOtherNode,
    /// With what speaks against the first of them.
    #[error("no standby can take over: {0}")]
    NoCandidate(Box<Refusal>),
}

/// The primary, if it can be moved at all.
pub fn movable_primary<'a>(overview: &'a Overview, findings: &Findings) -> Result<&'a Member, Refusal> {
    permit(findings, overview, Operation::HandOver)?;
    overview.leader().ok_or(Refusal::NoPrimary)
}

/// Whether this node can take over.
pub fn check_target(overview: &Overview, findings: &Findings, target: &Member) -> Result<(), Refusal> {
    if target.role == Some(Role::Primary) {
        return Err(Refusal::IsPrimary(target.name.clone()));
    }
    Ok(permit(findings, overview, Operation::TakeOver(&target.name))?)
}

/// The standby to take if none is named: one that is not delayed on purpose, has the highest priority among those
/// that keep up, would win an election, and has the least to replay.
pub fn choose_target<'a>(
    overview: &'a Overview,
    findings: &Findings,
    primary: &NodeName,
) -> Result<&'a Member, Refusal> {
    let published = Published::default();
    let election = Election::new(overview, &published, std::slice::from_ref(primary));
    let priorities = overview.definition.parameters().failover_priority().unwrap_or_default();
    let rank = |it: &&Member| {
        let backlog = overview.behind(&it.name).unwrap_or(0) + overview.unreplayed(&it.name).unwrap_or(0);
        let priority = if backlog <= TOLERANCE { priorities.of(&it.name) } else { 1 };
        let on_time = overview.server(&it.name).is_none_or(|server| server.delay.is_none());
        (
            on_time,
            priority,
            promotes(&election.verdict(&it.name, false)),
            Reverse(overview.unreplayed(&it.name)),
            it.score,
        )
    };
    let mut others = overview.status.members.iter().filter(|member| member.name != *primary);
    let candidates = others.clone().filter(|member| check_target(overview, findings, member).is_ok());
    if let Some(best) = candidates.max_by_key(rank) {
        return Ok(best);
    }
    match others.find_map(|member| check_target(overview, findings, member).err()) {
        Some(first) => Err(Refusal::NoCandidate(Box::new(first))),
        None => Err(Refusal::NoOtherNode),
    }
}

/// Why the constraint is to be removed before the target is promoted, if there is a reason. Left in place, it would
/// interrupt the clients once more as soon as the target recovers.
pub fn setback(before: &Overview, now: &Overview, to: &NodeName) -> Option<String> {
    let is_new = |it: &&_| !before.status.failures.contains(it);
    let mut failures = now.status.failures.iter().filter(is_new).filter(|it| !it.is_degraded);
    if let Some(failure) = failures.find(|it| now.definition.concerns(&it.resource) && it.node == to.as_str()) {
        return Some(format!("{} of {} failed on {to}: {}", failure.action, failure.resource, failure.reason));
    }
    let timeline = |overview: &Overview| overview.records.record.as_ref().map(|it| it.history.last().timeline);
    let recorded = now.records.record.as_ref().map(|record| &record.primary);
    let target = now.status.member(to.as_str()).filter(|it| it.presence == Presence::Online && it.role.is_some());
    Some(match target {
        None => format!("{to} was lost or stopped"),
        Some(target) if target.role == Some(Role::Primary) => return None,
        _ if timeline(now) != timeline(before) && recorded != Some(to) => format!("the election did not confirm {to}"),
        Some(target) if !target.score.is_some_and(Score::allows_promotion) => format!("{to} lost its promotion score"),
        _ if now.status.is_unmanaged => "the resource was paused".to_owned(),
        _ if !now.definition.moves.iter().any(|it| it.is_switchover && !it.has_expired(now.at)) => {
            "the constraint was removed or has expired".to_owned()
        }
        Some(_) => return None,
    })
}

/// What is amiss after the promotion, when Pacemaker has nothing more to do.
pub fn lack(before: &Overview, now: &Overview, to: &NodeName) -> Option<String> {
    if now.serving().is_none_or(|primary| primary.name != *to) {
        return Some("is not the primary any more".to_owned());
    }
    // A node that is lost may be back in time.
    let has_served = |it: &&Member| before.leader() == Some(it) || before.streams(it);
    for Member { name, .. } in before.status.members.iter().filter(has_served) {
        if now.status.member(name.as_str()).is_none_or(|it| it.in_standby_mode || it.banned_by.is_some()) {
            return Some(format!("{name} may run no instance any more"));
        }
    }
    let stopped = now.stopped_followers().into_iter().find(|id| !before.stopped_followers().contains(id));
    stopped.map(|id| format!("{id} does not run"))
}

/// What the cluster still lacks of the strength that it had before: each standby of then, and the old primary, has to
/// stream, and to count for a failover and for commits as it did. Then the next command finds what this one has found.
/// The `hindered` ones will not come by themselves.
pub fn awaited_of_standbys(before: &Overview, now: &Overview, to: &NodeName, hindered: &[NodeName]) -> Option<String> {
    let from = &before.leader()?.name;
    let is_candidate = |member: &Member| member.score.is_some_and(Score::allows_promotion);
    for was in before.status.members.iter().filter(|it| it.name != *to && (it.name == *from || before.streams(it))) {
        let node = &was.name;
        let is_delayed = [before, now].iter().any(|it| it.server(node).is_some_and(|server| server.delay.is_some()));
        if hindered.contains(node) {
            continue;
        }
        let Some(member) = now.status.member(node.as_str()).filter(|member| follows(before, now, member, to)) else {
            return Some(format!("{node} to stream from {to}"));
        };
        if is_delayed {
            continue;
        }
        if is_candidate(was) && !is_candidate(member) {
            return Some(format!("{node} to get a promotion score"));
        }
        let was_dropped = is_meant_to_confirm(before, from, node) && !before.holds_commits(node);
        // No senders at all means that they could not be listed.
        let is_named = |primary: &Server| {
            primary.senders.is_empty()
                || primary.senders.iter().any(|(it, state)| node.is_named(it) && state != "async")
        };
        let confirms = now.holds_commits(node) && now.server(to).is_none_or(is_named);
        if is_meant_to_confirm(now, to, node) && !was_dropped && !confirms {
            return Some(format!("{node} to be a synchronous standby"));
        }
    }
    None
}

/// A standby may still be connected to the demoted primary, and its agent's word may be from before the switchover. So
/// that word is enough only where the servers cannot be asked.
fn follows(before: &Overview, now: &Overview, standby: &Member, to: &NodeName) -> bool {
    let has_new_timeline = match (now.server(&standby.name), now.server(to)) {
        (Some(own), Some(primary)) => own.position.timeline == primary.position.timeline,
        (None, _) | (_, None) => before.server(&standby.name).is_none() || before.server(to).is_none(),
    };
    has_new_timeline && now.streams(standby)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::findings::facts::ClusterFacts;
    use crate::policy::findings::views::Findings;
    use crate::policy::overview::definition::Move;
    use crate::policy::overview::sample::{Change, changed, fail, node, preference, server, stop};
    use crate::policy::silence::Silence;
    use crate::policy::sync::zones::Zones;
    use crate::types::{Lsn, Moment};

    fn findings_of(overview: &Overview) -> Findings {
        Findings::of(&crate::policy::findings::facts::ClusterFacts::of(overview.clone(), "pgbaton".to_owned()))
    }

    fn origin(overview: &Overview) -> Result<&Member, String> {
        movable_primary(overview, &findings_of(overview)).map_err(|refusal| refusal.to_string())
    }

    fn objection(overview: &Overview, target: &Member) -> Option<String> {
        check_target(overview, &findings_of(overview), target).err().map(|refusal| refusal.to_string())
    }

    fn best<'a>(overview: &'a Overview, primary: &NodeName) -> Result<&'a Member, String> {
        choose_target(overview, &findings_of(overview), primary).map_err(|refusal| refusal.to_string())
    }

    #[test]
    fn a_standby_that_may_not_run_any_more_is_not_waited_for() {
        let (before, primary) = (changed(&[]), node("srv1"));
        assert_eq!(lack(&before, &before, &primary), None);
        let now = changed(&[|it| it.status.members[2].in_standby_mode = true]);
        assert_eq!(lack(&before, &now, &primary).unwrap(), "srv3 may run no instance any more");
    }

    #[test]
    fn a_standby_that_could_not_take_over_at_once_is_refused_and_passed_over() {
        let table: &[(Change, &str)] = &[
            (|it| stop(it, 1).presence = Presence::Offline, "srv2 is not in the cluster"),
            (
                |it| {
                    it.servers[1].1 =
                        Err(Silence::NotAsked(crate::policy::silence::Complaint::of_libpq("no pg_hba.conf entry")))
                },
                "srv2 refuses the login",
            ),
            (|it| server(it, 1).listens_on = Some("localhost".into()), "as the primary nobody could reach srv2"),
            (|it| server(it, 1).standby_names = Some("ANY 1 (\"srv2\")".into()), "commits on srv2 would wait"),
            (|it| server(it, 1).is_paused = true, "replay is paused on srv2"),
            (|it| server(it, 1).streams = Some(false), "srv2 does not stream"),
            (|it| server(it, 1).replayed = Some(Lsn(0)), "srv2 is 1.0 GB behind in replay"),
            (|it| it.status.members[1].score = Some(Score::NEVER), "srv2 streams, but the primary does not"),
            (|it| it.status.members[1].unpromotable_by = Some("dr".to_owned()), "dr keeps the primary off srv2"),
        ];
        assert_eq!(best(&changed(&[]), &node("srv1")).unwrap().name, node("srv2"));
        for (change, words) in table {
            let overview = changed(&[*change]);
            assert!(objection(&overview, &overview.status.members[1]).unwrap().starts_with(words), "{words}");
            assert_eq!(best(&overview, &node("srv1")).unwrap().name, node("srv3"));
        }
    }

    #[test]
    fn strict_passes_over_a_node_without_a_zone() {
        let zones = Zones::new("zone", [(node("srv1"), "x".to_owned()), (node("srv3"), "y".to_owned())]);
        for (sync, expected) in [("on", "srv2"), ("strict", "srv3")] {
            let mut overview = changed(&[]);
            overview.definition.values.insert("sync".to_owned(), sync.to_owned());
            overview.definition.values.insert("sync_zone".to_owned(), "zone".to_owned());
            for (index, zone) in [(0, "x"), (2, "y")] {
                overview.status.members[index].attributes.insert("zone".to_owned(), zone.to_owned());
            }
            let findings = Findings::of(&ClusterFacts {
                zones: Some(zones.clone()),
                ..ClusterFacts::of(overview.clone(), String::new())
            });
            assert_eq!(choose_target(&overview, &findings, &node("srv1")).unwrap().name, node(expected));
        }
    }

    #[test]
    fn only_a_switchovers_own_spent_constraint_is_no_obstacle() {
        for (is_switchover, to, until, may) in [
            (false, "srv1", 0, false),
            (true, "srv2", 2000, false),
            (true, "srv2", 0, true),
            (true, "srv1", 2000, true),
        ] {
            let mut overview = changed(&[]);
            overview.definition.moves.push(Move { is_switchover, until: Some(Moment(until)), ..preference(to) });
            assert_eq!(origin(&overview).is_ok(), may);
        }
    }

    #[test]
    fn a_voter_in_maintenance_would_prolong_the_outage() {
        let overview = changed(&[|it| it.status.members[2].in_maintenance = true]);
        assert!(origin(&overview).unwrap_err().starts_with("srv3 is in maintenance"));
    }

    #[test]
    fn a_target_in_trouble_ends_the_switchover() {
        let asked: Change = |it| it.definition.moves.push(Move { is_switchover: true, ..preference("srv2") });
        let table: &[(Change, Option<&str>)] = &[
            (|_| {}, None),
            (|it| it.status.members[0].role = Some(Role::Standby), None),
            (|it| fail(it, "why"), Some("start of pgsql failed on srv2: why")),
            (|it| it.status.members[1].presence = Presence::Unclean, Some("srv2 was lost or stopped")),
            (|it| it.status.members[1].score = Some(Score::NEVER), Some("srv2 lost its promotion score")),
            (|it| it.definition.moves.clear(), Some("the constraint was removed or has expired")),
        ];
        for (change, expected) in table {
            assert_eq!(setback(&changed(&[]), &changed(&[asked, *change]), &node("srv2")).as_deref(), *expected);
        }
    }

    #[test]
    fn a_switchover_ends_when_all_standbys_count_again() {
        use crate::policy::overview::sample::two_of_three;
        use crate::types::{Recorded, SyncRecord, SystemId};
        let sync: Change = |it| _ = it.definition.values.insert("sync".into(), "on".into());
        let swapped: Change = |it| {
            let (old, new) = (it.status.members[0].clone(), it.status.members[1].clone());
            it.status.members[0] = Member { name: old.name.clone(), ..new.clone() };
            it.status.members[1] = Member { name: new.name, ..old };
            (it.servers[0].1, it.servers[1].1) = (it.servers[1].1.clone(), it.servers[0].1.clone());
        };
        let shut_out: Change = |it| server(it, 2).streams = Some(false);
        let alone: Change =
            |it| it.records.sync_record = Recorded::Present(SystemId(7), SyncRecord::alone(&node("srv2")));
        let awaited = |before: Change, after: Change| {
            let (before, now) =
                (changed(&[sync, two_of_three, before]), changed(&[sync, two_of_three, swapped, after]));
            let findings = Findings::of(&ClusterFacts::of(now.clone(), String::new()));
            let hindered: Vec<_> =
                ["srv1", "srv3"].map(node).into_iter().filter(|it| findings.hindrance(it).is_some()).collect();
            awaited_of_standbys(&before, &now, &node("srv2"), &hindered).unwrap_or_default()
        };
        assert_eq!(awaited(|_| (), |_| ()), "");
        assert_eq!(awaited(|_| (), shut_out), "srv3 to stream from srv2");
        assert_eq!(awaited(shut_out, shut_out), "");
        assert_eq!(awaited(|_| (), |it| server(it, 2).position.timeline.0 -= 1), "srv3 to stream from srv2");
        let unasked: Change = |it| it.servers[2].1 = Err(Silence::NotAsked("".into()));
        assert_eq!([awaited(|_| (), unasked), awaited(unasked, unasked)], ["srv3 to stream from srv2", ""]);
        let one_sender: Change = |it| server(it, 1).senders = vec![("srv1".into(), "quorum".into())];
        assert_eq!(awaited(|_| (), one_sender), "srv3 to be a synchronous standby");
        let delayed: Change = |it| {
            server(it, 2).delay = Some("1h".into());
            server(it, 2).position.timeline.0 -= 1;
        };
        assert_eq!(awaited(|_| (), delayed), "");
        assert_eq!(awaited(|_| (), |it| (server(it, 2).is_paused, server(it, 2).streams) = (true, Some(false))), "");
        let held_back: Change = |it| {
            server(it, 2).streams = Some(false);
            it.status.members[2].state = Some("not streaming, held back".to_owned());
        };
        assert_eq!(awaited(|_| (), held_back), "");
        assert_eq!(awaited(|_| (), |it| it.status.members[0].score = None), "srv1 to get a promotion score");
        assert_eq!(awaited(|_| (), alone), "srv1 to be a synchronous standby");
    }
}
