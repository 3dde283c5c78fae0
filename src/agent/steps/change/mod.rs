//! What a change of a reloadable parameter asks for. `reload-agent` is only a hint, so `monitor` does all of it too.

pub mod about;
pub mod configuration;
mod hba;
pub mod next_start;
pub mod notes;
pub mod parameters;
mod reload;
pub mod requests;
pub mod restart;
mod upgrade;
