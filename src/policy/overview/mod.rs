//! The whole cluster as one node sees it, and what follows from that for an administrator.

pub mod definition;
pub mod facts;
pub mod pacemaker;
