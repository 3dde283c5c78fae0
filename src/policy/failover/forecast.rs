//! What happens if these nodes are lost now?
//!
//! The election is played as the cluster would play it. Pacemaker's scheduler picks a candidate by the scores, the
//! election's own rules judge it, and the corrected scores go back to the scheduler. Only the votes are stand-ins:
//!
//! | the instance | its vote |
//! |---|---|
//! | is a standby on a node in maintenance mode | none: it gets no notification |
//! | has voted in an election that is under way, and its server reports no more | that vote |
//! | answers | its server's position |
//! | is being rewound or cloned | void |
//! | any other | unknown, and `election_timeout` is taken to be over |

use std::collections::BTreeMap;
use std::convert::Infallible;

use crate::policy::election::ballots::{Ballots, vote_of};
use crate::policy::election::candidacy::{OnRecord, may_fetch, objection};
use crate::policy::election::count::{Questions, Round, verdict};
use crate::policy::election::records::Records;
use crate::policy::election::rules::Verdict;
use crate::policy::election::scores::{Scores, are_corrected, correct, pacemaker_insists};
use crate::policy::overview::facts::{Overview, Published};
use crate::policy::overview::pacemaker::{Member, Planned, Presence};
use crate::policy::reachability::Reachability;
use crate::types::{Ballot, NodeName, Reach, Role, Score, SystemId, Timeline, Vote};

/// Pacemaker's plan for the given promotion scores.
pub type Scheduler<'a, E> = &'a dyn Fn(&Scores) -> Result<Vec<Planned>, E>;

/// The election among the instances that remain.
#[derive(Debug)]
pub struct Election<'a> {
    overview: &'a Overview,
    witnessed: &'a BTreeMap<NodeName, Timeline>,
    ballots: Ballots,
    reachability: Reachability,
    /// The nodes that take part.
    pub voters: Vec<NodeName>,
}

/// The result of playing it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Forecast {
    /// Pacemaker's last plan, without a promotion that the election would refuse.
    pub plan: Vec<Planned>,
    /// The promoted node, with the verdict on it.
    pub winner: Option<(NodeName, Verdict)>,
}

impl<'a> Election<'a> {
    /// Among the instances that are not on a lost node.
    pub fn new(overview: &'a Overview, published: &'a Published, lost: &[NodeName]) -> Self {
        let remains = |it: &&Member| it.presence == Presence::Online && it.role.is_some() && !lost.contains(&it.name);
        let members = overview.status.members.iter().filter(remains);
        let voters: Vec<_> = members.clone().map(|member| member.name.clone()).collect();
        let votes = members.map(|it| (it.name.clone(), Ballot::Vote(voters.clone(), vote(overview, published, it))));
        let others = published.ballots.iter().filter(|(node, _)| !voters.contains(node) && !lost.contains(node));
        let ballots = votes.chain(others.cloned()).collect();
        Election { overview, witnessed: &published.witnessed, ballots, reachability: Reachability::default(), voters }
    }

    /// The forecast where no WAL is fetched from a node that is out of the candidate's reach.
    pub fn with(self, reachability: &Reachability) -> Self {
        Election { reachability: reachability.clone(), ..self }
    }

    /// The verdict in the end, if the candidate would yield to a node that is neither promoted nor within its reach.
    pub fn last_verdict(&self, candidate: &NodeName) -> Verdict {
        let is_banned =
            |node: &NodeName| self.overview.status.member(node.as_str()).is_some_and(|it| it.unpromotable_by.is_some());
        match self.verdict(candidate, false) {
            Verdict::Yield { to, .. } if is_banned(&to) && self.reachability.has_no_route(candidate, &to) => {
                self.verdict(candidate, true)
            }
            verdict => verdict,
        }
    }

