//! The primary is lost. Whoever is promoted has all that was acknowledged, or nobody is.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::{
    ANY_ONE, ON, SHORT_BOUND, SHORT_TIMEOUT, STRICT, assert_record_written, bring_back, lose_for_now, wait_for_refusal,
};
use crate::error::{Result, unexpected};
use crate::harness::client::Ticket;
use crate::harness::sync::Rule;
use crate::harness::{Client, Lab, Mark};
use crate::scenario::Verdict;
use crate::wait::{self, Seen};

const FAILOVER_LIMIT: Duration = Duration::from_secs(60);
/// What a promotion writes without `sync`, too: the last primary with the ledger, and its timeline ahead of time.
const OF_ANY_PROMOTION: [&str; 3] = ["pgbaton-pgsql-record", "pgbaton-pgsql-ledger", "pgbaton-pgsql-announced"];
/// Many times what a promotion takes that waits for nobody.
const AT_THE_GATE: Duration = Duration::from_secs(3);
const CANCELLED: i64 = 3;
/// $1 is a statement, for which nobody waits but psql.
const IN_BACKGROUND: &str =
    "PGAPPNAME=impatient setsid runuser -u postgres -- psql -XAtqc \"$1\" >/dev/null 2>&1 </dev/null &";
const IMPATIENT: &str = "from pg_stat_activity where application_name = 'impatient' and wait_event = 'SyncRep'";
const WAITS_LIMIT: Duration = Duration::from_secs(15);

/// The record is as true of the new primary as of the old one.
pub(crate) fn failover_without_cib_write(lab: &Lab) -> Verdict {
    let [old, others @ ..]: &[String; 3] = &lab.cast()?;
    lab.use_sync(ANY_ONE, &[ON])?;
    let (client, before) = (lab.patient_client()?, lab.cib()?);

    lose_for_now(lab, &[old])?;

    let mut last = before.clone();
    wait::until("a row acknowledged by a new primary", FAILOVER_LIMIT, || {
        // In this order, what is kept was read before the row.
        let cib = lab.cib()?;
        if client.look(|history| history.acks.last().is_some_and(|ack| ack.node != *old)) {
            return Ok(Seen::Yes(()));
        }
        last = cib;
        Ok(Seen::NotYet(format!("the record is {:?}", last.sync_text())))
    })?;
    let (writes, entries) = (last.epoch.saturating_sub(before.epoch), last.changed_since(&before));
    lab.remark(format!("{writes} writes of the CIB seen before the first row, of {entries:?}"));
    if entries.iter().any(|name| !OF_ANY_PROMOTION.contains(&name.as_str())) {
        return unexpected(format!(
            "before the first row {entries:?} changed; the record became {:?}",
            last.sync_text()
        ));
    }
    lab.wait_for_sync(ANY_ONE, others)?;
    lab.finish(client)?;
    lab.assert_no_failures()
}

/// The standbys run, have quorum, and were away for too short a time to be disqualified: only the record refuses them.
pub(crate) fn degraded_primary_lost(lab: &Lab) -> Verdict {
    let [old, standbys @ ..]: &[String; 3] = &lab.cast()?;
    lab.use_sync(ANY_ONE, &[SHORT_TIMEOUT, ON])?;
    let (client, mark) = (lab.patient_client()?, lab.mark_logs()?);
    let from = client.acknowledged();
    standbys.iter().try_for_each(|standby| lab.stop_receiving(standby))?;
    lab.assert_commits_below(&client, from, "without senders", SHORT_BOUND)?;
    lab.wait_for_sync(Rule::Alone, &[old])?;
    lab.wait_until_logged(&mark, &format!("commits are acknowledged by {old} alone"))?;

    lose_for_now(lab, &[old])?;
    standbys.iter().try_for_each(|standby| lab.receive_again(standby))?;

    wait_for_refusal(lab, &mark, &format!("only {old} has all acknowledged commits"))?;
    bring_back(lab, old)?;
    lab.wait_for_primary()?;
    lab.finish(client)?;
    lab.assert_no_failures()
}

/// The stopped primary has WAL that no standby has. None of it was acknowledged, so the others go on without it.
pub(crate) fn stopped_while_commits_wait(lab: &Lab) -> Verdict {
    let [old, standbys @ ..]: &[String; 3] = &lab.cast()?;
    let (client, mark) = make_commits_wait(lab, standbys)?;

    lab.standby_mode(old, true)?;

    lab.wait_until_logged(&mark, &format!("{old} was stopped with more WAL"))?;
    standbys.iter().try_for_each(|standby| lab.receive_again(standby))?;
    lab.wait_for_another_primary(old)?;
    lab.standby_mode(old, false)?;
    lab.wait_for_full_strength()?;
    lab.finish(client)?;
    lab.assert_no_failures()
}

