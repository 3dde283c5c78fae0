//! `pgbaton node drain` and `pgbaton node return`.

use std::thread;
use std::time::Duration;

use serde_json::Value;

use super::pgbouncer::under_pgbench;
use crate::error::{Result, unexpected};
use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::harness::sites::{Site, demand};
use crate::harness::sync::Rule;
use crate::scenario::Verdict;
use crate::scenario::readme_from_bare_machines::type_in;
use crate::scenario::setup::{examples, kill_at};
use crate::scenario::upgrade_and_downgrade::packages;
use crate::{package, wait};

const PAGE: &str = include_str!("../../../../../docs/patching.md");
const LIMIT: Duration = Duration::from_secs(90);
const HEALTH: &str = "pgbaton health standby";

fn drain(lab: &Lab, here: &str, node: &str) -> Result<String> {
    lab.expect(here, &format!("pgbaton node drain {node} --grace 1s --yes"), &[0])
}

fn bring_back(lab: &Lab, here: &str, node: &str) -> Result<String> {
    lab.expect(here, &format!("pgbaton node return {node} --wait 90s --yes"), &[0])
}

fn refuses(lab: &Lab, here: &str, arguments: &str, words: &[&str]) -> Verdict {
    assert_says(&lab.expect(here, &format!("pgbaton node {arguments} --yes"), &[107])?, words)
}

fn assert_changed(answer: &Value, wanted: bool) -> Verdict {
    demand(answer["changed"] == wanted, format!("changed is not {wanted}: {answer}"))
}

fn assert_is_stopped(lab: &Lab, node: &str) -> Verdict {
    lab.expect(node, "pgrep -x postgres", &[1]).map(drop)
}

/// Nothing is waited for here: the return has done that.
pub(crate) fn of_the_primary(lab: &Lab) -> Verdict {
    let [old, other, here] = &lab.cast()?;
    under_pgbench(lab, &lab.pgbouncers(here, [""])?, || {
        let line = format!("node drain {old} --reason 'kernel; <6.1> & \"more\"' --grace 1s --yes");
        let answer = lab.json(here, &line)?;
        assert_changed(&answer, true)?;
        demand(answer["pgbouncer"]["held_ms"].is_u64() && answer["warnings"][0].is_null(), answer.to_string())?;
        assert_is_stopped(lab, old)?;
        let status = lab.expect(other, "pgbaton status", &[1])?;
        let by = format!("by root@{here}: kernel; <6.1> & \"more\" [node-drained] next: pgbaton node return {old}");
        assert_says(&status, &[&format!("! {old} is drained since"), &by])?;
        refuses(lab, here, &format!("drain {other}"), &[&format!("{old} is drained")])?;
        assert_changed(&lab.json(old, &line)?, false)?;

        let line = format!("node return {old} --yes");
        assert_changed(&lab.json(here, &line)?, true)?;
        lab.expect(here, "pgbaton status", &[0])?;
        lab.expect(old, HEALTH, &[0])?;
        assert_changed(&lab.json(here, &line)?, false)
    })?;
    demand(lab.primary()? != *old, "the primary has moved back")?;
    lab.assert_no_failures()
}

/// The page's commands for every node, the primary's last.
pub(crate) fn and_reboot_all(lab: &Lab) -> Verdict {
    let [away, back] = examples(PAGE, "How do I update and reboot a node?")?;
    lab.use_sync(Rule::Any(1), &[("sync", "on")])?;
    let [primary, first, second] = &lab.cast()?;
    let [pooler] = &lab.pgbouncers(primary, [""])?;
    lab.under_outside_pgbench(pooler, || {
        for (node, here) in [(first, second), (second, primary), (primary, first)] {
            let boot = lab.boots().remove(node).flatten();
            type_in(lab, &away.replace("srv2", node), "")?;
            wait::until_true("the boot", LIMIT, || {
                let now = lab.boots().remove(node).flatten();
                Ok(now.is_some() && now != boot)
            })?;
            type_in(lab, &back.replace("srv2", node).replace("# On srv1", &format!("# On {here}")), "")?;
        }
        Ok(())
    })?;
    lab.expect(first, "pgbaton status", &[0])?;
    assert_says(&lab.expect(first, "pgbaton history --last 1", &[0])?, &[&format!("drain of {primary}")])?;
    lab.expect(first, "stonith_admin --history '*' --output-as xml | grep -c '<fence_event'", &[1])?;
    lab.assert_nothing_kept()?;
    lab.assert_no_failures()
}

