//! Disqualifying the nodes that the primary has gone on without.
//!
//! # By the primary
//!
//! Which nodes does the primary disqualify from promotion, and which does it reinstate?
//!
//! | the node | step |
//! |---|---|
//! | streams what the primary has written on its timeline, within `maxlag` | reinstated |
//! | connected, within `maxlag`, and catches up | left as it is |
//! | connected, and the agent's role may not see more | left as it is |
//! | connected and beyond `maxlag` | disqualified |
//! | not connected, or not to receive WAL, for [`GRACE`] | disqualified |
//! | the primary itself | reinstated: it was promoted |
//!
//! A disqualified node is not promoted ([`super::candidacy`]) and gets no score until it is reinstated. A
//! disqualification is permanent, unlike a score, which disappears when its node leaves: a node that was away for days
//! comes back without one. So all nodes are checked, even a present one without a score, which may have been put in
//! standby mode and had its cluster services restarted. Disqualifying a quorum-only node does no harm.
//!
//! # By the standby itself
//!
//! Does a standby that is not streaming disqualify itself?
//!
//! A primary that refuses the agent's login cannot see its standbys. Its monitors publish a heartbeat instead, with a
//! new value each time. A standby that is not streaming takes a changed heartbeat as the disqualification that the
//! primary would have written.
//!
//! | the standby | beside it | step |
//! |---|---|---|
//! | streams | | resets its timer |
//! | may be streaming | | waits |
//! | has not streamed for less than [`GRACE`] | | waits |
//! | for longer | no primary with a heartbeat | waits |
//! | for longer | one whose heartbeat is new to it | remembers the value |
//! | for longer | one whose heartbeat has changed since | disqualifies itself: it went on without this node |
//!
//! A promoted primary alone proves nothing: it may be dead, and this standby the last copy.
//!
//! In maintenance mode no monitor runs and nobody is disqualified, so a primary may go on for hours without a standby
//! and then be lost. The sign of that is a standby server found down ([`went_unmonitored`]):
//!
//! | the standby's server | step |
//! |---|---|
//! | is found down, and a monitor had found it running within [`UNMONITORED`] | none: the primary's monitors ran as well |
//! | is found down, and none had for longer | disqualifies itself: it may have been down all that time |
//! | runs | none: nobody knows whether it kept streaming, and usually it did |
//!
//! It disqualifies itself only if another node may have written WAL in that time ([`may_have_gone_on`]):
//!
//! | the last primary on record | disqualifies itself |
//! |---|---|
//! | is another node, or the record is in a newer format | yes |
//! | is this node, or there is none | no |

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::cause::Cause;
use super::scores::{Connected, GRACE};
use crate::types::{Lsn, Newer, NodeName, Record, SenderState};

/// What the primary knows.
#[derive(Clone, Debug)]
pub struct View<'a> {
    /// Its own node.
    pub own: &'a NodeName,
    /// The end of its WAL.
    pub end: Lsn,
    /// Where its timeline begins.
    pub begin: Lsn,
    /// Connected receivers that are cluster nodes.
    pub connected: &'a [Connected],
    /// Bytes of lag that exclude a standby.
    pub maxlag: Option<u64>,
    /// All nodes of the cluster that may have an instance.
    pub nodes: &'a BTreeSet<NodeName>,
    /// Those that are disqualified.
    pub disqualified: &'a BTreeSet<NodeName>,
    /// How long ago a monitor first found these nodes not following.
    pub away_for: &'a BTreeMap<NodeName, Duration>,
}

/// What is to be done.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// Nodes to disqualify, and why.
    pub disqualify: Vec<(NodeName, String)>,
    /// Nodes to reinstate.
    pub reinstate: Vec<NodeName>,
    /// Nodes that do not follow now.
    pub away: BTreeSet<NodeName>,
}

enum Follows {
    Near,
    CatchesUp,
    BeyondMaxlag(u64),
    Not,
}

/// Decides for all nodes.
pub fn plan(view: &View<'_>) -> Plan {
    let mut plan = Plan::default();
    for node in view.nodes.iter().chain(view.disqualified.difference(view.nodes)) {
        let disqualified = view.disqualified.contains(node);
        if node == view.own {
            plan.reinstate.extend(disqualified.then(|| node.clone()));
            continue;
        }
        let cause = match follows(node, view) {
            Follows::Near => {
                plan.reinstate.extend(disqualified.then(|| node.clone()));
                continue;
            }
            Follows::CatchesUp => continue,
            Follows::BeyondMaxlag(lag) => Cause::BeyondMaxlag(lag),
            Follows::Not => {
                plan.away.insert(node.clone());
                let away = view.away_for.get(node).is_some_and(|away| *away >= GRACE);
                if !away {
                    continue;
                }
                Cause::NotConnected { primary: view.own.clone(), seconds: GRACE.as_secs() }
            }
        };
        plan.disqualify.extend((!disqualified).then(|| (node.clone(), cause.to_string())));
    }
    plan
}

