//! Backups: when a clone comes from one, what a restored node's vote is worth, and where a restore may run.

use std::fmt;
use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::policy::election::records::Records;
use crate::types::{History, Lsn, Moment, Position, Timeline, Vote, for_shell};

/// Where recovery stops.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Target {
    Time(String),
    Lsn(String),
    Name(String),
    /// The end of the archive.
    Latest,
}

impl Target {
    /// As an argument of `postgres -c`.
    pub fn setting(&self) -> String {
        match self {
            Target::Time(time) => format!("recovery_target_time={time}"),
            Target::Lsn(lsn) => format!("recovery_target_lsn={lsn}"),
            Target::Name(name) => format!("recovery_target_name={name}"),
            Target::Latest => "recovery_target=".to_owned(),
        }
    }

    /// The options of a server that pauses there. Nothing leaves it, also once it is promoted: it has no TCP port and
    /// archives nothing. Its log is in English, and in the agent's file: only that tells where an archive has ended.
    pub fn options(&self, timeline: Option<u32>, major: u32) -> Vec<String> {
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
            "logging_collector=off",
            "log_destination=stderr",
            "lc_messages=C",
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
            Target::Latest => f.write_str("the end of the archive"),
        }
    }
}

/// The variable that tells the administrator's command along which timeline the backup will be recovered. A new
/// placeholder would change the meaning of commands that have a `%` of their own.
pub const TIMELINE_VARIABLE: &str = "PGBATON_TIMELINE";

/// The time by which a backup for this target must have ended.
pub fn backup_time(target: Option<&Target>, now: Duration) -> String {
    match target {
        Some(Target::Time(time)) => time.clone(),
        // The clock of the backup's host may be ahead.
        _ => format!("{}+00", Moment::from(now + Duration::from_secs(3600)).plain()),
    }
}

/// The administrator's command for this staging directory: `%p` is its path, `%s` its name, `%t` the time by which the
/// backup must have ended, and `%%` a percent sign.
pub fn expanded(command: &str, copy: &Path, time: &str) -> String {
    let (mut text, mut characters) = (String::new(), command.chars().peekable());
    while let Some(character) = characters.next() {
        match characters.next_if(|next| character == '%' && "pst%".contains(*next)) {
            Some('p') => text += &for_shell(&copy.to_string_lossy()),
            Some('s') => text += &copy.file_name().unwrap_or_default().to_string_lossy(),
            Some('t') => text += &for_shell(time),
            _ => text.push(character),
        }
    }
    text
}

/// A restored `postgresql.auto.conf` without what a backup program has added for its own recovery: a target, and the
/// staging directory in `restore_command`.
pub fn without_recovery(settings: &str, copy: &Path, data: &Path) -> String {
    // From 3.13 on Barman may write the whole path.
    let of_barman = [" barman_wal".to_owned(), "'barman_wal".to_owned(), format!("{}/barman_wal", copy.display())];
    let is_added =
        |line: &str| line.trim_start().starts_with("recovery_target") || of_barman.iter().any(|it| line.contains(it));
    let settings = with_archive_command(settings);
    let lines = settings.split_inclusive('\n').filter(|line| !is_added(line));
    lines.collect::<String>().replace(&*copy.to_string_lossy(), &data.to_string_lossy())
}

/// A configuration file with the `archive_command` that `barman recover` has turned into a comment, and replaced by one
/// that always fails.
pub fn with_archive_command(settings: &str) -> String {
    let (mut text, mut lines) = (String::new(), settings.split_inclusive('\n').peekable());
    while let Some(line) = lines.next() {
        match line.strip_prefix("#BARMAN#") {
            Some(own) if lines.next_if(|next| next.trim() == "archive_command = false").is_some() => text += own,
            _ => text += line,
        }
    }
    text
}

/// `restore_command`, made to fall back on the old data's `pg_wal`, which has what was not archived yet. Only the target
/// timeline's files are taken from there: those of an earlier one may go on beyond its fork. A status above 125 aborts
/// the recovery, and still has to.
pub fn with_old_wal(command: &str, wal: &Path, timeline: Timeline) -> String {
    let wal = for_shell(&wal.to_string_lossy()).replace('%', "%%");
    format!(
        "(\n{command}\n); status=$?; case $status:%f in 0:*) ;; 12[6-9]:* | 1[3-9]?:* | 2??:*) exit $status ;; \
         *:{:08X}????????????????) test -f {wal}/%f && cp {wal}/%f %p ;; *) exit $status ;; esac",
        timeline.0
    )
}

/// How far the cluster is known to have written on this timeline, if a recovery to the end of the archive has stopped well
/// before that. A shutdown's own checkpoint is never archived.
pub fn missed_end(records: &Records, timeline: Timeline, reached: Lsn) -> Option<Lsn> {
    const PAGE: u64 = 8192;
    let ends = records.final_positions.iter().filter(|(_, at, _)| at.timeline == timeline).map(|(_, at, _)| at.end);
    let last = records.record.as_ref().map(|record| record.history.last()).filter(|last| last.timeline == timeline);
    ends.chain(last.map(|last| last.begin)).max().filter(|end| end.bytes_beyond(reached) > PAGE)
}

