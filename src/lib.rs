//! pgbaton: PostgreSQL high availability under Pacemaker.
//!
//! [`agent`] has the OCF actions, and [`operator`] the administrator's commands. Both get their facts from [`survey`],
//! leave decisions to [`policy`], and act through [`instance`] and [`cluster`]. `docs/architecture.md` describes the
//! layers, follows a promotion and a rejoin through the code, and says where a change goes.

pub mod agent;
pub mod cluster;
mod compat;
pub mod instance;
pub mod ocf;
pub mod operator;
pub mod parameters;
pub mod policy;
mod secret_names;
pub mod survey;
pub mod sys;
pub mod types;

// The paths of earlier releases.
#[doc(hidden)]
pub use agent as action;
