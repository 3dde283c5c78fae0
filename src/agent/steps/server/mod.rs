//! Starting and stopping the local server.

pub(crate) mod give_way;
pub(crate) mod launch;
pub(crate) mod overrides;
pub(crate) mod recovery;
pub(crate) mod relaunch;
pub(crate) mod shutdown;
pub(crate) mod target_timeline;
pub(crate) mod unarchived;
