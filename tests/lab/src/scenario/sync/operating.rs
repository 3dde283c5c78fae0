//! Nothing breaks: `sync` is switched on and off, and the primary moves.

use std::time::{Duration, Instant};

use super::{ANY_ONE, OFF, ON, SHORT_TIMEOUT, assert_record_written};
use crate::error::unexpected;
use crate::harness::Lab;
use crate::harness::sync::{Rule, USERS_OWN};
use crate::scenario::Verdict;
use crate::scenario::switchovers_round::after;
use crate::wait;

const RELOAD_LIMIT: Duration = Duration::from_secs(5);
/// The first commit of a new primary waits until a standby has connected.
const FIRST_COMMIT: Duration = Duration::from_millis(1500).saturating_add(wait::MARGIN);
/// As pgbaton-sync(7) asks: a standby that has reached the old primary just before the address left finds out only by sending.
const REPORT_OFTEN: &str = "wal_receiver_status_interval = '1s'";

/// The user's own setting is hidden, and comes back. The longest commit tells what the changes cost.
pub(crate) fn switched_on_while_rows_are_written(lab: &Lab) -> Verdict {
    let primary = lab.primary()?;
    // Before the user's setting is made: a lab on which `sync` was changed is rid of both for the next scenario.
    lab.change_sync(&[OFF])?;
    lab.nodes().iter().try_for_each(|node| lab.set_standby_names(node, USERS_OWN))?;
    let client = lab.patient_client()?;

    let start = Instant::now();
    lab.use_sync(ANY_ONE, &[ON])?;
    lab.remark(format!("in sync after {} ms", start.elapsed().as_millis()));
    lab.wait_for_words(&primary, "primary, 2 of 2 in sync")?;
    lab.change_sync(&[SHORT_TIMEOUT, ("sync_method", "first"), ("sync_standbys", "2")])?;
    lab.wait_until_all_in_sync(Rule::First(2))?;
    client.wait_for_rows(50)?;

    lab.change_sync(&[OFF])?;
    lab.wait_until_nothing_is_left_of_sync(Some(USERS_OWN))?;
    wait::until_true("the user's setting in effect", RELOAD_LIMIT, || Ok(lab.standby_names(&primary)? == USERS_OWN))?;
    lab.wait_until_idle()?;

    lab.finish(client)?;
    lab.assert_no_failures()
}

/// The record names no primary, so it stays as it is.
pub(crate) fn switchovers<const COUNT: usize>(lab: &Lab) -> Verdict {
    lab.nodes().iter().try_for_each(|node| lab.configure(node, REPORT_OFTEN))?;
    lab.use_sync(ANY_ONE, &[ON])?;
    let (client, mark) = (lab.patient_client()?, lab.mark_logs()?);
    // The patient one may sit out its socket's timeout on the node that the address has left.
    let (impatient, mut outages) = (lab.writing_client()?, Vec::new());
    impatient.wait_for_rows(1)?;

    for round in 1..=COUNT {
        let next = after(lab, &lab.primary()?)?;
        let before = impatient.acknowledged();
        lab.switch_over_to(&next)?;
        client.wait_for_rows(50)?;
        impatient.wait_for_rows(1)?;
        outages.push(impatient.longest_gap(before).as_millis());
        let longest = client.longest_commit(0);
        if longest >= FIRST_COMMIT {
            return unexpected(format!(
                "switchover {round}, to {next}: a commit took {longest:?}, allowed {FIRST_COMMIT:?}"
            ));
        }
        lab.wait_for_full_strength()?;
    }

    lab.wait_until_all_in_sync(ANY_ONE)?;
    assert_record_written(lab, &mark, 0)?;
    lab.remark(format!("outages of {outages:?} ms"));
    impatient.stop()?.assert_nothing_lost()?;
    lab.finish(client)?;
    lab.assert_no_failures()
}
