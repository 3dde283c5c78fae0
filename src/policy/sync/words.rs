//! What a primary says about its synchronous commits.
//!
//! | | state | degraded |
//! |---|---|---|
//! | too few of the named standbys count, or a commit is overdue | `primary, commits wait` | yes |
//! | the record claims no second copy | `primary, not in sync` | yes |
//! | otherwise, with so many standbys on record | `primary, 1 of 2 in sync` | if they are fewer than `sync_standbys` |
//!
//! Cancelled waits are appended until a standby has their commits.

use std::fmt;

use super::guards::covers;
use super::sending::Cancelled;
use super::standbys::{Out, Standings, are_too_few};
use super::target::Wish;
use crate::policy::condition::Condition;
use crate::policy::instance_state::{Activity, InstanceState, Remark};
use crate::types::{NodeName, Nodes, Role, StandbyNames, SyncRecord, listed};

/// Where a primary stands after its steps.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// Its node.
    pub own: NodeName,
    /// The parameters.
    pub wish: Wish,
    /// Its setting, if that is the agent's.
    pub setting: Option<StandbyNames>,
    /// The record, if the setting keeps it.
    pub sync_record: Option<SyncRecord>,
    /// Its standbys.
    pub standings: Standings,
    /// Those that count and are connected.
    pub connected: Nodes,
    /// A commit has waited for `sync_timeout`.
    pub is_overdue: bool,
    /// The cancelled commits that no standby has.
    pub cancelled: Option<Cancelled>,
    /// What kept the agent from the next step.
    pub problem: Option<String>,
}

impl Outcome {
    /// Why the primary is degraded. The text changes only when the cause does.
    pub fn complaint(&self) -> Option<String> {
        let (own, wanted) = (&self.own, self.wish.standbys);
        let others = self.problem.clone().unwrap_or_else(|| self.absentees());
        match (self.waits_for(), self.copies_on_standbys()) {
            (Some(_), _) if self.setting == Some(StandbyNames::NONE) => Some(
                "commits wait until the checkpointer has read the empty synchronous_standby_names; it is busy or suspended".to_owned(),
            ),
            (Some(names), _) if self.wish.is_strict && self.problem.is_none() => Some(format!(
                "commits wait: sync=strict needs {wanted} of {names}, and too few stream: {others}; start a standby, or \
                 set sync=on"
            )),
            (Some(names), _) => Some(format!("commits wait for {names}, and {own} may not go on alone: {others}")),
            (None, 0) if self.setting.as_ref().is_some_and(|setting| setting.count == 0) => Some(format!(
                "commits are acknowledged by {own} alone: {others}; until a standby is in sync only {own} may be promoted"
            )),
            (None, copies) if copies < wanted => {
                Some(format!("commits are known to be on {copies} standbys, and sync_standbys is {wanted}: {others}"))
            }
            (None, _) if self.in_sync() < wanted && self.problem.is_none() => {
                Some("commits wait for a standby that has disconnected, until it is back or sync_timeout".to_owned())
            }
            (None, _) => self.problem.clone().or_else(|| self.namesakes()),
        }
    }

    /// The state and the reason, given those of the primary without regard to synchronous commits.
    pub fn condition(&self, plain: Option<Condition>, warning: Option<String>) -> Condition {
        let possible = self.standings.values().filter(|out| **out != Some(Out::Excluded)).count();
        let mut state = InstanceState::from(if self.commits_wait() {
            Activity::CommitsWait
        } else if self.copies_on_standbys() == 0 {
            Activity::NotInSync
        } else {
            Activity::InSync { standbys: self.in_sync(), of: possible }
        });
        if self.cancelled.is_some() {
            // Without their number: a state that changes with every monitor is never shown.
            state = state.with(Remark::WaitsCancelled);
        }
        let cancelled = self.cancelled.map(|_| "cancelled commits are visible, and no standby has them yet".to_owned());
        let reasons = [self.complaint(), cancelled, warning, plain.and_then(|plain| plain.degraded)];
        let reasons: Vec<_> = reasons.into_iter().flatten().collect();
        Condition::new(Role::Primary, state, (!reasons.is_empty()).then(|| reasons.join("; ")))
    }

    /// Whether commits are held up.
    pub fn commits_wait(&self) -> bool {
        self.waits_for().is_some()
    }

    /// Whether further steps may let these voters cover the record.
    pub fn may_yet_be_covered(&self, voters: &Nodes) -> bool {
        let is_covered = self.sync_record.as_ref().is_some_and(|sync_record| covers(voters, sync_record));
        self.problem.is_some() || !(is_covered || self.connected.is_empty() || self.commits_wait())
    }

    fn in_sync(&self) -> usize {
        self.sync_record.iter().flat_map(|sync_record| sync_record.nodes.intersection(&self.connected)).count()
    }

    fn copies_on_standbys(&self) -> usize {
        self.sync_record.as_ref().map_or(0, |sync_record| sync_record.copies - 1)
    }

    /// The named standbys, if commits are held up.
    fn waits_for(&self) -> Option<String> {
        let setting = self.setting.as_ref()?;
        let names = if setting.names.is_empty() { "the standbys".to_owned() } else { listed(&setting.names, ", ") };
        (are_too_few(setting, &self.standings) || self.is_overdue).then_some(names)
    }

