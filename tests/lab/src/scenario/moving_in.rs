//! Running clusters are adopted by the commands of docs/moving-in.md, under pgbench.

use std::time::Duration;

use super::Verdict;
use super::readme_from_bare_machines::{let_the_client_in, type_in};
use super::setup::{FENCE, assert_is_well, everywhere, examples, install_packages, kill_at, only, says};
use crate::error::Result;
use crate::harness::sites::demand;
use crate::harness::sync::Rule;
use crate::harness::{Lab, patroni};
use crate::wait;

const PAGE: &str = include_str!("../../../../docs/moving-in.md");
const LIMIT: Duration = Duration::from_secs(180);
const STANDBYS: [&str; 2] = ["srv2", "srv3"];
const FROM: &str = "pgbaton node prepare --from srv1 --role pgbaton --yes";

/// It ends at the first failure. The second loop notes each moment at which commits wait for nobody.
const LOAD: &str = r#"cd /; pg="runuser -u postgres --"; $pg pgbench -qi 2>/dev/null
    setsid $pg pgbench -n -c 2 -R 20 -T 3600 >/var/log/pgbench.log 2>&1 </dev/null &
    echo "select current_setting('synchronous_standby_names') = '' \watch 0.05" | setsid $pg psql -XAt >>/var/log/alone.log 2>&1 &"#;

const NEVER_ALONE: &str = "sort -u /var/log/alone.log | tr -d '\\n' | grep -x f";

/// Debian's instance as the primary, with names and slots as people have them.
const PRIMARY: &str = r#"cd /; conf=/etc/postgresql/$V/main
    printf '%s\n' "listen_addresses = '*'" 'wal_log_hints = on' "shared_preload_libraries = '$LIBRARY'" >>$conf/postgresql.conf
    printf '%s\n' 'host replication,repmgr repmgr samenet trust' >>$conf/pg_hba.conf
    systemctl restart postgresql@$V-main; runuser -u postgres -- createuser -s repmgr; runuser -u postgres -- createdb repmgr"#;

const BY_HAND: &str = r#"cd /; n=node${HOSTNAME#srv}; systemctl stop postgresql@$V-main; rm -r /var/lib/postgresql/$V/main
    runuser -u postgres -- pg_basebackup -c fast -NRC -S $n -d "host=srv1 user=repmgr application_name=$n" -D /var/lib/postgresql/$V/main
    systemctl start postgresql@$V-main"#;

/// As in many units that were written by hand. systemd reads only the file's first line.
const OWN_PID_FILE: &str = r#"printf '%s\n' [Service] PIDFile=/var/lib/postgresql/$V/main/postmaster.pid |
    install -D /dev/stdin /etc/systemd/system/postgresql@$V-main.service.d/own.conf; systemctl daemon-reload"#;

const REPMGR: &str = r#"n=${HOSTNAME#srv}; printf '%s\n' node_id=$n "node_name='node$n'" "data_directory='/var/lib/postgresql/$V/main'" \
        "conninfo='host=srv$n user=repmgr dbname=repmgr connect_timeout=2'" use_replication_slots=yes failover=automatic \
        "promote_command='repmgr standby promote'" "follow_command='repmgr standby follow --upstream-node-id=%n'" \
        "pg_bindir='/usr/lib/postgresql/$V/bin'" >/etc/repmgr.conf
    printf '%s\n' REPMGRD_ENABLED=yes REPMGRD_CONF=/etc/repmgr.conf REPMGRD_OPTS=--daemonize=false >/etc/default/repmgrd"#;

const BY_REPMGR: &str = r#"cd /; systemctl stop postgresql@$V-main; rm -r /var/lib/postgresql/$V/main
    runuser -u postgres -- repmgr -h srv1 -U repmgr -d repmgr --fast-checkpoint standby clone
    systemctl start postgresql@$V-main; runuser -u postgres -- repmgr standby register"#;

