//! The position of the instance, from each of its three sources: SQL, a replication connection, and the files.
//!
//! The server is asked first. [`crate::policy::wal_end`] decides whether its answer is enough; if not, the WAL files
//! are read.

use std::time::Duration;

use super::Instance;
use super::files::{control, data_directory};
use super::process::processes;
use super::rejoin::supervisor;
use super::server::error::SqlError;
use super::server::locked::LOCKED;
use super::server::row::Row;
use super::server::session::Session;
use super::wal::gap;
use super::wal::reach::{self, end_by_files, segment_by_title, timeline_of_segment};
use super::wal::records::Kind;
use crate::instance::psql::{self, Format};
use crate::policy::wal_end::{Known, Usable, WalFacts, is_wait_for_wal, known, to_replay, usable, with_reason_against};
use crate::sys::Deadline;
use crate::types::{Lsn, Position, Reach, Timeline, Vote};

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
pub fn vote(instance: &Instance, session: &Session, deadline: Deadline) -> Result<Vote, SqlError> {
    let facts = facts(session, deadline)?;
    let vote =
        gap::unless_broken(instance, vote_by(instance, &facts, deadline), facts.replayed, kind(&facts), deadline);
    Ok(with_reason_against(vote, &facts, || data_directory::major_version(instance)))
}

/// Like [`vote`], but falls back to a replication connection when there is no session.
pub fn vote_with_fallback(
    instance: &Instance,
    session: Option<&Session>,
    deadline: Deadline,
) -> Result<Vote, SqlError> {
    session.map_or_else(|| Ok(vote_by_replication(instance, deadline)), |session| vote(instance, session, deadline))
}

/// Where the running standby's WAL ends, even if it cannot replay that far: a primary may fill the gap.
pub fn end_of_wal(instance: &Instance, session: &Session, deadline: Deadline) -> Option<Position> {
    let facts = facts(session, deadline).ok()?;
    vote_by(instance, &facts, deadline).reach().map(|reach| reach.position)
}

fn vote_by(instance: &Instance, facts: &WalFacts, deadline: Deadline) -> Vote {
    match known(facts, |end| timeline_at(instance, end, facts.segment_size)) {
        Known::Vote(vote) => vote,
        Known::AtLeast(position) => vote_beyond(instance, position, facts, deadline),
        Known::Nothing => vote_by_files(instance, deadline),
    }
}

