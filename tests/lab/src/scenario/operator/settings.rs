//! `pgbaton settings` and `pgbaton restart`.

use std::time::Duration;

use super::reload::restarts;
use crate::error::{Result, unexpected};
use crate::harness::Lab;
use crate::harness::operator::{assert_says, with_tool};
use crate::harness::sync::Rule;
use crate::scenario::Verdict;

/// Types a line on a standby, and expects this code and these phrases.
fn types(lab: &Lab, line: &str, code: i32, phrases: &[&str]) -> Verdict {
    assert_says(&lab.expect(&lab.a_standby()?, line, &[code])?, phrases)
}

fn assert_everywhere(lab: &Lab, name: &str, value: &str) -> Verdict {
    let values = lab.nodes().iter().map(|node| lab.sql(node, &format!("show {name}"))).collect::<Result<Vec<_>>>()?;
    if values.iter().all(|it| it == value) { Ok(()) } else { unexpected(format!("{name} is {values:?}, not {value}")) }
}

pub(crate) fn set_and_restart_a_standby(lab: &Lab) -> Verdict {
    let standby = lab.a_standby()?;
    lab.take_back_later("settings")?;
    restarts(lab, &[&standby], &|| {
        types(
            lab,
            "pgbaton settings set work_mem=7MB --yes",
            0,
            &["+ work_mem = '7MB'", &format!("{standby}: applied")],
        )?;
        assert_everywhere(lab, "work_mem", "7MB")?;
        lab.sql(&standby, "select pg_wal_replay_pause()")?;
        types(lab, &format!("pgbaton restart {standby} --yes"), 0, &[&format!("{standby} is back")])
    })?;
    types(lab, "cibadmin --query --scope resources | grep request", 1, &[])?;
    lab.assert_no_failures()
}

pub(crate) fn mistakes(lab: &Lab) -> Verdict {
    let primary = lab.primary()?;
    lab.take_back_later("settings")?;
    restarts(lab, &[], &|| {
        // Pacemaker by itself would answer any change with a restart of all instances now.
        types(lab, "crm_resource --refresh -r pgsql && crm_resource --wait", 0, &[])?;
        types(lab, "pgbaton settings set port=1 --yes", 64, &["own configuration"])?;
        types(lab, "pgbaton settings set work_mem=much --yes", 107, &["invalid value"])?;
        types(lab, "pgbaton settings set work_mem=7MB --dry-run && pgbaton settings", 0, &["No setting is shared"])?;
        types(lab, "pgbaton restart nowhere --yes", 68, &[])?;

        lab.configure(&primary, "no setting at all")?;
        types(lab, "pgbaton settings set work_mem=7MB --yes", 107, &["taken back", &format!("{primary} refuses")])?;
        lab.configure(&primary, "")?;
        assert_everywhere(lab, "work_mem", "4MB")?;

        types(lab, "EDITOR='sed -i 1awork_mem=8MB' pgbaton settings edit --yes", 0, &["+ work_mem = '8MB'"])?;
        let meddler = "echo 'echo jit=off >$1; pgbaton settings set work_mem=9MB --yes' >/root/editor";
        types(lab, &format!("{meddler}; EDITOR='sh /root/editor' pgbaton settings edit --yes"), 107, &["meanwhile"])?;

        lab.sql(&primary, "alter system set work_mem = '5MB'")?;
        let shown = types(
            lab,
            "pgbaton settings set work_mem=6MB --yes; pgbaton settings diff",
            1,
            &[&format!("6MB {primary} 5MB overridden")],
        );
        lab.sql(&primary, "alter system reset work_mem")?;
        shown
    })?;
    // The first standby is started once more, with the settings from before.
    lab.standbys()?.iter().min().into_iter().for_each(|standby| lab.expect_restart(standby));
    restarts(lab, &Vec::from_iter(lab.standbys()?.iter().min()), &|| {
        types(lab, "pgbaton settings set shared_preload_libraries=missing --yes", 0, &["restart --pending"])?;
        types(lab, "pgbaton restart --pending --yes", 107, &["would not start again", "missing"])?;
        types(lab, "pgbaton settings unset shared_preload_libraries --yes", 0, &[])?;
        lab.wait_until_all_is_well(&primary)?;
        types(lab, &format!("pgbaton settings set {TOO_MUCH_MEMORY} --yes"), 0, &["restart --pending"])?;
        types(lab, "pgbaton restart --pending --yes", 1, &["did not start", "after 0 of 3"])?;
        types(lab, "pgbaton settings unset shared_buffers huge_pages --yes", 0, &[])?;
        types(lab, "pgbaton restart --pending --yes", 0, &["nothing to restart"])
    })?;
    lab.assert_no_failures()
}

/// Only a start finds out.
const TOO_MUCH_MEMORY: &str = "shared_buffers=4TB huge_pages=on";

