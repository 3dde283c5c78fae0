//! The files in and beside the data directory.

pub mod as_owner;
pub mod auto_conf;
pub mod config_files;
pub mod control;
pub mod data_directory;
pub mod entry;
pub mod hba_check;
pub mod io;
pub mod keep_size;
pub mod layout;
pub mod pidfile;
pub mod prerequisites;
pub mod promise;
mod scratch;
pub mod settings;
pub mod shared_hba;
pub mod shared_settings;
pub mod signal_file;
pub mod translations;
pub mod unlogged;
pub mod usage;
pub mod validity;
pub mod volume;
