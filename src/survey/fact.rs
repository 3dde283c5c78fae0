//! A fact that may be missing.

/// What was looked for, or why it is not known.
pub type Fact<T> = Result<T, Unknown>;

/// Why a fact is not known, as a sentence for an administrator. The caller decides what holds instead, and whether to log it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Unknown(pub String);
