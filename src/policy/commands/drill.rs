//! Can fencing a node on purpose prove anything, and what has it shown? Whether the cluster can spare the node is for
//! [`super::absence`] to say.
//!
//! A device that reports success proves nothing. The node must fall silent and come back with another boot ID, while
//! all other nodes stay.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::policy::change::comeback::is_due_on_record;
use crate::policy::instance_state::Activity;
use crate::policy::overview::commits;
use crate::policy::overview::definition::DRILLED;
use crate::policy::overview::facts::Overview;
use crate::policy::overview::pacemaker::{Member, Presence};
use crate::types::{NodeName, Score, SyncMode};

/// How long after its fencing a node may still answer. By then Corosync has also missed any node that was hit instead.
pub const MAY_ANSWER: Duration = Duration::from_secs(20);

/// The boot IDs that the agents have published.
pub type Boots = BTreeMap<NodeName, String>;

/// What a drill rests on.
#[derive(Debug)]
pub struct Situation {
    pub overview: Overview,
    pub boots: Boots,
}

/// Whether a node may have reset itself on hearing of its fencing, so that its new boot ID says nothing of the device.
/// With `fence-reaction=panic` it does so at once. Otherwise Pacemaker ends there, which takes SBD seconds to notice.
/// The times are since the order.
pub fn may_have_reset_itself(panics: bool, has_sbd: bool, fenced: Duration, silent: Option<Duration>) -> bool {
    match silent {
        _ if !panics && !has_sbd => false,
        Some(silent) if panics => silent + Duration::from_millis(500) > fenced,
        Some(silent) => silent > fenced + Duration::from_secs(1),
        None => true,
    }
}

/// How far the fenced node has come.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Progress {
    /// These nodes have left or rebooted, which they should not have.
    OthersHit(Vec<NodeName>),
    StillRuns,
    Away,
    Booted,
    /// It streams, and counts for commits and elections as it did before.
    Counts,
}

impl Situation {
    pub fn is_primary(&self, node: &NodeName) -> bool {
        self.overview.leader().is_some_and(|primary| primary.name == *node)
    }

    /// Whether a drill can prove anything about this node.
    pub fn can_prove(&self, member: &Member) -> Result<(), String> {
        let node = &member.name;
        Err(if self.overview.here.as_ref() == Some(node) {
            format!("{node} is this node; run the drill on another")
        } else if !self.overview.status.has_fencing {
            "fencing is switched off; see pgbaton doctor".to_owned()
        } else if member.role.is_none() {
            format!("{node} runs no instance, so no agent tells its boot ID; see pgbaton status")
        } else if !self.boots.contains_key(node) {
            format!("the agent on {node} does not tell its boot ID; upgrade pgbaton there, and wait for a monitor")
        } else {
            return Ok(());
        })
    }

    /// Compares the present with this situation. `answers_for` is the time since the fencing, if the node has answered
    /// all the while.
    pub fn progress(&self, node: &NodeName, now: (&Overview, &Boots), answers_for: Option<Duration>) -> Progress {
        let (overview, boots) = now;
        let has_rebooted = |node: &NodeName| boots.get(node).zip(self.boots.get(node)).is_some_and(|(a, b)| a != b);
        let is_online = |node: &NodeName| overview.status.member(node.as_str()).is_some_and(is_online);
        let others = self.overview.status.members.iter().filter(|it| it.name != *node && !it.is_remote);
        let others = others.filter(|it| it.presence == Presence::Online).map(|it| &it.name);
        // A node loses its attributes when it leaves, and may be online again before its agent has run.
        let has_left = |node: &NodeName| self.boots.get(node).is_some_and(|before| boots.get(node) != Some(before));
        // A joining node's CIB can replace the DC's. For a moment no node is online then, not even this one.
        let status_is_whole = overview.status.members.iter().any(|it| !it.is_remote && is_online(&it.name));
        let is_hit = |node: &NodeName| has_left(node) || (status_is_whole && !is_online(node));
        let hit: Vec<_> = others.filter(|other| is_hit(other)).cloned().collect();
        if !hit.is_empty() {
            Progress::OthersHit(hit)
        } else if has_rebooted(node) {
            if self.counts_again(node, overview) { Progress::Counts } else { Progress::Booted }
        } else if answers_for.is_some_and(|time| time > MAY_ANSWER) {
            Progress::StillRuns
        } else {
            Progress::Away
        }
    }

    fn counts_again(&self, node: &NodeName, now: &Overview) -> bool {
        let candidates = |overview: &Overview| {
            overview.status.members.iter().filter(|it| it.score.is_some_and(Score::allows_promotion)).count()
        };
        let Some(member) = now.status.member(node.as_str()) else { return false };
        let is_alone = |overview: &Overview| overview.leader().is_some_and(|it| it.shows(&Activity::NotInSync));
        // The primary's state follows its record by a monitor, and `status` goes by the state.
        let state_lags = is_alone(now) && !is_alone(&self.overview) && now.holds_commits(node);
        (now.streams(member) || now.leader() == Some(member))
            && !state_lags
            && !now.status.members.iter().any(|it| is_due_on_record(&self.overview, now, &it.name))
            && candidates(now) >= candidates(&self.overview)
    }
}

