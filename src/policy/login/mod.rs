//! How the agent reaches and logs in to its own server.

pub mod address;
pub mod hba;
pub mod passfile;
pub mod refusal;
pub mod unanswered;
