//! A cluster without the parameter `sync` is upgraded from a release for which that meant `off`, and downgraded again.

use std::path::Path;

use super::{ANY_ONE, SECOND_ATTEMPT, bring_back, lose_for_now};
use crate::error::unexpected;
use crate::harness::{Client, Lab};
use crate::package;
use crate::scenario::Verdict;
use crate::scenario::upgrade_and_downgrade::{assert_all_was_read, packages};

/// Stricter than what the agent would set.
const OWN: &str = "ANY 2 (srv1, srv2, srv3)";

/// Commits become synchronous with the primary's upgrade, and asynchronous again with its downgrade.
pub(crate) fn upgrade(lab: &Lab) -> Verdict {
    let (released, current) = packages(lab)?;
    lab.write_parameters(&[("sync", "")])?;
    let client = lab.patient_client()?;

    install(lab, &client, &lab.a_standby()?, current)?;
    install(lab, &client, &lab.primary()?, current)?;
    lab.wait_until_all_in_sync(ANY_ONE)?;
    fail_over(lab, &client)?;

    lab.nodes().iter().try_for_each(|node| install(lab, &client, node, current))?;
    lab.wait_until_all_in_sync(ANY_ONE)?;
    fail_over(lab, &client)?;
    lab.wait_until_all_in_sync(ANY_ONE)?;

    // This standby has the agent's setting, and is promoted by a release that will take it back.
    let first = lab.a_standby()?;
    install(lab, &client, &first, released)?;
    lab.switch_over_to(&first)?;
    lab.wait_for_full_strength()?;
    lab.standbys()?.iter().try_for_each(|node| install(lab, &client, node, released))?;
    lab.wait_until_nothing_is_left_of_sync(None)?;
    finish(lab, client)
}

/// No node's setting changes, whichever version is promoted.
pub(crate) fn upgrade_with_own_setting(lab: &Lab) -> Verdict {
    let (released, current) = packages(lab)?;
    lab.write_parameters(&[("sync", "")])?;
    lab.nodes().iter().try_for_each(|node| lab.configure(node, &format!("synchronous_standby_names = '{OWN}'")))?;
    let client = lab.patient_client()?;

    for deb in [current, released] {
        let first = lab.a_standby()?;
        install(lab, &client, &first, deb)?;
        assert_own_setting(lab)?;
        lab.switch_over_to(&first)?;
        lab.wait_for_full_strength()?;
        assert_own_setting(lab)?;
        lab.standbys()?.iter().try_for_each(|node| install(lab, &client, node, deb))?;
        fail_over(lab, &client)?;
        assert_own_setting(lab)?;
    }
    finish(lab, client)
}

/// Returns after each node's next monitor.
fn install(lab: &Lab, client: &Client, node: &str, deb: &Path) -> Verdict {
    let servers = || lab.nodes().iter().map(|node| lab.server_of(node)).collect::<Result<Vec<_>, _>>();
    let before = servers()?;
    package::install(node, deb)?;
    lab.watch_sync(&format!("no restart after the installation on {node}"), SECOND_ATTEMPT, || {
        Ok(servers()? == before)
    })?;
    client.wait_for_rows(50)
}

fn fail_over(lab: &Lab, client: &Client) -> Verdict {
    let old = lab.primary()?;
    lose_for_now(lab, &[&old])?;
    lab.wait_for_another_primary(&old)?;
    bring_back(lab, &old)?;
    lab.wait_for_full_strength()?;
    client.wait_for_rows(50)
}

fn assert_own_setting(lab: &Lab) -> Verdict {
    let names = lab.nodes().iter().map(|node| lab.standby_names(node)).collect::<Result<Vec<_>, _>>()?;
    match lab.left_of_sync(None)? {
        None if names.iter().all(|names| names == OWN) => Ok(()),
        left => {
            unexpected(format!("all nodes should have '{OWN}', and have {names:?}; of the agent's there is {left:?}"))
        }
    }
}

fn finish(lab: &Lab, client: Client) -> Verdict {
    lab.finish(client)?;
    lab.nodes().iter().try_for_each(|node| assert_all_was_read(lab, node))?;
    lab.assert_no_failures()
}
