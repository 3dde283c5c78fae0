//! Untrue: a command that exits with 0 has not done what it says, or one that exits with 107 has changed something. Under
//! the agent's `sync`, commands also must not leave commits with one copy while a standby streams.
//!
//! A command is judged by the pictures before and after it. Once a fault has begun, or while another command acts, those
//! prove nothing; then only a value that no other command sets is held against a refusal.

use super::case::Case;
use crate::campaign::commands::record::{Command, Picture, REFUSED, Server, Typed};
use crate::campaign::record::{Finding, Verdict};

pub(super) fn findings(case: &Case<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for typed in &case.round.session.typed {
        let mut enter = |verdict, what: Option<String>| {
            let (line, node, code) = (typed.command.line(), &typed.node, typed.code.unwrap_or(-1));
            findings.extend(
                what.map(|what| case.finding(verdict, format!("`{line}` on {node} ended with {code}, but {what}"))),
            );
        };
        let is_alone = is_undisturbed(case, typed);
        match typed.code {
            Some(0) if is_alone => enter(Verdict::Untrue, undone(typed)),
            Some(REFUSED) if is_alone => enter(Verdict::Untrue, change(&typed.before, &typed.after)),
            Some(REFUSED) => enter(Verdict::Untrue, has_its_value(typed).then(|| "its value is in effect".to_owned())),
            // It says so if a slow address has outlasted the pause of PgBouncer, and has to be done all the same.
            Some(1) if is_alone && has_outlasted_pause(case, typed) => enter(Verdict::Untrue, undone(typed)),
            Some(_) if case.round.strikes.is_empty() && is_alone => {
                enter(
                    Verdict::Untrue,
                    Some(format!("nothing disturbed it: {}", typed.said.lines().last().unwrap_or(""))),
                );
            }
            None => enter(Verdict::Untrue, Some("it did not end".to_owned())),
            Some(_) => {}
        }
        if is_alone && case.campaign.profile.has_sync() {
            enter(
                Verdict::OneCopy,
                has_one_copy(typed).then(|| "no standby confirms commits, though one streams".to_owned()),
            );
        }
    }
    findings
}

fn has_outlasted_pause(case: &Case<'_>, typed: &Typed) -> bool {
    case.delay_of_address() > 0 && typed.said.contains("raise pgbouncer_timeout")
}

fn is_undisturbed(case: &Case<'_>, typed: &Typed) -> bool {
    let interferes = |other: &Typed| {
        let overlaps = other.began < typed.ended && typed.began < other.ended;
        overlaps && other.code != Some(REFUSED) && other.administrator != typed.administrator
    };
    case.round.strikes.iter().all(|strike| strike.began > typed.ended)
        && !case.round.session.typed.iter().any(interferes)
}

fn has_its_value(Typed { command, before, after, .. }: &Typed) -> bool {
    let has = |picture: &Picture| picture.servers.values().any(|server| shows_value(command, server));
    has(after) && !has(before)
}

fn shows_value(command: &Command, server: &Server) -> bool {
    match command {
        Command::Settings(size) => server.work_mem == *size,
        Command::Hba(role) => server.roles.contains(role),
        _ => false,
    }
}

fn has_one_copy(Typed { before, after, .. }: &Typed) -> bool {
    let had_more = before.primary().is_some_and(|(_, primary)| !primary.confirming.is_empty());
    had_more
        && after.primary().is_some_and(|(_, primary)| primary.confirming.is_empty() && !primary.streaming.is_empty())
}

/// What a refused command must have left alone. The agents reload their servers for reasons of their own.
fn change(before: &Picture, after: &Picture) -> Option<String> {
    let lasting = |picture: &Picture| {
        let mut picture = picture.clone();
        for server in picture.servers.values_mut() {
            *server = Server { reloaded: String::new(), streaming: [].into(), confirming: [].into(), ..server.clone() };
        }
        picture
    };
    let (before, after) = (lasting(before), lasting(after));
    (before != after).then(|| format!("{before:?} has become {after:?}"))
}

