//! What an instance is doing, as the node attribute `<resource>-state` tells it. Only this file knows the words.
//!
//! The attribute is an [`Activity`] followed by [`Remark`]s, each after a comma: `primary, 1 of 2 in sync, one zone`.
//! Other nodes may run another release, so every text is read, and is printed again as it came:
//!
//! | a newer agent writes | it counts as |
//! |---|---|
//! | an unknown remark | the state without that remark |
//! | an unknown activity that begins like one of [`BEGINNINGS`] | that activity |
//! | any other activity | [`Activity::Other`] |

use std::fmt;

use crate::types::{Lsn, NodeName, Timeline};

/// The state of an instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InstanceState {
    activity: Activity,
    remarks: Vec<Remark>,
    words: String,
}

/// The main part of a state. `docs/status.md` explains each.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Activity {
    Primary,
    /// Only some standbys of this primary stream.
    LacksStandbys {
        streaming: usize,
        of: usize,
    },
    Alone,
    InSync {
        standbys: usize,
        of: usize,
    },
    NotInSync,
    CommitsWait,
    SyncFails,
    BothSitesWrite,
    PromotedByHand,

    Streaming,
    CatchingUp,
    CatchingUpFromArchive,
    Paused,
    NotStreaming,
    /// Its WAL receiver is connected, but it gets no closer to the primary.
    Stalled,
    NoSpace,
    StreamingFromItself,
    RefusesOtherSite,
    NotToBePromoted,
    Starting,

    Recovering,
    RefusesAgent,

    Rewinding,
    /// With the percentage that is done, once that is known.
    Cloning(Option<u8>),
    RewindingFails,
    CloningFails,
    CannotBeRewound,
    TooFarBehind,
    DivergedAt(Lsn),
    DivergedOnTimeline(Timeline),
    /// In a way that only a newer agent names.
    Diverged,
    AnotherCluster,
    /// A rewind is due, and clients hold all connections of that node.
    WaitingForConnection(NodeName),
    /// A rewind or clone is unfinished, and there is no primary.
    WaitingToGoOn,
    /// The data directory is empty, and there is no primary.
    WaitingToClone,
    Empty,
    /// Empty, and no other node may become the primary.
    EmptyWithoutCandidate,
    /// Somebody has put an instance where the clone was to go.
    Filled,

    /// A newer agent's. The instance does not count as a standby that streams, so nothing relies on its copy; and it
    /// does not count as broken, so nothing advises to replace it.
    Other,
}

/// An addition to an activity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remark {
    WithoutArchive,
    WaitsCancelled,
    OneZone,
    /// A delay or a query keeps replay from reaching the end of its WAL, before which a standby does not connect.
    HeldBack,
    /// Its indexes may give wrong answers. A rule for the address for reads tells that from plain streaming.
    OtherCollation,
}

/// The activities that have no value in their words.
const PLAIN: [Activity; 32] = {
    use Activity::*;
    [
        Primary,
        Alone,
        NotInSync,
        CommitsWait,
        SyncFails,
        BothSitesWrite,
        PromotedByHand,
        Streaming,
        CatchingUp,
        CatchingUpFromArchive,
        Paused,
        NotStreaming,
        Stalled,
        NoSpace,
        StreamingFromItself,
        RefusesOtherSite,
        NotToBePromoted,
        Starting,
        Recovering,
        RefusesAgent,
        Rewinding,
        Cloning(None),
        RewindingFails,
        CloningFails,
        CannotBeRewound,
        TooFarBehind,
        AnotherCluster,
        WaitingToGoOn,
        WaitingToClone,
        Empty,
        EmptyWithoutCandidate,
        Filled,
    ]
};

