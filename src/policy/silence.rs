//! Why a server gave no answer. `psql` tells that only in words, libpq's or the server's, and only this file reads them.

use std::time::Duration;

use crate::types::{NodeName, span};

/// A server that has had less time is not said to be silent: on a busy machine, `psql` needs much of that to start.
const FAIR: Duration = Duration::from_secs(1);

/// Why a server has said nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Silence {
    /// This node or this user cannot ask. That says nothing about the server.
    NotAsked(Complaint),
    /// It refused the connection, or did not answer.
    NoAnswer(Complaint),
}

impl From<Complaint> for Silence {
    fn from(complaint: Complaint) -> Self {
        if complaint.kind.is_not_asked() { Silence::NotAsked(complaint) } else { Silence::NoAnswer(complaint) }
    }
}

impl Silence {
    pub fn complaint(&self) -> &Complaint {
        let (Silence::NotAsked(complaint) | Silence::NoAnswer(complaint)) = self;
        complaint
    }

    /// The complaint for a reader who does not know which node was meant.
    pub fn about(&self, node: &NodeName) -> Complaint {
        match self {
            Silence::NotAsked(complaint) => complaint.clone(),
            Silence::NoAnswer(complaint) => Complaint::new(complaint.kind, format!("{node}: {complaint}")),
        }
    }

    pub fn kind(&self) -> SilenceKind {
        self.complaint().kind
    }

    pub fn why(&self) -> &str {
        &self.complaint().text
    }

    /// Whether more time might have brought an answer.
    pub fn is_late(&self) -> bool {
        self.kind().is_late()
    }

    /// Whether the server has rejected this node's replication role.
    pub fn is_refusal(&self) -> bool {
        self.kind().is_login_refused()
    }
}

/// A failed question: its cause for decisions, and its text for people.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct Complaint {
    pub kind: SilenceKind,
    pub text: String,
}

impl Complaint {
    pub fn new(kind: SilenceKind, text: impl Into<String>) -> Self {
        Complaint { kind, text: text.into() }
    }

    /// From what `psql` has printed about a connection.
    pub fn of_libpq(text: impl Into<String>) -> Self {
        let text = text.into();
        Complaint { kind: SilenceKind::of_libpq(&text), text }
    }

    /// About a listener that was not asked: it wants a password, and may be any user's.
    pub fn unproven() -> Self {
        let text = "something listens that Pacemaker does not know; a login there takes TLS and SCRAM";
        Complaint::new(SilenceKind::Unproven, text)
    }

    /// The question was still being prepared at the deadline.
    pub fn slow_files() -> Self {
        Complaint::new(SilenceKind::AskedTooLate, "this node's own files cannot be read in time")
    }

    /// About a server that has had so much time.
    pub fn unanswered(time: Duration) -> Self {
        if time >= FAIR {
            return Complaint::new(SilenceKind::Timeout, format!("no answer within {}", span(time)));
        }
        let text =
            format!("this node had only {} left for the question; it or its name resolver may be slow", span(time));
        Complaint::new(SilenceKind::AskedTooLate, text)
    }
}

impl From<String> for Complaint {
    fn from(text: String) -> Self {
        Complaint::new(SilenceKind::Other, text)
    }
}

impl From<&str> for Complaint {
    fn from(text: &str) -> Self {
        Complaint::new(SilenceKind::Other, text)
    }
}

impl From<Complaint> for String {
    fn from(complaint: Complaint) -> Self {
        complaint.text
    }
}

/// From `ProcessStartupPacket` in postmaster.c.
const RECOVERING: [&str; 3] = [
    "the database system is starting up",
    "the database system is in recovery mode",
    "is not yet accepting connections",
];

/// libpq has reached a listener, and found it without the protection that the connection string demands.
const UNPROTECTED: [&str; 4] =
    ["channel binding", "server does not support SSL", "certificate verify failed", "does not match host name"];

/// Whether a listener was turned down for `channel_binding` or `sslmode`.
pub fn is_unprotected(complaint: &str) -> bool {
    UNPROTECTED.into_iter().any(|words| complaint.contains(words))
}

