//! The files in and beside the data directory.

pub mod as_owner;
pub(in crate::instance) mod auto_conf;
pub mod control;
pub mod data_directory;
pub mod io;
pub mod layout;
pub mod pidfile;
pub mod promise;
pub mod settings;
pub mod shared_settings;
pub mod signal_file;
pub mod standby_names;
pub mod volume;
pub mod words;
