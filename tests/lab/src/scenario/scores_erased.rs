//! After a short split, a controller erases the other nodes' attributes from the cluster configuration later than the attribute
//! daemon has written them again. Without their scores, no standby can take over.

use std::time::Duration;

use super::Verdict;
use crate::harness::Lab;

const RANKING_LIMIT: Duration = Duration::from_secs(30);
/// The score of the second best standby.
const SECOND: i64 = 990;

pub(super) fn scores_erased(lab: &Lab) -> Verdict {
    let primary = lab.primary()?;
    let scores = format!("//node_state[@uname!='{primary}']//nvpair[@name='master-pgsql']");
    // A change of any score would bring all of them back.
    lab.wait_until("ranked standbys", RANKING_LIMIT, |state| state.scores.values().all(|score| *score >= SECOND))?;

    // From 2.1.7 on, Pacemaker itself undoes that edit, though not a controller's.
    lab.change(&["cibadmin", "--delete-all", "--force", "--xpath", &scores])?;

    lab.wait_for_full_strength()?;
    lab.assert_primary(&primary)?;
    lab.assert_no_failures()
}
