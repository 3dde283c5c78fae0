use super::*;
use crate::policy::overview::facts::Silence;
use crate::policy::overview::pacemaker::Presence;
use crate::policy::overview::sample::{Change, changed, fail, preference, server, stop};
use crate::types::{Lsn, Role};

#[test]
fn causes_come_before_their_effects() {
    let cut_off: Change = |it| server(it, 1).streams = Some(false);
    let too_far: Change = |it| it.status.members[1].state = Some("too far behind".to_owned());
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
        (&[|it| stop(it, 1).presence = Presence::Offline], "node-away"),
        (&[|it| it.status.has_quorum = false], "no-quorum no-primary"),
        (&[|it| it.status.in_maintenance = true], "maintenance"),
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
