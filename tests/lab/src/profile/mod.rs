//! What the clusters of the field are like: how people really set up PostgreSQL, the agent and Pacemaker around it. A lab has one
//! profile; the plain one is what `pgbaton node prepare` and `pgbaton create` make.
//!
//! | file | what |
//! |---|---|
//! | `choices` | what there is to choose, and which choices do not go together |
//! | `draw` | a profile drawn by a seed |
//! | `repository` | the kinds of archive |
//! | `sync` | the agent's own synchronous commits |
//! | `text` | how a profile is written: `slots=yes,rejoin=clone` |
//! | `settings` | what a profile means for PostgreSQL, the agent and the cluster |

mod choices;
mod draw;
mod repository;
mod settings;
mod sync;
mod text;

pub(crate) use choices::{
    Cascade, Commits, Constraint, Follow, Guard, Layout, Nodes, Profile, Rejoin, Role, Setup, Shared,
};
pub(crate) use repository::{ARCHIVE, LAGS, ONLY_SECOND, Repository, SECOND};
pub(crate) use settings::{MONITOR_ROLE, PASSWORD, PASSWORD_IN_FILE};
pub(crate) use sync::{QUICK_RETRY, SyncMethod, SyncMode, SyncStandbys};

use choices::{Archive, Delay, Slots, Wal};