/// How a node follows, by its best connection. One that has received the end of an older timeline is shown as streaming
/// until it asks for the next, however far behind it is (`WalSndLoop` in walsender.c).
fn follows(node: &NodeName, view: &View<'_>) -> Follows {
    let receives = |standby: &&Connected| standby.state.may_send_wal();
    let mut receivers = view.connected.iter().filter(|standby| standby.name == *node).filter(receives);
    let best =
        receivers.clone().filter_map(|standby| Some((standby.flushed?, standby.state == SenderState::Streaming))).max();
    let Some((flushed, streams)) = best else {
        return if receivers.any(Connected::is_hidden) { Follows::CatchesUp } else { Follows::Not };
    };
    let lag = view.end.bytes_beyond(flushed);
    match view.maxlag.is_none_or(|limit| lag <= limit) {
        false => Follows::BeyondMaxlag(lag),
        true if streams && flushed > view.begin => Follows::Near,
        true => Follows::CatchesUp,
    }
}

/// Only maintenance mode leaves a gap this long between monitors.
pub const UNMONITORED: Duration = Duration::from_secs(120);

/// Whether it is long since a monitor last found the instance running. A time in the future was noted before a reboot;
/// if none is noted, the agent stopped the server itself.
pub fn went_unmonitored(watched_ms: Option<i64>, now_ms: i64) -> bool {
    let since = watched_ms.and_then(|watched| u64::try_from(now_ms - watched).ok());
    since.is_some_and(|ms| Duration::from_millis(ms) > UNMONITORED)
}

/// The primary that may have written WAL while this node was not monitored, as a message names it.
pub fn may_have_gone_on<'a>(own: &NodeName, record: Option<&'a Result<Record, Newer>>) -> Option<&'a str> {
    match record? {
        Ok(record) => (record.primary != *own).then(|| record.primary.as_str()),
        Err(_) => Some("another node"),
    }
}

/// The heartbeats of primaries that cannot see their standbys, by node.
pub type Heartbeats = BTreeMap<String, String>;

/// What is to be done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StandbyStep {
    /// Forget that it did not stream.
    Reset,
    /// Nothing.
    Wait,
    /// Remember the heartbeats.
    Remember,
    /// Disqualify itself: the named node went on as the primary.
    Disqualify(String),
}

