//! `pgbaton status`: what it says during a round, and where its first command leads.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::record::Status;
use crate::campaign::Clock;
use crate::harness::Lab;
use crate::harness::lab::is_reachable;

const BETWEEN_LOOKS: Duration = Duration::from_secs(2);
const STATUS_LIMIT: Duration = Duration::from_secs(20);
/// How long the advice may take to lead to a healthy cluster. The agent waits a minute for a standby that has failed often.
const LIMIT: Duration = Duration::from_secs(200);
/// The commands that would ask.
const ASKING: [&str; 7] = ["resume", "node", "reinit", "restart", "reload", "switchover", "settings"];

/// The exit code and the object of the next node that can be reached.
fn status(lab: &Lab, turn: usize) -> Option<(String, i32, Value)> {
    let nodes: Vec<_> = lab.nodes().into_iter().filter(|node| is_reachable(node)).collect();
    let node = nodes.get(turn % nodes.len().max(1))?;
    let output = lab.try_run(node, &["pgbaton", "--json", "status"], STATUS_LIMIT).ok()?;
    Some((node.clone(), output.code, serde_json::from_str(&output.stdout).ok()?))
}

pub(super) fn watch(lab: &Lab, clock: Clock, has_ended: &AtomicBool) -> Vec<Status> {
    let mut seen = Vec::new();
    for turn in (0..).take_while(|_| !has_ended.load(Ordering::Relaxed)) {
        let asked = clock.now();
        if let Some((node, code, object)) = status(lab, turn) {
            let text = |name: &str| object[name].as_str().map(str::to_owned);
            let (summary, primary) = (text("summary").unwrap_or_default(), text("primary"));
            seen.push(Status { node, asked, answered: clock.now(), code, summary, primary });
        }
        thread::sleep(BETWEEN_LOOKS);
    }
    seen
}

/// Runs the first command of `status` until that finds nothing. Returns those commands, and the first issue if the time
/// has run out.
pub(super) fn follow(lab: &Lab, delay: Duration) -> (Vec<String>, Option<String>) {
    let (end, mut followed, mut last) = (Instant::now() + LIMIT + 3 * delay, Vec::new(), "no node answers".to_owned());
    for turn in (0..).take_while(|_| Instant::now() < end) {
        match status(lab, turn) {
            Some((_, 0, _)) => return (followed, None),
            Some((node, _, object)) => {
                let issue = &object["issues"][0];
                last = format!("on {node}: {issue}");
                // The nodes have no manual pages.
                if let Some(command) = issue["command"].as_str().filter(|command| !command.starts_with("man ")) {
                    let node = issue["run_on"].as_str().unwrap_or(&node);
                    let asks = ASKING.iter().any(|verb| command.starts_with(&format!("pgbaton {verb}")));
                    let line = format!("{command}{}", if asks { " --yes" } else { "" });
                    let code = lab.type_in(node, &line).map_or(-1, |output| output.code);
                    followed.push(format!("{node}: {line} ({code})"));
                }
            }
            None => {}
        }
        thread::sleep(BETWEEN_LOOKS);
    }
    (followed, Some(last))
}