/// A transaction on a standby, which lasts until `/run/done` exists. `/run/report` gets its output.
fn begin_report(lab: &Lab, node: &str) -> Verdict {
    let statements = r"-c begin -c 'select 1' -c '\! until [ -e /run/done ]; do sleep 0.1; done' -c 'select 6 * 7'";
    let psql = format!("runuser -u postgres -- psql -XAt {statements}");
    lab.expect(node, &format!("cd /; rm -f /run/done; {psql} >/run/report 2>&1 &"), &[0])?;
    let count = "select count(*) from pg_stat_activity where state = 'idle in transaction'";
    wait::until_true("the transaction", LIMIT, || Ok(lab.sql(node, count)? == "1"))
}

/// Returns when the drain waits for the queries. `/run/ended` will have its exit code.
fn begin_drain(lab: &Lab, node: &str) -> Verdict {
    let line =
        format!("pgbaton node drain {node} --grace 5min --yes & echo $! >/run/pid; wait $!; echo $? >/run/ended");
    lab.expect(node, &format!("rm -f /run/ended /run/told; set -m; ({line}) >/run/told 2>&1 &"), &[0])?;
    wait_for_file(lab, node, "/run/told", "waiting for load balancers")?;
    assert_says(&lab.expect(node, HEALTH, &[1])?, &["being drained"])
}

fn wait_for_file(lab: &Lab, node: &str, file: &str, words: &str) -> Verdict {
    wait::until_true(file, LIMIT, || assert_says(&lab.run(node, &["cat", file])?, &[words]).map(|()| true))
}

pub(crate) fn lets_queries_end(lab: &Lab) -> Verdict {
    let [primary, node, _] = &lab.cast()?;
    begin_report(lab, node)?;
    begin_drain(lab, node)?;
    lab.expect(node, "kill -TERM $(cat /run/pid)", &[0])?;
    wait_for_file(lab, node, "/run/ended", "107")?;
    lab.expect(node, &format!("{HEALTH} && pgbaton status"), &[0])?;

    begin_drain(lab, node)?;
    lab.expect(primary, "pgbaton health primary", &[0])?;
    let http =
        r"printf 'GET /replica HTTP/1.0\r\n\r\n' | runuser -u postgres -- /usr/sbin/pgbaton health --http | head -1";
    assert_says(&lab.expect(node, http, &[0])?, &["503"])?;
    lab.watch("a standby that runs", Duration::from_secs(8), |state| state.unpromoted.contains(node))?;
    lab.run(node, &["touch", "/run/done"])?;
    wait_for_file(lab, node, "/run/report", "42")?;
    wait_for_file(lab, node, "/run/ended", "0")?;
    bring_back(lab, primary, node)?;

    begin_report(lab, node)?;
    assert_says(&drain(lab, node, node)?, &["cuts off: 1"])?;
    lab.run(node, &["touch", "/run/done"])?;
    bring_back(lab, primary, node)?;
    lab.assert_no_failures()
}

