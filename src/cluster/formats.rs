//! The versions of the texts that agents exchange. Clusters are upgraded node by node, so any of them may come from another version.
//!
//! **The mark.** A text without a mark is in format 1, the only one so far. A later format that format 1's readers must not
//! interpret begins with the word `v2`, `v3` and so on. Format 1 is never marked, because agents from before the mark would
//! reject it. A compatible addition needs no new format: ballots may end with further words, and so may the permanent attributes,
//! whose leading number counts such additions. A later agent must go on reading every earlier format, and must not write a new
//! one until all nodes can read it. The rules for newer texts are only a safety net, for a downgrade or a forgotten node.
//!
//! **Malformed texts** are an administrator's typing errors, since no agent writes them. They are ignored, where that matters with
//! a warning that quotes name and value, and the readable entries beside them count. So a primary rewrites a malformed record.
//!
//! **Newer texts.** Each row of the table of attributes, `src/cluster/table/mod.rs`, says how one is treated and what follows.
//!
//! Only the candidate refuses its promotion for a newer text, and it names the command that removes the text. The election's rules
//! are in [`crate::policy::election::ballots`]. The notes and the rejoin marker are
//! local JSON files, with a field `version` each.

pub(super) use super::table::newer_version;
use super::table::{Attribute, Codec, Decoded, Row};
use super::{Cluster, ClusterError};
use crate::types::{Newer, NodeName, Versioned};

/// Reads an attribute's text, which may belong to a node, as its row says. `None` if it counts as missing.
pub(super) fn decode<T: Codec>(
    cluster: &Cluster,
    attribute: &Attribute<T>,
    node: Option<&NodeName>,
    text: &str,
) -> Option<Versioned<T>> {
    decode_with(cluster, attribute, node, text, T::parse)
}

/// Like `decode`, for a text whose module takes it apart itself.
pub(super) fn decode_with<T>(
    cluster: &Cluster,
    row: &Row,
    node: Option<&NodeName>,
    text: &str,
    parse: impl FnOnce(&str) -> Option<T>,
) -> Option<Versioned<T>> {
    match row.decode_with(text, parse) {
        Decoded::Value(value) => Some(Ok(value)),
        Decoded::Newer(newer) => Some(Err(newer)),
        Decoded::Unreadable => {
            warn_of(cluster, &row.name(&cluster.resource), node, text);
            None
        }
        Decoded::Missing => None,
    }
}

/// Like [`decode`], for a reader that can do without a newer text: it is ignored with a warning.
pub(super) fn decode_current<T: Codec>(
    cluster: &Cluster,
    attribute: &Attribute<T>,
    node: Option<&NodeName>,
    text: &str,
) -> Option<T> {
    let value = decode(cluster, attribute, node, text)?;
    if value.is_err() {
        warn_of(cluster, &attribute.name(&cluster.resource), node, text);
    }
    value.ok()
}

/// Adds the warning that this text is ignored to the cluster's remarks.
pub(super) fn warn_of(cluster: &Cluster, name: &str, node: Option<&NodeName>, text: &str) {
    cluster.remarks.add(match node {
        Some(node) => format!("ignoring the attribute {name} of {node}: '{text}'"),
        None => format!("ignoring '{name}' in the cluster configuration: '{text}'"),
    });
}

/// A person's or a program's words as part of a text: short, in printable ASCII, and without what separates entries or
/// needs quoting in a configuration that `pcs` or `crm` exports.
pub(super) fn free_text(text: &str) -> String {
    let harmless = |c: char| match c {
        ';' => ',',
        '"' | '`' => '\'',
        _ if c.is_whitespace() => ' ',
        _ if c.is_ascii_graphic() && !"\\$".contains(c) => c,
        _ => '?',
    };
    text.trim().chars().take(100).map(harmless).collect()
}

/// The error for a private attribute that is newer and cannot be done without.
pub(super) fn unreadable_attribute(name: &str, node: &NodeName, why: Newer) -> ClusterError {
    let command = remove_command(name, node);
    ClusterError::Unreadable(format!(
        "the attribute {name} of {node} {why}; upgrade pgbaton on this node, or remove it with: {command}"
    ))
}

