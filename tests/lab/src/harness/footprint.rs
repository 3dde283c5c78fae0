//! What the agent has cost without failing an action: restarts of a server, sessions left behind, and lines in the log.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::Lab;
use super::lab::is_reachable;
use crate::error::{Error, Result, unexpected};
use crate::paths;
use crate::wait::{self, Seen};

/// How often the agent may log the same line between two of Pacemaker's actions on that node, or administrators' commands.
/// A warning that comes and goes is logged twice, and a notification may have logged it before.
const SAME_LINE: usize = 3;
/// The same for the attribute daemon's notice about one of the agent's attributes. Their values follow the cluster's load.
const SAME_ATTRIBUTE: usize = 20;
/// The worker that wakes clients, and one that archives, may still be at work.
const SESSIONS_LIMIT: Duration = Duration::from_secs(45);

const LAUNCH: &str = "starting the server a";
/// After these words the agent starts a server for a reason that the scenario can see.
const REASONS: [&str; 2] = ["this instance cannot follow", " on request"];

/// An action or a session of the agent's that is older than any monitor, or a login that hangs and so has no name yet.
const SESSIONS: &str = r#"ps -eo etimes=,args= | awk '$1 > 5 && /postgres: .* (startup|authentication)( waiting)?$/ \
        && !/postgres: ([^ ]+: )?startup/'
    ps -eo etimes=,stat=,comm=,args= | awk '$1 > 5 && ($3 == "pgbaton" || $3 == "postgresql") && ($2 ~ /^Z.*l/ || / ocf /)'
    cd /; runuser -u postgres -- env PGCONNECT_TIMEOUT=3 psql -XAtc "select pid, backend_type, state, left(query, 80)
        from pg_stat_activity where application_name = 'pgbaton' and backend_start < now() - interval '5 s'
        and backend_start > now() - interval '1 h'" 2>/tmp/sessions.err || grep 'too many' /tmp/sessions.err; true"#;

/// What one node's syslog shows.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Logged {
    /// For each start of a server that neither Pacemaker, a rejoin nor a command has asked for, the lines before it.
    pub(crate) restarts: Vec<String>,
    /// Each line that has come too often, with its count.
    pub(crate) repeats: Vec<String>,
}

impl Lab {
    /// The scenario gives the agent a reason to restart that node's server once.
    pub(crate) fn expect_restart(&self, node: &str) {
        *self.notes().expected.restarts.entry(node.to_owned()).or_default() += 1;
    }

    /// The same for each node, where the scenario cannot tell which of them will need it.
    pub(crate) fn expect_restart_of_any(&self) {
        self.nodes().iter().for_each(|node| self.expect_restart(node));
    }

    /// Since [`Lab::skip_earlier_incidents`].
    pub(crate) fn footprint_in_log(&self, node: &str) -> Logged {
        let start = self.notes().expected.start_of(&paths::log(node, "syslog"));
        // A machine that has never booted has no log.
        read(node, &self.syslog(node).unwrap_or_default(), usize::try_from(start).unwrap_or_default())
    }

    /// What is still there after a while.
    pub(crate) fn sessions_left_behind(&self) -> Result<Vec<String>> {
        let mut left = Vec::new();
        let waited = wait::until("end of the agent's sessions", SESSIONS_LIMIT, || {
            left.clear();
            for node in self.nodes().iter().filter(|node| is_reachable(node)) {
                left.extend(self.run(node, &["bash", "-c", SESSIONS])?.lines().map(|line| format!("{node}: {line}")));
            }
            Ok(if left.is_empty() { Seen::Yes(()) } else { Seen::NotYet(left.join("; ")) })
        });
        if left.is_empty() { waited.map(|()| left) } else { Ok(left) }
    }

    pub(super) fn assert_no_session_is_left(&self) -> Result<()> {
        match &self.sessions_left_behind()?[..] {
            [] => Ok(()),
            left => unexpected(format!("the agent has left sessions behind:\n        {}", left.join("\n        "))),
        }
    }

    pub(super) fn assert_only_expected_restarts_and_lines(&self) -> Result<()> {
        let mut found = Vec::new();
        for node in self.nodes() {
            let Logged { restarts, repeats } = self.footprint_in_log(&node);
            let allowed = self.notes().expected.restarts.get(&node).copied().unwrap_or(0);
            if restarts.len() > allowed {
                found.push(format!(
                    "{node} was restarted {} times, and the scenario explains {allowed}",
                    restarts.len()
                ));
                found.extend(restarts);
            }
            found.extend(repeats.iter().map(|line| format!("{node} has logged {line}")));
        }
        if found.is_empty() { Ok(()) } else { Err(Error::Unexpected(found.join("\n        "))) }
    }
}

/// Counts from the byte `start` on. What is before it may have asked for a server that starts later.
fn read(node: &str, log: &str, start: usize) -> Logged {
    let (mut found, mut position) = (Logged::default(), 0);
    let (mut may_start, mut counts) = (BTreeSet::new(), BTreeMap::<String, (usize, usize)>::new());
    let mut last_words = ["", ""];
    for line in log.split_inclusive('\n') {
        let counts_now = position >= start;
        position += line.len();
        if let Some((operation, resource)) = order_of_pacemaker(line) {
            if matches!(operation, "start" | "demote") {
                may_start.insert(resource);
            }
            if operation != "monitor" {
                found.repeats.extend(too_often(std::mem::take(&mut counts)));
            }
        } else if is_begin_of_command(line) {
            found.repeats.extend(too_often(std::mem::take(&mut counts)));
        } else if let Some((resource, message)) = message_of_agent(line) {
            let is_asked_to_restart = message.contains("obeying the request") && message.contains(" restart");
            if is_asked_to_restart || REASONS.iter().any(|reason| message.contains(reason)) {
                may_start.insert(resource);
            } else if message.contains(LAUNCH) && !may_start.remove(resource) && counts_now {
                found.restarts.push(last_words.join(" | "));
            }
            last_words = [last_words[1], message];
            if counts_now {
                counts.entry(format!("{resource}: {}", what_it_says(message))).or_insert((0, SAME_LINE)).0 += 1;
            }
        } else if let Some(attribute) = attribute_of_agent(node, line).filter(|_| counts_now) {
            counts.entry(format!("Setting {attribute}")).or_insert((0, SAME_ATTRIBUTE)).0 += 1;
        }
    }
    found.repeats.extend(too_often(counts));
    found
}

