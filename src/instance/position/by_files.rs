//! The position of an instance that is down or cannot be asked, read from its files.

use crate::instance::Instance;
use crate::instance::files::control;
use crate::instance::rejoin::supervisor;
use crate::instance::wal::gap;
use crate::instance::wal::page::Kind;
use crate::instance::wal::reach::{end_by_files, segment_by_title};
use crate::policy::wal_end::{Usable, to_replay, usable};
use crate::sys::Deadline;
use crate::types::{Reach, Vote};

/// The vote of an instance that is down, recovering, or not answering. Other nodes cannot fetch WAL that it has not
/// replayed, and a promotion has to wait for that replay.
#[must_use]
pub fn vote(instance: &Instance, deadline: Deadline) -> Vote {
    match read_vote(instance, deadline) {
        Ok(vote) => vote,
        Err(why) => Vote::Unknown { why, at_least: None },
    }
}

fn read_vote(instance: &Instance, deadline: Deadline) -> Result<Vote, String> {
    let control = control::read(instance, deadline).map_err(|e| e.to_string())?;
    let end = end_by_files(instance, &control, deadline)?;
    // A rewound instance has the minimum recovery point of its source.
    let is_rewound = supervisor::rejoining(instance).is_ok_and(|rejoining| rejoining.is_done());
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
