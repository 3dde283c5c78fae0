//! The position of a running server, asked by SQL.
//!
//! The server is asked first. [`crate::policy::wal_end`] decides whether its answer is enough; if not, the WAL files are read.

use super::{by_files, by_replication};
use crate::instance::Instance;
use crate::instance::files::data_directory;
use crate::instance::server::error::SqlError;
use crate::instance::server::row::Row;
use crate::instance::server::session::Session;
use crate::instance::wal::gap;
use crate::instance::wal::page::Kind;
use crate::instance::wal::reach::{self, timeline_of_segment};
use crate::policy::wal_end::{Facts, Known, is_wait_for_wal, known, with_reason_against};
use crate::sys::Deadline;
use crate::types::{Lsn, Position, Timeline, Vote};

/// Two statements, because no order is guaranteed within one. The wait event comes first: a startup process that waits
/// for WAL has replayed everything, so the replay position read afterwards is the end. In the other order it might
/// replay the rest in between, and the reported end would be too low.
const QUERY: &str = "select (select wait_event from pg_stat_activity where backend_type = 'startup') as wait_event; \
     select pg_is_in_recovery() as in_recovery, pg_last_wal_receive_lsn() as received, pg_last_wal_replay_lsn() as replayed, \
     (select received_tli from pg_stat_wal_receiver) as received_timeline, \
     (select nullif(min_recovery_end_timeline, 0) from pg_control_recovery()) as recovery_timeline, \
     (select timeline_id from pg_control_checkpoint()) as checkpoint_timeline, \
     (select setting from pg_settings where name = 'wal_segment_size') as segment_size";

/// Asks the running server for its position.
///
/// # Errors
/// When the server does not answer.
pub fn vote(instance: &Instance, session: &Session, deadline: Deadline) -> Result<Vote, SqlError> {
    let facts = facts(session, deadline)?;
    let vote =
        gap::unless_broken(instance, vote_by(instance, &facts, deadline), facts.replayed, kind(&facts), deadline);
    Ok(with_reason_against(vote, &facts, || data_directory::major_version(instance)))
}

/// Like [`vote`], but falls back to a replication connection when there is no session.
///
/// # Errors
/// When there is a session and it does not answer.
pub fn vote_with_fallback(
    instance: &Instance,
    session: Option<&Session>,
    deadline: Deadline,
) -> Result<Vote, SqlError> {
    session.map_or_else(|| Ok(by_replication::vote(instance, deadline)), |session| vote(instance, session, deadline))
}

/// Where the running standby's WAL ends, even if it cannot replay that far: a primary may fill the gap.
#[must_use]
pub fn end_of_wal(instance: &Instance, session: &Session, deadline: Deadline) -> Option<Position> {
    let facts = facts(session, deadline).ok()?;
    vote_by(instance, &facts, deadline).reach().map(|reach| reach.position)
}

fn vote_by(instance: &Instance, facts: &Facts, deadline: Deadline) -> Vote {
    match known(facts, |end| timeline_at(instance, end, facts.segment_size)) {
        Known::Vote(vote) => vote,
        Known::AtLeast(position) => vote_by_files(instance, position, facts, deadline),
        Known::Nothing => by_files::vote(instance, deadline),
    }
}

fn vote_by_files(instance: &Instance, at_least: Position, facts: &Facts, deadline: Deadline) -> Vote {
    match reach::end_from(instance, at_least, kind(facts), deadline) {
        Ok(position) => Vote::At(facts.reach(position)),
        Err(why) => Vote::Unknown { why, at_least: Some(at_least) },
    }
}

/// The newest timeline that has the segment in which the WAL ends. The server's own functions lag behind: the control
/// file learns of a new timeline only at the next restartpoint, and the WAL receiver's view disappears with the
/// receiver. A segment of a timeline exists as soon as WAL of that timeline was received.
fn timeline_at(instance: &Instance, end: Lsn, segment_size: u64) -> Option<Timeline> {
    timeline_of_segment(&instance.data_directory().join("pg_wal"), end, segment_size)
}

fn facts(session: &Session, deadline: Deadline) -> Result<Facts, SqlError> {
    let facts = facts_in(&session.query(QUERY, deadline)?);
    facts.ok_or_else(|| SqlError::Broken("the query for the position returned no usable result".to_owned()))
}

/// Whether the server has replayed all WAL that it has, or finds in its archive.
///
/// # Errors
/// When it does not answer.
pub fn waits_for_wal(session: &Session, deadline: Deadline) -> Result<bool, SqlError> {
    let event = session.value("select wait_event from pg_stat_activity where backend_type = 'startup'", deadline)?;
    Ok(is_wait_for_wal(event.as_deref()))
}

fn facts_in(rows: &[Row]) -> Option<Facts> {
    let [event, row] = rows else { return None };
    let timelines = ["received_timeline", "recovery_timeline", "checkpoint_timeline"];
    Some(Facts {
        in_recovery: row.boolean("in_recovery")?,
        received: row.get("received"),
        replayed: row.get("replayed"),
        startup_waits_on: event.get("wait_event"),
        timelines: timelines.iter().filter_map(|name| row.get(name)).collect(),
        segment_size: row.get("segment_size").filter(|size: &u64| size.is_power_of_two())?,
    })
}

fn kind(facts: &Facts) -> Kind {
    Kind { segment_size: facts.segment_size, system: None }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The startup process may advance between the two statements: it replays first, then waits.
    #[test]
    fn what_it_waits_on_is_asked_before_how_far_it_is() {
        let asked: Vec<_> = QUERY.split("; ").collect();
        assert_eq!(asked.len(), 2);
        assert!(asked[0].contains("wait_event") && !asked[0].contains("lsn") && !asked[1].contains("wait_event"));
        let event = Row::with(&[("wait_event", "RecoveryWalStream")], "");
        let values = [
            ("in_recovery", "t"),
            ("received", "0/190"),
            ("replayed", "0/1F4"),
            ("recovery_timeline", "2"),
            ("segment_size", "16777216"),
        ];
        let row = |values| Row::with(values, "received_timeline checkpoint_timeline segment_size");
        let expected = Facts {
            in_recovery: true,
            received: Some(Lsn(400)),
            replayed: Some(Lsn(500)),
            startup_waits_on: Some("RecoveryWalStream".to_owned()),
            timelines: vec![Timeline(2)],
            segment_size: 16 << 20,
        };
        assert_eq!(facts_in(&[event.clone(), row(&values)]), Some(expected));
        assert_eq!(facts_in(&[event.clone(), row(&values[..4])]), None);
        assert_eq!(facts_in(&[event]), None);
    }
}
