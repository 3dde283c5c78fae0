//! Machines ask: the files of `packaging/examples/`, unchanged.

use std::collections::BTreeSet;

use crate::error::unexpected;
use crate::harness::Lab;
use crate::harness::haproxy::{Haproxy, start_xinetd};
use crate::image::Root;
use crate::scenario::Verdict;

const BACKUP: &str = include_str!("../../../../../packaging/examples/pgbackrest-backup.sh");

/// In a cluster without a virtual address: a standby that lags, a switchover, a restart, and a lost primary.
pub(crate) fn haproxy_follows(lab: &Lab) -> Verdict {
    lab.keep_much_wal()?;
    lab.use_synchronous_commit()?;
    let (first, standbys) = (lab.primary()?, lab.standbys()?);
    lab.nodes().iter().try_for_each(|node| start_xinetd(lab, node))?;
    let proxy = Haproxy::start(Root::Nodes)?;
    assert_routes(lab, &proxy, &first, &standbys)?;
    let client = proxy.writing_client(lab, 5000)?;
    client.wait_for_rows(50)?;

    let second = &standbys[0];
    lab.sql(second, "select pg_wal_replay_pause()")?;
    let lagged = lab.write_wal(&first, 24).and_then(|()| assert_routes(lab, &proxy, &first, &standbys[1..]));
    let fallen_back = lagged.and_then(|()| reads_fall_back_to_the_primary(lab, &proxy, &first, &standbys[1]));
    lab.sql(second, "select pg_wal_replay_resume()")?;
    fallen_back?;
    assert_routes(lab, &proxy, &first, &standbys)?;

    lab.switch_over_to(second)?;
    lab.wait_for_full_strength()?;
    assert_routes(lab, &proxy, second, &lab.standbys()?)?;
    proxy.wait_until("primary-by-agent", "MAINT", &lab.standbys()?)?;
    client.wait_for_rows(50)?;

    lab.expect(second, &format!("pgbaton restart {second} --in-place --yes && pgbaton health primary"), &[0])?;
    lab.wait_for_full_strength()?;

    lab.power_off(second)?;
    let third = lab.wait_for_another_primary(second)?;
    client.wait_for_rows(50)?;
    lab.wait_for_full_strength()?;
    start_xinetd(lab, second)?;
    assert_routes(lab, &proxy, &third, &lab.standbys()?)?;
    lab.expect(&third, "pgbaton health primary --quorum && pgbaton metrics | promtool check metrics", &[0])?;
    client.stop()?.assert_nothing_lost()?;
    lab.assert_no_failures()
}

/// The last standby that has served reads is delayed, with next to nothing to replay.
fn reads_fall_back_to_the_primary(lab: &Lab, proxy: &Haproxy, primary: &str, standby: &str) -> Verdict {
    let delay_by = |time: &str| {
        lab.sql(standby, &format!("alter system set recovery_min_apply_delay = '{time}'"))?;
        lab.sql(standby, "select pg_reload_conf()")
    };
    delay_by("1h")?;
    let psql = format!("psql -XAt -h {} -p 5001 -c 'show cluster_name' postgres client", proxy.address);
    let reached = proxy.wait_until("standbys", "UP", &[]).and_then(|()| lab.expect(primary, &psql, &[0]));
    delay_by("0")?;
    match reached? {
        node if node.trim() == primary => Ok(()),
        node => unexpected(format!("reads should fall back to {primary}, and went to {node}")),
    }
}

/// HAProxy comes to see the servers so, and connections through it reach exactly those.
fn assert_routes(lab: &Lab, proxy: &Haproxy, primary: &str, readers: &[String]) -> Verdict {
    let writers = &[primary.to_owned()][..];
    for (backend, port, nodes) in
        [("primary", 5000, writers), ("standbys", 5001, readers), ("primary-by-agent", 5002, writers)]
    {
        proxy.wait_until(backend, "UP", nodes)?;
        let psql = format!("psql -XAt -h {} -p {port} -c 'show cluster_name' postgres client", proxy.address);
        // A server that has just come up may get its turn only in HAProxy's next round of 16.
        let reached = lab.expect(primary, &[psql.as_str(); 20].join(" && "), &[0])?;
        if reached.lines().collect::<BTreeSet<_>>() != nodes.iter().map(String::as_str).collect() {
            return unexpected(format!("port {port} should lead to {nodes:?}, and led to {reached:?}"));
        }
    }
    Ok(())
}

/// The same cron job on all nodes makes one backup, wherever the primary is, and fails without one.
pub(crate) fn pgbackrest_backs_up_the_primary(lab: &Lab) -> Verdict {
    set_up_pgbackrest(lab, "archive_mode = on\narchive_command = 'pgbackrest --stanza=main archive-push %p'")?;
    back_up_everywhere(lab, 1)?;
    // With these dirty buffers, the next backup begins during the checkpoint that follows the promotion.
    lab.sql(&lab.primary()?, "create table filler as select generate_series(1, 200000)")?;
    lab.switch_over_to(&lab.a_standby()?)?;
    lab.wait_for_full_strength()?;
    back_up_everywhere(lab, 2)?;

    for node in lab.nodes() {
        lab.configure(&node, "")?;
    }
    let node = lab.primary()?;
    restart_all(lab, || lab.expect(&node, "env -i /bin/sh /root/backup.sh --stanza=main", &[1]).map(drop))
}

fn set_up_pgbackrest(lab: &Lab, archiving: &str) -> Verdict {
    configure_pgbackrest(lab)?;
    lab.nodes().iter().try_for_each(|node| lab.configure(node, archiving))?;
    restart_all(lab, || Ok(()))
}

pub(in crate::scenario) fn configure_pgbackrest(lab: &Lab) -> Verdict {
    let settings = format!(
        "[global]\nrepo1-path=/var/lib/archive/pgbackrest\nstart-fast=y\ncompress-type=lz4\n[main]\npg1-path={}\n",
        lab.plan.pgdata().display()
    );
    let install = r#"printf %s "$0" >/etc/pgbackrest.conf; printf %s "$1" >/root/backup.sh"#;
    for node in lab.nodes() {
        lab.run(&node, &["sh", "-ec", install, &settings, BACKUP])?;
    }
    lab.record_senders()?;
    lab.flush_disks();
    let create = "rm -rf /var/lib/archive/pgbackrest; runuser -u postgres -- pgbackrest --stanza=main stanza-create";
    lab.expect(&lab.primary()?, create, &[0]).map(drop)
}

fn restart_all(lab: &Lab, meanwhile: impl FnOnce() -> Verdict) -> Verdict {
    let node = lab.primary()?;
    lab.expect(&node, "pcs resource disable pgsql-clone --wait=120", &[0])?;
    let verdict = meanwhile();
    lab.expect(&node, "pcs resource enable pgsql-clone", &[0])?;
    verdict.and_then(|()| lab.wait_for_full_strength())
}

fn back_up_everywhere(lab: &Lab, backups_afterwards: usize) -> Verdict {
    for node in lab.nodes() {
        lab.expect(&node, "env -i /bin/sh /root/backup.sh --stanza=main --type=diff >&2", &[0])?;
    }
    let info = lab.run_somewhere(&["runuser", "-u", "postgres", "--", "pgbackrest", "info"])?;
    match info.matches(" backup: ").count() == backups_afterwards {
        true => Ok(()),
        false => unexpected(format!("{backups_afterwards} backups expected:\n{info}")),
    }
}
