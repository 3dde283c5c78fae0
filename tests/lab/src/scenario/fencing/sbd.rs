//! Failures under Debian's `sbd`, each under a writing client with `sync=on`: no second writer, and no lost row.

use std::fs;
use std::time::Duration;

use crate::error::{Doing, Error, Result};
use crate::harness::operator::assert_says;
use crate::harness::sites::demand;
use crate::harness::sync::Rule;
use crate::harness::{Client, Lab};
use crate::node::sbd::without_disk;
use crate::scenario::Verdict;
use crate::{paths, wait};

/// Beside a quorum device, the fencing and the delay of the next start each take over 70 s.
const LIMIT: Duration = Duration::from_secs(300);
/// Several timeouts of the watchdog.
const WATCH: Duration = Duration::from_secs(20);
/// Until the next boot, the agent fails to demote and to stop, and leaves the server as it is.
const BREAK_STOP: &str = r#"agent=/usr/lib/ocf/resource.d/pgbaton/postgresql; cp $agent /run/agent
    printf '%s\n' '#!/bin/sh' 'case $1 in demote|stop) exit 1; esac' 'exec /run/agent "$@"' >/run/broken
    chmod +x /run/broken; mount --bind /run/broken $agent"#;

/// When a node that SBD has reset boots again.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Comeback {
    /// Only another node can become the primary.
    AfterFailover,
    /// It may be promoted again: the delay of its start ends about when its fencing does, and it has the most WAL.
    AtOnce,
}

pub(crate) fn primary_cut_off(lab: &Lab) -> Verdict {
    lab.use_sync(Rule::Any(1), &[("sync", "on")])?;
    cut_off_the_primary(lab, Comeback::AfterFailover)?;
    assert_guard_refuses(lab)
}

pub(crate) fn primary_frozen(lab: &Lab) -> Verdict {
    lab.use_sync(Rule::Any(1), &[("sync", "on")])?;
    freeze_the_primary(lab, Comeback::AfterFailover)
}

pub(crate) fn primary_fails_to_stop(lab: &Lab) -> Verdict {
    lab.use_sync(Rule::Any(1), &[("sync", "on")])?;
    fail_to_stop_the_primary(lab, Comeback::AfterFailover)
}

/// The third resets itself, although `no-quorum-policy=demote` would have it serve reads.
pub(crate) fn two_of_three_lost(lab: &Lab) -> Verdict {
    lab.use_sync(Rule::Any(1), &[("sync", "on")])?;
    lab.set_property("no-quorum-policy", "demote")?;
    let ([primary, first, second], client) = (lab.cast()?, busy_client(lab)?);
    lab.expect_fencing(&primary);
    let before = resets(&primary)?;
    [&first, &second].iter().try_for_each(|node| lab.power_off(node))?;
    wait::until_true("the reset of the third node", LIMIT, || Ok(resets(&primary)? > before))?;
    wait::until_true("its return", LIMIT, || Ok(lab.state()?.online == [primary.clone()]))?;
    let boots = lab.boots();
    lab.watch("no primary without quorum", WATCH, |state| state.promoted.is_empty())?;
    lab.assert_nobody_fenced(&boots)?;
    [&first, &second].iter().try_for_each(|node| lab.power_on(node))?;
    end(lab, client)
}

pub(super) fn cut_off_the_primary(lab: &Lab, comeback: Comeback) -> Verdict {
    lose_the_primary(lab, comeback, |old| lab.cut(old))
}

/// Two nodes that are cut apart both keep quorum. The random delay decides which one is reset.
pub(super) fn cut_off_or_fence_the_other(lab: &Lab) -> Verdict {
    let ([primary, standby], client) = (lab.cast()?, busy_client(lab)?);
    let count = || Ok::<_, Error>(resets(&primary)? + resets(&standby)?);
    let before = count()?;
    lab.expect_fencing(&standby);
    lab.cut(&primary)?;
    wait::until_true("a reset", LIMIT, || Ok(count()? > before))?;
    lab.heal(&primary)?;
    end(lab, client)
}

/// Only its watchdog can reset it.
pub(super) fn freeze_the_primary(lab: &Lab, comeback: Comeback) -> Verdict {
    lose_the_primary(lab, comeback, |old| lab.freeze(old))
}

pub(super) fn fail_to_stop_the_primary(lab: &Lab, comeback: Comeback) -> Verdict {
    lose_the_primary(lab, comeback, |old| {
        lab.expect_failure("demote", old);
        lab.expect_failure("stop", old);
        lab.expect_fencing(old);
        lab.run(old, &["bash", "-ec", BREAK_STOP])?;
        lab.run(old, &["crm_attribute", "--lifetime=reboot", "--name=standby", "--update=on"]).map(drop)
    })
}

