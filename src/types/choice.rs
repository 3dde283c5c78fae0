//! The values of the parameters that are one of a few words.

/// Whether the agent keeps replication slots, the parameter `slots`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UseSlots {
    /// Where `max_slot_wal_keep_size` bounds what a slot can retain.
    Auto,
    /// Everywhere.
    Yes,
    /// Nowhere.
    No,
}

/// Whether a deep monitor answers 190 and 191 for a degraded instance, the parameter `degraded`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Degraded {
    /// It does.
    Report,
    /// Only the node attribute shows it.
    Hide,
}

/// Whom the standbys follow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Follow {
    /// Whom `primary_conninfo` names. It is left as it is.
    Conninfo,
    /// The promoted node: the agent keeps the host in `primary_conninfo` right.
    Promoted,
}

/// The value of the parameter `rejoin`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rejoin {
    /// A person does it.
    None,
    /// An instance that has diverged is rewound.
    Rewind,
    /// What cannot be rewound is made anew from the primary.
    Clone,
}
