//! A fact that may be missing.

/// A value, or the reason why it is not known.
pub type Fact<T> = Result<T, Unknown>;

/// Why a fact is not known, as a message for an administrator. The caller decides what to assume instead, and whether
/// to log it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Unknown(pub String);
