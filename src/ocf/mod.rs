//! The OCF protocol: what Pacemaker gives to an agent and what it expects back.

mod environment;
mod exit;
mod metadata;
mod notification;
mod request;

pub use environment::Environment;
pub use exit::report;
pub use metadata::{ADVISED, Advised, CLONE_ATTRIBUTES, DESCRIPTION, SUMMARY, meta_data};
pub use notification::{Moment, Notification, Operation};
pub use request::{Action, Meta, Request};
