//! May a command go ahead, and when is it done? One file for each; the rules that they share are in `findings`.

pub mod absence;
pub mod convert;
pub mod drill;
pub mod loss;
pub mod own_commits;
pub mod reinit;
pub mod schedule;
pub mod switchover;
pub mod turn;
