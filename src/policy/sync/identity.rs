//! Is the receiver that uses a node's name that node's standby?
//!
//! A server restored from a standby's backup has its name, and may have taken its slot, so that the two are never
//! connected together. The primary therefore asks about a new sender until the answer is clear:
//!
//! | the node | the receiver is |
//! |---|---|
//! | runs an instance, and shows that it streams | its standby. In maintenance mode that state may be old, so the node is asked again at its next start, and every ten minutes |
//! | denies it twice, and the receiver has replied in between | something else, until the first row applies |
//! | anything else | taken for its standby meanwhile |
//!
//! A node denies it by running no instance, or by a new heartbeat of a standby that does not stream. Its state would not
//! do, since that may be old; and without a reply the sender may be that of a connection that has died.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::waits::has_lasted;
use crate::policy::condition::shows_streaming;

/// By this age of a sender, the node's state is from after it has connected: that takes two monitors.
const FIRST_QUESTION: Duration = Duration::from_secs(45);

/// An idle receiver replies this often (`wal_receiver_status_interval`).
const BETWEEN_QUESTIONS: Duration = Duration::from_secs(10);

/// A question costs as much as ten monitors at rest.
const BETWEEN_REVIEWS: Duration = Duration::from_secs(600);

/// What is known of the receiver of one sender. Times are milliseconds since boot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Identity {
    /// When the node was last asked, and its heartbeat then.
    asked: Option<(u64, Option<String>)>,
    verdict: Verdict,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
enum Verdict {
    #[default]
    Open,
    /// Denied once, when this was the receiver's last reply.
    Denied(Option<u64>),
    Disowned,
    Owned,
}

/// What the cluster says about a node.
#[derive(Clone, Copy, Debug)]
pub struct Answer<'a> {
    /// It may have a running instance.
    pub runs: bool,
    /// Its state.
    pub state: Option<&'a String>,
    /// What its monitor publishes anew each time that it has found it not streaming for long.
    pub heartbeat: Option<&'a String>,
}

impl Identity {
    /// What is left when the sender is a new one, or the node's instance is. A copy reconnects, too.
    #[must_use]
    pub fn renewed(self) -> Identity {
        if self.is_disowned() { self } else { Identity::default() }
    }

    /// Whether the receiver is something else than the node's standby.
    #[must_use]
    pub fn is_disowned(&self) -> bool {
        self.verdict == Verdict::Disowned
    }

    /// Whether to ask about a sender that exists `since` then.
    #[must_use]
    pub fn has_question(&self, since: u64, now: u64) -> bool {
        match (self.verdict, &self.asked) {
            (Verdict::Disowned, _) => true,
            (_, None) => has_lasted(since, FIRST_QUESTION, now),
            (Verdict::Owned, Some((asked, _))) => has_lasted(*asked, BETWEEN_REVIEWS, now),
            (Verdict::Open | Verdict::Denied(_), Some((asked, _))) => has_lasted(*asked, BETWEEN_QUESTIONS, now),
        }
    }

    /// Takes in an answer, and the time of the receiver's last reply.
    pub fn note(&mut self, answer: Answer<'_>, replied: Option<u64>, now: u64) {
        let is_new = |beat| self.asked.as_ref().is_some_and(|(_, heard)| heard.as_ref() != Some(beat));
        let denies = !answer.runs || answer.heartbeat.is_some_and(is_new);
        self.verdict = match self.verdict {
            _ if !denies && answer.state.is_some_and(|words| shows_streaming(words)) => Verdict::Owned,
            // Pacemaker was stopped there, and has left the server running.
            Verdict::Owned if !answer.runs => Verdict::Owned,
            Verdict::Open | Verdict::Owned if denies => Verdict::Denied(replied),
            Verdict::Owned => Verdict::Open,
            Verdict::Denied(before) if denies && replied != before => Verdict::Disowned,
            same @ (Verdict::Open | Verdict::Denied(_) | Verdict::Disowned) => same,
        };
        self.asked = Some((now, answer.heartbeat.cloned()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each answer is a state, `down` for no instance, with the heartbeat and the time of the receiver's last reply.
    fn after(answers: &[(&str, &str, u64)]) -> Identity {
        let mut identity = Identity::default();
        for (state, heartbeat, replied) in answers {
            let [words, heartbeat] = [state, heartbeat].map(|it| (!it.is_empty()).then(|| (*it).to_owned()));
            let answer = Answer { runs: *state != "down", state: words.as_ref(), heartbeat: heartbeat.as_ref() };
            identity.note(answer, Some(*replied), 0);
        }
        identity
    }

    #[test]
    fn only_two_fresh_denials_of_a_live_receiver_disown_it() {
        const NOT: &str = "not streaming";
        for (answers, expected) in [
            (&[("down", "", 1), ("down", "", 2)][..], true),
            (&[("down", "", 1), ("down", "", 1)], false),
            (&[("down", "", 1), ("", "", 2)], false),
            (&[(NOT, "a", 1), (NOT, "b", 2), (NOT, "b", 3), (NOT, "c", 4)], true),
            (&[("streaming", "", 1), (NOT, "a", 2), (NOT, "b", 3)], true),
            (&[("streaming", "", 1), ("down", "", 2), ("down", "", 3)], false),
            (&[(NOT, "a", 1), (NOT, "b", 1), (NOT, "c", 1)], false),
            (&[(NOT, "a", 1), (NOT, "a", 2), (NOT, "a", 3)], false),
            (&[(NOT, "a", 1), (NOT, "", 2), (NOT, "", 3)], false),
            (&[("down", "", 1), ("down", "", 2), ("", "", 3), ("catching up from its archive", "", 4)], true),
            (&[("down", "", 1), ("down", "", 2), ("streaming from itself", "", 3)], true),
            (&[("down", "", 1), ("down", "", 2), ("streaming", "", 3)], false),
        ] {
            let identity = after(answers);
            assert_eq!(identity.is_disowned(), expected, "{answers:?}");
            assert_eq!(identity.renewed().is_disowned(), expected);
        }
    }

    #[test]
    fn the_node_is_asked_until_it_shows_that_it_streams() {
        let asks = |identity: Identity| [9_999, 10_000, 45_000].map(|now| identity.has_question(0, now));
        assert_eq!(asks(after(&[])), [false, false, true]);
        assert_eq!(asks(after(&[("recovering", "", 1)])), [false, true, true]);
        assert_eq!(asks(after(&[("catching up", "a", 1)])), [false; 3]);
        assert!(after(&[("streaming", "", 1)]).has_question(0, 600_000));
        assert_eq!(asks(after(&[("streaming", "", 1)]).renewed()), [false, false, true]);
    }
}