/// As in the package's README. Its password file is the one that pgbaton needs too.
const PATRONI: &str = r#"pg_dropcluster --stop $V main; printf 'etcd3:\n  host: %s\n' $ETCD >/etc/patroni/dcs.yml
    pg_createconfig_patroni --hostip=$(getent hosts $HOSTNAME | cut -d' ' -f1) --network=192.0.2.0/24 $V main
    sed -i -e 's#pgpass: .*#pgpass: /var/lib/postgresql/.pgpass#' -e 's/loop_wait: 10/loop_wait: 2\n    synchronous_mode: true/' \
        /etc/patroni/$V-main.yml
    printf 'watchdog:\n  mode: "off"\n' >>/etc/patroni/$V-main.yml; systemctl enable --now patroni@$V-main"#;

/// Patroni 3.0 sets `synchronous_standby_names` again only if its choice differs from the one in etcd.
const RESUME_PATRONI: &str = r#"sleep 5; ctl="patronictl -c /etc/patroni/$V-main.yml"
    $ctl edit-config --quiet --force --set synchronous_mode=false; $ctl resume --wait
    $ctl edit-config --quiet --force --set synchronous_mode=true"#;

pub(super) fn await_answer(lab: &Lab, sql: &str, wanted: &str) -> Verdict {
    wait::until_true(&format!("{wanted} for: {sql}"), LIMIT, || Ok(lab.sql("srv1", sql)? == wanted))
}

fn await_standbys(lab: &Lab, role: &str) -> Verdict {
    let sql = format!(
        "select count(*), bool_or(sync_state <> 'async') from pg_stat_replication \
         where state = 'streaming' and usename = '{role}' and application_name <> 'pg_basebackup'"
    );
    await_answer(lab, &sql, "2|t")
}

fn set(lab: &Lab, assignment: &str) -> Verdict {
    lab.sql("srv1", &format!("alter system set {assignment}"))?;
    lab.sql("srv1", "select pg_reload_conf()").map(drop)
}

fn servers(lab: &Lab) -> Result<Vec<String>> {
    lab.nodes().iter().map(|node| lab.sql(node, "select pg_postmaster_start_time()")).collect()
}

pub(super) fn typed(lab: &Lab, heading: &str) -> Result<String> {
    let [block] = examples(PAGE, heading)?;
    Ok(block.replace("15", &lab.plan.postgresql.major.to_string()))
}

/// Does `work` under load. No transaction may fail, no server restart, and no commit be without a standby.
fn undisturbed(lab: &Lab, work: impl FnOnce() -> Verdict) -> Verdict {
    let before = servers(lab)?;
    says(lab, "srv1", LOAD, 0, &[])?;
    work()?;
    lab.wait_until_all_in_sync(Rule::Any(1))?;
    assert_is_well(lab)?;
    demand(servers(lab)? == before, "a server was restarted")?;
    for node in STANDBYS {
        let slots = lab.sql(node, "select slot_name from pg_replication_slots where slot_name !~ '^pgbaton_'")?;
        demand(slots.is_empty(), format!("these slots are left on {node}: {slots}"))?;
    }
    says(lab, "srv1", "cat /var/log/pgbench.log; pkill -x pgbench", 0, &[])?;
    says(lab, "srv1", "! grep -i 'error\\|abort' /var/log/pgbench.log", 0, &[])?;
    says(lab, "srv1", NEVER_ALONE, 0, &[])?;
    lab.remark(format!("{} transactions meanwhile", lab.sql("srv1", "select count(*) from pgbench_history")?));
    let group = format!("cat /proc/$(head -1 {}/postmaster.pid)/cgroup", lab.plan.pgdata().display());
    lab.nodes().iter().try_for_each(|node| says(lab, node, &group, 0, &["pacemaker.service"]))
}

