//! This node's logs for a span of time: from the journal, or from files.

use std::collections::VecDeque;
use std::fs;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use flate2::read::MultiGzDecoder;

use super::server_messages::{Filter, Format};
use crate::instance::Instance;
use crate::policy::report::log_time::Calendar;
use crate::policy::server_messages::Known;
use crate::sys::{Deadline, Owner, Program, ProgramError, open_untrusted, read_as};
use crate::types::{Moment, size};

/// The most that is kept of one log. The end of the span counts most.
const KEPT: usize = 4 << 20;
const LONGEST_MESSAGE: usize = 16 << 10;
/// How much of the end of a file is searched.
const SEARCHED: u64 = 256 << 20;
const JOURNAL_ENTRIES: usize = 40_000;

/// What is wanted of the logs.
#[derive(Clone, Debug)]
pub struct Span {
    pub times: RangeInclusive<Moment>,
    pub calendar: Calendar,
    /// The user whose files and links root must not trust.
    pub user: Option<Owner>,
    pub deadline: Deadline,
    /// For a log of PostgreSQL's: only these of its messages are wanted.
    pub known: Option<Known>,
}

/// The messages of one log, oldest first. A message may have several lines.
#[derive(Debug, Default)]
pub struct Log {
    pub messages: VecDeque<String>,
    bytes: usize,
    /// What is missing, and why.
    pub gaps: Vec<String>,
}

impl Log {
    fn add(&mut self, message: String) {
        self.bytes += message.len() + 1;
        self.messages.push_back(message);
        while self.bytes > KEPT {
            self.bytes -= self.messages.pop_front().map_or(self.bytes, |oldest| oldest.len() + 1);
            self.note_gap(format!(
                "only its last {} are kept; give an earlier --until for the rest",
                size(KEPT as u64)
            ));
        }
    }

    fn add_through(&mut self, filter: &mut Option<Filter<'_>>, message: String) {
        match filter {
            Some(filter) => filter.take(&message).into_iter().for_each(|shown| self.add(shown)),
            None => self.add(message),
        }
    }

    fn finish(&mut self, filter: Option<Filter<'_>>) {
        filter.into_iter().flat_map(Filter::finish).for_each(|shown| self.add(shown));
    }

    fn note_gap(&mut self, gap: String) {
        if !self.gaps.contains(&gap) {
            self.gaps.push(gap);
        }
    }
}

impl Span {
    /// What these programs have sent to syslog.
    pub fn of_syslog(&self, tags: &[String]) -> Log {
        // A journal may be volatile, or too small for the span.
        let journal = self.of_journal(tags);
        let file = ["/var/log/syslog", "/var/log/messages"].into_iter().map(Path::new).find(|file| file.exists());
        let of_file = self.read(&file.map(with_rotated).unwrap_or_default(), Some(tags));
        let (mut longer, other) =
            if of_file.messages.len() > journal.messages.len() { (of_file, journal) } else { (journal, of_file) };
        if other.messages.is_empty() {
            longer.gaps.extend(other.gaps);
        }
        longer
    }

    fn of_journal(&self, tags: &[String]) -> Log {
        let (since, until) =
            (format!("--since=@{}", self.times.start().0), format!("--until=@{}", self.times.end().0 + 1));
        let tool = Program::new("journalctl").args(["--quiet", "--utc", "--output=short-iso-precise", &since, &until]);
        let tool = tool.args(["--reverse", &format!("--lines={JOURNAL_ENTRIES}")]);
        let tool = tool.args(tags.iter().map(|tag| format!("--identifier={tag}")));
        let text = match tool.run(self.deadline.at_most(self.deadline.remaining() / 2)) {
            Ok(text) => text,
            Err(ProgramError::Start { .. }) => return Log::default(),
            Err(error) => return Log { gaps: vec![error.to_string()], ..Log::default() },
        };
        let (lines, mut log) = (Vec::from_iter(text.lines()), Log::default());
        let messages: Vec<_> = lines.chunk_by(|_, next| next.starts_with(' ')).collect();
        if messages.len() >= JOURNAL_ENTRIES {
            log.note_gap(format!(
                "only its last {JOURNAL_ENTRIES} messages are kept; give an earlier --until for the rest"
            ));
        }
        let mut filter = self.filter(Format::Syslog);
        messages.into_iter().rev().for_each(|message| log.add_through(&mut filter, message.join("\n")));
        log.finish(filter);
        log
    }

