//! What the loss of commits does to the subscriptions of a database.

use super::overview::ask;
use crate::policy::overview::facts::Overview;
use crate::policy::subscriptions::RENEWAL;
use crate::sys::Deadline;
use crate::types::NodeName;

/// Every role may read that, on a standby too.
const ENABLED: &str = "select subname || ' in database ' || datname as subscription \
    from pg_subscription join pg_database db on db.oid = subdbid where subenabled order by 1";

/// A warning for each that this node's server has. A publisher never sends again what was confirmed to it.
pub fn warnings_of_loss(overview: &Overview, node: &NodeName, deadline: Deadline) -> Vec<String> {
    let asked = Vec::from_iter(overview.status.member(node.as_str()));
    let answer = match ask(overview, &asked, &[ENABLED.to_owned()], deadline).pop() {
        Some((_, Ok(answer))) => answer,
        Some((_, Err(_))) | None => {
            return vec![format!(
                "if the database has a subscription, it SKIPS the rows that are lost; afterwards {RENEWAL}"
            )];
        }
    };
    let warning = |name: &str| {
        format!("the subscription {} SKIPS the rows that are lost; afterwards {RENEWAL}", name.escape_debug())
    };
    answer.all("subscription").into_iter().map(warning).collect()
}