/// The standbys are disqualified, yet lack nothing that was acknowledged: commits have waited for them.
pub(crate) fn lost_long_after_its_standbys(lab: &Lab) -> Verdict {
    let [old, standbys @ ..]: &[String; 3] = &lab.cast()?;
    let (client, mark) = make_commits_wait(lab, standbys)?;
    for standby in standbys {
        lab.wait_until_logged(&mark, &format!("{standby} is not to be promoted"))?;
    }

    lose_for_now(lab, &[old])?;

    lab.wait_until_logged(&mark, "and so on a node that takes part")?;
    standbys.iter().try_for_each(|standby| lab.receive_again(standby))?;
    lab.wait_for_another_primary(old)?;
    bring_back(lab, old)?;
    lab.wait_for_full_strength()?;
    lab.finish(client)?;
    lab.assert_no_failures()
}

/// Cuts the standbys off under `sync=strict`, while a client writes.
fn make_commits_wait(lab: &Lab, standbys: &[String]) -> Result<(Client, Mark)> {
    lab.keep_much_wal()?;
    lab.use_sync(ANY_ONE, &[STRICT])?;
    let (client, mark) = (lab.patient_client()?, lab.mark_logs()?);
    standbys.iter().try_for_each(|standby| lab.stop_receiving(standby))?;
    Ok((client, mark))
}

/// The standby's copy of the record is from before the primary went on alone, and would let it be promoted.
pub(crate) fn two_nodes_device_boots_alone(lab: &Lab) -> Verdict {
    let [old, standby] = &lab.cast()?;
    lab.keep_much_wal()?;
    lab.use_sync(ANY_ONE, &[ON])?;
    let client = lab.patient_client()?;
    lose_for_now(lab, &[standby])?;
    lab.wait_for_sync(Rule::Alone, &[old])?;
    client.wait_for_rows(50)?;

    let mark = lab.mark_logs()?;
    lose_for_now(lab, &[old])?;
    bring_back(lab, standby)?;

    wait_for_refusal(lab, &mark, &format!("{standby} started while half"))?;
    bring_back(lab, old)?;
    lab.wait_for_full_strength()?;
    lab.wait_until_all_in_sync(ANY_ONE)?;
    lab.finish(client)?;
    lab.assert_no_failures()
}

/// Neither Pacemaker nor fencing ends the isolated primary before `sync_timeout` is long over: the agent has to hold back by itself.
pub(crate) fn primary_cut(lab: &Lab) -> Verdict {
    let old = lab.primary()?;
    lab.set_property("no-quorum-policy", "freeze")?;
    lab.change_parameter(&format!("fence_{old}"), "pcmk_delay_base", "8s")?;
    lab.stays_off_after_fencing(&old)?;
    lab.use_sync(ANY_ONE, &[SHORT_TIMEOUT, ON])?;
    let (client, before, mark) = (lab.patient_client()?, lab.cib()?, lab.mark_logs()?);

    lab.cut(&old)?;

    assert_own_commit_waits_to_the_end(lab, &old)?;
    lab.wait_for_another_primary(&old)?;
    lab.wait_until_logged(&mark, "may not go on alone")?;
    let left = lab.cib_on_disk(&old)?;
    if left.sync_text() != before.sync_text() {
        return unexpected(format!(
            "the isolated {old} has changed {:?} to {:?}",
            before.sync_text(),
            left.sync_text()
        ));
    }
    lab.finish(client)?;
    lab.assert_no_failures()
}

/// The client does not reach the node any more; a program on the node itself does.
fn assert_own_commit_waits_to_the_end(lab: &Lab, node: &str) -> Verdict {
    let (start, insert) = (Instant::now(), insert(Ticket::draw().number, 1));
    let ended = lab.try_run(node, &["runuser", "-u", "postgres", "--", "psql", "-XAtqc", &insert], FAILOVER_LIMIT)?;
    let waited = start.elapsed();
    lab.remark(format!("a commit on the isolated node waited {} ms, in vain", waited.as_millis()));
    match (ended.code, waited > SHORT_BOUND) {
        (0, _) => unexpected(format!("the isolated {node} acknowledged a commit after {waited:?}")),
        (_, true) => Ok(()),
        (_, false) => {
            unexpected(format!("the commit on {node} ended too soon to tell, after {waited:?}: {}", ended.stderr))
        }
    }
}

