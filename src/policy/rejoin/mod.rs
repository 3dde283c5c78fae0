//! Rejoining an instance that cannot follow the primary.

pub mod archive;
pub mod aside;
pub mod attempt;
pub(crate) mod discard;
pub(crate) mod lost_commits;
pub mod marker;
pub(crate) mod obstacles;
pub mod placing;
pub(crate) mod plan;
pub(crate) mod reported_wal;
pub mod requested;
pub(crate) mod rewind_failure;
pub(crate) mod shown;
pub(crate) mod speed;
pub mod standing;

// The paths of earlier releases.
#[doc(hidden)]
pub use self::{
    attempt as retry, marker as next, marker as directory, marker as traces, marker as version, standing as diagnosis,
};
#[doc(hidden)]
pub mod failure {
    pub use crate::policy::rejoin::attempt::{
        RewindError, error_of_pg_rewind as of_pg_rewind, error_of_query as of_query,
    };
}
#[doc(hidden)]
pub mod repair {
    pub use crate::compat::repair::{Step, has_waited_enough, leaves_archive, steps, targets_timeline};
    pub use crate::policy::remedy::{LOOKS, drops_overrides};
}
#[doc(hidden)]
pub mod retention {
    pub use crate::policy::rejoin::aside::{KeptDirectory as Directory, surplus};
}
#[doc(hidden)]
pub mod unarchived {
    pub use crate::policy::rejoin::archive::{
        UnarchivedStep as Step, archive_command_for as command_for, unarchived_step as next,
    };
}
#[doc(hidden)]
pub use {
    self::standing::{
        Divergence, OwnWal, Prospect, Reference, Remedy, Standing, Trouble, prospect, remedy, standing,
        waits_for_primary,
    },
    crate::types::Rejoin,
};
