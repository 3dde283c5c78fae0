//! While nothing else changes, the agent comes to rest. It starts from every setting with every record, reachable or
//! not, under all circumstances.

use crate::real::{Circumstances, Ledger, Real, Step, View, reports};
use crate::search::{Shape, Shapes};
use crate::values::{A, MOST, Record, Set, Setting, SyncRecord};

/// A write, the setting, a confirmation, and the write that it allows.
const STEPS: usize = 4;

const WRITES: usize = 2;

/// The way of the primary `a` to rest.
#[derive(Debug)]
struct Run {
    circumstances: Circumstances,
    /// Each step, with what the agent saw before it.
    steps: Vec<(View, Step)>,
    end: View,
}

impl Run {
    /// The agent is killed after `dies_after` steps, and the next one goes on.
    fn of(real: &Real, start: View, circumstances: Circumstances, dies_after: Option<usize>) -> Run {
        let mut run = Run { circumstances, steps: Vec::new(), end: start };
        while let Some((step, next)) = run.step(real) {
            run.steps.push((run.end, step));
            run.end = if dies_after == Some(run.steps.len()) { View { confirmed: None, ..next } } else { next };
            // A death costs at most the confirmation.
            assert!(run.steps.len() <= STEPS + usize::from(dies_after.is_some()), "too many steps: {run:?}");
        }
        run
    }

    /// `None` at rest, and while too few standbys live to give a confirmation.
    fn step(&self, real: &Real) -> Option<(Step, View)> {
        let view = self.end;
        let step = real.next(view, real.target(self.circumstances, view.setting));
        let next = match step {
            Step::Set(setting) => View { setting: Some(setting), confirmed: None, ..view },
            Step::Record(sync_record) => View { record: Record::Of(sync_record), ..view },
            Step::Retract => View { record: Record::Of(SyncRecord::alone(A)), ..view },
            Step::Confirm => View { confirmed: Some(self.acknowledging()?), ..view },
            Step::Done => return None,
        };
        Some((step, next))
    }

    /// The nodes that get a commit now, if they are enough to acknowledge it.
    fn acknowledging(&self) -> Option<Set> {
        let setting = self.end.setting?;
        let standbys = setting.names.among(self.circumstances.living);
        (standbys.len() >= setting.count).then_some(standbys.with(A))
    }

    fn writes(&self) -> usize {
        self.steps.iter().filter(|(_, step)| matches!(step, Step::Record(_) | Step::Retract)).count()
    }

    /// Whether a record that was in order claims fewer copies on the way than at both ends.
    fn dips(&self) -> bool {
        let copies = |view: &View| sync_record_of(view).copies;
        let Some((start, first)) = self.steps.first() else { return false };
        let ends = copies(start).min(copies(&self.end));
        *first != Step::Retract && self.steps.iter().any(|(view, _)| copies(view) < ends)
    }
}

fn sync_record_of(view: &View) -> SyncRecord {
    view.record.sync_record().unwrap_or(SyncRecord::alone(A))
}

/// Every start, up to the names of the standbys.
fn starts(real: &Real) -> Vec<(View, Circumstances)> {
    let (mut starts, mut seen, all_circumstances) = (Vec::new(), Shapes::default(), real.circumstances(A));
    for setting in Setting::all(real.all.without(A)).map(Some).chain([None]) {
        for record in SyncRecord::all(real.all).map(Record::Of).chain([Record::Absent, Record::Unreadable]) {
            let shape = Shape::default().node(Some(A)).setting(setting).record(record);
            if !seen.insert(shape) {
                continue;
            }
            let mut seen = Shapes::default();
            let new = all_circumstances.iter().filter(|Circumstances { wish, eligible, living }| {
                let shape = shape.number(1, usize::from(wish.is_strict)).number(3, wish.standbys);
                seen.insert(shape.set(*eligible).set(*living))
            });
            starts.extend(new.map(|it| (View { primary: A, setting, record, confirmed: None }, *it)));
        }
    }
    starts
}

