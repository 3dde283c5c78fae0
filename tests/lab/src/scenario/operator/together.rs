//! Commands in a row and at once, and commands on a cluster that is slow.

use std::thread;
use std::time::{Duration, Instant};

use crate::error::{Result, unexpected};
use crate::harness::Lab;
use crate::harness::conditions::Condition;
use crate::harness::operator::{assert_says, with_tool};
use crate::harness::sites::demand;
use crate::harness::sync::Rule;
use crate::scenario::Verdict;
use crate::wait;

const LIMIT: Duration = Duration::from_secs(60);
/// Three monitors of a standby, and half of `wal_sender_timeout`.
const BEFORE_TIMEOUT: Duration = Duration::from_secs(30);
const ONE_AT_A_TIME: &str = "only one command runs at a time";
const CONFIRMING: &str = "select count(*) from pg_stat_replication join pg_replication_slots on active_pid = pid \
    where sync_state = 'quorum'";

/// A standby that reached the demoted primary through the slow address would leave its slot in use there.
pub(crate) fn switchover_and_back(lab: &Lab) -> Verdict {
    lab.use_sync(Rule::Any(1), &[("sync", "on")])?;
    lab.wait_for_slots()?;
    let [first, second, here] = lab.cast()?;
    let _slow = lab.slow_address("stop", Duration::from_secs(2))?;
    let client = lab.patient_client()?;
    // The log also has the lines of earlier scenarios.
    let refusals = || lab.server_log(&first).map(|log| log.matches("is active for PID").count());
    let before = refusals()?;
    for to in [&second, &first] {
        lab.expect(&here, &format!("pgbaton switchover --to {to} --yes"), &[0])?;
        demand(lab.sql(to, CONFIRMING)? == "2", format!("the command has ended before both standbys of {to} count"))?;
    }
    let refused = refusals()? - before;
    demand(refused == 0, format!("{first} has refused a standby its slot {refused} times"))?;
    let senders = "select count(*) from pg_stat_replication where application_name <> 'pgbaton'";
    wait::until_true("the end of the former primary's WAL senders", BEFORE_TIMEOUT, || {
        Ok(lab.sql(&second, senders)? == "0")
    })?;
    lab.finish(client)?;
    lab.assert_no_failures()
}

/// Each drill alone is safe. Together they would leave the primary without quorum.
pub(crate) fn two_drills(lab: &Lab) -> Verdict {
    let [primary, one, other] = lab.cast()?;
    let (boots, server) = (lab.boots(), lab.server_of(&primary)?);
    // Each drill is typed on the other's target, whose terminal has to live until the refusal is printed. The lab's
    // devices would cut its power sooner than a busy node can tell that the first command is alive.
    delay_fencing(lab, [&one, &other], &["--set-parameter", "pcmk_delay_base", "--parameter-value", "10s"])?;
    lab.wait_until_all_is_well(&primary)?;
    let drill = |console: &str, node: &str| lab.type_in(console, &format!("pgbaton drill {node} --yes"));
    let (first, second) = thread::scope(|scope| {
        let first = scope.spawn(|| drill(&other, &one));
        let second = drill(&one, &other);
        (first.join().unwrap_or_else(|_| unexpected("a drill has panicked")), second)
    });
    let (first, second) = (first?, second?);
    let (victim, console, refusal) = match (first.code, second.code) {
        (0, 107) => (&one, &other, second.stderr),
        (107, 0) => (&other, &one, first.stderr),
        _ => return unexpected(format!("one drill was to be refused:\n{first:?}\n{second:?}")),
    };
    assert_says(&refusal, &[&format!("root@{console} runs 'drill {victim}' since"), ONE_AT_A_TIME])?;
    lab.expect_drill(victim);
    lab.assert_only_fenced(victim, &boots)?;
    demand(lab.server_of(&primary)? == server, "the primary was restarted")?;
    delay_fencing(lab, [&one, &other], &["--delete-parameter", "pcmk_delay_base"])
}

fn delay_fencing(lab: &Lab, nodes: [&str; 2], change: &[&str]) -> Verdict {
    for node in nodes {
        lab.run_somewhere(&[&["crm_resource", "-r", &format!("fence_{node}")], change].concat())?;
    }
    lab.wait_until_idle()
}

