//! Public items of earlier releases that the crate no longer uses. Each is an adapter to the crate-private code that has
//! replaced it, and is re-exported under its old path. Nothing else in the crate may call into this module, except
//! that `cluster` reads the sentences of [`older_nodes`].

pub(crate) mod archive;
pub(crate) mod findings;
pub mod mandate;
pub(crate) mod older_nodes;
pub(crate) mod orders;
pub mod placeholders;
pub(crate) mod rejoin;
pub(crate) mod repair;
pub(crate) mod states;
