//! An agent that takes any step that the guards allow, at any time.
//!
//! Like the real one it knows only the setting that a new session shows, and uses a confirmation only if that was given
//! after the setting had settled.

use std::rc::Rc;

use crate::flaws::Flaw;
use crate::real::{Others, Real, Step};
use crate::search::{Memo, Model, Shape, prove};
use crate::values::{MOST, Node, Record, Set, Setting, SyncRecord};
use crate::world::{Cluster, Event, Moves, World};

/// The primary, its setting, the record, and the nodes that have confirmed.
type Premises = (Node, Option<Setting>, SyncRecord, Option<Set>);

pub(crate) struct Guards {
    cluster: Cluster,
    settings: Memo<(Node, SyncRecord), Rc<[Setting]>>,
    claims: Memo<Premises, Rc<[SyncRecord]>>,
}

impl Guards {
    pub(crate) fn new(size: usize, flaw: Option<Flaw>) -> Guards {
        Guards { cluster: Cluster::new(size, flaw), settings: Memo::default(), claims: Memo::default() }
    }

    fn has(&self, flaw: Flaw) -> bool {
        self.cluster.flaw == Some(flaw)
    }

    fn set(&self, primary: Node, sync_record: SyncRecord, world: &World, moves: &mut Moves) {
        let real = &self.cluster.real;
        let allows = |setting: &Setting| match self.has(Flaw::MixtureIgnored) {
            true => setting.quorums().all(|standbys| sync_record.is_true(standbys.with(primary))),
            false => real.may_set(primary, *setting, self.sync_record_for(*setting, sync_record)),
        };
        let allowed = || Setting::all(real.all.without(primary)).filter(allows).collect();
        let confirmed = world.confirmed.filter(|_| self.has(Flaw::BarrierBeforeSetting));
        for &setting in self.settings.get((primary, sync_record), allowed).iter() {
            moves.push((Event::Agent(Step::Set(setting)), World { confirmed, ..world.after_reload(Some(setting)) }));
        }
    }

    /// The record that a setting is checked against. A flawed agent takes the one that it means to write afterwards.
    fn sync_record_for(&self, setting: Setting, sync_record: SyncRecord) -> SyncRecord {
        if self.has(Flaw::WidenedBeforeRecord) {
            SyncRecord { nodes: sync_record.nodes.union(setting.names), ..sync_record }
        } else if self.has(Flaw::LoweredBeforeRecord) {
            SyncRecord { copies: sync_record.copies.min(setting.count + 1), ..sync_record }
        } else {
            sync_record
        }
    }

    fn confirm(&self, world: &World, moves: &mut Moves) {
        if world.lingering.is_none() || self.has(Flaw::BarrierBeforeSettling) || self.has(Flaw::SessionBelieved) {
            let confirmed = if self.has(Flaw::BarrierNotAwaited) { self.cluster.real.all } else { world.holders };
            moves.push((Event::Agent(Step::Confirm), World { confirmed: Some(confirmed), ..*world }));
        }
    }

    fn record(&self, primary: Node, old: SyncRecord, world: &World, moves: &mut Moves) {
        let real = &self.cluster.real;
        let setting = world.setting.filter(|_| !self.has(Flaw::RecordBeforeSetting));
        let confirmed = world.confirmed.filter(|_| world.lingering.is_none() || self.has(Flaw::SessionBelieved));
        let allowed = || {
            let allows = real.may_record(primary, setting, old, confirmed);
            SyncRecord::all(real.all).filter(|new| allows(*new)).collect()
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
        if let Some((primary, sync_record)) = world.primary.zip(world.record.sync_record()) {
            self.set(primary, sync_record, world, moves);
            self.confirm(world, moves);
            self.record(primary, sync_record, world, moves);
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
        let strongest = Record::Of(SyncRecord { copies: size, nodes: Set::all(size) });
        assert!(states.iter().any(|world| world.record == strongest));
    }
}

#[test]
fn a_candidate_keeps_the_claim_and_a_strict_wish() {
    for real in (2..=MOST).map(Real::new) {
        for (node, sync_record) in
            real.all.nodes().flat_map(|node| SyncRecord::all(real.all).map(move |sync_record| (node, sync_record)))
        {
            for wish in real.wishes() {
                for others @ Others { trusted, excluded } in Others::all(real.all.without(node)) {
                    let setting = real.at_promotion(node, Record::Of(sync_record), Some(wish), others).unwrap();
                    let keeps_wish = !wish.is_strict || setting.count >= wish.standbys;
                    let may_be_named = trusted.minus(excluded.minus(sync_record.nodes));
                    assert!(
                        real.may_set(node, setting, sync_record)
                            && keeps_wish
                            && setting.names.minus(may_be_named) == Set::EMPTY,
                        "{node:?} begins with {setting:?} for {sync_record:?}, {wish:?}, {others:?}"
                    );
                }
            }
        }
    }
}
