//! What can happen next at one site, and the properties that each step must keep.

use pgbaton::internals::policy::election::origin::next_timeline;
use pgbaton::internals::policy::election::records::Records;
use pgbaton::internals::policy::site::activation::{self, ActivationFacts, Plan, Token};
use pgbaton::internals::policy::site::adoption::{Identity, Refusal, Step, end_of_gap, is_second_writer, judge};
use pgbaton::internals::types::{Lsn, NodeName, Position, Role, Timeline, Vote};

use crate::count;
use crate::world::{Log, SYSTEM, Site, World};

/// A property that does not hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Broken {
    /// Both sites take writes, although nobody has declared one lost.
    TwoWriters,
    /// A primary lacks an acknowledged commit that nobody has given up.
    LostCommit,
    /// A primary has less than its activation has said.
    LessThanAccepted,
    /// Two timelines have one ID.
    SameId,
    /// The highest ID that a site knows of has fallen.
    IdFell,
    /// A node is rewound to a timeline from before its own.
    RewoundToOlder,
    /// A promotion on record is given up without `--discard`.
    PromotionDropped,
    /// A site with a running node is told to take over, and its election refuses all.
    NeverPromoted,
}

/// A rule that is left out, to show that the model notices.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Flaw {
    NoGap,
    NoAnnouncement,
    NoAnnouncementForLowerRecord,
    NoFit,
    NoDisqualification,
    TrustsSilence,
    TrustsStaleToken,
    TrustsUnreceivedToken,
    NeedsNoToken,
    ResumesWithLess,
    AnyNodeAnswers,
    AdoptsLower,
    AdoptsAfterOwnPromotion,
}

pub(crate) type Next = (&'static str, Result<World, Broken>);

/// One site's turn.
pub(crate) struct Turn<'a> {
    pub(crate) world: &'a World,
    pub(crate) at: usize,
    pub(crate) flaw: Option<Flaw>,
    pub(crate) next: Vec<Next>,
}

fn require(holds: bool, otherwise: Broken) -> Result<(), Broken> {
    if holds { Ok(()) } else { Err(otherwise) }
}

/// The election of one site, which `tests/models/election` checks in detail. A timeline that is neither on record
/// nor reserved counts as made by hand.
fn elect(site: &Site) -> Option<usize> {
    let best = site.best().filter(|best| site.nodes[*best].log.timeline() <= site.highest().max(site.reserved))?;
    let names: [NodeName; 2] = ["node", "second"].map(|name| name.parse().unwrap());
    let (mut votes, mut records) = (Vec::new(), Records { record: Some(site.last_primary()), ..Records::default() });
    for (name, node) in names.iter().zip(site.nodes) {
        if node.is_up {
            votes.push((name.clone(), Vote::At(node.log.position().into())));
        }
        if node.is_disqualified {
            records.disqualifications.insert(name.clone(), count::disqualification());
        }
    }
    count::elects(&names[best], votes, &records, SYSTEM).then_some(best)
}

