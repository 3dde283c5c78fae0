//! Every node has its own copy of the cluster configuration, and may boot with an old one. When nodes join, the copy
//! with the highest version replaces the others; either may if the versions are equal.
//!
//! The setting is left out. [`crate::guards`] shows that the primary's own copy is true; here the primary does whatever
//! keeps it so. A promotion and its entry in the configuration are one event.

use crate::flaws::{Flaw, LOST};
use crate::real::{Ledger, Real, reports};
use crate::search::{Memo, Model, Shape, explore, prove};
use crate::values::{A, Node, Record, Set, SyncRecord};

const MOST: usize = 3;

/// Which partitions have quorum.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Quorum {
    Majority,
    /// A quorum device votes for any one: `ffsplit` with two nodes, `lms` with more.
    Device,
}

/// When a node that has booted relies on its copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Trust {
    /// Unless it disqualifies itself. This is the agent's rule.
    UnlessInDoubt,
    /// Once it has met a majority, or a node that has. Nothing is written for that, and there are far fewer states.
    AfterMajority,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Configuration {
    /// `admin_epoch`, which every write of the record raises, and `epoch`, which every write does.
    version: (usize, usize),
    sync_record: SyncRecord,
    ledger: Ledger,
}

#[derive(Clone, Copy)]
pub(crate) struct State {
    up: Set,
    /// The nodes whose instance has been started since they booted.
    started: Set,
    primary: Option<Node>,
    /// The nodes that have the newest acknowledged commit.
    holders: Set,
    copies: [Configuration; MOST],
}

impl State {
    fn newest(&self, nodes: Set) -> Configuration {
        nodes.nodes().map(|node| self.copies[node.0]).max_by_key(|copy| copy.version).unwrap()
    }

    fn with_copy(mut self, nodes: Set, copy: Configuration) -> State {
        nodes.nodes().for_each(|node| self.copies[node.0] = copy);
        self
    }

    fn written(self, nodes: Set, copy: Configuration) -> State {
        self.with_copy(nodes, Configuration { version: (copy.version.0, copy.version.1 + 1), ..copy })
    }
}

impl Configuration {
    fn disqualifying(self, disqualified: Set) -> Configuration {
        Configuration { ledger: Ledger { disqualified, ..self.ledger }, ..self }
    }
}

#[derive(Clone, Copy, Debug)]
#[expect(dead_code, reason = "the fields are for the reader of a counterexample")]
pub(crate) enum Event {
    Boots(Node),
    GoesDown(Node),
    Starts(Node),
    /// It disqualifies itself, which raises the version of its copy.
    StartsInDoubt(Node),
    Edited,
    Acknowledged(Set),
    CatchesUp(Node),
    Recorded {
        sync_record: SyncRecord,
        on: Set,
    },
    Disqualified(Node),
    Reinstated(Node),
    ServerDies,
    Promoted {
        node: Node,
        voters: Set,
    },
}

type Moves = Vec<(Event, State)>;

pub(crate) struct Copies {
    real: Real,
    quorum: Quorum,
    trust: Trust,
    flaw: Option<Flaw>,
    claims: Vec<SyncRecord>,
    may_write: Memo<(Set, Set), bool>,
}

impl Copies {
    pub(crate) fn new(size: usize, quorum: Quorum, trust: Trust, flaw: Option<Flaw>) -> Copies {
        let claims = SyncRecord::all(Set::all(size)).filter(|it| it.copies > 1 || it.nodes.len() == 1).collect();
        Copies { real: Real::new(size), quorum, trust, flaw, claims, may_write: Memo::default() }
    }

    fn is_majority(&self, nodes: Set) -> bool {
        2 * nodes.len() > self.real.all.len()
    }

    fn has_quorum(&self, nodes: Set) -> bool {
        match self.quorum {
            Quorum::Majority => self.is_majority(nodes),
            Quorum::Device => nodes != Set::EMPTY,
        }
    }

    fn come_and_go(&self, state: &State, moves: &mut Moves) {
        for node in state.up.nodes() {
            let (up, started) = (state.up.without(node), state.started.without(node));
            let primary = state.primary.filter(|primary| *primary != node);
            moves.push((Event::GoesDown(node), State { up, started, primary, ..*state }));
        }
        for node in self.real.all.minus(state.up).nodes() {
            let up = state.up.with(node);
            let copies = up.nodes().map(|node| state.copies[node.0]);
            for copy in copies.filter(|copy| copy.version == state.newest(up).version) {
                moves.push((Event::Boots(node), State { up, ..*state }.with_copy(up, copy)));
            }
        }
    }