    /// These files, with what logrotate has made of them.
    pub fn of_files(&self, files: &[&str]) -> Log {
        self.read(&Vec::from_iter(files.iter().flat_map(|file| with_rotated(Path::new(file)))), None)
    }

    /// What the server writes until its logging collector runs.
    pub fn of_server(&self, instance: &Instance) -> Log {
        let mut files = with_rotated(instance.log_file());
        // That of a major upgrade quotes the schema, with the passwords of roles and subscriptions.
        files.retain(|file| !file.to_string_lossy().contains(".upgrade"));
        self.read(&files, None)
    }

    /// The logging collector's files. Their directory may have others.
    pub fn of_collector(&self, instance: &Instance) -> Log {
        let data = instance.data_directory();
        let listed =
            self.user.as_ref().and_then(|user| read_as(&data.join("current_logfiles"), user, 8192, self.deadline).ok());
        let listed = String::from_utf8_lossy_owned(listed.unwrap_or_default());
        let current =
            data.join(listed.lines().find_map(|line| line.split_once(' ')).map_or("log/x.log", |(_, path)| path));
        let ending = format!(".{}", current.extension().unwrap_or_default().to_string_lossy());
        let is_log = |name: &str| name.contains(".log") || (ending.len() > 1 && name.contains(&ending));
        let is_meant = |file: &Path| file == current || is_log(&file.file_name().unwrap_or_default().to_string_lossy());
        self.read(&beside(&current, is_meant), None)
    }

    fn filter(&self, format: Format) -> Option<Filter<'_>> {
        self.known.as_ref().map(|known| Filter::new(known, format))
    }

    /// With `tags`, the files are syslog's.
    fn read(&self, files: &[PathBuf], tags: Option<&[String]>) -> Log {
        let since = UNIX_EPOCH + Duration::from_secs(self.times.start().0);
        let mut log = Log::default();
        for file in
            files.iter().filter(|file| fs::metadata(file).and_then(|it| it.modified()).is_ok_and(|at| at >= since))
        {
            if let Err(error) = self.read_file(file, tags, &mut log) {
                log.note_gap(format!("cannot read {}: {error}", file.display()));
            }
        }
        log
    }

    fn read_file(&self, path: &Path, tags: Option<&[String]>, log: &mut Log) -> io::Result<()> {
        let mut file = open_untrusted(path, self.user.as_ref(), self.deadline)?;
        let skipped = file.metadata()?.len().saturating_sub(SEARCHED);
        let mut filter = self.filter(if tags.is_some() { Format::Syslog } else { Format::of_file(path) });
        let mut add = |log: &mut Log, message: String| {
            if tags.is_none_or(|tags| has_tag(&message, tags)) {
                log.add_through(&mut filter, message);
            }
        };
        let read = match path.extension().and_then(|it| it.to_str()) {
            Some("gz") => self.read_lines(BufReader::new(MultiGzDecoder::new(file)), false, &mut |it| add(log, it)),
            Some("xz" | "zst" | "bz2") => Err(io::Error::other("only gzip's compression is understood")),
            _ => {
                if skipped > 0 {
                    log.note_gap(format!("only the last {} of {} were searched", size(SEARCHED), path.display()));
                }
                file.seek(SeekFrom::Start(skipped))?;
                self.read_lines(BufReader::new(file), skipped > 0, &mut |it| add(log, it))
            }
        };
        log.finish(filter);
        read
    }

    /// A message that is cut at its beginning may have lost what marks a secret, so it is left out.
    fn read_lines(&self, mut lines: impl BufRead, is_cut: bool, add: &mut dyn FnMut(String)) -> io::Result<()> {
        let (mut message, mut time, mut line) = (String::new(), None, Vec::new());
        let mut finish = |message: String, time: Option<Moment>| {
            if time.map_or(!is_cut, |time| self.times.contains(&time)) && !message.is_empty() {
                add(message);
            }
        };
        while (&mut lines).take(LONGEST_MESSAGE as u64).read_until(b'\n', &mut line)? > 0 {
            if self.deadline.has_passed() {
                return Err(io::ErrorKind::TimedOut.into());
            }
            if line.last() != Some(&b'\n') {
                lines.skip_until(b'\n')?;
            }
            let text = String::from_utf8_lossy(&line);
            let is_indented = text.starts_with([' ', '\t']);
            let own_time = if is_indented { None } else { self.calendar.time_of(&text) };
            if own_time.is_some() || (time.is_none() && !is_indented) {
                finish(std::mem::replace(&mut message, text.trim_end().to_owned()), time);
                time = own_time;
            } else if message.len() < LONGEST_MESSAGE {
                message = format!("{message}\n{}", text.trim_end());
            }
            line.clear();
        }
        finish(message, time);
        Ok(())
    }
}

