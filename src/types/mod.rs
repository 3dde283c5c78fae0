//! The value types that all parts of the agent share.

mod about;
mod choice;
mod claim;
mod conninfo;
mod exit;
mod gather;
mod history;
mod hold;
mod kept;
mod lsn;
mod members;
mod moment;
mod node;
mod order;
mod promotion;
mod record;
mod score;
mod server;
mod shared_settings;
mod slot;
mod standby_names;
mod state;
mod text;
mod units;
mod version;
mod vote;

pub use about::{About, Pending};
pub use choice::{Degraded, Follow, LogFormat, Rejoin, SyncMethod, SyncMode, UseSlots};
pub use claim::{Claim, Nodes, Rank, Recorded, listed};
pub use conninfo::{Conninfo, ConninfoError};
pub use exit::{ExitCode, Failure};
pub use history::{Common, History, PromotionId, Stretch, SystemId};
pub use hold::Hold;
pub use kept::KeptAside;
pub use lsn::{Lsn, ParsePositionError, Position, Timeline};
pub use members::Members;
pub use moment::{Moment, ParseMomentError};
pub use node::{NodeName, ParseNodeNameError};
pub use order::{Order, Reply, Task};
pub use promotion::{Intent, Promotion, Succession};
pub use record::{Record, Stored};
pub use score::Score;
pub use server::{ControlState, PostmasterStatus, SenderState};
pub use shared_settings::SharedSettings;
pub use slot::{Slot, SlotName};
pub use standby_names::StandbyNames;
pub use state::{Role, State};
pub use text::{excerpt, for_shell, for_xml, is_true, quoted, stable_hash};
pub use units::{parse_size, parse_span, size, span};
pub use version::{Newer, Versioned};
pub use vote::{Ballot, Reach, Vote};

#[doc(hidden)]
pub use gather::{Gather, sort_by_key};
