//! What state is a server in whose postmaster is alive, but that gives the agent no answer?
//!
//! The first row that fits decides:
//!
//! | the attempt to ask it | `postmaster.pid` says | the server |
//! |---|---|---|
//! | is told "not now", finds nothing listening, or breaks | stopping | is stopping |
//! | is told "not now" | anything else | is starting |
//! | finds nothing listening | no known status | is starting |
//! | is refused the login | anything | works but is restricted; on a read-only volume, is failing |
//! | gets an error that means it cannot work | anything | is failing |
//! | finds nothing listening, breaks, or times out | anything | is silent |

use crate::types::PostmasterStatus;

/// How the attempt to ask the server failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Attempt {
    /// The server said that it is starting or stopping.
    NotNow,
    /// The server refused the login.
    Refused {
        /// The volume of the data directory is read-only, which may be the real cause.
        is_read_only: bool,
    },
    /// The server answered with an error that means it cannot work.
    Failing,
    /// Nothing listens, or another instance does.
    NotListening,
    /// The connection broke.
    Broken,
    /// There was no answer in time.
    Timeout,
}

/// What the failed attempt says about the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Diagnosis {
    /// It is starting.
    Starting,
    /// It is shutting down.
    Stopping,
    /// It works, but refuses the agent's login.
    Restricted,
    /// It cannot work, unless the trouble is limited to one database.
    Failing,
    /// It does not answer, and nothing explains that.
    Silent,
}

/// Combines the failure with the status line of `postmaster.pid`.
#[must_use]
pub fn diagnose(attempt: Attempt, status: PostmasterStatus) -> Diagnosis {
    match attempt {
        Attempt::NotNow | Attempt::NotListening | Attempt::Broken if status == PostmasterStatus::Stopping => {
            Diagnosis::Stopping
        }
        Attempt::NotNow => Diagnosis::Starting,
        Attempt::NotListening if status == PostmasterStatus::Unknown => Diagnosis::Starting,
        Attempt::Refused { is_read_only: false } => Diagnosis::Restricted,
        Attempt::Refused { is_read_only: true } | Attempt::Failing => Diagnosis::Failing,
        Attempt::NotListening | Attempt::Broken | Attempt::Timeout => Diagnosis::Silent,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Diagnosis::{Failing, Restricted, Silent, Starting, Stopping};

    #[test]
    fn each_row_of_the_table() {
        let statuses = [PostmasterStatus::Ready, PostmasterStatus::Stopping, PostmasterStatus::Unknown];
        for (attempt, expected) in [
            (Attempt::NotNow, [Starting, Stopping, Starting]),
            (Attempt::Refused { is_read_only: false }, [Restricted; 3]),
            (Attempt::Refused { is_read_only: true }, [Failing; 3]),
            (Attempt::Failing, [Failing; 3]),
            (Attempt::NotListening, [Silent, Stopping, Starting]),
            (Attempt::Broken, [Silent, Stopping, Silent]),
            (Attempt::Timeout, [Silent; 3]),
        ] {
            assert_eq!(statuses.map(|status| diagnose(attempt, status)), expected, "{attempt:?}");
        }
    }
}
