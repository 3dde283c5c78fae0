//! An administrator who knows only what `status` prints, and which machines are gone.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::error::{Result, unexpected};
use crate::harness::Lab;
use crate::harness::advice::acts;
use crate::plan::VIP;

const LIMIT: Duration = Duration::from_secs(180);
/// How long a finding stands before an administrator takes its last resort.
const PATIENCE: Duration = Duration::from_secs(10);
/// How long advice may stand after its command was typed.
const EFFECT: Duration = Duration::from_secs(30);
/// Commits must succeed for so long, since a server may outlive its fault until the next monitor.
const STEADY: Duration = Duration::from_secs(12);
/// The commands of pgbaton that would ask.
const ASKING: [&str; 9] =
    ["settings", "upgrade", "accept-loss", "resume", "node", "reinit", "restart", "reload", "switchover"];

/// A command that `status` has printed for a cause.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Advice {
    cause: String,
    command: String,
    node: String,
    /// `status` says what to do if this command does not help.
    has_last_resort: bool,
}

/// Returns the commands that were typed, with `status` read on `here`. Advice that outlasts its own command, and names
/// nothing else to try, is an error.
pub(in crate::scenario) fn lead_out(lab: &Lab, here: &str, gone: &[&str]) -> Result<Vec<String>> {
    let (end, mut typed, mut since) = (Instant::now() + LIMIT, Vec::<String>::new(), BTreeMap::new());
    let (mut status, mut last_failure) = (Value::Null, Instant::now());
    let mut taken = BTreeMap::<Advice, Instant>::new();
    while Instant::now() < end {
        std::thread::sleep(Duration::from_secs(1));
        if commits(lab, here) {
            if last_failure.elapsed() >= STEADY {
                lab.remark(format!("typed: {}", typed.join("; ")));
                return Ok(typed);
            }
            continue;
        }
        status = lab.json(here, "status").unwrap_or_default();
        let given = advice(&status, (here, gone), &mut since);
        let is_in_vain = |it: &&Advice| !it.has_last_resort && taken.get(it).is_some_and(|at| at.elapsed() >= EFFECT);
        if let Some(advice) = given.iter().find(is_in_vain) {
            return unexpected(format!(
                "{advice:?} has had no effect; typed {typed:?}; status has {}",
                status["issues"]
            ));
        }
        if let Some(advice) = given.into_iter().find(|it| !taken.contains_key(it)) {
            let asks = ASKING.iter().any(|verb| advice.command.starts_with(&format!("pgbaton {verb}")));
            lab.type_in(&advice.node, &format!("{}{}", advice.command, if asks { " --yes" } else { "" }))?;
            typed.push(advice.command.clone());
            taken.insert(advice, Instant::now());
            std::thread::sleep(Duration::from_secs(2));
        }
        last_failure = Instant::now();
    }
    unexpected(format!("no commit after {typed:?}; status has {}", status["issues"]))
}

/// What can be typed and does something, in the order of `status`. `since` has when each last resort was first seen.
fn advice(status: &Value, (here, gone): (&str, &[&str]), since: &mut BTreeMap<String, Instant>) -> Vec<Advice> {
    let mut advice = Vec::new();
    for issue in status["issues"].as_array().into_iter().flatten() {
        let (node, resort) = (issue["run_on"].as_str().unwrap_or(here), issue["last_resort"]["command"].as_str());
        // Counts and times change while the cause stays.
        let cause = issue["message"].as_str().unwrap_or_default().replace(|it: char| it.is_ascii_digit(), "");
        let mut add = |command: &str, node: &str, has_last_resort| {
            let cause = cause.clone();
            advice.push(Advice { cause, command: command.to_owned(), node: node.to_owned(), has_last_resort });
        };
        let is_useful = |command: &&str| !gone.contains(&node) && acts(command);
        if let Some(command) = issue["command"].as_str().filter(is_useful) {
            add(command, node, resort.is_some());
        }
        let has_stood = |it: &&str| since.entry((*it).to_owned()).or_insert_with(Instant::now).elapsed() >= PATIENCE;
        if let Some(resort) = resort.filter(has_stood) {
            add(resort, issue["last_resort"]["run_on"].as_str().unwrap_or(here), false);
        }
    }
    advice
}

pub(super) fn commits(lab: &Lab, from: &str) -> bool {
    let insert = format!(
        "PGCONNECT_TIMEOUT=2 timeout 4 psql -Xqh {VIP} -U client postgres -c 'insert into lab.rows values (0, 0)'"
    );
    lab.type_in(from, &insert).is_ok_and(|output| output.code == 0)
}
