//! The log: syslog, or stderr where there is none.

use std::io::Write;
use std::sync::OnceLock;
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use log::{Level, LevelFilter, Log, Metadata, Record};
use nix::libc;
use nix::unistd::getpgrp;
use syslog::{Facility, Severity};

use super::redact::redacted;
use super::{debug, repeats};

/// The most characters in a line. The facts of a verdict need more, and rsyslog takes 8 kB by default.
const LONGEST: usize = 2000;
const LONGEST_FOR_DEBUGGING: usize = 7000;

/// Logging must not delay an action. A hung syslog daemon blocks its clients, so a separate thread talks to it. The
/// thread starts with the first line, since most monitors log nothing.
struct Journal {
    tag: String,
    /// What each message begins with, if it is a JSON object.
    members: Option<String>,
    writer: OnceLock<Sender<Entry>>,
}

enum Entry {
    Line(Level, String),
    Flush(Sender<()>),
}

/// Starts logging under `tag`, for instance `pgbaton(pgsql)`. With `fields`, each message is a JSON object that has them.
pub fn start_log(tag: &str, fields: Option<&[(&str, &str)]>) {
    let journal = Journal { tag: tag.to_owned(), members: fields.map(members), writer: OnceLock::new() };
    if log::set_boxed_logger(Box::new(journal)).is_ok() {
        log::set_max_level(LevelFilter::Debug);
    }
}

/// Starts the debug log of an administrator's command, on standard error, if it was asked for.
pub fn start_command_log() {
    if debug::is_asked_for() && log::set_logger(&StandardError).is_ok() {
        log::set_max_level(LevelFilter::Debug);
    }
}

/// Writes one line of an administrator's command to syslog, for when nobody reads its output any more.
pub fn log_for_absent_user(line: &str) {
    let format =
        syslog::Formatter3164 { facility: Facility::LOG_DAEMON, process: "pgbaton".to_owned(), ..Default::default() };
    let line = redacted(line);
    let write = move || syslog::unix(format).and_then(|mut log| log.warning(line)).is_ok();
    let _ = super::in_time(super::Deadline::after(Duration::from_secs(1)), write);
}

/// The debug log of a command.
struct StandardError;

impl Log for StandardError {
    fn enabled(&self, metadata: &Metadata) -> bool {
        is_ours(metadata)
    }

    fn log(&self, record: &Record) {
        if self.enabled(record.metadata()) {
            eprintln_quietly("pgbaton", record.level(), &for_debugging(record));
        }
    }

    fn flush(&self) {}
}

/// The client library would log each query as it is.
fn is_ours(metadata: &Metadata) -> bool {
    metadata.target().starts_with("pgbaton")
}

/// Every line of the debug log is made here.
fn for_debugging(record: &Record) -> String {
    one_line(&redacted(&record.args().to_string()), LONGEST_FOR_DEBUGGING)
}

fn members(fields: &[(&str, &str)]) -> String {
    let member = |(key, text): &(&str, &str)| format!("\"{key}\":{}", serde_json::Value::from(*text));
    fields.iter().map(member).collect::<Vec<_>>().join(",")
}

/// If no thread can be created, nothing is logged.
fn start_writer(tag: String) -> Sender<Entry> {
    let (sender, receiver) = mpsc::channel();
    let _ = std::thread::Builder::new().name("log".to_owned()).spawn(move || write_all(&tag, &receiver));
    sender
}

/// Waits until what was logged has been written, 300 ms at most.
pub fn flush_log() {
    log::logger().flush();
}

impl Log for Journal {
    fn enabled(&self, metadata: &Metadata) -> bool {
        is_ours(metadata) && (metadata.level() <= Level::Info || debug::is_on())
    }