/// Released agents go by these beginnings, so a newer one may continue them as it likes.
const BEGINNINGS: [(&str, Activity); 12] = [
    ("primary", Activity::Primary),
    ("paused", Activity::Paused),
    ("no space for WAL", Activity::NoSpace),
    ("rewinding", Activity::Rewinding),
    ("cloning", Activity::Cloning(None)),
    ("waiting for a", Activity::WaitingToGoOn),
    ("empty", Activity::Empty),
    ("not started", Activity::Filled),
    ("diverged", Activity::Diverged),
    ("too far behind", Activity::TooFarBehind),
    ("cannot be rewound", Activity::CannotBeRewound),
    ("another cluster", Activity::AnotherCluster),
];

const SEPARATOR: &str = ", ";

impl fmt::Display for Activity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Primary => "primary",
            Self::LacksStandbys { streaming, of } => return write!(f, "primary, {streaming} of {of} standbys"),
            Self::Alone => "alone",
            Self::InSync { standbys, of } => return write!(f, "primary, {standbys} of {of} in sync"),
            Self::NotInSync => "primary, not in sync",
            Self::CommitsWait => "primary, commits wait",
            Self::SyncFails => "primary, sync fails",
            Self::BothSitesWrite => "primary, both sites write",
            Self::PromotedByHand => "promoted by hand",
            Self::Streaming => "streaming",
            Self::CatchingUp => "catching up",
            Self::CatchingUpFromArchive => "catching up from its archive",
            Self::Paused => "paused",
            Self::NotStreaming => "not streaming",
            Self::Stalled => "stalled",
            Self::NoSpace => "no space for WAL",
            Self::StreamingFromItself => "streaming from itself",
            Self::RefusesOtherSite => "refuses the other site",
            Self::NotToBePromoted => "not to be promoted",
            Self::Starting => "starting",
            Self::Recovering => "recovering",
            Self::RefusesAgent => "refuses the agent",
            Self::Rewinding => "rewinding",
            Self::Cloning(None) => "cloning",
            Self::Cloning(Some(percent)) => return write!(f, "cloning {percent} %"),
            Self::RewindingFails => "rewinding fails",
            Self::CloningFails => "cloning fails",
            Self::CannotBeRewound => "cannot be rewound",
            Self::TooFarBehind => "too far behind",
            Self::DivergedAt(fork) => return write!(f, "diverged at {fork}"),
            Self::DivergedOnTimeline(timeline) => return write!(f, "diverged on timeline {timeline}"),
            Self::Diverged => "diverged",
            Self::AnotherCluster => "another cluster",
            Self::WaitingForConnection(node) => return write!(f, "waiting for a connection to {node}"),
            Self::WaitingToGoOn => "waiting for a primary to go on with",
            Self::WaitingToClone => "waiting for a primary to clone from",
            Self::Empty => "empty",
            Self::EmptyWithoutCandidate => "empty, and no other node may become the primary",
            Self::Filled => "not started: the data directory was filled",
            Self::Other => "unknown",
        })
    }
}

/// The groups of activities that decisions tell apart.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Group {
    /// The server takes writes.
    Primary,
    /// The server receives WAL from another.
    Streams,
    /// The server runs, or may run, and nothing below applies.
    Runs,
    /// The server runs, and does not show its trouble to anybody else.
    HiddenTrouble,
    /// The server cannot follow the primary, and a new copy would.
    Unusable,
    /// A rewind or clone is under way.
    Rebuilds,
    /// A rewind or clone is due, and does not get on.
    Stalled,
    /// There is no server, and no attempt to get one.
    GivenUp,
}

impl Activity {
    fn group(&self) -> Group {
        use Activity::*;
        match self {
            Primary | LacksStandbys { .. } | Alone | InSync { .. } | NotInSync | CommitsWait | SyncFails => {
                Group::Primary
            }
            BothSitesWrite | PromotedByHand => Group::Primary,
            Streaming | CatchingUp => Group::Streams,
            CatchingUpFromArchive | Paused | NotStreaming | NoSpace | RefusesOtherSite | NotToBePromoted => Group::Runs,
            Stalled | Starting | Recovering | AnotherCluster | Other => Group::Runs,
            StreamingFromItself | RefusesAgent => Group::HiddenTrouble,
            TooFarBehind | DivergedAt(_) | DivergedOnTimeline(_) | Diverged => Group::Unusable,
            Rewinding | Cloning(_) => Group::Rebuilds,
            RewindingFails | CloningFails | WaitingForConnection(_) | WaitingToGoOn | WaitingToClone => Group::Stalled,
            Empty | EmptyWithoutCandidate => Group::Stalled,
            CannotBeRewound | Filled => Group::GivenUp,
        }
    }