/// A switchover, a failover with a rewind, and a reboot of all nodes.
pub(super) fn live_on(lab: &Lab) -> Verdict {
    let_the_client_in(lab)?;
    says(lab, "srv3", "pgbaton switchover --to srv2 --yes", 0, &[])?;
    let (client, mark) = (lab.patient_client()?, lab.mark_logs()?);
    client.wait_for_rows(50)?;
    lab.flush_disks();
    // WAL that no standby gets, so that the node has to be rewound.
    let diverge = "pkill -STOP -f '^postgres: .*walsender'; cd /; runuser -u postgres -- psql -c 'set synchronous_commit = local' \
                   -c 'create table lost as select generate_series(1, 100000)'";
    says(lab, "srv2", diverge, 0, &[])?;
    // If it were back before the election, it would hand that WAL over.
    lab.stays_off_after_fencing("srv2")?;
    lab.power_off("srv2")?;
    lab.wait_for_another_primary("srv2")?;
    lab.boots_after_fencing("srv2")?;
    lab.power_on("srv2")?;
    lab.wait_for_full_strength_within(LIMIT)?;
    lab.wait_until_logged(&mark, "; rewinding")?;
    demand(lab.logged(&mark, "cloning")?.is_empty(), "the former primary was cloned")?;
    lab.wait_until_all_in_sync(Rule::Any(1))?;
    lab.finish(client)?;
    lab.flush_disks();
    lab.nodes().iter().try_for_each(|node| lab.power_off(node))?;
    lab.nodes().iter().try_for_each(|node| lab.power_on(node))?;
    lab.wait_for_full_strength_within(LIMIT)?;
    lab.wait_until_all_in_sync(Rule::Any(1))?;
    assert_is_well(lab)
}

fn debians_servers(lab: &Lab, library: &str) -> Verdict {
    install_packages(lab, "postgresql pacemaker pcs")?;
    everywhere(lab, &format!("LIBRARY={library}; {PRIMARY}"))
}

/// srv3 has these settings for one attempt.
fn is_refused_with(lab: &Lab, settings: &str, words: &str) -> Verdict {
    let restart_after = |change: &str| {
        let line = format!("cd /var/lib/postgresql/$V/main; {change}; systemctl restart postgresql@$V-main");
        everywhere(&only(lab, &["srv3"]), &line)
    };
    restart_after(&format!("cp postgresql.auto.conf /root; echo \"{settings}\" >>postgresql.auto.conf"))?;
    wait::until_true("its stream", LIMIT, || {
        Ok(lab.sql("srv3", "select status from pg_stat_wal_receiver")? == "streaming")
    })?;
    says(lab, "srv3", FROM, 107, &[words])?;
    restart_after("cp /root/postgresql.auto.conf .")
}

/// Standbys that were made by hand, under other names than their nodes'.
pub(super) fn of_plain_servers(lab: &Lab) -> Verdict {
    debians_servers(lab, "")?;
    let data = lab.plan.pgdata().display().to_string();
    everywhere(&only(lab, &["srv2"]), &format!("{OWN_PID_FILE}; {BY_HAND}"))?;
    everywhere(&only(lab, &["srv3"]), &format!("touch {data}/standby.signal; systemctl restart postgresql@$V-main"))?;
    set(lab, "synchronous_standby_names = 'FIRST 1 (node2, node3)'")?;
    set(lab, "max_slot_wal_keep_size = '1GB'")?;
    let steps = typed(lab, "Adopting")?;
    type_in(lab, steps.split("\n\n").next().unwrap_or_default(), "")?;
    let stranger = lab.sql("srv3", "select pg_postmaster_start_time()")?;
    says(lab, "srv3", FROM, 107, &["has another database than srv1"])?;
    demand(lab.sql("srv3", "select pg_postmaster_start_time()")? == stranger, "the refused standby was touched")?;
    everywhere(&only(lab, &["srv3"]), BY_HAND)?;
    await_standbys(lab, "repmgr")?;
    lab.sql("srv3", "select pg_wal_replay_pause()")?;
    says(lab, "srv3", FROM, 107, &["its replay is paused"])?;
    lab.sql("srv3", "select pg_wal_replay_resume()")?;
    is_refused_with(lab, "listen_addresses = localhost", "listens only on the loopback interface")?;
    let cascaded = "primary_slot_name = ''\nprimary_conninfo = 'host=srv2 user=repmgr application_name=node2'";
    is_refused_with(lab, cascaded, "streams from srv2")?;
    await_standbys(lab, "repmgr")?;

    undisturbed(lab, || {
        let (prepare, _) = steps.rsplit_once("\n\n").unwrap_or_default();
        type_in(lab, prepare, "")?;
        let create = format!("pgbaton create srv1 srv2 srv3 {FENCE}");
        kill_at(lab, "srv1", &create, "the score of a primary")?;
        says(lab, "srv1", &format!("{create} --sync on"), 107, &["exists with sync=strict"])?;
        says(lab, "srv1", &create, 0, &["The cluster runs"])
    })?;
    says(lab, "srv3", "pgbaton switchover --to srv2 --yes", 0, &[])?;
    lab.assert_no_failures()
}

