//! The agent's own decisions, asked in the models' terms.

use std::time::Duration;

use pgbaton::internals::policy::election::candidacy::{self, OnRecord, doubts_on_return};
use pgbaton::internals::policy::election::records::Records;
use pgbaton::internals::policy::sync::guards::{self, Membership, obstacle};
use pgbaton::internals::policy::sync::next;
use pgbaton::internals::policy::sync::target::{self, Known};
use pgbaton::internals::policy::sync::zones::{Zones, falls_back};
use pgbaton::internals::types::{
    self, Lsn, NodeName, Nodes, Position, Rank, Recorded, StandbyNames, SyncMethod, SystemId, Timeline, Vote,
};

use crate::count;
use crate::search::Memo;
use crate::values::{Node, Record, Set, Setting, SyncRecord, counts};

/// `sync` and `sync_standbys`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Wish {
    pub(crate) is_strict: bool,
    pub(crate) standbys: usize,
}

impl Wish {
    fn real(self) -> target::Wish {
        let Wish { is_strict, standbys } = self;
        target::Wish { is_strict, standbys, method: SyncMethod::Any, timeout: Duration::ZERO }
    }
}

/// What a primary's target depends on, besides its setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Circumstances {
    pub(crate) wish: Wish,
    /// The standbys that are not excluded.
    pub(crate) eligible: Set,
    /// Those of them that stream.
    pub(crate) living: Set,
}

/// What a candidate knows of the other nodes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Others {
    pub(crate) trusted: Set,
    pub(crate) excluded: Set,
}

impl Others {
    /// Every way to trust some of these nodes, and to exclude some of those.
    pub(crate) fn all(nodes: Set) -> impl Iterator<Item = Others> {
        nodes.subsets().flat_map(|trusted| trusted.subsets().map(move |excluded| Others { trusted, excluded }))
    }
}

/// What a primary sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct View {
    pub(crate) primary: Node,
    /// `None` if it is not the agent's.
    pub(crate) setting: Option<Setting>,
    pub(crate) record: Record,
    pub(crate) confirmed: Option<Set>,
}

/// [`next::Step`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Set(Setting),
    Record(SyncRecord),
    Retract,
    Confirm,
    Done,
}

/// The last primary and the disqualified nodes.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(crate) struct Ledger {
    pub(crate) last: Option<Node>,
    pub(crate) disqualified: Set,
}

/// The timeline and the end of WAL that a voter reports.
pub(crate) type Report = (Node, (usize, usize));

/// The reports of voters of which `holders` are ahead.
pub(crate) fn reports(voters: Set, holders: Set) -> Vec<Report> {
    voters.nodes().map(|node| (node, (1, usize::from(holders.has(node))))).collect()
}

/// The decisions in a cluster of one size.
pub(crate) struct Real {
    pub(crate) all: Set,
    names: Vec<NodeName>,
    /// Every set of nodes, by its bits.
    sets: Vec<Nodes>,
    targets: Memo<(Circumstances, Set), Setting>,
    steps: Memo<(View, Setting), Step>,
    verdicts: Memo<(Node, Vec<Report>, Record, Ledger), bool>,
}

impl Real {
    pub(crate) fn new(size: usize) -> Real {
        let all = Set::all(size);
        let names: Vec<NodeName> = all.nodes().map(|node| format!("{node:?}").parse().unwrap()).collect();
        let sets = (0..=all.0).map(|bits| Set(bits).nodes().map(|node| names[node.0].clone()).collect()).collect();
        Real { all, names, sets, targets: Memo::default(), steps: Memo::default(), verdicts: Memo::default() }
    }

    pub(crate) fn wishes(&self) -> impl Iterator<Item = Wish> + use<> {
        counts(self.all.len()).flat_map(|standbys| [false, true].map(|is_strict| Wish { is_strict, standbys }))
    }

