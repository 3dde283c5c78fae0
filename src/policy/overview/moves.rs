//! The constraints that are meant to be temporary.

use super::definition::Move;
use super::facts::Overview;
use super::pacemaker::Member;
use crate::types::NodeName;

/// The id of the ban that keeps a new node from promotion until it has caught up.
pub fn joining_ban_id(clone: &str, node: &NodeName) -> String {
    format!("cli-ban-{clone}-joining-{node}")
}

/// The command that removes a constraint, and none about another node. `crm_resource --clear` does not find a preference
/// that has a lifetime (seen with 2.1.5).
pub fn clear_command(constraint: &Move) -> String {
    match constraint.until {
        Some(_) => format!("cibadmin --delete --xpath \"//rsc_location[@id='{}']\"", constraint.id),
        None => format!("crm_resource --clear -r {} --node {}", constraint.resource, constraint.node),
    }
}

/// Whether this is the constraint of a switchover that has expired, or has done its work.
pub fn is_spent(overview: &Overview, constraint: &Move) -> bool {
    constraint.is_switchover && (constraint.has_expired(overview.at) || is_established(overview, &constraint.node))
}

/// Whether this node would stay the primary without a constraint. Until its first monitor the old primary has the
/// higher score.
pub fn is_established(overview: &Overview, node: &NodeName) -> bool {
    let Some(primary) = overview.status.promoted().filter(|it| it.name == *node && it.doing.is_none()) else {
        return false;
    };
    let is_lower = |other: &Member| other.name == *node || other.role.is_none() || other.score < primary.score;
    !primary.has_failed && overview.status.members.iter().all(is_lower)
}
