//! What the parsers of both forms return.

use std::ops::Range;

/// Why a text is not a valid connection string. The text may hold a password, so it is never shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConninfoError {
    /// A word without `=`.
    #[error("an option has no '='")]
    NoEquals,
    /// In a URI only.
    #[error("a parameter of the URI has more than one '='; write %3D for that in a value")]
    ExtraEquals,
    /// libpq's keywords consist of lower-case letters, digits and `_`.
    #[error("an option name is not a valid libpq keyword")]
    Keyword,
    /// A quoted value has no closing quote.
    #[error("a quote is not closed")]
    OpenQuote,
    /// In a URI only.
    #[error("a '%' is not followed by two hexadecimal digits other than 00; write %25 for the character itself")]
    Percent,
    /// In a URI only.
    #[error(
        "an IPv6 address in brackets is empty, unclosed, contains '/', or is not followed by a port, '/', '?' or ','"
    )]
    Bracket,
}

/// The two forms of a connection string.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Form {
    Pairs,
    /// With the offsets of the list of hosts and ports, and of the `?`.
    Uri {
        hosts: Range<usize>,
        query: Option<usize>,
    },
}

/// One option and its place in the text.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Opt {
    pub(super) key: String,
    pub(super) value: String,
    /// Where the value is. `None` when it is not one contiguous piece, as with several hosts in a URI.
    pub(super) raw: Option<Range<usize>>,
    /// The text to delete when the option is removed.
    pub(super) extent: Range<usize>,
}

/// The key, if it has the shape of a libpq keyword.
pub(super) fn checked(key: &str) -> Result<String, ConninfoError> {
    let word = key.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'_');
    if word && !key.is_empty() { Ok(key.to_owned()) } else { Err(ConninfoError::Keyword) }
}
