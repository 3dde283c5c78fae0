//! When things happened, from the logs that Pacemaker, PostgreSQL and the power switch write anyway.

use std::collections::HashMap;
use std::fs;
use std::time::{Duration, SystemTime};

use super::client::{Handover, Span};
use super::phases::{Action, Phase};
use crate::cluster::state::{ADDRESS, RESOURCE};
use crate::error::{Doing, Error, Result};
use crate::harness::Lab;
use crate::paths;
use crate::wait::{self, Seen};

const STREAMING_LIMIT: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_hours(24);

/// The actions of agents since a moment at which Pacemaker was idle. Recurring monitors are not logged.
pub(super) fn actions(lab: &Lab, since: SystemTime) -> Result<Vec<Action>> {
    let mut text = String::new();
    for node in lab.nodes() {
        let path = paths::log(&node, "pacemaker/pacemaker.log");
        text += &String::from_utf8_lossy(&fs::read(&path).doing(|| format!("read {}", path.display()))?);
    }
    Ok(parse_actions(&text, since, SystemTime::now()))
}

/// The executor logs the begin and the end of an action, but only the DC logs which notification it is.
fn parse_actions(log: &str, since: SystemTime, now: SystemTime) -> Vec<Action> {
    let lines = log.lines().filter_map(|line| {
        let mut words = line.split_whitespace().skip(2);
        let at = moment(words.next()?, now).filter(|at| *at >= since)?;
        Some((at, words.next()?, line.split_once(": ")?.1.split_whitespace().collect::<Vec<_>>()))
    });
    let mut lines: Vec<_> = lines.collect();
    lines.sort_by_key(|(at, ..)| *at);
    let notifications = lines.iter().filter_map(|(_, _, words)| match words[..] {
        ["Initiating", "notify", "operation", key, "on", node, ..]
        | ["Initiating", "notify", "operation", key, "locally", "on", node, ..] => Some((node, key)),
        _ => None,
    });
    let mut notifications: Vec<_> = notifications.collect();
    let (mut actions, mut running) = (Vec::new(), HashMap::new());
    for (at, node, words) in &lines {
        match words[..] {
            ["executing", "-", resource, action, call] => {
                let next = notifications.iter().position(|(to, _)| to == node && action == "action:notify");
                let key = match next {
                    Some(index) => notifications.remove(index).1.to_owned(),
                    None => {
                        format!("{}_{}_0", resource.trim_start_matches("rsc:"), action.trim_start_matches("action:"))
                    }
                };
                running.insert((*node, call.trim_start_matches("call_id:")), actions.len());
                actions.push(Action { phase: phase_of(&key), span: Span { begin: *at, end: now } });
            }
            [_, _, "(call", call, ..] => {
                if let Some(index) = running.remove(&(*node, call.trim_end_matches([',', ')']))) {
                    actions[index].span.end = *at;
                }
            }
            _ => {}
        }
    }
    actions
}

fn phase_of(key: &str) -> Phase {
    match key.split_once('_') {
        Some((RESOURCE, "pre_notify_demote_0")) => Phase::PreDemote,
        Some((RESOURCE, "demote_0")) => Phase::Demote,
        Some((RESOURCE, "post_notify_demote_0")) => Phase::PostDemote,
        Some((RESOURCE, "pre_notify_stop_0" | "post_notify_stop_0")) => Phase::StopNotifications,
        Some((RESOURCE, "pre_notify_promote_0")) => Phase::PrePromote,
        Some((RESOURCE, "promote_0")) => Phase::Promote,
        Some((RESOURCE, "post_notify_promote_0")) => Phase::PostPromote,
        Some((ADDRESS, "stop_0")) => Phase::AddressStop,
        Some((ADDRESS, "start_0")) => Phase::AddressStart,
        _ => Phase::OtherActions,
    }
}

/// Waits until all other nodes stream the new primary's timeline. Returns the milliseconds since the old one's last row.
pub(super) fn wait_until_all_stream(lab: &Lab, primary: &str, handover: &Handover) -> Result<f64> {
    let begin = handover.gap.begin;
    let mut end = begin;
    for node in lab.nodes().iter().filter(|node| *node != primary) {
        end = end.max(wait::until(&format!("streaming on {node}"), STREAMING_LIMIT, || {
            let log = lab.server_log(node)?;
            let since = streaming_since(&log, handover.timeline, SystemTime::now());
            Ok(since.map_or_else(|| Seen::NotYet(log.lines().next_back().unwrap_or_default().to_owned()), Seen::Yes))
        })?);
    }
    Span { begin, end }.ms()
}

