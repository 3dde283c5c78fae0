//! What the actions do, by subject. Each subject is a small struct whose fields name everything it needs.

pub(crate) mod archiving;
pub(crate) mod blind;
pub(crate) mod checks;
pub(crate) mod election;
pub(crate) mod elsewhere;
pub(crate) mod follow;
pub(crate) mod primary;
pub(crate) mod rejoin;
pub(crate) mod report;
pub(crate) mod server;
pub(crate) mod slots;
pub(crate) mod standby;
pub(crate) mod transition;