    fn start_instance(&self, node: Node, state: &State, moves: &mut Moves) {
        let (started, copy) = (State { started: state.started.with(node), ..*state }, state.copies[node.0]);
        let is_trusted = match self.trust {
            _ if state.primary.is_some() || self.flaw == Some(Flaw::OldCopyBelieved) => true,
            Trust::AfterMajority => self.is_majority(state.up) || state.started != Set::EMPTY,
            Trust::UnlessInDoubt => {
                copy.ledger.disqualified.has(node) || !self.real.doubts(node, state.up, copy.ledger)
            }
        };
        if is_trusted {
            moves.push((Event::Starts(node), started));
        } else if self.trust == Trust::UnlessInDoubt {
            let copy = copy.disqualifying(copy.ledger.disqualified.with(node));
            moves.push((Event::StartsInDoubt(node), started.written(state.up, copy)));
        }
    }

    fn serve(&self, primary: Node, state: &State, moves: &mut Moves) {
        moves.push((Event::ServerDies, State { primary: None, ..*state }));
        let sets = state.started.without(primary).subsets().map(|standbys| standbys.with(primary));
        for holders in sets.filter(|holders| state.copies[primary.0].sync_record.is_true(*holders)) {
            moves.push((Event::Acknowledged(holders), State { holders, ..*state }));
        }
        for node in state.started.minus(state.holders).nodes() {
            moves.push((Event::CatchesUp(node), State { holders: state.holders.with(node), ..*state }));
        }
    }

    /// The nodes that are up and not `on` the primary's side are lost, and not fenced yet.
    fn record(&self, primary: Node, state: &State, moves: &mut Moves) {
        let copy = state.copies[primary.0];
        let version = (copy.version.0 + usize::from(self.flaw != Some(Flaw::AdminEpochNotRaised)), copy.version.1);
        for on in state.up.subsets().filter(|on| on.has(primary) && self.may_write(*on, state.up.minus(*on))) {
            for &sync_record in self.claims.iter().filter(|it| it.nodes.has(primary) && it.is_true(state.holders)) {
                moves.push((
                    Event::Recorded { sync_record, on },
                    state.written(on, Configuration { sync_record, version, ..copy }),
                ));
            }
        }
    }

    fn may_write(&self, online: Set, unfenced: Set) -> bool {
        self.may_write.get((online, unfenced), || {
            let has = |flaw| self.flaw == Some(flaw);
            // Less than half is also what a partition without quorum has, so that flaw must overlook both.
            let is_counted = !has(Flaw::WrittenByTooFew) && !has(Flaw::WrittenWithoutQuorum);
            let size = if is_counted { self.real.all.len() } else { online.len() };
            let unfenced = if has(Flaw::WrittenBeforeFencing) { Set::EMPTY } else { unfenced };
            self.real.may_write(self.has_quorum(online) || has(Flaw::WrittenWithoutQuorum), size, online, unfenced)
        })
    }

    /// A primary disqualifies absent nodes and reinstates holders. The last one reinstates itself when all are back.
    fn keep_ledger(&self, state: &State, moves: &mut Moves) {
        let copy = state.newest(state.up);
        let (Ledger { last, disqualified }, all) = (copy.ledger, self.real.all);
        let (absent, back) = match state.primary {
            Some(_) => (all.minus(state.up), state.started.among(state.holders)),
            None => (Set::EMPTY, last.into_iter().filter(|_| state.started == all).collect()),
        };
        for node in absent.minus(disqualified).nodes() {
            moves.push((
                Event::Disqualified(node),
                state.written(state.up, copy.disqualifying(disqualified.with(node))),
            ));
        }
        for node in back.among(disqualified).nodes() {
            moves.push((
                Event::Reinstated(node),
                state.written(state.up, copy.disqualifying(disqualified.without(node))),
            ));
        }
    }