    /// The activity that has exactly these words.
    fn parse(words: &str) -> Option<Self> {
        let between = |before: &str, after: &str| words.strip_prefix(before)?.strip_suffix(after);
        let counts = |after: &str| {
            let (some, all) = between("primary, ", after)?.split_once(" of ")?;
            Some((some.parse().ok()?, all.parse().ok()?))
        };
        if let Some((streaming, of)) = counts(" standbys") {
            Some(Self::LacksStandbys { streaming, of })
        } else if let Some((standbys, of)) = counts(" in sync") {
            Some(Self::InSync { standbys, of })
        } else if let Some(percent) = between("cloning ", " %") {
            Some(Self::Cloning(Some(percent.parse().ok()?)))
        } else if let Some(fork) = words.strip_prefix("diverged at ") {
            Some(Self::DivergedAt(fork.parse().ok()?))
        } else if let Some(timeline) = words.strip_prefix("diverged on timeline ") {
            Some(Self::DivergedOnTimeline(timeline.parse().ok()?))
        } else if let Some(node) = words.strip_prefix("waiting for a connection to ") {
            Some(Self::WaitingForConnection(node.parse().ok()?))
        } else {
            PLAIN.into_iter().find(|plain| plain.to_string() == words)
        }
    }
}

impl Remark {
    const ALL: [Self; 5] =
        [Self::WithoutArchive, Self::WaitsCancelled, Self::OneZone, Self::HeldBack, Self::OtherCollation];

    fn words(self) -> &'static str {
        match self {
            Self::WithoutArchive => "without its archive",
            Self::WaitsCancelled => "waits cancelled",
            Self::OneZone => "one zone",
            Self::HeldBack => "held back",
            Self::OtherCollation => "other collation",
        }
    }
}

impl From<Activity> for InstanceState {
    fn from(activity: Activity) -> Self {
        InstanceState { words: activity.to_string(), activity, remarks: Vec::new() }
    }
}

impl fmt::Display for InstanceState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.words)
    }
}

impl InstanceState {
    /// Reads the attribute, whichever release has written it.
    pub fn parse(words: &str) -> Self {
        let parts: Vec<_> = words.split(SEPARATOR).collect();
        // Some activities have a comma themselves, so the longest one counts.
        let known = (1..=parts.len()).rev().find_map(|length| Activity::parse(&parts[..length].join(SEPARATOR)));
        let similar = || BEGINNINGS.into_iter().find(|(begin, _)| words.starts_with(begin)).map(|(_, like)| like);
        let remark = |part: &&str| Remark::ALL.into_iter().find(|remark| remark.words() == *part);
        InstanceState {
            activity: known.or_else(similar).unwrap_or(Activity::Other),
            remarks: parts.iter().filter_map(remark).collect(),
            words: words.to_owned(),
        }
    }

    pub fn activity(&self) -> &Activity {
        &self.activity
    }

    pub fn with(mut self, remark: Remark) -> Self {
        self.words = format!("{}{SEPARATOR}{}", self.words, remark.words());
        self.remarks.push(remark);
        self
    }

    pub fn is_held_back(&self) -> bool {
        self.remarks.contains(&Remark::HeldBack)
    }

    /// Another activity with the same remarks, a newer agent's included.
    pub fn with_activity(self, activity: Activity) -> Self {
        let remarks = self.words.strip_prefix(&self.activity.to_string()).unwrap_or_default();
        InstanceState { words: format!("{activity}{remarks}"), activity, remarks: self.remarks }
    }

