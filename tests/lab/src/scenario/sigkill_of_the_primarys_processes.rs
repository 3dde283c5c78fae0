//! All of the primary's server processes die at once; its node lives on.

use super::Verdict;
use super::operator::reload::{restarts, with_entry};
use crate::harness::Lab;

pub(super) fn sigkill_of_the_primarys_processes(lab: &Lab) -> Verdict {
    let old = lab.primary()?;
    let client = lab.writing_client()?;
    client.wait_for_rows(50)?;

    lab.signal_server(&old, "KILL")?;

    // Whether it comes back where it was or elsewhere: what it acknowledged is on its disk.
    client.wait_for_rows(50)?;
    client.stop()?.assert_nothing_lost()?;
    lab.assert_only_failure("monitor", &old)
}

/// Pacemaker plans again while the instance is stopped, as it does whenever a standby reports that it has ceased to stream.
pub(super) fn recovery_restarts_no_standby(lab: &Lab) -> Verdict {
    const ABORTS_THE_TRANSITION: &str = "[ $1 != stop ] || attrd_updater --name lab-stop --update $$";
    let (old, client) = (lab.primary()?, lab.writing_client()?);
    client.wait_for_rows(50)?;

    restarts(lab, &[&old], &|| {
        with_entry(lab, &old, ABORTS_THE_TRANSITION, &|| {
            lab.signal_server(&old, "KILL")?;
            lab.wait_for_failure("monitor", &old)?;
            client.wait_for_rows(50)
        })?;
        lab.run(&old, &["attrd_updater", "--name", "lab-stop", "--delete"])?;
        lab.assert_only_failure("monitor", &old)?;
        lab.clean_up_failures()
    })?;
    client.stop()?.assert_nothing_lost()
}
