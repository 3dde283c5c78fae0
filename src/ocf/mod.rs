//! The OCF protocol: what Pacemaker gives to an agent and what it expects back.

mod action;
mod exit;
mod metadata;
mod request;

pub use action::{ADVISED, Action, Advised};
pub use exit::exit_reason;
pub use exit::report;
pub use metadata::{CLONE_ATTRIBUTES, DESCRIPTION, meta_data};
pub use request::{Environment, Meta, Moment, Operation, Request};
