//! A logical subscriber goes on after a switchover and after a failover, and ends with exactly the primary's rows.
//!
//! The slot is created on srv1. The subscriber is a server of its own on srv3, which never loses its power.

use std::time::Duration;

use crate::error::{Result, unexpected};
use crate::harness::Lab;
use crate::plan::VIP;
use crate::scenario::Verdict;
use crate::wait::{self, Seen};

/// An idle standby copies its slots every 30 s, and begins again 10 s after an error.
const LIMIT: Duration = Duration::from_secs(120);
const ROWS: &str = "select count(*), sum(n) from lab.rows";
const IS_COPIED: &str = "select synced and not temporary from pg_replication_slots where slot_name = 'shop'";
const AWAITED: &str = "show synchronized_standby_slots";

pub(crate) fn survives(lab: &Lab) -> Verdict {
    prepare_as_the_manual_says(lab)?;
    // A single-user server has created the table, so it has a system table's number and would not be published.
    lab.sql("srv1", "drop table lab.rows; set role client; create table lab.rows (client integer, n bigint)")?;
    let client = lab.writing_client()?;
    subscribe(lab)?;
    wait_for_copies(lab)?;
    lab.wait_for_grade("srv1", &["slot-sync"], "ok")?;

    lab.expect("srv1", "pgbaton switchover --to srv2 --yes", &[0])?;
    client.wait_for_rows(200)?;
    wait_for_copies(lab)?;
    wait_for(lab, "srv2", AWAITED, "pgbaton_srv1, pgbaton_srv3")?;

    // The failover loses these rows, so the subscriber must not get them.
    ["srv1", "srv3"].iter().try_for_each(|node| lab.stop_receiving(node))?;
    client.wait_for_rows(500)?;
    lab.stays_off_after_fencing("srv2")?;
    lab.power_off("srv2")?;
    let primary = lab.wait_for_another_primary("srv2")?;
    ["srv1", "srv3"].iter().try_for_each(|node| lab.receive_again(node))?;
    client.wait_for_rows(200)?;
    if client.stop()?.assert_nothing_lost().is_ok() {
        return unexpected("the failover has lost no row, so it proves too little");
    }
    let rows = lab.sql(&primary, ROWS)?;
    until_it_is(&rows, || ask_subscriber(lab, ROWS))?;

    lab.set_parameter("failover_slots", "off")?;
    ["srv1", "srv3"].iter().try_for_each(|node| wait_for(lab, node, AWAITED, ""))
}

/// Both standbys have all WAL, and only the one with the lower priority has a copy of the slot.
pub(crate) fn slot_is_preferred(lab: &Lab) -> Verdict {
    prepare_as_the_manual_says(lab)?;
    lab.set_parameter("failover_priority", "srv2=9")?;
    lab.sql("srv2", "alter system set sync_replication_slots = off")?;
    lab.sql("srv2", "select pg_reload_conf()")?;
    lab.sql("srv1", "drop table lab.rows; set role client; create table lab.rows (client integer, n bigint)")?;
    let client = lab.writing_client()?;
    subscribe(lab)?;
    wait_for(lab, "srv3", IS_COPIED, "t")?;
    client.stop()?.assert_nothing_lost()?;
    lab.wait_until_all_caught_up()?;
    wait::until_true("the higher score for srv3", LIMIT, || {
        let all = lab.run("srv1", &["attrd_updater", "-QA", "-n", "master-pgsql"])?;
        Ok(score(&all, "srv3") > score(&all, "srv2"))
    })?;

    lab.power_off("srv1")?;
    let primary = lab.wait_for_another_primary("srv1")?;
    if primary != "srv3" {
        return unexpected(format!("{primary} was promoted, although only srv3 has the slot"));
    }
    lab.sql("srv2", "alter system reset sync_replication_slots")?;
    lab.sql("srv2", "select pg_reload_conf()")?;
    lab.sql("srv3", "insert into lab.rows values (0, 4711)")?;
    until_it_is(&lab.sql("srv3", ROWS)?, || ask_subscriber(lab, ROWS))?;
    lab.wait_for_full_strength()
}

/// In the output of `attrd_updater`.
fn score(all: &str, node: &str) -> Option<i64> {
    all.lines().find(|line| line.contains(&format!("host=\"{node}\"")))?.split('"').nth(5)?.parse().ok()
}

fn prepare_as_the_manual_says(lab: &Lab) -> Verdict {
    for node in lab.nodes() {
        lab.run(&node, &["sed", "-i", "s/user=replicator/& dbname=postgres/", crate::node::disk::NODE_CONF])?;
    }
    let settings = "max_slot_wal_keep_size=1GB wal_level=logical";
    lab.expect("srv1", &format!("pgbaton settings set --yes {settings} && pgbaton restart --pending --yes"), &[0])?;
    lab.wait_for_full_strength()?;
    if lab.primary()? != "srv1" {
        lab.switch_over_to("srv1")?;
    }
    lab.wait_for_slots()
}

fn subscribe(lab: &Lab) -> Verdict {
    let start = "$0/initdb --no-sync /tmp/shop && $0/pg_ctl start -D /tmp/shop -l /var/log/postgresql/shop.log \
                 -o '-p 5440 -k /tmp -c wal_receiver_timeout=10s -c wal_receiver_status_interval=1s'";
    lab.run("srv3", &["runuser", "-u", "postgres", "--", "sh", "-c", start, &lab.plan.bindir().to_string_lossy()])?;
    lab.sql("srv1", "create publication shop for table lab.rows")?;
    ask_subscriber(lab, "create schema lab; create table lab.rows (client integer, n bigint)")?;
    let source = format!("host={VIP} dbname=postgres keepalives_idle=5 tcp_user_timeout=5000");
    ask_subscriber(lab, &format!("create subscription shop connection '{source}' publication shop with (failover)"))?;
    until_it_is("r", || ask_subscriber(lab, "select srsubstate from pg_subscription_rel"))
}

fn ask_subscriber(lab: &Lab, sql: &str) -> Result<String> {
    lab.run("srv3", &["psql", "-h", "/tmp", "-p", "5440", "-U", "postgres", "-XAtqc", sql])
        .map(|it| it.trim().to_owned())
}

fn wait_for_copies(lab: &Lab) -> Verdict {
    lab.wait_for_full_strength()?;
    lab.standbys()?.iter().try_for_each(|node| wait_for(lab, node, IS_COPIED, "t"))
}

fn wait_for(lab: &Lab, node: &str, sql: &str, wanted: &str) -> Verdict {
    until_it_is(wanted, || lab.sql(node, sql)).or_else(|error| unexpected(format!("{sql}, on {node}: {error}")))
}

fn until_it_is(wanted: &str, ask: impl Fn() -> Result<String>) -> Verdict {
    wait::until(&format!("the answer '{wanted}'"), LIMIT, || {
        ask().map(|found| if found == wanted { Seen::Yes(()) } else { Seen::NotYet(format!("'{found}'")) })
    })
}
