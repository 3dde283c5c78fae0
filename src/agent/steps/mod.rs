//! What the actions do, by subject. Each subject is a small struct whose fields name everything it needs.
//!
//! The constructors of the subjects that many others contain are `#[inline(never)]`. Otherwise each action gets its own
//! copy of the code for every path to them, which costs tens of kilobytes.

pub(crate) mod archiving;
pub(crate) mod blind;
pub(crate) mod change;
pub(crate) mod checks;
pub(crate) mod election;
pub(crate) mod elsewhere;
mod erased;
pub(crate) mod follow;
pub(crate) mod primary;
pub(crate) mod rejoin;
pub(crate) mod report;
pub(crate) mod server;
pub(crate) mod slots;
pub(crate) mod standby;
pub(crate) mod sync;
pub(crate) mod transition;