/// A drain with a long query waits, and holds the turn meanwhile.
fn begin_long_command(lab: &Lab, console: &str, node: &str) -> Result<()> {
    lab.expect(
        node,
        "setsid runuser -u postgres -- psql -Xc 'select pg_sleep(300)' >/dev/null 2>&1 </dev/null &",
        &[0],
    )?;
    let drain = format!("pgbaton node drain {node} --grace 200s --yes");
    lab.expect(console, &format!("setsid {drain} >/run/said 2>&1 </dev/null & echo $! >/run/holder"), &[0])?;
    await_words(lab, console, "waiting for load balancers")
}

fn await_words(lab: &Lab, console: &str, words: &str) -> Result<()> {
    wait::until_true(words, LIMIT, || {
        Ok(assert_says(&lab.expect(console, "cat /run/said", &[0]).unwrap_or_default(), &[words]).is_ok())
    })
}

pub(crate) fn turn_of_a_killed_command(lab: &Lab) -> Verdict {
    let [primary, one, other] = lab.cast()?;
    let (give_back, reload) = (format!("pgbaton node return {other} --yes"), format!("pgbaton reload {one}"));
    begin_long_command(lab, &one, &other)?;
    for console in [&one, &primary] {
        assert_says(&lab.expect(console, &reload, &[107])?, &[&format!("root@{one} runs 'node drain {other}'")])?;
    }
    lab.expect(&primary, "pgbaton restart --cancel", &[0])?;

    lab.expect(&one, "kill -STOP $(cat /run/holder)", &[0])?;
    assert_says(&lab.expect(&primary, &reload, &[0])?, &["unless it was killed"])?;
    lab.expect(&one, "kill -CONT $(cat /run/holder)", &[0])?;
    await_words(lab, &one, "another command has begun while this one was suspended")?;
    await_words(lab, &one, "now:")?;
    demand(lab.state()?.standby_mode.is_empty(), "the drain has gone on without the turn")?;

    begin_long_command(lab, &one, &other)?;
    lab.expect(&one, "kill -KILL $(cat /run/holder)", &[0])?;
    let began = Instant::now();
    lab.expect(&primary, &give_back, &[0])?;
    lab.remark(format!("the next command took {} s", began.elapsed().as_secs()));
    demand(
        !lab.expect(&other, &reload, &[0])?.contains("unless it was killed"),
        "a killed command is waited for twice",
    )?;
    lab.sql(&other, "select pg_terminate_backend(pid) from pg_stat_activity where query like 'select pg_sleep%'")?;
    lab.assert_no_failures()
}

/// While Pacemaker starts, its CIB answers first. That second is too short to hit, so a tool of the same name refuses.
pub(crate) fn turn_without_the_attribute_daemon(lab: &Lab) -> Verdict {
    const REFUSING: &str = r#"#!/bin/sh
        case "$*" in *pgbaton_turn*) echo >>/run/early/calls ;; *) exec /usr/sbin/attrd_updater "$@" ;; esac
        [ $(wc -l </run/early/calls) -le $(cat /run/early/refusals) ] || exec /usr/sbin/attrd_updater "$@"
        echo "attrd_updater: Could not connect to attrd: Connection refused" >&2; exit 102"#;
    let node = lab.a_standby()?;
    let install = format!("mkdir -p /run/early && install /dev/stdin /root/attrd_updater <<'END'\n{REFUSING}\nEND");
    lab.run(&node, &["bash", "-c", &install])?;
    let reload = |refusals: u32, code| {
        let prepare = format!("echo {refusals} >/run/early/refusals; : >/run/early/calls");
        lab.expect(&node, &format!("{prepare}; {} pgbaton reload {node}", with_tool("/root/attrd_updater")), &[code])
    };
    assert_says(&reload(3, 0)?, &[&format!("{node}: reloaded")])?;
    assert_says(&reload(1000, 112)?, &["Could not connect to attrd"])
}

