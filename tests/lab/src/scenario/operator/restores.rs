//! Restores on the worst day: all data lost, a restore that was a mistake, a second site, and Barman.

use super::backups::{TIME, accept, assert_orders, back_up, confirmed, example, set_up};
use super::monitoring::configure_pgbackrest;
use crate::error::Result;
use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::harness::sites::{Site, demand, eventually};
use crate::scenario::Verdict;

const SPACE: &str = "/var/lib/postgresql/fast";

fn now(lab: &Lab, node: &str) -> Result<String> {
    lab.sql(node, "select pg_sleep(1.1), clock_timestamp()").map(|row| row.replace('|', ""))
}

fn restore_to(lab: &Lab, node: &str, time: &str, options: &str) -> Result<String> {
    confirmed(lab, node, &format!("{} {options}", example("--time")?.replace(TIME, time)), 0)
}

/// The first attempt names a time after the last commit.
pub(crate) fn everything(lab: &Lab) -> Verdict {
    set_up(lab)?;
    let [primary, here, _] = lab.cast()?;
    lab.sql(&primary, "create table orders as select 1 as n")?;
    lab.sql(
        &primary,
        "create subscription \"A feed\" connection 'host=/nowhere' publication p with (connect = false)",
    )?;
    lab.sql(&primary, "alter subscription \"A feed\" enable")?;
    back_up(lab)?;
    lab.sql(&primary, "insert into orders values (2)")?;
    lab.expect(&here, "pcs resource disable pgsql-clone --wait=120", &[0])?;
    for node in lab.nodes() {
        lab.empty_data_directory(&node)?;
    }
    assert_says(
        &confirmed(lab, &here, "pgbaton restore --time now", 1)?,
        &["the last commit is of 2", "restore --latest"],
    )?;
    confirmed(lab, &here, example("--latest")?, 0)?;
    assert_orders(lab, std::slice::from_ref(&here), 2)?;
    assert_says(&confirmed(lab, &here, example("--accept")?, 0)?, &["disabled the subscription \"A feed\""])?;
    lab.expect(&here, "pcs resource enable pgsql-clone", &[0])?;
    lab.wait_for_full_strength()?;
    demand(lab.sql(&here, "select subenabled from pg_subscription")?.trim() == "f", "the subscription goes on")?;
    assert_says(&lab.expect(&primary, "pgbaton history", &[0])?, &["restore", "root", "end of the archive"])?;
    assert_orders(lab, &lab.nodes(), 2)
}

/// With a tablespace, and without a new backup: the newest one belongs to what the first restore has given up.
pub(crate) fn after_a_restore(lab: &Lab) -> Verdict {
    set_up(lab)?;
    let here = &lab.primary()?;
    for node in lab.nodes() {
        lab.run(&node, &["install", "-d", "-m", "700", "-o", "postgres", SPACE])?;
    }
    lab.sql(here, &format!("create tablespace fast location '{SPACE}'"))?;
    lab.sql(here, "create table orders tablespace fast as select 1 as n")?;
    assert_says(&confirmed(lab, here, example("--latest")?, 107)?, &["lacks %s"])?;
    lab.expect(
        here,
        &example("clone_command=")?.replace(" restore", &format!(" --tablespace-map=fast={SPACE}/%s restore")),
        &[0],
    )?;
    lab.wait_until_idle()?;
    back_up(lab)?;
    let early = now(lab, here)?;
    lab.sql(here, "insert into orders select generate_series(2, 5)")?;
    back_up(lab)?;
    let (late, timeline) = (now(lab, here)?, lab.sql(here, "select timeline_id from pg_control_checkpoint()")?);

    restore_to(lab, here, &early, "")?;
    accept(lab, here)?;
    lab.wait_for_full_strength()?;
    lab.sql(here, "insert into orders values (2)")?;
    let second = now(lab, here)?;
    lab.sql(here, "delete from orders")?;
    restore_to(lab, here, &second, "")?;
    assert_orders(lab, std::slice::from_ref(here), 2)?;
    accept(lab, here)?;
    lab.wait_for_full_strength()?;
    assert_orders(lab, &lab.nodes(), 2)?;

    restore_to(lab, here, &late, &format!("--timeline {timeline}"))?;
    accept(lab, here)?;
    lab.wait_for_full_strength()?;
    assert_orders(lab, &lab.nodes(), 5)
}

