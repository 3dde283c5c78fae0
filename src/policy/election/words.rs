//! A verdict in one sentence, for the log and for the exit reason: the values compared, and the cure.

use std::fmt;

use super::candidacy::Objection;
use super::overruling::Overruling;
use super::rules::{Ground, Grounds, REPLAY_TOLERANCE, Verdict, missing_bytes};
use crate::types::{NodeName, Nodes, Position, Reach, Stored, SyncRecord, Vote, listed};

/// Why the WAL of a node that has reported its position is hidden all the same.
pub const UNREACHED: &str = "its port cannot be reached";

/// The commands by which an administrator gives up data that holds up a promotion.
pub trait Commands {
    /// Gives up the WAL of a stopped node, up to its final position.
    fn give_up(&self, node: &NodeName, until: Position) -> String;
    /// Lifts the disqualification of a node.
    fn reinstate(&self, node: &NodeName) -> String;
    /// Removes an entry that cannot be read.
    fn remove(&self, entry: &Stored) -> String;
}

/// A verdict in words.
#[derive(Debug, PartialEq, Eq)]
pub struct Explanation {
    pub text: String,
    /// Does what the text offers last, which mostly gives data up.
    pub command: Option<String>,
}

impl fmt::Display for Explanation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.command {
            Some(command) => write!(f, "{} with: {command}", self.text),
            None => f.write_str(&self.text),
        }
    }
}

/// The verdict on this candidate as a message, with the command kept apart.
pub fn explain_verdict(verdict: &Verdict, candidate: &NodeName, commands: &dyn Commands) -> Explanation {
    let command = match Overruling::of(verdict, candidate) {
        Some(Overruling::GiveUp(node, until)) => Some(commands.give_up(&node, until)),
        Some(Overruling::Reinstate(node)) => Some(commands.reinstate(&node)),
        Some(Overruling::Remove(entry)) => Some(commands.remove(&entry)),
        Some(Overruling::Stop(..)) => None,
        None => end_of_maintenance(verdict),
    };
    Explanation { text: verdict_text(verdict, candidate), command }
}

/// Like `explain_verdict`, with pgbaton's own command. `program` is how pgbaton is called for this resource.
pub fn advise(verdict: &Verdict, candidate: &NodeName, program: &str) -> Explanation {
    let command = match verdict {
        // Without a name, the command prefers the cluster's timelines.
        Verdict::Barred { objection: Objection::MadeByHand { .. } } => {
            Some(format!("{program} accept-loss {candidate}"))
        }
        _ if Overruling::of(verdict, candidate).is_some() => Some(format!("{program} accept-loss")),
        _ => end_of_maintenance(verdict),
    };
    Explanation { text: verdict_text(verdict, candidate), command }
}

/// A verdict for the agent's log and exit reasons. The agent does not know whether its resource is the only one.
pub fn verdict_for_log(verdict: &Verdict, candidate: &NodeName, resource: &str) -> String {
    advise(verdict, candidate, &format!("pgbaton -r {resource}")).to_string()
}

pub fn objection_for_log(found: &Objection, node: &NodeName, resource: &str) -> String {
    verdict_for_log(&Verdict::Barred { objection: found.clone() }, node, resource)
}

fn end_of_maintenance(verdict: &Verdict) -> Option<String> {
    let Verdict::Barred { objection: Objection::InMaintenance { primary } } = verdict else { return None };
    Some(format!("crm_attribute --type nodes --node {primary} --name maintenance --delete"))
}

