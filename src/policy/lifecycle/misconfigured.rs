//! Is a server that was just started stopped again because of its settings?
//!
//! | its settings | the cluster | the server |
//! |---|---|---|
//! | are usable | is not asked | runs |
//! | are not | had a primary and has none now | is left running, with a warning |
//! | are not | has a primary, never had one, or does not answer | is stopped |
//! | are not | is not the caller | is stopped |
//!
//! A setting that only keeps a node from following is no reason to do without its data while there is no primary.

/// What becomes of the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Nothing is wrong with it.
    Usable,
    /// It is misconfigured, but its data may be needed.
    LeaveRunning,
    /// It is stopped, and the start fails.
    Stop,
}

/// Decides, asking only as far as needed. A question that the cluster does not answer counts as a no.
#[must_use]
pub fn verdict(
    has_complaints: bool,
    in_cluster: bool,
    had_primary: impl FnOnce() -> bool,
    has_none_now: impl FnOnce() -> bool,
) -> Verdict {
    if !has_complaints {
        Verdict::Usable
    } else if in_cluster && had_primary() && has_none_now() {
        Verdict::LeaveRunning
    } else {
        Verdict::Stop
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `None` is a question that must not be asked.
    #[test]
    fn each_row_of_the_table() {
        for (has_complaints, in_cluster, had, has_none, expected) in [
            (false, true, None, None, Verdict::Usable),
            (true, true, Some(true), Some(true), Verdict::LeaveRunning),
            (true, true, Some(true), Some(false), Verdict::Stop),
            (true, true, Some(false), None, Verdict::Stop),
            (true, false, None, None, Verdict::Stop),
        ] {
            assert_eq!(verdict(has_complaints, in_cluster, || had.unwrap(), || has_none.unwrap()), expected);
        }
    }
}
