//! A verdict in one sentence, for the log and for the exit reason.

use super::ballots::{Ballots, vote_of};
use super::candidacy::Objection;
use super::rules::{REPLAY_TOLERANCE, Verdict, missing_bytes};
use crate::types::{NodeName, Position, Reach, Vote};

/// The verdict for the log and for the exit reason: the values compared and the way out.
pub(crate) fn in_words(
    verdict: &Verdict,
    candidate: &NodeName,
    way_out: &dyn Fn(&NodeName, Position) -> String,
    against: &dyn Fn(&Objection) -> String,
) -> String {
    match verdict {
        Verdict::Promote { left_out } if left_out.is_empty() => "no present node has more WAL; promoting".to_owned(),
        Verdict::Promote { left_out } => {
            format!("promoting without {}, which could not tell in time and may hold more", named(left_out))
        }
        Verdict::Yield { to, theirs, ours } => {
            format!("{candidate} is not the best ({}): {to} has {theirs} and is to be promoted", vote_in_words(ours))
        }
        Verdict::CatchUp { from, theirs, ours, because } => {
            format!(
                "{candidate} has {ours}, {from} has {theirs} and is not to be promoted ({because}); fetching what is missing from it"
            )
        }
        Verdict::Wait { others } if others.is_empty() => {
            format!(
                "{candidate} cannot tell its own position yet; when election_timeout is over it yields to a node that is known to \
                 have as much"
            )
        }
        Verdict::Wait { others } => {
            format!("the position of {} is not known; waiting for it up to election_timeout", named(others))
        }
        Verdict::Replays { other, to_replay } if *to_replay <= REPLAY_TOLERANCE => format!(
            "{} is still at its recovery, with little WAL to replay; that is waited for; after a crash PostgreSQL syncs each \
             file first, which recovery_init_sync_method = syncfs (14 and newer) makes quicker",
            other.as_ref().unwrap_or(candidate)
        ),
        Verdict::Replays { other: None, to_replay } => format!(
            "{candidate} has {} MB of WAL to replay before it can take writes, and is at it; it stands for election again when \
             that is done",
            to_replay >> 20
        ),
        Verdict::Replays { other: Some(node), to_replay } => format!(
            "{node} has what {candidate} has, or more, and {} MB of WAL to replay before others can fetch it or it can take \
             writes; that is waited for",
            to_replay >> 20
        ),
        Verdict::DataElsewhere { node, theirs, ours } => format!(
            "{node} was stopped with WAL up to {theirs} and has not told more since; {candidate} has {ours}, at least {} bytes \
             less; start {node} again, or give its data up with: {}",
            missing_bytes(theirs.end, ours.end),
            way_out(node, *theirs)
        ),
        Verdict::DataInFork { node, theirs, ours } => format!(
            "{node} is on a timeline that no promotion by Pacemaker made, and has {} bytes before that, up to {theirs}, which \
             {candidate} lacks: it has {ours}; stop the instance on {node}: then this reason names the command that gives them up",
            theirs.end.bytes_beyond(ours.end)
        ),
        Verdict::Hidden { node, theirs, why, ours } => format!(
            "{node} has WAL up to {theirs} at least and cannot tell where it ends ({why}); {candidate} has {ours}, {} bytes less; \
             mend the instance on {node}, or stop the resource there: then this reason names the command that gives its data up",
            theirs.end.bytes_beyond(ours.end)
        ),
        Verdict::AnotherPrimary { node } => {
            format!("{node} takes writes as a primary; stop it before another one is promoted")
        }
        Verdict::Barred { objection } => against(objection),
    }
}

/// What goes before the reason of a fetch in vain.
pub(crate) fn unsent_in_words(from: &NodeName, ballots: &Ballots) -> String {
    match vote_of(from, ballots).reach() {
        Some(reach) if !reach.serves => {
            format!(
                "{from} sends no more than it has replayed since its start: end its recovery_min_apply_delay or its pause; "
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
        Vote::Fork(until) => format!("is on a timeline made by hand, from {until} on"),
        Vote::Void => "has no instance yet: it is being rewound or cloned, or waits for that".to_owned(),
    }
}
