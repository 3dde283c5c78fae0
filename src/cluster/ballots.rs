//! The ballots of an election: the private attribute `pgbaton-<resource>` of every node.
//!
//! Private attributes never reach the cluster configuration, so writing one starts no transition. Every node can read them,
//! and they disappear when their node leaves. A ballot is one of:
//!
//! | text | meaning |
//! |---|---|
//! | `vote <node,node,...> <timeline> <lsn> [replay=<bytes>] [serves=no] [replaying=yes] [unfit=<why>]` | this node's position in an election among these nodes, with the other fields of [`Reach`] |
//! | `unknown <node,node,...> <timeline or -> <lsn or -> <why>` | the position is unknown; the values are a lower bound |
//! | `unknown <node,node,...> <timeline> <lsn> final=yes <why>` | the instance is not consistent, and its WAL ends there; it is not waited for |
//! | `primary <node,node,...>` | the node accepts writes |
//! | `void <node,node,...>` | the node is being rewound or cloned, and its data does not count |
//! | `fork <node,node,...> <timeline> <lsn>` | the node is on a manually created timeline, which forked off there |
//! | `left <timeline> <lsn> [<system identifier>]` | the final position of a stopped instance, and its database |
//!
//! Unknown words at the end of a ballot are ignored, so words can be added without a new [format](super::formats). In a vote they
//! must come before `unfit=`, which extends to the end of the text. Agents from before the optional words treat a vote that has
//! them as no answer, and wait for that node. Agents from before `final=yes` read it as part of the reason: they wait for that
//! node in vain, and still count its lower bound.
//!
//! A vote is valid until the next promotion, because no node's WAL grows without a primary. The node that is promoted therefore
//! discards all votes first, so every existing vote is from after the last promotion. If an election is refused and the old
//! primary continues, each standby withdraws its own vote.

use std::fmt;
use std::str::FromStr;

use super::table::BALLOT;
use super::{Cluster, ClusterError, attributes, complete, formats};
use crate::sys::{Deadline, Running};
use crate::types::{Ballot, NodeName, Position, Reach, Vote};

/// The prefix of the reason of a node that is not waited for.
const FINAL: &str = "final=yes ";

impl fmt::Display for Ballot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Ballot::Vote(among, Vote::At(reach)) => write_vote(f, among, reach),
            Ballot::Vote(among, Vote::Primary) => write!(f, "primary {}", listed(among)),
            Ballot::Vote(among, Vote::Void) => write!(f, "void {}", listed(among)),
            Ballot::Vote(among, Vote::Fork(at)) => write!(f, "fork {} {} {}", listed(among), at.timeline, at.end),
            Ballot::Vote(among, Vote::Silent) => write!(f, "unknown {} - - silent", listed(among)),
            Ballot::Vote(among, Vote::Unknown { why, at_least }) => {
                let (among, why) = (listed(among), plain(why));
                match at_least {
                    Some(at) => write!(f, "unknown {among} {} {} {why}", at.timeline, at.end),
                    None => write!(f, "unknown {among} - - {why}"),
                }
            }
            Ballot::Vote(among, Vote::Incomplete { why, until: at }) => {
                write!(f, "unknown {} {} {} {FINAL}{}", listed(among), at.timeline, at.end, plain(why))
            }
            // No agent publishes this case.
            Ballot::Unreadable(why) => write!(f, "unknown  - - {why}"),
            Ballot::Final(at, None) => write!(f, "left {} {}", at.timeline, at.end),
            Ballot::Final(at, Some(system)) => write!(f, "left {} {} {system}", at.timeline, at.end),
        }
    }
}

/// Default values are omitted, so that every version can read the usual vote.
fn write_vote(f: &mut fmt::Formatter<'_>, among: &[NodeName], reach: &Reach) -> fmt::Result {
    let Reach { position, to_replay, serves, replaying, unfit } = reach;
    write!(f, "vote {} {} {}", listed(among), position.timeline, position.end)?;
    if *to_replay > 0 {
        write!(f, " replay={to_replay}")?;
    }
    if !serves {
        write!(f, " serves=no")?;
    }
    if *replaying {
        write!(f, " replaying=yes")?;
    }
    unfit.as_ref().map_or(Ok(()), |why| write!(f, " unfit={}", plain(why)))
}

/// The reason without characters that could break the ballot or the tool's output.
fn plain(why: &str) -> String {
    let plain: String = why.chars().filter(|c| c.is_ascii_graphic() || *c == ' ').take(200).collect();
    plain.replace('"', "'")
}

