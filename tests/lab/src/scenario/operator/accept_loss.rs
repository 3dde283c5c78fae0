//! Each refusal of the election ends by `pgbaton accept-loss`, and what that has announced as lost is what is lost.

use std::time::{Duration, UNIX_EPOCH};

use serde_json::Value;

use crate::error::{Result, unexpected};
use crate::harness::operator::assert_says;
use crate::harness::sites::demand;
use crate::harness::sync::Rule;
use crate::harness::{Client, Lab};
use crate::scenario::Verdict;
use crate::wait::{self, Seen};

const LIMIT: Duration = Duration::from_secs(180);
const ON: (&str, &str) = ("sync", "on");
const STRICT: (&str, &str) = ("sync", "strict");
const ROWS: usize = 50;

/// The plan, once it overrules these refusals.
fn await_plan(lab: &Lab, console: &str, node: &str, refusals: &[&str]) -> Result<Value> {
    wait::until("a loss to accept", LIMIT, || {
        let plan = lab.json(console, &format!("accept-loss {node} --dry-run"))?;
        Ok(match assert_says(&plan["refusals"].to_string(), refusals) {
            Ok(()) => Seen::Yes(plan),
            Err(_) => Seen::NotYet(plan.to_string()),
        })
    })
}

/// Types the command at a terminal, and compares the database with the announcement. Returns the number of lost rows.
pub(crate) fn accept(lab: &Lab, client: Client, (console, node): (&str, &str), refusals: &[&str]) -> Result<usize> {
    let plan = await_plan(lab, console, node, refusals)?;
    let promoted = plan["primary"].as_str().unwrap_or_default();
    let history = client.look(|history| (history.client, history.began, history.acks.clone()));
    let line = format!("{} --reason fire", format!("pgbaton accept-loss {node}").trim_end());
    assert_says(&lab.type_and_answer(console, &line, "yes")?.stdout, &["not confirmed"])?;
    demand(lab.state()?.promoted.is_empty(), "a node is promoted without consent")?;

    let said = lab.type_and_answer(console, &line, promoted)?;
    demand(said.code == 0, format!("{said:#?}"))?;
    assert_says(&said.stdout, &[&format!("promoted {promoted},"), &format!("clients can write on {promoted}")])?;
    lab.insert_rows(promoted, 1)?;

    let (id, began, acks) = history;
    let rows = lab.numbers_on(promoted, id)?;
    let lost = acks.iter().filter(|ack| !rows.contains(&ack.n)).count();
    demand(lost == 0 || plan["may_lose_acknowledged"] == true, format!("{lost} rows are lost after {plan}"))?;
    if let Some(time) = plan["last_commit_at"].as_str() {
        let micros = lab.sql(promoted, &format!("select (extract(epoch from timestamptz '{time}') * 1e6)::bigint"))?;
        let last = UNIX_EPOCH + Duration::from_micros(micros.parse().unwrap_or_default());
        let is_wrong = |n, begin, ack| if rows.contains(&n) { began + begin > last } else { began + ack < last };
        if let Some(ack) = acks.iter().find(|it| is_wrong(it.n, it.begin, it.ack)) {
            return unexpected(format!("{ack:?} of a client that began at {began:?} contradicts {plan}"));
        }
    }
    let history = wait::until("the promotion in the history", LIMIT, || {
        let history = lab.json(console, "history")?;
        let is_entered = history["promotions"][0]["since"].as_str() >= history["overruled"][0]["at"].as_str();
        Ok(if is_entered { Seen::Yes(history) } else { Seen::NotYet(history.to_string()) })
    })?;
    // A lost primary may have sent only the beginning of its last record.
    let (end, fork) = (plan["end_of_wal"].as_str(), history["promotions"][0]["fork"].as_str());
    let near =
        format!("select pg_lsn '{}' - '{}' between 0 and 8192", end.unwrap_or_default(), fork.unwrap_or_default());
    demand(lab.sql(promoted, &near)? == "t", format!("{history} contradicts {plan}"))?;
    let entry = [&format!("root@{console} ran accept-loss: fire")[..], &format!("{promoted} goes on from")];
    assert_says(&lab.expect(console, "pgbaton history", &[0])?, &entry)?;
    assert_says(&lab.expect(console, "pgbaton accept-loss --yes", &[0])?, &["nothing to give up"])?;
    lab.remark(format!("{lost} rows given up, last commit {}", plan["last_commit_at"]));
    client.stop()?.assert_no_two_writers().map(|()| lost)
}

