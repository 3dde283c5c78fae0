//! How long the standbys would take to replay what they lack now. Bytes alone do not tell that.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::overview;
use crate::instance::server_status;
use crate::policy::lifecycle::progress::time_left;
use crate::policy::overview::facts::Overview;
use crate::policy::overview::pacemaker::Member;
use crate::policy::standby::lag::NEGLIGIBLE;
use crate::sys::Deadline;
use crate::types::{Lsn, NodeName};

/// The least time between two positions that give a rate.
const SAMPLE: Duration = Duration::from_secs(1);

/// Asks the standbys with a backlog once more, which were first asked at the time `seen`. One that is delayed, or has
/// not moved, has no rate: a promotion would end what holds it back.
pub(super) fn estimate(overview: &Overview, seen: Instant, deadline: Deadline) -> BTreeMap<NodeName, Duration> {
    let backlog = |node: &NodeName| overview.behind(node).unwrap_or(0) + overview.unreplayed(node).unwrap_or(0);
    let is_on_time = |node: &NodeName| overview.server(node).is_some_and(|it| it.delay.is_none() && !it.is_paused);
    let is_measured = |member: &&Member| backlog(&member.name) > NEGLIGIBLE && is_on_time(&member.name);
    let measured: Vec<_> = overview.status.members.iter().filter(is_measured).collect();
    let mut times = BTreeMap::new();
    if measured.is_empty() {
        return times;
    }
    std::thread::sleep(SAMPLE.saturating_sub(seen.elapsed()).min(deadline.remaining() / 2));
    for (node, answer) in overview::ask(overview, &measured, &[server_status::REPLAYED.to_owned()], deadline) {
        let before = overview.server(&node).and_then(|server| server.replayed);
        let now = answer.ok().and_then(|answer| answer.get::<Lsn>("replayed"));
        let done = now.zip(before).map_or(0, |(now, before)| now.bytes_beyond(before));
        if done > 0 {
            let time = time_left(backlog(&node).saturating_sub(done), done, seen.elapsed());
            times.insert(node, time);
        }
    }
    times
}
