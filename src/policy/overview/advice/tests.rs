use super::*;
use crate::policy::overview::definition::Pause;
use crate::policy::overview::facts::{Silence, UNPROVEN};
use crate::policy::overview::pacemaker::Presence;
use crate::policy::overview::sample::{Change, changed, fail, node, preference, server, step, stop, two_of_three};
use crate::types::{History, Lsn, Record, Role, SystemId, Timeline};

#[test]
fn causes_come_before_their_effects() {
    let cut_off: Change = |it| server(it, 1).streams = Some(false);
    let too_far: Change = |it| it.status.members[1].state = Some("too far behind".to_owned());
    let on_old_timeline: Change = |it| server(it, 1).position.timeline = Timeline(7);
    let primary_stopped: Change = |it| stop(it, 0).in_standby_mode = true;
    let full: Change = |it| fail(it, "could not write: No space left on device");
    let misspelt: Change = |it| server(it, 0).standby_names = Some("svr2".to_owned());
    let table: &[(&[Change], &str)] = &[
        (&[], ""),
        (&[|it| it.servers.iter_mut().for_each(|it| it.1 = Err(Silence::NotAsked(String::new())))], ""),
        (&[|it| it.servers[1].1 = Err(Silence::NoAnswer(String::new()))], "no-answer"),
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
        (&[on_old_timeline], ""),
        (&[on_old_timeline, |it| it.status.members[1].state = None], "not-streaming"),
        (&[on_old_timeline, |it| it.status.members[1].state = Some("diverged at 0/10".to_owned())], "needs-clone"),
        // The words are old, or there is nobody to clone from.
        (&[too_far], ""),
        (&[cut_off, too_far, primary_stopped], "node-standby no-primary"),
        (&[full, |it| stop(it, 1).is_given_up = true], "disk-full failed-action"),
        (&[full], "failed-action"),
    ];
    for (row, (changes, expected)) in table.iter().enumerate() {
        let found = issues(&changed(changes), &Published::default(), "pgbaton");
        assert_eq!(found.iter().map(|issue| issue.id).collect::<Vec<_>>().join(" "), *expected, "row {row}");
    }
}

#[test]
fn no_command_is_offered_that_interrupts_a_working_primary() {
    let maintenance: Change = |it| (it.status.in_maintenance, it.status.is_unmanaged) = (true, true);
    let restart: Change = |it| it.held_back.get_or_insert_default().push(step("restart", "pgsql", "srv1"));
    let dead: Change = |it| it.servers[0].1 = Err(Silence::NoAnswer(String::new()));
    let away: Change = |it| (it.status.members[0].presence, it.status.members[0].role) = (Presence::Offline, None);
    let unproven: Change = |it| it.servers[0].1 = Err(Silence::NotAsked(UNPROVEN.to_owned()));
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
        let found = issues(&changed(&[&[record as Change], *changes].concat()), &Published::default(), "pgbaton");
        let programs: Vec<_> = found.iter().filter_map(|issue| issue.command.split(' ').next()).collect();
        assert_eq!(programs.join(" "), *expected, "row {row}");
    }
}

/// srv1 is the primary on record.
fn record(overview: &mut Overview) {
    let history = History::of_first(server(overview, 0).position.timeline);
    overview.durable.record = Some(Record { system: SystemId(7), primary: node("srv1"), history });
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
