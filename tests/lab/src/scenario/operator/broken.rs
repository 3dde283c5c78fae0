//! Broken clusters, and a newcomer who types only what `status` prints.

use std::time::Duration;

use crate::cluster::build;
use crate::error::{Result, unexpected};
use crate::harness::operator::assert_says;
use crate::harness::{KEEP_LITTLE_WAL, Lab};
use crate::scenario::Verdict;
use crate::scenario::wal_is_gone::outlast_its_wal;
use crate::wait::{self, Seen};

const LIMIT: Duration = Duration::from_secs(120);

pub(crate) fn no_primary(lab: &Lab) -> Verdict {
    let here = lab.a_standby()?;
    lab.expect(&here, "pcs resource disable pgsql-clone --wait", &[0])?;
    mend(lab, &here, &["NO PRIMARY", "target-role=Stopped"])
}

pub(crate) fn nobody_may_be_promoted(lab: &Lab) -> Verdict {
    let [primary, here, other] = lab.cast()?;
    [&here, &other].iter().try_for_each(|node| lab.stop_receiving(node))?;
    let client = lab.writing_client()?;
    lab.standby_mode(&primary, true)?;
    let waiting = format!("NO PRIMARY: waiting for {primary}");
    read(lab, &here, &[&waiting])?;
    lab.wait_until_idle()?;
    assert_says(
        &lab.expect(&here, "pgbaton explain", &[1])?,
        &["nobody may be promoted", "with: pgbaton accept-loss"],
    )?;
    lab.expect(&here, "pgbaton pause --yes", &[107])?;
    [&here, &other].iter().try_for_each(|node| lab.receive_again(node))?;
    mend(lab, &here, &[&waiting])?;
    client.stop()?.assert_nothing_lost()
}

pub(crate) fn diverged_and_refused(lab: &Lab) -> Verdict {
    diverged(lab, |old| lab.power_on(old))
}

/// As one that was started before the new primary was known. Its WAL receiver stays connected, and gets nothing.
pub(crate) fn diverged_and_running(lab: &Lab) -> Verdict {
    diverged(lab, |old| {
        lab.power_on_without_services(old)?;
        build::wait_for_address(lab.plan.node(old)?)?;
        lab.start_standby_by_hand(old)?;
        let new = lab.primary()?;
        lab.start_services(old)?;
        read(lab, &new, &["1 of 2 standbys stream", &format!("{old} cannot follow")])?;
        assert_says(&lab.sql(old, "select count(*) from pg_stat_wal_receiver")?, &["1"])
    })
}

fn diverged(lab: &Lab, bring_back: impl Fn(&str) -> Result<()>) -> Verdict {
    lab.set_parameter("rejoin", "none")?;
    lab.wait_for_full_strength()?;
    let client = lab.writing_client()?;
    let (old, new) = lab.replace_primary(&client)?;
    lab.expect_failure("start", &old);
    bring_back(&old)?;
    client.stop()?;
    mend(lab, &new, &[&format!("{old} cannot follow {new}")])
}

pub(crate) fn two_nodes_away(lab: &Lab) -> Verdict {
    let [here, one, other] = lab.cast()?;
    lab.stop_services(std::slice::from_ref(&one))?;
    lab.stop_services(std::slice::from_ref(&other))?;
    assert_says(&lab.expect(&one, "pgbaton status", &[102])?, &["does not run on this node", "as of"])?;
    obey(lab, &here, &["NO QUORUM", &format!("{one} is not in the cluster")])?;
    mend(lab, &here, &["2 of 3 nodes, quorum", &format!("{other} is not in the cluster")])
}

pub(crate) fn replay_paused(lab: &Lab) -> Verdict {
    let [_, here, paused] = lab.cast()?;
    lab.sql(&paused, "select pg_wal_replay_pause()")?;
    mend(lab, &here, &[&format!("replay is paused on {paused}")])
}

pub(crate) fn slot_lost(lab: &Lab) -> Verdict {
    lab.use_slots(KEEP_LITTLE_WAL)?;
    let [primary, here, away] = lab.cast()?;
    let (client, logged) = (lab.writing_client()?, lab.server_log(&primary)?.len());
    outlast_its_wal(lab, &client, &away)?;
    lab.wait_until_slot_is_lost(&primary, &away, logged)?;
    lab.power_on(&away)?;
    mend(lab, &here, &[&format!("{away} cannot follow {primary}")])?;
    client.stop()?.assert_nothing_lost()
}