/// It is not started as the primary with earlier settings, but recovered by Pacemaker.
pub(crate) fn keep_the_primary_from_starting(lab: &Lab) -> Verdict {
    let (primary, client) = (lab.primary()?, lab.writing_client()?);
    lab.take_back_later("settings")?;
    types(lab, &format!("pgbaton settings set {TOO_MUCH_MEMORY} work_mem=7MB --yes"), 0, &[])?;
    lab.expect_failure("monitor", &primary);
    lab.expect_failure("reload-agent", &primary);
    // As a standby it is started once more, with the settings from before.
    lab.expect_restart(&primary);
    types(lab, &format!("pgbaton restart {primary} --in-place --yes"), 1, &["could not", "shared memory"])?;
    lab.wait_for_full_strength()?;
    assert_everywhere(lab, "work_mem", "7MB")?;
    client.wait_for_rows(50)?;
    client.stop()?.assert_nothing_lost()
}

/// Raised in two goes, then one raised and one lowered, then lowered; with synchronous commits.
pub(crate) fn up_and_down(lab: &Lab) -> Verdict {
    let (old, standby, restart) = (lab.primary()?, lab.a_standby()?, "pgbaton restart --pending --yes");
    // A standby whose lowered setting stops its replay is started once more, with the primary's value.
    lab.expect_restart_of_any();
    lab.set_parameter("sync", "on")?;
    lab.take_back_later("settings")?;
    types(lab, "pgbaton settings set synchronous_commit=local --yes", 107, &["could lose commits"])?;
    let client = lab.writing_client()?;
    types(lab, "pgbaton settings set max_connections=120 --yes", 0, &["waiting for a restart: max_connections"])?;
    types(lab, &format!("{restart} {old} --in-place"), 107, &["could not follow"])?;
    types(lab, &format!("{restart} {standby}"), 0, &[])?;
    types(lab, restart, 0, &[&format!("2. restart {old} by a switchover")])?;
    assert_everywhere(lab, "max_connections", "120")?;

    let new = lab.primary()?;
    types(lab, "pgbaton settings set max_connections=100 max_wal_senders=12 --yes", 0, &[])?;
    types(lab, restart, 0, &[&format!("3. restart {new} in place"), "5. restart"])?;
    assert_everywhere(lab, "max_connections", "100")?;
    assert_everywhere(lab, "max_wal_senders", "12")?;

    types(lab, "pgbaton settings unset max_connections max_wal_senders --yes", 0, &[])?;
    types(lab, restart, 0, &[&format!("1. restart {new} in place")])?;
    assert_everywhere(lab, "max_wal_senders", "10")?;
    lab.wait_for_full_strength()?;
    let report = client.stop()?;
    report.assert_nothing_lost()?;
    report.assert_no_two_writers()?;
    lab.assert_primary(&new)?;
    lab.assert_no_failures()
}

/// A request is valid for a minute by the clock of the node that is to obey.
pub(crate) fn restart_with_other_clocks(lab: &Lab) -> Verdict {
    let (primary, standbys, mark) = (lab.primary()?, lab.standbys()?, lab.mark_logs()?);
    standbys.iter().zip([3600, -3600]).try_for_each(|(node, seconds)| lab.set_clock(node, seconds))?;
    let line = format!("pgbaton restart --yes {}", standbys.join(" "));
    restarts(lab, &Vec::from_iter(&standbys), &|| lab.expect(&primary, &line, &[0]).map(drop))?;
    lab.wait_until_logged(&mark, "ignoring the request")?;
    lab.assert_no_failures()
}

/// Commits wait for both standbys, and would for the one that restarts.
pub(crate) fn restart_of_a_needed_standby(lab: &Lab) -> Verdict {
    lab.use_sync(Rule::Any(2), &[("sync", "on"), ("sync_standbys", "2")])?;
    let (standby, client) = (lab.a_standby()?, lab.patient_client()?);
    let from = client.acknowledged();
    types(lab, &format!("pgbaton restart {standby} --yes"), 0, &[&format!("go on without {standby}")])?;
    lab.assert_commits_below(&client, from, "during the restart", Duration::ZERO)?;
    lab.wait_until_all_in_sync(Rule::Any(2))?;
    lab.finish(client)
}

/// Each first simulation of a command takes longer than one look may, and a standby has just been excluded from `sync`.
pub(crate) fn restart_on_a_busy_node(lab: &Lab) -> Verdict {
    const SLOW: &str = r#"mkdir -p /tmp/slow; cd /tmp/slow; rm -f done
        printf '#!/bin/sh\n[ -e /tmp/slow/done ] || sleep 6\ntouch /tmp/slow/done\nexec /usr/sbin/crm_simulate "$@"\n' >crm_simulate
        chmod +x crm_simulate"#;
    let (primary, standby) = (lab.primary()?, lab.a_standby()?);
    lab.set_parameter("sync", "on")?;
    lab.wait_for_words(&primary, "primary, 2 of 2 in sync")?;
    let slowly = with_tool("/tmp/slow/crm_simulate");
    let restart = format!("{SLOW}; {slowly} pgbaton restart {standby} --yes --wait 60s");
    types(lab, &format!("{restart} --timeout 5"), 112, &["crm_simulate"])?;
    let rank = format!("crm_attribute --type nodes --node {standby} --name pgbaton-pgsql-sync");
    let restarted = types(lab, &format!("{rank} --update no; {restart}"), 0, &[&format!("{standby} is back")]);
    types(lab, &format!("{rank} --delete"), 0, &[])?;
    restarted
}