fn obeys_guards(real: &Real, view: &View, step: Step) -> bool {
    let sync_record = sync_record_of(view);
    match step {
        Step::Set(setting) => view.record != Record::Unreadable && real.may_set(A, setting, sync_record),
        Step::Record(new) => real.may_record(A, view.setting.or(Some(Setting::NONE)), sync_record, view.confirmed)(new),
        Step::Retract | Step::Confirm | Step::Done => true,
    }
}

fn assert_promise_is_kept(run: &Run) {
    let Circumstances { wish, eligible, living } = run.circumstances;
    let (setting, sync_record) = (run.end.setting.unwrap(), sync_record_of(&run.end));
    assert_eq!(setting.names.minus(eligible), Set::EMPTY, "an excluded node is named: {run:?}");
    assert!(setting.quorums().all(|standbys| sync_record.is_true(standbys.with(A))), "the claim is not kept: {run:?}");
    if wish.is_strict && living.len() < wish.standbys {
        assert!(run.acknowledging().is_none() && setting.count == wish.standbys, "commits must wait: {run:?}");
        assert_eq!(living.minus(setting.names), Set::EMPTY, "a living standby is not named: {run:?}");
    } else {
        let goal = SyncRecord { copies: wish.standbys.min(living.len()) + 1, nodes: living.with(A) };
        assert!(run.acknowledging().is_some(), "commits hang: {run:?}");
        assert_eq!((run.end.record, setting.count), (Record::Of(goal), goal.copies - 1), "{run:?}");
    }
}

#[test]
fn the_agent_comes_to_rest_and_keeps_its_promise() {
    for real in (2..=MOST).map(Real::new) {
        let (starts, mut checked) = (starts(&real), Shapes::default());
        for &(start, circumstances) in &starts {
            let run = Run::of(&real, start, circumstances, None);
            assert!(run.writes() <= WRITES, "too many writes: {run:?}");
            assert_promise_is_kept(&run);
            for (view, step) in run.steps.iter().filter(|(view, step)| checked.insert(shape_of(view, *step))) {
                assert!(obeys_guards(&real, view, *step), "{step:?} breaks a guard: {run:?}");
            }
            // The agent remembers nothing but a confirmation, so no other death leaves a trace.
            for (index, _) in run.steps.iter().enumerate().filter(|(_, (_, step))| *step == Step::Confirm) {
                let resumed = Run::of(&real, start, circumstances, Some(index + 1));
                assert_eq!((resumed.end, resumed.writes()), (run.end, run.writes()), "{resumed:?}");
            }
            assert!(!run.dips(), "the claim dips: {run:?}");
        }
        println!("rest, {} nodes: {} runs", real.all.len(), starts.len());
    }
}

fn shape_of(view: &View, step: Step) -> Shape {
    let shape = Shape::default().node(Some(A)).setting(view.setting).record(view.record);
    let shape = shape.set(view.confirmed.unwrap_or(Set::EMPTY));
    match step {
        Step::Set(setting) => shape.setting(Some(setting)).record(Record::Absent),
        Step::Record(sync_record) => shape.setting(None).record(Record::Of(sync_record)),
        Step::Retract | Step::Confirm | Step::Done => shape.setting(None).record(Record::Absent),
    }
}

#[test]
fn whichever_nodes_vanish_the_rest_elects_if_they_are_fewer_than_the_copies() {
    for real in (2..=MOST).map(Real::new) {
        for sync_record in SyncRecord::all(real.all) {
            for gone in real.all.subsets().filter(|gone| gone.among(sync_record.nodes).len() < sync_record.copies) {
                let voters = real.all.minus(gone);
                for holders in real.all.subsets().filter(|holders| sync_record.is_true(*holders)) {
                    let elects =
                        |node| real.elects(node, reports(voters, holders), Record::Of(sync_record), Ledger::default());
                    assert!(
                        voters.among(holders).nodes().any(elects),
                        "{sync_record:?}, on {holders:?}, without {gone:?}"
                    );
                }
            }
        }
    }
}
