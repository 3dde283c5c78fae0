//! What administrators have overruled: the property `pgbaton_overruled-<resource>`. It is shown to people, and
//! keeps what a rewind has kept aside since from being removed.
//!
//! Entries are separated by `;;`, newest first, each as `<time>;<who>;<command>;<why or ->;<what>[;<what>...]`. They are
//! not part of the promotion history, because an agent of any release rewrites that, and not each leads to a promotion.

use super::cib::Cib;
use super::formats::{from_stored_words, stored_words};
use super::record::property_tool;
use super::table::{Codec, Decoded, OVERRULED};
use super::{Cluster, ClusterError, bounded};
use crate::sys::Deadline;
use crate::types::Decision;

/// The oldest entries are dropped beyond this: every node gets the whole value with each change.
const MAX_BYTES: usize = 4800;

/// Newest first.
pub fn read(cib: &Cib, cluster: &Cluster) -> Vec<Decision> {
    parse(&cib.property(&OVERRULED.name(&cluster.resource)).unwrap_or_default())
}

pub(super) fn parse(text: &str) -> Vec<Decision> {
    match OVERRULED.decode(text) {
        Decoded::Value(decisions) => decisions,
        Decoded::Newer(_) | Decoded::Unreadable | Decoded::Missing => Vec::new(),
    }
}

/// The caller has the cluster's turn, so nobody else has added one since `cib` was read. A second call with the same
/// `cib` replaces the entry of the first.
pub fn add(cib: &Cib, cluster: &Cluster, decision: Decision, deadline: Deadline) -> Result<(), ClusterError> {
    let mut all = read(cib, cluster);
    all.insert(0, decision);
    let tool = property_tool(cluster, &OVERRULED.name(&cluster.resource)).args(["--update", &OVERRULED.encode(&all)]);
    Ok(tool.run(bounded(deadline)).map(drop)?)
}

impl Codec for Vec<Decision> {
    fn parse(text: &str) -> Option<Self> {
        let first = parse_entry(text.split(";;").next()?)?;
        Some([first].into_iter().chain(text.split(";;").skip(1).filter_map(parse_entry)).collect())
    }

    fn print(&self) -> String {
        let mut text = String::new();
        for entry in self.iter().map(entry_text) {
            if text.is_empty() {
                text = entry;
            } else if text.len() + entry.len() < MAX_BYTES {
                text = format!("{text};;{entry}");
            } else {
                break;
            }
        }
        text
    }
}

fn parse_entry(text: &str) -> Option<Decision> {
    let [at, who, command, why, ref what @ ..] = text.split(';').collect::<Vec<_>>()[..] else { return None };
    Some(Decision {
        at: at.parse().ok().filter(|_| !at.contains(' '))?,
        who: from_stored_words(who),
        command: from_stored_words(command),
        why: (why != "-").then(|| from_stored_words(why)),
        what: what.iter().map(|text| from_stored_words(text)).collect(),
    })
}

fn entry_text(Decision { at, who, command, why, what }: &Decision) -> String {
    let mut text = at.to_string();
    for words in [who, command, why.as_deref().unwrap_or_default()].into_iter().chain(what.iter().map(String::as_str)) {
        let stored = stored_words(words);
        text = format!("{text};{}", if stored.is_empty() { "-" } else { &stored });
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Moment;

    fn decision(at: u64, why: Option<&str>) -> Decision {
        let [who, command] = ["alice@srv2", "accept-loss"].map(str::to_owned);
        Decision { at: Moment(at), who, command, why: why.map(str::to_owned), what: vec!["a; b".into(), "c".into()] }
    }

    #[test]
    fn a_reason_stays_text() {
        let all = vec![decision(9, Some("fire;; \"Süd\" $(id)")), decision(8, None)];
        assert_eq!(Vec::<Decision>::parse(&all.print()), Some(all));
    }

    #[test]
    fn the_oldest_entries_are_dropped() {
        let all: Vec<_> = (0..500).rev().map(|at| decision(at, None)).collect();
        let kept = Vec::<Decision>::parse(&all.print()).unwrap();
        assert!(kept.len() > 20 && kept.len() < 500 && kept[..] == all[..kept.len()], "{}", kept.len());
    }
}
