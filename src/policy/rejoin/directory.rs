//! What is the data directory worth while a rewind or clone is pending, running or just done?
//!
//! | the rejoin | the data counts | there is an instance that may stand for election |
//! |---|---|---|
//! | none | yes | unless the directory is empty |
//! | waits for a primary | if an administrator has put a database there | unless the directory is empty |
//! | is running | until it changes the directory | no |
//! | was interrupted | unless it has changed the directory | if it has not and that is not empty, or the directory was put back |
//! | is done | once the server has begun to recover: it may have streamed since, and acknowledged commits | yes |
//! | has a marker that cannot be read | no | no |
//!
//! A server that is running is an instance, whatever the marker says.

/// How far a rejoin has got, according to its marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// There is none.
    None,
    /// It waits for a primary.
    Waiting,
    /// A worker is running.
    Running {
        /// It has not changed the directory yet.
        untouched: bool,
    },
    /// Its worker failed, or was killed.
    Interrupted {
        /// It has not changed the directory yet.
        untouched: bool,
    },
    /// The directory is an instance again.
    Done,
    /// The marker cannot be read.
    Unreadable,
}

/// Whether the directory's contents do not count.
pub fn holds_nothing(
    stage: Stage,
    is_missing: impl FnOnce() -> bool,
    has_begun_to_recover: impl FnOnce() -> bool,
) -> bool {
    match stage {
        Stage::None => false,
        Stage::Waiting => is_missing(),
        Stage::Running { untouched } | Stage::Interrupted { untouched } => !untouched,
        Stage::Done => !has_begun_to_recover(),
        Stage::Unreadable => true,
    }
}

/// Whether there is an instance that may stand for election.
pub fn has_instance(
    stage: Stage,
    is_running: bool,
    is_empty: impl FnOnce() -> bool,
    was_put_back: impl FnOnce() -> bool,
) -> bool {
    match stage {
        _ if is_running => true,
        Stage::None | Stage::Waiting => !is_empty(),
        Stage::Done => true,
        Stage::Interrupted { untouched } => was_put_back() || (untouched && !is_empty()),
        Stage::Running { .. } | Stage::Unreadable => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `None`: must not be asked.
    #[test]
    fn which_data_counts() {
        for (stage, missing, recovers, expected) in [
            (Stage::None, None, None, false),
            (Stage::Waiting, Some(true), None, true),
            (Stage::Waiting, Some(false), None, false),
            (Stage::Running { untouched: true }, None, None, false),
            (Stage::Running { untouched: false }, None, None, true),
            (Stage::Interrupted { untouched: true }, None, None, false),
            (Stage::Interrupted { untouched: false }, None, None, true),
            (Stage::Done, None, Some(true), false),
            (Stage::Done, None, Some(false), true),
            (Stage::Unreadable, None, None, true),
        ] {
            assert_eq!(holds_nothing(stage, || missing.unwrap(), || recovers.unwrap()), expected, "{stage:?}");
        }
    }

    #[test]
    fn where_there_is_an_instance() {
        for (stage, is_running, empty, put_back, expected) in [
            (Stage::Unreadable, true, None, None, true),
            (Stage::Unreadable, false, None, None, false),
            (Stage::None, false, Some(false), None, true),
            (Stage::None, false, Some(true), None, false),
            (Stage::Waiting, false, Some(false), None, true),
            (Stage::Waiting, false, Some(true), None, false),
            (Stage::Running { untouched: true }, false, None, None, false),
            (Stage::Interrupted { untouched: false }, false, None, Some(true), true),
            (Stage::Interrupted { untouched: false }, false, None, Some(false), false),
            (Stage::Interrupted { untouched: true }, false, Some(false), Some(false), true),
            (Stage::Interrupted { untouched: true }, false, Some(true), Some(false), false),
            (Stage::Done, false, None, None, true),
        ] {
            let found = has_instance(stage, is_running, || empty.unwrap(), || put_back.unwrap());
            assert_eq!(found, expected, "{stage:?} {is_running} {empty:?} {put_back:?}");
        }
    }
}