pub(crate) fn is_refused(lab: &Lab) -> Verdict {
    let [primary, node, other] = &lab.cast()?;
    let (servers, line) = ([lab.server_of(primary)?, lab.server_of(node)?], &format!("drain {node}"));
    lab.expect(node, "pgbaton node drain srv9 --yes", &[68])?;
    lab.expect(node, &format!("pgbaton node {line}"), &[64])?;
    let plan = lab.expect(node, &format!("pgbaton node drain {primary} --dry-run"), &[0])?;
    assert_says(&plan, &["move the primary away", "Pacemaker would also move pgsql-vip"])?;

    lab.expect(node, "pgbaton pause --yes", &[0])?;
    refuses(lab, node, line, &["PAUSED"])?;
    lab.expect(node, "pgbaton resume", &[0])?;

    lab.sql(other, "select pg_wal_replay_pause()")?;
    refuses(lab, node, line, &[&format!("replay is paused on {other}")])?;
    lab.sql(other, "select pg_wal_replay_resume()")?;

    lab.configure(primary, &format!("synchronous_standby_names = '{node}'"))?;
    refuses(lab, node, line, &["your synchronous_standby_names"])?;
    lab.configure(primary, "")?;

    lab.standby_mode(other, true)?;
    for arguments in [line.clone(), format!("drain {other}"), format!("return {other}")] {
        refuses(lab, node, &arguments, &[&format!("{other} is in standby mode"), "crm_standby"])?;
    }
    lab.standby_mode(other, false)?;
    assert_says(&bring_back(lab, node, other)?, &["is not drained"])?;
    lab.expect(node, "pgbaton status", &[0])?;
    demand([lab.server_of(primary)?, lab.server_of(node)?] == servers, "a server was restarted")?;

    // As the role ha_cluster ends a drain: the attributes and properties go, and their sets stay.
    drain(lab, node, other)?;
    let erased = "//nvpair[@name='standby' or @name='pgbaton_drained']";
    lab.run(node, &["cibadmin", "--delete-all", "--force", "--xpath", erased])?;
    bring_back(lab, node, other)?;
    drain(lab, node, other)?;
    bring_back(lab, node, other)?;
    lab.assert_no_failures()
}

pub(crate) fn twice_at_once(lab: &Lab) -> Verdict {
    let [primary, first, second] = &lab.cast()?;
    let drain = |node: &str| lab.type_in(node, &format!("pgbaton node drain {node} --grace 1s --yes"));
    for _ in 0..2 {
        let (one, two) = thread::scope(|scope| {
            let one = scope.spawn(|| drain(first));
            let two = drain(second);
            (one.join().unwrap_or_else(|_| unexpected("a thread has panicked")), two)
        });
        let (drained, refusal) = match (one?, two?) {
            (one, two) if (one.code, two.code) == (0, 107) => (first, two.stderr),
            (one, two) if (one.code, two.code) == (107, 0) => (second, one.stderr),
            (one, two) => return unexpected(format!("not one drain and one refusal: {one:?} {two:?}")),
        };
        assert_says(&refusal, &[&format!("runs 'node drain {drained}'")])?;
        let state = lab.state()?;
        demand(state.standby_mode == [drained.clone()], format!("in standby mode: {:?}", state.standby_mode))?;
        bring_back(lab, primary, drained)?;
    }
    lab.assert_no_failures()
}

/// One drain is killed at each step and repeated, behind PgBouncer. Another is killed and called off.
pub(crate) fn is_killed(lab: &Lab) -> Verdict {
    let [old, other, here] = &lab.cast()?;
    under_pgbench(lab, &lab.pgbouncers(here, [""])?, || {
        let line = &format!("pgbaton node drain {old} --yes");
        kill_at(lab, here, line, "on record")?;
        refuses(lab, here, &format!("drain {other}"), &[&format!("{old} is being drained")])?;
        for words in ["asked Pacemaker", "taking", "waiting for load", "resources to stop"] {
            kill_at(lab, here, line, words)?;
        }
        lab.expect(here, line, &[0])?;
        assert_is_stopped(lab, old)?;
        kill_at(lab, here, &format!("pgbaton node return {old} --yes"), "ended the drain")?;
        bring_back(lab, here, old)?;

        let server = lab.server_of(old)?;
        kill_at(lab, here, line, "waiting for load")?;
        lab.expect(old, HEALTH, &[1])?;
        bring_back(lab, here, old)?;
        lab.expect(old, &format!("{HEALTH} && pgbaton status"), &[0])?;
        demand(lab.server_of(old)? == server, "a drain that was called off has stopped the server")
    })?;
    lab.assert_no_failures()
}

/// Each drain follows a return at once, and would be refused unless the node that has returned counts for commits.
pub(crate) fn with_strict_sync(lab: &Lab) -> Verdict {
    lab.use_sync(Rule::Any(1), &[("sync", "strict")])?;
    let ([primary, first, second], client) = (&lab.cast()?, lab.patient_client()?);
    for node in [first, second, primary] {
        drain(lab, first, node)?;
        client.wait_for_rows(20)?;
        bring_back(lab, first, node)?;
    }
    lab.use_sync(Rule::Any(2), &[("sync_standbys", "2")])?;
    for node in [first, second, primary] {
        refuses(lab, first, &format!("drain {node}"), &["with sync=strict"])?;
    }
    lab.finish(client)
}

