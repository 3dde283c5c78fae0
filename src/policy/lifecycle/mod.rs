//! Starting, stopping, monitoring, promoting and demoting the local instance.

pub mod demote;
pub mod elsewhere;
pub mod flush;
pub mod handover;
pub mod heading;
pub mod makeshift;
pub mod monitor;
pub mod progress;
pub mod promote;
pub mod raised;
pub mod start;
pub mod stop;
