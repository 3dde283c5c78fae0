//! Patroni 4 in the layouts of two popular guides. Afterwards the cluster has to behave like one that was created.

use std::time::Duration;

use super::Verdict;
use super::moving_in::{await_answer, live_on, typed};
use super::readme_from_bare_machines::type_in;
use super::setup::{assert_is_well, everywhere, install_packages, only, says};
use super::versions::major;
use crate::harness::sites::demand;
use crate::harness::{Lab, patroni};
use crate::wait;

const LIMIT: Duration = Duration::from_secs(180);
const FAILURES: &str = include_str!("../../../../docs/failures.md");
const PREPARE: &str = "pgbaton node prepare --address 192.0.2.100 --role pgbaton --yes";

/// Both guides remove the data of Debian's instance. `$CONFIG_DIR` is the line for that key, if any.
const CONFIGURE: &str = r#"ip=$(getent hosts $HOSTNAME | cut -d' ' -f1); systemctl disable --now postgresql postgresql@$V-main
rm -r /var/lib/postgresql/$V/main
cat >/etc/patroni/$V-main.yml <<END
scope: shop
name: db-$HOSTNAME
restapi: {listen: "$ip:8008", connect_address: "$ip:8008"}
etcd3: {host: "$ETCD"}
watchdog: {mode: "off"}
tags: {nofailover: $([ $HOSTNAME = srv3 ] && echo yes || echo no), nosync: false}
bootstrap:
  initdb: [data-checksums, no-sync]
  dcs:
    loop_wait: 2
    synchronous_mode: true
    slots: {cdc: {type: logical, database: postgres, plugin: test_decoding}}
    postgresql: {parameters: {work_mem: 16MB, wal_level: logical, max_connections: 120}}
postgresql:
  listen: "$ip,127.0.0.1:5432"
  connect_address: "$ip:5432"
  data_dir: /var/lib/postgresql/$V/main
  $CONFIG_DIR
  bin_dir: /usr/lib/postgresql/$V/bin
  parameters: {unix_socket_directories: /var/run/postgresql}
  callbacks: {on_role_change: /bin/true}
  recovery_conf: {restore_command: /bin/false}
  basebackup: {checkpoint: fast}
  authentication: {superuser: {username: postgres, password: a}, replication: {username: replicator, password: b}}
  pg_hba: [local all all peer, host all client all trust, "host all,replication all samenet scram-sha-256"]
END
printf '%s\n' [Service] User=postgres "ExecStart=/usr/local/bin/patroni /etc/patroni/$V-main.yml" KillMode=process \
    LimitNOFILE=65536 Environment=MALLOC_ARENA_MAX=1 Environment=PG_MALLOC_ARENA_MAX= \
    [Install] WantedBy=multi-user.target >/etc/systemd/system/patroni.service
systemctl daemon-reload; systemctl enable --now patroni"#;

/// It is enabled, and would run after a boot.
const VIP_MANAGER: &str = r#"echo 'ip: 192.0.2.100' >/etc/default/vip-manager.yml
printf '%s\n' [Service] 'ExecStart=/bin/true --config=/etc/default/vip-manager.yml' [Install] WantedBy=multi-user.target \
    >/etc/systemd/system/vip-manager.service; systemctl daemon-reload; systemctl enable vip-manager"#;

/// The configuration is in the data directory, and `/etc/postgresql` is left as the package made it.
pub(super) fn as_percona_does(lab: &Lab) -> Verdict {
    move_in(lab, "''", &["never run pg_dropcluster"])
}

pub(super) fn as_autobase_does(lab: &Lab) -> Verdict {
    move_in(lab, "\"config_dir: /etc/postgresql/$V/main\"", &[])
}