/// No program can know which file is of no use. The printed command lists the largest, and the newcomer removes it.
pub(crate) fn disk_full(lab: &Lab) -> Verdict {
    let [primary, here, full] = lab.cast()?;
    lab.give_wal_a_small_volume(&full)?;
    lab.wait_for_full_strength()?;
    lab.keep_much_wal()?;
    lab.expect_failure("monitor", &full);
    lab.expect_failure("start", &full);
    lab.fill_wal_volume(&full)?;
    let logged = lab.server_log(&full)?.len();
    wait::until_true("a lack of space", LIMIT, || {
        lab.sql(&primary, "select pg_logical_emit_message(true, '', ''), pg_switch_wal()")?;
        Ok(lab.server_log(&full)?[logged..].contains("No space left"))
    })?;
    let listed = obey(lab, &here, &[&format!("a volume of {full} is full")])?;
    let Some(largest) = listed.split_whitespace().find(|word| word.ends_with("/ballast")) else {
        return unexpected(listed);
    };
    lab.run(&full, &["rm", largest])?;
    finish(lab, &here)
}

pub(crate) fn pending_restart(lab: &Lab) -> Verdict {
    let here = lab.a_standby()?;
    for settings in ["max_connections = 120", ""] {
        lab.nodes().iter().try_for_each(|node| lab.configure(node, settings))?;
        mend(lab, &here, &[&format!("a restart is pending on {} for max_connections", lab.nodes().join(", "))])?;
    }
    Ok(())
}

pub(crate) fn leftover_ban(lab: &Lab) -> Verdict {
    let [_, here, banned] = lab.cast()?;
    lab.expect(&here, &format!("pcs resource ban pgsql-clone {banned} --wait >&2"), &[0])?;
    mend(lab, &here, &[&format!("keeps an instance off {banned}")])
}

pub(crate) fn maintenance_left_on(lab: &Lab) -> Verdict {
    let here = lab.a_standby()?;
    for (slip, words) in [
        ("property set maintenance-mode=true", "the cluster is in maintenance mode"),
        ("node maintenance", "its server is not watched"),
        ("resource meta pgsql-clone maintenance=true", "pgsql-clone is unmanaged"),
        ("resource unmanage pgsql-clone", "pgsql-clone is unmanaged"),
    ] {
        lab.expect(&here, &format!("pcs {slip} && crm_resource --wait"), &[0])?;
        mend(lab, &here, &[words])?;
    }
    lab.expect(&here, "pcs resource unmanage pgsql-clone --monitor && crm_resource --wait", &[0])?;
    obey(lab, &here, &["pgsql-clone is unmanaged"])?;
    mend(lab, &here, &["the primary has no monitor"])
}

fn mend(lab: &Lab, here: &str, diagnosis: &[&str]) -> Verdict {
    obey(lab, here, diagnosis)?;
    finish(lab, here)
}

/// All that may be left to type is the cleanup of failures that are over.
fn finish(lab: &Lab, here: &str) -> Verdict {
    lab.wait_for_full_strength()?;
    let status = lab.expect(here, "pgbaton status", &[0, 1])?;
    for (node, command) in commands(&status, here).iter().filter(|(_, command)| command.contains("--cleanup")) {
        lab.expect(node, command, &[0])?;
    }
    lab.wait_until_all_is_well(here)
}

/// Waits for the diagnosis, and types the first command at a terminal. Gives back what that printed.
fn obey(lab: &Lab, here: &str, diagnosis: &[&str]) -> Result<String> {
    let status = read(lab, here, diagnosis)?;
    let Some((node, command)) = commands(&status, here).into_iter().next() else { return unexpected(status) };
    lab.remark(format!("typed `{command}`"));
    // The record of tested advice knows the commands only from JSON.
    lab.type_in(here, "pgbaton --json status")?;
    let answer = command.strip_prefix("pgbaton reinit ").unwrap_or("yes");
    let terminal = r#"echo "$1" | script -qec "$0" /dev/null"#;
    let typed = lab.try_run(&node, &["bash", "-c", terminal, &command, answer], LIMIT * 2)?;
    if typed.code == 0 { Ok(typed.stdout) } else { unexpected(format!("{status}\n`{command}`: {typed:#?}")) }
}

fn read(lab: &Lab, here: &str, diagnosis: &[&str]) -> Result<String> {
    wait::until("the diagnosis", LIMIT, || {
        let status = lab.expect(here, "pgbaton status", &[1])?;
        assert_says(&status, diagnosis).map(|()| Seen::Yes(status))
    })
}

/// The printed commands, each with the node to type it on.
fn commands(status: &str, here: &str) -> Vec<(String, String)> {
    let command = |line: &str| {
        let (place, command) = line.split_once(": ")?;
        let node = if place == "  next" { here } else { place.strip_prefix("  on ")? };
        Some((node.to_owned(), command.to_owned()))
    };
    status.replace("\\\n", "").lines().filter_map(command).collect()
}
