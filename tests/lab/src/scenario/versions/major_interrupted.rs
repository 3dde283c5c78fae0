//! `pgbaton upgrade` is killed, or loses its power, at each of its steps. It is then repeated or cancelled, and no
//! acknowledged row is lost.

use super::major::{
    LIMIT, MIDDLE, OLD, assert_all_have_the_rows, assert_nothing_is_left, fill, linked, orders, renew_clients_table,
};
use super::upgrades::{assert_all_run, install_everywhere};
use crate::error::Result;
use crate::harness::sites::{REFUSED, demand};
use crate::harness::sync::Rule;
use crate::harness::{Client, Lab};
use crate::run::Output;
use crate::scenario::Verdict;
use crate::scenario::setup::says;
use crate::wait::{self, Seen};

pub(super) const UPGRADE: &str = "pgbaton upgrade --to 17 --yes";

/// Runs the upgrade, and $1 as soon as $0 holds. If the command ends before that, it exits with 99, or with a refusal's code.
const STRIKE: &str = r#"cd /var/lib/postgresql/15; said=/var/log/said; : >$said
    pgbaton upgrade --to 17 --yes >>$said 2>&1 &
    until eval "$0"; do kill -0 $! 2>/dev/null || { cat $said; wait $!; exit $(($? == 107 ? 107 : 99)); }; sleep 0.005; done
    eval "$1"; wait $!; code=$?; cat $said; exit $code"#;

/// The moments, as conditions for the shell.
pub(super) const REHEARSING: &str = "test -e main-17.upgrade-work/old/postmaster.pid";
pub(super) const PREPARED: &str = "grep -q 'is ready' $said";
pub(super) const STOPPING: &str = "cibadmin -Q | grep -q '17 begun'";
pub(super) const RESTORING_SCHEMA: &str = "grep -q 'running pg_upgrade' $said && pgrep -x pg_restore >/dev/null";
pub(super) const LINKING: &str = "grep -q 'running pg_upgrade' $said && test -e main/global/pg_control.old";
pub(super) const UPGRADED: &str = "grep -qs '\"upgraded\"' main.upgrade";
pub(super) const COMMITTED: &str = "grep -q committed: $said";
pub(super) const STARTING: &str = "grep -qs set-aside main.upgrade";
pub(super) const PROMOTED: &str = "grep -q 'is the primary' $said";

pub(super) const KILL: &str = "kill -KILL $!";
/// As the out-of-memory killer might.
const KILL_WITH_PROGRAMS: &str = "kill -KILL $!; pkill -KILL -x pg_upgrade";
pub(super) const CUT_POWER: &str = "fence_lab -o off -n $(hostname)";

pub(super) fn set_up(lab: &Lab) -> Result<(String, Client)> {
    lab.use_sync(Rule::Any(1), &[("sync", "on")])?;
    renew_clients_table(lab)?;
    fill(lab, "/var/lib/postgresql/15")?;
    install_everywhere(lab, MIDDLE)?;
    let client = lab.patient_client()?;
    client.wait_for_rows(50)?;
    Ok((orders(lab, &lab.primary()?)?, client))
}

/// Returns the command's exit code and what it has said. A node that has just booted may refuse for a while.
pub(super) fn strike(lab: &Lab, node: &str, moment: &str, blow: &str) -> Result<(i32, String)> {
    let (code, said) = wait::until(&format!("the moment `{moment}`"), LIMIT, || {
        let boots = lab.boots();
        let output = lab.try_run(node, &["bash", "-c", STRIKE, moment, blow], LIMIT);
        if lab.boots().get(node) != boots.get(node) {
            lab.expect_fencing(node);
            return Ok(Seen::Yes((0, String::new())));
        }
        let output = output?;
        Ok(unless_refused(output))
    })?;
    demand(code != 99, format!("the upgrade has ended before `{moment}`:\n{said}"))?;
    Ok((code, said))
}