/// The command that removes a private attribute.
pub(super) fn remove_command(name: &str, node: &NodeName) -> String {
    format!("attrd_updater -n {name} -N {node} -p -D")
}

/// Like [`free_text`], but [`from_stored_words`] gives the words back. What may not be stored is percent-encoded, which
/// an earlier release shows as it is.
pub(super) fn stored_words(text: &str) -> String {
    let mut stored = String::new();
    for character in printable(text).trim().chars().take(100) {
        if is_encoded(character) {
            stored.extend(character.to_string().bytes().map(|byte| format!("%{byte:02X}")));
        } else {
            stored.push(character);
        }
    }
    stored
}

/// Reads [`stored_words`], and what releases have stored. The result is safe to print.
pub(super) fn from_stored_words(stored: &str) -> String {
    let (mut text, mut rest) = (String::new(), stored.trim());
    while let Some(first) = rest.chars().next() {
        let (character, length) = encoded_character(rest).unwrap_or((first, first.len_utf8()));
        text.push(character);
        rest = &rest[length..];
    }
    printable(&text).chars().take(100).collect()
}

fn printable(text: &str) -> String {
    let harmless = |c: char| {
        if c.is_whitespace() {
            ' '
        } else if c.is_control() {
            '?'
        } else {
            c
        }
    };
    text.chars().map(harmless).collect()
}

fn is_encoded(character: char) -> bool {
    !character.is_ascii() || ";\"`\\$".contains(character)
}

/// The encoded character at the beginning, and the length of its code. `100%41` is just that.
fn encoded_character(text: &str) -> Option<(char, usize)> {
    let mut bytes = Vec::new();
    while bytes.len() < 4 {
        let digits = text.get(3 * bytes.len()..3 * bytes.len() + 3)?.strip_prefix('%')?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        if let Ok(decoded) = std::str::from_utf8(&bytes) {
            return decoded.chars().next().filter(|it| is_encoded(*it)).map(|it| (it, 3 * bytes.len()));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::table::RESERVED;
    use crate::types::{Ballot, Hold, Lsn, Record, Timeline};

    #[test]
    fn words_are_stored_in_ascii_and_come_back_as_they_were() {
        for text in ["mise à jour; \"noyau\" `uname` $x \\", "обновление ядра 🙂", "100% of %41, %C3 and %zz"]
        {
            let stored = stored_words(text);
            assert!(stored.is_ascii() && !stored.contains([';', '"', '`', '$', '\\']), "{stored}");
            assert_eq!(from_stored_words(&stored), text);
        }
        assert_eq!(from_stored_words("a%C2%9B\x1b b"), "a?? b");
    }

    #[test]
    fn a_text_is_current_newer_or_malformed() {
        for (text, expected) in [
            ("7", Some(Ok(Timeline(7)))),
            ("v2 7", Some(Err(Newer(2)))),
            (" v13", Some(Err(Newer(13)))),
            ("v1 7", None),
            ("v2=7", None),
            ("vote", None),
            ("", None),
        ] {
            let cluster = Cluster::new("pgsql");
            assert_eq!(decode(&cluster, &RESERVED, None, text), expected, "{text:?}");
            let is_malformed = expected.is_none() && !text.is_empty();
            assert_eq!(cluster.remarks().all().len(), usize::from(is_malformed), "{text:?}");
        }
    }

    /// Agents from before the mark have these parsers.
    #[test]
    fn format_1_rejects_a_marked_text() {
        fn differs<T: std::str::FromStr>(text: &str) -> bool {
            text.parse::<T>().is_ok() && format!("v2 {text}").parse::<T>().is_err()
        }
        assert!(differs::<Ballot>("vote a 1 0/5") && differs::<Record>("7 a 1@0/0") && differs::<Hold>("v2=0/5"));
        assert!(differs::<Timeline>("2") && differs::<Lsn>("0/5"));
    }
}
