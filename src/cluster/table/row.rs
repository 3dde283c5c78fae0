//! What a row of the table consists of, and the macro that turns the table into code.

use std::marker::PhantomData;
use std::ops::Deref;

use crate::types::Newer;

/// The format that this agent writes.
const CURRENT: u32 = 1;

/// The description of one attribute.
#[derive(Clone, Copy, Debug)]
pub struct Row {
    pub name: Name,
    pub place: Place,
    pub if_newer: IfNewer,
    /// What follows from a newer text, in the manual's words. Empty if the manual's general rule covers it.
    #[cfg(test)]
    pub effect: &'static str,
}

/// How an attribute's name is made from that of the resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Name {
    /// `pgbaton-<resource>-<suffix>`
    Suffix(&'static str),
    /// `pgbaton-<resource>-<suffix>-<seconds since 1970>`
    SuffixAndTime(&'static str),
    /// The resource's name between these two texts.
    Around(&'static str, &'static str),
    /// One name for all resources.
    Fixed(&'static str),
}

/// Where Pacemaker keeps an attribute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// A cluster property in the set `pgbaton-<resource>`.
    Property,
    /// A cluster property in a set of its own name, which can be created and deleted as a whole.
    PropertyInOwnSet,
    /// The element `pgbaton` in the CIB's status section, until all nodes are down.
    Status,
    /// A node attribute in the configuration.
    Permanent,
    /// A node attribute in the CIB's status section, until the node leaves.
    Transient,
    /// A node attribute outside the CIB, until the node leaves. Only a change of this kind starts no transition.
    Private,
    /// A meta attribute of the clone, in the set `pgbaton-<resource>-pause`.
    PauseSet,
    /// A meta attribute of the primitive, in the set `pgbaton-<resource>-restore`.
    RestoreSet,
    /// A meta attribute of the primitive, in the set `pgbaton-<resource>-upgrade`.
    UpgradeSet,
}

impl Place {
    /// The id of the set of meta attributes for a pause.
    pub fn pause_set(resource: &str) -> String {
        format!("pgbaton-{resource}-pause")
    }

    /// The id of the set of meta attributes for a restore.
    pub fn restore_set(resource: &str) -> String {
        format!("pgbaton-{resource}-restore")
    }

    /// The id of the set of meta attributes for a major upgrade.
    pub fn upgrade_set(resource: &str) -> String {
        format!("pgbaton-{resource}-upgrade")
    }

    /// The id of the resource's set of cluster properties.
    pub fn property_set(resource: &str) -> String {
        format!("pgbaton-{resource}")
    }
}

/// How a text in a newer format is treated, and one that is malformed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IfNewer {
    /// The reader is told, since it would not be safe to go on without the value. A malformed text is ignored with a
    /// warning.
    Recognized,
    /// Both count as missing, with a warning.
    IgnoredWithWarning,
    /// Both count as missing.
    Ignored,
    /// The codec makes a value of any text.
    Accepted,
}

/// A value as the text of an attribute, in format 1.
pub trait Codec: Sized {
    /// `None` for any other text. That includes one with the mark of a newer format, unless the row says otherwise.
    fn parse(text: &str) -> Option<Self>;

    fn print(&self) -> String;
}

/// What a stored text amounts to.
#[derive(Debug, PartialEq, Eq)]
pub enum Decoded<T> {
    Value(T),
    Newer(Newer),
    /// It counts as missing, and deserves a warning.
    Unreadable,
    Missing,
}

/// A row, with the type whose [`Codec`] reads and writes its text.
#[derive(Debug)]
pub struct Attribute<T> {
    pub(super) row: Row,
    pub(super) value: PhantomData<T>,
}

impl<T> Deref for Attribute<T> {
    type Target = Row;

    fn deref(&self) -> &Row {
        &self.row
    }
}

impl Row {
    /// The attribute's name for this resource. Of a name with a time, it is the part before the time.
    pub fn name(&self, resource: &str) -> String {
        match self.name {
            Name::Suffix(suffix) => format!("pgbaton-{resource}-{suffix}"),
            Name::SuffixAndTime(suffix) => format!("pgbaton-{resource}-{suffix}-"),
            Name::Around(before, after) => format!("{before}{resource}{after}"),
            Name::Fixed(name) => name.to_owned(),
        }
    }

    /// The resource for which the attribute has this name, if names of its kind end in a suffix.
    pub fn resource_in<'a>(&self, name: &'a str) -> Option<&'a str> {
        let Name::Suffix(suffix) = self.name else { return None };
        name.strip_prefix("pgbaton-")?.strip_suffix(suffix)?.strip_suffix('-')
    }

    /// Reads a text with this parser of format 1, and treats any other as the row says.
    pub fn decode_with<T>(&self, text: &str, parse: impl FnOnce(&str) -> Option<T>) -> Decoded<T> {
        // Elsewhere the mark is left to the codec: a text may begin with the name of a node, and that may be `v2`.
        if self.if_newer == IfNewer::Recognized
            && let Some(newer) = newer_version(text)
        {
            return Decoded::Newer(newer);
        }
        if let Some(value) = parse(text) {
            return Decoded::Value(value);
        }
        match self.if_newer {
            IfNewer::Recognized | IfNewer::IgnoredWithWarning if !text.is_empty() => Decoded::Unreadable,
            IfNewer::Recognized | IfNewer::IgnoredWithWarning | IfNewer::Ignored | IfNewer::Accepted => {
                Decoded::Missing
            }
        }
    }
}

impl<T: Codec> Attribute<T> {
    /// Reads a text as the row says.
    pub fn decode(&self, text: &str) -> Decoded<T> {
        self.decode_with(text, T::parse)
    }

    /// The text to store.
    pub fn encode(&self, value: &T) -> String {
        value.print()
    }
}

/// The format that a text is marked with, if it is later than this agent's.
pub fn newer_version(text: &str) -> Option<Newer> {
    let mark = text.split_whitespace().next()?;
    mark.strip_prefix('v')?.parse().ok().filter(|version| *version > CURRENT).map(Newer)
}

/// Makes one constant for each row, and `TABLE`.
macro_rules! attributes {
    ($(
        $(#[$doc:meta])*
        $constant:ident: $value:ty {
            name: $name:expr,
            place: $place:ident,
            if_newer: $if_newer:ident,
            $(effect: $effect:literal,)?
        }
    )*) => {
        $(
            $(#[$doc])*
            pub const $constant: Attribute<$value> = Attribute {
                row: Row {
                    name: $name,
                    place: Place::$place,
                    if_newer: IfNewer::$if_newer,
                    #[cfg(test)]
                    effect: concat!($($effect)?),
                },
                value: std::marker::PhantomData,
            };
        )*

        /// Every attribute, in the order of the manual's list of newer entries.
        const TABLE: &[Row] = &[$($constant.row,)*];
    };
}

pub(super) use attributes;
