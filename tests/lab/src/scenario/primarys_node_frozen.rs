//! The primary's node stands still and does not know it. When it goes on, another one must not write beside it.

use std::time::Duration;

use super::Verdict;
use crate::error::Result;
use crate::harness::Lab;
use crate::wait;

const DETECTION_LIMIT: Duration = Duration::from_secs(30);

/// It goes on long after another node has taken over.
pub(super) fn primarys_node_frozen(lab: &Lab) -> Verdict {
    lab.use_synchronous_commit()?;
    let old = lab.primary()?;
    let before = lab.boots();
    let client = lab.writing_client()?;
    client.wait_for_rows(50)?;

    lab.freeze(&old)?;

    lab.wait_for_another_primary(&old)?;
    lab.assert_only_fenced(&old, &before)?;
    lab.thaw(&old)?;
    client.wait_for_rows(50)?;
    client.stop()?.assert_nothing_lost()?;
    lab.assert_no_failures()
}

/// It goes on in the very moment in which the others have ordered its fencing, still sure to be the primary.
/// A DC that is back any earlier may rejoin unfenced, and stay the primary.
pub(super) fn primarys_node_thawed_too_late(lab: &Lab) -> Verdict {
    lab.use_synchronous_commit()?;
    let (old, witness) = (lab.primary()?, lab.a_standby()?);
    let before = fencings(lab, &witness, &old)?;
    let client = lab.writing_client()?;
    client.wait_for_rows(50)?;

    lab.freeze(&old)?;
    wait::until_true("the order to fence it", DETECTION_LIMIT, || Ok(fencings(lab, &witness, &old)? > before))?;
    lab.thaw(&old)?;

    lab.wait_for_another_primary(&old)?;
    client.wait_for_rows(50)?;
    client.stop()?.assert_nothing_lost()?;
    lab.assert_no_failures()
}

/// How often the node was fenced, including an order that is pending.
fn fencings(lab: &Lab, witness: &str, node: &str) -> Result<usize> {
    let history = lab.run(witness, &["stonith_admin", "--history", node, "--verbose", "--output-as=xml"])?;
    Ok(history.matches("<fence_event ").count())
}