/// SBD has reset that node, and no other, before the next promotion.
fn lose_the_primary(lab: &Lab, comeback: Comeback, fail: impl Fn(&str) -> Verdict) -> Verdict {
    let (old, boots, client) = (lab.primary()?, lab.boots(), busy_client(lab)?);
    let (before, timeline) = (resets(&old)?, lab.timeline(&old)?);
    if comeback == Comeback::AfterFailover {
        lab.stays_off_after_fencing(&old)?;
    }
    fail(&old)?;
    let is_promoted_again =
        || resets(&old).is_ok_and(|count| count > before) && lab.timeline(&old).is_ok_and(|now| now > timeline);
    lab.wait_until("a promotion", LIMIT, |state| {
        state.promoted.iter().any(|node| *node != old || is_promoted_again())
    })?;
    demand(resets(&old)? == before + 1, format!("SBD should have reset {old} once before the promotion"))?;
    if comeback == Comeback::AfterFailover {
        lab.wait_for_another_primary(&old)?;
        client.wait_for_rows(50)?;
        lab.boots_after_fencing(&old)?;
        lab.power_on(&old)?;
    }
    end(lab, client)?;
    lab.assert_only_fenced(&old, &boots)
}

/// Its Corosync has waited as long as its SBD. Without Pacemaker it would have kept the address from starting.
pub(super) fn assert_corosync_has_waited(lab: &Lab, node: &str) -> Verdict {
    let show = |unit| lab.run(node, &["systemctl", "show", "--value", "-p", "ActiveEnterTimestampMonotonic", unit]);
    let seconds = |unit| show(unit).map(|micros| micros.trim().parse::<i64>().unwrap_or(0) / 1_000_000);
    let lead = seconds("pacemaker")? - seconds("corosync")?;
    demand(lead < 30, format!("{node} has run Corosync for {lead} s without Pacemaker"))
}

/// A whole cluster goes on without the disk, and `status` tells that it cannot fence. `watchdog` is in seconds.
pub(super) fn lose_the_disk(lab: &Lab, disk: &str, watchdog: u64) -> Verdict {
    let (primary, boots, client) = (lab.primary()?, lab.boots(), busy_client(lab)?);
    for device in lab.nodes().iter().map(|node| format!("sbd_{node}")) {
        lab.expect_failures_of(&device, "monitor");
        lab.expect_failures_of(&device, "start");
    }
    without_disk(disk, || {
        let time = WATCH + Duration::from_secs(watchdog);
        lab.watch("the same primary", time, |state| state.promoted == [primary.clone()])?;
        client.wait_for_rows(50)?;
        wait::until_true("an issue", LIMIT, || {
            assert_says(&lab.expect(&primary, "pgbaton status", &[1])?, &["sbd_"]).map(|()| true)
        })
    })?;
    lab.clean_up_failures()?;
    end(lab, client)?;
    lab.assert_nobody_fenced(&boots)
}

/// Both nodes go on without its vote.
pub(super) fn lose_the_quorum_device(lab: &Lab, host: &str) -> Verdict {
    let (primary, boots, client) = (lab.primary()?, lab.boots(), busy_client(lab)?);
    lab.power_off(host)?;
    lab.wait_for_findings(&primary, &["the quorum device gives no vote"])?;
    lab.watch("the same primary", 2 * WATCH, |state| state.promoted == [primary.clone()])?;
    client.wait_for_rows(50)?;
    lab.power_on(host)?;
    lab.wait_for_grade(&primary, &["quorum-device"], "ok")?;
    end(lab, client)?;
    lab.assert_nobody_fenced(&boots)
}

pub(super) fn busy_client(lab: &Lab) -> Result<Client> {
    let client = lab.patient_client()?;
    client.wait_for_rows(50).map(|()| client)
}

pub(super) fn end(lab: &Lab, client: Client) -> Verdict {
    lab.wait_for_full_strength_within(LIMIT)?;
    lab.wait_until_all_in_sync(Rule::Any(1))?;
    client.wait_for_rows(50)?;
    lab.finish(client)
}

/// How often its watchdog has fired, or its `sbd` has asked for a reboot.
pub(super) fn resets(node: &str) -> Result<usize> {
    let path = paths::power_log();
    let log = fs::read_to_string(&path).doing(|| format!("read {}", path.display()))?;
    Ok(log.lines().filter(|line| line.contains(" sbd-") && line.contains(&format!(" {node}: "))).count())
}

/// With another name for `/dev/null` that the guard does not know.
fn assert_guard_refuses(lab: &Lab) -> Verdict {
    let line = "unshare --mount sh -c 'touch /dev/other && mount --bind /dev/null /dev/other && sbd -h'; code=$?
        rm /dev/other; exit $code";
    assert_says(&lab.expect(&lab.primary()?, line, &[1])?, &["not started, since /dev/other"])
}
