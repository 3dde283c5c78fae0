//! Do the votes still hold after the candidate has fetched WAL from another standby?
//!
//! | the source | the other voters | the election |
//! |---|---|---|
//! | had reported its position, and is there | any | goes on |
//! | had only reported a minimum, and is there | any | is held again: it may have more |
//! | was lost | none is left | goes on: what it alone had is out of reach |
//! | was lost | some | is held again: they may have received more from it since they voted |

use crate::types::{Failure, NodeName};

/// Checks the votes after a fetch. `among` are the remaining voters; `hidden` is the source if it had only reported a
/// minimum.
///
/// # Errors
/// When the election has to be held again.
pub fn refuse_stale_votes(
    own: &NodeName,
    among: &[NodeName],
    hidden: Option<NodeName>,
    lost: &[NodeName],
) -> Result<(), Failure> {
    if let Some(source) = hidden.filter(|source| !lost.contains(source)) {
        return Err(Failure::generic(format!(
            "{source} could not report where its WAL ends; its known WAL was fetched, and the next election asks it again"
        )));
    }
    match among.iter().find(|node| !lost.is_empty() && *node != own) {
        None => Ok(()),
        Some(other) => Err(Failure::generic(format!(
            "a node was lost while its WAL was fetched, and {other} may have received more from it since it voted; the next \
             election asks it again"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table() {
        let names = |text: &str| text.split_whitespace().map(|name| name.parse().unwrap()).collect::<Vec<NodeName>>();
        let rows = [
            ("own source other", "", "", true),
            ("own source", "source", "", false),
            ("own", "source", "source", true),
            ("own other", "", "source", false),
        ];
        for (among, hidden, lost, goes_on) in rows {
            let found = refuse_stale_votes(&names("own")[0], &names(among), names(hidden).pop(), &names(lost));
            assert_eq!(found.is_ok(), goes_on, "{among}, {hidden}, {lost}");
        }
    }
}
