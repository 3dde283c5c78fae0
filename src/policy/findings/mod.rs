//! What is wrong with the cluster, what cures it, and what must not be done meanwhile?
//!
//! [`table::TABLE`] has every rule. A rule reads [`facts::ClusterFacts`], and enters what it finds in a
//! [`finding::FindingList`]. The commands differ only in the facts that they gather, and in their view of the result:
//!
//! | view | has | used by |
//! |---|---|---|
//! | [`views::Findings::issues`] | the warnings and errors about the running cluster | `status`, `--nagios`, `metrics` |
//! | [`views::Findings::checks`] | those, and all about the setup, by check | `doctor` |
//! | [`gate::permit`] | the first finding that forbids a step of an operation | every command that changes something |
//! | [`views::Findings::hindrance`] | the first finding that keeps a standby from following by itself | every command that waits for one |
//!
//! The rules about the setup are in [`crate::policy::doctor`].

pub mod access;
mod archive;
mod changes;
mod cluster;
pub mod cures;
pub mod facts;
pub mod finding;
pub mod gate;
mod instances;
mod leftovers;
mod maintenance;
pub mod planned_move;
mod quorum;
pub mod row;
mod sites;
pub mod successors;
pub mod table;
#[cfg(test)]
mod tests;
mod upgrade;
pub mod views;
mod warnings;