fn lose_for_good(lab: &Lab, node: &str) -> Verdict {
    lab.stays_off_after_fencing(node)?;
    lab.power_off(node)
}

/// The primary writes rows that no standby gets.
fn write_alone(lab: &Lab, standbys: [&String; 2]) -> Result<Client> {
    let client = lab.writing_client()?;
    for standby in standbys {
        client.wait_for_rows(ROWS)?;
        lab.stop_receiving(standby)?;
    }
    client.wait_for_rows(ROWS)?;
    Ok(client)
}

fn await_disqualification(lab: &Lab, nodes: &[&String]) -> Verdict {
    let is_there =
        |node: &&String| lab.run_somewhere(&["crm_attribute", "-N", node, "-n", "pgbaton-pgsql-lacks", "-G"]).is_ok();
    wait::until_true("the disqualification", LIMIT, || Ok(nodes.iter().all(is_there)))
}

fn receive_again(lab: &Lab, standbys: [&String; 2]) -> Verdict {
    standbys.iter().try_for_each(|standby| lab.receive_again(standby))
}

/// As the command's warning advises.
fn let_commits_go_on_alone(lab: &Lab) -> Verdict {
    lab.run_somewhere(&["crm_resource", "-r", "pgsql", "-p", "sync", "-v", "on"]).map(drop)
}

fn expect_loss(lost: usize) -> Verdict {
    demand(lost > 0, "no row is lost, so the promotion was refused for nothing")
}

/// Under `sync=on` the primary goes on alone, so two refusals stand. Its fencing takes a while.
pub(crate) fn of_a_primary_that_was_alone(lab: &Lab) -> Verdict {
    let [old, behind, ahead] = &lab.cast()?;
    lab.use_sync(Rule::Any(1), &[("sync_timeout", "6"), ON])?;
    let client = write_alone(lab, [behind, ahead])?;
    await_disqualification(lab, &[behind, ahead])?;
    let device = ["crm_resource", "-r", &format!("fence_{old}")];
    lab.change(&[&device[..], &["-p", "pcmk_delay_base", "-v", "10s"]].concat())?;
    lose_for_good(lab, old)?;
    receive_again(lab, [behind, ahead])?;
    wait::until_true("the refusal before the fencing", LIMIT, || {
        Ok(lab.expect(behind, "pgbaton accept-loss --yes", &[107])?.contains("until it is fenced [node-unclean]"))
    })?;

    let refusals = ["it lacks what was written after", "has all acknowledged commits"];
    let plan = await_plan(lab, behind, "", &refusals)?;
    demand(plan["primary"] == **ahead && plan["last_commit_at"].is_string(), plan.to_string())?;
    let shown = lab.expect(behind, "pgbaton accept-loss --dry-run", &[0])?;
    let way = format!("Without a loss: repair and start the instance on {old}");
    demand(shown.starts_with(&way), &shown)?;
    assert_says(&shown, &["MAY BE LOST", &format!("whatever only {old} has")])?;
    assert_says(&lab.expect(behind, "pgbaton status", &[1])?, &["pgbaton accept-loss", "[no-primary]"])?;
    // With minus infinity no node is picked, so only the standby's next monitor logs the refusal.
    wait::until_true("the cure in the log", LIMIT, || {
        Ok(lab.syslog(ahead)?.contains("with: pgbaton -r pgsql accept-loss"))
    })?;
    lab.expect(behind, "pgbaton accept-loss", &[64])?;
    expect_loss(accept(lab, client, (behind, ""), &refusals)?)?;

    lab.boots_after_fencing(old)?;
    lab.power_on(old)?;
    lab.wait_for_full_strength_within(LIMIT)?;
    lab.change(&[&device[..], &["--delete-parameter", "pcmk_delay_base"]].concat())
}

