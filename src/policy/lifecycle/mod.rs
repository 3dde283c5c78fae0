//! Starting, stopping, monitoring, promoting and demoting the local instance.

pub mod deferred_start;
pub mod demote;
pub mod monitor;
pub mod overrides;
pub mod progress;
pub mod promote;
pub mod raised;
pub mod start;
pub mod stop;
pub mod without_primary;
