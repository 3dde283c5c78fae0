//! Abandoning a rejoin at an administrator's request: the marker is removed, nothing is destroyed, and an incomplete
//! directory cannot be started.
//!
//! Neither PostgreSQL nor the agent accepts a data directory without `PG_VERSION`. So in a half rewound or half cloned
//! directory that file is renamed first, and the marker second.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::marker::{Found, Marker, Phase, Task};
use crate::instance::Instance;
use crate::instance::directories::lock::take_lock;
use crate::instance::files::as_owner;
use crate::instance::files::io::{beside, sync_directory, sync_parent};
use crate::instance::files::layout::{ABANDONED, VERSION, identity, marker_path};
use crate::instance::files::signal_file::make_standby;
use crate::sys::Deadline;
use crate::types::Failure;

/// Abandons this instance's rejoin, if there is one and no worker is running, and describes the resulting state.
pub fn abandon_rejoin(instance: &Instance, deadline: Deadline) -> Result<String, Failure> {
    let data = instance.data_directory().to_owned();
    let shown = data.display().to_string();
    let ended = as_owner::run(instance, move || abandon(&data), deadline);
    ended.map_err(|error| Failure::generic(format!("cannot abandon the rejoin of {shown}: {error}")))
}

fn abandon(data: &Path) -> io::Result<String> {
    if fs::symlink_metadata(marker_path(data)).is_err() {
        return Ok(format!("no rejoin of {} was started", data.display()));
    }
    let Some(_lock) = take_lock(data)? else {
        return Err(io::Error::other("it is in progress; stop the resource on this node first"));
    };
    match Marker::read(data) {
        // The election and the next attempt depend on the marker: the WAL that the server needs may be lost.
        Ok(Some(marker)) if marker.phase == Phase::Done => Err(io::Error::other(format!(
            "it is complete, but the server has not answered since; start the resource on this node: then {} is \
             removed, or the rejoin starts again if the server needs WAL that was lost with {}",
            marker_path(data).display(),
            marker.primary
        ))),
        Ok(Some(marker)) if marker.phase == Phase::Waiting || marker.is_untouched() => {
            // An interrupted crash recovery has removed standby.signal. Without it, a manual start would create a
            // second primary.
            if marker.phase == Phase::Saved && marker.planned_for == identity(data) {
                make_standby(data)?;
            }
            Marker::end(data)?;
            Ok(format!(
                "abandoned; {} is unchanged; with rejoin=none the agent does not try again: {}",
                data.display(),
                marker.why
            ))
        }
        Ok(None) => Ok(format!("no rejoin of {} was started", data.display())),
        // Without the marker, the directory would be started once it is back.
        Ok(Some(marker)) if marker.find(data) == Found::Nothing => Err(io::Error::other(format!(
            "the half rewound directory is missing; mount its volume, or, if it is gone for good, remove {}",
            marker_path(data).display()
        ))),
        Ok(Some(marker)) if marker.find(data) == Found::Another => {
            set_marker_aside(data)?;
            Ok(format!("abandoned; {} is not the half rewound directory, and is left as it is", data.display()))
        }
        // A clone moves that file into place last, so this is either an administrator's database or a complete copy.
        Ok(Some(marker)) if marker.is_clone_that_made_way() && data.join(VERSION).exists() => {
            set_marker_aside(data)?;
            Ok(format!("abandoned; {} holds a complete data directory, and is left as it is", data.display()))
        }
        Ok(Some(marker)) => {
            disable(data)?;
            Ok(in_words(data, &marker))
        }
        Err(error) => {
            disable(data)?;
            Ok(format!(
                "abandoned; the marker could not be read ({error}), so {0} may be incomplete and cannot be started: \
                 its {VERSION} was renamed to {ABANDONED}; the saved WAL or data is in {0}.kept-*",
                data.display()
            ))
        }
    }
}

/// If this is killed between its two steps, the marker remains and the command can be repeated.
fn disable(data: &Path) -> io::Result<()> {
    keep_from_start(data)?;
    set_marker_aside(data)
}

/// Makes an incomplete directory impossible to start.
pub(super) fn keep_from_start(data: &Path) -> io::Result<()> {
    match fs::rename(data.join(VERSION), data.join(ABANDONED)) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        Err(_) => Ok(()),
        Ok(()) => sync_directory(data),
    }
}

fn set_marker_aside(data: &Path) -> io::Result<()> {
    let path = marker_path(data);
    fs::rename(&path, beside(data, ".rejoin.abandoned"))?;
    sync_parent(&path)
}

