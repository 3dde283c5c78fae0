//! What a change of a reloadable parameter asks for. `reload-agent` is only a hint, so `monitor` does all of it too.

pub(crate) mod about;
pub(crate) mod configuration;
mod hba;
pub(crate) mod next_start;
pub(crate) mod notes;
pub(crate) mod parameters;
mod reload;
pub(crate) mod requests;
pub(crate) mod restart;
mod upgrade;