impl FromStr for Ballot {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let words: Vec<&str> = text.splitn(5, ' ').collect();
        match words.as_slice() {
            ["vote", among, timeline, end, more @ ..] => {
                Ok(Ballot::Vote(nodes(among)?, Vote::At(reach(position(timeline, end)?, more.first().unwrap_or(&"")))))
            }
            ["void", among, ..] => Ok(Ballot::Vote(nodes(among)?, Vote::Void)),
            ["fork", among, timeline, end, ..] => Ok(Ballot::Vote(nodes(among)?, Vote::Fork(position(timeline, end)?))),
            ["primary", among, ..] => Ok(Ballot::Vote(nodes(among)?, Vote::Primary)),
            ["unknown", among, timeline, end, why] => {
                let at_least = position(timeline, end).ok();
                let vote = match (why.strip_prefix(FINAL), at_least) {
                    (Some(why), Some(until)) => Vote::Incomplete { why: why.to_owned(), until },
                    _ => Vote::Unknown { why: (*why).to_owned(), at_least },
                };
                Ok(Ballot::Vote(nodes(among)?, vote))
            }
            ["left", timeline, end, more @ ..] => {
                Ok(Ballot::Final(position(timeline, end)?, more.first().and_then(|word| word.parse().ok())))
            }
            _ => Err(()),
        }
    }
}

/// A `replay` that cannot be read counts as the maximum, so that it never makes this node preferable.
fn reach(position: Position, words: &str) -> Reach {
    let (words, unfit) = match words.split_once("unfit=") {
        Some((words, why)) => (words, Some(why.to_owned())),
        None => (words, None),
    };
    let value = |key: &str| words.split(' ').find_map(|word| word.strip_prefix(key)?.strip_prefix('='));
    let to_replay = value("replay").map_or(0, |bytes| bytes.parse().unwrap_or(u64::MAX));
    let (serves, replaying) = (value("serves") != Some("no"), value("replaying") == Some("yes"));
    Reach { position, to_replay, serves, replaying, unfit }
}

fn position(timeline: &str, end: &str) -> Result<Position, ()> {
    Ok(Position { timeline: timeline.parse().map_err(drop)?, end: end.parse().map_err(drop)? })
}

fn listed(nodes: &[NodeName]) -> String {
    nodes.iter().map(NodeName::as_str).collect::<Vec<_>>().join(",")
}

fn nodes(list: &str) -> Result<Vec<NodeName>, ()> {
    list.split(',').filter(|name| !name.is_empty()).map(|name| name.parse().map_err(drop)).collect()
}

/// The ballots of all nodes. One in a newer format is a [`Ballot::Unreadable`].
pub fn read_all(cluster: &Cluster, deadline: Deadline) -> Result<Vec<(NodeName, Ballot)>, ClusterError> {
    let mut ballots = Vec::new();
    for entry in attributes::texts(cluster, &BALLOT, deadline)? {
        if let Some(ballot) = formats::decode(cluster, &BALLOT, Some(&entry.node), &entry.value) {
            ballots.push((entry.node, ballot.unwrap_or_else(Ballot::Unreadable)));
        }
    }
    Ok(ballots)
}

/// Publishes this node's ballot.
pub fn publish(cluster: &Cluster, ballot: &Ballot, deadline: Deadline) -> Result<(), ClusterError> {
    complete(begin_publishing(cluster, Some(ballot)), deadline)
}

/// Starts publishing this node's ballot, for a caller that has other work meanwhile. `None` withdraws it.
pub fn begin_publishing(cluster: &Cluster, ballot: Option<&Ballot>) -> Result<Running, ClusterError> {
    attributes::begin_setting(cluster, &BALLOT, ballot, None)
}

/// Discards the ballots of these nodes in parallel, before a promotion makes them stale.
pub fn discard(cluster: &Cluster, nodes: &[NodeName], deadline: Deadline) -> Result<(), ClusterError> {
    attributes::set_on_each(cluster, &BALLOT, None, nodes, deadline).into_iter().collect()
}

