//! Nodes with their WAL: timelines, divergence, rewinds. The record stays the same, and the WAL is short.

use crate::flaws::{Flaw, LOST};
use crate::real::{Ledger, Others, Real, Report};
use crate::search::{Memo, Model, Shape, prove};
use crate::values::{A, MOST, Node, Record, Set, Setting, SyncRecord};

/// Enough to show every flaw, and for a commit after the last promotion.
const ENTRIES: usize = 3;
const PROMOTIONS: usize = 3;

/// A node's WAL: one octal digit for each entry, which is the timeline that it was written on.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Log(usize);

impl Log {
    const BITS: usize = 3 * ENTRIES;

    fn len(self) -> usize {
        (usize::BITS - self.0.leading_zeros()).div_ceil(3) as usize
    }

    fn position(self) -> (usize, usize) {
        (self.timeline(), self.len())
    }

    /// That of the last entry.
    fn timeline(self) -> usize {
        (self.0 & 7).max(1)
    }

    fn appended(self, timeline: usize) -> Log {
        Log((self.0 << 3) | timeline)
    }

    fn first(self, entries: usize) -> Log {
        Log(self.0 >> (3 * self.len().saturating_sub(entries)))
    }

    fn contains(self, other: Log) -> bool {
        self.first(other.len()) == other
    }

    /// The number of its timeline, if each promotion took the one after its own.
    fn depth(self) -> usize {
        let forks = (1..=self.len()).filter(|end| self.first(*end).timeline() != self.first(end - 1).timeline());
        1 + forks.count()
    }
}

#[derive(Clone, Copy)]
pub(crate) struct State {
    logs: [Log; MOST],
    /// The nodes that take writes. With fencing there is at most one.
    primaries: Set,
    /// The node that was promoted last.
    last: Node,
    /// The standbys that it names.
    named: Set,
    /// The WAL up to the newest acknowledged commit.
    acknowledged: Log,
}

impl State {
    fn with_log(mut self, node: Node, log: Log) -> State {
        self.logs[node.0] = log;
        self
    }

    /// A sender goes by the LSN that its standby reports, whatever is in that WAL. The names of a primary that should
    /// have been fenced are not followed, so it is taken to be told the truth.
    fn confirms(&self, standby: Node, primary: Node, commit: Log) -> bool {
        let log = self.logs[standby.0];
        if primary == self.last { self.named.has(standby) && log.len() >= commit.len() } else { log.contains(commit) }
    }

    fn newest_timeline(&self) -> usize {
        self.logs[self.last.0].timeline()
    }
}

#[derive(Clone, Copy, Debug)]
#[expect(dead_code, reason = "the fields are for the reader of a counterexample")]
pub(crate) enum Event {
    Writes(Node),
    Receives { node: Node, from: Node },
    IsRewound(Node),
    Acknowledges { node: Node, entry: usize },
    Dies(Node),
    Promoted { node: Node, voters: Set },
}

type Moves = Vec<(Event, State)>;

pub(crate) struct Logs {
    real: Real,
    flaw: Option<Flaw>,
    record: Record,
    /// The setting that each node has as a primary, once it trusts all others.
    settings: Vec<Setting>,
    first_names: Memo<(Node, Vec<Report>), Set>,
}

impl Logs {
    pub(crate) fn new(size: usize, sync_record: SyncRecord, flaw: Option<Flaw>) -> Logs {
        let (real, record) = (Real::new(size), Record::Of(sync_record));
        let settings = real.all.nodes().map(|node| first_setting(&real, node, record, real.all)).collect();
        Logs { real, flaw, record, settings, first_names: Memo::default() }
    }

    fn serve(&self, node: Node, state: &State, moves: &mut Moves) {
        let (log, setting) = (state.logs[node.0], self.settings[node.0]);
        moves.push((Event::Dies(node), State { primaries: state.primaries.without(node), ..*state }));
        if log.len() < ENTRIES {
            moves.push((Event::Writes(node), state.with_log(node, log.appended(log.timeline()))));
        }
        for entry in 1..=log.len() {
            let commit = log.first(entry);
            let confirming = setting.names.nodes().filter(|standby| state.confirms(*standby, node, commit));
            let is_waiting = commit.timeline() == log.timeline() && !state.acknowledged.contains(commit);
            if is_waiting && confirming.count() >= setting.count {
                moves.push((Event::Acknowledges { node, entry }, State { acknowledged: commit, ..*state }));
            }
        }
    }

