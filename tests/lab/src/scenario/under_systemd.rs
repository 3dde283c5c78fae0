//! The package's units, and a clean reboot of the primary's node.

use std::time::Duration;

use super::Verdict;
use crate::error::{Result, unexpected};
use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::wait;

const LIMIT: Duration = Duration::from_secs(60);
const ENABLE: &str = "rm -rf /var/lib/prometheus &&
    systemctl enable --now pgbaton-health.socket pgbaton-agent-check.socket pgbaton-metrics.timer";
/// Stands for an application that is slow to stop: the shutdown does not reach Pacemaker until the file exists.
const SLOW_SERVICE: &str = "systemd-run --unit slow --remain-after-exit -p After=pacemaker.service \
    -p 'ExecStop=/bin/sh -c \"until [ -e /run/stopped ]; do sleep 0.2; done\"' true";
const LISTENER: &str = "systemctl disable --now pgbaton-health.socket &&
    cp /usr/share/doc/resource-agents-pgbaton/examples/pgbaton-health-listener.service /etc/systemd/system &&
    systemctl enable --now pgbaton-health-listener";
/// Going below 0 takes `CAP_SYS_RESOURCE`, which not every machine gives to the lab.
const RAISE_OOM_SCORE: &str = r"mkdir -p /etc/systemd/system/pacemaker.service.d &&
    printf '[Service]\nOOMScoreAdjust=950\n' >/etc/systemd/system/pacemaker.service.d/score.conf";

pub(super) fn units_and_a_clean_reboot(lab: &Lab) -> Verdict {
    lab.keep_much_wal()?;
    let [old, other, _] = lab.cast()?;
    assert_confined(lab, &old)?;
    lab.nodes().iter().try_for_each(|node| lab.expect(node, ENABLE, &[0]).map(drop))?;
    assert_serves_as_primary(lab, &other, &old)?;
    wait_for_metric(lab, &old, "primary")?;
    let (client, boots) = (lab.writing_client()?, lab.boots());

    lab.expect(&old, &format!("{RAISE_OOM_SCORE} && {SLOW_SERVICE} && systemctl reboot"), &[0])?;
    wait::until_true("the shutdown", LIMIT, || {
        Ok(lab.type_in(&old, "systemctl is-active slow")?.stdout.trim() == "deactivating")
    })?;
    assert_serves_as_primary(lab, &other, &old)?;
    lab.run(&old, &["touch", "/run/stopped"])?;

    let new = lab.wait_for_another_primary(&old)?;
    client.wait_for_rows(50)?;
    lab.wait_until_fenced_and_back(&old, &boots)?;
    lab.wait_for_full_strength()?;
    client.stop()?.assert_nothing_lost()?;
    lab.expect(&new, "stonith_admin --history '*' --output-as xml | grep -c '<fence_event'", &[1])?;
    lab.assert_nothing_kept()?;

    assert_serves_as_primary(lab, &old, &new)?;
    assert_says(&ask(lab, &new, &old, 8008, r"GET /replica HTTP/1.0\r\n\r\n")?, &["200 OK"])?;
    assert_says(&ask(lab, &new, &old, 8009, "")?, &["maint"])?;
    wait_for_metric(lab, &old, "standby")?;
    assert_only_the_postmaster_is_protected(lab, &old)?;
    for node in lab.nodes() {
        lab.expect(&node, "systemctl --failed >&2; systemctl is-system-running", &[0])?;
    }
    lab.assert_no_failures()?;

    lab.expect(&new, LISTENER, &[0])?;
    wait::until_true("the listener", LIMIT, || assert_serves_as_primary(lab, &old, &new).map(|()| true))?;
    lab.expect(&old, "systemctl stop pacemaker corosync && systemctl restart pgbaton-metrics.service", &[0])?;
    lab.expect(&old, "grep '^pgbaton_up.* 1$' /var/lib/prometheus/node-exporter/pgbaton.prom", &[1])?;
    lab.start_services(&old)
}

/// The kernel's settings are read-only, and the image's other servers do not run.
fn assert_confined(lab: &Lab, node: &str) -> Verdict {
    for path in ["/sys", "/proc/sys"] {
        lab.expect(node, &format!("findmnt -no OPTIONS {path} | grep ^ro,"), &[0])?;
    }
    lab.expect(node, "grep -x 0::/init.scope /proc/1/cgroup && ! test -e /dev/watchdog", &[0])?;
    let running = lab.run(node, &["systemctl", "--plain", "--no-legend", "--type=service", "--state=running"])?;
    let is_wanted = |line: &str| ["corosync.", "pacemaker.", "dbus.", "systemd-"].iter().any(|it| line.starts_with(it));
    if running.lines().all(is_wanted) { Ok(()) } else { unexpected(format!("services that run:\n{running}")) }
}

fn ask(lab: &Lab, from: &str, node: &str, port: u16, request: &str) -> Result<String> {
    lab.expect(from, &format!("exec 3<>/dev/tcp/{node}/{port} && printf '{request}' >&3 && timeout 10 cat <&3"), &[0])
}

fn assert_serves_as_primary(lab: &Lab, from: &str, node: &str) -> Verdict {
    assert_says(&ask(lab, from, node, 8008, r"GET /primary HTTP/1.0\r\n\r\n")?, &["200 OK"])?;
    assert_says(&ask(lab, from, node, 8009, "")?, &["up ready"])
}

fn wait_for_metric(lab: &Lab, node: &str, role: &str) -> Verdict {
    wait::until_true(&format!("metrics of a {role}"), LIMIT, || {
        let metrics = lab.run(node, &["cat", "/var/lib/prometheus/node-exporter/pgbaton.prom"])?;
        Ok(metrics.contains(&format!("role=\"{role}\"}} 1")))
    })
}

fn assert_only_the_postmaster_is_protected(lab: &Lab, node: &str) -> Verdict {
    let postmaster = format!("cat /proc/$(head -1 {}/postmaster.pid)/oom_score_adj", lab.plan.pgdata().display());
    let backend = lab.sql(node, "select pg_read_file('/proc/self/oom_score_adj')")?;
    match (lab.expect(node, &postmaster, &[0])?.trim(), backend.as_str()) {
        ("50", "950") => Ok(()),
        found => unexpected(format!("oom_score_adj of the postmaster and a backend: {found:?}, not 50 and 950")),
    }
}
