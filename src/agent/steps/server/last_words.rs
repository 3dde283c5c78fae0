//! The server's own account of its exit, for the action that fails of it.

use std::time::Duration;

use crate::agent::context::Context;
use crate::instance::process::{launch, processes};
use crate::sys::Deadline;
use crate::types::{Failure, ReasonKind};

/// Not from the action's time, which may be used up.
const READING: Duration = Duration::from_millis(200);

/// Why the server has exited, if it is down and its log ends with that.
pub fn read(cx: &Context) -> Option<String> {
    if processes::postmaster(cx.instance()).is_some() {
        return None;
    }
    launch::cause_of_exit(cx.instance(), Deadline::after(READING))
}

/// Puts them before the reason, since Pacemaker may cut off its end. A broken connection tells an administrator nothing.
pub fn add_to(cx: &Context, failure: Failure) -> Failure {
    let Some(words) = read(cx).filter(|_| failure.kind().is_none()) else { return failure };
    if failure.to_string().contains(&words) {
        return failure.with_kind(ReasonKind::ServerExited);
    }
    Failure::new(failure.code(), format!("{words}; {failure}")).with_kind(ReasonKind::ServerExited)
}
