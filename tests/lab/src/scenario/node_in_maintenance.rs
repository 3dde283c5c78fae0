//! One node is in maintenance: its instance runs on, and Pacemaker neither monitors it nor tells it anything.

use std::time::Duration;

use super::Verdict;
use crate::harness::Lab;
use crate::wait;

/// `election_timeout`, a promotion that fails for it, and the recovery from that.
const WITHOUT_A_VOTE: Duration = Duration::from_secs(150);

/// The vote of that standby never comes. Both timeouts are the examples', so the first promotion fails.
pub(super) fn crash_while_a_standby_is_in_maintenance(lab: &Lab) -> Verdict {
    let (primary, standby) = (lab.primary()?, lab.a_standby()?);
    let client = lab.writing_client()?;
    lab.expect_failures_of("pgsql", "promote");
    in_maintenance(lab, &standby, || {
        lab.signal_server(&primary, "KILL")?;
        lab.wait_for_failure("monitor", &primary)?;
        let before = client.acknowledged();
        wait::until_true("a write", WITHOUT_A_VOTE, || Ok(client.acknowledged() > before))
    })?;
    client.stop()?.assert_no_two_writers()?;
    lab.wait_for_full_strength()
}

/// Pacemaker knows of no primary until its probe has answered.
pub(super) fn refresh_of_a_primary_in_maintenance(lab: &Lab) -> Verdict {
    let (primary, before) = (lab.primary()?, lab.boots());
    let client = lab.writing_client()?;
    in_maintenance(lab, &primary, || {
        lab.run_somewhere(&["crm_resource", "--refresh", "--resource", "pgsql-clone", "--node", &primary])?;
        lab.wait_for_primary_on(&primary)?;
        lab.wait_until_idle()
    })?;
    lab.wait_for_full_strength()?;
    let report = client.stop()?;
    report.assert_no_two_writers()?;
    report.assert_nothing_lost()?;
    lab.assert_nobody_fenced(&before)?;
    lab.assert_primary(&primary)
}

fn in_maintenance(lab: &Lab, node: &str, story: impl FnOnce() -> Verdict) -> Verdict {
    let attribute = ["crm_attribute", "--type", "nodes", "--node", node, "--name", "maintenance"];
    lab.run_somewhere(&[&attribute[..], &["--update", "on"]].concat())?;
    let told = lab.wait_until_idle().and_then(|()| story());
    let ended = lab.run_somewhere(&[&attribute[..], &["--delete"]].concat());
    told.and(ended.map(drop))
}
