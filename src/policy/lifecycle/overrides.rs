//! Starting a server with other recovery settings than the configured ones.
//!
//! # The overrides
//!
//! Which configuration overrides does a server need that must not, or cannot, be started as configured?
//!
//! | the instance | it is started |
//! |---|---|
//! | is on a timeline that no promotion by Pacemaker made, and there is no primary | alone |
//! | has diverged from the last primary, which is not there, and restores from an archive | on its own timeline |
//! | stopped uncleanly, no primary now or on a newer timeline, restores from an archive | on its own timeline |
//! | may have WAL beyond a newer timeline's fork, under `archive_mode=always` | on its own timeline, without its archive |
//! | exited during startup, and restores from an archive | once more, on its own timeline |
//! | is told to promote, and its WAL receiver hangs (see [`super::promote`]) | again (a restart), without an upstream |
//! | any other | as it is configured |
//!
//! *Alone*: it follows nobody and restores nothing. The next primary may give its timeline the same number, and
//! PostgreSQL, which goes by numbers, would mix the WAL of both. Once there is a primary, the instance is compared with
//! it and repaired.
//!
//! *On its own timeline*: a server looks in the archive for the newest timeline (`recovery_target_timeline = latest`).
//! If it is not in that history, it exits (`StartupXLOG`: "requested timeline is not a child of this server's
//! history"), so the history file of an abandoned timeline keeps every instance from restarting. If it is, and has its
//! own WAL beyond the fork, it may replay that while the archive lacks the newer timeline's segment
//! (`XLogFileReadAnyTLI`), and be corrupted. With this override it cannot follow a timeline switch: once there is a
//! primary on a newer timeline, it is compared with that, and repaired or restarted.
//!
//! *Without its archive*: with `archive_mode=always`, a standby archives the last segment of a timeline as it has it,
//! up to the fork, and then the segments of the new timeline. The server must keep to its own WAL until that is compared.
//!
//! The node loses nothing: only the WAL in its `pg_wal` counts for it anyway. The next start restores the archive
//! setting.
//!
//! # The recovery target timeline
//!
//! Which abandoned timeline may a standby be heading for?
//!
//! It targets the newest timeline for which it finds a history file, and then switches only to a child of that one
//! (`rescanLatestTimeLine` in xlogrecovery.c).
//!
//! | the standby | the timeline |
//! |---|---|
//! | has to follow a primary | one of the newer ones, or its own, that the primary's history does not have |
//! | is about to be promoted | a newer one that begins where its WAL ends, or later |
//! | has not begun its recovery | a newer one, just fetched, that forked before its checkpoint |

use std::fmt;
use std::time::Duration;

use crate::types::{History, Position, Stretch, Timeline};

/// The overrides, passed in addition to the parameter `start_opts`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Override {
    /// Without an upstream and without an archive.
    Alone,
    /// Only on this timeline.
    OnTimeline(Timeline),
    /// Without its archive, and on this timeline only if it was to be started so.
    WithoutArchive(Option<Timeline>),
}

impl Override {
    /// What is added to the server's command line.
    pub fn options(self) -> Vec<String> {
        let (conninfo, command) = ("primary_conninfo=".to_owned(), "restore_command=".to_owned());
        let on = |timeline: Timeline| format!("recovery_target_timeline={timeline}");
        let settings = match self {
            Override::Alone => vec![conninfo, command],
            Override::OnTimeline(timeline) => vec![on(timeline)],
            Override::WithoutArchive(timeline) => timeline.map(on).into_iter().chain([command]).collect(),
        };
        settings.into_iter().flat_map(|setting| ["-c".to_owned(), setting]).collect()
    }

    /// The overrides on a server's command line. The last value of a setting wins.
    pub fn of(arguments: &[String]) -> Option<Self> {
        let value =
            |name: &str| arguments.iter().rev().find_map(|argument| argument.strip_prefix(name)?.strip_prefix('='));
        let timeline = value("recovery_target_timeline").and_then(|timeline| timeline.parse().ok());
        match (value("primary_conninfo"), value("restore_command")) {
            (Some(""), _) => Some(Override::Alone),
            (_, Some("")) => Some(Override::WithoutArchive(timeline)),
            _ => timeline.map(Override::OnTimeline),
        }
    }

    /// The overrides that replace `before` to leave out the archive.
    pub fn without_archive(before: Option<Self>) -> Self {
        match before {
            None => Override::WithoutArchive(None),
            Some(Override::OnTimeline(own)) => Override::WithoutArchive(Some(own)),
            Some(has_none @ (Override::Alone | Override::WithoutArchive(_))) => has_none,
        }
    }