    fn log(&self, record: &Record) {
        if self.enabled(record.metadata()) {
            let mut line = match record.level() {
                Level::Debug | Level::Trace => for_debugging(record),
                Level::Error | Level::Warn | Level::Info => one_line(&record.args().to_string(), LONGEST),
            };
            if record.level() <= Level::Warn && record.target() != repeats::NEWS && repeats::is_repeated(&line) {
                return log::debug!("still: {line}");
            }
            if let Some(first) = &self.members {
                line = format!("{{{first},{}}}", members(&[("level", record.level().as_str()), ("message", &line)]));
            }
            let _ = self.writer.get_or_init(|| start_writer(self.tag.clone())).send(Entry::Line(record.level(), line));
        }
    }

    fn flush(&self) {
        let (done, written) = mpsc::channel();
        if self.writer.get().is_some_and(|writer| writer.send(Entry::Flush(done)).is_ok()) {
            let _ = written.recv_timeout(Duration::from_millis(300));
        }
    }
}

fn write_all(tag: &str, entries: &Receiver<Entry>) {
    // The process that Pacemaker has started, and names in its own log, leads the group.
    let sender = format!("{tag}[{}]", getpgrp());
    let mut syslog = None;
    for entry in entries {
        match entry {
            Entry::Flush(done) => drop(done.send(())),
            Entry::Line(level, line) => {
                let message = format!("<{}>{} {sender}: {line}", priority(level), local_time(SystemTime::now()));
                let logger = syslog.get_or_insert_with(|| syslog::unix(()).ok());
                let is_written = logger.as_mut().is_some_and(|logger| write!(logger.backend, "{message}").is_ok());
                if !is_written || debug::is_traced() {
                    eprintln_quietly(tag, level, &line);
                }
            }
        }
    }
}

fn priority(level: Level) -> i32 {
    let severity = match level {
        Level::Error => Severity::LOG_ERR,
        Level::Warn => Severity::LOG_WARNING,
        Level::Info => Severity::LOG_NOTICE,
        Level::Debug | Level::Trace => Severity::LOG_DEBUG,
    };
    Facility::LOG_DAEMON as i32 | severity as i32
}

/// The local time in syslog's format: `Dec  8 15:04:05`. The formatters of the `syslog` crate know only UTC.
fn local_time(time: SystemTime) -> String {
    let seconds = time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let seconds = libc::time_t::try_from(seconds).unwrap_or_default();
    let mut text = [0_u8; 32];
    // SAFETY: all pointers are to values that live here, and strftime(3) writes no more than there is room for. The time zone
    // comes from the environment, which nothing in this program changes. A `tm` of zeros is a valid one.
    let length = unsafe {
        let mut parts = std::mem::zeroed();
        libc::localtime_r(&seconds, &mut parts);
        libc::strftime(text.as_mut_ptr().cast(), text.len(), c"%b %e %T".as_ptr(), &parts)
    };
    String::from_utf8_lossy(&text[..length]).into_owned()
}

/// `eprintln!` panics when stderr is closed.
fn eprintln_quietly(tag: &str, level: Level, line: &str) {
    let _ = writeln!(std::io::stderr(), "{tag}: {level}: {line}");
}

/// A value from outside must not be able to forge a second line.
fn one_line(text: &str, longest: usize) -> String {
    text.chars().map(|c| if c.is_control() { ' ' } else { c }).take(longest).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_is_the_local_one() {
        for seconds in [951_782_399, 1_795_201_234] {
            let mut date = std::process::Command::new("date");
            date.args(["-d", &format!("@{seconds}"), "+%b %e %T"]).env("LC_ALL", "C");
            let date = String::from_utf8(date.output().unwrap().stdout).unwrap();
            assert_eq!(local_time(UNIX_EPOCH + Duration::from_secs(seconds)), date.trim_end());
        }
    }

    #[test]
    fn a_line_stays_one_line() {
        assert_eq!(one_line("a\nb\u{1b}[31m", LONGEST), "a b [31m");
        assert_eq!(one_line(&"x".repeat(10_000), LONGEST).len(), 2000);
    }
}
