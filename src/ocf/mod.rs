//! The OCF protocol: what Pacemaker gives to an agent and what it expects back.

mod action;
mod environment;
mod exit;
mod metadata;
mod notification;
mod request;

pub use action::{ADVISED, Action, Advised};
pub use environment::Environment;
pub use exit::report;
pub use metadata::{CLONE_ATTRIBUTES, DESCRIPTION, SUMMARY, meta_data};
pub use notification::{Moment, Notification, Operation};
pub use request::{Meta, Request};