pub(crate) fn turn_during_a_question(lab: &Lab) -> Verdict {
    let [primary, one, other] = lab.cast()?;
    let server = lab.server_of(&other)?;
    let ask = format!(
        "rm -f /run/answer; (until test -e /run/answer; do sleep 0.1; done; echo yes) | \
         setsid script -qfec 'pgbaton restart {other}' /dev/null >/run/said 2>&1 &"
    );
    let ask = format!("({ask}) </dev/null >/dev/null 2>&1");
    lab.expect(&one, &ask, &[0])?;
    await_words(lab, &one, "Type yes")?;
    lab.expect(&primary, &format!("pgbaton reload {one}"), &[0])?;
    lab.expect(&one, "touch /run/answer", &[0])?;
    await_words(lab, &one, "another command has run while this one waited")?;
    demand(lab.server_of(&other)? == server, "the server was restarted on outdated checks")?;

    lab.expect(&one, &ask, &[0])?;
    await_words(lab, &one, "Type yes")?;
    lab.expect(&one, "touch /run/answer", &[0])?;
    await_words(lab, &one, &format!("{other} is back"))?;
    await_words(lab, &one, "now:")
}

pub(crate) fn failover_during_a_command(lab: &Lab) -> Verdict {
    let [primary, one, other] = lab.cast()?;
    begin_long_command(lab, &primary, &other)?;
    lab.power_off(&primary)?;
    lab.wait_for_another_primary(&primary)?;
    lab.wait_for_full_strength()?;
    let said = lab.expect(&one, &format!("pgbaton node return {other} --yes"), &[0])?;
    demand(!said.contains("unless it was killed"), "the turn has outlasted its node")?;
    lab.sql(&other, "select pg_terminate_backend(pid) from pg_stat_activity where query like 'select pg_sleep%'")
        .map(drop)
}

/// The standby gives its connection up after ten seconds, and the primary would keep its end for sixty.
pub(crate) fn slot_after_a_cut(lab: &Lab) -> Verdict {
    lab.wait_for_slots()?;
    let [primary, standby, _] = lab.cast()?;
    let (client, mark) = (lab.writing_client()?, lab.mark_logs()?);
    lab.leak(&standby, "to-servers")?;
    lab.wait_until_logged(&mark, "acknowledges no packets")?;
    lab.stop_leak(&standby, "to-servers")?;
    lab.wait_until_streaming(&standby, LIMIT)?;
    client.stop()?.assert_nothing_lost()?;
    demand(!lab.server_log(&primary)?.contains("is active for PID"), "the standby was refused its slot")
}

pub(crate) fn slow_address(lab: &Lab) -> Verdict {
    let [_, new, here] = lab.cast()?;
    let _slow = lab.slow_address("start", Duration::from_secs(12))?;
    let said = lab.expect(&here, &format!("pgbaton switchover --to {new} --yes"), &[0])?;
    let flat = said.split_whitespace().collect::<Vec<_>>().join(" ");
    let seconds = flat.split_once("no primary for ").and_then(|(_, rest)| rest.split(' ').next()?.parse::<f64>().ok());
    demand(seconds >= Some(12.0), format!("the address is left out of the outage:\n{said}"))?;
    wait::until_true("that time in the history", LIMIT, || {
        Ok(lab.json(&here, "history")?["promotions"][0]["without_primary_ms"].as_u64() >= Some(12_000))
    })
}

pub(crate) fn slow_resolver(lab: &Lab) -> Verdict {
    let [primary, here, _] = lab.cast()?;
    lab.wait_until_all_is_well(&here)?;
    // Without time to query the servers, `status` shows what the agents have published, which lags by a monitor.
    let published = format!("{} status", lab.as_haclient(&here)?);
    wait::until_true("published states without issues", LIMIT, || lab.expect(&here, &published, &[0]).map(|_| true))?;
    let _slow = lab.impose(Condition::SlowResolver, &here)?;
    // On an idle machine the lookups just fit into the default timeout. Either way nobody is blamed.
    lab.expect(&here, "pgbaton status", &[0])?;
    let hurried = lab.expect(&here, "pgbaton --timeout 1 status", &[0])?;
    assert_says(&hurried, &[&format!("{primary} is promoted,"), "name resolver"])?;
    assert_says(&lab.expect(&here, "pgbaton --timeout 10 status", &[0])?, &[&format!("{primary} takes writes")])
}
