//! Two sites: two clusters with one database, of which only the one with the site ticket may promote.
//!
//! The other site appears as one node named `other_site`: in the record of the last primary, as an `application_name`,
//! and as the owner of a slot. So elections, rejoins and slots need no rules of their own for it.
//! `tests/models/sites` checks [`adoption`] and [`activation`] exhaustively.

pub mod activation;
pub mod adoption;
pub mod facts;
pub mod readiness;
pub mod report;
pub mod standby;
pub mod upstream;
