//! Does this monitor answer "degraded", and does it withdraw an earlier such answer?
//!
//! | the monitor finds | it |
//! |---|---|
//! | no reason, or not the one that was reported | withdraws what was reported |
//! | a reason for the first time | answers as usual: it may be transient |
//! | the same reason again, and is a plain monitor | answers as usual |
//! | the same, is deep, and a plain one withdrew its answer | answers as usual once: Pacemaker only sees changes |
//! | the same again, and is the deep one | answers "degraded" |

/// What the monitors remember.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Memory {
    /// The reason that the last monitor found.
    pub seen: Option<String>,
    /// The reason that was reported to Pacemaker.
    pub reported: Option<String>,
    /// A plain monitor has withdrawn the report, and the deep monitor has not answered since.
    pub withdrawn: bool,
}

/// What this monitor does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// An earlier answer is to be removed from the failed actions, if there was one.
    pub withdraws: bool,
    /// The reason to answer with.
    pub reports: Option<String>,
    /// For the next monitor.
    pub memory: Memory,
}

/// The step of a monitor that finds this reason, and is `deep` or plain.
#[must_use]
pub fn step(before: &Memory, reason: Option<String>, deep: bool) -> Step {
    let withdraws = reason.is_none() || before.reported.is_some() && before.reported != reason;
    let reports = reason.clone().filter(|_| before.seen == reason && deep && !before.withdrawn);
    let reported = reports.clone().or(before.reported.clone().filter(|_| !withdraws));
    let withdrawn = !deep && (before.withdrawn || withdraws && before.reported.is_some());
    Step { withdraws, reports, memory: Memory { seen: reason, reported, withdrawn } }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_monitor_after_monitor() {
        let (plain, deep) = (false, true);
        let monitors = [
            (deep, Some("paused"), false, None),
            (plain, Some("paused"), false, None),
            (deep, Some("paused"), false, Some("paused")),
            (deep, Some("paused"), false, Some("paused")),
            (plain, Some("alone"), true, None),
            (deep, Some("alone"), false, None),
            (deep, Some("alone"), false, Some("alone")),
            (deep, None, true, None),
            (plain, Some("alone"), false, None),
            (deep, Some("alone"), false, Some("alone")),
        ];
        let mut memory = Memory::default();
        for (number, (depth, reason, withdraws, reports)) in monitors.into_iter().enumerate() {
            let step = step(&memory, reason.map(str::to_owned), depth);
            assert_eq!((step.withdraws, step.reports.as_deref()), (withdraws, reports), "monitor {number}");
            memory = step.memory;
        }
    }
}
