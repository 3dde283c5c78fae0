//! How a command ends.

use crate::cluster::ClusterError;
use crate::survey::snapshot::Unavailable;
use crate::types::Failure;

/// An exit code. All but Nagios' are Pacemaker's own (`crm_exit_t`), so `crm_error N` explains them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// As wished.
    Done = 0,
    /// It works but needs attention, or the answer is no.
    Attention = 1,
    /// Nagios' CRITICAL.
    NagiosCritical = 2,
    /// Nagios' UNKNOWN.
    NagiosUnknown = 3,
    /// The command line is wrong.
    Usage = 64,
    /// There is no such node.
    NoSuchNode = 68,
    /// The user lacks the right.
    Forbidden = 77,
    /// The cluster does not run here.
    NoCluster = 102,
    /// There is no such resource.
    NoSuchResource = 105,
    /// There is no quorum.
    NoQuorum = 106,
    /// Refused as unsafe; nothing was changed.
    Refused = 107,
    /// There are several resources.
    SeveralResources = 109,
    /// The answer cannot be found out.
    CannotTell = 112,
    /// Not finished in time; the text says what goes on.
    UnderWay = 124,
}

impl Exit {
    /// The error with this code. The message is one line: cause, values, cure.
    pub fn because(self, message: impl Into<String>) -> Error {
        Error { exit: self, message: message.into() }
    }
}

/// Why a command did not do what was asked.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    /// The exit code.
    pub exit: Exit,
    /// Cause, values, cure.
    pub message: String,
}

/// The end of a command.
pub type Outcome = Result<Exit, Error>;

impl From<ClusterError> for Error {
    fn from(error: ClusterError) -> Self {
        Exit::CannotTell.because(error.to_string())
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        Exit::Attention.because(failure.to_string())
    }
}

impl From<Unavailable> for Error {
    fn from(why: Unavailable) -> Self {
        match why {
            Unavailable::Forbidden => Exit::Forbidden
                .because("no right to ask the cluster; use sudo, or see \"Looking without root\" in pgbaton-status(7)"),
            Unavailable::Down => Exit::NoCluster
                .because("the cluster does not run on this node; use another, or: systemctl start pacemaker"),
            Unavailable::Silent(error) => Exit::CannotTell.because(format!("{error}; try another node")),
            Unavailable::File(why) => Exit::Usage.because(format!("{why}; --cib takes the output of cibadmin --query")),
        }
    }
}

pub(super) fn refused(why: impl std::fmt::Display) -> Error {
    Exit::Refused.because(why.to_string())
}

/// For the commands that move the primary, whose user must know first whether it has moved.
pub(super) fn refused_unchanged(why: impl std::fmt::Display) -> Error {
    refused(format!("nothing was changed: {why}"))
}
