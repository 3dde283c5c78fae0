//! How a standby follows its primary, and what is done when it does not.

pub mod follow;
pub mod lag;
pub mod reconnection;
pub mod remedy;
pub mod standby_health;
pub mod stream;
