//! From a state to the facts that the rules take, and from their verdicts back. The verdicts are remembered: the rules are
//! pure, and the same facts come a million times.

pub mod election;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use pgbaton::internals::policy::election::candidacy::{CAME_BACK_ALONE, Disqualification, Objection, OnRecord};
use pgbaton::internals::policy::election::disqualification;
use pgbaton::internals::policy::election::final_position::{FinalPosition, StopFacts};
use pgbaton::internals::policy::election::rules::Verdict;
use pgbaton::internals::policy::election::scores::{Connected, GRACE, View};
use pgbaton::internals::policy::rejoin::standing::{OwnWal, Reference, Remedy, Standing, Trouble};
use pgbaton::internals::types::{
    History, Lsn, NodeName, Position, Priorities, Rejoin, Role, Score, SenderState, SystemId, Timeline,
};

use self::election::{Confirmation, Outcome};
use crate::rules::Rules;
use crate::set::Quickly;
use crate::state::{Away, Instance, LEVELS, Level, Marker, NODES, Node, Paper, State};
use crate::wal::{At, Tree};

/// Bytes of a record: more than the differences that do not turn the order of the scores.
const LENGTH: u64 = 32 << 20;

/// How an instance was stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stopped {
    /// What it was.
    pub role: Role,
    /// A primary that wrote a shutdown checkpoint.
    pub is_clean: bool,
    /// What it has told counts.
    pub was_told: bool,
    /// Pacemaker starts it again.
    pub restarts: bool,
}

/// How a returning instance is treated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Return {
    /// It can follow.
    Follows,
    /// It is rewound.
    Rewind,
    /// It is cloned.
    Clone,
    /// A person has to do something.
    Refused,
}

/// What a primary's monitor decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Judgement {
    /// The scores.
    pub changes: Changes,
    /// Who is away, a bit for each.
    pub away: u8,
    /// Who is struck off then, a bit for each.
    pub disqualified: u8,
}

/// Scores, a node each; none where it stays.
pub type Changes = [Option<Level>; NODES];

type Memory<V> = RefCell<HashMap<[u64; 6], V, Quickly>>;

/// What was told before, or is now.
fn remembered<V: Clone>(memory: &Memory<V>, key: Key, tell: impl FnOnce() -> V) -> V {
    if let Some(known) = memory.borrow().get(&key.0) {
        return known.clone();
    }
    let reported = tell();
    memory.borrow_mut().insert(key.0, reported.clone());
    reported
}

/// The rules, and what they have said so far.
#[derive(Debug)]
pub struct Advisor {
    rules: Rules,
    rejoin: Rejoin,
    priorities: Priorities,
    names: [NodeName; NODES],
    verdicts: Memory<Verdict>,
    outcomes: Memory<Outcome>,
    confirmations: Memory<Confirmation>,
    /// The names of the steps that some round has taken.
    taken: RefCell<BTreeSet<&'static str>>,
    electorates: Memory<u8>,
    objections: Memory<Option<Objection>>,
    reinstatements: Memory<bool>,
    plans: Memory<Judgement>,
    returns: Memory<Return>,
}

impl Advisor {
    /// An advisor with these rules. `preferred` has the highest `failover_priority`.
    pub fn new(rules: Rules, rejoin: Rejoin, preferred: Option<u8>) -> Advisor {
        let preferred = preferred.map(|node| name(node.into()));
        Advisor {
            rules,
            rejoin,
            priorities: Priorities::default().preferring(preferred.iter()),
            names: std::array::from_fn(name),
            verdicts: Memory::default(),
            outcomes: Memory::default(),
            confirmations: Memory::default(),
            taken: RefCell::default(),
            electorates: Memory::default(),
            objections: Memory::default(),
            reinstatements: Memory::default(),
            plans: Memory::default(),
            returns: Memory::default(),
        }
    }

    /// The rules.
    pub fn rules(&self) -> &Rules {
        &self.rules
    }

    fn number(&self, node: &NodeName) -> u8 {
        self.names.iter().position(|name| name == node).unwrap_or(NODES) as u8
    }

    /// Among whom a promotion is decided at its last moment.
    pub fn electorate(&self, state: &State) -> u8 {
        let voted = |node: &Node| !matches!(node.paper, Paper::None | Paper::Left(_));
        let mut key = Key::new();
        for node in &state.nodes {
            key.put(u8::from(voted(node)), 1).put(node.among, 4);
        }
        remembered(&self.electorates, key, || {
            let among = |node| Vec::from_iter(self.set(state, state.node(node).among));
            let papers: Vec<_> = state.nodes_where(voted).map(|node| (self.name(node), among(node))).collect();
            self.bits(&(self.rules.electorate)(&papers))
        })
    }

