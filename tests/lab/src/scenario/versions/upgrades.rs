//! The minor upgrade of PostgreSQL that pgbaton-upgrades(7) describes.

use std::time::Duration;

use crate::error::unexpected;
use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::postgresql::Postgresql;
use crate::scenario::Verdict;
use crate::wait;

/// Before and after.
pub(crate) const MINOR: [&str; 2] = ["16.4", "16.10"];
const LIMIT: Duration = Duration::from_secs(120);

pub(crate) fn minor(lab: &Lab) -> Verdict {
    let (here, client) = (lab.a_standby()?, lab.writing_client()?);
    install_everywhere(lab, MINOR[1])?;
    wait::until_true("a pending restart on all nodes", LIMIT, || {
        let status = lab.type_in(&here, "pgbaton status")?.stdout;
        Ok(assert_says(&status, &["pending on srv1, srv2, srv3 for server_version"]).is_ok())
    })?;
    lab.expect(&here, "pgbaton restart --pending --yes", &[0])?;
    lab.wait_until_all_is_well(&here)?;
    assert_all_run(lab, MINOR[1])?;
    client.stop()?.assert_nothing_lost()?;
    lab.assert_no_failures()
}

pub(crate) fn install_everywhere(lab: &Lab, version: &str) -> Verdict {
    let postgresql = Postgresql::ensure(&lab.plan.suite, Some(version))?;
    lab.nodes().iter().try_for_each(|node| postgresql.install_on(node))
}

pub(super) fn assert_all_run(lab: &Lab, version: &str) -> Verdict {
    lab.nodes().iter().try_for_each(|node| match lab.sql(node, "show server_version")? {
        found if found.starts_with(version) => Ok(()),
        found => unexpected(format!("{node} runs {found}, not {version}")),
    })
}
