//! The table of attributes: every node attribute, cluster property and meta attribute that pgbaton keeps in Pacemaker.
//!
//! A row gives the type whose [`Codec`] reads and writes the text, the name, the place, and how a text in a
//! [newer format](super::formats) is treated. `effect` is what the readers make of that, if it
//! is more than the loss of an ignored entry, or nothing.
//!
//! A new row needs a sample in `tests.rs`, and its lines in `docs/internals/stored-state.md`; the tests say which.
//! The name, the place and the text of a released row never change.

mod row;
#[cfg(test)]
mod tests;
mod values;

pub use row::{Attribute, Codec, Decoded, Place, Row, newer_version};
pub use values::Promotions;
pub use values::{Announced, Checkpoint, Handover, KindOfReason, Mark};

use row::Name::{Around, Fixed, Suffix, SuffixAndTime};
use row::{IfNewer, attributes};
use values::InModule;

use crate::policy::archive::extent::Extent;
use crate::policy::archive::files::WalSet;
use crate::policy::clients::connections::Connections;
use crate::policy::clients::pgbouncer::Pause;
use crate::policy::commands::schedule::Scheduled;
use crate::policy::commands::turn::Entry;
use crate::policy::overview::definition::{ACCEPTED_ON, DRILLED, RESTORED_ON};
use crate::policy::overview::drain::Drain;
use crate::policy::site::facts::Heard;
use crate::policy::site::readiness::TicketRequest;
use crate::policy::upgrade::plan::Plan;
use crate::policy::upgrade::progress::{UPGRADE, Unfinished};
use crate::policy::upgrade::rollback::WayBack;
use crate::types::{Ballot, Decision, History, Hold, Intent, Lsn, Order, Record, Score, Timeline};

