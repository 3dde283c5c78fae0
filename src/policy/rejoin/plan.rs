//! The plan of a rewind or clone: what its marker says, in types that have only the states that can occur.
//!
//! The agent writes the first step of each row, and the worker takes the others.
//!
//! | work | steps |
//! |---|---|
//! | [`Work::AwaitPrimary`] | none; it is replaced by a clone when there is a primary |
//! | [`Work::Rewind`] | planned, WAL saved (only before a crash recovery), begun, done |
//! | [`Work::Clone`] | planned, moving aside (only if there is a directory), copying, copied, done |
//!
//! A rewind that cannot be finished becomes a planned clone ([`Plan::clone_instead`]). One that is done counts as begun
//! again if its source is lost too early ([`Plan::reopened`]).

use std::path::{Path, PathBuf};

use super::rewind_failure::Hopeless;
use super::standing::Trouble;
use crate::types::{History, Lsn, Record, Timeline};

/// A rejoin that is pending, running, or done and not yet confirmed by the server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    pub work: Work,
    /// The reason for the rejoin, for people.
    pub why: String,
    /// This node.
    pub node: String,
    pub allowance: Allowance,
    pub failures: Failures,
    pub earlier: Earlier,
    /// The node's own configuration is in the directory, so the worker does not put the kept one back.
    pub has_own_files: bool,
    /// The identity of the directory that this was planned for. It is filled in when the marker is written.
    pub planned_for: Option<String>,
    /// Only the worker that was started with this ticket may act.
    pub ticket: u64,
    /// The kept directories that were in use when that worker was started.
    pub worked_in: Vec<PathBuf>,
}

/// What the parameters allow the worker, as of its start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Allowance {
    /// To clone an instance that cannot be rewound.
    pub may_clone: bool,
    /// How many directories are kept aside at most.
    pub keep: u32,
}

/// The attempts that have failed or were refused.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Failures {
    pub count: u32,
    /// The reason of the last one, for people.
    pub last: Option<String>,
    /// Why no rewind to the plan's primary can succeed.
    pub hopeless: Option<Hopeless>,
    /// The node whose copy had a damaged page.
    pub damaged_source: Option<String>,
}

/// What is left of the rejoins that this one follows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Earlier {
    /// The kept directory with the data of the original instance.
    pub kept: Option<PathBuf>,
    /// A rejoin that was done, and whose server has not answered since.
    pub done: Option<Box<Plan>>,
}

/// What is to be done, and how far it has got.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Work {
    /// The directory is empty, and there is no primary to clone from.
    AwaitPrimary,
    Rewind(Rewinding),
    Clone(Cloning),
}

/// The primary that the instance is to follow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Primary {
    pub node: String,
    pub timeline: Timeline,
    /// Its system identifier, which the first release did not note.
    pub system: Option<String>,
    /// Its address, unless `primary_conninfo` decides.
    pub host: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rewinding {
    pub primary: Primary,
    pub step: RewindStep,
    /// Clients have taken all connections of the primary that `pg_rewind` could use.
    pub lacks_connection: bool,
}

/// `kept` is the directory with the instance's own WAL and files. There is none if `pg_rewind` had nothing to do at
/// first, and the rewind was reopened afterwards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RewindStep {
    Planned,
    /// The WAL is copied, and a crash recovery may have run. It is still the same instance.
    WalSaved,
    /// The directory may have pages of its source.
    Begun {
        kept: Option<PathBuf>,
        rewound: Rewound,
    },
    /// A reopened rewind that had kept nothing has now copied the WAL.
    WalSavedAgain {
        rewound: Rewound,
    },
    /// The instance can follow as it is.
    FoundNothingToDo,
    Done {
        kept: Option<PathBuf>,
        rewound: Rewound,
    },
}

/// What is known of a directory that a rewind may have changed. The first release noted none of it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rewound {
    /// The identity of the directory.
    pub identity: Option<String>,
    pub first: Option<FirstFork>,
    pub replayed: Replayed,
}

/// Where the instance was first rewound. Any later source is judged by this.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FirstFork {
    /// The instance's history before the rewind.
    pub own: History,
    pub fork: Lsn,
    /// Where the recovery of the rewound instance begins.
    pub redo: Option<Lsn>,
}