fn move_in(lab: &Lab, config_dir: &str, warnings: &[&str]) -> Verdict {
    install_packages(lab, "postgresql pacemaker pcs patroni")?;
    lab.nodes().iter().try_for_each(|node| patroni::install(lab, node, "4.1.6"))?;
    let start = format!("ETCD={}; CONFIG_DIR={config_dir}\n{CONFIGURE}", patroni::start_etcd(lab, "srv3")?);
    everywhere(&only(lab, &["srv1"]), &start)?;
    let slot = "select count(*) from pg_replication_slots where slot_name = 'cdc'";
    await_answer(lab, slot, "1")?;
    everywhere(&only(lab, &["srv2", "srv3"]), &start)?;
    await_answer(
        lab,
        "select count(*) from pg_stat_replication where state = 'streaming' and replay_lsn > '0/0'",
        "2",
    )?;
    wait::until_true("Patroni's copy of the slot", LIMIT, || Ok(lab.sql("srv2", slot)? == "1"))?;
    type_in(lab, &typed(lab, "From Patroni")?, "")?;

    everywhere(&only(lab, &["srv1"]), VIP_MANAGER)?;
    says(lab, "srv1", PREPARE, 107, &["vip-manager.service manages 192.0.2.100"])?;
    says(lab, "srv1", "systemctl is-active patroni && systemctl disable vip-manager", 0, &[])?;
    let listed = ["restore_command is set", "postgresql.callbacks", "LimitNOFILE=65536", "the slot cdc stays"];
    says(lab, "srv1", PREPARE, 0, &[&listed[..], warnings].concat())?;
    let from = "pgbaton node prepare --from srv1 --role pgbaton --yes";
    says(lab, "srv2", from, 0, &["copy of the logical slot cdc is dropped"])?;
    says(lab, "srv3", from, 0, &["the tag nofailover no longer applies"])?;
    type_in(lab, typed(lab, "Adopting")?.rsplit_once("\n\n").unwrap_or_default().1, "")?;
    demand(lab.sql("srv2", slot)? == "0", "Patroni's copy of the slot is left")?;
    lab.sql("srv1", "select pg_drop_replication_slot('cdc')")?;

    change_everything(lab)?;
    // All nodes lose power there. With a `restore_command`, each then starts on its own timeline only, and those that are
    // not promoted are restarted to follow.
    lab.expect_restart_of_any();
    live_on(lab)?;
    with_a_node_that_is_never_promoted(lab)?;
    major::of_an_adopted_cluster(lab)
}

/// `restart`, `settings` and `hba`.
fn change_everything(lab: &Lab) -> Verdict {
    says(lab, "srv2", "pgbaton restart --pending --dry-run", 0, &["restart srv1 by a switchover"])?;
    says(lab, "srv2", "pgbaton settings set --yes work_mem=64MB max_connections=150", 0, &["waiting for a restart"])?;
    says(lab, "srv2", "pgbaton restart --pending --yes", 0, &[])?;
    let rule = "host postgres nobody 198.51.100.0/24 reject";
    says(lab, "srv3", &format!("pgbaton hba add --yes '{rule}'"), 0, &[])?;
    let all = "select current_setting('work_mem'), current_setting('max_connections'), current_setting('listen_addresses'), \
               (select setting from pg_file_settings where name = 'restore_command' order by seqno desc limit 1), \
               (select count(*) from pg_hba_file_rules where address = '198.51.100.0')";
    for node in lab.nodes() {
        let found = lab.sql(&node, all)?;
        demand(found == "64MB|150|*|/bin/false|1", format!("{node} has {found}"))?;
    }
    if lab.primary()? != "srv1" {
        says(lab, "srv3", "pgbaton switchover --to srv1 --yes", 0, &[])?;
    }
    assert_is_well(lab)
}

fn with_a_node_that_is_never_promoted(lab: &Lab) -> Verdict {
    let [_, never, other] = lab.cast()?;
    let section = FAILURES.split_once("### A node that is never promoted").map_or("", |(_, rest)| rest);
    let rule = section.split("```").nth(1).unwrap_or_default().trim_start_matches("sh\n");
    says(lab, &other, &rule.replace("srv3", &never), 0, &[])?;
    assert_is_well(lab)?;
    says(lab, &other, "pgbaton status", 0, &[])?;
    says(lab, &other, &format!("pgbaton switchover --to {never} --yes"), 107, &["keeps the primary off"])?;
    lab.expect_drill(&never);
    says(lab, &other, &format!("pgbaton drill {never} --yes"), 0, &["has passed the drill"])
}
