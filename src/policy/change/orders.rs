//! Is an order in the parameter `request` obeyed?
//!
//! The parameter may stay in the resource definition for years, and every action gets it.
//!
//! 1. An order is noted before it is obeyed, and one that is noted is never obeyed. An action that is killed loses it.
//! 2. An action that begins an instance's life or changes its role only notes it: it was meant for what was before.
//! 3. Without notes nothing is obeyed, since it may have been obeyed already.
//! 4. It is obeyed only within a minute of its time. Clocks may differ, so the reply to an untimely order has this node's
//!    clock. A command that still waits then gives the order again, with that time.

use std::time::Duration;

use crate::types::{Order, Reply, Role, State};

/// For how many seconds an order is valid.
pub const VALID_FOR: u64 = 60;

/// How many orders are remembered. A monitor that was scheduled before a change may still bring an earlier one.
pub const REMEMBERED: usize = 16;

/// What to do about an order for this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It has been dealt with.
    Ignore,
    /// Note it, and give this reply.
    Decline(Reply),
    /// Note it, and carry it out.
    Obey,
}

/// Applies the rules. `noted` has the ids of earlier orders; `is_steady` is false for the actions of rule 2.
pub fn verdict_on(order: &Order, noted: Option<&[u64]>, is_steady: bool, now: u64) -> Verdict {
    match noted {
        Some(noted) if noted.contains(&order.id()) => Verdict::Ignore,
        _ if now.abs_diff(order.time) > VALID_FOR => Verdict::Decline(Reply::Untimely(now)),
        Some(_) if is_steady => Verdict::Obey,
        _ => Verdict::Decline(Reply::Refused(
            "the instance has just been started, probed, promoted or demoted; try again".to_owned(),
        )),
    }
}

/// With less time, a busy primary's shutdown would end as a crash.
const IN_PLACE: Duration = Duration::from_secs(60);

/// Why a server in this state is not restarted in this role. `time` is the timeout of `reload-agent`; zero in a monitor.
pub fn objection_to_restart(wanted: Role, state: &State, time: Duration) -> Option<String> {
    match state {
        State::Running(role) | State::Restricted { role, .. } if *role != wanted => {
            Some(format!("the server is a {role} now, and the request was for a {wanted}"))
        }
        State::Running(Role::Primary) if time < IN_PLACE => Some(format!(
            "a restart in place needs the operation reload-agent with a timeout of at least {} s; see pgbaton-settings(7)",
            IN_PLACE.as_secs()
        )),
        State::Restricted { role: Role::Primary, why } => Some(format!("the primary refuses the agent: {why}")),
        State::Running(_) | State::Restricted { .. } => None,
        _ => Some("the server does not accept connections; wait until it does".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_order_is_obeyed_once_and_never_late() {
        let order = Order::parse("1000 restart srv1").unwrap();
        for now in [940, 1000, 1060] {
            assert_eq!(verdict_on(&order, Some(&[1]), true, now), Verdict::Obey);
        }
        for now in [939, 1061] {
            assert_eq!(verdict_on(&order, Some(&[]), true, now), Verdict::Decline(Reply::Untimely(now)));
        }
        assert_eq!(verdict_on(&order, Some(&[1, order.id()]), true, 1000), Verdict::Ignore);
        for (noted, is_steady) in [(None, true), (Some(&[][..]), false)] {
            assert!(matches!(verdict_on(&order, noted, is_steady, 1000), Verdict::Decline(Reply::Refused(_))));
        }
    }
}
