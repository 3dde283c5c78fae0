//! A cluster with one record, and all that happens in it without the primary's agent.
//!
//! Only the newest acknowledged commit is followed, since a node that has it has all earlier ones. So the numbers of
//! commits and failovers need no bound. That a holder's position is higher than any other is shown by [`crate::logs`].

use std::rc::Rc;

use crate::flaws::{FALSE_RECORD, Flaw, LOST};
use crate::real::{Ledger, Others, Real, Step, reports};
use crate::search::{Memo, Shape};
use crate::values::{A, Node, Record, Set, Setting, SyncRecord};

#[derive(Clone, Copy)]
pub(crate) struct World {
    pub(crate) primary: Option<Node>,
    /// The setting that a new session shows; `None` if it is not the agent's.
    pub(crate) setting: Option<Setting>,
    /// Until the setting has settled: the mixture of it and all earlier ones that may still apply.
    pub(crate) lingering: Option<Setting>,
    /// The nodes that have flushed the barrier.
    pub(crate) confirmed: Option<Set>,
    pub(crate) record: Record,
    /// The nodes that have the newest acknowledged commit.
    pub(crate) holders: Set,
    /// Somebody has changed the setting, and the agent has not looked since. Meanwhile nothing is promised.
    pub(crate) is_tampered: bool,
}

#[derive(Clone, Copy, Debug)]
#[expect(dead_code, reason = "the fields are for the reader of a counterexample")]
pub(crate) enum Event {
    Acknowledged { on: Set, under: Setting },
    CatchesUp(Node),
    Settles,
    PrimaryDies,
    Promoted { node: Node, voters: Set, under: Option<Setting> },
    Agent(Step),
    AgentDies,
    AgentDiesBeforeReload(Setting),
    SetByHand(Option<Setting>),
    RecordBecomes(Record),
}

pub(crate) type Moves = Vec<(Event, World)>;

impl World {
    pub(crate) fn start(all: Set) -> World {
        let (setting, record) = (Some(Setting::NONE), Record::Of(SyncRecord::alone(A)));
        World { primary: Some(A), setting, lingering: None, confirmed: None, record, holders: all, is_tampered: false }
    }

    /// Somebody else's setting may wait for nobody.
    pub(crate) fn present(&self) -> Setting {
        self.setting.unwrap_or(Setting::NONE)
    }

    /// The state after a change of the setting, which the server's processes have yet to read.
    pub(crate) fn after_reload(self, setting: Option<Setting>) -> World {
        let mixture = self.lingering.unwrap_or(self.present()).mixed(setting.unwrap_or(Setting::NONE));
        World { setting, lingering: Some(mixture), confirmed: None, ..self }
    }

    pub(crate) fn shape(&self) -> Shape {
        let shape = Shape::default().node(self.primary).setting(self.setting).setting(self.lingering);
        let shape = shape.set(self.confirmed.unwrap_or(Set::EMPTY)).record(self.record).set(self.holders);
        shape.number(1, usize::from(self.is_tampered))
    }

    pub(crate) fn violation(&self) -> Option<&'static str> {
        if self.primary.is_some_and(|primary| !self.holders.has(primary)) {
            return Some(LOST);
        }
        let is_false = self.record.sync_record().is_some_and(|sync_record| !sync_record.is_true(self.holders));
        (is_false && !self.is_tampered).then_some(FALSE_RECORD)
    }
}

/// The servers, their clients and the elections.
pub(crate) struct Cluster {
    pub(crate) real: Real,
    pub(crate) flaw: Option<Flaw>,
    first_settings: Memo<(Node, Record), Rc<[Option<Setting>]>>,
}

impl Cluster {
    pub(crate) fn new(size: usize, flaw: Option<Flaw>) -> Cluster {
        Cluster { real: Real::new(size), flaw, first_settings: Memo::default() }
    }

    pub(crate) fn moves(&self, world: &World, moves: &mut Moves) {
        match world.primary {
            Some(primary) => self.serve(primary, world, moves),
            None => self.elect(world, moves),
        }
    }

    fn serve(&self, primary: Node, world: &World, moves: &mut Moves) {
        for under in std::iter::once(world.present()).chain(world.lingering) {
            for on in under.quorums().map(|standbys| standbys.with(primary)) {
                moves.push((Event::Acknowledged { on, under }, World { holders: on, ..*world }));
            }
        }
        for node in self.real.all.minus(world.holders).nodes() {
            moves.push((Event::CatchesUp(node), World { holders: world.holders.with(node), ..*world }));
        }
        if world.lingering.is_some() {
            moves.push((Event::Settles, World { lingering: None, ..*world }));
        }
        if !world.is_tampered {
            let dead = World { primary: None, setting: None, lingering: None, confirmed: None, ..*world };
            moves.push((Event::PrimaryDies, dead));
        }
    }

    fn elect(&self, world: &World, moves: &mut Moves) {
        for voters in self.real.all.subsets() {
            for node in voters.nodes().filter(|node| self.elects(*node, voters, world)) {
                // Without a record, what the voters lack is given up.
                let holders = if world.record == Record::Absent { world.holders.with(node) } else { world.holders };
                for &under in self.first_settings(node, world.record).iter() {
                    let promoted = World { primary: Some(node), setting: under, holders, ..*world };
                    moves.push((Event::Promoted { node, voters, under }, promoted));
                }
            }
        }
    }

    fn elects(&self, candidate: Node, voters: Set, world: &World) -> bool {
        let record = match (self.flaw, world.record) {
            (Some(Flaw::OneVoteLess), Record::Of(sync_record)) => {
                Record::Of(SyncRecord { copies: sync_record.copies + 1, ..sync_record })
            }
            _ => world.record,
        };
        self.real.elects(candidate, reports(voters, world.holders), record, Ledger::default())
    }

    /// The settings that a candidate begins with, under all parameters and with any nodes trusted or excluded.
    fn first_settings(&self, node: Node, record: Record) -> Rc<[Option<Setting>]> {
        if self.flaw == Some(Flaw::PromotedWithItsFile) {
            return Rc::new([Some(Setting::NONE)]);
        }
        self.first_settings.get((node, record), || {
            let under = |wish| {
                Others::all(self.real.all.without(node)).map(move |it| self.real.at_promotion(node, record, wish, it))
            };
            distinct(self.real.wishes().map(Some).chain([None]).flat_map(under))
        })
    }
}

/// Each of the items once.
pub(crate) fn distinct<T: PartialEq>(items: impl Iterator<Item = T>) -> Rc<[T]> {
    let mut found = Vec::new();
    for item in items {
        if !found.contains(&item) {
            found.push(item);
        }
    }
    found.into()
}
