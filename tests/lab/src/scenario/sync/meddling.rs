//! Setting, record or a standby's name are not the agent's alone: somebody else has a hand in them.

use std::time::{Duration, Instant};

use super::{ANY_ONE, ON, RECORD_IS_NOW, bring_back, lose_for_now, record_of_one, wait_for_refusal};
use crate::cluster::created::PASSWORD;
use crate::error::unexpected;
use crate::harness::Lab;
use crate::plan::VIP;
use crate::scenario::Verdict;
use crate::wait;

const DAMAGED: &str = "two of them";
/// More changes than the cluster makes while a node is away.
const AHEAD: u64 = 1000;
const DISK_LIMIT: Duration = Duration::from_secs(10);
const JOIN_LIMIT: Duration = Duration::from_secs(60);
/// $1 is the program, $2 its connection. It confirms what it has written, as a standby does. Prints its process id.
const RECEIVE_WAL: &str = "setsid \"$1\" --dbname=\"$2\" --directory=\"$(mktemp --directory)\" --synchronous --no-loop \
                           >/var/log/pg_receivewal.log 2>&1 </dev/null & echo $!";

/// Commits may be on the primary alone since then, and the record says so until the standbys have them.
pub(crate) fn setting_emptied_by_hand(lab: &Lab) -> Verdict {
    let primary = lab.primary()?;
    lab.use_sync(ANY_ONE, &[ON])?;
    let (client, mark, start) = (lab.patient_client()?, lab.mark_logs()?, Instant::now());

    lab.set_standby_names(&primary, "")?;

    lab.wait_until_logged(&mark, "by somebody")?;
    lab.wait_until_logged(&mark, &format!("{RECORD_IS_NOW} 1 of {primary}"))?;
    lab.wait_until_all_in_sync(ANY_ONE)?;
    lab.remark(format!("in sync again after {} ms", start.elapsed().as_millis()));
    lab.finish(client)?;
    lab.assert_no_failures()
}

/// PostgreSQL counts senders, not names: `pg_receivewal` would confirm commits in the name of a standby that lacks them.
pub(crate) fn duplicate_name(lab: &Lab) -> Verdict {
    let [primary, doubled, other] = &lab.cast()?;
    lab.use_sync(ANY_ONE, &[ON])?;
    let (client, mark) = (lab.patient_client()?, lab.mark_logs()?);

    let program = lab.plan.bindir().join("pg_receivewal").display().to_string();
    let connection = format!("host={VIP} user=replicator password={PASSWORD} application_name={doubled}");
    let pid = lab.run(other, &["bash", "-c", RECEIVE_WAL, "receive-wal", &program, &connection])?;
    let left_out = lab
        .wait_until_logged(&mark, &format!("receivers call themselves '{doubled}'"))
        .and_then(|_| lab.wait_for_sync(ANY_ONE, &[primary, other]))
        .and_then(|()| assert_two_senders_do_not_count(lab, primary, doubled));
    let ended = lab.run(other, &["bash", "-c", "kill -KILL $1 || ! cat /var/log/pg_receivewal.log", "end", pid.trim()]);
    ended.and(left_out)?;

    lab.wait_until_all_in_sync(ANY_ONE)?;
    lab.finish(client)?;
    lab.assert_no_failures()
}

fn assert_two_senders_do_not_count(lab: &Lab, primary: &str, name: &str) -> Verdict {
    let ask =
        format!("select count(*) from pg_stat_replication where application_name = '{name}' and sync_priority = 0");
    match lab.sql(primary, &ask)?.as_str() {
        "2" => Ok(()),
        _ => unexpected(format!("two senders for {name} that do not count expected; {}", lab.sync_in_words())),
    }
}

/// Nobody is promoted until it is removed. A primary that runs writes it anew.
pub(crate) fn record_damaged(lab: &Lab) -> Verdict {
    let old = lab.primary()?;
    lab.use_sync(ANY_ONE, &[ON])?;
    let (client, mark) = (lab.patient_client()?, lab.mark_logs()?);

    // Suspended first: a primary that reads the record in between mends it.
    lab.signal_server(&old, "STOP")?;
    lab.write_sync_record(DAMAGED)?;
    lab.signal_server(&old, "KILL")?;
    lab.wait_for_failure("monitor", &old)?;
    wait_for_refusal(lab, &mark, "record of synchronous commits cannot be read")?;
    lab.delete_sync_record()?;
    lab.wait_for_full_strength()?;
    lab.wait_until_all_in_sync(ANY_ONE)?;

    // At rest the primary reads the record once a minute; a notification has it do so at once.
    let [primary, leaving, staying] = &lab.cast()?;
    lab.write_sync_record(DAMAGED)?;
    lab.stop_standby(leaving)?;
    lab.wait_for_sync(ANY_ONE, &[primary, staying])?;
    lab.finish(client)
}

/// A write that was under way when the primary's node was lost is on that node's disk alone. At a join the newest copy of the CIB wins,
/// whoever has it.
pub(crate) fn record_of_a_fenced_node_wins(lab: &Lab) -> Verdict {
    let old = lab.primary()?;
    lab.keep_much_wal()?;
    lab.use_sync(ANY_ONE, &[ON])?;
    let (client, foreign, epoch) = (lab.patient_client()?, record_of_one(lab, &old)?, lab.cib()?.epoch);
    wait::until_true(&format!("the CIB on the disk of {old}"), DISK_LIMIT, || {
        Ok(lab.cib_on_disk(&old)?.epoch >= epoch)
    })?;

    lose_for_now(lab, &[&old])?;
    lab.plant_sync_record(&old, &foreign, epoch + AHEAD)?;
    lab.wait_for_another_primary(&old)?;
    lab.wait_for_sync(ANY_ONE, &Vec::from_iter(lab.nodes().into_iter().filter(|node| *node != old)))?;

    let mark = lab.mark_logs()?;
    bring_back(lab, &old)?;
    wait::until_true(
        &format!("the CIB of {old} in the cluster"),
        JOIN_LIMIT,
        || Ok(lab.cib()?.epoch >= epoch + AHEAD),
    )?;
    lab.wait_until_logged(&mark, &format!("restored it as 1 of {}", lab.nodes().join(", ")))?;
    lab.wait_for_full_strength()?;
    lab.wait_until_all_in_sync(ANY_ONE)?;
    lab.finish(client)
}