    /// What the stopped instance of this node leaves, and whether that is permanent: what it has told, the record that its
    /// shutdown has written, or its end.
    pub fn left(&self, state: &State, number: u8, stopped: Stopped) -> Option<(At, bool)> {
        let node = state.node(number);
        let reported = match node.paper {
            Paper::Left(at) | Paper::At(at) if stopped.was_told => Some(at),
            _ => None,
        };
        let somewhere = |at: u64| Position { timeline: Timeline(1), end: Lsn(at) };
        let facts = StopFacts {
            role: stopped.role,
            checkpoint: stopped.is_clean.then(|| somewhere(2)),
            reported: reported.map(|_| somewhere(1)),
            primary_elsewhere: state.nodes_where(|node| node.up && node.published.is_some()).any(|node| node != number),
            is_void: node.marker == Marker::Kept,
        };
        let at = match (self.rules.left)(&facts) {
            FinalPosition::Nothing => return None,
            FinalPosition::At(position) if Some(position) == facts.reported => reported?,
            FinalPosition::At(_) | FinalPosition::EndOfWal(_) => node.tip,
        };
        Some((at, (self.rules.is_permanent)(&facts, stopped.restarts)))
    }

    /// Whether nobody needs to know any more what this node left: it is the primary, or streams from it.
    pub fn is_overtaken(&self, state: &State, number: u8) -> bool {
        let timeline = |at: At| Timeline(u32::from(state.wal.timeline(at)));
        let (own, node) = (self.name(number), state.node(number));
        let role = if node.instance == Instance::Primary { Role::Primary } else { Role::Standby };
        let on_record = state.configuration.record.map(|(at, by)| (self.name(by), timeline(at)));
        let primaries = state.nodes_where(|node| node.up).filter_map(|node| Some((node, state.node(node).published?)));
        let there: Vec<_> = primaries.map(|(node, at)| (self.name(node), timeline(at))).collect();
        let on_record = on_record.as_ref().map(|(by, timeline)| (by, *timeline));
        (self.rules.is_overtaken)((&own, role, timeline(node.tip)), on_record, &there)
    }

    fn name(&self, node: u8) -> NodeName {
        self.names[usize::from(node)].clone()
    }

    fn scores(&self, state: &State) -> BTreeMap<NodeName, Score> {
        let score = |node: u8| score_of(state.node(node).score).map(|score| (self.name(node), score));
        (0..state.count).filter_map(score).collect()
    }

    fn changes(&self, changes: Vec<(NodeName, Score)>) -> Changes {
        let mut by_node = [None; NODES];
        for (node, score) in changes {
            by_node[usize::from(self.number(&node))] = Some(level_of(score));
        }
        by_node
    }

    /// What the primary's monitor decides when these are connected.
    pub fn plan(&self, state: &State, primary: u8, connected: u8) -> Judgement {
        let mut key = Key::new();
        key.put(primary, 2)
            .put(state.configuration.disqualified, 4)
            .put(connected, 4)
            .put(state.wal.depth(state.node(primary).tip), 5);
        for node in 0..state.count {
            let away = state.node(primary).away[usize::from(node)];
            key.put(state.node(node).score as u8, 4).put(away as u8, 2).put(state.wal.depth(state.node(node).tip), 5);
            key.put(u8::from(state.node(node).up), 1);
        }
        remembered(&self.plans, key, || self.plan_anew(state, primary, connected))
    }

    fn plan_anew(&self, state: &State, primary: u8, connected: u8) -> Judgement {
        let receivers = (0..state.count).filter(|node| connected >> node & 1 != 0).map(|node| Connected {
            name: self.name(node),
            state: SenderState::Streaming,
            flushed: Some(end(&state.wal, state.node(node).tip)),
            replayed: Some(end(&state.wal, state.node(node).tip)),
        });
        let receivers: Vec<_> = receivers.collect();
        let missing_for = (0..state.count).filter_map(|node| match state.node(primary).away[usize::from(node)] {
            Away::No => None,
            Away::Short => Some((self.name(node), Duration::ZERO)),
            Away::Long => Some((self.name(node), GRACE)),
        });
        let (own, scores, missing_for) = (self.name(primary), self.scores(state), missing_for.collect());
        let end = end(&state.wal, state.node(primary).tip);
        let disqualified = self.set(state, state.configuration.disqualified);
        let nodes = self.set(state, u8::MAX);
        let strikes = (self.rules.disqualify)(&disqualification::View {
            own: &own,
            end,
            begin: Lsn(0),
            connected: &receivers,
            maxlag: None,
            nodes: &nodes,
            disqualified: &disqualified,
            away_for: &missing_for,
        });
        let new = strikes.disqualify.iter().map(|(node, _)| node);
        let barred: BTreeSet<_> =
            disqualified.iter().chain(new).filter(|node| !strikes.reinstate.contains(node)).cloned().collect();
        let plan = (self.rules.plan)(
            &View {
                own: &own,
                end,
                connected: &receivers,
                scores: &scores,
                missing_for: &missing_for,
                maxlag: None,
                barred: &barred,
            },
            &self.priorities,
        );
        Judgement {
            changes: self.changes(plan.changes),
            away: self.bits(&strikes.away),
            disqualified: self.bits(&barred),
        }
    }