/// What a command that has succeeded still owes.
fn undone(typed @ Typed { command, before, after, .. }: &Typed) -> Option<String> {
    let Some(primary) = after.primary_node() else { return Some("no server takes writes".to_owned()) };
    let has_moved = before.primary_node() != Some(primary);
    let is_back = |node: &str| node == primary || after.streams(node);
    let on_all = |is_so: &dyn Fn(&str, &Server) -> bool| {
        before.servers.keys().all(|node| after.servers.get(node).is_some_and(|server| is_so(node, server)))
    };
    let is_restarted = |node: &str| {
        after
            .servers
            .get(node)
            .is_some_and(|now| before.servers.get(node).is_none_or(|then| then.started != now.started))
    };
    let (is_done, what) = match command {
        Command::Switchover(to) => {
            (has_moved && to.as_deref().is_none_or(|to| to == primary), "the primary has not moved there")
        }
        Command::Drain(node) => {
            (!after.servers.contains_key(node) && after.standby_mode.contains(node), "the node serves")
        }
        Command::Return(node) => (is_back(node) && !after.standby_mode.contains(node), "the node is not back"),
        Command::Drill(node) => {
            (before.boots.get(node) != after.boots.get(node) && is_back(node), "the node was not reset, or is not back")
        }
        Command::Restart(Some(node)) => (is_restarted(node), "its server is the same"),
        Command::Restart(None) => (on_all(&|node, _| is_restarted(node)), "a server is the same"),
        Command::RestartInPlace(node) => {
            (is_restarted(node) && !has_moved, "its server is the same, or the primary has moved")
        }
        Command::Reinit(node) => {
            (before.kept.get(node) != after.kept.get(node) && is_back(node), "the node has no new copy that streams")
        }
        Command::Reload => {
            (on_all(&|node, now| before.servers[node].reloaded != now.reloaded), "a server has not reloaded")
        }
        Command::Settings(_) | Command::Hba(_) => (on_all(&|_, now| shows_value(command, now)), "a server lacks it"),
        Command::Pause => (after.is_paused, "nothing is paused"),
        Command::Resume => (!after.is_paused, "the pause lasts"),
    };
    if is_done { weakened(typed, primary) } else { Some(what.to_owned()) }
}

/// Only a drain may cost the cluster a standby.
fn weakened(Typed { command, before, after, .. }: &Typed, primary: &str) -> Option<String> {
    let (old, server) = before.primary()?;
    let mut serving = server.streaming.iter().map(String::as_str).chain([old]);
    let is_missing =
        |node: &&str| *node != primary && !after.streams(node) && *command != Command::Drain((*node).to_owned());
    serving.find(is_missing).map(|node| format!("{node} does not stream from {primary}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::fault::Kind;
    use crate::campaign::made_up::{MadeUp, picture, quiet};

    fn texts(case: MadeUp, verdict: Verdict) -> Vec<String> {
        case.findings_of(verdict).into_iter().map(|finding| finding.text).collect()
    }

    fn switchover(code: i32, after: Picture) -> MadeUp {
        quiet().typed(Command::Switchover(Some("db2".to_owned())), code, 0..3_000, after)
    }

    #[test]
    fn a_success_is_held_against_the_cluster() {
        assert_eq!(texts(switchover(0, picture("db2", &["db1", "db3"])), Verdict::Untrue), [""; 0]);
        let said = "`pgbaton switchover --to db2` on db1 ended with 0, but";
        let unmoved = switchover(0, picture("db1", &["db2", "db3"]));
        assert_eq!(texts(unmoved.clone(), Verdict::Untrue), [format!("{said} the primary has not moved there")]);
        assert_eq!(texts(unmoved.struck(Kind::KillAll), Verdict::Untrue), [""; 0]);
        assert_eq!(
            texts(switchover(0, picture("db2", &["db1"])), Verdict::Untrue),
            [format!("{said} db3 does not stream from db2")]
        );
    }

    #[test]
    fn a_refusal_changes_nothing() {
        assert_eq!(texts(switchover(REFUSED, picture("db1", &["db2", "db3"])), Verdict::Untrue), [""; 0]);
        assert_eq!(texts(switchover(REFUSED, picture("db2", &["db1", "db3"])), Verdict::Untrue).len(), 1);
    }

    #[test]
    fn a_command_must_not_leave_one_copy() {
        let mut after = picture("db2", &["db1", "db3"]);
        assert_eq!(texts(switchover(0, after.clone()).with_profile("sync=on"), Verdict::OneCopy), [""; 0]);
        after.servers.values_mut().for_each(|server| server.confirming.clear());
        assert_eq!(texts(switchover(0, after).with_profile("sync=on"), Verdict::OneCopy).len(), 1);
    }
}