    pub(crate) fn circumstances(&self, primary: Node) -> Vec<Circumstances> {
        let standbys = self.all.without(primary);
        let sets = || standbys.subsets().flat_map(|eligible| eligible.subsets().map(move |living| (eligible, living)));
        let of = |wish| sets().map(move |(eligible, living)| Circumstances { wish, eligible, living });
        self.wishes().flat_map(of).collect()
    }

    pub(crate) fn may_set(&self, primary: Node, setting: Setting, sync_record: SyncRecord) -> bool {
        guards::may_set(&self.names[primary.0], &self.setting(setting), &self.sync_record(sync_record))
    }

    /// Whether a record may replace `old`.
    pub(crate) fn may_record(
        &self,
        primary: Node,
        in_effect: Option<Setting>,
        old: SyncRecord,
        confirmed: Option<Set>,
    ) -> impl Fn(SyncRecord) -> bool {
        let (setting, old) = (in_effect.map(|setting| self.setting(setting)), self.sync_record(old));
        let (own, confirmed) = (&self.names[primary.0], confirmed.map(|nodes| self.nodes(nodes)));
        move |new| guards::may_record(own, setting.as_ref().as_slice(), (&old, &self.sync_record(new)), confirmed)
    }

    pub(crate) fn target(&self, circumstances: Circumstances, present: Option<Setting>) -> Setting {
        let (Circumstances { wish, eligible, living }, named) = (circumstances, present.unwrap_or(Setting::NONE).names);
        self.targets.get((circumstances, named), || {
            self.small_setting(&target::target(
                &wish.real(),
                &self.list(eligible),
                self.nodes(living),
                &self.list(named),
            ))
        })
    }

    pub(crate) fn next(&self, view: View, target: Setting) -> Step {
        self.steps.get((view, target), || {
            let step = next::next(next::StepFacts {
                own: &self.names[view.primary.0],
                setting: view.setting.map(|setting| self.setting(setting)).as_ref(),
                recorded: &self.recorded(view.record),
                target: &self.setting(target),
                confirmed: view.confirmed.map(|nodes| self.nodes(nodes)),
            });
            match step {
                next::Step::Set(setting) => Step::Set(self.small_setting(&setting)),
                next::Step::Record(it) => {
                    Step::Record(SyncRecord { copies: it.copies, nodes: self.small_set(&it.nodes) })
                }
                next::Step::Retract => Step::Retract,
                next::Step::Confirm => Step::Confirm,
                next::Step::Done => Step::Done,
            }
        })
    }

    /// The setting under which a candidate is promoted; `None` if the agent leaves it alone.
    pub(crate) fn at_promotion(
        &self,
        node: Node,
        record: Record,
        wish: Option<Wish>,
        others: Others,
    ) -> Option<Setting> {
        let ranks = self.list(others.excluded).into_iter().map(|name| (name, Rank::Excluded)).collect();
        let known = Known { recorded: self.recorded(record), nodes: self.names.clone(), ranks };
        let (wish, trusted) = (wish.map(Wish::real), self.nodes(others.trusted));
        target::at_promotion(&self.names[node.0], &known, wish.as_ref(), trusted).map(|it| self.small_setting(&it))
    }

    /// One letter for each node's zone.
    pub(crate) fn zones(&self, layout: &str) -> Zones {
        Zones::new("zone", self.names.iter().cloned().zip(layout.chars().map(String::from)))
    }

    /// The circumstances without the standbys that the zones rule out.
    pub(crate) fn narrowed(&self, zones: &Zones, primary: Node, all: Circumstances) -> Circumstances {
        let apart = self.small_set(self.names.iter().filter(|name| zones.are_apart(&self.names[primary.0], name)));
        let (eligible, living) = (all.eligible.among(apart), all.living.among(apart));
        if falls_back(&all.wish.real(), self.nodes(living)) { all } else { Circumstances { eligible, living, ..all } }
    }

    pub(crate) fn at_promotion_in(
        &self,
        zones: &Zones,
        node: Node,
        record: Record,
        wish: Wish,
        trusted: Set,
    ) -> Option<Setting> {
        let known = Known { recorded: self.recorded(record), nodes: self.names.clone(), ..Known::default() };
        zones
            .at_promotion(&self.names[node.0], &known, &wish.real(), self.nodes(trusted))
            .map(|it| self.small_setting(&it))
    }