    /// Whether a server with these overrides must be restarted to follow a primary on this timeline, from which it has
    /// not diverged. `waited` is how long it has needed WAL that only its archive may have.
    pub fn is_over(self, primary: Timeline, waited: Option<Duration>) -> bool {
        match self {
            Override::Alone => true,
            Override::OnTimeline(own) => primary > own,
            Override::WithoutArchive(own) => waited >= Some(ARCHIVE_AGAIN) || own.is_some_and(|own| primary > own),
        }
    }
}

impl fmt::Display for Override {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Override::Alone => f.write_str("without an upstream"),
            Override::OnTimeline(timeline) => write!(f, "on timeline {timeline} only"),
            Override::WithoutArchive(_) => f.write_str("without its archive"),
        }
    }
}

/// The options for a server that is to be promoted and whose WAL receiver hangs. It keeps its archive, which may have
/// more WAL. If it is not promoted after all, it counts as [`Override::Alone`] and is restarted to follow.
pub fn without_upstream() -> Vec<String> {
    vec!["-c".to_owned(), "primary_conninfo=".to_owned()]
}

/// What is known of an instance that is down while there is no primary.
#[derive(Clone, Copy, Debug)]
pub struct Stopped {
    /// It is on a timeline that no promotion by Pacemaker made.
    pub is_fork: bool,
    /// It was stopped cleanly.
    pub clean: bool,
    /// If the last primary's timeline is newer, whether this WAL leads to it: an archive may have the missing part.
    pub leads_on: Option<bool>,
    /// Its newest timeline.
    pub own: Timeline,
}

/// The overrides for a start without a primary. `restores` (from an archive, to the latest timeline) is called only if
/// needed.
pub fn without_primary(stopped: Stopped, restores: impl FnOnce() -> bool) -> Option<Override> {
    match stopped {
        Stopped { is_fork: true, .. } => Some(Override::Alone),
        Stopped { leads_on: Some(true), .. } | Stopped { leads_on: None, clean: true, .. } => None,
        Stopped { own, .. } => restores().then_some(Override::OnTimeline(own)),
    }
}

/// The overrides for a second try after the server exited during startup; `None` if there is no second try. They are
/// dropped only if the server complained about its own timeline, whose history may have to come from the archive.
pub fn second_try(
    first: Option<Override>,
    words: &str,
    own: Timeline,
    restores: impl FnOnce() -> bool,
) -> Option<Option<Override>> {
    match first {
        None => restores().then_some(Some(Override::OnTimeline(own))),
        Some(Override::OnTimeline(_)) => words.contains("recovery target timeline").then_some(None),
        Some(Override::Alone | Override::WithoutArchive(_)) => None,
    }
}

/// How long a server that needs its archive runs without it. The archive is asked before it is judged
/// unable to help (see [`crate::policy::rejoin::archive::TIME_LIMIT`]).
const ARCHIVE_AGAIN: Duration = Duration::from_secs(240);

/// The timeline whose archived history file made the start fail, from the server's English message (`StartupXLOG`).
pub fn misleading(words: &str) -> Option<Timeline> {
    let (_, rest) = words.split_once("requested timeline ")?;
    let (number, _) = rest.split_once(" is not a child of this server's history")?;
    number.parse().ok()
}

/// The abandoned timeline of a standby at `own` that has the histories of these `younger` timelines and must follow
/// `primary`.
pub fn abandoned_timeline(own: Position, younger: &[Stretch], primary: &History) -> Option<Timeline> {
    younger.iter().map(|it| it.timeline).chain([own.timeline]).find(|timeline| !primary.has(*timeline))
}

/// The abandoned timeline of a standby about to be promoted. It does not target a timeline that began earlier, unless
/// it has streamed past the fork since its last connection; that case is indistinguishable from the many timelines it
/// never targeted.
pub fn timeline_ahead(own: Position, younger: &[Stretch]) -> Option<Timeline> {
    younger.iter().find(|it| it.begin >= own.end).map(|it| it.timeline)
}