/// The WAL of the first source that a server has replayed since the rewind. Another rewind would not undo it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Replayed {
    #[default]
    Nothing,
    UpTo {
        history: History,
        end: Lsn,
    },
    /// The marker has this text. No source is fit then.
    Unreadable(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cloning {
    pub primary: Primary,
    pub purpose: Purpose,
    pub old: OldDirectory,
    pub step: CloneStep,
    pub copy: CopyNotes,
}

/// Why an instance is cloned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// It is empty, or has diverged and cannot be rewound.
    Repair,
    /// It is too far behind. The primary has all of its data, so its kept directory is the first to be removed.
    CatchUp,
    /// An administrator has asked for it, so `rejoin` has no say. This attempt may copy the standby at this address.
    Requested { standby: Option<String> },
}

/// What the data directory was when the clone was planned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OldDirectory {
    /// An instance that could be started.
    Instance,
    /// Half rewound; or nothing is known of it, because the first release planned the clone.
    HalfRewound(Rewound),
    /// Empty, and no part of the copy is in place yet: an instance that is found there is an administrator's.
    Empty,
    /// Empty, and parts of the copy may be in place by now.
    BeingFilled,
}

/// `kept` is the new name of the old directory; there is none if that was empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CloneStep {
    Planned,
    /// The name is on record before the first rename.
    MovingAside {
        kept: PathBuf,
    },
    Copying {
        kept: Option<PathBuf>,
    },
    /// The copy is complete, and is being moved into place.
    Copied {
        kept: Option<PathBuf>,
    },
    Done {
        kept: Option<PathBuf>,
    },
}

/// What the worker has noted about its copy. The agent reports the percentage, and hands the rest on as it is stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CopyNotes {
    pub percent: Option<u8>,
    pub staging: String,
    pub outside: String,
    pub filled: String,
}

impl Primary {
    pub fn of(record: &Record, host: Option<String>) -> Primary {
        let (node, timeline) = (record.primary.to_string(), record.history.last().timeline);
        Primary { node, timeline, system: Some(record.system.to_string()), host }
    }

    /// Whether this is the same node on the same timeline. After another promotion it has another history.
    pub fn is(&self, record: &Record) -> bool {
        self.node == record.primary.as_str() && self.timeline == record.history.last().timeline
    }
}

impl Work {
    pub fn rewind(primary: Primary) -> Work {
        Work::Rewind(Rewinding { primary, step: RewindStep::Planned, lacks_connection: false })
    }

    /// The clone that repairs this trouble.
    pub fn clone_for(trouble: &Trouble, primary: Primary) -> Work {
        match trouble {
            Trouble::Empty => Work::clone_of(OldDirectory::Empty, Purpose::Repair, primary),
            Trouble::TooFarBehind { .. } => Work::clone_of(OldDirectory::Instance, Purpose::CatchUp, primary),
            Trouble::Diverged(..) | Trouble::Wrote(_) | Trouble::Foreign { .. } => {
                Work::clone_of(OldDirectory::Instance, Purpose::Repair, primary)
            }
        }
    }

    pub fn clone_of(old: OldDirectory, purpose: Purpose, primary: Primary) -> Work {
        Work::Clone(Cloning { primary, purpose, old, step: CloneStep::Planned, copy: CopyNotes::default() })
    }

    pub fn primary(&self) -> Option<&Primary> {
        match self {
            Work::AwaitPrimary => None,
            Work::Rewind(Rewinding { primary, .. }) | Work::Clone(Cloning { primary, .. }) => Some(primary),
        }
    }

    pub fn is_rewind(&self) -> bool {
        matches!(self, Work::Rewind(_))
    }

    pub fn is_requested(&self) -> bool {
        matches!(self, Work::Clone(Cloning { purpose: Purpose::Requested { .. }, .. }))
    }

    pub fn is_to_catch_up(&self) -> bool {
        matches!(self, Work::Clone(Cloning { purpose: Purpose::CatchUp, .. }))
    }

    /// Whether the directory is still the instance that it was when this was planned. An empty one is no instance.
    pub fn is_untouched(&self) -> bool {
        matches!(
            self,
            Work::Rewind(Rewinding { step: RewindStep::Planned | RewindStep::WalSaved, .. })
                | Work::Clone(Cloning { old: OldDirectory::Instance, step: CloneStep::Planned, .. })
        )
    }

