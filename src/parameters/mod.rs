//! The resource's parameters.

mod table;

pub use table::Parameters;
