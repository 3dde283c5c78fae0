//! The value types that all parts of the agent share.

mod choice;
mod conninfo;
mod exit;
mod gather;
mod history;
mod lsn;
mod moment;
mod node;
mod order;
mod record;
mod reports;
mod score;
mod shared_settings;
mod slot;
mod state;
mod sync;
mod text;
mod vote;

pub use choice::{Degraded, Follow, LogFormat, Rejoin, SyncMethod, SyncMode, UseSlots};
pub use conninfo::{Conninfo, ConninfoError};
pub use exit::{ExitCode, Failure};
pub use history::{Common, History, PromotionId, Stretch, SystemId};
pub use lsn::{Lsn, ParsePositionError, Position, Timeline};
pub use moment::{Moment, ParseMomentError};
pub use node::{NodeName, ParseNodeNameError};
pub use order::{Order, Reply, Task};
pub use record::{Newer, Record, Stored, Versioned};
pub use reports::{About, Intent, KeptAside, Pending, Promotion, Succession};
pub use score::Score;
pub use shared_settings::SharedSettings;
pub use slot::{Hold, Members, Slot, SlotName};
pub use state::{ControlState, PostmasterStatus, Role, SenderState, State};
pub use sync::{Claim, Nodes, Rank, Recorded, StandbyNames, listed};
pub use text::{excerpt, for_shell, for_xml, is_true, parse_size, parse_span, quoted, size, span, stable_hash};
pub use vote::{Ballot, Reach, Vote};

#[doc(hidden)]
pub use gather::{Gather, sort_by_key};
