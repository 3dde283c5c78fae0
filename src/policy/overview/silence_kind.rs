//! Why a server gave no answer. `psql` tells that only in words, libpq's or the server's, and only this file reads them.
//! The public type that carries them has no room for a kind, so [`UNPROVEN`] travels the same way, and must stay whole.

/// Why a listener was not asked: it wants a password, and may be any user's.
pub const UNPROVEN: &str = "something listens that Pacemaker does not know; a login there takes TLS and SCRAM";

/// In libpq's complaint that it has no password to give.
pub const NO_PASSWORD: &str = "fe_sendauth";

/// How the complaint begins when the agent's own time limit has passed.
pub(crate) const NO_ANSWER_WITHIN: &str = "no answer within";

/// How it begins when this node could not put the question, or not in time for a fair answer.
pub(crate) const THIS_NODE: &str = "this node";

/// How it begins in the second case.
pub(crate) const HAD_ONLY: &str = "this node had only";

/// The complaint when the question was still being prepared at the deadline.
pub(crate) const SLOW_FILES: &str = "this node's own files cannot be read in time";

/// Whether more time might have brought an answer.
pub(crate) fn is_late(complaint: &str) -> bool {
    SilenceKind::of(complaint) == SilenceKind::Timeout || complaint.starts_with(HAD_ONLY) || complaint == SLOW_FILES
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
pub(crate) fn is_unprotected(complaint: &str) -> bool {
    UNPROTECTED.into_iter().any(|words| complaint.contains(words))
}

/// The cause of a failed connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SilenceKind {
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
    /// The node that asks cannot resolve the host's name.
    NotResolved,
    /// A listener wants a password, and has not shown that it is the server.
    Unproven,
    /// Anything else, a message in another language included. It says nothing about whether a server runs.
    Other,
}

impl SilenceKind {
    /// Classifies the complaint about a connection.
    pub(crate) fn of(complaint: &str) -> Self {
        let says = |words: &str| complaint.contains(words);
        if complaint == UNPROVEN {
            Self::Unproven
        } else if complaint.starts_with(THIS_NODE) {
            Self::NotAsked
        } else if says("could not translate host name") {
            Self::NotResolved
        } else if RECOVERING.into_iter().any(says) {
            Self::Recovering
        } else if says(NO_PASSWORD) {
            Self::NoPassword
        } else if says("pg_hba.conf") {
            Self::NoHbaEntry
        } else if says("password") {
            Self::WrongPassword
        } else if says("authentication") {
            Self::NotAuthenticated
        } else if says("Connection refused") {
            Self::ConnectionRefused
        } else if says(NO_ANSWER_WITHIN) || says("timeout expired") || says("Connection timed out") {
            Self::Timeout
        } else {
            Self::Other
        }
    }

    /// Whether a server is alive, and has rejected the login.
    pub(crate) fn is_login_refused(self) -> bool {
        match self {
            Self::NoHbaEntry | Self::NoPassword | Self::WrongPassword | Self::NotAuthenticated => true,
            Self::ConnectionRefused
            | Self::Timeout
            | Self::Recovering
            | Self::NotAsked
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
            (r#"password authentication failed for user "r"; see pgbaton doctor"#, WrongPassword, true),
            (r#"Peer authentication failed for user "r""#, NotAuthenticated, true),
            ("Connection refused", ConnectionRefused, false),
            ("timeout expired", Timeout, false),
            ("no answer within 2 s", Timeout, false),
            (UNPROVEN, Unproven, false),
            ("the database system is starting up", Recovering, false),
            ("", Other, false),
        ] {
            let found = SilenceKind::of(complaint);
            assert_eq!((found, found.is_login_refused()), (kind, is_login_refused), "{complaint}");
        }
    }
}
