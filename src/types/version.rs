//! The result of reading a text that another version of the agent may have written.

/// The value in a text, or why this version cannot read it.
pub type Versioned<T> = Result<T, Unreadable>;

/// Why a text cannot be read. It is displayed as the rest of a sentence whose subject is the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unreadable {
    /// It is marked with this later format version.
    #[error("was written by a newer pgbaton (format {0})")]
    Newer(u32),
    /// It has no such mark, and is not valid in the current format.
    #[error("is in no known format")]
    Malformed,
}