/// What it risks to fence this node as it is.
pub fn risks_of_failover(overview: &Overview, member: &Member) -> Vec<&'static str> {
    let mut risks = Vec::new();
    if overview.leader() != Some(member) {
        return risks;
    }
    if commits::mode(overview) == Ok(SyncMode::Off) {
        risks.push("with sync=off, the failover can lose acknowledged commits");
    }
    if !member.attributes.contains_key(DRILLED) {
        risks.push(
            "if the device misses the primary, two servers take writes; it is safer to drill without --failover first",
        );
    }
    risks
}

fn is_online(member: &Member) -> bool {
    member.presence == Presence::Online
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::overview::sample::{Change, changed, node, stop, two_of_three};

    fn situation(changes: &[Change]) -> Situation {
        let boots = ["srv1", "srv2", "srv3"].map(|name| (node(name), "first".to_owned())).into();
        Situation { overview: changed(changes), boots }
    }

    #[test]
    fn refusals_and_warnings() {
        type Spoil = fn(&mut Situation);
        let rows: [(usize, Spoil, &str); 5] = [
            (1, |_| (), "Ok([])"),
            (0, |_| (), "can lose acknowledged commits, if the device misses"),
            (2, |_| (), "Err(srv3 is this node"),
            (1, |it| it.boots.clear(), "upgrade pgbaton"),
            (1, |it| it.overview.status.has_fencing = false, "switched off"),
        ];
        for (index, spoil, expected) in rows {
            let mut situation = situation(&[|it| it.here = Some(node("srv3"))]);
            spoil(&mut situation);
            let member = &situation.overview.status.members[index];
            let verdict = situation.can_prove(member).map(|()| risks_of_failover(&situation.overview, member));
            let verdict = format!("{verdict:?}");
            assert!(verdict.replace('"', "").contains(expected), "{verdict}, not {expected}");
        }
    }

    #[test]
    fn only_a_new_boot_of_that_node_alone_passes() {
        let after = |change: Change, rebooted: &[&str], answers_for: Option<u64>| {
            let mut now = situation(&[change]);
            now.boots.extend(rebooted.iter().map(|name| (node(name), "second".to_owned())));
            situation(&[]).progress(&node("srv2"), (&now.overview, &now.boots), answers_for.map(Duration::from_secs))
        };
        let srv3 = Progress::OthersHit(vec![node("srv3")]);
        assert_eq!(after(|_| (), &[], None), Progress::Away);
        assert_eq!(after(|_| (), &[], Some(3)), Progress::Away);
        assert_eq!(after(|_| (), &[], Some(30)), Progress::StillRuns);
        assert_eq!(after(|it| _ = stop(it, 1), &["srv2"], None), Progress::Booted);
        assert_eq!(after(|it| it.status.members[1].score = None, &["srv2"], None), Progress::Booted);
        let state_lags: Change = |it| {
            two_of_three(it);
            it.status.members[0].state = Some(Activity::NotInSync.to_string());
        };
        assert_eq!(after(state_lags, &["srv2"], None), Progress::Booted);
        assert_eq!(after(|_| (), &["srv2"], None), Progress::Counts);
        assert_eq!(after(|_| (), &["srv2", "srv3"], None), srv3);
        assert_eq!(after(|it| stop(it, 2).presence = Presence::Unclean, &[], Some(3)), srv3);
        let cib_is_replaced: Change =
            |it| it.status.members.iter_mut().for_each(|member| member.presence = Presence::Unclean);
        assert_eq!(after(cib_is_replaced, &[], None), Progress::Away);
        assert_eq!(after(cib_is_replaced, &["srv3"], None), srv3);
        let mut rejoined = situation(&[]);
        rejoined.boots.remove(&node("srv3"));
        assert_eq!(situation(&[]).progress(&node("srv2"), (&rejoined.overview, &rejoined.boots), None), srv3);
    }

    #[test]
    fn a_node_that_may_reset_itself_must_fall_silent_before_it_can_hear_of_its_fencing() {
        let (start, second) = (Duration::ZERO, Duration::from_secs(1));
        let doubts = |panics, has_sbd| {
            let silences = [Some(start), Some(start + 5 * second), Some(start + 9 * second), None];
            silences.map(|silent| may_have_reset_itself(panics, has_sbd, start + 5 * second, silent))
        };
        assert_eq!(doubts(true, false), [false, true, true, true]);
        assert_eq!(doubts(false, true), [false, false, true, true]);
        assert_eq!(doubts(false, false), [false; 4]);
    }
}
