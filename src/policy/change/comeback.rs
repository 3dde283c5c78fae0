//! Is a restarted standby back, and if not, can it still come?
//!
//! It has to stream, to replay what the primary had, and to count as it did before, as far as it is still meant to. A
//! delayed one only has to receive that WAL.

use crate::policy::overview::commits::{self, is_meant_to_confirm};
use crate::policy::overview::facts::Overview;
use crate::policy::overview::pacemaker::{Member, Presence};
use crate::types::{Lsn, NodeName, Rank, Score, SyncMode};

/// The texts follow the node's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comeback {
    Done,
    Awaited(&'static str),
    /// No wait would help.
    Prevented(&'static str),
}

/// `end` is where the primary's WAL ended after the restart.
pub fn of(before: &Overview, now: &Overview, node: &NodeName, end: Option<Lsn>) -> Comeback {
    let Some(member) = now.status.member(node.as_str()).filter(|it| it.presence == Presence::Online) else {
        return Comeback::Prevented("has left the cluster");
    };
    let server = now.server(node);
    let is_delayed = server.is_some_and(|it| it.delay.is_some());
    let reached = server.map(|it| it.replayed.filter(|_| !is_delayed).unwrap_or(it.position.end));
    let is_behind = reached.is_some() && reached < end;
    let has_score = |member: &Member| member.score.is_some_and(Score::allows_promotion);
    if now.leader().zip(before.leader()).is_some_and(|(new, old)| new.name != old.name) {
        Comeback::Prevented("has lost its primary meanwhile")
    } else if !now.streams(member) {
        Comeback::Awaited("does not stream")
    } else if is_behind {
        Comeback::Awaited("has not caught up")
    } else if !is_delayed && !has_score(member) && before.status.member(node.as_str()).is_some_and(has_score) {
        Comeback::Awaited("has no promotion score")
    } else if is_due_on_record(before, now, node) {
        Comeback::Awaited("does not count for synchronous commits")
    } else {
        Comeback::Done
    }
}

/// Whether the record of synchronous commits has lost this node, and will get it back. The record follows an exclusion,
/// a change of zones or `sync=off` with a delay, so what it had `before` proves nothing.
pub fn is_due_on_record(before: &Overview, now: &Overview, node: &NodeName) -> bool {
    let Some(primary) = now.leader().or(before.leader()) else { return false };
    // A standby of the primary's own zone, while there is no other.
    let stands_in = commits::mode(now) == Ok(SyncMode::On)
        && now.records.ranks.get(node) != Some(&Rank::Excluded)
        && now.records.sync_record.present().is_some_and(|sync_record| sync_record.copies == 1);
    before.holds_commits(node)
        && !now.holds_commits(node)
        && (is_meant_to_confirm(now, &primary.name, node) || stands_in)
}

#[cfg(test)]
mod tests {
    use super::Comeback::{Awaited, Done, Prevented};
    use super::*;
    use crate::policy::overview::sample::{Change, changed, node, server, stop, two_of_three};
    use crate::types::{Recorded, SyncRecord, SystemId};

    #[test]
    fn only_what_can_come_is_awaited() {
        let sync: Change = |it| drop(it.definition.values.insert("sync".into(), "on".into()));
        let dropped: Change = |it| {
            it.records.sync_record =
                Recorded::Present(SystemId(7), SyncRecord { copies: 2, nodes: ["srv1", "srv3"].map(node).into() });
        };
        let excluded: Change = |it| it.records.ranks.extend([(node("srv2"), Rank::Excluded)]);
        let behind: Change = |it| server(it, 1).replayed = Some(Lsn(1));
        let no_score: Change = |it| it.status.members[1].score = None;
        let table: &[(&[Change], Comeback)] = &[
            (&[sync, two_of_three], Done),
            (&[sync, dropped], Awaited("does not count for synchronous commits")),
            (&[sync, dropped, excluded], Done),
            (&[], Done),
            (&[behind], Awaited("has not caught up")),
            (&[no_score], Awaited("has no promotion score")),
            (&[no_score, behind, |it| server(it, 1).delay = Some("1h".to_owned())], Done),
            (&[|it| stop(it, 1).score = None], Awaited("does not stream")),
            (&[|it| stop(it, 1).presence = Presence::Offline], Prevented("has left the cluster")),
        ];
        let before = changed(&[sync, two_of_three]);
        for (row, (changes, expected)) in table.iter().enumerate() {
            assert_eq!(of(&before, &changed(changes), &node("srv2"), Some(Lsn(2))), *expected, "row {row}");
        }
    }
}