    /// A standby that streams is named from then on.
    fn send(&self, from: Node, state: &State, moves: &mut Moves) {
        for node in self.real.all.minus(state.primaries).nodes() {
            let (theirs, ours) = (state.logs[from.0], state.logs[node.0]);
            if theirs.contains(ours) {
                let named = if from == state.last { state.named.with(node) } else { state.named };
                let next = State { named, ..state.with_log(node, theirs.first(ours.len() + 1)) };
                moves.push((Event::Receives { node, from }, next));
            } else if from == state.last {
                let common = (0..ours.len()).map(|end| ours.first(end)).rfind(|log| theirs.contains(*log));
                moves.push((Event::IsRewound(node), state.with_log(node, common.unwrap())));
            }
        }
    }

    /// A promotion writes the first entry of its timeline.
    fn elect(&self, state: &State, moves: &mut Moves) {
        for voters in self.real.all.minus(state.primaries).subsets() {
            for node in voters.nodes().filter(|node| state.logs[node.0].len() < ENTRIES) {
                let reports = voters.nodes().map(|voter| self.report(voter, state)).collect();
                if self.real.elects(node, reports, self.record, Ledger::default()) {
                    let named = self.first_names(node, voters, state);
                    let promoted = State { primaries: state.primaries.with(node), last: node, named, ..*state };
                    let log = state.logs[node.0].appended(state.newest_timeline() + 1);
                    moves.push((Event::Promoted { node, voters }, promoted.with_log(node, log)));
                }
            }
        }
    }

    fn first_names(&self, node: Node, voters: Set, state: &State) -> Set {
        if self.flaw == Some(Flaw::DivergedNodeNamed) {
            return self.settings[node.0].names;
        }
        let reports: Vec<_> = voters.nodes().map(|voter| (voter, state.logs[voter.0].position())).collect();
        self.first_names.get((node, reports.clone()), || {
            let trusted = self.real.trusted(state.logs[node.0].position(), &reports);
            first_setting(&self.real, node, self.record, trusted).names
        })
    }

    fn report(&self, node: Node, state: &State) -> Report {
        let (log, has) = (state.logs[node.0], |flaw| self.flaw == Some(flaw));
        let position = if has(Flaw::NotTheHighest) {
            (1, 0)
        } else if has(Flaw::LsnBeforeTimeline) {
            (log.len(), log.timeline())
        } else if has(Flaw::TimelineOfUpstream) && state.logs[state.last.0].contains(log) {
            (state.newest_timeline(), log.len())
        } else if has(Flaw::TimelineUsedTwice) {
            (log.depth(), log.len())
        } else {
            log.position()
        };
        (node, position)
    }
}

fn first_setting(real: &Real, node: Node, record: Record, trusted: Set) -> Setting {
    real.at_promotion(node, record, None, Others { trusted, excluded: Set::EMPTY }).unwrap()
}

impl Model for Logs {
    type State = State;
    type Event = Event;

    fn start(&self) -> State {
        State {
            logs: [Log(0); MOST],
            primaries: Set::of(A),
            last: A,
            named: self.settings[A.0].names,
            acknowledged: Log(0),
        }
    }

    fn moves(&self, state: &State, moves: &mut Moves) {
        for primary in state.primaries.nodes() {
            self.serve(primary, state, moves);
            self.send(primary, state, moves);
        }
        let is_vacant = state.primaries == Set::EMPTY || self.flaw == Some(Flaw::NoFencing);
        if is_vacant && state.newest_timeline() <= PROMOTIONS {
            self.elect(state, moves);
        }
    }

    fn shape(&self, state: &State) -> Shape {
        let shape = Shape::default().each(Log::BITS, &state.logs.map(|log| log.0)).record(self.record);
        // Names count only while their primary lives.
        let named = if state.primaries.has(state.last) { state.named } else { Set::EMPTY };
        shape
            .set(named.among(self.settings[state.last.0].names))
            .set(state.primaries)
            .node(Some(state.last))
            .number(Log::BITS, state.acknowledged.0)
    }

    fn violation(&self, state: &State) -> Option<&'static str> {
        (!state.logs[state.last.0].contains(state.acknowledged)).then_some(LOST)
    }
}

#[test]
fn the_highest_position_of_enough_voters_has_every_commit() {
    let of_four = [2, 3].map(|copies| (4, SyncRecord { copies, nodes: Set::all(4) }));
    for (size, sync_record) in SyncRecord::all(Set::all(3)).map(|sync_record| (3, sync_record)).chain(of_four) {
        let states = prove(&format!("logs, {size} nodes, {sync_record:?}"), &Logs::new(size, sync_record, None));
        assert!(states.iter().any(|state| state.acknowledged.timeline() > PROMOTIONS), "{sync_record:?}");
    }
}