    fn bits<'a>(&self, nodes: impl IntoIterator<Item = &'a NodeName>) -> u8 {
        nodes.into_iter().fold(0, |bits, node| bits | 1 << self.number(node))
    }

    fn set(&self, state: &State, bits: u8) -> BTreeSet<NodeName> {
        (0..state.count).filter(|node| bits >> node & 1 != 0).map(|node| self.name(node)).collect()
    }

    fn disqualifications(&self, state: &State) -> BTreeMap<NodeName, Disqualification> {
        let alone = || Disqualification { from: None, since: String::new(), why: CAME_BACK_ALONE.to_owned() };
        self.set(state, state.configuration.disqualified).into_iter().map(|node| (node, alone())).collect()
    }

    fn on_record(&self, state: &State) -> OnRecord {
        let timeline = |number: u8| Timeline(u32::from(number));
        let reserved = state.nodes_where(|node| node.up && node.reserved > 0);
        OnRecord {
            has_sync_record: false,
            disqualifications: self.disqualifications(state),
            last: state.configuration.record.map(|(at, by)| (self.name(by), timeline(state.wal.timeline(at)))),
            witnessed: reserved.map(|node| (self.name(node), timeline(state.node(node).reserved))).collect(),
        }
    }

    /// What on record speaks against this node.
    pub fn objection(&self, state: &State, node: u8) -> Option<Objection> {
        let timeline = state.wal.timeline(state.node(node).tip);
        remembered(&self.objections, *key_of_records(state).put(node, 2).put(timeline, 4), || {
            (self.rules.objection)(&self.name(node), Some(Timeline(timeline.into())), &self.on_record(state))
        })
    }

    /// Whether it stands for election all the same. Pacemaker takes an instance that is on its way for a standby.
    pub fn may_fetch(&self, state: &State, node: u8, against: &Objection) -> bool {
        let standbys = self.standbys(state);
        let (own, last) = (state.node(node).tip, state.configuration.record);
        let follows = last.is_some_and(|(at, _)| self.returning(&state.wal, own, at) == Return::Follows);
        follows && (self.rules.may_fetch)(&self.name(node), against, &self.on_record(state), &standbys)
    }

    fn standbys(&self, state: &State) -> Vec<NodeName> {
        let runs = |node: &Node| node.up && matches!(node.instance, Instance::Standby | Instance::Void);
        state.nodes_where(runs).map(|node| self.name(node)).collect()
    }

    /// Whether this node, which came back alone, stands again. Nobody else strikes off the last primary.
    pub fn reinstates_itself(&self, state: &State, node: u8) -> bool {
        remembered(&self.reinstatements, *key_of_records(state).put(node, 2), || {
            let nodes: Vec<_> = (0..state.count).map(|node| self.name(node)).collect();
            (self.rules.reinstates_itself)(&self.name(node), &nodes, &self.standbys(state), &self.on_record(state))
        })
    }

    /// Whether this node, which comes back, may have been passed over.
    pub fn passed_over(&self, state: &State, node: u8) -> bool {
        let nodes: Vec<_> = (0..state.count).map(|node| self.name(node)).collect();
        let present: Vec<_> = state.nodes_where(|node| node.up).map(|node| self.name(node)).collect();
        let on_record = self.on_record(state);
        !on_record.disqualifications.contains_key(&self.name(node))
            && (self.rules.passed_over)(&self.name(node), &nodes, &present, &on_record)
    }

    /// The score that a start gives its node.
    pub fn score_at_start(&self, own: Level, may_stand: bool) -> Option<Level> {
        (self.rules.score_at_start)(score_of(own), may_stand).map(level_of)
    }

    /// Whether a standby without a primary stands again.
    pub fn stands_again(&self, own: Level, another_is_promoted: bool, is_objected: bool) -> bool {
        (self.rules.stands_again)(score_of(own), another_is_promoted, is_objected)
    }

    /// How WAL that ends at `own` is treated when there is a primary that writes the timeline of `theirs`.
    pub fn returning(&self, wal: &Tree, own: At, theirs: At) -> Return {
        let mut key = Key::new();
        key.put(wal.depth(own), 5);
        put_history(&mut key, wal, own);
        put_history(&mut key, wal, theirs);
        remembered(&self.returns, key, || self.returning_anew(wal, own, theirs))
    }

    fn returning_anew(&self, wal: &Tree, own: At, theirs: At) -> Return {
        let system = SystemId(1);
        let own = OwnWal { system, history: history(wal, own), end: Some(end(wal, own)) };
        let reference = Reference { system, history: history(wal, theirs) };
        let trouble = match (self.rules.standing)(&own, &reference, None) {
            Standing::CanFollow | Standing::NeedsEnd => return Return::Follows,
            Standing::Diverged(divergence) => Trouble::Diverged(divergence, Ok(())),
            Standing::Foreign { ours, theirs } => Trouble::Foreign { ours, theirs },
        };
        match (self.rules.remedy)(&trouble, self.rejoin) {
            Remedy::Rewind => Return::Rewind,
            Remedy::Clone => Return::Clone,
            Remedy::Refuse(_) => Return::Refused,
        }
    }

    /// The number of the next timeline.
    pub fn next_timeline(&self, own: u8, used: u8) -> u8 {
        let used = (used > 0).then_some(Timeline(u32::from(used)));
        (self.rules.next_timeline)(Timeline(u32::from(own)), used).0.min(15) as u8
    }
}