    pub(crate) fn protects(&self, zones: &Zones, primary: Node, record: Record) -> bool {
        zones.protect(&self.names[primary.0], self.recorded(record).present())
    }

    /// The voters that a candidate at this position may name.
    pub(crate) fn trusted(&self, ours: (usize, usize), reports: &[Report]) -> Set {
        self.small_set(&target::trusted(position(ours), &self.votes(reports)))
    }

    /// Whether the candidate, which is one of the voters, is promoted.
    pub(crate) fn elects(&self, candidate: Node, reports: Vec<Report>, record: Record, ledger: Ledger) -> bool {
        self.verdicts.get((candidate, reports.clone(), record, ledger), || {
            let records = Records { sync_record: self.recorded(record), ..self.records(ledger) };
            count::elects(&self.names[candidate.0], self.votes(&reports), &records, SystemId(1))
        })
    }

    /// Whether a primary that sees the cluster like this may write the record.
    pub(crate) fn may_write(&self, has_quorum: bool, size: usize, online: Set, unfenced: Set) -> bool {
        let (online, unfenced) = (self.nodes(online).clone(), self.nodes(unfenced).clone());
        obstacle(&Membership { has_quorum, size, online, unfenced, running: Nodes::new() }).is_none()
    }

    /// Whether a node that has just come back disqualifies itself.
    pub(crate) fn doubts(&self, node: Node, present: Set, ledger: Ledger) -> bool {
        let on_record = &OnRecord { has_sync_record: true, ..self.records(ledger).on_record() };
        let facts = candidacy::DoubtFacts { own: &self.names[node.0], nodes: &self.names, on_record };
        doubts_on_return::<()>(facts, None, || Ok(false), || Ok(self.list(present))).unwrap()
    }

    fn votes(&self, reports: &[Report]) -> Vec<(NodeName, Vote)> {
        reports.iter().map(|(node, at)| (self.names[node.0].clone(), Vote::At(position(*at).into()))).collect()
    }

    fn nodes(&self, set: Set) -> &Nodes {
        &self.sets[usize::from(set.0)]
    }

    fn list(&self, set: Set) -> Vec<NodeName> {
        set.nodes().map(|node| self.names[node.0].clone()).collect()
    }

    fn setting(&self, setting: Setting) -> StandbyNames {
        StandbyNames::new(SyncMethod::Any, setting.count, self.list(setting.names))
    }

    fn sync_record(&self, sync_record: SyncRecord) -> types::SyncRecord {
        types::SyncRecord { copies: sync_record.copies, nodes: self.nodes(sync_record.nodes).clone() }
    }

    fn recorded(&self, record: Record) -> Recorded {
        match record {
            Record::Absent => Recorded::Absent,
            Record::Unreadable => Recorded::Unreadable(String::new()),
            Record::Of(sync_record) => Recorded::Present(SystemId(1), self.sync_record(sync_record)),
        }
    }

    fn records(&self, ledger: Ledger) -> Records {
        let disqualifications =
            self.list(ledger.disqualified).into_iter().map(|name| (name, count::disqualification())).collect();
        let last_primary = |node: Node| types::Record {
            system: SystemId(1),
            primary: self.names[node.0].clone(),
            history: "1@0/0".parse().unwrap(),
        };
        Records { disqualifications, record: ledger.last.map(last_primary), ..Records::default() }
    }

    fn small_set<'a>(&self, names: impl IntoIterator<Item = &'a NodeName>) -> Set {
        names.into_iter().map(|name| Node(self.names.binary_search(name).unwrap())).collect()
    }

    fn small_setting(&self, setting: &StandbyNames) -> Setting {
        Setting { count: setting.count, names: self.small_set(&setting.names) }
    }
}

fn position((timeline, end): (usize, usize)) -> Position {
    Position { timeline: Timeline(timeline as u32), end: Lsn(end as u64) }
}