fn vote_beyond(instance: &Instance, at_least: Position, facts: &WalFacts, deadline: Deadline) -> Vote {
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

fn facts(session: &Session, deadline: Deadline) -> Result<WalFacts, SqlError> {
    let facts = facts_in(&session.query(QUERY, deadline)?);
    facts.ok_or_else(|| SqlError::Broken("the query for the position returned no usable result".to_owned()))
}

/// Whether the server has replayed all WAL that it has, or finds in its archive.
pub fn waits_for_wal(session: &Session, deadline: Deadline) -> Result<bool, SqlError> {
    let event = session.value("select wait_event from pg_stat_activity where backend_type = 'startup'", deadline)?;
    Ok(is_wait_for_wal(event.as_deref()))
}

fn facts_in(rows: &[Row]) -> Option<WalFacts> {
    let [event, row] = rows else { return None };
    let timelines = ["received_timeline", "recovery_timeline", "checkpoint_timeline"];
    Some(WalFacts {
        in_recovery: row.boolean("in_recovery")?,
        received: row.get("received"),
        replayed: row.get("replayed"),
        startup_waits_on: event.get("wait_event"),
        timelines: timelines.iter().filter_map(|name| row.get(name)).collect(),
        segment_size: row.get("segment_size").filter(|size: &u64| size.is_power_of_two())?,
    })
}

fn kind(facts: &WalFacts) -> Kind {
    Kind { segment_size: facts.segment_size, system: None }
}

/// The time allowed for the question; the files give the end of WAL as well.
const ANSWER: Duration = Duration::from_secs(5);

/// Asks over a replication connection and reads the rest from the files. Without such a connection, only the files are
/// read.
///
/// `max_connections` does not count replication connections (tested with 15). `IDENTIFY_SYSTEM` returns the timeline
/// and the larger of the received and replayed positions. Anything beyond that is read from the files.
pub fn vote_by_replication(instance: &Instance, deadline: Deadline) -> Vote {
    let asked = match processes::login_waits_for_lock(instance) {
        true => Err(LOCKED.to_owned()),
        false => identify_system(instance, deadline.at_most(ANSWER.min(deadline.remaining() / 2))),
    };
    match asked {
        Ok(position) => reach_from(instance, position, deadline),
        Err(why) => {
            instance
                .remarks
                .add(format!("no connection is available, not even for replication: {why}; reading the WAL on disk"));
            vote_by_files(instance, deadline)
        }
    }
}

fn reach_from(instance: &Instance, sent: Position, deadline: Deadline) -> Vote {
    let unknown = |why| Vote::Unknown { why, at_least: Some(sent) };
    let control = match control::read(instance, deadline) {
        Ok(control) => control,
        Err(error) => return unknown(error.to_string()),
    };
    let kind = Kind::of(&control);
    match reach::end_from(instance, sent, kind, deadline) {
        Ok(position) => {
            let segment = reach::segment_by_title(instance, control.segment_size);
            let to_replay = segment.map_or(0, |begin| to_replay(position.end, segment, begin, control.segment_size));
            let reach = Reach { to_replay, serves: sent.end >= position.end, ..position.into() };
            gap::unless_broken(instance, Vote::At(reach), segment, kind, deadline)
        }
        Err(why) => unknown(why),
    }
}

fn identify_system(instance: &Instance, deadline: Deadline) -> Result<Position, String> {
    let owner = instance.owner().map_err(|e| e.to_string())?;
    let parameters = &instance.parameters;
    let port = parameters.pgport().map_err(|e| e.to_string())?.to_string();
    let program =
        psql::program(instance, &owner, Format::Values).args(["-F", " ", "-h", &parameters.pghost, "-p", &port]);
    // Over a Unix socket, `psql` then sends a password only to a server of the instance's system user.
    let conninfo = format!("replication=true requirepeer={}", owner.name());
    let program = program.args(["-U", &parameters.pguser, "-d", &conninfo, "-c", "IDENTIFY_SYSTEM"]);
    let text = program.run(deadline).map_err(|e| e.to_string())?;
    let (system, position) = parse_identification(&text).ok_or("IDENTIFY_SYSTEM returned no usable result")?;
    let own = control::read(instance, deadline).map_err(|e| e.to_string())?.system;
    match system == own.to_string() {
        true => Ok(position),
        false => Err("the server that answers belongs to another instance; correct pghost or pgport".to_owned()),
    }
}

/// `systemid timeline xlogpos dbname`
fn parse_identification(text: &str) -> Option<(&str, Position)> {
    let mut words = text.split_whitespace();
    let system = words.next()?;
    Some((system, Position { timeline: words.next()?.parse().ok()?, end: words.next()?.parse().ok()? }))
}

/// The vote of an instance that is down, recovering, or not answering. Other nodes cannot fetch WAL that it has not
/// replayed, and a promotion has to wait for that replay.
pub fn vote_by_files(instance: &Instance, deadline: Deadline) -> Vote {
    match read_vote(instance, deadline) {
        Ok(vote) => vote,
        Err(why) => Vote::Unknown { why, at_least: None },
    }
}

fn read_vote(instance: &Instance, deadline: Deadline) -> Result<Vote, String> {
    let control = control::read(instance, deadline).map_err(|e| e.to_string())?;
    let end = end_by_files(instance, &control, deadline)?;
    // A rewound instance has the minimum recovery point of its source.
    let is_rewound = supervisor::has_just_rejoined(instance);
    let position = match usable(end, control.redo, control.min_recovery, is_rewound) {
        Usable::Until(position) => position,
        Usable::Void => return Ok(Vote::Void),
        Usable::Incomplete { why, until } => return Ok(Vote::Incomplete { why, until }),
        Usable::Unknown(why) => {
            let beyond = gap::beyond_break(instance, end.map(|found| found.end), &control, deadline);
            return Ok(Vote::Unknown { why, at_least: control.min_recovery.max(beyond) });
        }
    };
    let segment = segment_by_title(instance, control.segment_size);
    let to_replay = to_replay(position.end, segment, control.redo, control.segment_size);
    let vote = Vote::At(Reach { to_replay, serves: false, ..position.into() });
    Ok(gap::unless_broken(instance, vote, None, Kind::of(&control), deadline))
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
        let expected = WalFacts {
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

    #[test]
    fn what_version_15_answers() {
        let position = Position { timeline: Timeline(2), end: Lsn(0x532_8410) };
        assert_eq!(parse_identification("7412345678901234567 2 0/5328410 \n"), Some(("7412345678901234567", position)));
        assert_eq!(parse_identification("ERROR: x"), None);
        assert_eq!(parse_identification(""), None);
    }
}