/// Decides the step. `streams` is `None` if that cannot be seen.
pub fn standby_step(streams: Option<bool>, away: Duration, noted: &Heartbeats, said: &Heartbeats) -> StandbyStep {
    match streams {
        Some(true) => return StandbyStep::Reset,
        None => return StandbyStep::Wait,
        Some(false) if away < GRACE => return StandbyStep::Wait,
        Some(false) => {}
    }
    let went_on = said.iter().find(|(node, word)| noted.get(*node).is_some_and(|before| before != *word));
    match went_on {
        Some((node, _)) => StandbyStep::Disqualify(node.clone()),
        None if said == noted => StandbyStep::Wait,
        None => StandbyStep::Remember,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{History, SystemId, Timeline};

    fn node(name: &str) -> NodeName {
        name.parse().unwrap()
    }

    /// What becomes of srv2: `+` reinstated, `-` disqualified, `~` noted as away. The state `hidden` is one that the
    /// role may not see.
    fn what(state: &str, flushed: Option<u64>, disqualified: bool, away_s: Option<u64>) -> String {
        let own = node("srv1");
        let shown = if state == "hidden" { "" } else { state }.to_owned();
        let connected = Connected {
            name: node("srv2"),
            state: SenderState::of(Some(&shown)),
            flushed: flushed.map(Lsn),
            replayed: None,
        };
        let connected: Vec<_> = (!state.is_empty()).then_some(connected).into_iter().collect();
        let plan = plan(&View {
            own: &own,
            end: Lsn(1000),
            begin: Lsn(920),
            connected: &connected,
            maxlag: Some(100),
            nodes: &[node("srv1"), node("srv2")].into(),
            disqualified: &disqualified.then(|| node("srv2")).into_iter().collect(),
            away_for: &away_s.map(|s| (node("srv2"), Duration::from_secs(s))).into_iter().collect(),
        });
        let signs =
            [(!plan.reinstate.is_empty(), '+'), (!plan.disqualify.is_empty(), '-'), (!plan.away.is_empty(), '~')];
        signs.iter().filter(|(is_so, _)| *is_so).map(|(_, sign)| *sign).collect()
    }

    #[test]
    fn every_standby() {
        let grace = GRACE.as_secs();
        for (state, flushed, disqualified, away_s, expected) in [
            ("streaming", Some(950), false, None, ""),
            ("streaming", Some(950), true, None, "+"),
            ("streaming", Some(950), false, Some(999), ""),
            ("streaming", Some(920), true, None, ""),
            ("catchup", Some(950), true, None, ""),
            ("catchup", Some(950), false, Some(999), ""),
            ("streaming", Some(899), false, None, "-"),
            ("streaming", Some(899), true, None, ""),
            ("startup", Some(950), false, None, "~"),
            ("backup", None, false, Some(grace), "-~"),
            ("streaming", None, false, Some(grace), "-~"),
            ("hidden", None, false, Some(grace), ""),
            ("hidden", None, true, None, ""),
            ("", None, false, None, "~"),
            ("", None, false, Some(grace - 1), "~"),
            ("", None, false, Some(grace), "-~"),
            ("", None, true, Some(grace), "~"),
        ] {
            assert_eq!(
                what(state, flushed, disqualified, away_s),
                expected,
                "{state} {flushed:?} {disqualified} {away_s:?}"
            );
        }
    }

    #[test]
    fn the_primary_itself_is_taken_back_and_so_is_one_that_left_the_configuration() {
        let own = node("srv1");
        let plan = plan(&View {
            own: &own,
            end: Lsn(1000),
            begin: Lsn(0),
            connected: &[Connected {
                name: node("srv9"),
                state: SenderState::Streaming,
                flushed: Some(Lsn(1000)),
                replayed: None,
            }],
            maxlag: None,
            nodes: &[node("srv1")].into(),
            disqualified: &[node("srv1"), node("srv9")].into(),
            away_for: &BTreeMap::new(),
        });
        assert_eq!((plan.reinstate, plan.disqualify), (vec![node("srv1"), node("srv9")], Vec::new()));
    }

    fn words(text: &str) -> Heartbeats {
        let pairs = text.split_whitespace().filter_map(|pair| pair.split_once('='));
        pairs.map(|(node, word)| (node.to_owned(), word.to_owned())).collect()
    }

    #[test]
    fn a_time_without_monitors() {
        for (watched, now, expected) in [
            (None, 900_000, false),
            (Some(800_000), 900_000, false),
            (Some(700_000), 900_000, true),
            (Some(-700_000), 5_000, true),
            (Some(900_000), 300_000, false),
        ] {
            assert_eq!(went_unmonitored(watched, now), expected, "{watched:?} {now}");
        }
    }

    #[test]
    fn each_row_of_the_table() {
        let long = GRACE.as_secs();
        let off = || StandbyStep::Disqualify("srv1".to_owned());
        for (streams, away_s, noted, said, expected) in [
            (Some(true), long, "srv1=1", "srv1=2", StandbyStep::Reset),
            (None, long, "srv1=1", "srv1=2", StandbyStep::Wait),
            (Some(false), long - 1, "srv1=1", "srv1=2", StandbyStep::Wait),
            (Some(false), long, "", "", StandbyStep::Wait),
            (Some(false), long, "", "srv1=1", StandbyStep::Remember),
            (Some(false), long, "srv1=1", "srv1=1", StandbyStep::Wait),
            (Some(false), long, "srv1=1", "srv1=2", off()),
            // Another node's heartbeat is not a later value of the first one's.
            (Some(false), long, "srv3=1", "srv1=2", StandbyStep::Remember),
            (Some(false), long, "srv1=1 srv3=1", "srv1=2 srv3=1", off()),
            (Some(false), long, "srv1=1", "", StandbyStep::Remember),
        ] {
            let found = standby_step(streams, Duration::from_secs(away_s), &words(noted), &words(said));
            assert_eq!(found, expected, "{streams:?} {away_s} '{noted}' '{said}'");
        }
    }

    #[test]
    fn only_another_primary_may_have_gone_on() {
        let of = |node: &str| Record {
            system: SystemId(7),
            primary: node.parse().unwrap(),
            history: History::of_first(Timeline(1)),
        };
        for (record, expected) in [
            (Some(Ok(of("other"))), Some("other")),
            (Some(Err(Newer(2))), Some("another node")),
            (Some(Ok(of("own"))), None),
            (None, None),
        ] {
            assert_eq!(may_have_gone_on(&"own".parse().unwrap(), record.as_ref()), expected, "{record:?}");
        }
    }
}