/// The verdict without any command.
pub fn verdict_text(verdict: &Verdict, candidate: &NodeName) -> String {
    match verdict {
        Verdict::Promote(grounds) => grounds.to_string(),
        Verdict::Yield { to, theirs, ours } => {
            format!(
                "{candidate} is not the best candidate ({}): {to} has {theirs} and is to be promoted",
                vote_in_words(ours)
            )
        }
        Verdict::CatchUp { from, theirs, ours, because } => format!(
            "{candidate} has {ours}, {from} has {theirs} and is not to be promoted ({because}); fetching what is missing from it"
        ),
        Verdict::Wait { others } => waiting_in_words(candidate, others),
        Verdict::Replays { other, to_replay } => replay_in_words(candidate, other.as_ref(), *to_replay),
        Verdict::DataElsewhere { node, theirs, ours } => format!(
            "{node} was stopped with WAL up to {theirs} and has reported no exact position since; {candidate} has \
             {ours}, at least {} bytes less; start {node} again, or give its data up",
            missing_bytes(theirs.end, ours.end)
        ),
        Verdict::DataInFork { node, theirs, ours } => format!(
            "{node} is on a timeline that no promotion by Pacemaker made, and has {} bytes before that, up to {theirs}, which \
             {candidate} lacks: it has {ours}; stop the instance on {node} and give them up",
            theirs.end.bytes_beyond(ours.end)
        ),
        Verdict::Hidden { node, theirs, why, ours } if why == UNREACHED => format!(
            "{candidate} cannot connect to {node} to fetch its WAL up to {theirs}, and has {} bytes less; repair the \
             network or firewall of {node}, or give its data up",
            theirs.end.bytes_beyond(ours.end)
        ),
        Verdict::Hidden { node, theirs, why, ours } => format!(
            "{node} has WAL up to {theirs} at least and cannot report where it ends ({why}); {candidate} has {ours}, {} bytes less; \
             repair the instance on {node}, or stop the resource there and give its data up",
            theirs.end.bytes_beyond(ours.end)
        ),
        Verdict::AnotherPrimary { node } => {
            format!("{node} takes writes as a primary; stop it before another one is promoted")
        }
        Verdict::Barred { objection } => objection_text(objection, candidate),
    }
}

impl fmt::Display for Grounds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let left_out: Vec<_> = self.left_out().map(|(node, vote)| (node.clone(), vote.clone())).collect();
        match left_out.is_empty() {
            true => write!(f, "no present node has more WAL; promoting at {}", self.ours)?,
            false => write!(
                f,
                "promoting without {}, which reported no position within election_timeout and may hold more; the candidate is at {}",
                named(&left_out),
                self.ours
            )?,
        }
        self.others.iter().try_for_each(|(node, ground)| match ground {
            Ground::Voted(vote @ Vote::At(_)) => write!(f, "; {node} has {}", vote_in_words(vote)),
            Ground::Voted(vote) => write!(f, "; {node} has no additional usable WAL ({})", vote_in_words(vote)),
            Ground::Stopped(at) => {
                write!(f, "; {node} takes no part, and the candidate is past its last known position, {at}")
            }
            Ground::Unacknowledged(at) => {
                write!(f, "; {node} was stopped with more WAL, up to {at}, which no synchronous standby had confirmed")
            }
            Ground::Absent => {
                write!(f, "; {node} takes no part and has no final position that counts; it may hold more")
            }
            Ground::LeftOut(_) => Ok(()),
        })?;
        self.sync_record.iter().try_for_each(|sync_record| {
            write!(f, "; every acknowledged commit is on {sync_record}, and so on a node that takes part")
        })
    }
}

fn waiting_in_words(candidate: &NodeName, others: &[(NodeName, Vote)]) -> String {
    match others {
        [] => format!(
            "{candidate} does not know its own position yet; after election_timeout it yields to a node that is known to \
             have as much"
        ),
        _ => format!("the position of {} is not known; waiting for it up to election_timeout", named(others)),
    }
}

fn replay_in_words(candidate: &NodeName, other: Option<&NodeName>, to_replay: u64) -> String {
    let mb = to_replay >> 20;
    match other {
        _ if to_replay <= REPLAY_TOLERANCE => format!(
            "{} is still recovering, with little WAL to replay ({mb} MB); waiting for it; its disk may be slow, and \
             after a crash PostgreSQL syncs each file first, which recovery_init_sync_method = syncfs (14 and \
             newer) speeds up",
            other.unwrap_or(candidate)
        ),
        None => format!(
            "{candidate} has {mb} MB of WAL to replay before it can take writes; it stands for election again when \
             replay is done"
        ),
        Some(node) => format!(
            "{node} has at least as much WAL as {candidate}, and {mb} MB of WAL to replay before others can fetch it or it can take \
             writes; waiting for it"
        ),
    }
}

