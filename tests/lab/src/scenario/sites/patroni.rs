//! A database moves from Debian's Patroni, on the nodes of site A with etcd on the arbitrator, into pgbaton.

use serde_json::json;

use crate::cluster::build::Wish;
use crate::cluster::sites::{self, A, ARBITRATOR, B};
use crate::error::{Result, unexpected};
use crate::harness::sites::{Site, eventually};
use crate::harness::{Lab, patroni};
use crate::node::disk::DEBIANS_TLS;
use crate::scenario::Verdict;

const SLOT: &str = "to_pgbaton";
const CONFIGURATION: &str = "/etc/patroni/config.yml";

pub(crate) fn machines(wish: &Wish) -> Result<Lab> {
    sites::boot(wish, &[B]).and_then(|_| Lab::attach())
}

/// The new site is filled from Patroni, follows its switchover, and takes over with every row.
pub(crate) fn moves_in(lab: &Lab) -> Verdict {
    let (new, [first, second]) = (Site::at(lab, B), A.nodes);
    let hosts = [lab.plan.node(first)?.address.as_str(), &lab.plan.node(second)?.address];
    let etcd = patroni::start_etcd(lab, ARBITRATOR)?;
    for (node, is_standby) in [(first, "f"), (second, "t")] {
        start_patroni(lab, node, &etcd)?;
        eventually("a server of Patroni's", || new.assert_answer(node, "select pg_is_in_recovery()", is_standby))?;
    }
    sites::define(&lab.plan, B, &[format!("OTHER_SITE={}", hosts.join(",")), format!("OTHER_SITE_SLOT={SLOT}")])?;
    let mut writers = lab.writers_at_both_sites()?;
    eventually("a site that follows Patroni", || new.assert_follows(first, hosts[0]))?;

    let patronictl =
        |arguments: &str| lab.expect(first, &format!("patronictl -c {CONFIGURATION} {arguments} >&2"), &[0]);
    patronictl(&format!("switchover --leader {first} --candidate {second} --force"))?;
    eventually("a site that follows the switchover", || new.assert_follows(second, hosts[1]))?;
    new.assert_answer(second, &format!("select active from pg_replication_slots where slot_name = '{SLOT}'"), "t")?;
    new.assert_refuses("activate --other-site-is-lost", &["other site takes writes"])?;

    patronictl("pause --wait")?;
    let (bindir, pgdata) = (lab.plan.bindir().display().to_string(), lab.plan.pgdata().display().to_string());
    for node in [second, first] {
        let stop = format!("kill $(cat /run/patroni.pid) && runuser -u postgres -- {bindir}/pg_ctl -D {pgdata} stop");
        lab.expect(node, &stop, &[0])?;
    }
    let token = token_of(&lab.run(second, &[&format!("{bindir}/pg_controldata"), &pgdata])?)?;
    new.order(&format!("activate --token {token} --other-site-is-lost"))?;

    new.declare_final_cluster();
    new.expect_finding("other-site-silent");
    new.wait_for_full_strength()?;
    new.switch_over_to(&new.a_standby()?)?;
    let report = writers.judge(&new, None)?;
    lab.remark(format!("{} rows, acknowledged by {}", report.acknowledged, report.takers.join(", then ")));
    Ok(())
}

fn token_of(control: &str) -> Result<String> {
    let value = |name| control.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
    match ["Database system identifier:", "Latest checkpoint's TimeLineID:", "Latest checkpoint location:"].map(value) {
        [Some(system), Some(timeline), Some(checkpoint)] => Ok(format!("{system}:{timeline}:{checkpoint}")),
        _ => unexpected(format!("pg_controldata printed:\n{control}")),
    }
}

/// Patroni takes over the lab's database on the first node, and clones it on the second.
fn start_patroni(lab: &Lab, node: &str, etcd: &str) -> Verdict {
    let dcs = json!({ "loop_wait": 2, "slots": { SLOT: { "type": "physical" } } });
    let mut configuration = patroni::configuration(lab, "old", node, etcd, &dcs)?;
    configuration["postgresql"]["basebackup"] = json!({ "checkpoint": "fast" });
    for (name, value) in DEBIANS_TLS {
        configuration["postgresql"]["parameters"][name] = json!(value);
    }
    let script = "echo \"$1\" >$0
        echo 'local replication replicator scram-sha-256' >>/etc/postgresql/pg_hba.conf
        test ! -e $2/PG_VERSION || install -o postgres -m 600 /dev/null $2/postgresql.conf
        setsid setpriv --reuid postgres --regid postgres --init-groups --reset-env patroni $0 >/var/log/patroni.log 2>&1 &
        echo $! >/run/patroni.pid";
    let pgdata = lab.plan.pgdata().display().to_string();
    lab.run(node, &["bash", "-ec", script, CONFIGURATION, &configuration.to_string(), &pgdata]).map(drop)
}