    fn absentees(&self) -> String {
        let out = self.standings.iter().filter_map(|(node, out)| Some(absentee(node, out.as_ref()?)));
        let out: Vec<_> = out.collect();
        match (out.is_empty(), self.standings.len() < self.wish.standbys) {
            (true, true) => "the cluster has too few nodes".to_owned(),
            (true, false) => "the standbys have yet to confirm the setting".to_owned(),
            (false, _) => out.join(", "),
        }
    }

    fn namesakes(&self) -> Option<String> {
        let is_doubtful = |out: &&Out| matches!(out, Out::Doubtful(_) | Out::Disowned(_));
        self.standings.iter().find_map(|(node, out)| Some(absentee(node, out.as_ref().filter(is_doubtful)?)))
    }
}

/// A standby that does not count, and why.
pub fn absentee(node: &NodeName, out: &Out) -> String {
    let why = match out {
        Out::Excluded => "excluded by its attribute",
        Out::Leaving => "being stopped",
        Out::Stopped => "not running in the cluster",
        Out::Missing => "not connected",
        Out::HoldsUp => "has held up a commit for sync_timeout",
        Out::Behind => "far behind for sync_timeout",
        Out::Diverged => "has WAL that this primary lacks",
        Out::Joining => "catching up",
        Out::Disowned(pid) => {
            return format!(
                "{node} (it does not stream, yet the receiver of sender {pid} uses its name; if that is a copy of it, \
                 stop the copy: see client_addr in pg_stat_replication)"
            );
        }
        Out::Doubtful(pids) => return format!("{node} ({})", doubt(node, pids)),
    };
    format!("{node} ({why})")
}

fn doubt(node: &NodeName, pids: &[i32]) -> String {
    let cure = "give it another application_name, or end a stale sender with pg_terminate_backend";
    match pids {
        [pid] => format!("the receiver of sender {pid} uses its name and is not its standby; {cure}"),
        _ => {
            let (count, pids) = (pids.len(), pids.iter().map(i32::to_string).collect::<Vec<_>>().join(", "));
            format!("{count} receivers call themselves '{node}', senders {pids}; one is not its standby: {cure}")
        }
    }
}

impl fmt::Display for Cancelled {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Cancelled { count, last } = self;
        write!(f, "{count} commits stopped waiting (cancelled), the last at {last}")
    }
}

#[cfg(test)]
mod tests {
    use super::super::target::tests::{ON, any, node, sync_record};
    use super::*;
    use crate::types::Lsn;

    fn outcome(setting: StandbyNames, sync_record: SyncRecord, a: Option<Out>, b: Option<Out>) -> Outcome {
        let standings = [(node("a"), a), (node("b"), b)].into();
        Outcome {
            own: node("p"),
            connected: super::super::standbys::counting(&standings),
            wish: ON,
            setting: Some(setting),
            sync_record: Some(sync_record),
            standings,
            is_overdue: false,
            cancelled: None,
            problem: None,
        }
    }

    #[test]
    fn the_state_tells_what_is_on_record_and_what_commits_do() {
        let gone = || Some(Out::Missing);
        let waiting = outcome(any(1, "a"), sync_record(2, "ap"), gone(), gone());
        let strict = Outcome { wish: Wish { is_strict: true, ..ON }, ..waiting.clone() };
        let cancelled = Outcome { cancelled: Some(Cancelled { count: 3, last: Lsn(9) }), ..strict.clone() };
        let disconnected =
            Outcome { connected: Nodes::new(), ..outcome(any(1, "a"), sync_record(2, "ap"), None, gone()) };
        for (outcome, words, reason) in [
            (outcome(any(1, "ab"), sync_record(2, "abp"), None, None), "2 of 2 in sync", None),
            (outcome(any(1, "a"), sync_record(2, "ap"), None, gone()), "1 of 2 in sync", None),
            (outcome(any(1, "a"), sync_record(2, "ap"), None, Some(Out::Excluded)), "1 of 1 in sync", None),
            (outcome(any(1, "ab"), sync_record(1, "p"), None, None), "not in sync", Some("have yet to confirm")),
            (
                outcome(any(0, ""), sync_record(1, "p"), gone(), gone()),
                "not in sync",
                Some("by p alone: a (not connected), b"),
            ),
            (Outcome { problem: Some("no quorum".to_owned()), ..waiting }, "commits wait", Some("alone: no quorum")),
            (disconnected, "0 of 2 in sync", Some("has disconnected")),
            (strict, "commits wait", Some("sync=strict needs 1 of a")),
            (cancelled, "commits wait, waits cancelled", Some("cancelled commits are visible")),
        ] {
            let Condition { state, degraded, .. } = outcome.condition(None, None);
            let found = state.to_string();
            assert_eq!(found, format!("primary, {words}"));
            assert_eq!(
                degraded.as_ref().map(|text| text.contains(reason.unwrap())),
                reason.map(|_| true),
                "{degraded:?}"
            );
        }
    }
}