    /// The voters that may not be promoted, and from which none that may could fetch WAL.
    pub fn unreached_sources(&self) -> Vec<&'a NodeName> {
        let voters =
            self.overview.status.members.iter().filter(|it| self.voters.contains(&it.name) && it.holds_its_port());
        let (banned, candidates): (Vec<_>, Vec<_>) = voters.partition(|it| it.unpromotable_by.is_some());
        let is_unreached = |source: &&NodeName| {
            !candidates.is_empty() && candidates.iter().all(|it| self.reachability.has_no_route(&it.name, source))
        };
        banned.into_iter().map(|it| &it.name).filter(is_unreached).collect()
    }

    /// The vote of a node.
    pub fn vote(&self, node: &NodeName) -> Vote {
        vote_of(node, &self.ballots)
    }

    /// The voters whose position is not known. In the real election they may still read it from their files.
    pub fn unknown(&self) -> Vec<&NodeName> {
        let is_asked =
            |node: &&NodeName| self.overview.status.member(node.as_str()).is_some_and(|it| !it.in_maintenance);
        self.voters.iter().filter(is_asked).filter(|node| self.vote(node).may_change()).collect()
    }

    /// The verdict if Pacemaker picked this candidate, for the first time or despite corrected scores.
    pub fn verdict(&self, candidate: &NodeName, insists: bool) -> Verdict {
        let (vote, records) = (&self.vote(candidate), &self.overview.records);
        let round = Round { candidate, vote, among: &self.voters, ballots: &self.ballots, records, insists };
        let Ok(verdict) = verdict(round, self);
        self.reachability.applied_to(verdict, candidate)
    }

    /// Plays the election to its end.
    pub fn play<E>(&self, schedule: Scheduler<'_, E>) -> Result<Forecast, E> {
        let mut scores = self.overview.scores();
        let (mut plan, mut picks) = (schedule(&scores)?, Vec::new());
        let unreached = self.unreached_sources();
        let can_end =
            self.voters.iter().filter(|node| !unreached.contains(node)).any(|node| promotes(&self.verdict(node, true)));
        // Each voter may yield twice, be excluded, and stand again.
        for _ in 0..usize::from(can_end) * 4 * self.voters.len() {
            let changes = match self.pick(&plan) {
                Some(candidate) => {
                    picks.push(candidate);
                    let verdict = self.judge(candidate, &picks, &scores);
                    if promotes(&verdict) {
                        return Ok(Forecast { plan, winner: Some((candidate.clone(), verdict)) });
                    }
                    correct(&verdict, candidate, are_corrected(&scores, candidate, &verdict))
                }
                None => self.stand_again(&scores),
            };
            if changes.is_empty() {
                break;
            }
            scores.extend(changes);
            plan = schedule(&scores)?;
        }
        if self.pick(&plan).is_some() && self.unknown().is_empty() {
            plan = schedule(&self.voters.iter().map(|node| (node.clone(), Score::NEVER)).collect())?;
        }
        Ok(Forecast { plan, winner: None })
    }

    fn pick(&self, plan: &[Planned]) -> Option<&NodeName> {
        let step = plan.iter().find(|step| !step.is_blocked && step.promotes(&self.overview.definition.resource))?;
        self.overview.status.member(&step.node).map(|member| &member.name)
    }

    fn judge(&self, candidate: &NodeName, picks: &[&NodeName], scores: &Scores) -> Verdict {
        let times = picks.iter().map(|picked| u32::from(*picked == candidate)).sum();
        let insists = pacemaker_insists(&self.verdict(candidate, false), candidate, times, scores);
        self.verdict(candidate, insists)
    }

    /// What the monitors do while there is no primary.
    fn stand_again(&self, scores: &Scores) -> Vec<(NodeName, Score)> {
        let on_record = self.record();
        let stands = |node: &&NodeName| {
            let Some(position) = self.vote(node).reach().map(|reach| reach.position) else { return false };
            let found = objection(node, Some(position.timeline), &on_record);
            found.is_none_or(|found| may_fetch(node, &found, &on_record, &self.voters))
                || promotes(&self.verdict(node, false))
        };
        let excluded = self.voters.iter().filter(|node| !scores.get(node).is_some_and(|it| it.allows_promotion()));
        excluded.filter(stands).map(|node| (node.clone(), Score::CANDIDATE)).collect()
    }

    fn record(&self) -> OnRecord {
        OnRecord { witnessed: self.witnessed.clone(), ..self.overview.records.on_record() }
    }
}

impl Questions for Election<'_> {
    type Error = Infallible;

    /// A primary that remains has voted so.
    fn is_sending(&self, _: &NodeName) -> bool {
        false
    }

    fn system(&self) -> Option<SystemId> {
        self.voters.iter().find_map(|node| self.overview.server(node)).map(|server| server.system)
    }

    fn timed_out(&self, _: &[(NodeName, Vote)]) -> bool {
        true
    }

    fn major_version(&self) -> Option<u32> {
        let server = self.voters.iter().find_map(|node| self.overview.server(node))?;
        server.version.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
    }

    fn on_record(&self, _: &Records, _: impl Iterator<Item = Timeline>) -> Result<OnRecord, Infallible> {
        Ok(self.record())
    }
}

