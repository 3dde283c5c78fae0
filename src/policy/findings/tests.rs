//! A healthy cluster is broken in one way, and the views are read. [`crate::policy::doctor::tests`] has the texts.

use super::facts::ClusterFacts;
use super::finding::Grade;
use super::gate::{Operation, cautions, permit};
use super::table::TABLE;
use super::views::{Findings, Found};
use crate::cluster::{Cluster, reason_kinds};
use crate::policy::doctor::facts::Sites;
use crate::policy::doctor::tests::{apply, healthy};
use crate::policy::overview::definition::{ACCEPTED_ON, Move, Pause, RESTORED_ON};
use crate::policy::overview::facts::{Overview, Published, Source};
use crate::policy::overview::moves::joining_ban_id;
use crate::policy::overview::pacemaker::Presence;
use crate::policy::overview::sample::{Change, changed, fail, node, preference, server, step, stop, two_of_three};
use crate::policy::silence::{Complaint, Silence};
use crate::policy::site::adoption::{Identity, Step};
use crate::policy::site::facts::{Other, Site, Ticket, View};
use crate::types::ReasonKind;
use crate::types::{History, Lsn, Moment, NodeName, Promotion, Record, Role, Score, Succession, SystemId, Timeline};

fn facts(changes: &[Change]) -> ClusterFacts {
    let overview = changed(changes);
    let reason_kinds = reason_kinds::of_failures(&Cluster::new("pgsql"), None, &overview.status.failures);
    ClusterFacts { reason_kinds, ..ClusterFacts::of(overview, "pgbaton".to_owned()) }
}

fn issues(facts: &ClusterFacts) -> Vec<Found> {
    Findings::of(facts).issues(facts)
}

/// The first issue as `id on node: command`.
fn advice(facts: &ClusterFacts) -> String {
    let Found { row, finding, .. } = issues(facts).remove(0);
    let place = finding.on.as_ref().map(|node| format!(" on {node}")).unwrap_or_default();
    format!("{}{place}: {}", row.id, finding.command().unwrap())
}

