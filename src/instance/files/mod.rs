//! The files in and beside the data directory.

pub mod as_owner;
pub mod control;
pub mod data_directory;
pub mod io;
pub mod layout;
pub mod pidfile;
pub mod promise;
pub mod settings;
pub mod signal_file;
pub mod volume;
pub mod words;