fn streaming_since(log: &str, timeline: u32, now: SystemTime) -> Option<SystemTime> {
    let ending = format!(" on timeline {timeline}");
    let mut lines = log.lines().filter(|line| line.ends_with(&ending));
    let line = lines.find(|line| line.contains("started streaming WAL") || line.contains("restarted WAL streaming"))?;
    moment(line.split(' ').nth(1)?, now)
}

/// When the power switch fenced the node.
pub(super) fn fencing(node: &str, after: SystemTime) -> Result<SystemTime> {
    let path = paths::run().join("power-switch.log");
    let log = fs::read_to_string(&path).doing(|| format!("read {}", path.display()))?;
    let requests = log.lines().filter_map(|line| {
        let (stamp, order) = line.split_once(' ')?;
        let ours = order.starts_with("fence-") && order.split([' ', ':']).nth(1) == Some(node);
        let at = SystemTime::UNIX_EPOCH + Duration::try_from_secs_f64(stamp.parse().ok()?).ok()?;
        (ours && at >= after).then_some(at)
    });
    requests.min().ok_or_else(|| Error::Unexpected(format!("{node} was not fenced")))
}

/// The last moment up to `now` with the time of day `HH:MM:SS.mmm`. The nodes log in UTC.
fn moment(time: &str, now: SystemTime) -> Option<SystemTime> {
    let mut numbers = time.split([':', '.']).map(|number| number.parse::<u64>().ok());
    let of_day = [1, 60, 60, 1000].iter().try_fold(0, |sum, unit| Some(sum * unit + numbers.next()??))?;
    let seconds = now.duration_since(SystemTime::UNIX_EPOCH).ok()?.as_secs();
    let midnight = SystemTime::UNIX_EPOCH + Duration::from_secs(seconds - seconds % DAY.as_secs());
    let today = midnight + Duration::from_millis(of_day);
    Some(if today <= now { today } else { today - DAY })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> SystemTime {
        SystemTime::UNIX_EPOCH + DAY + Duration::from_millis(ms)
    }

    #[test]
    fn a_notification_is_named_by_the_log_of_the_dc() {
        let log = "\
Jan 02 00:00:00.001 a pacemaker-execd [6] (log_execute) \tinfo: executing - rsc:pgsql action:start call_id:2
Jan 02 00:00:00.010 a pacemaker-execd [6] (log_execute) \tinfo: executing - rsc:pgsql action:notify call_id:3
Jan 02 00:00:00.030 a pacemaker-execd [6] (log_finished) \tinfo: pgsql notify (call 3, PID 4) exited with status 0
Jan 02 00:00:00.010 b pacemaker-controld [7] (x) \tnotice: Initiating notify operation pgsql_pre_notify_demote_0 on a | action 5
Jan 02 00:00:00.020 b pacemaker-execd [6] (log_execute) \tinfo: executing - rsc:pgsql-vip action:start call_id:3";
        let actions = parse_actions(log, at(5), at(99));
        let found: Vec<_> = actions.iter().map(|action| (action.phase, action.span.begin, action.span.end)).collect();
        assert_eq!(found, [(Phase::PreDemote, at(10), at(30)), (Phase::AddressStart, at(20), at(99))]);
    }

    #[test]
    fn only_the_new_timeline_counts_as_streaming() {
        let log = "\
1970-01-02 00:00:01.000 UTC [9] LOG:  started streaming WAL from primary at 0/3000000 on timeline 1
1970-01-02 00:00:02.500 UTC [9] LOG:  restarted WAL streaming at 0/3000000 on timeline 2";
        assert_eq!([2, 3].map(|timeline| streaming_since(log, timeline, at(9000))), [Some(at(2500)), None]);
    }

    #[test]
    fn a_round_may_span_midnight() {
        assert_eq!(moment("23:59:59.000", at(5)), Some(at(0) - Duration::from_secs(1)));
        assert_eq!(moment("23:59:59", at(5)), None);
    }
}