    fn elect(&self, state: &State, moves: &mut Moves) {
        let copy = state.newest(state.up);
        for voters in state.started.subsets() {
            let elects = |node: &Node| {
                self.real.elects(*node, reports(voters, state.holders), Record::Of(copy.sync_record), copy.ledger)
            };
            for node in voters.nodes().filter(elects) {
                let mut promoted = State { primary: Some(node), ..*state };
                if self.trust == Trust::UnlessInDoubt {
                    let ledger = Ledger { last: Some(node), disqualified: copy.ledger.disqualified.without(node) };
                    promoted = promoted.written(state.up, Configuration { ledger, ..copy });
                }
                moves.push((Event::Promoted { node, voters }, promoted));
            }
        }
    }
}

impl Model for Copies {
    type State = State;
    type Event = Event;

    fn start(&self) -> State {
        let (all, last) = (self.real.all, (self.trust == Trust::UnlessInDoubt).then_some(A));
        let copy = Configuration {
            version: (0, 0),
            sync_record: SyncRecord::alone(A),
            ledger: Ledger { last, ..Ledger::default() },
        };
        State { up: all, started: all, primary: Some(A), holders: all, copies: [copy; MOST] }
    }

    fn moves(&self, state: &State, moves: &mut Moves) {
        self.come_and_go(state, moves);
        if let Some(primary) = state.primary {
            self.serve(primary, state, moves);
            self.record(primary, state, moves);
        }
        if !self.has_quorum(state.up) {
            return;
        }
        for node in state.up.minus(state.started).nodes() {
            self.start_instance(node, state, moves);
        }
        if self.trust == Trust::UnlessInDoubt {
            self.keep_ledger(state, moves);
            moves.push((Event::Edited, state.written(state.up, state.newest(state.up))));
        }
        if state.primary.is_none() {
            self.elect(state, moves);
        }
    }

    /// The copies are taken in the order of their versions. Only the kind of a lead counts: edits make up any in `epoch`.
    fn shape(&self, state: &State) -> Shape {
        let mut shape = Shape::default().set(state.up).set(state.started).node(state.primary).set(state.holders);
        let (mut left, mut newer) = (self.real.all, state.newest(self.real.all).version);
        while left != Set::EMPTY {
            let copy @ Configuration { version, sync_record, ledger } = state.newest(left);
            let nodes = left.nodes().filter(|node| state.copies[node.0] == copy).collect();
            let lead = if newer.0 > version.0 { 2 } else { usize::from(newer.1 > version.1) };
            shape = shape.set(nodes).number(3, lead).record(Record::Of(sync_record));
            shape = shape.node(ledger.last).set(ledger.disqualified);
            (left, newer) = (left.minus(nodes), version);
        }
        shape
    }

    fn violation(&self, state: &State) -> Option<&'static str> {
        state.primary.is_some_and(|primary| !state.holders.has(primary)).then_some(LOST)
    }
}

/// The clusters in which the rules are explored.
pub(crate) const TWO_WITH_DEVICE: (usize, Quorum, Trust) = (2, Quorum::Device, Trust::UnlessInDoubt);
pub(crate) const THREE: (usize, Quorum, Trust) = (3, Quorum::Majority, Trust::AfterMajority);
pub(crate) const THREE_WITH_DEVICE: (usize, Quorum, Trust) = (3, Quorum::Device, Trust::AfterMajority);

#[test]
fn no_election_by_an_old_copy_loses_a_commit() {
    for (size, quorum, trust) in [TWO_WITH_DEVICE, THREE, THREE_WITH_DEVICE] {
        let states = prove(&format!("copies, {size} nodes, {quorum:?}"), &Copies::new(size, quorum, trust, None));
        assert!(
            states
                .iter()
                .any(|state| state.up == Set::EMPTY && state.copies[0].sync_record != state.copies[1].sync_record)
        );
    }
}

/// Any write to an old copy raises its `epoch`: an administrator's, or the one with which a node says that it doubts
/// this very copy.
#[test]
fn without_admin_epoch_an_old_copy_that_is_written_to_replaces_a_newer_one() {
    let (size, quorum, trust) = TWO_WITH_DEVICE;
    let model = Copies::new(size, quorum, trust, Some(Flaw::AdminEpochNotRaised));
    let Err(counterexample) = explore(&model) else { panic!("the flaw is not caught") };
    println!("{counterexample}");
}
