//! Does a standby that is not streaming disqualify itself?
//!
//! The primary disqualifies nodes that do not follow it ([`super::disqualification`]), but one that refuses the agent's login
//! cannot see its standbys. Its monitors publish a heartbeat instead, with a new value each time. A standby that is not
//! streaming takes a changed heartbeat as the disqualification that the primary would have written.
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

use std::collections::BTreeMap;
use std::time::Duration;

use super::scores::GRACE;
use crate::types::{Newer, NodeName, Record};

/// Only maintenance mode leaves a gap this long between monitors.
pub const UNMONITORED: Duration = Duration::from_secs(120);

/// Whether it is long since a monitor last found the instance running. A time in the future was noted before a reboot;
/// if none is noted, the agent stopped the server itself.
#[must_use]
pub fn went_unmonitored(watched_ms: Option<i64>, now_ms: i64) -> bool {
    let since = watched_ms.and_then(|watched| u64::try_from(now_ms - watched).ok());
    since.is_some_and(|ms| Duration::from_millis(ms) > UNMONITORED)
}

/// The primary that may have written WAL while this node was not monitored, as a message names it.
#[must_use]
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
pub enum Step {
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
#[must_use]
pub fn step(streams: Option<bool>, away: Duration, noted: &Heartbeats, said: &Heartbeats) -> Step {
    match streams {
        Some(true) => return Step::Reset,
        None => return Step::Wait,
        Some(false) if away < GRACE => return Step::Wait,
        Some(false) => {}
    }
    let went_on = said.iter().find(|(node, word)| noted.get(*node).is_some_and(|before| before != *word));
    match went_on {
        Some((node, _)) => Step::Disqualify(node.clone()),
        None if said == noted => Step::Wait,
        None => Step::Remember,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{History, SystemId, Timeline};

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
        let off = || Step::Disqualify("srv1".to_owned());
        for (streams, away_s, noted, said, expected) in [
            (Some(true), long, "srv1=1", "srv1=2", Step::Reset),
            (None, long, "srv1=1", "srv1=2", Step::Wait),
            (Some(false), long - 1, "srv1=1", "srv1=2", Step::Wait),
            (Some(false), long, "", "", Step::Wait),
            (Some(false), long, "", "srv1=1", Step::Remember),
            (Some(false), long, "srv1=1", "srv1=1", Step::Wait),
            (Some(false), long, "srv1=1", "srv1=2", off()),
            // Another node's heartbeat is not a later value of the first one's.
            (Some(false), long, "srv3=1", "srv1=2", Step::Remember),
            (Some(false), long, "srv1=1 srv3=1", "srv1=2 srv3=1", off()),
            (Some(false), long, "srv1=1", "", Step::Remember),
        ] {
            let found = step(streams, Duration::from_secs(away_s), &words(noted), &words(said));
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
