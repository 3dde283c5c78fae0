//! The cluster that runs on the nodes: looking at it, building it, its PostgreSQL instances.

pub(crate) mod build;
pub(crate) mod claim;
mod configured;
pub(crate) mod created;
pub(crate) mod database;
pub(crate) mod instances;
pub(crate) mod node_shell;
mod saved;
pub(crate) mod sites;
pub(crate) mod state;
