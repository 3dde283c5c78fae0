//! The value types that all parts of the agent share.

mod choice;
mod conninfo;
mod exit;
mod gather;
mod history;
mod hold;
mod lsn;
mod members;
mod node;
mod record;
mod score;
mod server;
mod slot;
mod state;
mod text;
mod version;
mod vote;

pub use choice::{Degraded, Follow, Rejoin, UseSlots};
pub use conninfo::{Conninfo, ConninfoError};
pub use exit::{ExitCode, Failure};
pub use gather::Gather;
pub use history::{Common, History, PromotionId, Stretch, SystemId};
pub use hold::Hold;
pub use lsn::{Lsn, ParsePositionError, Position, Timeline};
pub use members::Members;
pub use node::{NodeName, ParseNodeNameError};
pub use record::{Record, Stored};
pub use score::Score;
pub use server::{ControlState, PostmasterStatus, SenderState};
pub use slot::{Slot, SlotName};
pub use state::{Role, State};
pub use text::{excerpt, quoted, stable_hash};
pub use version::{Newer, Versioned};
pub use vote::{Ballot, Reach, Vote};