    /// The words for a place that names the role already.
    pub fn without_role(&self) -> &str {
        self.words.strip_prefix("primary, ").unwrap_or(&self.words)
    }

    /// Whether this is a state of a primary.
    pub fn is_primary(&self) -> bool {
        self.activity.group() == Group::Primary
    }

    /// Whether the standby was receiving WAL from another server.
    pub fn is_streaming(&self) -> bool {
        self.activity.group() == Group::Streams
    }

    /// Whether a rewind or clone is under way, and has not failed repeatedly.
    pub fn is_being_rebuilt(&self) -> bool {
        self.activity.group() == Group::Rebuilds
    }

    /// Whether the instance is being rewound or cloned, or waits for that.
    pub fn is_rejoining(&self) -> bool {
        matches!(self.activity.group(), Group::Rebuilds | Group::Stalled)
    }

    /// Whether the instance is no usable copy yet, however well its rewind or clone is going.
    pub fn is_unfinished(&self) -> bool {
        self.is_rejoining() || self.activity == Activity::Recovering
    }

    /// Whether the instance may have no server, although Pacemaker counts it as running.
    pub fn may_have_no_server(&self) -> bool {
        matches!(self.activity.group(), Group::Rebuilds | Group::Stalled | Group::GivenUp)
    }

    /// Whether it has data of the cluster, which has diverged.
    pub fn is_about_a_rewind(&self) -> bool {
        matches!(self.activity, Activity::Rewinding | Activity::RewindingFails | Activity::CannotBeRewound)
    }

    /// Whether the instance has a trouble that its server does not show to anybody else.
    pub fn has_hidden_trouble(&self) -> bool {
        self.activity.group() == Group::HiddenTrouble
    }

    /// Whether only a new copy helps.
    pub fn needs_clone(&self) -> bool {
        self.activity.group() == Group::Unusable || self.activity == Activity::CannotBeRewound
    }

    /// Whether the state has a cause that its words do not tell, and that only the node itself knows.
    pub fn needs_reason(&self) -> bool {
        match self.activity.group() {
            Group::Stalled | Group::GivenUp | Group::HiddenTrouble => true,
            Group::Primary => {
                matches!(self.activity, Activity::NotInSync | Activity::SyncFails | Activity::CommitsWait)
            }
            Group::Runs => matches!(self.activity, Activity::NotStreaming | Activity::Stalled | Activity::Paused),
            Group::Streams | Group::Unusable | Group::Rebuilds => false,
        }
    }

    /// Whether a clone is under way, and not known to fail.
    pub fn is_cloning(&self) -> bool {
        matches!(self.activity, Activity::Cloning(_))
    }
}

#[cfg(test)]
mod tests {
    use super::Activity::*;
    use super::*;

    /// A letter for each predicate that holds.
    fn meaning(state: &InstanceState) -> String {
        let predicates = [
            ('P', state.is_primary()),
            ('s', state.is_streaming()),
            ('b', state.is_being_rebuilt()),
            ('j', state.is_rejoining()),
            ('u', state.is_unfinished()),
            ('n', state.may_have_no_server()),
            ('h', state.has_hidden_trouble()),
            ('c', state.needs_clone()),
            ('r', state.needs_reason()),
        ];
        predicates.into_iter().filter(|(_, holds)| *holds).map(|(letter, _)| letter).collect()
    }