/// A cancelled wait leaves a row that everybody sees and no standby has.
pub(crate) fn cancelled_wait(lab: &Lab) -> Verdict {
    let [old, standbys @ ..]: &[String; 3] = &lab.cast()?;
    lab.keep_much_wal()?;
    // The primary is not to go on alone meanwhile.
    lab.use_sync(ANY_ONE, &[("sync_timeout", "60"), ON])?;
    let (client, kept, mark) = (lab.patient_client()?, lab.kept_on(old)?, lab.mark_logs()?);
    standbys.iter().try_for_each(|standby| lab.stop_receiving(standby))?;

    let impatient = cancel_waits(lab, old)?;

    lab.wait_until_logged(&mark, "commits stopped waiting (cancelled)")?;
    let counted = "waits cancelled";
    lab.wait_until(counted, WAITS_LIMIT, |state| state.words.get(old).is_some_and(|words| words.contains(counted)))?;
    assert_record_written(lab, &mark, 0)?;
    lose_for_now(lab, &[old])?;
    standbys.iter().try_for_each(|standby| lab.receive_again(standby))?;
    let new = lab.wait_for_another_primary(old)?;
    bring_back(lab, old)?;
    lab.wait_for_full_strength()?;
    if !lab.numbers_on(&new, impatient)?.is_empty() {
        return unexpected(format!("the cancelled commits should have been on {old} alone, {new} has them"));
    }
    lab.assert_keeps_rows(old, &kept, impatient, &BTreeSet::from_iter(1..=CANCELLED))?;
    lab.finish(client)
}

/// Gives back the number that the rows bear.
fn cancel_waits(lab: &Lab, primary: &str) -> Result<i32> {
    let number = Ticket::draw().number;
    for n in 1..=CANCELLED {
        lab.run(primary, &["bash", "-c", IN_BACKGROUND, "in-background", &insert(number, n)])?;
    }
    // A wait that no monitor has seen escapes the agent.
    let seen = format!("select count(*) {IMPATIENT} and query_start < now() - interval '4 s'");
    wait::until_true("commits that have waited for two monitors", WAITS_LIMIT, || {
        Ok(lab.sql(primary, &seen)? == CANCELLED.to_string())
    })?;
    lab.sql(primary, &format!("select pg_cancel_backend(pid) {IMPATIENT}"))?;
    Ok(number)
}

/// The crashed primary has a row that no standby has, and is promoted in place. The standbys are kept from it for a while; with
/// `strict` the gate holds for all of that time, however slow the machine is.
pub(crate) fn gate(lab: &Lab) -> Verdict {
    let [primary, standbys @ ..]: &[String; 3] = &lab.cast()?;
    lab.use_sync(ANY_ONE, &[STRICT])?;
    let (client, number) = (lab.patient_client()?, Ticket::draw().number);
    let first = lab.current_segment(primary)?;
    lab.signal_process(primary, "walsender", "STOP")?;
    lab.sql(primary, &format!("set synchronous_commit = local; {}", insert(number, 1)))?;
    let last = lab.current_segment(primary)?;
    let has_row = |node: &String| lab.rows_in_wal(node, number, &*first..=&*last).is_ok_and(|rows| rows.contains(&1));

    lab.signal_server(primary, "KILL")?;
    standbys.iter().try_for_each(|standby| lab.leak(standby, "to-servers"))?;

    lab.wait_for_action(primary, "promote")?;
    if standbys.iter().any(has_row) {
        return unexpected(
            "a standby got the row before it was kept from the primary: the gate is not put to the test",
        );
    }
    lab.watch_nobody_takes_writes("no standby has the last row", AT_THE_GATE)?;
    standbys.iter().try_for_each(|standby| lab.stop_leak(standby, "to-servers"))?;
    let seen = format!("select count(*) from lab.rows where client = {number} and not pg_is_in_recovery()");
    wait::until_true("the row on a primary", FAILOVER_LIMIT, || Ok(lab.sql(primary, &seen)? == "1"))?;
    if !standbys.iter().any(has_row) {
        return unexpected(format!("a reader of the promoted {primary} saw a row that is in no standby's WAL"));
    }
    lab.finish(client)?;
    lab.assert_only_failure("monitor", primary)
}

fn insert(client: i32, n: i64) -> String {
    format!("insert into lab.rows(client, n) values ({client}, {n})")
}
