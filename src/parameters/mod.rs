//! The resource's parameters.
//!
//! One table defines them. [`Parameters`], the complaints of `validate-all`, the environment of the rejoin worker, the
//! meta-data and `docs/parameters.md` are all made from it. To add a parameter, add an entry to
//! `table.rs` and run `make docs`.

mod complaints;
mod endpoint;
mod entry;
mod parsers;
mod table;

pub use endpoint::Endpoint;
pub use entry::{Content, Entry, Unset};
pub use table::{Parameters, TABLE};
