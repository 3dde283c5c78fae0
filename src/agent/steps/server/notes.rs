//! What one action leaves for the next about the local server. Safety depends on [`TransitionNotes`]:
//!
//! | without | the effect |
//! |---|---|
//! | `departure` | a demoted server is started at once, and admits the clients of a virtual address |
//! | `deferred_start` | a monitor finds the demoted server down, and Pacemaker recovers it |

use serde::{Deserialize, Serialize};

use crate::agent::event::Event;
use crate::agent::timer::Timer;
use crate::ocf::Operation;
use crate::policy::lifecycle::deferred_start::Departure;

/// A postmaster's process id, and its start time according to the kernel.
pub type Postmaster = (i32, u64);

/// A recovery or restart that outlasts an action.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServerNotes {
    /// How this standby had to be restarted during a promotion that has not succeeded yet.
    pub(super) relaunch: Option<RelaunchNote>,
    /// What the monitor has seen of an ongoing recovery.
    pub(super) recovery: Option<RecoveryNote>,
    /// The id of a suspended process of this standby, and when it was first seen suspended.
    pub(super) suspended: Option<(i32, u64)>,
    /// Since when each monitor has found the postmaster unable to fork.
    #[serde(rename = "cannot_fork_since_ms", skip_serializing_if = "Option::is_none")]
    pub(super) cannot_fork_since: Option<Timer>,
}

impl ServerNotes {
    pub fn forget_on(&mut self, event: Event) {
        if matches!(event, Event::Promoted | Event::Streaming { .. } | Event::FinalStop) {
            self.relaunch = None;
        }
    }
}

/// How a server was restarted during a promotion.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RelaunchNote {
    /// Its WAL receiver had hung.
    pub(super) without_upstream: bool,
    /// The timeline that it must stay on.
    pub(super) timeline: Option<u32>,
}

/// A recovery that outlasted an action.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RecoveryNote {
    /// The server that recovers.
    pub(super) postmaster: Postmaster,
    /// When it was last seen making progress.
    #[serde(rename = "worked_ms")]
    pub(super) worked: Timer,
}

/// What Pacemaker has announced for this instance; from `notify` for `demote` and `stop`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TransitionNotes {
    /// Whether the transition that demotes this instance also stops it, according to the pre-demote notification.
    pub(super) stop_planned: Option<bool>,
    /// Whether the transition that stops this instance starts it again, according to the pre-stop notification.
    pub(super) start_planned: Option<bool>,
    /// What leaves this node according to the pre-demote notification, until the server's next launch.
    pub(super) departure: Option<Departure>,
    /// Set while a demoted server stays down for that, or for its unlogged tables.
    pub(super) deferred_start: Option<DeferredStart>,
}

impl TransitionNotes {
    /// Whether the transition that demotes this instance also stops it; `None` without a pre-demote notification.
    pub fn stop_planned(&self) -> Option<bool> {
        self.stop_planned
    }

    pub fn is_stop_planned(&self) -> bool {
        self.stop_planned == Some(true)
    }

    pub fn note_stop_planned(&mut self, is_planned: bool) {
        self.stop_planned = Some(is_planned);
    }

    /// Whether the transition that stops this instance starts it again.
    pub fn is_start_planned(&self) -> bool {
        self.start_planned == Some(true)
    }

    pub fn note_start_planned(&mut self, is_planned: bool) {
        self.start_planned = Some(is_planned);
    }

    pub fn note_departure(&mut self, departure: Option<Departure>) {
        self.departure = departure;
    }

    /// For an action that takes charge of a demoted server that is still down.
    pub fn cancel_deferred_start(&mut self) {
        self.deferred_start = None;
    }

    pub fn forget_on(&mut self, event: Event) {
        if event == Event::Completed(Operation::Demote) {
            self.stop_planned = None;
        }
        if matches!(event, Event::FinalStop | Event::StopForRestart) {
            (self.start_planned, self.deferred_start) = (None, None);
        }
    }
}

/// A demoted server that has yet to be started as a standby.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DeferredStart {
    /// The virtual addresses that have to leave first.
    pub(super) departure: Departure,
    /// When a monitor first found them still here.
    #[serde(rename = "overdue_since_ms")]
    pub(super) overdue_since: Option<Timer>,
    /// The standbys that its shutdown has waited for.
    pub(super) has_all_wal: Vec<String>,
    /// It was the only primary, and was shut down cleanly.
    pub(super) is_handed_over: bool,
    /// Since when it waits for an election instead, which may let it go on as the primary.
    #[serde(rename = "awaits_election_ms")]
    pub(super) awaits_election_since: Option<Timer>,
}
