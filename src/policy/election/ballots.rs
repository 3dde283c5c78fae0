//! What the published ballots say.

use crate::types::{Ballot, NodeName, Vote};

pub(crate) type Ballots = Vec<(NodeName, Ballot)>;

pub(crate) fn ballot_of<'a>(node: &NodeName, ballots: &'a Ballots) -> Option<&'a Ballot> {
    ballots.iter().find(|(from, _)| from == node).map(|(_, ballot)| ballot)
}

pub(crate) fn others_among(candidate: &NodeName, among: &[NodeName], ballots: &Ballots) -> Vec<(NodeName, Vote)> {
    let others = among.iter().filter(|node| *node != candidate);
    others.map(|node| (node.clone(), vote_of(node, ballots))).collect()
}

pub(crate) fn electors((node, ballot): &(NodeName, Ballot)) -> Option<(&NodeName, &[NodeName])> {
    match ballot {
        Ballot::Vote(among, _) => Some((node, among)),
        Ballot::Final(..) => None,
    }
}

pub(crate) fn vote_of(node: &NodeName, ballots: &Ballots) -> Vote {
    match ballot_of(node, ballots) {
        Some(Ballot::Vote(_, vote)) => vote.clone(),
        Some(Ballot::Final(..)) | None => Vote::Silent,
    }
}