fn in_words(data: &Path, marker: &Marker) -> String {
    if let Some(saved) = marker.own_files_of_discarded(data) {
        return format!(
            "abandoned; {} is half cloned and cannot be started, and its old data was discarded; the node's own \
             files are in {}; put a copy of the database there, or empty it and set rejoin=clone",
            data.display(),
            saved.display()
        );
    }
    let data = data.display();
    let shown = |kept: Option<&PathBuf>| kept.map_or("nowhere".to_owned(), |kept| kept.display().to_string());
    let kept = shown(marker.kept.as_ref().or(marker.kept_before.as_ref()));
    // A clone that replaces a rewind has moved nothing yet.
    let is_rewound = marker.touched && marker.phase == Phase::Planned && marker.kept.is_none();
    match if is_rewound { Task::Rewind } else { marker.task } {
        Task::Clone if marker.touched => format!(
            "abandoned; {data} is half cloned and cannot be started, and neither can {kept}, which is half \
             rewound; the WAL that only this node has is kept in {}; put a copy of the database there, or empty \
             it and set rejoin=clone",
            shown(marker.first_kept())
        ),
        Task::Rewind => format!(
            "abandoned; {data} is half rewound and cannot be started: its {VERSION} was renamed to {ABANDONED}; \
             the WAL that only this node has is kept in {kept}; put a copy of the database there, or empty it and \
             set rejoin=clone"
        ),
        Task::Clone if marker.was_empty => format!(
            "abandoned; {data} is half cloned and cannot be started; it was empty before: put a copy of the \
             database there, or empty it and set rejoin=clone"
        ),
        Task::Clone => format!(
            "abandoned; {data} is half cloned and cannot be started; the old data directory is kept as {kept}: to \
             restore it, set rejoin=none, move {data} away and rename {kept} to {data}"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::instance::files::layout::was_abandoned;

    fn scene(marker: &str) -> (tempfile::TempDir, std::path::PathBuf) {
        let home = tempfile::tempdir().unwrap();
        let data = home.path().join("main");
        fs::create_dir_all(data.join("global")).unwrap();
        fs::write(data.join(VERSION), "15").unwrap();
        fs::write(marker_path(&data), marker).unwrap();
        (home, data)
    }

    fn marker(task: &str, phase: &str) -> String {
        format!(
            r#"{{"version":2,"ticket":7,"task":"{task}","phase":"{phase}","may_clone":false,"why":"w","node":"srv1",
            "primary":"srv2","timeline":2,"host":null,"keep":3,"kept":"/k","percent":null,"failures":1,"last_failure":"f"}}"#
        )
    }

    #[test]
    fn only_what_is_an_instance_can_be_started_afterwards() {
        for (marker, startable, words) in [
            (marker("Rewind", "Planned"), true, "is unchanged"),
            (marker("Rewind", "Saved"), true, "is unchanged"),
            (marker("Clone", "Waiting"), true, "is unchanged"),
            (marker("Rewind", "Kept"), false, "kept in /k"),
            (marker("Clone", "Kept"), true, "holds a complete data directory"),
            (marker("Clone", "Planned"), true, "is unchanged"),
            (marker("Rewind", "Later"), false, "kept-*"),
            ("nonsense".to_owned(), false, "kept-*"),
        ] {
            let (_home, data) = scene(&marker);
            let reported = abandon(&data).unwrap();
            assert!(reported.contains(words), "{marker}: {reported}");
            assert_eq!((data.join(VERSION).exists(), was_abandoned(&data)), (startable, !startable), "{marker}");
            assert!(Marker::read(&data).unwrap().is_none());
            // Nothing is gone.
            let (version, left) = (data.join(ABANDONED), beside(&data, ".rejoin.abandoned"));
            assert!(startable || (version.exists() && fs::read_to_string(left).unwrap() == marker));
            assert!(abandon(&data).unwrap().contains("no rejoin"));
        }
    }

    #[test]
    fn a_clone_that_has_begun_is_no_instance_before_its_last_file_is_there() {
        let (_home, data) = scene(&marker("Clone", "Kept"));
        fs::remove_file(data.join(VERSION)).unwrap();
        assert!(abandon(&data).unwrap().contains("kept as /k"));
    }

    /// It has moved nothing yet, and there is no old directory to move back.
    #[test]
    fn a_clone_in_the_place_of_a_rewind_is_told_to_be_half_rewound() {
        let planned =
            marker("Clone", "Planned").replace(r#""kept":"/k""#, r#""kept":null,"kept_before":"/b","touched":true"#);
        let (_home, data) = scene(&planned);
        let reported = abandon(&data).unwrap();
        assert!(reported.contains("is half rewound") && reported.contains("kept in /b"), "{reported}");
    }

    #[test]
    fn where_there_was_no_database_before_none_is_named() {
        let empty = marker("Clone", "Kept").replace(r#""kept":"/k""#, r#""kept":null,"was_empty":true"#);
        let (_home, data) = scene(&empty);
        fs::remove_file(data.join(VERSION)).unwrap();
        let reported = abandon(&data).unwrap();
        assert!(reported.contains("it was empty before"), "{reported}");
    }

    /// The directory that it moved aside is not an instance that could be restored.
    #[test]
    fn the_half_rewound_directory_that_a_clone_has_moved_aside_is_told_to_be_one() {
        let moved =
            marker("Clone", "Kept").replace(r#""kept":"/k""#, r#""kept":"/k","kept_before":"/b","touched":true"#);
        let (_home, data) = scene(&moved);
        fs::remove_file(data.join(VERSION)).unwrap();
        let reported = abandon(&data).unwrap();
        assert!(
            reported.contains("neither can /k, which is half rewound") && reported.contains("kept in /b"),
            "{reported}"
        );
    }

    /// It may need WAL that no longer exists, and only the marker tells the agent so.
    #[test]
    fn what_is_done_is_not_told_to_be_as_it_was() {
        for task in ["Rewind", "Clone"] {
            let (_home, data) = scene(&marker(task, "Done"));
            let refused = abandon(&data).unwrap_err().to_string();
            assert!(refused.contains("start the resource"), "{refused}");
            assert!(data.join(VERSION).exists() && Marker::read(&data).unwrap().is_some());
        }
    }

    #[test]
    fn nobody_is_disturbed_at_work() {
        let (_home, data) = scene(&marker("Rewind", "Kept"));
        let lock = take_lock(&data).unwrap().unwrap();
        assert!(abandon(&data).unwrap_err().to_string().contains("stop the resource"));
        drop(lock);
        // Killed between its two steps.
        fs::rename(data.join(VERSION), data.join(ABANDONED)).unwrap();
        abandon(&data).unwrap();
        assert!(was_abandoned(&data));
    }
}
