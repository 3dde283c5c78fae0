//! The agent with `sync_zone`. Between any two steps the standbys and `sync_standbys` may change, and the agent or the
//! primary may die.
//!
//! Zones only narrow down the standbys that may be named, so [`crate::upkeep`] covers any change of them.

use std::rc::Rc;

use pgbaton::internals::policy::sync::zones::Zones;

use crate::real::{Circumstances, Ledger, Step, View, Wish, reports};
use crate::search::{Memo, Model, Shape, explore, prove};
use crate::upkeep::take;
use crate::values::{Node, Record, Set, Setting};
use crate::world::{Cluster, Event, Moves, World, distinct};

/// One letter for each node's zone; a blank for a node without the attribute, which is in fact in `x`.
const LAYOUTS: [&str; 6] = ["xy", "xxy", "xyz", "xXyy", "xxyz", "x yy"];

const ONE_ZONE: &str = "an acknowledged commit is in one zone only";

type Targets = Rc<[(Set, Setting)]>;

struct Zoned {
    cluster: Cluster,
    layout: &'static str,
    zones: Zones,
    is_strict: bool,
    /// A flaw: only monitors heed the zones.
    promotes_without_zones: bool,
    targets: Memo<(Node, Option<Setting>), Targets>,
    first_settings: Memo<(Node, Record), Rc<[Option<Setting>]>>,
}

impl Zoned {
    fn new(layout: &'static str, is_strict: bool) -> Zoned {
        let cluster = Cluster::new(layout.len(), None);
        let (zones, targets, first_settings) = (cluster.real.zones(layout), Memo::default(), Memo::default());
        Zoned { cluster, layout, zones, is_strict, promotes_without_zones: false, targets, first_settings }
    }

    fn marked(&self, letters: &str) -> Set {
        self.layout.char_indices().filter(|(_, it)| letters.contains(*it)).map(|(index, _)| Node(index)).collect()
    }

    /// The nodes that are left when this one's zone is lost.
    fn survivors(&self, node: Node) -> Set {
        let zone = ["xX ", "y", "z"].into_iter().map(|zone| self.marked(zone)).find(|zone| zone.has(node));
        self.cluster.real.all.minus(zone.unwrap())
    }

    fn wishes(&self) -> impl Iterator<Item = Wish> {
        self.cluster.real.wishes().filter(|wish| wish.is_strict == self.is_strict)
    }

    /// Each target, with the standbys that live.
    fn targets(&self, primary: Node, setting: Option<Setting>) -> Rc<[(Set, Setting)]> {
        let (real, eligible) = (&self.cluster.real, self.cluster.real.all.without(primary));
        self.targets.get((primary, setting), || {
            let of = |wish| eligible.subsets().map(move |living| Circumstances { wish, eligible, living });
            let all = self.wishes().flat_map(of);
            distinct(all.map(|it| (it.living, real.target(real.narrowed(&self.zones, primary, it), setting))))
        })
    }

    fn first_settings(&self, node: Node, record: Record) -> Rc<[Option<Setting>]> {
        let real = &self.cluster.real;
        self.first_settings.get((node, record), || {
            let zones = &if self.promotes_without_zones { real.zones("abcd") } else { self.zones.clone() };
            let trusted = || real.all.without(node).subsets();
            let under = |wish| trusted().map(move |it| real.at_promotion_in(zones, node, record, wish, it));
            distinct(self.wishes().flat_map(under))
        })
    }

    fn rests_unprotected(&self, view: View) -> bool {
        let (real, unknown) = (&self.cluster.real, self.marked(" "));
        let rests = |(living, target): &(Set, Setting)| {
            let apart = living.among(self.survivors(view.primary)).minus(unknown);
            apart.len() >= target.count.max(1) && real.next(view, *target) == Step::Done
        };
        !unknown.has(view.primary) && self.targets(view.primary, view.setting).iter().any(rests)
    }
}

impl Model for Zoned {
    type State = World;
    type Event = Event;

    fn start(&self) -> World {
        World { primary: None, setting: None, record: Record::Absent, ..World::start(self.cluster.real.all) }
    }

    fn moves(&self, world: &World, moves: &mut Moves) {
        self.cluster.moves(world, moves);
        moves.retain(|(event, _)| {
            let Event::Promoted { node, under, .. } = event else { return true };
            self.first_settings(*node, world.record).contains(under)
        });
        let World { primary: Some(primary), setting, record, confirmed, .. } = *world else { return };
        let view = View { primary, setting, record, confirmed };
        let targets = self.targets(primary, setting);
        for &step in distinct(targets.iter().map(|(_, target)| self.cluster.real.next(view, *target))).iter() {
            take(step, primary, world, moves);
        }
        moves.push((Event::AgentDies, World { confirmed: None, ..*world }));
    }

    fn shape(&self, world: &World) -> Shape {
        ["xX", "y", "z"].iter().fold(world.shape(), |shape, zone| shape.set(self.marked(zone)))
    }

    fn violation(&self, world: &World) -> Option<&'static str> {
        let World { primary: Some(primary), setting, record, confirmed, holders, .. } = *world else {
            return world.violation();
        };
        let (real, left) = (&self.cluster.real, self.survivors(primary));
        let elects = |node| real.elects(node, reports(left, holders), record, Ledger::default());
        let broken = if self.is_strict && left.among(holders) == Set::EMPTY {
            Some(ONE_ZONE)
        } else if real.protects(&self.zones, primary, record) {
            (!left.among(holders).nodes().any(elects)).then_some("the other zones cannot take over as promised")
        } else {
            let view = View { primary, setting, record, confirmed };
            self.rests_unprotected(view).then_some("the agent rests although another zone could confirm")
        };
        world.violation().or(broken)
    }
}

#[test]
fn the_other_zones_take_over_with_every_commit() {
    for (layout, is_strict) in LAYOUTS.into_iter().flat_map(|layout| [(layout, false), (layout, true)]) {
        let model = Zoned::new(layout, is_strict);
        let states = prove(&format!("zones '{layout}', strict: {is_strict}"), &model);
        let mut served = states.iter().filter_map(|world| Some((world.primary?, world.record)));
        assert!(served.any(|(primary, record)| model.cluster.real.protects(&model.zones, primary, record)));
    }
}

#[test]
fn a_promotion_that_ignores_the_zones_breaks_the_promise_of_strict() {
    let model = Zoned { promotes_without_zones: true, ..Zoned::new("xxyy", true) };
    assert_eq!(explore(&model).err().map(|found| found.violation), Some(ONE_ZONE));
}