fn objection_text(found: &Objection, node: &NodeName) -> String {
    match found {
        Objection::Disqualified(disqualification) => format!(
            "{node} is not promoted: {disqualification}; start the node that has that WAL, or accept its loss (from then on, start that \
             node only while {node} is running)"
        ),
        Objection::LacksTimeline { ours, theirs, primary } => format!(
            "{node} is not promoted: it is on timeline {ours}, and {primary} was the primary on timeline {theirs} while {node} \
             was away; start {primary} again, or give its data up (from then on, start {primary} only while {node} is \
             running)"
        ),
        Objection::InMaintenance { primary } => format!(
            "{node} is not promoted: {primary}, the last primary, is in maintenance, and its server may take writes; end \
             maintenance"
        ),
        Objection::Unreadable { entry, why } => {
            format!(
                "{node} is not promoted: {entry} {why}; upgrade pgbaton on {node}, or risk losing data and remove it"
            )
        }
        Objection::MadeByHand { until } => format!(
            "{node} is not promoted: it left the cluster's timelines at {until} for one that no promotion by Pacemaker made; if \
             that is the one to keep, forget the last primary"
        ),
        Objection::Uncovered { sync_record, missing } => uncovered_in_words(node, sync_record, missing),
        Objection::UnreadableSyncRecord { text } => format!(
            "{node} is not promoted: the record of synchronous commits cannot be read ('{text}'); upgrade pgbaton if a \
             newer one wrote it, or start all nodes and remove it"
        ),
    }
}

fn uncovered_in_words(node: &NodeName, sync_record: &SyncRecord, missing: &Nodes) -> String {
    let (names, needed) = (listed(missing, ", "), missing.len() + 1 - sync_record.copies);
    match sync_record.nodes.len() {
        1 => format!(
            "{node} is not promoted: only {names} has all acknowledged commits, it was left alone; start {names}, or \
             give up what it alone holds"
        ),
        _ => format!(
            "{node} may lack acknowledged commits: each is on at least {sync_record}, and {names} report no position; start \
             {needed} of those, or give up what they alone may hold"
        ),
    }
}

/// The prefix for the error of a failed fetch from this node; empty unless its vote explains the failure.
pub fn unsent_in_words(from: &NodeName, vote: &Vote) -> String {
    match vote.reach() {
        Some(reach) if !reach.serves => {
            format!(
                "{from} sends no more than it has replayed since its start: remove its recovery_min_apply_delay or resume its replay; "
            )
        }
        _ => String::new(),
    }
}

fn named(votes: &[(NodeName, Vote)]) -> String {
    let names: Vec<_> = votes.iter().map(|(node, vote)| format!("{node} ({})", vote_in_words(vote))).collect();
    names.join(", ")
}