    /// Released agents write and read these bytes. Never change a row.
    #[test]
    fn the_released_states_keep_their_bytes_and_their_meaning() {
        for (activity, words, expected) in [
            (Primary, "primary", "P"),
            (LacksStandbys { streaming: 1, of: 2 }, "primary, 1 of 2 standbys", "P"),
            (Alone, "alone", "P"),
            (InSync { standbys: 0, of: 12 }, "primary, 0 of 12 in sync", "P"),
            (NotInSync, "primary, not in sync", "Pr"),
            (CommitsWait, "primary, commits wait", "Pr"),
            (SyncFails, "primary, sync fails", "Pr"),
            (BothSitesWrite, "primary, both sites write", "P"),
            (PromotedByHand, "promoted by hand", "P"),
            (Streaming, "streaming", "s"),
            (CatchingUp, "catching up", "s"),
            (CatchingUpFromArchive, "catching up from its archive", ""),
            (Paused, "paused", "r"),
            (NotStreaming, "not streaming", "r"),
            (NoSpace, "no space for WAL", ""),
            (StreamingFromItself, "streaming from itself", "hr"),
            (RefusesOtherSite, "refuses the other site", ""),
            (NotToBePromoted, "not to be promoted", ""),
            (Starting, "starting", ""),
            (Recovering, "recovering", "u"),
            (RefusesAgent, "refuses the agent", "hr"),
            (Rewinding, "rewinding", "bjun"),
            (Cloning(None), "cloning", "bjun"),
            (Cloning(Some(35)), "cloning 35 %", "bjun"),
            (RewindingFails, "rewinding fails", "junr"),
            (CloningFails, "cloning fails", "junr"),
            (CannotBeRewound, "cannot be rewound", "ncr"),
            (TooFarBehind, "too far behind", "c"),
            (DivergedAt(Lsn(0x0532_8410)), "diverged at 0/5328410", "c"),
            (DivergedOnTimeline(Timeline(2)), "diverged on timeline 2", "c"),
            (AnotherCluster, "another cluster", ""),
            (WaitingForConnection("srv2".parse().unwrap()), "waiting for a connection to srv2", "junr"),
            (WaitingToGoOn, "waiting for a primary to go on with", "junr"),
            (WaitingToClone, "waiting for a primary to clone from", "junr"),
            (Empty, "empty", "junr"),
            (EmptyWithoutCandidate, "empty, and no other node may become the primary", "junr"),
            (Filled, "not started: the data directory was filled", "nr"),
        ] {
            let state = InstanceState::from(activity);
            assert_eq!((state.to_string().as_str(), meaning(&state).as_str()), (words, expected));
            assert_eq!(InstanceState::parse(words), state);
        }
    }

    #[test]
    fn the_released_remarks_keep_their_bytes_and_change_no_meaning() {
        let (archive, cancelled, zone) = (Remark::WithoutArchive, Remark::WaitsCancelled, Remark::OneZone);
        for (activity, remarks, words) in [
            (Streaming, &[archive][..], "streaming, without its archive"),
            (Streaming, &[Remark::OtherCollation], "streaming, other collation"),
            (TooFarBehind, &[archive], "too far behind, without its archive"),
            (CommitsWait, &[cancelled], "primary, commits wait, waits cancelled"),
            (InSync { standbys: 1, of: 2 }, &[cancelled, zone], "primary, 1 of 2 in sync, waits cancelled, one zone"),
        ] {
            let plain = InstanceState::from(activity);
            let state = remarks.iter().copied().fold(plain.clone(), InstanceState::with);
            assert_eq!((state.to_string().as_str(), meaning(&state)), (words, meaning(&plain)));
            assert_eq!(InstanceState::parse(words), state);
        }
    }

    #[test]
    fn a_newer_agents_state_is_printed_as_it_came_and_read_by_its_beginning() {
        for (words, activity) in [
            ("streaming, slowly", Streaming),
            ("streaming from a backup", Other),
            ("catching up somehow", Other),
            ("primary, read-only", Primary),
            ("primary, commits wait, since noon", CommitsWait),
            ("cloning from a backup", Cloning(None)),
            ("cloning 35.5 %", Cloning(None)),
            ("waiting for a backup", WaitingToGoOn),
            ("diverged twice", Diverged),
            ("not started: no key", Filled),
            ("upgrading", Other),
            ("", Other),
        ] {
            let state = InstanceState::parse(words);
            assert_eq!((state.to_string().as_str(), state.activity()), (words, &activity));
        }
        assert_eq!(meaning(&InstanceState::parse("upgrading")), "");
    }
}
