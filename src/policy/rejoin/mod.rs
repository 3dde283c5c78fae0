//! Rejoining an instance that cannot follow the primary.

pub mod archive;
pub mod aside;
pub mod attempt;
pub mod discard;
pub mod lost_commits;
pub mod marker;
pub mod obstacles;
pub mod placing;
pub mod plan;
pub mod reported_wal;
pub mod requested;
pub mod rewind_failure;
pub mod shown;
pub mod speed;
pub mod standing;