pub(super) fn name(cluster: &Cluster) -> String {
    BALLOT.name(&cluster.resource)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Lsn, SystemId, Timeline};
    use proptest::prelude::*;

    fn at(timeline: u32, end: u64) -> Position {
        Position { timeline: Timeline(timeline), end: Lsn(end) }
    }

    fn unfit(to_replay: u64, serves: bool) -> Reach {
        let unfit = Some("no room: 5 < 9, replay=0".to_owned());
        Reach { to_replay, serves, unfit, ..at(1, 5).into() }
    }

    #[test]
    fn a_vote_of_another_version_is_read_for_what_is_known_in_it() {
        let vote = |text: &str| match text.parse() {
            Ok(Ballot::Vote(_, Vote::At(reach))) => reach,
            other => panic!("{text}: {other:?}"),
        };
        assert_eq!(vote("vote a 1 0/5"), Reach::from(at(1, 5)));
        assert_eq!(vote("vote a 1 0/5 color=blue x"), Reach::from(at(1, 5)));
        assert_eq!(
            vote("vote a 1 0/5 x=y serves=no replay=4 unfit=a b"),
            Reach { to_replay: 4, serves: false, unfit: Some("a b".to_owned()), ..at(1, 5).into() }
        );
        assert_eq!(vote("vote a 1 0/5 replay=many").to_replay, u64::MAX);
        // What versions before these words wrote and read.
        let among = vec!["a".parse().unwrap()];
        assert_eq!(Ballot::Vote(among, Vote::At(at(1, 5).into())).to_string(), "vote a 1 0/5");
        for (text, ballot) in [
            ("primary a since=5", Ballot::Vote(vec!["a".parse().unwrap()], Vote::Primary)),
            ("void a why=x", Ballot::Vote(vec!["a".parse().unwrap()], Vote::Void)),
            ("left 1 0/5 forced", Ballot::Final(at(1, 5), None)),
        ] {
            assert_eq!(text.parse(), Ok(ballot), "{text}");
        }
    }

    /// Released agents write and read these bytes. Never change a row.
    #[test]
    fn the_released_ballots_keep_their_bytes() {
        let vote = |vote| Ballot::Vote(vec!["srv1".parse().unwrap(), "srv10".parse().unwrap()], vote);
        let reach = |reach| vote(Vote::At(reach));
        let unknown = |at_least| vote(Vote::Unknown { why: "it is still replaying".to_owned(), at_least });
        for (ballot, text) in [
            (reach(at(3, 0x532_8398).into()), "vote srv1,srv10 3 0/5328398"),
            (reach(Reach { to_replay: 7, ..at(3, 5).into() }), "vote srv1,srv10 3 0/5 replay=7"),
            (
                reach(Reach { to_replay: 7, replaying: true, ..at(3, 5).into() }),
                "vote srv1,srv10 3 0/5 replay=7 replaying=yes",
            ),
            (
                reach(Reach { serves: false, unfit: Some(String::new()), ..at(3, 5).into() }),
                "vote srv1,srv10 3 0/5 serves=no unfit=",
            ),
            (reach(unfit(9, true)), "vote srv1,srv10 1 0/5 replay=9 unfit=no room: 5 < 9, replay=0"),
            (reach(unfit(0, false)), "vote srv1,srv10 1 0/5 serves=no unfit=no room: 5 < 9, replay=0"),
            (vote(Vote::Primary), "primary srv1,srv10"),
            (vote(Vote::Void), "void srv1,srv10"),
            (vote(Vote::Fork(at(2, 0x532_8398))), "fork srv1,srv10 2 0/5328398"),
            (unknown(None), "unknown srv1,srv10 - - it is still replaying"),
            (unknown(Some(at(2, 7))), "unknown srv1,srv10 2 0/7 it is still replaying"),
            (
                vote(Vote::Incomplete { why: "it is not consistent".to_owned(), until: at(2, 7) }),
                "unknown srv1,srv10 2 0/7 final=yes it is not consistent",
            ),
            (Ballot::Final(at(1, 5), None), "left 1 0/5"),
            (Ballot::Final(at(1, 5), Some(SystemId(7))), "left 1 0/5 7"),
        ] {
            assert_eq!(ballot.to_string(), text);
            assert_eq!(text.parse(), Ok(ballot));
        }
    }

    /// Agents from before `final=yes` read it as part of the reason, and still count the position.
    #[test]
    fn who_is_not_to_be_waited_for_cannot_tell_its_position() {
        let among = vec!["a".parse().unwrap()];
        let vote = Vote::Incomplete { why: "it ends".to_owned(), until: at(2, 5) };
        assert_eq!(Ballot::Vote(among.clone(), vote).to_string(), "unknown a 2 0/5 final=yes it ends");
        for (text, why, at_least) in [
            ("unknown a - - final=yes x", "final=yes x", None),
            ("unknown a 2 0/5 final=no x", "final=no x", Some(at(2, 5))),
            ("unknown a 2 0/5 it is final=yes x", "it is final=yes x", Some(at(2, 5))),
        ] {
            let vote = Vote::Unknown { why: why.to_owned(), at_least };
            assert_eq!(text.parse(), Ok(Ballot::Vote(among.clone(), vote)), "{text}");
        }
    }

    #[test]
    fn nonsense_is_no_paper() {
        for text in
            ["", "vote", "vote a", "vote a 1", "vote a 0 0/5", "vote a 1 5", "left 1", "elect a 1 0/5", "primary"]
        {
            assert!(text.parse::<Ballot>().is_err(), "{text:?} was accepted");
        }
    }

    proptest! {
        #![proptest_config(crate::types::seeded())]

        #[test]
        fn nonsense_never_panics(text in "(vote|unknown|left|primary| |[0-9A-F/,-])*") {
            let _ = text.parse::<Ballot>();
        }

        #[test]
        fn a_reason_cannot_break_the_paper(why in ".*") {
            let ballot = Ballot::Vote(vec!["a".parse().unwrap()], Vote::Unknown { why: why.clone(), at_least: None });
            let text = ballot.to_string();
            prop_assert!(!text.contains('"') && !text.contains('\n'));
            let read_back = matches!(text.parse(), Ok(Ballot::Vote(_, Vote::Unknown { .. })));
            prop_assert!(read_back);
            let reach = Reach { to_replay: 3, unfit: Some(why), ..at(1, 5).into() };
            let text = Ballot::Vote(vec!["a".parse().unwrap()], Vote::At(reach)).to_string();
            prop_assert!(!text.contains('"') && !text.contains('\n'));
            let read_back = matches!(text.parse(), Ok(Ballot::Vote(_, Vote::At(Reach { to_replay: 3, unfit: Some(_), .. }))));
            prop_assert!(read_back);
        }
    }
}