/// Whether the history that a starting server targets is an abandoned one. The server looks for its `checkpoint` only in
/// the files of that history (`XLogFileReadAnyTLI`), and as a standby it waits for them without end.
pub fn hides_checkpoint(checkpoint: Position, target: &History) -> bool {
    target.last().timeline > checkpoint.timeline && target.timeline_at(checkpoint.end) != checkpoint.timeline
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Lsn;

    const OWN: Override = Override::OnTimeline(Timeline(2));
    const WITHOUT: Override = Override::WithoutArchive(None);

    #[test]
    fn every_instance_without_a_primary() {
        for (is_fork, clean, leads_on, restores, expected) in [
            (true, true, None, false, Some(Override::Alone)),
            (true, false, Some(true), true, Some(Override::Alone)),
            (false, true, None, true, None),
            (false, true, Some(true), true, None),
            (false, true, Some(false), true, Some(OWN)),
            (false, true, Some(false), false, None),
            (false, false, None, true, Some(OWN)),
            (false, false, Some(true), true, None),
            (false, false, Some(false), true, Some(OWN)),
            (false, false, None, false, None),
        ] {
            let stopped = Stopped { is_fork, clean, leads_on, own: Timeline(2) };
            assert_eq!(without_primary(stopped, || restores), expected, "{is_fork} {clean} {restores}");
        }
    }

    #[test]
    fn a_start_is_tried_again_only_where_the_archive_may_be_the_cause() {
        let (other, missing) = ("could not create shared memory", "recovery target timeline 2 does not exist");
        for (first, words, restores, expected) in [
            (None, other, true, Some(Some(OWN))),
            (None, other, false, None),
            (Some(OWN), other, true, None),
            (Some(OWN), missing, true, Some(None)),
            (Some(Override::Alone), missing, true, None),
        ] {
            assert_eq!(second_try(first, words, Timeline(2), || restores), expected, "{first:?} {words} {restores}");
        }
    }

    #[test]
    fn the_history_that_is_to_go_is_named_where_the_server_names_it() {
        let words = "FATAL:  requested timeline 11 is not a child of this server's history";
        assert_eq!(misleading(words), Some(Timeline(11)));
        assert_eq!(misleading("FATAL:  could not open file"), None);
    }

    #[test]
    fn the_options_are_taken_back_when_they_are_in_the_way() {
        assert_eq!(OWN.options(), ["-c", "recovery_target_timeline=2"]);
        assert_eq!(Override::Alone.options(), ["-c", "primary_conninfo=", "-c", "restore_command="]);
        let over = |overrides: Override| {
            [1, 2, 3].map(|primary| overrides.is_over(Timeline(primary), Some(Duration::from_secs(239))))
        };
        assert_eq!((over(OWN), over(Override::Alone)), ([false, false, true], [true, true, true]));
        let own = Override::WithoutArchive(Some(Timeline(2)));
        assert_eq!((over(own), over(WITHOUT)), ([false, false, true], [false; 3]));
        let again = |overrides: Override| overrides.is_over(Timeline(2), Some(ARCHIVE_AGAIN));
        assert!(again(WITHOUT) && again(own) && !again(OWN) && !WITHOUT.is_over(Timeline(2), None));
    }

    #[test]
    fn a_command_line_tells_how_a_server_was_started() {
        let own = Override::WithoutArchive(Some(Timeline(2)));
        for overrides in [OWN, Override::Alone, WITHOUT, own] {
            assert_eq!(Override::of(&overrides.options()), Some(overrides));
            assert_eq!(Override::of(&[overrides.options(), without_upstream()].concat()), Some(Override::Alone));
        }
        for (arguments, expected) in [
            ("postgres -D /data", None),
            ("-c restore_command=cp", None),
            ("-c restore_command=cp -c restore_command=", Some(WITHOUT)),
            ("-c recovery_target_timeline=latest", None),
        ] {
            let arguments: Vec<_> = arguments.split(' ').map(str::to_owned).collect();
            assert_eq!(Override::of(&arguments), expected, "{arguments:?}");
        }
    }

    #[test]
    fn leaving_out_the_archive_keeps_the_other_overrides() {
        for (before, expected) in [
            (None, WITHOUT),
            (Some(OWN), Override::WithoutArchive(Some(Timeline(2)))),
            (Some(Override::Alone), Override::Alone),
        ] {
            assert_eq!(Override::without_archive(before), expected);
        }
    }

    #[test]
    fn the_table() {
        let primary: History = "1@0/0 3@0/200".parse().unwrap();
        let rows = [
            (1, None, None, None),
            (1, Some((3, 0x100)), None, Some(3)),
            (1, Some((2, 0xFF)), Some(2), None),
            (2, None, Some(2), None),
        ];
        for (own, younger, to_follow, to_promote) in rows {
            let own = Position { timeline: Timeline(own), end: Lsn(0x100) };
            let younger =
                younger.map(|(number, begin)| Stretch { timeline: Timeline(number), begin: Lsn(begin), id: None });
            assert_eq!(
                abandoned_timeline(own, younger.as_slice(), &primary),
                to_follow.map(Timeline),
                "{own} {younger:?}"
            );
            assert_eq!(timeline_ahead(own, younger.as_slice()), to_promote.map(Timeline), "{own} {younger:?}");
        }
    }

    #[test]
    fn only_a_newer_history_without_the_checkpoint_hides_it() {
        for (history, expected) in [
            ("1@0/0 2@0/50 3@0/80", true),
            ("1@0/0 3@0/200", true),
            ("1@0/0 2@0/50 3@0/200", false),
            ("1@0/0 2@0/50", false),
        ] {
            let checkpoint = Position { timeline: Timeline(2), end: Lsn(0x100) };
            assert_eq!(hides_checkpoint(checkpoint, &history.parse().unwrap()), expected, "{history}");
        }
    }
}