    /// Whether the directory is an instance again.
    pub fn is_done(&self) -> bool {
        matches!(
            self,
            Work::Rewind(Rewinding { step: RewindStep::FoundNothingToDo | RewindStep::Done { .. }, .. })
                | Work::Clone(Cloning { step: CloneStep::Done { .. }, .. })
        )
    }

    /// Whether this is a clone that has yet to check its source and space, or to move the old directory aside.
    pub fn is_clone_before_copy(&self) -> bool {
        matches!(self, Work::Clone(Cloning { step: CloneStep::Planned | CloneStep::MovingAside { .. }, .. }))
    }

    /// Whether this is a clone whose copy is complete and not yet in place.
    pub fn is_copied(&self) -> bool {
        matches!(self, Work::Clone(Cloning { step: CloneStep::Copied { .. }, .. }))
    }

    /// Whether an instance in the data directory can only be an administrator's.
    pub fn expects_empty_directory(&self) -> bool {
        matches!(self, Work::AwaitPrimary | Work::Clone(Cloning { old: OldDirectory::Empty, .. }))
    }

    /// Whether the data directory must still be the one that a rewind has worked on. A clone that replaces the rewind
    /// needs that only until it moves it aside, and only if it is known to exist.
    pub fn expects_rewound_directory(&self) -> bool {
        match self {
            Work::AwaitPrimary => false,
            Work::Rewind(_) => !self.is_untouched(),
            Work::Clone(clone) => {
                clone.step == CloneStep::Planned && self.rewound().is_some_and(|rewound| rewound.identity.is_some())
            }
        }
    }

    /// What is known of the changes of a rewind, if there may be any.
    pub fn rewound(&self) -> Option<&Rewound> {
        match self {
            Work::AwaitPrimary => None,
            Work::Rewind(rewind) => match &rewind.step {
                RewindStep::Planned | RewindStep::WalSaved | RewindStep::FoundNothingToDo => None,
                RewindStep::Begun { rewound, .. }
                | RewindStep::WalSavedAgain { rewound }
                | RewindStep::Done { rewound, .. } => Some(rewound),
            },
            Work::Clone(clone) => match &clone.old {
                OldDirectory::Instance | OldDirectory::Empty | OldDirectory::BeingFilled => None,
                OldDirectory::HalfRewound(rewound) => Some(rewound),
            },
        }
    }

    /// The directory that this rewind or clone has kept aside.
    pub fn kept(&self) -> Option<&Path> {
        match self {
            Work::AwaitPrimary => None,
            Work::Rewind(rewind) => match &rewind.step {
                RewindStep::Planned | RewindStep::WalSaved => None,
                RewindStep::WalSavedAgain { .. } | RewindStep::FoundNothingToDo => None,
                RewindStep::Begun { kept, .. } | RewindStep::Done { kept, .. } => kept.as_deref(),
            },
            Work::Clone(clone) => match &clone.step {
                CloneStep::Planned => None,
                CloneStep::MovingAside { kept } => Some(kept),
                CloneStep::Copying { kept } | CloneStep::Copied { kept } | CloneStep::Done { kept } => kept.as_deref(),
            },
        }
    }
}

impl Plan {
    pub fn new(work: Work, why: String, node: String, allowance: Allowance) -> Plan {
        Plan {
            work,
            why,
            node,
            allowance,
            failures: Failures::default(),
            earlier: Earlier::default(),
            has_own_files: false,
            planned_for: None,
            ticket: 0,
            worked_in: Vec::new(),
        }
    }

    /// The earlier rejoin that produced the directory, as long as this one has changed nothing: its server needs WAL
    /// that it may never get.
    pub fn done_before(&self) -> Option<&Plan> {
        if self.work.is_untouched() { self.earlier.done.as_deref() } else { None }
    }

    /// The rejoin that counts again if the next one is dropped.
    pub fn done_for_next(&self) -> Option<Box<Plan>> {
        if !self.work.is_done() {
            return self.earlier.done.clone();
        }
        let mut done = self.clone();
        done.earlier.done = None;
        Some(Box::new(done))
    }

    /// Why a rewind to this primary cannot succeed, if an attempt with the same one has found that.
    pub fn hopeless_with(&self, primary: &Record) -> Option<&Hopeless> {
        let is_same = self.work.primary().is_some_and(|planned| planned.is(primary));
        if is_same { self.failures.hopeless.as_ref() } else { None }
    }