attributes! {
    /// The last primary, and the history of its timeline.
    RECORD: Record {
        name: Suffix("record"),
        place: Property,
        if_newer: Recognized,
        effect: "No promotion. A primary never replaces it.",
    }

    /// The nodes that have the acknowledged commits.
    SYNC_RECORD: InModule {
        name: Suffix("sync"),
        place: Property,
        if_newer: Accepted,
        effect: "No promotion. A primary replaces it before it changes its setting.",
    }

    /// A timeline ID that is not on record yet, and has no other place.
    ANNOUNCED: Announced {
        name: Suffix("announced"),
        place: Property,
        if_newer: Recognized,
        effect: "No promotion, since a timeline ID might be used twice.",
    }

    /// The highest timeline ID that a promotion was about to use.
    RESERVED: Timeline {
        name: Suffix("reserved"),
        place: Private,
        if_newer: Recognized,
        effect: "No promotion, since a timeline ID might be used twice.",
    }

    /// The final position of a stopped node.
    FINAL_POSITION: InModule {
        name: Suffix("left"),
        place: Permanent,
        if_newer: Recognized,
        effect: "No other node is promoted until that node votes. Only that node replaces it.",
    }

    /// Why a node must not be promoted.
    DISQUALIFICATION: InModule {
        name: Suffix("lacks"),
        place: Permanent,
        if_newer: Accepted,
        effect: "The node is disqualified all the same.",
    }

    /// A node's vote, or its final position.
    BALLOT: Ballot {
        name: Around("pgbaton-", ""),
        place: Private,
        if_newer: Recognized,
        effect: "A voter is waited for until `election_timeout`. Any other node's ballot prevents a promotion, since it may be a \
            final position.",
    }

    /// A primary's own copy of the record, for as long as it is promoted.
    TIMELINE: Record {
        name: Suffix("timeline"),
        place: Private,
        if_newer: Recognized,
        effect: "Its node is a primary of unknown history; nothing is rewound or cloned on that account.",
    }

    /// The timeline of a standby that is refused because it was created by hand.
    BY_HAND: History {
        name: Around("pgbaton_by_hand-", ""),
        place: Private,
        if_newer: Ignored,
    }

    /// The promotion history.
    LEDGER: Promotions {
        name: Suffix("ledger"),
        place: Property,
        if_newer: Recognized,
        effect: "It is neither shown nor replaced, so promotions are not entered.",
    }

    /// The oldest WAL that the primary has.
    OLDEST: Lsn {
        name: Suffix("oldest"),
        place: Private,
        if_newer: IgnoredWithWarning,
    }

    /// The history of a primary whose election obeyed the record of synchronous commits.
    COVERED: History {
        name: Around("pgbaton_covered-", ""),
        place: Private,
        if_newer: IgnoredWithWarning,
    }

    /// What the archive has.
    ARCHIVED: Extent {
        name: Around("pgbaton_archived-", ""),
        place: Private,
        if_newer: IgnoredWithWarning,
    }

    /// The files that a standby has for the archive, and that the primary lacks.
    UNARCHIVED: WalSet {
        name: Around("pgbaton_unarchived-", ""),
        place: Private,
        if_newer: IgnoredWithWarning,
    }

    /// How many failover slots a subscriber could use on this node.
    SLOT_COPIES: u32 {
        name: Around("pgbaton_slots-", ""),
        place: Private,
        if_newer: IgnoredWithWarning,
    }

    /// The WAL that each node needs.
    HOLD: Hold {
        name: Suffix("hold"),
        place: Private,
        if_newer: IgnoredWithWarning,
    }

    /// A node's versions, pending restarts and replies.
    ABOUT: InModule {
        name: Suffix("about"),
        place: Private,
        if_newer: IgnoredWithWarning,
    }

    /// What may lead to an outage on a node. With the usual name it would replace the ballots of a resource
    /// `<resource>-warnings`, which earlier releases accept.
    WARNINGS: InModule {
        name: Around("pgbaton_warnings-", ""),
        place: Private,
        if_newer: IgnoredWithWarning,
    }

    /// The administrator's exclusion of a synchronous standby, or its priority.
    RANK: InModule {
        name: Suffix("sync"),
        place: Permanent,
        if_newer: IgnoredWithWarning,
    }

    /// A command that is to run at the time in the name.
    SCHEDULED: Scheduled {
        name: SuffixAndTime("scheduled"),
        place: Property,
        if_newer: IgnoredWithWarning,
    }

    /// What a command has paused in PgBouncer.
    PAUSED: Pause {
        name: Suffix("paused"),
        place: PropertyInOwnSet,
        if_newer: IgnoredWithWarning,
        effect: "This node does not resume PgBouncer, and pauses none.",
    }

    /// The checkpoint that a command wants before it pauses PgBouncer.
    CHECKPOINT: Checkpoint {
        name: Suffix("checkpoint"),
        place: PropertyInOwnSet,
        if_newer: Ignored,
    }

    /// The `admin_epoch` of the last write of [`SYNC_RECORD`]. The time may follow, which no release reads.
    SYNC_RECORD_EPOCH: InModule {
        name: Suffix("sync-epoch"),
        place: Property,
        if_newer: Ignored,
    }

    /// That epoch and a copy of [`SYNC_RECORD`], which a replaced configuration leaves alone.
    SYNC_RECORD_COPY: InModule {
        name: Suffix("sync-copy"),
        place: Status,
        if_newer: Ignored,
    }

    /// A fail count under a name that no real failure has, by which Pacemaker is made to forget a probe.
    FAIL_COUNT: InModule {
        name: Around("fail-count-", "#pgbaton_0"),
        place: Transient,
        if_newer: Ignored,
    }

    /// The promotion score: `pcmk_promotion_score_name` in Pacemaker's sources.
    SCORE: Score {
        name: Around("master-", ""),
        place: Transient,
        if_newer: Ignored,
    }

    /// The node and the version of a major upgrade, and whether it is committed.
    UNFINISHED_UPGRADE: Unfinished {
        name: Fixed(UPGRADE),
        place: UpgradeSet,
        if_newer: Ignored,
    }

    /// Whether a refusal has counted the node's vote.
    TALLY: Mark {
        name: Suffix("tally"),
        place: Private,
        if_newer: Ignored,
    }

    /// When the old primary was demoted.
    HANDOVER: Handover {
        name: Suffix("handover"),
        place: Private,
        if_newer: Ignored,
    }

    /// Who has asked for a switchover, and why.
    INTENT: Intent {
        name: Suffix("intent"),
        place: Private,
        if_newer: Ignored,
    }

    /// An administrator asks for the site's ticket.
    ACTIVATION: TicketRequest {
        name: Around("pgbaton_activation-", ""),
        place: Private,
        if_newer: Ignored,
    }

    /// The node that is drained, who has asked for that, and why. It is the same for all resources.
    DRAINED: Drain {
        name: Fixed("pgbaton_drained"),
        place: PropertyInOwnSet,
        if_newer: Ignored,
        effect: "The node is in an ordinary standby mode, and no other is drained.",
    }

    /// The command that a node runs, and whether it has the turn. It is the same for all resources.
    TURN: Entry {
        name: Fixed("pgbaton_turn"),
        place: Private,
        if_newer: Ignored,
    }

    /// The other site's last position, and the node's own.
    HEARD: Heard {
        name: Suffix("heard"),
        place: Private,
        if_newer: Ignored,
    }

    /// How far the standbys are behind.
    LAG: InModule {
        name: Suffix("lag"),
        place: Private,
        if_newer: Ignored,
    }

    /// Why a node shows its state.
    REASON: InModule {
        name: Suffix("reason"),
        place: Private,
        if_newer: Ignored,
    }

    /// The kind of the last reason that a node has given for a failure.
    REASON_KIND: KindOfReason {
        name: Around("pgbaton_reason_kind-", ""),
        place: Transient,
        if_newer: Ignored,
    }

    /// The directories that a node has kept aside.
    KEPT: InModule {
        name: Suffix("kept"),
        place: Permanent,
        if_newer: Ignored,
    }

    /// The losses that administrators have accepted, and the findings that they have ignored.
    OVERRULED: Vec<Decision> {
        name: Around("pgbaton_overruled-", ""),
        place: Property,
        if_newer: Ignored,
    }

    /// What a major upgrade changes, while the nodes are asked to check it or to prepare for it. It repeats `settings`,
    /// so it goes nowhere but where that parameter is.
    UPGRADE_PLAN: Plan {
        name: Fixed("pgbaton-upgrade-plan"),
        place: UpgradeSet,
        if_newer: Ignored,
        effect: "The upgrade is refused.",
    }

    /// What has come of that on a node.
    UPGRADE_ANSWER: InModule {
        name: Around("pgbaton_upgrade_answer-", ""),
        place: Private,
        if_newer: Ignored,
        effect: "The upgrade is refused.",
    }

    /// The last major upgrade, and what its rollback needs.
    WAY_BACK: WayBack {
        name: Around("pgbaton_upgraded-", ""),
        place: Property,
        if_newer: Ignored,
    }

    /// An order for an instance that cannot start.
    REQUEST: Order {
        name: Suffix("request"),
        place: Private,
        if_newer: Ignored,
    }

    /// The clients that this node wakes when it gets a virtual address.
    CONNECTIONS: Connections {
        name: Suffix("connections"),
        place: Private,
        if_newer: Ignored,
    }

    /// The heartbeat of a primary whose server refuses the agent's login.
    BLIND: String {
        name: Suffix("blind"),
        place: Private,
        if_newer: Accepted,
    }

    /// The heartbeat of a standby that has not streamed for long.
    NOT_STREAMING: String {
        name: Suffix("not-streaming"),
        place: Private,
        if_newer: Accepted,
    }

    /// Present if the instance has run since its node joined.
    HERE: String {
        name: Suffix("here"),
        place: Private,
        if_newer: Accepted,
    }

    /// A token that shows its writer that Corosync delivers messages.
    RING: String {
        name: Suffix("ring"),
        place: Private,
        if_newer: Accepted,
    }

    /// What the instance is doing.
    STATE: String {
        name: Around("", "-state"),
        place: Transient,
        if_newer: Accepted,
    }

    /// The administrator's address for a node.
    ADDRESS: String {
        name: Suffix("address"),
        place: Permanent,
        if_newer: Accepted,
    }

    /// The day of a node's last drill. With the usual hyphen it would be the ballot of a resource `drilled`.
    DRILL: String {
        name: Fixed(DRILLED),
        place: Permanent,
        if_newer: Accepted,
    }

    /// Pacemaker's switch that makes a pause.
    PAUSE_MAINTENANCE: String {
        name: Fixed("maintenance"),
        place: PauseSet,
        if_newer: Accepted,
    }

    /// Who has asked for a pause.
    PAUSED_BY: String {
        name: Fixed("pgbaton-paused-by"),
        place: PauseSet,
        if_newer: Accepted,
    }

    /// Pacemaker's switch that stops all instances for a restore.
    RESTORE_TARGET_ROLE: String {
        name: Fixed("target-role"),
        place: RestoreSet,
        if_newer: Accepted,
    }

    /// The node on which a restore is under way.
    RESTORE_ON: String {
        name: Fixed(RESTORED_ON),
        place: RestoreSet,
        if_newer: Accepted,
    }

    /// The node whose restore has replaced the records.
    RESTORE_ACCEPTED_ON: String {
        name: Fixed(ACCEPTED_ON),
        place: RestoreSet,
        if_newer: Accepted,
    }

    /// Pacemaker's switch that stops all instances for a major upgrade.
    UPGRADE_TARGET_ROLE: String {
        name: Fixed("target-role"),
        place: UpgradeSet,
        if_newer: Accepted,
    }
}

/// The resource that has an attribute with the name of this resource's ballots, such as `pgsql` for `pgsql-left`.
pub(super) fn namesake(resource: &str) -> Option<String> {
    let ballot = BALLOT.name(resource);
    // Earlier releases accept a resource such as `pgsql-paused`, so an upgrade must not refuse to start it.
    let is_accepted =
        |row: &&Row| matches!(row.place, Place::PropertyInOwnSet | Place::Status) || row.name == SYNC_RECORD_EPOCH.name;
    let mut rows = TABLE.iter().filter(|row| !is_accepted(row));
    rows.find_map(|row| row.resource_in(&ballot)).map(str::to_owned)
}
