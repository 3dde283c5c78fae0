//! `switchover --at` and `restart --at` under systemd, with `status --watch`, priorities and the primary's name.

use std::time::Duration;

use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::scenario::Verdict;
use crate::wait;

const LIMIT: Duration = Duration::from_secs(120);

fn wait_for_words(lab: &Lab, node: &str, line: &str, words: &str) -> Verdict {
    wait::until_true(words, LIMIT, || assert_says(&lab.type_in(node, line)?.stdout, &[words]).map(|()| true))
}

pub(crate) fn switchover_and_restart(lab: &Lab) -> Verdict {
    let [old, new, third] = lab.cast()?;
    let types =
        |node: &str, line: &str, code, phrases: &[&str]| assert_says(&lab.expect(node, line, &[code])?, phrases);
    lab.wait_until_all_is_well(&old)?;
    types(&old, "pgbaton restart --at 'yesterday 02:00' --yes", 64, &["has passed"])?;
    types(&old, "pgbaton switchover --at 30min --dry-run", 0, &["systemctl enable --now", "crm_attribute"])?;
    types(&old, "pgbaton restart --pending --at 'tomorrow 02:00' --yes", 0, &["Scheduled restart --pending"])?;
    types(&old, "pgbaton restart --at 20s --yes", 0, &[])?;
    types(&third, "pgbaton status", 0, &["scheduled: restart --pending at", "02:00:00 UTC"])?;
    types(&third, "pgbaton restart --cancel", 0, &["Cancelled restart --pending", "Cancelled restart at"])?;

    let started = || lab.sql(&third, "select pg_postmaster_start_time()");
    let before = started()?;
    types(&third, &format!("pgbaton switchover --to {new} --at 20s --reason 'kernel update' --yes"), 0, &[])?;
    types(&old, &format!("pgbaton switchover --to {third} --at 50s --yes"), 0, &[])?;
    lab.expect(&old, "sleep 15", &[0])?;
    lab.wait_for_primary_on(&new)?;
    wait_for_words(lab, &new, "sleep 3; pgbaton status", &format!("not run, because {old} is no longer the primary"))?;
    types(&new, "pgbaton history && pgbaton switchover --cancel", 0, &["kernel update"])?;
    assert_says(&started()?, &[&before])?;

    types(&new, &format!("pgbaton restart {third} --at 15s --yes"), 0, &[])?;
    wait_for_words(lab, &new, "sleep 3; pgbaton status --json", "\"scheduled\": []")?;
    wait::until_true("a restart", LIMIT, || Ok(started()? != before))?;
    types(&new, "ls /etc/systemd/system/timers.target.wants | grep pgbaton-scheduled", 1, &[])?;
    lab.assert_no_failures()
}

/// The lost node also has a timer, which must be there again after its boot.
pub(crate) fn failover_by_priority(lab: &Lab) -> Verdict {
    let [old, first, preferred] = lab.cast()?;
    let name_from = |node: &str| {
        format!("exec 3<>/dev/tcp/{node}/8008; printf 'GET /primary-name HTTP/1.0\\r\\n\\r\\n' >&3; tail -1 <&3")
    };
    for node in [&old, &first] {
        lab.expect(node, "systemctl start pgbaton-health.socket", &[0])?;
        wait_for_words(lab, &preferred, &name_from(node), &old)?;
    }
    for node in [&first, &preferred] {
        lab.set_parameter("failover_priority", &format!("{node}=2"))?;
        wait_for_words(lab, &old, &format!("attrd_updater -Q -n master-pgsql -N {node}"), "\"1000\"")?;
        wait_for_words(lab, &old, "pgbaton switchover --dry-run", &format!("--node {node}"))?;
    }
    lab.expect(&old, "pgbaton restart --at 'tomorrow 02:00' --yes", &[0])?;
    let boots = lab.boots();
    lab.wait_until_all_caught_up()?;
    lab.power_off(&old)?;
    lab.expect(&first, &format!("pgbaton status --watch | grep -m1 '{preferred} takes writes'"), &[0])?;
    wait_for_words(lab, &preferred, &name_from(&first), &preferred)?;
    lab.wait_until_fenced_and_back(&old, &boots)?;
    lab.expect(&old, "systemctl list-timers | grep -q '02:00:00.*pgbaton-scheduled' && pgbaton restart --cancel", &[0])
        .map(drop)
}