/// A warning with other figures is the same warning. Another score is news: standbys that catch up overtake each other.
fn what_it_says(message: &str) -> String {
    if message.starts_with("promotion score of ") { message.to_owned() } else { without_figures(message) }
}

fn too_often(counts: BTreeMap<String, (usize, usize)>) -> impl Iterator<Item = String> {
    let counts = counts.into_iter().filter(|(_, (count, limit))| count > limit);
    counts.map(|(line, (count, _))| format!("{count} times: {line}"))
}

/// The operation and its resource.
fn order_of_pacemaker(line: &str) -> Option<(&str, &str)> {
    let (operation, rest) = line.split_once("Requesting local execution of ")?.1.split_once(" operation for ")?;
    Some((operation, rest.split_whitespace().next()?))
}

/// On any node: `reinit`, for one, makes several nodes log although Pacemaker runs no action.
fn is_begin_of_command(line: &str) -> bool {
    line.contains("notice: Setting pgbaton_turn[") && line.contains(" -> holds;")
}

/// The resource and the message, unless that is of the debug log.
fn message_of_agent(line: &str) -> Option<(&str, &str)> {
    let (resource, rest) = line.split_once(" pgbaton(")?.1.split_once(")[")?;
    (!line.starts_with("<31>")).then_some((resource, rest.split_once("]: ")?.1.trim_end()))
}

/// Every node logs all changes, so only those of its own attributes count.
fn attribute_of_agent<'a>(node: &str, line: &'a str) -> Option<&'a str> {
    let (attribute, _) = line.split_once("notice: Setting ")?.1.split_once(&format!("[{node}]"))?;
    // A heartbeat has to change in each monitor, for as long as its node's trouble lasts.
    let is_heartbeat = attribute.ends_with("-blind") || attribute.ends_with("-not-streaming");
    // Each of an administrator's commands takes this one, and gives it back.
    let is_lock = attribute == "pgbaton_turn";
    (attribute.starts_with("pgbaton") && !is_heartbeat && !is_lock).then_some(attribute)
}

/// A line is the same although its process ID or its duration differs.
fn without_figures(message: &str) -> String {
    let is_position = |word: &str| word.split_once('/').is_some_and(|(high, _)| u32::from_str_radix(high, 16).is_ok());
    let is_figure =
        |word: &str| is_position(word) || word.trim_start_matches('(').starts_with(|c: char| c.is_ascii_digit());
    message.split(' ').map(|word| if is_figure(word) { "#" } else { word }).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEMOTE: &str = "<29>Jan  5 03:32:26 pacemaker-controld[85]:  notice: Requesting local execution of demote operation for pgsql on srv1 \n";
    const START: &str = "starting the server as a standby; its output goes to a file";

    fn agent(message: &str) -> String {
        format!("<29>Jan  5 03:32:27 pgbaton(pgsql)[879]: {message}\n")
    }

    #[test]
    fn an_order_explains_one_start() {
        let log = [DEMOTE, DEMOTE, &agent(START), &agent("it has stalled"), &agent(START)].concat();
        assert_eq!(read("srv1", &log, 0).restarts, [format!("{START} | it has stalled")]);
        assert_eq!(read("srv1", &log, 2 * DEMOTE.len()).restarts.len(), 1);
        assert!(read("srv1", &log, log.len()).restarts.is_empty());
        assert!(
            read("srv1", &[agent("this instance cannot follow srv2"), agent(START)].concat(), 0).restarts.is_empty()
        );
    }

    #[test]
    fn a_line_may_come_three_times_between_two_actions() {
        let thrice: String = (1..=3).map(|seconds| agent(&format!("srv2 is silent for {seconds} s"))).collect();
        assert_eq!(read("srv1", &[&thrice, DEMOTE, &thrice].concat(), 0), Logged::default());
        let command =
            "<29>Jan  5 03:32:25 pacemaker-attrd[83]:  notice: Setting pgbaton_turn[srv2]: asks;1 -> holds;2\n";
        assert_eq!(read("srv1", &[&thrice, command, &thrice].concat(), 0), Logged::default());
        assert_eq!(read("srv1", &thrice.repeat(2), 0).repeats, ["6 times: pgsql: srv2 is silent for # s"]);
        let notice = "<29>Jan  5 03:32:25 pacemaker-attrd[83]:  notice: Setting pgbaton-pgsql-lag[srv1]: 1 -> 2\n";
        assert_eq!(read("srv1", &notice.repeat(21), 0).repeats, ["21 times: Setting pgbaton-pgsql-lag"]);
    }

    #[test]
    fn a_score_is_repeated_only_if_it_is_the_same() {
        let ranks = [1000, 990, 980, 970].map(|score| agent(&format!("promotion score of srv2: {score}"))).concat();
        assert_eq!(read("srv1", &ranks, 0), Logged::default());
        assert_eq!(read("srv1", &ranks.repeat(4), 0).repeats[0], "4 times: pgsql: promotion score of srv2: 1000");
    }
}