/// The cause of a failed connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SilenceKind {
    /// `pg_hba.conf` has no entry for the connection, or one that rejects it.
    NoHbaEntry,
    /// The server wants a password, and libpq has none to give.
    NoPassword,
    /// The password was not accepted.
    WrongPassword,
    /// Another method of authentication has failed, such as `peer` or `cert`.
    NotAuthenticated,
    /// Nothing listens at that address and port.
    ConnectionRefused,
    /// Time ran out.
    Timeout,
    /// The server starts or recovers, and accepts no connections yet.
    Recovering,
    /// The cause lies on the node that asks.
    NotAsked,
    /// That node has not got the question out in time for a fair answer.
    AskedTooLate,
    /// The node that asks cannot resolve the host's name.
    NotResolved,
    /// A listener wants a password, and has not shown that it is the server.
    Unproven,
    /// Anything else, a message in another language included. It says nothing about whether a server runs.
    Other,
}

impl SilenceKind {
    /// Classifies what `psql` has printed about a connection.
    pub fn of_libpq(complaint: &str) -> Self {
        let says = |words: &str| complaint.contains(words);
        if says("could not translate host name") {
            Self::NotResolved
        } else if RECOVERING.into_iter().any(says) {
            Self::Recovering
        } else if says("fe_sendauth") {
            Self::NoPassword
        } else if says("pg_hba.conf") {
            Self::NoHbaEntry
        } else if says("password") {
            Self::WrongPassword
        } else if says("authentication") {
            Self::NotAuthenticated
        } else if says("Connection refused") {
            Self::ConnectionRefused
        } else if says("timeout expired") || says("Connection timed out") {
            Self::Timeout
        } else {
            Self::Other
        }
    }

    /// Whether more time might have brought an answer.
    pub fn is_late(self) -> bool {
        matches!(self, Self::Timeout | Self::AskedTooLate)
    }

    fn is_not_asked(self) -> bool {
        matches!(self, Self::NotAsked | Self::AskedTooLate | Self::Unproven)
    }

    /// Whether the cause lies on the node that asks.
    pub fn is_own_fault(self) -> bool {
        matches!(self, Self::NotAsked | Self::AskedTooLate | Self::NotResolved)
    }

    /// Whether a server is alive, and has rejected the login.
    pub fn is_login_refused(self) -> bool {
        match self {
            Self::NoHbaEntry | Self::NoPassword | Self::WrongPassword | Self::NotAuthenticated => true,
            Self::ConnectionRefused
            | Self::Timeout
            | Self::Recovering
            | Self::NotAsked
            | Self::AskedTooLate
            | Self::NotResolved
            | Self::Unproven
            | Self::Other => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::SilenceKind::*;
    use super::*;

    #[test]
    fn a_listener_without_protection_is_told_from_none_at_all() {
        assert!(is_unprotected("channel binding required but not supported by server's authentication request"));
        assert!(is_unprotected("server does not support SSL, but SSL was required"));
        assert!(!is_unprotected("Connection refused"));
    }

    #[test]
    fn the_words_of_libpq_and_of_the_server_are_classified() {
        for (complaint, kind, is_login_refused) in [
            (r#"no pg_hba.conf entry for replication connection from host "::1", user "r""#, NoHbaEntry, true),
            (r#"pg_hba.conf rejects replication connection for host "::1", user "r""#, NoHbaEntry, true),
            ("fe_sendauth: no password supplied", NoPassword, true),
            (r#"password authentication failed for user "r""#, WrongPassword, true),
            (r#"Peer authentication failed for user "r""#, NotAuthenticated, true),
            ("Connection refused", ConnectionRefused, false),
            ("timeout expired", Timeout, false),
            ("the database system is starting up", Recovering, false),
            ("", Other, false),
        ] {
            let found = SilenceKind::of_libpq(complaint);
            assert_eq!((found, found.is_login_refused()), (kind, is_login_refused), "{complaint}");
        }
    }
}
