//! What a node has reported of its own WAL, in the reason of a failed start or of a clone that fails.
//!
//! All releases exchange that as words in the reason, so the words never change. Only this file reads them; decisions
//! take [`ReportedWal`].
//!
//! | the reason | the WAL |
//! |---|---|
//! | says anywhere that the instance has diverged | has diverged |
//! | advises `--discard`, "since it has no commit of its own" | is all on the primary |
//! | any other | is not reported |

use super::standing::HAS_DIVERGED;

const HAS_NO_OWN_COMMITS: &str = "it has no commit of its own";

/// How an instance's WAL relates to the primary's, by its node's report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReportedWal {
    Diverged,
    AllOnPrimary,
    Unreported,
}

impl ReportedWal {
    /// A reason also quotes paths and other programs, so the harmless case counts only as part of the advice.
    pub(crate) fn parse(reason: &str) -> ReportedWal {
        let mut after_advice = reason.split("--discard").skip(1).map(|rest| rest.trim_start_matches(['\'', ',', ' ']));
        if reason.contains(HAS_DIVERGED) {
            ReportedWal::Diverged
        } else if after_advice.any(|rest| rest.starts_with(&format!("since {HAS_NO_OWN_COMMITS}"))) {
            ReportedWal::AllOnPrimary
        } else {
            ReportedWal::Unreported
        }
    }

    /// The advice to give up this node's old data, from which [`ReportedWal::parse`] reads this value.
    pub(crate) fn advice_to_discard(self, node: &str) -> String {
        let advice = format!("give up the old data with 'pgbaton reinit {node} --discard'");
        match self {
            ReportedWal::Diverged => format!("{advice}, although {HAS_DIVERGED}"),
            ReportedWal::AllOnPrimary => format!("{advice}, since {HAS_NO_OWN_COMMITS}"),
            ReportedWal::Unreported => advice,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_released_texts_are_written_and_read() {
        let advice = "give up the old data with 'pgbaton reinit srv2 --discard'";
        for (wal, ending) in [
            (ReportedWal::Unreported, ""),
            (ReportedWal::AllOnPrimary, ", since it has no commit of its own"),
            (ReportedWal::Diverged, ", although it has diverged"),
        ] {
            assert_eq!(wal.advice_to_discard("srv2"), format!("{advice}{ending}"));
            assert_eq!(ReportedWal::parse(&format!("no space; or {advice}{ending}")), wal);
        }
    }

    #[test]
    fn quoted_words_promise_nothing() {
        let reason = "clone_command failed: since it has no commit of its own; or run 'pgbaton reinit srv2 --discard'";
        assert_eq!(ReportedWal::parse(reason), ReportedWal::Unreported);
    }
}
