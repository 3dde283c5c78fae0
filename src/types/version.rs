//! The result of reading a text that another version of the agent may have written.

/// The value in a text, unless the text is in a later format.
pub type Versioned<T> = Result<T, Newer>;

/// The later format that a text is marked with. It is displayed as the rest of a sentence whose subject is the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("was written by a newer pgbaton (format {0})")]
pub struct Newer(pub u32);
