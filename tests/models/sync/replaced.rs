//! An administrator's tool saves the configuration, and later pushes it back or erases the record.
//!
//! The other models show that the record which the primary wrote last is true. This one shows that the record by which
//! an election is held follows from that one. The nodes have one CIB here; [`crate::copies`] has several.

use pgbaton::internals::policy::sync::guards::follows;
use pgbaton::internals::policy::sync::rollback::Found;
use pgbaton::internals::types::{Nodes, Recorded, SyncRecord, SystemId};

use crate::search::{Model, Shape, explore, prove};

/// The last is true under any setting, and no primary's choice.
const CLAIMS: [(usize, &str); 4] = [(2, "abc"), (2, "ab"), (1, "a"), (1, "abc")];
const LAST_EPOCH: u32 = 5;

fn nodes(letters: &str) -> Nodes {
    letters.chars().map(|letter| letter.to_string().parse().unwrap()).collect()
}

fn sync_record(index: usize) -> SyncRecord {
    SyncRecord { copies: CLAIMS[index].0, nodes: nodes(CLAIMS[index].1) }
}

fn index((_, found): (SystemId, SyncRecord)) -> usize {
    (0..CLAIMS.len()).find(|index| sync_record(*index) == found).unwrap()
}

#[derive(Clone, Copy, Default)]
struct Configuration {
    sync_record: Option<usize>,
    epoch: Option<u32>,
}

#[derive(Clone, Copy, Default)]
struct State {
    admin_epoch: u32,
    live: Configuration,
    saved: Configuration,
    copy: Configuration,
    /// The record that the primary's setting keeps.
    kept: usize,
    /// The record of the last primary names the other site. No claim describes that site's commits.
    is_adopted: bool,
}

impl State {
    fn found(&self) -> Found {
        Found {
            recorded: self
                .live
                .sync_record
                .map_or(Recorded::Absent, |index| Recorded::Present(SystemId(1), sync_record(index))),
            epoch: self.live.epoch,
            copy: self
                .copy
                .epoch
                .zip(self.copy.sync_record)
                .map(|(epoch, index)| (epoch, SystemId(1), sync_record(index))),
            epochs: Vec::from_iter(self.live.epoch),
            copied_epochs: Vec::from_iter(self.copy.epoch),
            nodes: nodes("abc"),
        }
    }

    fn binding(&self) -> Option<usize> {
        self.found().replacement(self.admin_epoch).map(index).or(self.live.sync_record)
    }

    /// The epoch and the copy go first.
    fn removing(self) -> State {
        let sync_record = self.live.sync_record.filter(|_| self.live.epoch.or(self.copy.epoch).is_some());
        State { live: Configuration { sync_record, epoch: None }, copy: Configuration::default(), ..self }
    }

