//! Whoever accepts all defaults loses nothing and leaks nothing: the life of a cluster that is created with no option.
//!
//! A client writes `lab.rows`, to which the server `shop` subscribes. The cluster in turn subscribes to its `parcels`.
//! That server is none of the cluster's, and runs on srv3, which never loses its power.

use std::time::Duration;

use super::Verdict;
use super::operator::backups::{back_up, confirmed, example};
use super::operator::monitoring::configure_pgbackrest;
use super::readme_from_bare_machines::{install, let_the_client_in, type_in};
use crate::cluster::node_shell::replace_on;
use crate::error::Result;
use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::harness::sites::demand;
use crate::harness::sync::Rule;
use crate::node::arguments::{self, LIBRARY, RECORD, ROW_VALUE, SECRET};
use crate::plan::VIP;
use crate::wait::{self, Seen};

const LIMIT: Duration = Duration::from_secs(120);
const REFUSED: i32 = 107;
const CREATE: &str = "\
# On srv1, srv2, srv3: install the packages.
apt-get install -y postgresql-MAJOR pacemaker pcs resource-agents fence-agents

# On srv1: prepare the first server.
pgbaton node prepare --address 192.0.2.100

# On srv2, srv3: copy it.
pgbaton node prepare --from srv1

# On srv1: create the cluster.
pgbaton create srv1 srv2 srv3 --fence fence_ipmilan ip=%n-ipmi username=admin lanplus=1";
/// The lab's own commands have the marks too. It tells them by one of these texts.
const OWN: &str = "/* typed by the lab */";
const PASSWORDS: &str = "export PGBATON_CLUSTER_PASSWORD=";
const SERVERS_LOG: &str = "pgsql.log";
const ROWS: &str = "select count(*), sum(n) from lab.rows";
const PARCELS: &str = "select count(*), sum(n) from parcels";
const SESSIONS: &str = "select count(*) from sessions";
const IS_COPIED: &str = "select synced and not temporary from pg_replication_slots where slot_name = 'shop'";

pub(super) fn life_with_defaults(lab: &Lab) -> Verdict {
    create(lab)?;
    let client = lab.patient_client()?;
    let values = format!("select n || '{ROW_VALUE}' as token from generate_series(1, 100) as n");
    lab.sql(
        "srv1",
        &format!("{OWN} create unlogged table sessions as {values}; create unique index on sessions (token)"),
    )?;
    set_up_archive_and_publishing(lab)?;
    subscribe_both_ways(lab)?;
    back_up(lab)?;

    for step in [restart, stop_and_start, switch_over, lose_the_primary] {
        send_parcels(lab)?;
        log_a_row(lab)?;
        step(lab)?;
        client.wait_for_rows(20)?;
        answers("100", || lab.sql(&lab.primary()?, SESSIONS))?;
    }

    send_parcels(lab)?;
    client.stop()?.assert_nothing_lost()?;
    let (rows, parcels) = (lab.sql(&lab.primary()?, ROWS)?, shop(lab, PARCELS)?);
    answers(&rows, || shop(lab, ROWS))?;
    let has_all = |node: &str| {
        let expected = [(ROWS, rows.as_str()), (PARCELS, &parcels), (SESSIONS, "100")];
        expected.into_iter().try_for_each(|(sql, wanted)| answers(wanted, || lab.sql(node, sql)))
    };
    lab.nodes().iter().try_for_each(|node| has_all(node))?;
    rehearse_a_restore(lab, has_all)?;
    lab.nodes().iter().try_for_each(|node| assert_no_mark(lab, node))
}