/// The tag ends with a colon. The words after it may be another program's, such as a statement that the server logs.
fn has_tag(message: &str, tags: &[String]) -> bool {
    let head = message.split_once(": ").map_or(message, |(head, _)| head);
    head.split_whitespace().take(6).any(|word| tags.iter().any(|tag| word.split('[').next() == Some(tag)))
}

fn with_rotated(file: &Path) -> Vec<PathBuf> {
    beside(file, |other| other.to_string_lossy().starts_with(&*file.to_string_lossy()))
}

/// The files in the same directory, oldest first.
fn beside(file: &Path, is_meant: impl Fn(&Path) -> bool) -> Vec<PathBuf> {
    let entries = file.parent().and_then(|directory| fs::read_dir(directory).ok()).into_iter().flatten().flatten();
    let mut files: Vec<_> = entries.map(|entry| entry.path()).filter(|path| is_meant(path)).collect();
    files.sort_by_cached_key(|path| fs::metadata(path).and_then(|it| it.modified()).ok());
    files
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    fn span() -> Span {
        let [since, now] = ["2020-01-01T02:00:00Z", "2020-01-01T03:00:00Z"].map(|time| time.parse().unwrap());
        let (calendar, deadline) = (Calendar { now, offset: 0 }, Deadline::after(Duration::from_secs(600)));
        Span { times: since..=now, calendar, user: None, deadline, known: None }
    }

    #[test]
    fn whole_messages_of_the_span_are_taken_from_rotated_files_too() {
        let directory = tempfile::tempdir().unwrap();
        let mut rotated = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        rotated.write_all(b"2020-01-01 01:59:59 UTC early\n\tearly\n2020-01-01 02:00:00 UTC one\n\ttwo\n").unwrap();
        fs::write(directory.path().join("a.log.1.gz"), rotated.finish().unwrap()).unwrap();
        fs::write(directory.path().join("a.log"), "2020-01-01 03:00:01 UTC late\nlate\n").unwrap();
        let log = span().of_files(&[directory.path().join("a.log").to_str().unwrap()]);
        assert_eq!((log.messages, log.gaps), (["2020-01-01 02:00:00 UTC one\n\ttwo".to_owned()].into(), vec![]));
    }

    #[test]
    fn the_end_of_a_long_log_is_kept() {
        let text = format!("{}\n", "x".repeat(100_000)).repeat(400) + "end\n";
        let mut log = Log::default();
        span().read_lines(text.as_bytes(), false, &mut |it| log.add(it)).unwrap();
        assert!(log.messages.iter().map(String::len).sum::<usize>() <= KEPT && log.gaps.len() == 1, "{:?}", log.gaps);
        assert_eq!(log.messages.back().unwrap(), "end");
    }
}