impl Turn<'_> {
    pub(crate) fn all(mut self) -> Vec<Next> {
        let (here, there) = (self.world.sites[self.at], self.world.sites[1 - self.at]);
        self.faults(&here);
        self.replication(&here, &there);
        match (here.has_ticket, here.writes) {
            (true, true) => self.as_active(&here),
            (true, false) => self.promote(&here, &there),
            (false, _) => {
                self.monitor(&here, &there);
                self.activations(&here, &there);
            }
        }
        self.next
    }

    fn has(&self, flaw: Flaw) -> bool {
        self.flaw == Some(flaw)
    }

    fn checked(&mut self, name: &'static str, change: impl FnOnce(&mut Site, &mut World) -> Result<(), Broken>) {
        let (mut world, before) = (*self.world, self.world.sites[self.at]);
        let mut site = before;
        let result = change(&mut site, &mut world).and(require(site.highest() >= before.highest(), Broken::IdFell));
        if !site.nodes[0].is_up && site.nodes[1].is_up {
            site.nodes.swap(0, 1);
        }
        world.sites[self.at] = site;
        self.next.push((name, result.map(|()| world)));
    }

    fn step(&mut self, name: &'static str, change: impl FnOnce(&mut Site, &mut World)) {
        self.checked(name, |site, world| {
            change(site, world);
            Ok(())
        });
    }

    fn faults(&mut self, here: &Site) {
        for node in 0..2 {
            if !here.nodes[node].is_up {
                self.step("a node returns", |site, _| site.nodes[node].is_up = true);
            } else if self.world.faults > 0 {
                self.step(["the address's node fails", "the other node fails"][node], |site, world| {
                    (site.nodes[node].is_up, site.writes) = (false, site.writes && node == 1);
                    world.faults -= 1;
                });
            }
        }
        if here.has_ticket && self.world.faults > 0 {
            self.step("loses the ticket", |site, world| {
                (site.has_ticket, site.writes, site.accepted) = (false, false, None);
                world.faults -= 1;
            });
        }
    }

    /// PostgreSQL streams whatever continues a node's WAL, before any monitor has judged it.
    fn replication(&mut self, here: &Site, there: &Site) {
        let [first, second] = here.nodes;
        if second.is_up && (here.writes || first.log.includes(second.log)) {
            self.step("streams locally", |site, _| {
                site.nodes[1].log = first.log;
                site.nodes[1].is_disqualified &= !site.writes;
            });
        }
        if !here.has_ticket && first.is_up && there.nodes[0].is_up && there.log().includes(first.log) {
            self.step("streams from the other site", |site, _| site.nodes[0].log = there.log());
        }
    }

    fn as_active(&mut self, here: &Site) {
        self.step("writes the record", |site, _| (site.record, site.is_own) = (site.log().until_fork(), true));
        if self.world.grants > 0 || self.world.acknowledged.is_none() {
            self.step("release", |site, world| {
                (site.has_ticket, site.writes) = (false, false);
                world.token = (world.grants > 0).then_some(here.log());
            });
        }
    }

    /// The guard is not relied on: the other site may be silent. Commits are synchronous within a site.
    fn promote(&mut self, here: &Site, there: &Site) {
        let Some(winner) = elect(here) else { return };
        let before = here.nodes[winner].log;
        let left = here.with_known(|known| known.left_to_other_site());
        let used = left.filter(|_| !self.has(Flaw::NoGap)).max(Some(Timeline(here.highest().max(here.reserved))));
        let Timeline(timeline) = next_timeline(Timeline(before.timeline()), used);
        let announces = left.is_some() && !self.has(Flaw::NoAnnouncement);
        self.checked("promotes", |site, world| {
            require(!there.writes || world.acknowledged.is_none(), Broken::TwoWriters)?;
            require(world.acknowledged.is_none_or(|all| before.includes(all)), Broken::LostCommit)?;
            require(
                site.accepted.take().is_none_or(|it| before.position() >= it.position()),
                Broken::LessThanAccepted,
            )?;
            require(world.used & (1 << timeline) == 0, Broken::SameId)?;
            site.nodes.swap(0, winner);
            for node in &mut site.nodes {
                node.is_disqualified = !node.is_up;
                node.log = if node.is_up { before.and(timeline) } else { node.log };
            }
            (site.writes, site.reserved) = (true, timeline);
            site.announced = if announces { timeline } else { site.announced };
            (world.used, world.acknowledged) = (world.used | (1 << timeline), world.acknowledged.and(Some(site.log())));
            Ok(())
        });
    }

    fn monitor(&mut self, here: &Site, there: &Site) {
        let Some(other) = there.identity().filter(|_| here.nodes[0].is_up) else { return };
        let (theirs, history) = (there.log(), there.log().history());
        let adopt = move |site: &mut Site| (site.record, site.is_own) = (theirs.until_fork(), false);
        let adopts = match here.with_known(|known| judge(&known, &other, &history)) {
            Ok(Step::Adopt(record)) => record.history == history,
            Ok(Step::Follow) => return self.follow(here, theirs),
            Err(Refusal::BothPromoted(..)) if there.writes => {
                self.step("release --discard", |site, world| {
                    adopt(site);
                    world.acknowledged = None;
                });
                self.has(Flaw::AdoptsAfterOwnPromotion)
            }
            Err(Refusal::NotAbove(_, ours)) => {
                self.go_above(ours);
                self.has(Flaw::AdoptsLower)
            }
            Ok(Step::Stream) | Err(_) => false,
        };
        if adopts {
            self.checked("adopts", |site, _| {
                adopt(site);
                require(!here.is_own || theirs.has(here.record.timeline()), Broken::PromotionDropped)
            });
        }
    }

    fn follow(&mut self, here: &Site, theirs: Log) {
        for node in (0..2).filter(|node| here.nodes[*node].is_up) {
            let ours = here.nodes[node].log;
            if ours == theirs {
                self.step("reinstates a node", |site, _| site.nodes[node].is_disqualified = false);
            } else if !theirs.includes(ours) {
                self.checked("rewinds a node", |site, _| {
                    site.nodes[node].log = theirs;
                    require(ours.timeline() < theirs.timeline(), Broken::RewoundToOlder)
                });
            }
        }
    }

    fn go_above(&mut self, ours: Timeline) {
        let other = 1 - self.at;
        if self.world.grants > 0 {
            self.step("activate --above at the other site", |_, world| {
                let there = &mut world.sites[other];
                (there.announced, there.writes) = (there.announced.max(end_of_gap(ours).0), false);
                (world.grants, world.acknowledged) = (world.grants - 1, None);
            });
        }
    }

    /// A cut may hide the other site from any command. A site that has the ticket and no primary looks like a released
    /// one, which is a documented limit, so the administrator looks at it before a planned activation.
    fn activations(&mut self, here: &Site, there: &Site) {
        let Some(best) = here.best().filter(|_| self.world.grants > 0).map(|best| here.nodes[best].log) else { return };
        let token = self.world.token.map(Log::position).map(|end| Position { end: Lsn(end.end.0 - 100), ..end });
        let token = token.map(|checkpoint| Token { system: SYSTEM, checkpoint });
        let commands =
            [("activate", None, false), ("activate --token", token, false), ("activate as lost", None, true)];
        let (history, is_complete) = (&best.history(), here.nodes[1].is_up);
        let identity = Identity { system: SYSTEM, role: Role::Standby, position: best.position() };
        let (timeline, is_disqualified) = (there.log().position().timeline, there.nodes[0].is_disqualified);
        let may_answer = there.with_known(|known| known.may_answer_for_site(timeline, is_disqualified));
        let answer = there.identity().filter(|_| may_answer || self.has(Flaw::AnyNodeAnswers));
        here.with_known(|known| {
            for (name, token, is_lost) in commands.into_iter().filter(|it| it.2 || there.has_ticket == there.writes) {
                for other in [answer, None] {
                    let facts = ActivationFacts { token, is_lost, known, best: identity, history, is_complete, other };
                    match self.plan(&facts) {
                        Ok(plan) => self.activate(name, &plan, best, is_lost),
                        Err(_) if !is_lost || other.is_some_and(|other| is_second_writer(&known, &other)) => {}
                        Err(_) => self.next.push((name, Err(Broken::NeverPromoted))),
                    }
                }
            }
        });
    }

    fn plan(&self, facts: &ActivationFacts<'_>) -> Result<Plan, activation::Refusal> {
        use activation::Refusal::{Behind, HasMore, NeedsToken, Silent, Stale};
        match (activation::plan(facts), self.flaw) {
            (Err(Silent), Some(Flaw::TrustsSilence)) if facts.token.is_some() => {
                activation::plan(&ActivationFacts { is_lost: true, ..*facts })
            }
            (Err(Stale(..)), Some(Flaw::TrustsStaleToken))
            | (Err(Behind(..)), Some(Flaw::TrustsUnreceivedToken))
            | (Err(NeedsToken), Some(Flaw::NeedsNoToken))
            | (Err(HasMore(..)), Some(Flaw::ResumesWithLess)) => {
                activation::plan(&ActivationFacts { is_lost: true, token: None, ..*facts })
            }
            (verdict, _) => verdict,
        }
    }

    fn activate(&mut self, name: &'static str, plan: &Plan, best: Log, is_lost: bool) {
        let flaw = self.flaw;
        self.checked(name, |site, world| {
            (site.has_ticket, world.grants) = (true, world.grants - 1);
            world.acknowledged = world.acknowledged.filter(|_| !is_lost);
            world.token = world.token.filter(|_| world.grants > 0);
            let Plan::TakeOver { announce, record } = plan else { return Ok(()) };
            assert_eq!(record.history, best.history());
            if let Some(timeline) = announce.filter(|_| flaw != Some(Flaw::NoAnnouncementForLowerRecord)) {
                site.announced = timeline.0;
            }
            if flaw != Some(Flaw::NoFit) {
                (site.record, site.is_own) = (best.until_fork(), false);
            }
            for node in &mut site.nodes {
                node.is_disqualified = (!node.is_up || node.log != best) && flaw != Some(Flaw::NoDisqualification);
            }
            site.accepted = Some(best);
            require(elect(site).is_some(), Broken::NeverPromoted)
        });
    }
}