/// Whether recovery along this history can begin at a backup's start.
pub fn is_on_history(history: &History, (timeline, start): (Timeline, Lsn)) -> bool {
    history.last().timeline == timeline || history.goes_beyond(timeline, start)
}

/// Why a command cannot make a usable copy. Without `%p` or `%s` it would write outside the staging directories.
pub fn unusable(command: &str, has_tablespaces: bool, lacks_archive: bool) -> Option<&'static str> {
    let has = |mark| command.split("%%").any(|part| part.contains(mark));
    match () {
        () if !has("%p") => Some("the command lacks %p, the directory to restore into; add it"),
        () if has_tablespaces && !has("%s") => Some(
            "the command lacks %s; map each tablespace to LOCATION/%s, or end it with '# %s' if the backup has none",
        ),
        () if lacks_archive => Some("restore_command is not set, so a backup would get no WAL; set it"),
        () => None,
    }
}

/// A value of a `backup_label`.
pub fn in_label<'a>(label: &'a str, key: &str) -> Option<&'a str> {
    label.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(": "))
}

/// Where a backup begins. Its control file does not tell: it is copied later, and some programs alter it.
pub fn start_of(label: &str) -> Option<(Timeline, Lsn)> {
    let (start, file) = in_label(label, "START WAL LOCATION")?.split_once(" (file ")?;
    Some((Timeline(u32::from_str_radix(file.get(..8)?, 16).ok()?), start.parse().ok()?))
}

/// The vote of a restored node that the record of synchronous commits counts on. `needed` is where a primary was after
/// the restore, if one was seen; all that the node has ever confirmed lies before that.
pub fn vote_of_restored(vote: Vote, needed: Option<Position>) -> Vote {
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
    fn barmans_own_restore_command_goes_whatever_its_path() {
        let (copy, data) = (Path::new("/d/.copy"), Path::new("/d"));
        for wal in ["barman_wal", "/d/.copy/barman_wal"] {
            let settings = format!("a = 1\nrestore_command = 'cp {wal}/%f %p'\n");
            assert_eq!(without_recovery(&settings, copy, data), "a = 1\n");
        }
        let own = "archive_command = 'rsync %p host:/srv/barman_wals/%f'\n";
        assert_eq!(without_recovery(own, copy, data), own);
    }

    #[test]
    fn a_path_is_one_word_and_is_not_expanded_itself() {
        let command = expanded("get %p /v/%s %%p %f %t", Path::new("/a %s/.c"), &backup_time(None, Duration::ZERO));
        assert_eq!(command, "get '/a %s/.c' /v/.c %p %f '1970-01-01 01:00:00+00'");
    }

    #[test]
    fn a_command_must_keep_to_the_staging_directories() {
        assert!(unusable("get %%p", false, false).is_some() && unusable("get %p", true, false).is_some());
        assert_eq!(unusable("get %p /v/%s", true, false), None);
    }

    #[test]
    fn what_barman_has_changed_is_taken_back() {
        let restored = "a = 1\n#BARMAN#archive_command = 'x %p'\narchive_command = false\n#BARMAN#recovery_target = ''\n\
            restore_command = 'cp barman_wal/%f %p'\nrecovery_end_command = 'rm -fr barman_wal'\n";
        let own = "a = 1\narchive_command = 'x %p'\n#BARMAN#recovery_target = ''\n";
        assert_eq!(without_recovery(restored, Path::new("/c"), Path::new("/d")), own);
        assert_eq!(with_archive_command("archive_command = false\n"), "archive_command = false\n");
    }

    #[test]
    fn a_backup_from_after_the_fork_is_of_another_history() {
        let history = "1@0/0 3@0/200".parse().unwrap();
        let is_on = |timeline, start| is_on_history(&history, (Timeline(timeline), Lsn(start)));
        assert!(is_on(1, 0x100) && is_on(3, 0x300));
        assert!(!is_on(1, 0x300) && !is_on(2, 0x100));
    }

    #[test]
    fn a_recovery_that_ends_before_the_clusters_wal_is_noticed() {
        let left = Position { timeline: Timeline(2), end: Lsn(0x500_0028) };
        let records = Records { final_positions: vec![("a".parse().unwrap(), left, None)], ..Records::default() };
        assert_eq!(missed_end(&records, Timeline(2), Lsn(0x300_0000)), Some(left.end));
        assert_eq!(missed_end(&records, Timeline(2), Lsn(0x500_0000)), None);
        assert_eq!(missed_end(&records, Timeline(1), Lsn(0x300_0000)), None);
    }
}