pub(crate) fn of_a_stopped_node(lab: &Lab) -> Verdict {
    lab.make_srv1_the_primary()?;
    let [old, one, other] = &lab.cast()?;
    let client = write_alone(lab, [one, other])?;
    lab.standby_mode(old, true)?;
    let plan = await_plan(lab, one, "", &["was stopped with WAL up to"])?;
    demand(plan["given_up"][0]["node"] == **old && plan["given_up"][0]["bytes"].as_u64() > Some(0), plan.to_string())?;
    receive_again(lab, [one, other])?;
    expect_loss(accept(lab, client, (old, ""), &["was stopped with WAL up to"])?)
}

/// The stopped standby has more than was acknowledged, and the one that is left has all acknowledged commits.
pub(crate) fn without_a_synchronous_commit(lab: &Lab) -> Verdict {
    let [old, one, other] = &lab.cast()?;
    lab.use_sync(Rule::Any(2), &[("sync_standbys", "2"), STRICT])?;
    let client = lab.patient_client()?;
    client.wait_for_rows(ROWS)?;
    lab.stop_receiving(one)?;
    lab.sql(old, "set synchronous_commit = local; select pg_logical_emit_message(true, 'lab', '')")?;
    lab.stop_standby(other)?;
    lose_for_good(lab, old)?;
    let plan = await_plan(lab, one, "", &["was stopped with WAL up to"])?;
    demand(plan["may_lose_acknowledged"] == false, plan.to_string())?;
    assert_says(&plan["warnings"].to_string(), &["commits will wait for another standby"])?;
    let_commits_go_on_alone(lab)?;
    accept(lab, client, (one, ""), &["was stopped with WAL up to"]).map(drop)
}

/// It starts again, but too few of the record's nodes can vouch for it.
pub(crate) fn after_a_crash_without_standbys(lab: &Lab) -> Verdict {
    let [old, one, other] = &lab.cast()?;
    lab.use_sync(Rule::Any(1), &[STRICT])?;
    let client = lab.patient_client()?;
    client.wait_for_rows(ROWS)?;
    // Pacemaker learns of all three at once. Otherwise the primary would take the standbys out of the record.
    lab.set_property("maintenance-mode", "true")?;
    lab.wait_until_idle()?;
    lab.signal_server(old, "KILL")?;
    lab.standby_mode(one, true)?;
    lab.standby_mode(other, true)?;
    lab.set_property("maintenance-mode", "false")?;
    await_plan(lab, old, "", &["acknowledged commits"])?;
    let_commits_go_on_alone(lab)?;
    let lost = accept(lab, client, (old, ""), &["acknowledged commits"])?;
    demand(lost == 0, format!("{lost} rows are lost"))
}

/// Two of three nodes are lost, and the last is given quorum by hand.
pub(crate) fn in_a_minority(lab: &Lab) -> Verdict {
    let [old, ahead, last] = &lab.cast()?;
    let client = lab.writing_client()?;
    client.wait_for_rows(ROWS)?;
    lab.stop_receiving(last)?;
    client.wait_for_rows(ROWS)?;
    lose_for_good(lab, old)?;
    lose_for_good(lab, ahead)?;
    wait::until_true("the stop for lack of quorum", LIMIT, || {
        let state = lab.state_seen_by(last)?;
        Ok(!state.quorum && !state.unpromoted.contains(last))
    })?;
    lab.run(last, &["corosync-quorumtool", "-e", "1"])?;
    expect_loss(accept(lab, client, (last, ""), &["half of the nodes"])?)
}

/// The standbys are stopped by hand, and the primary writes on unmonitored until its node is lost.
pub(crate) fn after_maintenance(lab: &Lab) -> Verdict {
    let [old, one, other] = &lab.cast()?;
    let client = lab.writing_client()?;
    client.wait_for_rows(ROWS)?;
    lab.set_property("maintenance-mode", "true")?;
    lab.wait_until_idle()?;
    for standby in [one, other] {
        lab.signal_postmaster(standby, "INT")?;
        wait::until_true("the shutdown", LIMIT, || Ok(lab.type_in(standby, "pgrep -x postgres")?.code == 1))?;
        lab.run(standby, &["crm_resource", "--refresh", "-r", "pgsql", "-N", standby])?;
    }
    await_disqualification(lab, &[one, other])?;
    client.wait_for_rows(ROWS)?;
    lose_for_good(lab, old)?;
    lab.wait_until("the loss of the node", LIMIT, |state| !state.online.contains(old))?;
    assert_says(&lab.expect(one, "pgbaton accept-loss --yes", &[107])?, &["until it is fenced"])?;
    lab.set_property("maintenance-mode", "false")?;
    expect_loss(accept(lab, client, (one, ""), &["a period without monitors"])?)
}