/// The facts in few words, and how many bits of them are in use.
#[derive(Clone, Copy)]
struct Key([u64; 6], u32);

impl Key {
    fn new() -> Key {
        Key([0; 6], 0)
    }

    fn put(&mut self, value: u8, bits: u32) -> &mut Key {
        // A word is left when the next value does not fit, and too many facts for the key are a mistake that ends the run.
        if self.1 % 64 + bits > 64 {
            self.1 += 64 - self.1 % 64;
        }
        self.0[(self.1 / 64) as usize] |= u64::from(value) << (self.1 % 64);
        self.1 += bits;
        self
    }
}

/// All that [`Advisor::on_record`] and [`Advisor::standbys`] depend on.
fn key_of_records(state: &State) -> Key {
    let mut key = Key::new();
    let (timeline, last) = state.configuration.record.map_or((0, 0), |(at, by)| (state.wal.timeline(at), by));
    key.put(state.configuration.disqualified, 4).put(timeline, 4).put(last, 2);
    for node in &state.nodes {
        key.put(u8::from(node.up), 1).put(node.instance as u8, 3).put(node.reserved, 4);
    }
    key
}

/// Every promotion on the way: its number, its place in the WAL, and who it is.
fn put_history(key: &mut Key, wal: &Tree, at: At) {
    let promotions = promotions(wal, at);
    key.put(promotions.len() as u8, 3);
    for at in promotions {
        key.put(wal.timeline(at), 4).put(wal.depth(at), 4).put(at, 4);
    }
}

fn promotions(wal: &Tree, at: At) -> Vec<At> {
    let mut promotions: Vec<_> = wal.way_back(at).filter(|at| wal.kind(*at) == crate::wal::Kind::Promotion).collect();
    promotions.reverse();
    promotions
}

fn name(node: usize) -> NodeName {
    let name = ["srv1", "srv2", "srv3", "srv4"][node.min(NODES - 1)];
    name.parse().unwrap_or_else(|_| unreachable!("a node's name"))
}

fn end(wal: &Tree, at: At) -> Lsn {
    Lsn(u64::from(wal.depth(at)) * LENGTH)
}

fn position(wal: &Tree, at: At) -> Position {
    Position { timeline: Timeline(u32::from(wal.timeline(at))), end: end(wal, at) }
}

fn history(wal: &Tree, at: At) -> History {
    let mut text = "1@0/0".to_owned();
    for at in promotions(wal, at) {
        let begin = end(wal, wal.parent(at));
        text += &format!(" {}@{begin}#{:x}", wal.timeline(at), at);
    }
    text.parse().unwrap_or_else(|_| unreachable!("a history: {text}"))
}

fn score_of(level: Level) -> Option<Score> {
    Some(match level {
        Level::None => return None,
        Level::Never => Score::NEVER,
        Level::Candidate => Score::CANDIDATE,
        Level::Last => Score::LAST,
        Level::Rank3 => Score::of_rank(3),
        Level::Rank2 => Score::of_rank(2),
        Level::Rank1 => Score::of_rank(1),
        Level::Rank0 => Score::of_rank(0),
        Level::Primary => Score::PRIMARY,
        Level::Elected => Score::ELECTED,
    })
}

fn level_of(score: Score) -> Level {
    let known = LEVELS.into_iter().find(|level| score_of(*level) == Some(score));
    known.unwrap_or_else(|| unreachable!("a score that no rule gives: {score}"))
}
