//! Exit codes, and failures with their reasons.

use super::reason_kind::{Reason, ReasonKind};

/// The exit codes of the OCF resource agent API 1.1 that this agent uses.
///
/// `OCF_ERR_CONFIGURED` (6) is missing on purpose: it is fatal on all nodes, and every problem that
/// this agent detects may differ from node to node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExitCode {
    /// Done; for monitor: running, unpromoted.
    Success = 0,
    /// Failed; Pacemaker may try again here.
    Generic = 1,
    /// A parameter is wrong on this node.
    Arguments = 2,
    /// No such action.
    Unimplemented = 3,
    /// Something that the instance needs is missing on this node.
    NotInstalled = 5,
    /// No server process runs.
    NotRunning = 7,
    /// Running, promoted.
    RunningPromoted = 8,
    /// Promoted and failed.
    FailedPromoted = 9,
    /// Running, unpromoted, but degraded. Pacemaker treats it as success.
    Degraded = 190,
    /// Running, promoted, but degraded. Pacemaker treats it as success.
    DegradedPromoted = 191,
}

impl ExitCode {
    /// The number for the process's exit status.
    pub fn number(self) -> i32 {
        self as i32
    }
}

/// An action's failure. It always has a reason: one line with the cause, the values and the cure.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct Failure {
    code: ExitCode,
    reason: String,
    /// For the commands on other nodes, which choose their advice by it.
    kind: Option<ReasonKind>,
}

impl Failure {
    /// A failure with a specific exit code.
    pub fn new(code: ExitCode, reason: impl Into<String>) -> Self {
        Failure { code, reason: reason.into(), kind: None }
    }

    /// A failure that Pacemaker may try again on this node.
    pub fn generic(reason: impl Into<String>) -> Self {
        Failure::new(ExitCode::Generic, reason)
    }

    /// A generic failure with an error's message as its reason.
    pub fn of(error: impl ToString) -> Self {
        Failure::generic(error.to_string())
    }

    pub fn with_kind(self, kind: ReasonKind) -> Self {
        Failure { kind: Some(kind), ..self }
    }

    pub fn kind(&self) -> Option<ReasonKind> {
        self.kind
    }

    pub fn code(&self) -> ExitCode {
        self.code
    }
}

impl From<Reason> for Failure {
    fn from(reason: Reason) -> Self {
        Failure::generic(reason.text).with_kind(reason.kind)
    }
}
