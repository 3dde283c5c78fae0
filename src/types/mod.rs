//! The value types that all parts of the agent share.

mod choice;
mod conninfo;
mod decision;
mod exit;
pub mod hba;
mod history;
mod lsn;
mod moment;
mod node;
mod notation;
mod order;
mod priorities;
mod reason_kind;
mod record;
mod reports;
mod score;
mod server_options;
mod setting_syntax;
mod shared_hba;
mod shared_settings;
mod slot;
mod state;
mod sync;
mod text;
mod transfer;
mod vote;
mod xml;

pub use choice::{Degraded, Follow, LogFormat, Rejoin, SyncMethod, SyncMode, UnloggedData, UseSlots};
pub use conninfo::percent_decoded;
pub use conninfo::{Conninfo, ConninfoError};
pub use decision::Decision;
pub use exit::{ExitCode, Failure};
pub use history::{Common, History, PromotionId, Stretch, SystemId};
pub use lsn::{Lsn, ParsePositionError, Position, Timeline};
pub use moment::{Moment, leading_offset};
pub use node::{NodeName, ParseNodeNameError};
pub use notation::{INFINITY, pacemaker_interval, pacemaker_score, pacemaker_timeout};
pub use order::{Order, Reply, Task, UpgradeStep};
pub use priorities::Priorities;
pub use reason_kind::{NO_SPACE, Reason, ReasonKind};
pub use record::{Newer, Record, Stored, Versioned};
pub use reports::{About, Intent, KeptAside, KeptVersion, LostCommits, Pending, Promotion, Succession};
pub use score::Score;
pub use server_options::{given_settings, split_words, start_option};
pub use shared_hba::{HbaReport, SharedHba};
pub use shared_settings::SharedSettings;
pub use slot::{Hold, Members, Slot, SlotName};
pub use state::{ControlState, PostmasterStatus, Role, SenderState, State};
pub use sync::{Nodes, Rank, Recorded, StandbyNames, SyncRecord, listed};
pub use text::{PSQL_OPTIONS, as_user, from_hex, is_false, joined};
pub use text::{excerpt, for_shell, for_xml, is_true, parse_size, parse_span, quoted, size, span, stable_hash};
pub use transfer::Transfer;
pub use vote::{Ballot, Reach, Vote};
pub use xml::{Element, xml_document};

/// Has a property test draw the same cases in every run, unless `PROPTEST_RNG_SEED` asks for others.
#[cfg(test)]
pub fn seeded() -> proptest::test_runner::Config {
    use proptest::test_runner::{Config, RngSeed};
    let config = Config::default();
    let rng_seed = if config.rng_seed == RngSeed::Random { RngSeed::Fixed(1) } else { config.rng_seed };
    Config { rng_seed, ..config }
}

/// The release, and after `+` a checksum of the sources that tells its builds apart.
pub const VERSION: &str = env!("PGBATON_VERSION");