/// It cannot be started again.
pub(crate) fn of_a_crashed_primary(lab: &Lab) -> Verdict {
    let [old, one, other] = &lab.cast()?;
    let client = write_alone(lab, [one, other])?;
    lab.configure(old, "max_connections = 'many'")?;
    lab.signal_server(old, "KILL")?;
    lab.wait_for_failure("start", old)?;
    receive_again(lab, [one, other])?;
    expect_loss(accept(lab, client, (one, ""), &["was stopped with WAL up to"])?)
}

/// The only node that is left has missed a switchover.
pub(crate) fn of_a_timeline(lab: &Lab) -> Verdict {
    let [first, second, away] = &lab.cast()?;
    let client = lab.writing_client()?;
    client.wait_for_rows(ROWS)?;
    lab.stop_standby(away)?;
    lab.switch_over_to(second)?;
    client.wait_for_rows(ROWS)?;
    lab.stop_standby(first)?;
    let lost_timeline = lab.timeline(second)?;
    lose_for_good(lab, second)?;
    lab.wait_until("the fencing", LIMIT, |state| state.promoted.is_empty())?;
    lab.standby_mode(away, false)?;
    expect_loss(accept(lab, client, (away, ""), &["was the primary on timeline"])?)?;
    demand(lab.timeline(away)? > lost_timeline, "the lost primary's timeline ID is used again")
}

/// Somebody has lost patience. The second standby has more WAL. Also returns the client of the rows written since.
fn promote_by_hand(lab: &Lab, old: &str, standbys: [&String; 2], by_hand: &str) -> Result<(Client, i32)> {
    let client = write_alone(lab, standbys)?;
    await_disqualification(lab, &standbys)?;
    lose_for_good(lab, old)?;
    await_plan(lab, standbys[1], "", &["it lacks what was written after"])?;
    lab.expect_failure("monitor", by_hand);
    lab.sql(by_hand, "select pg_promote()")?;
    let own = lab.insert_rows(by_hand, ROWS)?;
    receive_again(lab, standbys)?;
    await_plan(lab, standbys[1], by_hand, &["that no promotion by Pacemaker made"])?;
    Ok((client, own))
}

/// The node with the most WAL was promoted by hand, and its side is given up.
pub(crate) fn of_a_promotion_by_hand(lab: &Lab) -> Verdict {
    let [old, other, by_hand] = &lab.cast()?;
    let (client, own) = promote_by_hand(lab, old, [other, by_hand], by_hand)?;
    expect_loss(accept(lab, client, (other, ""), &["it lacks what was written after"])?)?;
    demand(lab.numbers_on(other, own)?.is_empty(), "the rows that were written by hand are there")?;
    lab.wait_for_failure("start", by_hand)?;
    assert_says(&lab.expect(other, "pgbaton status", &[1])?, &[&format!("pgbaton reinit {by_hand}")])?;
    lab.expect(other, &format!("pgbaton reinit {by_hand} --yes"), &[0]).map(drop)
}

/// The rows written since then are to stay.
pub(crate) fn after_a_promotion_by_hand(lab: &Lab) -> Verdict {
    let [old, by_hand, other] = &lab.cast()?;
    let (client, own) = promote_by_hand(lab, old, [by_hand, other], by_hand)?;
    let usual = lab.expect(other, "pgbaton accept-loss --dry-run", &[0])?;
    assert_says(
        &usual,
        &[&format!("promoted {other},"), &format!("to keep that instead: pgbaton accept-loss {by_hand}")],
    )?;

    lab.expect(other, &format!("pgbaton accept-loss {by_hand} --yes"), &[0])?;
    lab.assert_primary(by_hand)?;
    demand(lab.numbers_on(by_hand, own)?.len() == ROWS, "the rows that were written by hand are lost")?;
    client.stop()?.assert_no_two_writers()
}