/// A refusal has changed nothing, so it is the only outcome after which a command is typed again.
fn unless_refused(output: Output) -> Seen<(i32, String)> {
    let said = output.stdout + &output.stderr;
    if output.code == REFUSED { Seen::NotYet(said) } else { Seen::Yes((output.code, said)) }
}

/// The first attempt that is not refused has to succeed.
pub(super) fn succeeds(lab: &Lab, node: &str, line: &str) -> Verdict {
    let attempt = || {
        Ok(lab
            .try_run(node, &["bash", "-c", line], LIMIT)
            .map_or_else(|error| Seen::Yes((-1, error.to_string())), unless_refused))
    };
    let (code, said) = wait::until(&format!("`{line}` that is not refused"), LIMIT, attempt)?;
    demand(code == 0, format!("`{line}` on {node} has ended with {code}:\n{said}"))
}

pub(super) fn assert_is_upgraded(lab: &Lab, node: &str, before: &str, client: Client) -> Verdict {
    succeeds(lab, node, UPGRADE)?;
    lab.wait_for_full_strength_within(LIMIT)?;
    lab.wait_until_all_in_sync(Rule::Any(1))?;
    client.wait_for_rows(50)?;
    lab.finish(client)?;
    lab.assert_no_failures()?;
    assert_all_run(lab, MIDDLE)?;
    assert_all_have_the_rows(lab, "/usr/lib/postgresql/17/bin", before)?;
    lab.wait_until_all_is_well(node)
}

/// `pg_upgrade` is repeated, so the standby does not have the primary's last checkpoint.
pub(crate) fn killed(lab: &Lab) -> Verdict {
    let ((before, client), node) = (set_up(lab)?, lab.primary()?);
    for moment in [REHEARSING, PREPARED, STOPPING] {
        strike(lab, &node, moment, KILL)?;
    }
    says(lab, &lab.nodes()[2], "pgbaton status", 1, &["an upgrade to PostgreSQL 17", "pgbaton upgrade --to 17"])?;
    says(lab, &node, "pgbaton restore --latest --command true --yes", 107, &["an upgrade to PostgreSQL 17"])?;
    strike(lab, &node, RESTORING_SCHEMA, KILL_WITH_PROGRAMS)?;
    let mark = lab.mark_logs()?;
    for moment in [LINKING, COMMITTED] {
        strike(lab, &node, moment, KILL)?;
    }
    says(lab, &node, "pgbaton upgrade --cancel --yes", 107, &["can only be finished"])?;
    for moment in [STARTING, PROMOTED] {
        strike(lab, &node, moment, KILL)?;
    }
    assert_is_upgraded(lab, &node, &before, client)?;
    lab.wait_until_logged(&mark, "did not stop at the primary's last checkpoint")?;
    demand(linked(lab)? == [node], "no standby should have linked")
}

pub(crate) fn with_power_cuts(lab: &Lab) -> Verdict {
    let ((before, client), node) = (set_up(lab)?, lab.primary()?);
    let (pid_file, copy) = ("/var/lib/postgresql/15/main/postmaster.pid", "/var/log/postmaster.pid");
    says(lab, &node, &format!("cp -p {pid_file} {copy} && sync"), 0, &[])?;
    for moment in [STOPPING, RESTORING_SCHEMA, LINKING, UPGRADED, STARTING, PROMOTED] {
        if moment == LINKING {
            // Whether the last cut has undone the file's removal depends on when the journal was committed.
            says(lab, &node, &format!("cp -p {copy} {pid_file}"), 0, &[])?;
        }
        strike(lab, &node, moment, CUT_POWER)?;
        wait::until_true("its fencing", LIMIT, || lab.has_power(&node))?;
        lab.wait_until("its return", LIMIT, |state| state.online.contains(&node))?;
    }
    assert_is_upgraded(lab, &node, &before, client)
}

