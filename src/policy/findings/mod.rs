//! What is wrong with the cluster, what cures it, and what must not be done meanwhile?
//!
//! [`table::TABLE`] has every rule. A rule reads [`facts::Facts`], and enters what it finds on a [`sheet::Sheet`]. The
//! commands differ only in the facts that they gather, and in their view of the result:
//!
//! | view | has | used by |
//! |---|---|---|
//! | [`views::Findings::issues`] | the warnings and errors about the running cluster | `status`, `--nagios`, `metrics` |
//! | [`views::Findings::checks`] | those, and all about the setup, by check | `doctor` |
//! | [`gate::permit`] | the first finding that forbids a step of an operation | every command that changes something |
//! | [`views::Findings::hindrance`] | the first finding that keeps a standby from following by itself | every command that waits for one |
//!
//! The rules about the setup are in [`crate::policy::doctor`].

pub(crate) mod access;
mod archive;
mod changes;
mod cluster;
pub(crate) mod cures;
pub(crate) mod facts;
pub(crate) mod gate;
mod instances;
mod leftovers;
mod maintenance;
pub(crate) mod planned_move;
mod quorum;
pub(crate) mod row;
pub(crate) mod sheet;
mod sites;
pub(crate) mod successors;
pub(crate) mod table;
#[cfg(test)]
mod tests;
mod upgrade;
pub(crate) mod views;
mod warnings;
