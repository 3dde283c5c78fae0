//! The agent as it is: it takes the step that `target` and `next` pick.
//!
//! Between any two steps the standbys, the exclusions and the parameters may change in any way, the agent or the
//! primary may die, and somebody may change the setting, or delete or damage the record.

use std::rc::Rc;

use crate::real::{Step, View};
use crate::search::{Memo, Model, Shape, prove};
use crate::values::{MOST, Node, Record, Set, Setting, SyncRecord};
use crate::world::{Cluster, Event, Moves, World, distinct};

struct Upkeep {
    cluster: Cluster,
    targets: Memo<(Node, Option<Setting>), Rc<[Setting]>>,
    steps: Memo<View, Rc<[Step]>>,
}

impl Upkeep {
    /// The steps that the agent picks under some circumstances.
    fn steps(&self, view: View) -> Rc<[Step]> {
        let (real, View { primary, setting, .. }) = (&self.cluster.real, view);
        let targets = || distinct(real.circumstances(primary).into_iter().map(|it| real.target(it, setting)));
        self.steps.get(view, || {
            distinct(self.targets.get((primary, setting), targets).iter().map(|target| real.next(view, *target)))
        })
    }
}

pub(crate) fn take(step: Step, primary: Node, world: &World, moves: &mut Moves) {
    let (event, world) = (Event::Agent(step), World { is_tampered: false, ..*world });
    match step {
        Step::Set(setting) => {
            let next = world.after_reload(Some(setting));
            moves.push((event, next));
            // Anybody's reload puts the file into effect.
            let written = World { setting: world.setting, ..next };
            moves.push((Event::AgentDiesBeforeReload(setting), written));
        }
        Step::Record(sync_record) => moves.push((event, World { record: Record::Of(sync_record), ..world })),
        Step::Retract => moves.push((event, World { record: Record::Of(SyncRecord::alone(primary)), ..world })),
        Step::Confirm => {
            let confirmed = world.holders.among(world.present().names).with(primary);
            moves.push((event, World { confirmed: world.lingering.is_none().then_some(confirmed), ..world }));
        }
        Step::Done => moves.push((event, world)),
    }
}

fn disturb(world: &World, moves: &mut Moves) {
    moves.push((Event::AgentDies, World { confirmed: None, ..*world }));
    for setting in [Some(Setting::NONE), None] {
        moves.push((Event::SetByHand(setting), World { is_tampered: true, ..world.after_reload(setting) }));
    }
    for record in [Record::Absent, Record::Unreadable] {
        moves.push((Event::RecordBecomes(record), World { record, ..*world }));
    }
}

impl Model for Upkeep {
    type State = World;
    type Event = Event;

    fn start(&self) -> World {
        World { setting: None, record: Record::Absent, ..World::start(self.cluster.real.all) }
    }

    fn moves(&self, world: &World, moves: &mut Moves) {
        self.cluster.moves(world, moves);
        let World { primary: Some(primary), setting, record, confirmed, .. } = *world else { return };
        for &step in self.steps(View { primary, setting, record, confirmed }).iter() {
            take(step, primary, world, moves);
        }
        disturb(world, moves);
    }

    fn shape(&self, world: &World) -> Shape {
        world.shape()
    }

    fn violation(&self, world: &World) -> Option<&'static str> {
        world.violation()
    }
}

#[test]
fn the_claim_is_true_after_every_step_of_the_agent() {
    for size in 2..=MOST {
        let model = Upkeep { cluster: Cluster::new(size, None), targets: Memo::default(), steps: Memo::default() };
        let states = prove(&format!("upkeep, {size} nodes"), &model);
        let strongest = Record::Of(SyncRecord { copies: size, nodes: Set::all(size) });
        assert!(states.iter().any(|world| world.record == strongest));
    }
}
