//! Backups: when a clone comes from one, what a restored node's vote is worth, and where a restore may run.

use std::fmt;
use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::types::{Lsn, Moment, Position, Timeline, Vote, for_shell};

/// Where recovery stops.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Target {
    Time(String),
    Lsn(String),
    Name(String),
}

impl Target {
    /// Backup programs read fewer forms of a time than the server does, and run only once the cluster has stopped.
    pub(crate) fn suits(&self, command: &str) -> Result<(), String> {
        let Self::Time(time) = self else { return Ok(()) };
        let shape = time.replace(|c: char| c.is_ascii_digit(), "0");
        let rest = shape.strip_prefix("0000-00-00 00:00:00");
        if !command.contains("%t") || rest.is_some_and(|rest| rest.chars().all(|c| "0.+-:".contains(c))) {
            return Ok(());
        }
        Err(format!("clone_command may not understand the time '{time}'; write it like '2026-03-14 09:25:00+01'"))
    }

    /// As an argument of `postgres -c`.
    pub(crate) fn setting(&self) -> String {
        match self {
            Target::Time(time) => format!("recovery_target_time={time}"),
            Target::Lsn(lsn) => format!("recovery_target_lsn={lsn}"),
            Target::Name(name) => format!("recovery_target_name={name}"),
        }
    }

    /// The options of a server that pauses there. Nothing leaves it, also once it is promoted: it has no TCP port and
    /// archives nothing.
    pub(crate) fn options(&self, timeline: Option<u32>, major: u32) -> Vec<String> {
        let timeline = timeline.map_or("latest".to_owned(), |timeline| timeline.to_string());
        let own = [self.setting(), format!("recovery_target_timeline={timeline}")];
        let fixed = [
            "recovery_target_action=pause",
            "recovery_target_inclusive=on",
            "recovery_min_apply_delay=0",
            "hot_standby=on",
            "default_transaction_read_only=on",
            "listen_addresses=",
            "synchronous_standby_names=",
            "max_logical_replication_workers=0",
            "archive_cleanup_command=",
            "recovery_end_command=",
            "archive_command=",
        ];
        let fixed = fixed.into_iter().chain((major >= 15).then_some("archive_library=")).map(str::to_owned);
        own.into_iter().chain(fixed).flat_map(|setting| ["-c".to_owned(), setting]).collect()
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Target::Time(text) | Target::Lsn(text) => f.write_str(text),
            Target::Name(name) => write!(f, "the restore point {name}"),
        }
    }
}

/// The administrator's command for this staging directory: `%p` is its path, `%s` its name, `%t` the time by which the
/// backup must have ended, and `%%` a percent sign.
pub(crate) fn expanded(command: &str, copy: &Path, target: Option<&Target>, now: Duration) -> String {
    let time = match target {
        Some(Target::Time(time)) => time.clone(),
        // The clock of the backup's host may be ahead.
        _ => format!("{}+00", Moment::from(now + Duration::from_secs(3600)).plain()),
    };
    let (mut text, mut characters) = (String::new(), command.chars().peekable());
    while let Some(character) = characters.next() {
        match characters.next_if(|next| character == '%' && "pst%".contains(*next)) {
            Some('p') => text += &for_shell(&copy.to_string_lossy()),
            Some('s') => text += &copy.file_name().unwrap_or_default().to_string_lossy(),
            Some('t') => text += &for_shell(&time),
            _ => text.push(character),
        }
    }
    text
}

/// A restored `postgresql.auto.conf` without what a backup program has added for its own recovery: a target, and the
/// staging directory in `restore_command`.
pub(crate) fn without_recovery(settings: &str, copy: &Path, data: &Path) -> String {
    let lines = settings.split_inclusive('\n').filter(|line| !line.trim_start().starts_with("recovery_target"));
    lines.collect::<String>().replace(&*copy.to_string_lossy(), &data.to_string_lossy())
}

/// Why a command cannot make a usable copy. Without `%p` or `%s` it would write outside the staging directories.
pub(crate) fn unusable(command: &str, has_tablespaces: bool, lacks_archive: bool) -> Option<&'static str> {
    let has = |mark| command.split("%%").any(|part| part.contains(mark));
    match () {
        () if !has("%p") => Some("the command lacks %p, the directory to restore into; add it"),
        () if has_tablespaces && !has("%s") => Some("the command lacks %s; map each tablespace to LOCATION/%s"),
        () if lacks_archive => Some("restore_command is not set, so a backup would get no WAL; set it"),
        () => None,
    }
}

/// A value of a `backup_label`.
pub(crate) fn in_label<'a>(label: &'a str, key: &str) -> Option<&'a str> {
    label.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(": "))
}

/// Where a backup begins. Its control file does not tell: it is copied later, and some programs alter it.
pub(crate) fn start_of(label: &str) -> Option<(Timeline, Lsn)> {
    let (start, file) = in_label(label, "START WAL LOCATION")?.split_once(" (file ")?;
    Some((Timeline(u32::from_str_radix(file.get(..8)?, 16).ok()?), start.parse().ok()?))
}

/// The vote of a restored node that the record of synchronous commits counts on. `needed` is where a primary was after
/// the restore, if one was seen; all that the node has ever confirmed lies before that.
pub(crate) fn vote_of_restored(vote: Vote, needed: Option<Position>) -> Vote {
    let Some(until) = vote.reach().map(|reach| reach.position) else { return vote };
    match needed.is_some_and(|needed| until >= needed) {
        true => vote,
        false => Vote::Incomplete { why: "it was restored from a backup and has not caught up".to_owned(), until },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_one_word_and_is_not_expanded_itself() {
        let command = expanded("get %p /v/%s %%p %f %t", Path::new("/a %s/.c"), None, Duration::ZERO);
        assert_eq!(command, "get '/a %s/.c' /v/.c %p %f '1970-01-01 01:00:00+00'");
    }

    #[test]
    fn a_command_must_keep_to_the_staging_directories() {
        assert!(unusable("get %%p", false, false).is_some() && unusable("get %p", true, false).is_some());
        assert_eq!(unusable("get %p /v/%s", true, false), None);
    }

    #[test]
    fn a_time_for_the_backup_program_has_seconds_and_a_numeric_offset() {
        let suits = |time: &str, command| Target::Time(time.to_owned()).suits(command).is_ok();
        assert!(suits("2026-03-14 09:25:00.123456-03:30", "restore %t"));
        for time in ["2026-03-14 09:25+01", "2026-03-14T09:25:00+01", "2026-03-14 09:25:00 UTC"] {
            assert!(!suits(time, "restore %t") && suits(time, "restore"), "{time}");
        }
    }
}