/// Then the connection drops, which does not keep the command from its end.
pub(crate) fn cancelled(lab: &Lab) -> Verdict {
    lab.make_srv1_the_primary()?;
    let (before, client) = set_up(lab)?;
    let cancel = |node: &str| says(lab, node, "pgbaton upgrade --cancel --yes", 0, &[]);
    let assert_is_as_before = || {
        lab.wait_for_full_strength_within(LIMIT)?;
        lab.wait_until_all_in_sync(Rule::Any(1))?;
        client.wait_for_rows(50)?;
        assert_all_run(lab, OLD)?;
        assert_nothing_is_left(lab)
    };
    let [primary, other, _] = lab.cast()?;
    strike(lab, &primary, UPGRADED, "kill -STOP $!; sleep 1; kill -KILL $!")?;
    says(lab, &other, "pgbaton upgrade --cancel --yes", 107, &[&format!("the upgrade is on {primary}")])?;
    // The manual's transcript is found by this order of the options.
    says(lab, &primary, "pgbaton upgrade --yes --cancel", 0, &[])?;
    assert_is_as_before()?;
    says(lab, &primary, "pgbaton upgrade --cancel --yes", 0, &[])?;
    cancel_after_tablespaces_have_changed(lab)?;
    assert_is_as_before()?;

    // A failure of pg_upgrade cancels by itself.
    let (code, said) = strike(lab, &lab.primary()?, RESTORING_SCHEMA, "pkill -KILL -x pg_upgrade")?;
    demand(code == 1 && said.contains("the upgrade is cancelled"), said)?;
    assert_is_as_before()?;

    let [lost, other, _] = lab.cast()?;
    lab.stays_off_after_fencing(&lost)?;
    strike(lab, &lost, LINKING, CUT_POWER)?;
    lab.wait_for_issue(&other, "unfinished-upgrade", &["that node is away"])?;
    succeeds(lab, &other, "pgbaton upgrade --cancel --yes")?;
    client.wait_for_rows(50)?;
    lab.power_on(&lost)?;
    lab.wait_for_failure("start", &lost)?;
    says(lab, &lost, UPGRADE, 107, &["--cancel first"])?;
    cancel(&lost)?;
    let failures = lab.state()?.failures;
    let is_its_start = |failure: &String| failure.starts_with(&format!("pgsql_start_0 on {lost}"));
    demand(failures.iter().all(is_its_start), format!("only the start on {lost} should have failed: {failures:?}"))?;
    lab.clean_up_failures()?;
    assert_is_as_before()?;

    let node = lab.primary()?;
    let (code, said) = strike(lab, &node, RESTORING_SCHEMA, "kill -HUP $!")?;
    demand([0, 124].contains(&code) && said.contains("takes writes, after"), said)?;
    assert_is_upgraded(lab, &node, &before, client)
}

/// The nodes were prepared for a tablespace whose directory is gone by now, and know nothing of another one.
fn cancel_after_tablespaces_have_changed(lab: &Lab) -> Verdict {
    let (primary, [old, new]) = (lab.primary()?, ["going", "coming"].map(|it| format!("/var/lib/postgresql/15/{it}")));
    let on_all = |line: &str| lab.nodes().iter().try_for_each(|node| says(lab, node, line, 0, &[]));
    on_all(&format!("install -d -m 0700 -o postgres -g postgres {old} {new}"))?;
    lab.sql(&primary, &format!("create tablespace going location '{old}'"))?;
    strike(lab, &primary, PREPARED, KILL)?;
    lab.sql(&primary, "drop tablespace going")?;
    lab.sql(&primary, &format!("create tablespace coming location '{new}'"))?;
    lab.wait_until_all_caught_up()?;
    on_all(&format!("rm -rf {old}"))?;
    for _ in 0..2 {
        says(lab, &primary, "pgbaton upgrade --cancel --yes", 0, &[])?;
    }
    lab.sql(&primary, "drop tablespace coming").map(drop)
}
