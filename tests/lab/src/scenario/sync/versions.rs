//! A cluster that the released agent has set up is upgraded and gets `sync`. Then it is downgraded, once with the record left in
//! place, and once as it should be done. A release that knows `sync` has it on before the upgrade, and after the first downgrade.

use std::path::Path;
use std::time::Duration;

use super::{ANY_ONE, OFF, ON, bring_back, lose_for_now, record_of_one};
use crate::cluster::state::RESOURCE;
use crate::error::unexpected;
use crate::harness::{Client, Lab};
use crate::scenario::Verdict;
use crate::scenario::upgrade_and_downgrade::{assert_all_was_read, packages};
use crate::{package, wait};

const SETTING_LIMIT: Duration = Duration::from_secs(60);

pub(crate) fn upgrade(lab: &Lab) -> Verdict {
    let (released, current) = packages(lab)?;
    let knows_sync = lab.run_somewhere(&["pgbaton", "ocf", "meta-data"])?.contains(r#"<parameter name="sync""#);
    lab.keep_much_wal()?;
    if knows_sync {
        lab.use_sync(ANY_ONE, &[ON])?;
    }
    let client = lab.patient_client()?;

    install(lab, &client, current)?;
    lab.use_sync(ANY_ONE, &[ON])?;
    fail_over(lab, &client)?;
    lab.wait_until_all_in_sync(ANY_ONE)?;
    if !knows_sync {
        wait_for_the_standbys_settings(lab)?;
    }

    install(lab, &client, released)?;
    if knows_sync {
        fail_over(lab, &client)?;
        lab.wait_until_all_in_sync(ANY_ONE)?;
    } else {
        the_record_is_ignored(lab, &client)?;
    }
    install(lab, &client, current)?;
    lab.wait_until_all_in_sync(ANY_ONE)?;

    switch_off_and_downgrade(lab, &client, released)?;
    lab.finish(client)?;
    lab.nodes().iter().try_for_each(|node| assert_all_was_read(lab, node))?;
    lab.assert_no_failures()
}

/// The standbys first. Elections between the versions are the story of `upgrade_and_downgrade`.
fn install(lab: &Lab, client: &Client, deb: &Path) -> Verdict {
    for node in [lab.standbys()?, vec![lab.primary()?]].concat() {
        package::install(&node, deb)?;
        client.wait_for_rows(50)?;
    }
    Ok(())
}

fn fail_over(lab: &Lab, client: &Client) -> Verdict {
    let old = lab.primary()?;
    lose_for_now(lab, &[&old])?;
    lab.wait_for_another_primary(&old)?;
    client.wait_for_rows(50)?;
    bring_back(lab, &old)?;
    lab.wait_for_full_strength()
}

/// An agent without `sync` promotes a standby with the setting that it has. One that has just returned holds up all
/// commits, until its next monitor finds it in the record.
fn wait_for_the_standbys_settings(lab: &Lab) -> Verdict {
    for standby in lab.standbys()? {
        wait::until_true(&format!("the setting of {standby}"), SETTING_LIMIT, || {
            Ok(lab.standby_names(&standby)?.starts_with("ANY 1 "))
        })?;
    }
    Ok(())
}

/// By this record only the primary may be promoted. An agent without `sync` promotes another node, and leaves the record as it is.
fn the_record_is_ignored(lab: &Lab, client: &Client) -> Verdict {
    let record = record_of_one(lab, &lab.primary()?)?;
    lab.write_sync_record(&record)?;
    fail_over(lab, client)?;
    match lab.cib()?.sync_text() {
        Some(now) if now == record => Ok(()),
        now => unexpected(format!("the released agent should have left the record '{record}' alone, it is {now:?}")),
    }
}

fn switch_off_and_downgrade(lab: &Lab, client: &Client, released: &Path) -> Verdict {
    lab.change_sync(&[OFF])?;
    lab.wait_until_nothing_is_left_of_sync(None)?;
    lab.wait_for_full_strength()?;
    install(lab, client, released)?;

    // Pacemaker goes by the meta-data of an instance's last start when a parameter changes.
    let can_reload = lab.run_somewhere(&["pgbaton", "ocf", "meta-data"])?.contains(r#"name="reload-agent""#);
    let (old, new) = (lab.primary()?, lab.a_standby()?);
    if !can_reload {
        lab.standbys()?.iter().try_for_each(|node| restart(lab, node))?;
    }
    lab.switch_over_to(&new)?;
    lab.wait_for_full_strength()?;
    if !can_reload {
        restart(lab, &old)?;
        // The list of reloadable parameters stays in the history of each instance.
        lab.run_somewhere(&["crm_resource", "--refresh", "--resource", RESOURCE])?;
        lab.wait_for_full_strength()?;
    }
    match (lab.left_of_sync(None)?, lab.standby_names(&new)?) {
        (None, names) if names.is_empty() => Ok(()),
        (left, names) => unexpected(format!("sync=off has left {left:?} behind, and {new} has the setting '{names}'")),
    }
}

fn restart(lab: &Lab, standby: &str) -> Verdict {
    lab.restart_instance(standby)?;
    lab.wait_for_full_strength()
}