/// The standby that has most lacks a segment that it has yet to replay.
pub(crate) fn of_wal_that_cannot_be_read(lab: &Lab) -> Verdict {
    let [old, behind, damaged] = &lab.cast()?;
    let client = lab.writing_client()?;
    client.wait_for_rows(ROWS)?;
    lab.stop_receiving(behind)?;
    client.wait_for_rows(ROWS)?;
    lab.sql(damaged, "select pg_wal_replay_pause()")?;
    let next = "select pg_logical_emit_message(true, 'lab', ''), pg_switch_wal()";
    lab.sql(old, next)?;
    client.wait_for_rows(ROWS)?;
    let segment = lab.current_segment(old)?;
    lab.sql(old, next)?;
    client.wait_for_rows(ROWS)?;
    lab.run(damaged, &["rm", &format!("{}/pg_wal/{segment}", lab.plan.pgdata().display())])?;
    lab.declare_wreck("a standby lacks a segment that only the lost primary had");
    lose_for_good(lab, old)?;
    expect_loss(accept(lab, client, (behind, ""), &["cannot report where it ends"])?)?;
    let has_no_ban = "! cibadmin --query --scope constraints | grep for-loss";
    lab.expect(behind, has_no_ban, &[0])?;

    // As a command leaves it whose connection drops before the promotion.
    let ban =
        format!("pcs constraint location add cli-ban-pgsql-clone-for-loss-on-{old} pgsql-clone {old} -- -INFINITY");
    lab.expect(behind, &format!("{ban} 2>/dev/null && pgbaton accept-loss --yes"), &[0])?;
    lab.expect(behind, has_no_ban, &[0]).map(drop)
}

/// Both records are of no use, and nothing is lost after all.
pub(crate) fn of_records_that_cannot_be_read(lab: &Lab) -> Verdict {
    let [old, one, _] = &lab.cast()?;
    lab.use_sync(Rule::Any(1), &[ON])?;
    let client = lab.patient_client()?;
    client.wait_for_rows(ROWS)?;
    // Suspended first: a primary that reads the record in between mends it.
    lab.signal_server(old, "STOP")?;
    lab.write_sync_record("damaged")?;
    lab.expect(one, "crm_attribute -t crm_config -s pgbaton-pgsql -n pgbaton-pgsql-announced -v 'v2 9'", &[0])?;
    lose_for_good(lab, old)?;
    let lost = accept(lab, client, (one, ""), &["written by a newer pgbaton", "synchronous commits cannot be read"])?;
    demand(lost == 0, format!("{lost} rows are lost"))
}

/// Of two nodes, the one that was away boots alone, with the vote of the quorum device.
pub(crate) fn after_booting_alone(lab: &Lab) -> Verdict {
    let [old, standby] = &lab.cast()?;
    let client = lab.writing_client()?;
    client.wait_for_rows(ROWS)?;
    lab.wait_until_idle()?;
    lab.flush_disks();
    lose_for_good(lab, standby)?;
    client.wait_for_rows(ROWS)?;
    lose_for_good(lab, old)?;
    lab.boots_after_fencing(standby)?;
    lab.power_on(standby)?;
    wait::until_true("Pacemaker", LIMIT, || Ok(lab.state_seen_by(standby).is_ok()))?;
    let plan = await_plan(lab, standby, "", &["started while half"])?;
    assert_says(&plan["warnings"].to_string(), &[&format!("start {old} only while {standby} is running")])?;
    expect_loss(accept(lab, client, (standby, ""), &["started while half"])?)
}

/// Both nodes lose power at once. The primary cannot know that the other has not replaced it.
pub(crate) fn after_the_primary_boots_alone(lab: &Lab) -> Verdict {
    let [old, standby] = &lab.cast()?;
    let client = lab.writing_client()?;
    client.wait_for_rows(ROWS)?;
    lab.wait_until_idle()?;
    lab.flush_disks();
    lose_for_good(lab, standby)?;
    lab.power_off(old)?;
    lab.power_on(old)?;
    wait::until_true("Pacemaker", LIMIT, || Ok(lab.state_seen_by(old).is_ok()))?;
    let lost = accept(lab, client, (old, ""), &["came back alone"])?;
    demand(lost == 0, format!("{lost} rows are lost"))
}