fn vote_in_words(vote: &Vote) -> String {
    match vote {
        Vote::At(Reach { position, to_replay, unfit, .. }) => {
            let replay = if *to_replay > 0 {
                format!(", {} MB of it to replay", to_replay.div_ceil(1 << 20))
            } else {
                String::new()
            };
            let unfit = unfit.as_ref().map_or_else(String::new, |why| format!(", but {why}"));
            format!("{position}{replay}{unfit}")
        }
        Vote::Unknown { why, at_least: Some(at) } => format!("{why}, at least {at}"),
        Vote::Unknown { why, at_least: None } => why.clone(),
        Vote::Incomplete { why, until } => format!("{why}, and has WAL up to {until}"),
        Vote::Primary => "takes writes".to_owned(),
        Vote::Silent => "did not answer".to_owned(),
        Vote::Fork(until) => format!("is on a manually created timeline from {until} on"),
        Vote::Void => "has no instance yet: it is being rewound or cloned, or is about to be".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::election::rules::{Poll, decide};
    use crate::types::{Lsn, Timeline};

    fn at(end: u64) -> Position {
        Position { timeline: Timeline(2), end: Lsn(end) }
    }

    fn name(text: &str) -> NodeName {
        text.parse().unwrap()
    }

    fn grounds(votes: &[(NodeName, Vote)], left: &[(NodeName, Position)], absent: &[NodeName]) -> String {
        let own = Vote::At(at(0x300).into());
        match decide(&Poll {
            own: &own,
            votes,
            final_positions: left,
            absent,
            timed_out: true,
            insists: false,
            can_fetch: true,
        }) {
            Verdict::Promote(grounds) => grounds.to_string(),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_promotion_names_every_position_and_who_was_missing() {
        let stopped = [(name("c"), at(0x100)), (name("c"), at(0x180))];
        assert_eq!(
            grounds(&[(name("b"), Vote::At(at(0x200).into()))], &stopped, &[name("a"), name("c")]),
            "no present node has more WAL; promoting at 0/300 on timeline 2; a takes no part and has no final position that counts; it \
             may hold more; b has 0/200 on timeline 2; c takes no part, and the candidate is past its last known position, 0/180 on timeline 2"
        );
    }

    struct Named;

    impl Commands for Named {
        fn give_up(&self, node: &NodeName, _: Position) -> String {
            format!("give-up {node}")
        }

        fn reinstate(&self, node: &NodeName) -> String {
            format!("reinstate {node}")
        }

        fn remove(&self, _: &Stored) -> String {
            "remove".to_owned()
        }
    }

    #[test]
    fn a_command_is_kept_apart_and_never_taken_from_a_servers_words() {
        let (theirs, ours) = (at(0x200), at(0x100));
        let barred = |objection| Verdict::Barred { objection };
        for (verdict, command, end) in [
            (Verdict::DataElsewhere { node: name("b"), theirs, ours }, Some("give-up b"), "data up with: give-up b"),
            (barred(Objection::MadeByHand { until: ours }), Some("remove"), "last primary with: remove"),
            (
                barred(Objection::InMaintenance { primary: name("b") }),
                Some("crm_attribute --type nodes --node b --name maintenance --delete"),
                "end maintenance with: crm_attribute --type nodes --node b --name maintenance --delete",
            ),
            (Verdict::Hidden { node: name("b"), theirs, why: "it ended with: rm".to_owned(), ours }, None, "data up"),
        ] {
            let explanation = explain_verdict(&verdict, &name("a"), &Named);
            assert_eq!(explanation.command.as_deref(), command);
            assert!(explanation.to_string().ends_with(end), "{explanation}");
        }
    }

    #[test]
    fn the_log_names_the_command_that_accepts_a_loss() {
        let (theirs, ours) = (at(0x200), at(0x100));
        let hidden = Verdict::Hidden { node: name("b"), theirs, why: String::new(), ours };
        assert!(verdict_for_log(&hidden, &name("a"), "db").ends_with("data up with: pgbaton -r db accept-loss"));
        let by_hand = objection_for_log(&Objection::MadeByHand { until: ours }, &name("a"), "db");
        assert!(by_hand.ends_with("with: pgbaton -r db accept-loss a"), "{by_hand}");
        assert!(!verdict_for_log(&Verdict::AnotherPrimary { node: name("b") }, &name("a"), "db").contains("accept"));
    }

    #[test]
    fn a_promotion_without_a_node_says_so_first() {
        assert_eq!(
            grounds(&[(name("a"), Vote::At(at(0x300).into())), (name("b"), Vote::Silent)], &[], &[]),
            "promoting without b (did not answer), which reported no position within election_timeout and may hold more; the \
             candidate is at 0/300 on timeline 2; a has 0/300 on timeline 2"
        );
    }
}