/// Whether the verdict leads to the candidate's promotion.
pub fn promotes(verdict: &Verdict) -> bool {
    matches!(verdict, Verdict::Promote(_) | Verdict::CatchUp { .. })
}

fn vote(overview: &Overview, published: &Published, member: &Member) -> Vote {
    let cast = overview.primaries().is_empty().then(|| vote_of(&member.name, &published.ballots));
    match (overview.answer(&member.name), cast.filter(|vote| !matches!(vote, Vote::Silent | Vote::Primary))) {
        (Some(Ok(server)), _) if server.role == Role::Primary => Vote::Primary,
        _ if member.in_maintenance => Vote::Silent,
        (Some(Ok(server)), Some(cast)) if matches!(cast, Vote::Fork(_)) || cast.at_least() >= Some(server.position) => {
            cast
        }
        (Some(Ok(server)), _) => {
            Vote::At(Reach { to_replay: overview.unreplayed(&member.name).unwrap_or(0), ..server.position.into() })
        }
        (_, Some(cast)) => cast,
        _ if member.instance_state().is_some_and(|state| state.is_rejoining()) => Vote::Void,
        (Some(Err(silence)), None) => Vote::Unknown { why: silence.why().to_owned(), at_least: None },
        (None, None) => Vote::Silent,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::election::candidacy::Disqualification;
    use crate::policy::overview::sample::{self, Change, node, server};
    use crate::types::{Lsn, Recorded, SyncRecord};

    /// The winner after the loss of srv1, under a scheduler that takes the highest score.
    fn winner(overview: &Overview) -> Option<String> {
        let schedule = |scores: &Scores| {
            let allowed = overview.status.members[1..].iter().filter(|it| it.unpromotable_by.is_none());
            let best = allowed.filter_map(|it| Some((*scores.get(&it.name)?, it.name.as_str()))).max();
            let best = best.filter(|(score, _)| score.allows_promotion());
            Ok::<_, Infallible>(best.map(|(_, name)| sample::step("promote", "pgsql", name)).into_iter().collect())
        };
        let Ok(forecast) = Election::new(overview, &Published::default(), &[node("srv1")]).play(&schedule);
        assert_eq!(forecast.plan.is_empty(), forecast.winner.is_none());
        let fetches = |verdict| if matches!(verdict, Verdict::CatchUp { .. }) { " fetches" } else { "" };
        forecast.winner.map(|(name, verdict)| format!("{name}{}", fetches(verdict)))
    }

    #[test]
    fn the_election_is_played_to_its_end() {
        let lags: Change = |it| server(it, 1).position.end.0 -= 100;
        let lags_far: Change = |it| server(it, 1).position.end = Lsn(1);
        let third_banned: Change = |it| it.status.members[2].unpromotable_by = Some("ban".to_owned());
        let third_in_maintenance: Change = |it| it.status.members[2].in_maintenance = true;
        let unscored: Change = |it| it.status.members.iter_mut().for_each(|it| it.score = Some(Score::NEVER));
        let alone: Change =
            |it| it.records.sync_record = Recorded::Present(SystemId(7), SyncRecord::alone(&node("srv1")));
        let struck: Change = |it| {
            let lacks = Disqualification { from: None, since: String::new(), why: String::new() };
            it.records.disqualifications.extend(["srv2", "srv3"].map(|name| (node(name), lacks.clone())));
        };
        for (changes, expected) in [
            (&[][..], Some("srv2")),
            (&[lags], Some("srv3")),
            (&[lags, third_banned], Some("srv2 fetches")),
            (&[lags_far, third_banned], Some("srv2 fetches")),
            (&[lags, unscored], Some("srv3")),
            (&[lags, third_in_maintenance], Some("srv2")),
            (&[sample::two_of_three], Some("srv2")),
            (&[sample::two_of_three, third_in_maintenance], None),
            (&[alone], None),
            (&[struck], None),
        ] {
            assert_eq!(winner(&sample::changed(changes)).as_deref(), expected);
        }
    }
}
