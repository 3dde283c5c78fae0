//! The files in and beside the data directory.

pub mod as_owner;
pub mod auto_conf;
pub mod control;
pub mod data_directory;
pub(crate) mod entry;
pub(crate) mod hba_check;
pub mod io;
pub(crate) mod keep_size;
pub mod layout;
pub mod pidfile;
pub(crate) mod prerequisites;
pub mod promise;
mod scratch;
pub mod settings;
pub(crate) mod shared_hba;
pub mod shared_settings;
pub mod signal_file;
pub(crate) mod translations;
pub(crate) mod unlogged;
pub(crate) mod usage;
pub(crate) mod validity;
pub mod volume;

// The paths of earlier releases.
#[doc(hidden)]
pub use self::settings as words;
#[doc(hidden)]
pub mod standby_names {
    pub use crate::instance::files::auto_conf::write_standby_names as write;
}
