//! A cluster with `sync=on` that the released agent has set up is upgraded. Then it is downgraded, once as it is, and
//! once with `sync=off`.

use std::path::Path;

use super::{ANY_ONE, OFF, ON, bring_back, lose_for_now};
use crate::error::unexpected;
use crate::harness::{Client, Lab};
use crate::package;
use crate::scenario::Verdict;
use crate::scenario::upgrade_and_downgrade::{assert_all_was_read, packages};

pub(crate) fn upgrade(lab: &Lab) -> Verdict {
    let (released, current) = packages(lab)?;
    lab.keep_much_wal()?;
    lab.use_sync(ANY_ONE, &[ON])?;
    let client = lab.patient_client()?;

    install(lab, &client, current)?;
    lab.use_sync(ANY_ONE, &[ON])?;
    fail_over(lab, &client)?;
    lab.wait_until_all_in_sync(ANY_ONE)?;

    install(lab, &client, released)?;
    fail_over(lab, &client)?;
    lab.wait_until_all_in_sync(ANY_ONE)?;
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

fn switch_off_and_downgrade(lab: &Lab, client: &Client, released: &Path) -> Verdict {
    lab.change_sync(&[OFF])?;
    lab.wait_until_nothing_is_left_of_sync(None)?;
    lab.wait_for_full_strength()?;
    install(lab, client, released)?;

    let new = lab.a_standby()?;
    lab.switch_over_to(&new)?;
    lab.wait_for_full_strength()?;
    match (lab.left_of_sync(None)?, lab.standby_names(&new)?) {
        (None, names) if names.is_empty() => Ok(()),
        (left, names) => unexpected(format!("sync=off has left {left:?} behind, and {new} has the setting '{names}'")),
    }
}