    /// Whether a clone has met a damaged page of this primary. Only a start or an administrator tries that again. A request
    /// is over with its first failure, unless the old data is gone.
    pub fn is_futile_with(&self, primary: &Record) -> bool {
        let is_over = self.work.is_requested() && self.work.is_untouched();
        !is_over && self.failures.damaged_source.as_deref() == Some(primary.primary.as_str())
    }

    /// This new plan in the place of an old one that is done or has changed nothing. The data that the old one protects
    /// stays protected.
    pub fn in_place_of(mut self, old: &Plan) -> Plan {
        // The older directory has the original instance's data; the newer one may hold only a half rewound one.
        let kept = old.earlier.kept.as_deref().or(old.work.kept());
        self.earlier = Earlier { kept: kept.map(Path::to_owned), done: old.done_for_next() };
        self.has_own_files = old.has_own_files || old.work.is_done();
        self
    }

    /// This new plan as a further attempt after an old one that has changed nothing. The pause keeps growing, and what
    /// was found about this primary is not found again.
    pub fn retrying(mut self, old: &Plan, primary: &Record) -> Plan {
        self.failures = Failures { hopeless: old.hopeless_with(primary).cloned(), ..old.failures.clone() };
        // The WAL was saved before a crash recovery that may have written to it, so it must not be saved again.
        let has_saved_wal = matches!(old.work, Work::Rewind(Rewinding { step: RewindStep::WalSaved, .. }));
        if let (true, Work::Rewind(rewind)) = (has_saved_wal, &mut self.work) {
            rewind.step = RewindStep::WalSaved;
        }
        self
    }

    /// The plan for another attempt at work that has begun.
    pub fn resumed(mut self, allowance: Allowance) -> Plan {
        self.allowance = allowance;
        // The worker finds out anew.
        self.failures.hopeless = None;
        // The standby was checked only for the first attempt, and may have diverged since.
        if let Work::Clone(Cloning { purpose: Purpose::Requested { standby }, .. }) = &mut self.work {
            *standby = None;
        }
        self
    }

    /// The same work from another primary.
    pub fn with_primary(mut self, new: Primary) -> Plan {
        if let Work::Rewind(Rewinding { primary, .. }) | Work::Clone(Cloning { primary, .. }) = &mut self.work {
            *primary = new;
        }
        self
    }

    /// A clone in the place of a rewind that cannot be finished. The rewind's kept directory stays.
    pub fn clone_instead(mut self) -> Plan {
        let Work::Rewind(rewind) = &self.work else { return self };
        if let Some(kept) = self.work.kept() {
            self.earlier.kept = Some(kept.to_owned());
        }
        let old = match self.work.rewound() {
            Some(rewound) => OldDirectory::HalfRewound(rewound.clone()),
            None => OldDirectory::Instance,
        };
        self.work = Work::clone_of(old, Purpose::Repair, rewind.primary.clone());
        self
    }

    /// Interrupted work, taken over as the clone that an administrator has asked for. Its failures are counted anew.
    pub fn requested(self, standby: Option<String>) -> Plan {
        let mut plan = self.clone_instead();
        if let Work::Clone(clone) = &mut plan.work {
            clone.purpose = Purpose::Requested { standby };
        }
        plan.failures.count = 0;
        plan.failures.last = None;
        plan
    }

    /// A rewind that was done, and has to be repeated because its source is lost. `replayed` is how far a server has got
    /// in that source's WAL, if one has run since.
    pub fn reopened(mut self, replayed: Option<(History, Lsn)>) -> Plan {
        let kept = self.work.kept().map(Path::to_owned);
        let mut rewound = self.work.rewound().cloned().unwrap_or_default();
        if let Some((history, end)) = replayed {
            rewound.replayed = Replayed::UpTo { history, end };
        }
        if let Work::Rewind(rewind) = &mut self.work {
            rewind.step = RewindStep::Begun { kept, rewound };
        }
        self.failures = Failures::default();
        self
    }

    /// The plan after the agent has refused an attempt. That counts as a failure, so the pause grows.
    pub fn refused(mut self, why: &str) -> Plan {
        self.failures.count = self.failures.count.saturating_add(1);
        self.failures.last = Some(why.to_owned());
        self
    }
}