/// Patroni takes over again once, after all nodes were prepared.
pub(super) fn from_patroni(lab: &Lab) -> Verdict {
    install_packages(lab, "postgresql pacemaker pcs patroni")?;
    let start = format!("ETCD={}; {PATRONI}", patroni::start_etcd(lab, "srv3")?);
    everywhere(&only(lab, &["srv1"]), &start)?;
    await_answer(lab, "select count(*) from pg_roles where rolname = 'replicator'", "1")?;
    everywhere(&only(lab, &STANDBYS), &start)?;
    await_standbys(lab, "replicator")?;
    let (pause, steps) = (typed(lab, "From Patroni")?, typed(lab, "Adopting")?);

    undisturbed(lab, || {
        says(
            lab,
            "srv1",
            "pgbaton node prepare --address 192.0.2.100 --role pgbaton --yes",
            107,
            &["patronictl pause"],
        )?;
        type_in(lab, &pause, "")?;
        type_in(lab, steps.rsplit_once("\n\n").unwrap_or_default().0, "")?;
        await_standbys(lab, "pgbaton")?;
        says(lab, "srv1", NEVER_ALONE, 0, &[])?;
        everywhere(lab, "systemctl enable --now patroni@$V-main")?;
        everywhere(&only(lab, &["srv1"]), RESUME_PATRONI)?;
        await_standbys(lab, "replicator")?;
        // Patroni 3.0 empties `synchronous_standby_names` at each of its starts, as the page says.
        says(lab, "srv1", "sleep 1; : >/var/log/alone.log", 0, &[])?;

        type_in(lab, &pause, "")?;
        type_in(lab, &steps, "")
    })?;
    says(lab, "srv1", "crm_resource -r pgsql -g sync | grep -x on", 0, &[])?;
    live_on(lab)
}

pub(super) fn from_repmgr(lab: &Lab) -> Verdict {
    debians_servers(lab, "repmgr")?;
    everywhere(lab, REPMGR)?;
    says(lab, "srv1", "cd /; runuser -u postgres -- repmgr primary register", 0, &[])?;
    STANDBYS.iter().try_for_each(|node| everywhere(&only(lab, &[node]), BY_REPMGR))?;
    everywhere(lab, "systemctl restart repmgrd")?;
    set(lab, "synchronous_standby_names = 'ANY 1 (node2, node3)'")?;
    await_standbys(lab, "repmgr")?;
    everywhere(
        lab,
        "cd /; until runuser -u postgres -- psql -XAt repmgr -c 'select repmgr.repmgrd_is_running()' | grep -x t; do sleep 1; done",
    )?;

    undisturbed(lab, || {
        says(
            lab,
            "srv1",
            "pgbaton node prepare --address 192.0.2.100 --role pgbaton --yes",
            107,
            &["repmgr service pause"],
        )?;
        type_in(lab, &typed(lab, "From repmgr")?, "")?;
        type_in(lab, &typed(lab, "Adopting")?, "")
    })?;
    everywhere(lab, "! pgrep -x repmgrd")?;
    live_on(lab)
}