/// The ID of the finding that forbids the operation, or nothing.
fn refusal(facts: &ClusterFacts, operation: Operation<'_>) -> &'static str {
    permit(&Findings::of(facts), &facts.overview, operation).map_or_else(|forbidden| forbidden.0.row.id, |()| "")
}

#[test]
fn commits_that_would_wait_for_ever_have_a_last_resort() {
    let waits: Change = |it| it.status.members[0].state = Some("primary, commits wait".to_owned());
    let strict: Change = |it| _ = it.definition.values.insert("sync".into(), "strict".into());
    let resort = |changes: &[Change]| {
        let issue = issues(&facts(changes)).into_iter().find(|found| found.row.id == "sync").unwrap();
        issue.finding.last_resort.map(|resort| resort.command)
    };
    assert!(resort(&[waits, strict]).unwrap().ends_with("--set-parameter sync --parameter-value on"));
    assert!(resort(&[waits]).unwrap().contains("ALTER SYSTEM SET synchronous_standby_names"));
    assert_eq!(resort(&[waits, |it| _ = it.definition.values.insert("sync".into(), "on".into())]), None);
}

#[test]
fn causes_come_before_their_effects() {
    let cut_off: Change = |it| server(it, 1).streams = Some(false);
    let too_far: Change = |it| it.status.members[1].state = Some("too far behind".to_owned());
    let stalled: Change = |it| it.status.members[1].state = Some("stalled".to_owned());
    let on_old_timeline: Change = |it| server(it, 1).position.timeline = Timeline(7);
    let primary_stopped: Change = |it| stop(it, 0).in_standby_mode = true;
    let full: Change = |it| fail(it, "could not write: No space left on device");
    let misspelt: Change = |it| server(it, 0).standby_names = Some("svr2".to_owned());
    let table: &[(&[Change], &str)] = &[
        (&[], ""),
        (&[|it| it.servers.iter_mut().for_each(|it| it.1 = Err(Silence::NotAsked("".into())))], ""),
        (&[|it| it.servers[1].1 = Err(Silence::NoAnswer("".into()))], "no-answer"),
        (&[|it| it.source = Source::Disk], "cluster-down"),
        (&[|it| server(it, 1).role = Role::Primary], "two-primaries no-primary"),
        (&[|it| it.status.members[0].presence = Presence::Unclean], "node-unclean no-primary"),
        (&[|it| stop(it, 1).presence = Presence::Offline], "node-away no-failover"),
        (&[|it| it.status.has_quorum = false], "no-quorum no-primary"),
        (&[|it| it.status.in_maintenance = true], "maintenance"),
        (
            &[|it| it.status.in_maintenance = true, |it| it.definition.moves.push(preference("srv2"))],
            "constraint maintenance",
        ),
        (&[|it| drop(it.definition.values.insert("follow".into(), "promote".into()))], "parameters"),
        (&[|it| drop(it.definition.operations[0].options.insert("enabled".into(), "false".into()))], "unmonitored"),
        (&[two_of_three, |it| it.status.members[2].in_maintenance = true], "node-maintenance no-failover"),
        (&[|it| it.status.is_unmanaged = true], "unmanaged"),
        (&[|it| it.status.has_fencing = false], "no-fencing"),
        (&[|it| it.status.others[0].1 = None], "dependent-stopped"),
        (&[|it| it.definition.moves.push(preference("srv1"))], "constraint"),
        (&[|it| server(it, 1).is_paused = true], "replay-paused"),
        (&[|it| server(it, 1).replayed = Some(Lsn(1))], "unreplayed"),
        (&[|it| server(it, 1).position.end = Lsn(1)], "behind"),
        (&[|it| it.status.members[1].score = None], "no-score"),
        (&[|it| stop(it, 1).score = None], "stopped"),
        (&[|it| stop(it, 1).banned_by = Some("a witness".to_owned())], ""),
        (&[|it| it.status.broken_devices.push("fence_srv1".to_owned())], "no-fencing"),
        (&[|it| it.status.members[0].state = Some("primary, commits wait, waits cancelled".to_owned())], "sync"),
        (&[|it| it.status.members[0].state = Some("refuses the agent".to_owned())], "degraded"),
        (
            &[|it| it.status.members[1..].iter_mut().for_each(|it| it.unpromotable_by = Some("dr".into()))],
            "no-failover",
        ),
        (&[|it| it.status.members[0].in_maintenance = true], "node-maintenance no-failover"),
        (&[misspelt, |it| server(it, 0).senders.push(("srv2".to_owned(), "async".to_owned()))], "sync"),
        (&[misspelt, |it| server(it, 0).senders.push(("srv2".to_owned(), String::new()))], ""),
        (&[|it| server(it, 1).senders.push(("srv2".to_owned(), String::new()))], "not-streaming"),
        (&[cut_off, |it| it.status.members[1].state = Some("no space for WAL".to_owned())], "disk-full"),
        (&[cut_off], "not-streaming"),
        (&[cut_off, too_far], "needs-clone"),
        (&[on_old_timeline], "not-streaming"),
        (&[stalled], ""),
        (&[stalled, |it| server(it, 1).replayed = Some(Lsn(1))], "not-streaming"),
        (&[on_old_timeline, |it| it.status.members[1].state = None], "not-streaming"),
        (&[on_old_timeline, |it| it.status.members[1].state = Some("diverged at 0/10".to_owned())], "needs-clone"),
        // The words are old, or there is nobody to clone from.
        (&[too_far], ""),
        (&[cut_off, too_far, primary_stopped], "node-standby no-primary"),
        (&[full, |it| stop(it, 1).is_given_up = true], "disk-full failed-action"),
        (&[full], "failed-action"),
    ];
    for (row, (changes, expected)) in table.iter().enumerate() {
        let found = issues(&facts(changes));
        assert_eq!(found.iter().map(|issue| issue.row.id).collect::<Vec<_>>().join(" "), *expected, "row {row}");
    }
}

#[test]
fn no_command_is_offered_that_interrupts_a_working_primary() {
    let maintenance: Change = |it| (it.status.in_maintenance, it.status.is_unmanaged) = (true, true);
    let restart: Change = |it| it.held_back.get_or_insert_default().push(step("restart", "pgsql", "srv1"));
    let dead: Change = |it| it.servers[0].1 = Err(Silence::NoAnswer("".into()));
    let away: Change = |it| (it.status.members[0].presence, it.status.members[0].role) = (Presence::Offline, None);
    let unproven: Change = |it| it.servers[0].1 = Err(Complaint::unproven().into());
    let paused: Change = |it| it.definition.pause = Some(Pause { until: None, by: String::new() });
    let down: Change = |it| {
        it.source = Source::Disk;
        it.status.members.iter_mut().for_each(|it| (it.presence, it.role) = (Presence::Unknown, None));
    };
    let table: &[(&[Change], &str)] = &[
        (&[maintenance, restart], "man"),
        (&[|it| it.status.members[0].in_maintenance = true, restart], "man pgbaton"),
        (&[maintenance, |it| it.held_back.get_or_insert_default().push(step("stop", "vip", "srv1"))], "man"),
        (&[maintenance, |it| it.status.members[0].role = None], "man pgbaton"),
        (
            &[maintenance, |it| it.held_back.get_or_insert_default().push(step("restart", "pgsql", "srv2"))],
            "crm_attribute",
        ),
        (&[maintenance, dead], "crm_attribute journalctl pgbaton"),
        (&[maintenance, |it| fail(it, "crashed")], "crm_attribute journalctl"),
        (&[maintenance, |it| it.held_back = None], "man"),
        (&[maintenance, dead, |it| server(it, 1).role = Role::Primary], "man"),
        (&[maintenance, away], "systemctl man pgbaton"),
        (
            &[maintenance, dead, restart, |it| it.status.members[0].has_failed = true],
            "crm_attribute journalctl pgbaton",
        ),
        (&[maintenance, |it| server(it, 1).role = Role::Primary], "pgbaton man pgbaton"),
        (&[maintenance, |it| it.held_back = Some(vec![step("promote", "pgsql", "srv2")])], "man"),
        (&[maintenance, paused, dead, |it| server(it, 1).role = Role::Primary], "man pgbaton"),
        (&[away], "man"),
        (&[away, unproven, |it| it.status.has_quorum = false], "man corosync-quorumtool"),
        (&[down], "systemctl"),
        (&[down, |it| it.here = Some(node("srv1"))], "man"),
    ];
    for (row, (changes, expected)) in table.iter().enumerate() {
        let found = issues(&facts(&[&[record as Change], *changes].concat()));
        let programs: Vec<_> = found.iter().filter_map(|issue| issue.finding.command()?.split(' ').next()).collect();
        assert_eq!(programs.join(" "), *expected, "row {row}");
    }
}

#[test]
fn a_maintenance_whose_primary_is_lost_can_be_ended_as_the_last_resort() {
    let lost: Change = |it| {
        (it.status.in_maintenance, it.status.is_unmanaged) = (true, true);
        it.status.members[0].presence = Presence::Unclean;
        it.servers[0].1 = Err(Silence::NotAsked("it is lost".into()));
        it.held_back = Some(vec![step("fence", "", "srv1")]);
    };
    let by_hand: Change = |it| server(it, 1).role = Role::Primary;
    let table: &[(&[Change], Option<&str>)] = &[
        (&[], Some("srv1 is gone for good, and its last commits may be lost")),
        (&[two_of_three], Some("srv1 is gone for good")),
        (&[by_hand], None),
        (&[two_of_three, by_hand], None),
    ];
    for (row, (changes, expected)) in table.iter().enumerate() {
        let found = issues(&facts(&[&[record as Change, lost], *changes].concat()));
        let mut resorts = found.iter().filter_map(|issue| issue.finding.last_resort.as_ref());
        let ending = resorts.find(|resort| resort.command.contains("maintenance-mode --delete"));
        assert_eq!(ending.map(|resort| resort.condition.as_str()), *expected, "row {row}");
    }
}

#[test]
fn a_reason_is_shown_only_with_the_state_that_it_was_given_for() {
    for (state, given_for, is_shown) in [
        ("rewinding fails", "rewinding fails", true),
        ("cannot be rewound", "cannot be rewound", true),
        ("refuses the agent", "refuses the agent", true),
        ("cloning 35 %", "rewinding fails", false),
    ] {
        let mut overview = changed(&[|it| it.servers[1].1 = Err(Silence::NoAnswer("".into()))]);
        overview.status.members[1].state = Some(state.to_owned());
        let reasons = [(node("srv2"), (given_for.to_owned(), "Permission denied".to_owned()))].into();
        let found = issues(&ClusterFacts { reasons, ..ClusterFacts::of(overview, "pgbaton".to_owned()) });
        assert_eq!(found[0].finding.cause.ends_with("Permission denied"), is_shown, "{found:?}");
    }
}

#[test]
fn a_promotion_gives_the_former_primary_some_seconds_to_start_and_all_standbys_to_get_a_score() {
    let silent: Change = |it| it.servers[1].1 = Err(Silence::NoAnswer("".into()));
    let starting = changed(&[silent, |it| it.status.members[1].doing = Some("starting".to_owned())]);
    let unranked = changed(&[|it| it.status.members[1].score = Some(Score::NEVER)]);
    for (ago, previous, counts) in
        [(5, "srv2", [0, 0]), (25, "srv2", [1, 1]), (5, "srv3", [1, 0]), (25, "srv3", [1, 1])]
    {
        let promotion = Promotion {
            timeline: Timeline(2),
            node: node("srv1"),
            at: Moment(starting.at.0 - ago),
            how: Succession::Failover,
            fork: Lsn(1),
            previous: Some(node(previous)),
            without: None,
            who: None,
            why: None,
        };
        let published = Published { promotion: Some(promotion), ..Published::default() };
        let with = |overview: &Overview| ClusterFacts {
            published: published.clone(),
            ..ClusterFacts::of(overview.clone(), String::new())
        };
        let found = [&starting, &unranked].map(|overview| issues(&with(overview)).len());
        assert_eq!(found, counts, "{ago} {previous}");
    }
}

/// srv1 is the primary on record.
fn record(overview: &mut Overview) {
    let history = History::of_first(server(overview, 0).position.timeline);
    overview.records.record = Some(Record { system: SystemId(7), primary: node("srv1"), history });
}

#[test]
fn a_reloaded_primary_that_was_not_asked_is_still_the_primary() {
    let reloaded: Change = |it| {
        record(it);
        it.servers[0].1 = Err(Silence::NotAsked("".into()));
        let primary = &mut it.status.members[0];
        (primary.role, primary.score, primary.state) =
            (Some(Role::Standby), Some(Score::ELECTED), Some("primary".into()));
    };
    let lacks_primary = |changes| issues(&facts(changes)).iter().any(|it| it.row.id == "no-primary");
    let demoted: Change = |it| it.status.members[0].state = Some("streaming".into());
    assert_eq!([&[reloaded][..], &[reloaded, demoted]].map(lacks_primary), [false, true]);
}

#[test]
fn only_a_server_that_is_known_to_run_gets_a_password_without_proof() {
    let doubts: [Change; 5] = [
        |it| it.status.members[1].role = None,
        |it| it.status.members[1].has_failed = true,
        |it| it.status.members[1].presence = Presence::Unclean,
        |it| it.status.members[1].doing = Some("starting".to_owned()),
        |it| it.status.members[1].state = Some("cloning 35 %".to_owned()),
    ];
    assert!(changed(&[]).status.members[1].holds_its_port());
    assert_eq!(doubts.map(|doubt| changed(&[doubt]).status.members[1].holds_its_port()), [false; 5]);
}

#[test]
fn each_operation_is_refused_for_the_finding_that_forbids_it() {
    let srv2 = node("srv2");
    let operations = [
        Operation::HandOver,
        Operation::TakeOver(&srv2),
        Operation::Restart(&srv2),
        Operation::Reinit(&srv2),
        Operation::Change(None),
        Operation::Restore(&srv2),
        Operation::Membership(&[]),
    ];
    let table: &[(Change, [&str; 7])] = &[
        (|_| {}, [""; 7]),
        (|it| it.status.in_maintenance = true, ["maintenance"; 7]),
        (|it| it.definition.pause = Some(Pause { until: None, by: String::new() }), ["paused"; 7]),
        (|it| it.status.members[1].in_maintenance = true, ["node-maintenance"; 7]),
        (
            |it| it.status.members[2].in_maintenance = true,
            ["node-maintenance", "", "", "", "node-maintenance", "node-maintenance", "node-maintenance"],
        ),
        (
            |it| stop(it, 1).presence = Presence::Offline,
            ["", "node-away", "node-away", "node-away", "", "", "node-away"],
        ),
        (|it| stop(it, 2).presence = Presence::Unclean, ["", "", "", "", "", "node-unclean", "node-unclean"]),
        (|it| stop(it, 1).banned_by = Some("witness".into()), ["", "banned", "banned", "banned", "", "banned", ""]),
        (
            |it| it.status.members[1].unpromotable_by = Some("dr".into()),
            ["", "unpromotable", "", "", "", "unpromotable", ""],
        ),
        (|it| it.definition.moves.push(preference("srv1")), ["constraint", "", "", "", "", "", ""]),
        (|it| _ = stop(it, 1), ["", "stopped", "stopped", "", "", "", ""]),
        (|it| server(it, 1).streams = Some(false), ["", "not-streaming", "", "", "", "", ""]),
        (|it| it.status.members[1].has_failed = true, ["", "failed-action", "", "", "", "", ""]),
        // A failure that is over forbids nothing.
        (|it| fail(it, "why"), [""; 7]),
    ];
    for (row, (change, expected)) in table.iter().enumerate() {
        let facts = facts(&[*change]);
        assert_eq!(operations.map(|operation| refusal(&facts, operation)), *expected, "row {row}");
    }
}

#[test]
fn a_refusal_names_the_cause_and_its_cure_rather_than_the_symptom() {
    let too_far: Change = |it| it.status.members[1].state = Some("too far behind".to_owned());
    let facts = facts(&[|it| server(it, 1).streams = Some(false), too_far]);
    let forbidden = permit(&Findings::of(&facts), &facts.overview, Operation::TakeOver(&node("srv2"))).unwrap_err();
    assert_eq!(
        forbidden.to_string(),
        "srv2 cannot follow srv1: too far behind [needs-clone]; next: pgbaton reinit srv2"
    );
}

#[test]
fn no_switchover_brings_about_an_error_of_doctors() {
    for (changes, expected) in [
        ("srv2 listens on a list", ["listen-addresses", ""]),
        ("srv2 listens on a list; binds nonlocal addresses", ["", ""]),
        ("srv2 refuses", ["replication", ""]),
        ("srv2 max_connections=200", ["standby-settings", ""]),
        ("srv2 max_connections=200; srv3 max_connections=200", ["", ""]),
        ("srv3 primary_slot_name=mine; srv1 slots=mine", ["slot-name", ""]),
        ("parameter sync=on; srv2 synchronous_commit=off", ["sync-commit", ""]),
        ("parameter sync=on; srv1 synchronous_commit=off; srv2 synchronous_commit=off", ["", ""]),
        ("meta notify=false", ["clone", "clone"]),
    ] {
        let mut facts = healthy();
        apply(&mut facts, changes);
        assert_eq!(
            ["srv2", "srv3"].map(|name| refusal(&facts, Operation::TakeOver(&node(name)))),
            expected,
            "{changes}"
        );
    }
}

#[test]
fn no_stream_is_interrupted_that_could_not_be_resumed() {
    let mut facts = healthy();
    facts.streaming[0].1 = Err(Complaint::of_libpq("password authentication failed").into());
    let refusals = ["srv1", "srv2", "srv3"].map(|name| refusal(&facts, Operation::Restart(&node(name))));
    assert_eq!(refusals, ["could-not-reconnect", "", "could-not-reconnect"]);
    assert_eq!(refusal(&facts, Operation::HandOver), "could-not-reconnect");
    facts.streaming[0].1 = Err(Complaint::of_libpq("no pg_hba.conf entry").into());
    assert_eq!(refusal(&facts, Operation::HandOver), "");
}

#[test]
fn a_virtual_address_may_go_by_a_name() {
    let mut facts = healthy();
    facts.addresses = vec!["192.0.2.200".parse().unwrap()];
    (0..3)
        .for_each(|index| server(&mut facts.overview, index).listens_on = Some("localhost,db.example.org".to_owned()));
    for (host, expected) in [("db.example.org", "listen-addresses"), ("srv1.example.org", ""), ("srv1,srv2", "")] {
        facts.next_starts.entry(node("srv2")).or_default().upstream = Some(host.to_owned());
        assert_eq!(refusal(&facts, Operation::TakeOver(&node("srv2"))), expected, "{host}");
    }
}

#[test]
fn advice_names_the_port_of_the_running_servers() {
    let mut facts = healthy();
    facts.next_starts.entry(node("srv2")).or_default().port = Some(5433);
    assert!(super::cures::psql(&facts, &["SELECT 1"]).contains(" -p 5433 "));
}

#[test]
fn an_address_that_no_server_is_meant_for_is_somebody_elses() {
    let mut facts = healthy();
    facts.addresses = vec!["192.0.2.200".parse().unwrap()];
    (0..3).for_each(|index| server(&mut facts.overview, index).listens_on = Some("localhost,192.0.2.1".to_owned()));
    assert_eq!(refusal(&facts, Operation::TakeOver(&node("srv2"))), "");
    server(&mut facts.overview, 0).listens_on = Some("*".to_owned());
    assert_eq!(refusal(&facts, Operation::TakeOver(&node("srv2"))), "listen-addresses");
}

#[test]
fn a_warning_about_the_target_is_told_and_forbids_nothing() {
    let mut facts = healthy();
    apply(&mut facts, "srv2 archive_mode=off");
    assert_eq!(refusal(&facts, Operation::TakeOver(&node("srv2"))), "");
    assert_eq!(["srv2", "srv3"].map(|name| cautions(&Findings::of(&facts), &node(name)).len()), [1, 0]);
}

#[test]
fn doctor_shows_whatever_status_does() {
    let changes: [Change; 5] = [
        |it| server(it, 1).is_paused = true,
        |it| server(it, 1).streams = Some(false),
        |it| it.status.others[0].1 = None,
        |it| it.status.in_maintenance = true,
        |it| fail(it, "why"),
    ];
    for change in changes {
        let facts = facts(&[change]);
        let in_doctor: Vec<_> = Findings::of(&facts).checks(&[]).into_iter().flat_map(|it| it.findings).collect();
        let issue = issues(&facts).remove(0).finding;
        assert!(in_doctor.iter().any(|it| it.cause == issue.cause && it.grade >= Grade::Warning), "{issue:?}");
    }
}

#[test]
fn what_a_command_has_left_is_finished_by_that_command() {
    let restoring: Change = |it| {
        (0..3).for_each(|index| _ = stop(it, index));
        it.definition.meta.extend([(RESTORED_ON.into(), "srv2".into()), ("target-role".into(), "Stopped".into())]);
    };
    let accepted: Change = |it| drop(it.definition.meta.insert(ACCEPTED_ON.into(), "srv2".into()));
    let joining: Change = |it| {
        let id = joining_ban_id("pgsql-clone", &node("srv2"));
        it.definition.moves.push(Move { id, is_ban: true, ..preference("srv2") });
    };
    let in_zone: Change = |it| {
        it.definition.values.insert("sync_zone".into(), "zone".into());
        it.status.members[1].attributes.insert("zone".into(), "east 1".into());
    };
    let table: &[(&[Change], &str)] = &[
        (&[restoring], "disabled on srv2: pgbaton restore --cancel"),
        (&[restoring, accepted], "disabled on srv2: pgbaton restore --accept"),
        (&[joining], "constraint: pgbaton node add srv2"),
        (&[joining, in_zone], "constraint: pgbaton node add srv2 --zone 'east 1'"),
    ];
    for (changes, expected) in table {
        assert_eq!(advice(&facts(changes)), *expected);
    }
}

/// All nodes are standbys, srv1 has the address, and the other site's server has this role.
fn standby_site(changes: &[Change], role: Role) -> ClusterFacts {
    let demoted: Change = |it| {
        (it.status.members[0].role, it.status.members[0].state) = (Some(Role::Standby), Some("streaming".into()));
        it.servers[0].1 = it.servers[1].1.clone();
        it.definition.followers.clear();
        let values = [("other_site", "192.0.2.102"), ("site_address", "192.0.2.101"), ("follow", "promoted")];
        it.definition.values.extend(values.map(|(name, value)| (name.to_owned(), value.to_owned())));
    };
    let mut facts = facts(&[&[demoted], changes].concat());
    let [name, constraint, loss_policy] = ["write", "ticket", "demote"].map(str::to_owned);
    let ticket = Ticket { name, is_granted: false, constraint, is_for_primary: true, loss_policy };
    let server = Identity { system: SystemId(7), role, position: server(&mut facts.overview, 0).position };
    let other = Other { endpoint: facts.parameters.other_site().unwrap().remove(0), server };
    let site = Site { ticket: Some(ticket), address: Some("vip".to_owned()) };
    let view = View { site, other: Ok((other, Ok(Step::Follow))), heard: Default::default() };
    facts.sites = Some(Sites { view, placement: Default::default(), denied: None, missing_rules: None });
    facts
}

#[test]
fn a_standby_site_has_the_same_rules_for_its_nodes() {
    let table: &[(Change, &str)] = &[
        (|_| {}, ""),
        (|it| server(it, 1).is_paused = true, "replay-paused warning"),
        (|it| server(it, 1).replayed = Some(Lsn(1)), "unreplayed warning"),
        (|it| server(it, 1).streams = Some(false), "not-streaming warning"),
        (|it| server(it, 0).streams = Some(false), "not-streaming error"),
        (|it| _ = stop(it, 1), "stopped warning"),
    ];
    for (change, expected) in table {
        let found = issues(&standby_site(&[*change], Role::Primary));
        let told: Vec<_> = found.iter().map(|it| format!("{} {}", it.row.id, it.finding.grade.word())).collect();
        assert_eq!(told.join(", "), *expected);
    }
    let mut facts = standby_site(&[|it| server(it, 1).streams = Some(false)], Role::Primary);
    facts.reasons.insert(node("srv2"), ("streaming".to_owned(), "password authentication failed".to_owned()));
    assert!(issues(&facts)[0].finding.cause.ends_with("from the other site; password authentication failed"));
}

#[test]
fn without_a_writer_the_site_of_the_last_primary_resumes() {
    let adopted: Change = |it| it.records.record.iter_mut().for_each(|it| it.primary = NodeName::other_site());
    assert_eq!(advice(&standby_site(&[record], Role::Standby)), "no-writer: pgbaton site activate");
    assert_eq!(
        advice(&standby_site(&[record, adopted], Role::Standby)),
        "no-writer on other_site: pgbaton site activate"
    );
}

/// Scripts and alert rules rely on these. Never remove one.
#[test]
fn the_released_issues_keep_their_ids() {
    let released = "behind cluster-down constraint degraded dependent-stopped disabled disk-full failed-action hba \
        maintenance needs-clone no-answer no-failover no-fencing no-primary no-quorum no-score no-writer node-away \
        node-maintenance node-standby node-unclean not-streaming other-site-behind other-site-refused other-site-silent \
        outside-primary parameters paused pending-restart record rejoining replay-paused scheduled settings site-address \
        site-behind site-ticket stopped sync sync-zone two-primaries two-writers unmanaged unmonitored unreplayed";
    for id in released.split_whitespace() {
        assert!(TABLE.iter().any(|row| row.id == id && row.is_issue), "{id}");
    }
}

#[test]
fn the_manual_lists_the_findings_that_may_be_ignored() {
    let page = include_str!("../../../docs/troubleshooting.md");
    let table = page.split("| Findings | The risk |").nth(1).unwrap().split("\n\n").next().unwrap();
    let listed: std::collections::BTreeSet<_> = table.split('`').skip(1).step_by(2).collect();
    assert_eq!(listed, TABLE.iter().filter(|row| row.may_be_ignored).map(|row| row.id).collect());
}

#[test]
fn only_the_named_finding_is_ignored_and_only_if_its_row_allows_that() {
    let target = node("srv2");
    let refusal = |changes: &[Change], ids: &[&str]| {
        let (facts, ids) = (facts(changes), Vec::from_iter(ids.iter().map(ToString::to_string)));
        let verdict = permit(&Findings::of(&facts).ignoring(&ids), &facts.overview, Operation::TakeOver(&target));
        verdict.err().map(|forbidden| forbidden.0.row.id)
    };
    let behind: Change = |it| server(it, 1).position.end = Lsn(1 << 20);
    assert_eq!(refusal(&[behind], &["unreplayed"]), Some("behind"));
    assert_eq!(refusal(&[behind], &["behind"]), Some("unreplayed"));
    assert_eq!(refusal(&[behind], &["behind", "unreplayed"]), None);
    assert_eq!(refusal(&[|it| server(it, 1).is_paused = true], &["replay-paused"]), Some("replay-paused"));
}

#[test]
fn only_a_command_with_the_option_offers_to_ignore_a_finding() {
    let (facts, target) = (facts(&[|it| server(it, 1).position.end = Lsn(1 << 20)]), node("srv2"));
    let refusal = |findings| permit(&findings, &facts.overview, Operation::StandIn(&target)).unwrap_err().to_string();
    assert!(refusal(Findings::of(&facts)).contains("[behind]"));
    assert!(refusal(Findings::of(&facts).ignoring(&[])).contains("[behind, which --ignore overrules]"));
}

#[test]
fn the_manual_lists_every_issue() {
    let page = include_str!("../../../docs/troubleshooting.md");
    let lines = page.split("\n## ").filter(|section| section.starts_with("Issues: ")).flat_map(str::lines);
    let mut listed: Vec<_> = lines.filter_map(|line| line.strip_prefix("### `")?.strip_suffix('`')).collect();
    listed.sort_unstable();
    let mut ids: Vec<_> = TABLE.iter().filter(|row| row.is_issue).map(|row| row.id).collect();
    ids.sort_unstable();
    ids.dedup();
    assert_eq!(listed, ids);
}

/// srv2 is stopped, and has published that kind for its exit reason.
fn failed_start(kind: ReasonKind, reason: &str) -> ClusterFacts {
    let mut facts = facts(&[|it| _ = stop(it, 1)]);
    fail(&mut facts.overview, reason);
    facts.reason_kinds = facts.overview.status.failures.iter().map(|failure| (failure.clone(), kind)).collect();
    facts
}

#[test]
fn an_old_cib_is_cured_by_the_upgrade_and_no_cleanup() {
    let old = failed_start(ReasonKind::OldPaths(17), "the resource has the old paths again");
    assert_eq!(advice(&old), "unfinished-upgrade on srv2: pgbaton upgrade --to 17");
    let facts = failed_start(
        ReasonKind::UnfinishedUpgrade,
        "an upgrade is unfinished here; run pgbaton upgrade --cancel on this node",
    );
    assert_eq!(advice(&facts), "unfinished-upgrade on srv2: pgbaton upgrade --cancel");
    assert!(issues(&facts)[1].finding.cause.ends_with("--cancel on srv2"));
}

#[test]
fn an_upgrade_that_gathers_statistics_forbids_only_a_restore() {
    let facts = facts(&[|it| _ = it.definition.meta.insert("pgbaton-upgrade".into(), "srv1 17 committed".into())]);
    assert_eq!(refusal(&facts, Operation::Restore(&node("srv2"))), "unfinished-upgrade");
    assert_eq!(refusal(&facts, Operation::HandOver), "");
}

#[test]
fn a_restore_that_was_cancelled_elsewhere_is_cancelled_on_its_node() {
    let facts = failed_start(ReasonKind::UnfinishedRestore, "a restore is unfinished here");
    assert_eq!(advice(&facts), "disabled on srv2: pgbaton restore --cancel");
}

#[test]
fn a_small_backlog_counts_by_its_time() {
    let seconds = std::time::Duration::from_secs;
    let mut facts = facts(&[|it| (0..2).for_each(|index| server(it, index).position.end.0 += 50 << 20)]);
    let standby = facts.overview.status.members[1].name.clone();
    let refused = |facts: &ClusterFacts| refusal(facts, Operation::TakeOver(&standby));
    facts.replay_lags.0.insert(standby.to_string(), seconds(30));
    facts.replay_times.insert(standby.clone(), seconds(10));
    assert_eq!((issues(&facts).len(), refused(&facts)), (0, ""));
    facts.replay_times.insert(standby.clone(), seconds(11));
    assert_eq!((issues(&facts).len(), refused(&facts)), (0, "unreplayed"));
    facts.replay_lags.0.insert(standby.to_string(), seconds(31));
    assert!(issues(&facts)[0].finding.cause.contains("50 MB and 31 s behind in replay"));
}
