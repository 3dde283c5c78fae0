//! Rejoining an instance that cannot follow the primary.

pub mod archive;
pub mod aside;
pub mod attempt;
pub mod diagnosis;
pub mod directory;
pub mod failure;
pub mod next;
pub mod placing;
pub mod repair;
pub mod requested;
pub mod retention;
pub mod retry;
pub mod standing;
pub mod traces;
pub mod unarchived;
pub mod version;
