//! The debug log: what turns it on, and the lines for work that takes time.
//!
//! No parameter turns it on, because Pacemaker may restart a resource whose parameters have changed.

use std::fmt::Display;
use std::path::Path;
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use super::clock::Deadline;

/// While it exists, the agent and its workers on this node write the debug log. It outlasts a reboot, so that the first
/// start after a fencing is logged too.
const FILE: &str = "/etc/pgbaton.debug";

/// A worker may run for hours, so it looks for the file again after this time.
const BETWEEN_LOOKS: Duration = Duration::from_secs(1);

/// Asks for the debug log of one process, and of the workers that it starts.
pub(super) const VARIABLE: &str = "PGBATON_DEBUG";

/// How other agents are asked: by Pacemaker's own debug log or `crm_resource -V`, and by `crm resource trace`.
const OF_PACEMAKER: [&str; 2] = ["HA_debug", "OCF_RESKEY_trace_ra"];

/// Set by `crm_resource -VV` and `pcs resource debug-start --full`, whose caller reads standard error.
const TRACE: &str = "OCF_TRACE_RA";

/// The words of `ocf_is_true` in resource-agents.
fn is_set(variable: &str) -> bool {
    let value = std::env::var(variable).unwrap_or_default();
    ["1", "yes", "true", "on"].iter().any(|word| value.eq_ignore_ascii_case(word))
}

/// There is one logger in a process, so its level belongs to the process too.
static ASKED: OnceLock<bool> = OnceLock::new();

/// For `--debug`. It must come before the log is started.
pub fn ask_for_debug_log() {
    let _ = ASKED.set(true);
}

/// Whether this process was asked for the debug log, by `--debug` or a variable.
pub(super) fn is_asked_for() -> bool {
    *ASKED.get_or_init(|| is_set(VARIABLE) || is_traced() || OF_PACEMAKER.into_iter().any(is_set))
}

pub(super) fn is_traced() -> bool {
    is_set(TRACE)
}

/// Whether the agent or a worker writes the debug log now.
pub(super) fn is_on() -> bool {
    static LAST_LOOK: Mutex<Option<(Deadline, bool)>> = Mutex::new(None);
    if is_asked_for() {
        return true;
    }
    let mut last = LAST_LOOK.lock().unwrap_or_else(PoisonError::into_inner);
    match *last {
        Some((valid_until, exists)) if !valid_until.has_passed() => exists,
        _ => {
            let exists = Path::new(FILE).exists();
            *last = Some((Deadline::after(BETWEEN_LOOKS), exists));
            exists
        }
    }
}

/// A program or a query that has begun. It is empty while the debug log is off.
#[derive(Clone, Debug)]
pub struct Timing(Option<(String, Instant)>);

impl Timing {
    /// `describe` is called only if the debug log is on.
    pub fn begin(describe: impl FnOnce() -> String) -> Timing {
        Timing(log::log_enabled!(log::Level::Debug).then(|| (describe(), Instant::now())))
    }

    /// Logs the work with its duration and result.
    pub fn end<T: Display>(&self, result: impl FnOnce() -> T) {
        if let Some((work, begin)) = &self.0 {
            // The result comes first, because a long line is cut.
            log::debug!("{:.1} ms, {}: {work}", begin.elapsed().as_secs_f64() * 1000.0, result());
        }
    }
}