    fn written(self, sync_record: usize) -> State {
        let live = Configuration { sync_record: Some(sync_record), epoch: Some(self.admin_epoch) };
        State { live, copy: live, ..self }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Event {
    Recorded,
    RecordedByEarlierAgent,
    EpochRaisedByHand,
    Repaired,
    Saved,
    Pushed,
    Erased,
    AllNodesRestart,
    Adopted,
    /// The next of the two writes by which a standby site removes the record.
    Removing,
    /// A flaw: the record is removed before the other site is adopted.
    RemovingEarly,
}

/// What may happen besides the agent's own writes.
struct Replaced(&'static [Event]);

impl Model for Replaced {
    type State = State;
    type Event = Event;

    fn start(&self) -> State {
        let state = State { admin_epoch: 1, ..State::default() }.written(0);
        State { saved: state.live, ..state }
    }

    fn moves(&self, state: &State, moves: &mut Vec<(Event, State)>) {
        let (found, raised) = (state.found(), State { admin_epoch: state.admin_epoch + 1, ..*state });
        let repair = found.replacement(state.admin_epoch).or(found.uncopied(state.admin_epoch));
        moves.extend(repair.map(|record| (Event::Repaired, state.written(index(record)))));
        for kept in 0..CLAIMS.len() - 1 {
            let live = Configuration { sync_record: Some(kept), ..state.live };
            moves.push((Event::Recorded, State { kept, is_adopted: false, ..raised }.written(kept)));
            moves.push((Event::RecordedByEarlierAgent, State { kept, live, ..raised }));
        }
        moves.extend([
            (Event::Adopted, State { is_adopted: true, ..*state }),
            (if state.is_adopted { Event::Removing } else { Event::RemovingEarly }, state.removing()),
            (Event::EpochRaisedByHand, raised),
            (Event::Saved, State { saved: state.live, ..*state }),
            (Event::Pushed, State { live: state.saved, ..*state }),
            (Event::Erased, State { live: Configuration::default(), ..*state }),
            (Event::AllNodesRestart, State { copy: Configuration::default(), ..*state }),
        ]);
        let happens =
            |event| self.0.contains(&event) || [Event::Recorded, Event::Repaired, Event::Saved].contains(&event);
        moves.retain(|(event, next)| happens(*event) && next.admin_epoch <= LAST_EPOCH);
    }

    fn shape(&self, state: &State) -> Shape {
        let shape = Shape::default()
            .number(3, state.admin_epoch as usize)
            .number(2, state.kept)
            .number(1, usize::from(state.is_adopted));
        [state.live, state.saved, state.copy].iter().fold(shape, |shape, Configuration { sync_record, epoch }| {
            shape.number(3, sync_record.unwrap_or(7)).number(3, epoch.unwrap_or(7) as usize)
        })
    }

    fn violation(&self, state: &State) -> Option<&'static str> {
        let is_true = state.binding().is_some_and(|binding| follows(&sync_record(state.kept), &sync_record(binding)));
        (!is_true && !state.is_adopted).then_some("an election would rely on a false record, or on none")
    }
}

#[test]
fn a_pushed_or_erased_record_is_restored_exactly() {
    let states = prove("replaced", &Replaced(&[Event::Pushed, Event::Erased]));
    assert!(states.iter().any(|state| state.live.sync_record.is_some_and(|live| live != state.kept)));
    assert!(states.iter().all(|state| state.binding() == Some(state.kept)));
}

#[test]
fn without_a_current_copy_all_nodes_must_vote() {
    for events in [
        &[Event::Pushed, Event::AllNodesRestart, Event::EpochRaisedByHand],
        &[Event::Erased, Event::RecordedByEarlierAgent, Event::EpochRaisedByHand],
    ] {
        let states = prove(&format!("replaced, {events:?}"), &Replaced(events));
        assert!(states.iter().any(|state| state.binding() == Some(CLAIMS.len() - 1)));
    }
}

#[test]
fn neither_a_restart_nor_an_earlier_agent_is_taken_for_a_replacement() {
    for events in [&[Event::AllNodesRestart], &[Event::RecordedByEarlierAgent]] {
        let states = prove(&format!("replaced, {events:?}"), &Replaced(events));
        assert!(states.iter().all(|state| state.binding() == state.live.sync_record));
    }
}

#[test]
fn removing_the_record_after_a_repair_accepts_the_loss() {
    for state in prove("replaced, then removed", &Replaced(&[Event::Pushed, Event::Erased])) {
        let mut state = state.written(state.binding().unwrap());
        state.live.sync_record = None;
        assert_eq!((state.binding(), state.found().uncopied(state.admin_epoch)), (None, None));
    }
}

/// The agent may be killed between its writes, and the site be activated at any point.
#[test]
fn an_adoption_removes_the_record_until_a_local_primary_writes_one() {
    let states = prove("adopted", &Replaced(&[Event::Adopted, Event::Removing, Event::Pushed, Event::Erased]));
    assert!(states.iter().any(|state| state.is_adopted && state.binding().is_none()));
    for state in states.iter().filter(|state| state.is_adopted).map(|state| state.removing().removing()) {
        assert_eq!((state.binding(), state.found().uncopied(state.admin_epoch)), (None, None));
    }
}

/// A site that has not adopted the other may resume, by an election that needs the record.
#[test]
fn the_record_must_not_go_before_the_adoption() {
    assert!(explore(&Replaced(&[Event::Adopted, Event::RemovingEarly])).is_err());
}

/// The manual lists both among the limits.
#[test]
fn two_combinations_are_not_recognized() {
    assert!(explore(&Replaced(&[Event::Erased, Event::AllNodesRestart])).is_err());
    assert!(explore(&Replaced(&[Event::Pushed, Event::RecordedByEarlierAgent])).is_err());
}