fn create(lab: &Lab) -> Verdict {
    install(lab)?;
    let library = arguments::build()?;
    for node in lab.nodes() {
        replace_on(&node, &library, LIBRARY)?;
        lab.run(
            &node,
            &["sh", "-ec", r#"install -m 666 /dev/null "$1"; echo "$0" >>/etc/ld.so.preload"#, LIBRARY, RECORD],
        )?;
    }
    type_in(lab, &CREATE.replace("MAJOR", &lab.plan.postgresql.major.to_string()), "")?;
    lab.wait_for_full_strength()?;
    lab.assert_primary("srv1")?;
    let_the_client_in(lab)
}

fn set_up_archive_and_publishing(lab: &Lab) -> Verdict {
    configure_pgbackrest(lab)?;
    let settings = example("archive-push")?.replace("archive_mode=on", "archive_mode=on wal_level=logical");
    lab.expect("srv1", &format!("set -e\n{settings}"), &[0])?;
    lab.wait_for_full_strength()?;
    lab.assert_primary("srv1")
}

fn subscribe_both_ways(lab: &Lab) -> Verdict {
    // The two intervals only make it notice sooner where the address has gone.
    let start = "$0/initdb --no-sync /var/tmp/shop && echo 'host all all samenet trust' >>/var/tmp/shop/pg_hba.conf && \
                 $0/pg_ctl start -D /var/tmp/shop -l /var/tmp/shop/log -o '-p 5440 -h 0.0.0.0 -k /tmp -c wal_level=logical \
                 -c wal_receiver_status_interval=1s -c wal_retrieve_retry_interval=1s'";
    lab.run("srv3", &["runuser", "-u", "postgres", "--", "sh", "-c", start, &lab.plan.bindir().to_string_lossy()])?;
    let parcels = "create table parcels (n integer primary key, address text)";
    lab.sql("srv1", &format!("{parcels}; alter role client replication; create publication shop for table lab.rows"))?;
    shop(lab, &format!("{parcels}; create publication parcels for table parcels"))?;
    shop(lab, "create schema lab; create table lab.rows (client integer, n bigint)")?;

    let cluster = format!("host={VIP} dbname=postgres user=client");
    shop(lab, &format!("create subscription shop connection '{cluster}' publication shop with (failover)"))?;
    let publisher = format!("host=srv3 port=5440 user=postgres password={SECRET}");
    lab.sql("srv1", &format!("{OWN} create subscription parcels connection '{publisher}' publication parcels"))?;
    let state = "select srsubstate from pg_subscription_rel";
    answers("r", || shop(lab, state))?;
    answers("r", || lab.sql("srv1", state))
}

fn restart(lab: &Lab) -> Verdict {
    let server = lab.postmaster("srv1")?;
    lab.wait_until_all_in_sync(Rule::Any(1))?;
    confirmed(lab, "srv2", "pgbaton restart srv1", 0)?;
    demand(lab.postmaster("srv1")? != server, "srv1 was not restarted")?;
    lab.wait_for_full_strength()
}

fn stop_and_start(lab: &Lab) -> Verdict {
    lab.expect("srv1", "pcs resource disable pgsql-clone --wait=120", &[0])?;
    lab.expect("srv1", "pcs resource enable pgsql-clone", &[0])?;
    lab.wait_for_full_strength()?;
    lab.assert_primary("srv1")
}

fn switch_over(lab: &Lab) -> Verdict {
    const SWITCHOVER: &str = "pgbaton switchover --to srv2";
    wait_until_a_standby_could_take_over(lab)?;
    assert_says(&confirmed(lab, "srv3", SWITCHOVER, REFUSED)?, &["sessions", "SET LOGGED"])?;
    lab.sql("srv1", "alter table sessions set logged")?;
    confirmed(lab, "srv3", SWITCHOVER, 0)?;
    lab.wait_for_full_strength()?;
    lab.assert_primary("srv2")
}

/// It has rows of the client and of the publisher that no standby has. Neither may count them as arrived, and the
/// subscriber must not get them.
fn lose_the_primary(lab: &Lab) -> Verdict {
    let waiting = "select count(*) from pg_stat_activity where wait_event = 'SyncRep' \
                   and (usename = 'client' or backend_type like 'logical replication%')";
    wait_until_a_standby_could_take_over(lab)?;
    lab.flush_disks();
    lab.stays_off_after_fencing("srv2")?;
    lab.signal_process("srv2", "walsender replicator", "STOP")?;
    send_parcels(lab)?;
    // Well before `sync_timeout`, after which the primary would commit alone.
    wait::until_true("two waiting commits", Duration::from_secs(5), || Ok(lab.sql("srv2", waiting)? == "2"))?;
    lab.power_off("srv2")?;
    lab.wait_for_another_primary("srv2")?;
    lab.boots_after_fencing("srv2")?;
    lab.power_on("srv2")?;
    lab.wait_for_full_strength()
}

fn wait_until_a_standby_could_take_over(lab: &Lab) -> Verdict {
    lab.wait_until_all_in_sync(Rule::Any(1))?;
    lab.standbys()?.iter().try_for_each(|node| answers("t", || lab.sql(node, IS_COPIED)))
}

/// From the backup of the beginning, through the archive of all timelines since.
fn rehearse_a_restore(lab: &Lab, has_all: impl Fn(&str) -> Verdict) -> Verdict {
    let primary = lab.primary()?;
    let command = "pgbackrest --stanza=main --pg1-path=%p --target-timeline=current restore";
    confirmed(lab, &primary, &format!("{} --command '{command}'", example("--latest")?), 0)?;
    assert_says(&lab.sql(&primary, "select pg_read_file('backup_label.old')")?, &["pgBackRest"])?;
    has_all(&primary)?;
    confirmed(lab, &primary, example("--cancel")?, 0)?;
    lab.wait_for_full_strength()
}

/// An application's mistake, for which PostgreSQL logs the row.
fn log_a_row(lab: &Lab) -> Verdict {
    let refusal = lab.sql(&lab.primary()?, &format!("{OWN} insert into sessions values ('1{ROW_VALUE}')")).err();
    assert_says(&refusal.map(|error| error.to_string()).unwrap_or_default(), &["duplicate key"])
}

fn assert_no_mark(lab: &Lab, node: &str) -> Verdict {
    let record = lab.run(node, &["cat", RECORD])?;
    demand(record.contains(PASSWORDS), format!("{node} has not even recorded the lab's own arguments"))?;
    let leaks: Vec<_> = record.lines().filter(|line| !line.contains(OWN) && !line.contains(PASSWORDS)).collect();
    demand(leaks.is_empty(), format!("arguments on {node} had a mark: {leaks:#?}"))?;

    lab.expect(node, "pgbaton report --output /tmp/report.tar.gz >&2", &[0])?;
    // Only the server's own log may have rows, as without pgbaton.
    let search = format!(
        "mkdir /tmp/seen && tar xzf /tmp/report.tar.gz -C /tmp/seen && journalctl -q >/tmp/seen/journal || exit
         grep -ra -m3 {SECRET} /var/log --exclude=marked-arguments
         grep -ra -m3 {ROW_VALUE} /var/log --exclude=marked-arguments --exclude={SERVERS_LOG}
         grep -ra -m3 -e {SECRET} -e {ROW_VALUE} /tmp/seen; true"
    );
    let found = lab.run(node, &["bash", "-c", &search])?;
    demand(found.is_empty(), format!("a log or the report of {node} has a mark:\n{found}"))?;
    if node == "srv1" {
        // The report did have rows to leave out.
        lab.run(node, &["grep", "-qa", ROW_VALUE, &format!("/var/log/pgbaton/{SERVERS_LOG}")])?;
        lab.run(node, &["grep", "-rqaF", "ERROR:  ********", "/tmp/seen"])?;
    }
    Ok(())
}

fn send_parcels(lab: &Lab) -> Verdict {
    let next = format!("select n + (select count(*) from parcels), '{ROW_VALUE}' from generate_series(1, 100) as n");
    shop(lab, &format!("{OWN} insert into parcels {next}")).map(drop)
}

fn shop(lab: &Lab, sql: &str) -> Result<String> {
    let answer = lab.run("srv3", &["psql", "-h", "/tmp", "-p", "5440", "-U", "postgres", "-XAtqc", sql])?;
    Ok(answer.trim().to_owned())
}

fn answers(wanted: &str, ask: impl Fn() -> Result<String>) -> Verdict {
    wait::until(&format!("the answer '{wanted}'"), LIMIT, || {
        ask().map(|found| if found == wanted { Seen::Yes(()) } else { Seen::NotYet(format!("'{found}'")) })
    })
}
