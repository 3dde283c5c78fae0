//! Starting, stopping, monitoring, promoting and demoting the local instance.

pub(crate) mod deferred_start;
pub mod demote;
pub mod monitor;
pub mod overrides;
pub mod progress;
pub mod promote;
pub mod raised;
pub mod start;
pub mod stop;
pub(crate) mod without_primary;

// The paths of earlier releases.
#[doc(hidden)]
pub use self::promote as space;
#[doc(hidden)]
pub mod handover {
    pub use crate::policy::lifecycle::demote::{
        AFTER_CHECKPOINT as REST, Checkpoint, CheckpointFacts as Facts, Demoted, checkpoint, defends_score,
        repeats_checkpoint,
    };
}
#[doc(hidden)]
pub mod flush {
    pub use crate::policy::lifecycle::monitor::{FLUSH_HANGS as HANGS, FlushSeen as Seen, unflushed_since as since};
}
#[doc(hidden)]
pub mod misconfigured {
    pub use crate::policy::lifecycle::start::{SettingsVerdict as Verdict, settings_verdict as verdict};
}
#[doc(hidden)]
pub mod target_timeline {
    pub use crate::policy::lifecycle::overrides::{
        abandoned_timeline as abandoned, hides_checkpoint, timeline_ahead as ahead,
    };
}
#[doc(hidden)]
pub mod elsewhere {
    pub use crate::policy::lifecycle::progress::{ALL, CLOSE, close_standbys as close, successor};
}
