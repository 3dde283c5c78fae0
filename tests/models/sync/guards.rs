//! An agent that takes any step that the guards allow, at any time.
//!
//! Like the real one it knows only the setting that a new session shows, and uses a confirmation only if that was given
//! after the setting had settled.

use std::rc::Rc;

use crate::flaws::Flaw;
use crate::real::{Others, Real, Step};
use crate::search::{Memo, Model, Shape, prove};
use crate::values::{Claim, MOST, Node, Record, Set, Setting};
use crate::world::{Cluster, Event, Moves, World};

/// The primary, its setting, the claim, and the nodes that have confirmed.
type Premises = (Node, Option<Setting>, Claim, Option<Set>);

pub(crate) struct Guards {
    cluster: Cluster,
    settings: Memo<(Node, Claim), Rc<[Setting]>>,
    claims: Memo<Premises, Rc<[Claim]>>,
}

impl Guards {
    pub(crate) fn new(size: usize, flaw: Option<Flaw>) -> Guards {
        Guards { cluster: Cluster::new(size, flaw), settings: Memo::default(), claims: Memo::default() }
    }

    fn has(&self, flaw: Flaw) -> bool {
        self.cluster.flaw == Some(flaw)
    }

    fn set(&self, primary: Node, claim: Claim, world: &World, moves: &mut Moves) {
        let real = &self.cluster.real;
        let allows = |setting: &Setting| match self.has(Flaw::MixtureIgnored) {
            true => setting.quorums().all(|standbys| claim.is_true(standbys.with(primary))),
            false => real.may_set(primary, *setting, self.claim_for(*setting, claim)),
        };
        let allowed = || Setting::all(real.all.without(primary)).filter(allows).collect();
        let confirmed = world.confirmed.filter(|_| self.has(Flaw::BarrierBeforeSetting));
        for &setting in self.settings.get((primary, claim), allowed).iter() {
            moves.push((Event::Agent(Step::Set(setting)), World { confirmed, ..world.after_reload(Some(setting)) }));
        }
    }

    /// The claim that a setting is checked against. A flawed agent takes the one that it means to write afterwards.
    fn claim_for(&self, setting: Setting, claim: Claim) -> Claim {
        if self.has(Flaw::WidenedBeforeRecord) {
            Claim { nodes: claim.nodes.union(setting.names), ..claim }
        } else if self.has(Flaw::LoweredBeforeRecord) {
            Claim { copies: claim.copies.min(setting.count + 1), ..claim }
        } else {
            claim
        }
    }

    fn confirm(&self, world: &World, moves: &mut Moves) {
        if world.lingering.is_none() || self.has(Flaw::BarrierBeforeSettling) || self.has(Flaw::SessionBelieved) {
            let confirmed = if self.has(Flaw::BarrierNotAwaited) { self.cluster.real.all } else { world.holders };
            moves.push((Event::Agent(Step::Confirm), World { confirmed: Some(confirmed), ..*world }));
        }
    }

    fn record(&self, primary: Node, old: Claim, world: &World, moves: &mut Moves) {
        let real = &self.cluster.real;
        let setting = world.setting.filter(|_| !self.has(Flaw::RecordBeforeSetting));
        let confirmed = world.confirmed.filter(|_| world.lingering.is_none() || self.has(Flaw::SessionBelieved));
        let allowed = || {
            let allows = real.may_record(primary, setting, old, confirmed);
            Claim::all(real.all).filter(|new| allows(*new)).collect()
        };
        for &new in self.claims.get((primary, setting, old, confirmed), allowed).iter() {
            moves.push((Event::Agent(Step::Record(new)), World { record: Record::Of(new), ..*world }));
        }
    }
}

impl Model for Guards {
    type State = World;
    type Event = Event;

    fn start(&self) -> World {
        World::start(self.cluster.real.all)
    }

    fn moves(&self, world: &World, moves: &mut Moves) {
        self.cluster.moves(world, moves);
        if let Some((primary, claim)) = world.primary.zip(world.record.claim()) {
            self.set(primary, claim, world, moves);
            self.confirm(world, moves);
            self.record(primary, claim, world, moves);
        }
    }

    fn shape(&self, world: &World) -> Shape {
        world.shape()
    }

    fn violation(&self, world: &World) -> Option<&'static str> {
        world.violation()
    }
}

#[test]
fn no_steps_that_the_guards_allow_lose_a_commit() {
    for size in 2..=MOST {
        let states = prove(&format!("guards, {size} nodes"), &Guards::new(size, None));
        // Guards that allow nothing would be safe too.
        let strongest = Record::Of(Claim { copies: size, nodes: Set::all(size) });
        assert!(states.iter().any(|world| world.record == strongest));
    }
}

#[test]
fn a_candidate_keeps_the_claim_and_a_strict_wish() {
    for real in (2..=MOST).map(Real::new) {
        for (node, claim) in real.all.nodes().flat_map(|node| Claim::all(real.all).map(move |claim| (node, claim))) {
            for wish in real.wishes() {
                for others @ Others { trusted, excluded } in Others::all(real.all.without(node)) {
                    let setting = real.at_promotion(node, Record::Of(claim), Some(wish), others).unwrap();
                    let keeps_wish = !wish.is_strict || setting.count >= wish.standbys;
                    let may_be_named = trusted.minus(excluded.minus(claim.nodes));
                    assert!(
                        real.may_set(node, setting, claim)
                            && keeps_wish
                            && setting.names.minus(may_be_named) == Set::EMPTY,
                        "{node:?} begins with {setting:?} for {claim:?}, {wish:?}, {others:?}"
                    );
                }
            }
        }
    }
}