/// The standby site goes back too, and can take over afterwards.
pub(crate) fn at_two_sites(lab: &Lab) -> Verdict {
    let (active, standby) = Site::by_role(lab)?;
    configure_pgbackrest(&active)?;
    active.expect(
        active.console(),
        &format!("set -e\n{}\n{}", example("archive-push")?, example("clone_command=")?),
        &[0],
    )?;
    standby.wait_until_it_follows()?;
    let here = &active.primary()?;
    active.sql(here, "create table orders as select 1 as n")?;
    back_up(&active)?;
    let time = now(&active, here)?;
    active.sql(here, "insert into orders values (2)")?;
    standby.wait_until_it_follows()?;
    assert_says(
        &confirmed(&standby, standby.console(), "pgbaton restore --latest --command 'true %p'", 107)?,
        &["standby site"],
    )?;

    assert_says(&restore_to(&active, here, &time, "")?, &["the other site goes back too"])?;
    accept(&active, here)?;
    standby.wait_until_it_follows()?;
    assert_orders(lab, &[active.nodes(), standby.nodes()].concat(), 1)?;
    standby.order(&standby.activation_by_ssh()?)?;
    active.wait_until_it_follows()
}

/// Each node runs sshd, and $0 is the address of the one that also stands for the host `backup`.
const SSH: &str = r#"echo "$0 backup" >>/etc/hosts
    sed 's/^/* /' /etc/ssh/ssh_host_ed25519_key.pub >/etc/ssh/ssh_known_hosts
    for user in postgres barman; do
        usermod --password '*' $user; home=$(getent passwd $user | cut -d: -f6); chown $user $home
        install -D -o $user -m 600 /etc/ssh/ssh_host_ed25519_key $home/.ssh/id_ed25519
        install -o $user /etc/ssh/ssh_host_ed25519_key.pub $home/.ssh/authorized_keys
    done
    printf '%s\n' [main] description=main 'conninfo=host=192.0.2.100 user=postgres dbname=postgres' \
        'streaming_conninfo=host=192.0.2.100 user=postgres' backup_method=postgres archiver=on \
        immediate_checkpoint=true >/etc/barman.d/main.conf
    mkdir -p /run/sshd; /usr/sbin/sshd -o UsePAM=no"#;

/// A clone and a restore into empty directories, after which the node archives again.
pub(crate) fn with_barman(lab: &Lab) -> Verdict {
    let [_, _, host] = &lab.cast()?;
    for node in lab.nodes() {
        lab.run(&node, &["bash", "-ec", SSH, &lab.plan.node(host)?.address])?;
        lab.expect(&node, "echo 'host replication postgres samenet trust' >>/etc/postgresql/pg_hba.conf", &[0])?;
        lab.have_files_read(&node)?;
    }
    lab.record_senders()?;
    // Its checks make the directories that WAL is delivered to.
    lab.type_in(host, "barman check main")?;
    lab.expect(host, &format!("set -e\n{}", example("barman-wal-archive")?), &[0])?;
    lab.wait_for_full_strength()?;
    let here = &lab.nodes().into_iter().find(|node| node != host).unwrap_or_default();
    if lab.primary()? != *here {
        lab.switch_over_to(here)?;
        lab.wait_for_full_strength()?;
    }
    // Barman disables it only in the files that it knows.
    lab.sql(here, "alter system set archive_command = 'barman-wal-archive backup main %p'")?;
    lab.sql(here, "create table orders as select 1 as n")?;
    // On an idle PostgreSQL 17, Barman takes the next segment for the backup's last, so `--wait` would never end.
    let switch = "switch-wal --force --archive main";
    for command in [switch, "backup main", switch, "check-backup main latest"] {
        lab.expect(host, &format!("barman {command} >&2"), &[0])?;
    }
    lab.sql(here, "insert into orders values (2)")?;
    confirmed(lab, here, &format!("pgbaton reinit {host}"), 0)?;
    demand(!lab.syslog(host)?.contains("using pg_basebackup instead"), "the clone should come from Barman")?;

    lab.expect(here, "pcs resource disable pgsql-clone --wait=120", &[0])?;
    lab.nodes().iter().try_for_each(|node| lab.empty_data_directory(node))?;
    lab.expect(host, "barman archive-wal main >&2", &[0])?;
    confirmed(lab, here, example("--latest")?, 0)?;
    confirmed(lab, here, example("--accept")?, 0)?;
    lab.expect(here, "pcs resource enable pgsql-clone", &[0])?;
    lab.wait_for_full_strength()?;
    assert_orders(lab, &lab.nodes(), 2)?;
    let segment = lab.sql(here, "select pg_walfile_name(pg_switch_wal())")?;
    eventually("the archiving", || {
        assert_says(&lab.sql(here, "select last_archived_wal from pg_stat_archiver")?, &[&segment])
    })
}
