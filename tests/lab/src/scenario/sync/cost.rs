//! `sync=on` under the benchmark's loads. The figures are only reported.

use crate::bench::overhead;
use crate::harness::Lab;
use crate::package;
use crate::scenario::Verdict;
use crate::scenario::upgrade_and_downgrade::packages;

/// Under full load both standbys stay synchronous, no action fails and no row is lost.
pub(crate) fn costs_what_postgresql_costs(lab: &Lab) -> Verdict {
    overhead::throughput(lab, 2)?.iter().for_each(|ratio| lab.remark(ratio.to_string()));
    lab.assert_no_failures()
}

/// Every monitor of either version finds the primary running, with notes that the current version has written.
pub(crate) fn monitor_costs_what_it_did(lab: &Lab) -> Verdict {
    let (released, current) = packages(lab)?;
    lab.nodes().iter().try_for_each(|node| package::install(node, current))?;
    overhead::monitor_at_rest(lab, released).map(|ratio| lab.remark(ratio.to_string()))
}