/// All nodes have the same ICU, so the reports of two are edited.
pub(crate) fn ends_with_other_collations(lab: &Lab) -> Verdict {
    let [primary, node, other] = &lab.cast()?;
    lab.sql(primary, "create database sorted template template0 locale_provider icu icu_locale 'de' encoding utf8")?;
    lab.wait_until_all_caught_up()?;
    lab.expect(primary, "pgbaton reload", &[0])?;
    let report = |node| format!("attrd_updater -Q -n pgbaton_warnings-pgsql -N {node} | cut -d'\"' -f6");
    for node in [primary, node, other] {
        wait::until_true("a report", LIMIT, || Ok(lab.type_in(node, &report(node))?.stdout.contains("ICU")))?;
    }
    drain(lab, primary, node)?;
    for node in [primary, other] {
        let older = format!("$({} | sed -E \"s/(de':')[0-9]+/\\11/\")", report(node));
        lab.expect(node, &format!("attrd_updater -p -n pgbaton_warnings-pgsql -U \"{older}\""), &[0])?;
    }
    assert_says(&bring_back(lab, primary, node)?, &["warn the locale ICU de has the collation version"])?;
    assert_says(&drain(lab, primary, other)?, &["warn the locale ICU de has the collation version"])?;
    bring_back(lab, primary, other)?;
    lab.sql(primary, "drop database sorted")?;
    lab.expect(primary, "pgbaton reload", &[0])?;
    lab.wait_until_all_is_well(primary)
}

/// With a quorum device, the other node keeps quorum while the drained one is off.
pub(crate) fn one_of_two(lab: &Lab) -> Verdict {
    lab.use_sync(Rule::Any(1), &[("sync", "strict")])?;
    let [old, new] = &lab.cast()?;
    refuses(lab, new, &format!("drain {old}"), &["with sync=strict"])?;
    lab.use_sync(Rule::Any(1), &[("sync", "on")])?;
    let client = lab.patient_client()?;
    assert_says(&drain(lab, new, old)?, &["there is no failover", "fewer copies"])?;
    lab.stop_services(std::slice::from_ref(old))?;
    lab.power_off(old)?;
    client.wait_for_rows(50)?;
    assert_says(&lab.expect(new, &format!("pgbaton node return {old} --wait 2s --yes"), &[124])?, &["not in the"])?;
    assert_says(&lab.expect(new, "pgbaton status", &[1])?, &[&format!("{old} is drained")])?;
    lab.power_on(old)?;
    bring_back(lab, new, old)?;
    lab.expect(new, "pgbaton status", &[0])?;
    lab.finish(client)
}

/// Only the command's node has this version. The drained one has the primary.
pub(crate) fn a_released_node(lab: &Lab) -> Verdict {
    let [old, other, here] = &lab.cast()?;
    package::install(here, packages(lab)?.1)?;
    drain(lab, here, old)?;
    assert_is_stopped(lab, old)?;
    assert_says(&lab.expect(other, "pgbaton status", &[1])?, &[&format!("! {old} is")])?;
    bring_back(lab, here, old)?;
    lab.expect(other, "pgbaton status", &[0])?;
    lab.assert_no_failures()
}

/// The standby leader, and then the other site's primary.
pub(crate) fn at_both_sites(lab: &Lab) -> Verdict {
    let (active, standby) = Site::by_role(lab)?;
    let ([leader, follower], mut writers) = (standby.leader_and_follower()?, lab.writers_at_both_sites()?);
    drain(lab, follower, leader)?;
    demand(standby.leader_and_follower()? == [follower, leader], "the address has not moved")?;
    bring_back(lab, follower, leader)?;
    standby.wait_until_it_follows()?;

    let [primary, here] = active.leader_and_follower()?;
    drain(lab, here, primary)?;
    bring_back(lab, here, primary)?;
    active.assert_primary(here)?;
    standby.wait_until_it_follows()?;
    writers.assert_nothing_lost(&active)
}
