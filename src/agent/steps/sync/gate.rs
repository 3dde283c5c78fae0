//! The gate: with `follow=promoted` the voters fetch the candidate's last WAL before anybody can read it there.

use std::time::Duration;

use crate::agent::context::Context;
use crate::agent::notes::Notebook;
use crate::agent::steps::follow::Follower;
use crate::instance::server::{standbys, sync};
use crate::instance::{Session, SqlError};
use crate::ocf::Request;
use crate::policy::election::ballots::{others_among, vote_of};
use crate::policy::election::count::Round;
use crate::policy::election::grounds::Grounds;
use crate::policy::sync::gate::{self, attaches, gate};
use crate::policy::sync::target::Wish;
use crate::survey::ledger::Ledger;
use crate::survey::node::{Node, ONE_LOOK};
use crate::sys::{Deadline, Pace};
use crate::types::{Failure, NodeName, Position, Vote, listed};

/// How long a voter waits for the candidate's vote. Pacemaker may notify the nodes one after the other.
const CANDIDATES_VOTE: Duration = Duration::from_secs(1);

/// How long a promotion waits for the voters, unless `sync` is strict.
const FETCHING: Duration = Duration::from_secs(5);

/// Holds a promotion back until its WAL has enough copies.
pub(crate) struct Gate<'a> {
    request: &'a Request,
    node: &'a Node,
    notes: &'a Notebook,
    follow: Follower<'a>,
    ledger: Ledger<'a>,
}

impl<'a> Gate<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        let (request, node) = (&context.request, &context.node);
        Self { request, node, notes: &context.notes, follow: Follower::new(context), ledger: Ledger::new(node) }
    }

    fn wish(&self) -> Option<Wish> {
        Wish::of(&self.request.parameters).ok().flatten().filter(|_| self.follow.follows_promoted())
    }

    /// After its vote, makes this standby stream from the candidate.
    pub(crate) fn attach_to_candidate(&self) {
        if let [candidate] = self.request.notification.promote.as_slice() {
            self.attach(candidate, CANDIDATES_VOTE);
        }
    }

    /// For a monitor during an election: does that again. It may have failed, or the candidate have voted too late.
    pub(crate) fn attach_late(&self) {
        let candidate = self.notes.load().picked.and_then(|name| name.parse().ok());
        candidate.iter().for_each(|candidate| self.attach(candidate, Duration::ZERO));
    }

    fn attach(&self, candidate: &NodeName, patience: Duration) {
        let Some(own) = self.wish().and_then(|_| self.node.name().ok()).filter(|own| own != candidate) else { return };
        let (mut pace, patience) = (Pace::up_to(Duration::from_millis(50)), self.node.deadline.at_most(patience));
        while let Ok(ballots) = self.ledger.ballots() {
            let (ours, theirs) = (vote_of(&own, &ballots), vote_of(candidate, &ballots));
            if attaches(&ours, &theirs) {
                return self.follow.follow_candidate(candidate);
            }
            if ours.reach().is_none() || theirs != Vote::Silent || !pace.step(patience) {
                return;
            }
        }
    }

    /// Waits until enough voters have this candidate's WAL.
    ///
    /// # Errors
    /// Under `sync=strict`, when they do not have it by the deadline.
    pub(crate) fn await_copies(
        &self,
        round: Round<'_>,
        grounds: &Grounds,
        session: Option<&Session>,
        deadline: Deadline,
    ) -> Result<(), Failure> {
        let Some((wish, claim)) = self.wish().zip(grounds.claim.as_ref()) else { return Ok(()) };
        let ours = grounds.ours;
        let votes = others_among(round.candidate, round.among, round.ballots);
        let oldest = || standbys::oldest_wal(session?, deadline.at_most(ONE_LOOK)).ok()?;
        let (lack, refuses) = match gate(claim, ours, &votes, oldest) {
            gate::Gate::Open => return Ok(()),
            gate::Gate::Unattainable => ("too few standbys can fetch it now".to_owned(), false),
            gate::Gate::Awaits(needed, nodes) => {
                let patience = if wish.is_strict { deadline } else { deadline.at_most(FETCHING) };
                match self.await_holders((needed, &nodes), ours, session, patience) {
                    Ok(true) => return Ok(()),
                    Ok(false) => (format!("{} did not fetch it in time", listed(&nodes, ", ")), wish.is_strict),
                    // A server that accepts no connections sends no WAL either, however long it is given.
                    Err(error) => (error.to_string(), false),
                }
            }
        };
        let what = format!("the WAL up to {ours} has too few copies: {lack}");
        if refuses {
            return Err(Failure::generic(format!(
                "not promoted: {what}; see the standbys' logs, end any pause or delay of their replay, or set \
                 sync=on"
            )));
        }
        log::warn!("{what}; promoting anyway: readers may see rows that no standby has yet");
        Ok(())
    }

    /// Fails only if the server has never answered.
    fn await_holders(
        &self,
        (needed, nodes): (usize, &[NodeName]),
        ours: Position,
        mut session: Option<&Session>,
        patience: Deadline,
    ) -> Result<bool, SqlError> {
        let (mut pace, mut has_answered) = (Pace::up_to(Duration::from_millis(50)), session.is_some());
        loop {
            match sync::look(&self.node.instance, session, self.node.deadline.at_most(ONE_LOOK)) {
                Ok(look) if look.holders(nodes, ours.end).len() >= needed => return Ok(true),
                Ok(_) => has_answered = true,
                Err(_) if has_answered => session = None,
                Err(error) => return Err(error),
            }
            if !pace.step(patience) {
                return Ok(false);
            }
        }
    }
}
