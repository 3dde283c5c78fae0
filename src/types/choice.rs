//! The values of the parameters that take one of a few words.

/// Whether the agent keeps replication slots (the parameter `slots`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UseSlots {
    /// Where `max_slot_wal_keep_size` bounds what a slot can retain.
    Auto,
    /// Always.
    Yes,
    /// Never.
    No,
}

/// Whether a deep monitor returns 190 or 191 for a degraded instance (the parameter `degraded`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Degraded {
    /// The monitor returns these codes.
    Report,
    /// Only the node attribute shows it.
    Hide,
}

/// What a planned step may do to unlogged tables and sequences (the parameter `unlogged`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnloggedData {
    /// It keeps their contents, or is refused.
    Keep,
    /// They are a cache, and it may empty them.
    Discard,
}

/// Which server the standbys follow (the parameter `follow`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Follow {
    /// The host in `primary_conninfo`, which the agent leaves alone.
    Conninfo,
    /// The promoted node: the agent updates the host in `primary_conninfo`.
    Promoted,
}

/// How the agent may repair an instance that cannot follow the primary (the parameter `rejoin`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rejoin {
    /// Not at all: an administrator repairs it.
    None,
    /// An instance that has diverged is rewound.
    Rewind,
    /// In addition, an instance that cannot be rewound is cloned from the primary.
    Clone,
}

/// Whether the agent makes commits synchronous (the parameter `sync`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncMode {
    /// It leaves `synchronous_standby_names` to the administrator.
    Off,
    /// Commits wait for as many standbys as there are, up to `sync_standbys`.
    On,
    /// Commits always wait for `sync_standbys` standbys.
    Strict,
}

/// Which standbys a commit waits for (the parameter `sync_method`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SyncMethod {
    /// Whichever confirm it first.
    Any,
    /// Those with the highest priority among the connected ones.
    First,
}

/// How the agent words its messages to syslog (the parameter `log_format`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// A sentence.
    Text,
    /// An object with that sentence.
    Json,
}
