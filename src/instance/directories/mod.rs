//! Replacing a data directory, as a rejoin, a restore and an upgrade do: the directories that belong to it, the node's
//! own files in it, where a new one is made, and where the old one is kept.

pub(super) mod control_file;
pub mod keep_aside;
pub(super) mod kept;
pub mod lock;
pub mod obstacles;
pub mod outside;
pub mod own_files;
pub(super) mod paths;
pub mod restored;
pub mod staging;
pub(super) mod tablespaces;
pub(super) mod tree;
