//! Finds the cause of a failure in what PostgreSQL has logged, in any of its formats and with any `log_line_prefix`.
//!
//! The cause goes into exit reasons and attributes, and so into the logs of all nodes. It must therefore quote nothing
//! that a client has sent.

pub mod formats;

use formats::Record;

/// In English, and where translations differ.
const ERRORS: [&str; 14] = [
    "FATAL",
    "PANIC",
    "ERROR",
    "FATALE",
    "FATALT",
    "PANICO",
    "PANIK",
    "ВАЖНО",
    "ПАНИКА",
    "ФАТАЛЬНО",
    "ПАНІКА",
    "ფატალური",
    "致命错误",
    "치명적오류",
];

/// The labels of lines that continue a message.
const DETAILS: [&str; 4] = ["DETAIL", "CONTEXT", "HINT", "STATEMENT"];

/// Errors that only sum up. Their cause was logged just before, at the level `LOG`.
/// The last two are the same in all translations.
const SUMMARIES: [&str; 5] = ["could not create any", "no socket created", "contains errors", "TCP/IP", "pg_hba.conf"];

/// What may be logged between a cause and its summary.
const ROUTINE: [&str; 2] = ["starting PostgreSQL", "skipping missing"];

/// Errors that end no server: those of clients that come too early, and of a WAL receiver.
const HARMLESS: [&str; 8] = [
    "connection to client lost",
    "no pg_hba.conf entry",
    "pg_hba.conf rejects",
    "the database system is",
    "could not connect to the primary server",
    "could not receive data from WAL stream",
    "terminating walreceiver process",
    "terminating connection",
];

/// The errors of a WAL receiver. Its complaint about a malformed `primary_conninfo` is left out: that may quote a password.
const OF_RECEIVER: [&str; 7] = [
    "could not connect to the primary server",
    "could not start WAL streaming",
    "could not receive data from WAL stream",
    "could not receive timeline history file",
    "terminating walreceiver due to timeout",
    "database system identifier differs between the primary and standby",
    "of the primary is behind recovery timeline",
];

/// The most that a postmaster and its remaining processes log after one of them has failed.
const LINES_OF_SHUTDOWN: usize = 20;

/// How many characters of a message are kept.
const LONGEST: usize = 400;

/// The room for the level before a message, and for the parentheses around a detail.
const FRAME: usize = 16;

#[derive(Debug, Default)]
struct Message {
    level: String,
    text: String,
    details: Vec<String>,
    has_statement: bool,
}

impl Message {
    /// Returns whether it is kept. The detail of a process's end is its query, and a context may quote rows, unless it
    /// is a record of the WAL or a line of a file.
    fn add(&mut self, label: &str, text: String) -> bool {
        self.has_statement |= label == "STATEMENT" && !text.is_empty();
        let is_own = match label {
            "CONTEXT" => text.starts_with("WAL") || text.starts_with("line ") || text.contains(".conf"),
            "STATEMENT" => false,
            _ => !self.text.contains("(PID "),
        };
        let is_kept = is_own && !text.is_empty();
        self.details.extend(is_kept.then_some(text));
        is_kept
    }

    /// An `ERROR` ends only a statement, and a line with an unknown label may be that statement.
    fn is_of_server(&self) -> bool {
        !self.has_statement && !matches!(self.level.as_str(), "ERROR" | "")
    }

    /// Of a long detail or hint it has the whole sentences that fit.
    fn in_full(&self) -> String {
        let mut text = self.text.clone();
        for detail in &self.details {
            let ends = detail.match_indices(". ").map(|(at, _)| at).chain([detail.trim_end_matches('.').len()]);
            if let Some(end) = ends.filter(|end| text.len() + end + FRAME <= LONGEST).last() {
                text += &format!(" ({})", &detail[..end]);
            }
        }
        text
    }

    fn is_error(&self) -> bool {
        ERRORS.contains(&self.level.as_str()) && !HARMLESS.iter().any(|words| self.text.contains(words))
    }

    fn is_end_of_process(&self) -> bool {
        let ends = [") was terminated by signal", ") exited with exit code"];
        self.text.split_once(" (PID ").is_some_and(|(_, rest)| ends.iter().any(|end| rest.contains(end)))
    }

    /// From version 16 on, `could not load pg_hba.conf` has the path of `hba_file`.
    fn is_summary(&self) -> bool {
        self.text.starts_with("could not load /") || SUMMARIES.iter().any(|words| self.text.contains(words))
    }
}

/// The last error in a program's output, with its cause first.
pub fn failure(output: &str) -> Option<String> {
    last_error(&messages(output))
}

/// Like `failure`, for the log of a server that may have had clients.
pub fn failure_of_server(log: &str) -> Option<String> {
    last_error(&of_server(log))
}

fn last_error(all: &[Message]) -> Option<String> {
    let at = all.iter().rposition(Message::is_error)?;
    let error = format!("{}: {}", all[at].level, all[at].in_full());
    let cause =
        all[..at].iter().rfind(|it| it.level == "LOG" && !ROUTINE.iter().any(|words| it.text.starts_with(words)));
    Some(match cause.filter(|_| all[at].is_summary()) {
        Some(cause) => format!("{}; {}", shortened(&cause.in_full()), shortened(&error)),
        None => shortened(&error),
    })
}

/// Why a server has exited by itself, if its log ends with that. An earlier error may be any client's.
pub fn cause_of_exit(log: &str) -> Option<String> {
    let all = of_server(log);
    let at = all.iter().rposition(|it| it.is_end_of_process() || it.text.starts_with(ROUTINE[0]))?;
    let is_fatal = |it: &Message| it.text.starts_with("startup process") || it.text.contains("terminated by signal");
    let end = all.get(at).filter(|it| it.is_end_of_process() && is_fatal(it) && all.len() - at <= LINES_OF_SHUTDOWN)?;
    let error = all[at.saturating_sub(2)..at].iter().rfind(|it| it.is_error());
    Some(shortened(&error.map_or_else(|| end.in_full(), |error| format!("{}: {}", error.level, error.in_full()))))
}

/// For a log without an error: the end of a process, else what was printed before logging began.
pub fn last_sign(log: &str) -> Option<String> {
    if let Some(end) = of_server(log).iter().rfind(|it| it.is_end_of_process()) {
        return Some(shortened(&end.in_full()));
    }
    let early = log.lines().take_while(|line| message(line).is_none()).filter(|line| !line.trim().is_empty());
    let lines = early.clone().skip_while(|line| !line.contains("postgres: "));
    // Where the control file cannot be opened, the cause is in the third line.
    let cause = lines.clone().find_map(|line| line.strip_prefix("but "));
    cause.or_else(|| lines.clone().next()).or_else(|| early.clone().next()).map(shortened)
}

/// Why a recovery towards a target has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EndOfRecovery {
    ArchiveEnded { last_commit: Option<String> },
    BackupIsNewer,
    OtherHistory,
}

/// From the messages of `PerformWalRecovery` and `InitWalRecovery` in xlogrecovery.c.
pub fn end_of_recovery(log: &str) -> Option<EndOfRecovery> {
    if log.contains("recovery ended before configured recovery target was reached") {
        let last_commit =
            log.lines().rev().find_map(|line| line.split_once("last completed transaction was at log time "));
        Some(EndOfRecovery::ArchiveEnded { last_commit: last_commit.map(|(_, time)| time.trim().to_owned()) })
    } else if log.contains("stop point is before consistent recovery point") {
        Some(EndOfRecovery::BackupIsNewer)
    } else if log.contains("is not a child of this server's history")
        || log.contains("does not contain minimum recovery point")
    {
        Some(EndOfRecovery::OtherHistory)
    } else {
        None
    }
}

/// Why the WAL receiver has ended last, unless one has begun to stream since.
pub fn receivers_failure(log: &str) -> Option<String> {
    let is_failure = |it: &Message| OF_RECEIVER.iter().any(|words| it.text.contains(words));
    let is_success = |it: &Message| it.text.contains("started streaming WAL");
    let last = of_server(log).into_iter().rfind(|it| is_failure(it) || is_success(it))?;
    is_failure(&last).then(|| shortened(&last.in_full()))
}

fn shortened(text: &str) -> String {
    text.trim().chars().take(LONGEST).collect()
}

/// Without those of clients' statements, as far as their label or their English beginning tells.
fn of_server(log: &str) -> Vec<Message> {
    let is_logged = |it: &Message| ["statement: ", "duration: ", "execute "].iter().any(|s| it.text.starts_with(s));
    messages(log).into_iter().filter(|it| it.is_of_server() && !is_logged(it)).collect()
}

fn messages(log: &str) -> Vec<Message> {
    let mut all: Vec<Message> = Vec::new();
    let mut is_in_detail = false;
    for line in log.lines() {
        // The further lines of a text begin with a tab.
        if let Some(rest) = line.strip_prefix('\t') {
            if let Some(detail) = all.last_mut().and_then(|last| last.details.last_mut()).filter(|_| is_in_detail) {
                *detail += &format!(" {}", rest.trim());
            }
            continue;
        }
        let Some(found) = message(line) else { continue };
        is_in_detail = false;
        match all.last_mut() {
            Some(last) if DETAILS.contains(&found.level.as_str()) => is_in_detail = last.add(&found.level, found.text),
            None if DETAILS.contains(&found.level.as_str()) => {}
            _ => all.push(found),
        }
    }
    all
}

fn message(line: &str) -> Option<Message> {
    formats::of_json(line).or_else(|| formats::of_csv(line)).map(of_record).or_else(|| of_text(line))
}

/// Two blanks follow the level.
fn of_text(line: &str) -> Option<Message> {
    let (prefix, text) = line.split_once(":  ")?;
    // A prefix need not end with a blank.
    let known = ERRORS.into_iter().chain(DETAILS).chain(["LOG"]).find(|level| prefix.trim_end().ends_with(level));
    let (level, text) = (known.unwrap_or_default().to_owned(), formats::without_sqlstate(text).to_owned());
    Some(Message { level, text, ..Message::default() })
}

fn of_record(Record { level, text, detail, hint, context, statement, .. }: Record) -> Message {
    let mut message = Message { level, text, ..Message::default() };
    for (label, text) in [("DETAIL", detail), ("HINT", hint), ("CONTEXT", context), ("STATEMENT", statement)] {
        message.add(label, text);
    }
    message
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn only_a_log_that_ends_with_the_servers_exit_tells_its_cause() {
        let exit = "FATAL:  directory \"/fast\" does not exist\nLOG:  startup process (PID 7) exited with exit code 1\n\
                    LOG:  database system is shut down\n";
        assert_eq!(cause_of_exit(exit).unwrap(), "FATAL: directory \"/fast\" does not exist");
        assert_eq!(cause_of_exit(&format!("{exit}LOG:  starting PostgreSQL 15\n")), None);
        assert_eq!(cause_of_exit("FATAL:  password authentication failed\n"), None);
        assert_eq!(cause_of_exit("LOG:  background worker \"launcher\" (PID 7) exited with exit code 1\n"), None);
    }

    #[test]
    fn a_receivers_failure_counts_until_one_streams() {
        let refused =
            "FATAL:  could not connect to the primary server: connection to server at \"a\" failed: no entry\n";
        let (started, other) = ("LOG:  started streaming WAL from primary at 0/0\n", "FATAL:  role is unknown\n");
        let gone = "FATAL:  could not receive data from WAL stream: ERROR:  requested WAL segment 1 has been removed\n";
        let found = |lines: &[&str]| receivers_failure(&lines.concat());
        assert_eq!(found(&[started, refused, other]).as_deref(), refused.trim().strip_prefix("FATAL:  "));
        assert_eq!(found(&[refused, started, other]), None);
        assert!(found(&[refused, started, gone]).unwrap().ends_with("segment 1 has been removed"));
        assert_eq!(found(&["FATAL:  invalid connection string syntax: missing \"=\" after \"secret\"\n"]), None);
    }

    #[test]
    fn errors_of_clients_and_of_the_wal_receiver_do_not_hide_the_cause() {
        let noise = "[7] FATAL:  the database system is starting up\n\
            [8] FATAL:  could not connect to the primary server: Connection refused\n";
        let full = "12:00 UTCPANIC:  53100: could not write to file \"x\": No space left on device\n";
        let cause = "PANIC: could not write to file \"x\": No space left on device";
        assert_eq!(failure(&format!("{full}{noise}")).unwrap(), cause);
        let killed = "startup process (PID 6) was terminated by signal 9: Killed";
        let log = format!("{noise}[5] LOG:  {killed}\n[5] LOG:  database system is shut down\n");
        assert_eq!((failure(&log), last_sign(&log).as_deref()), (None, Some(killed)));
    }

    #[test]
    fn no_cause_quotes_a_client() {
        let clients = "LOG:  statement: select 'hush (PID 1) was terminated by signal\n\tFATAL:  hush'\n\
            ERROR:  invalid input syntax for type integer: \"hush\"\n\
            STATEMENT:  select 'hush could not start WAL streaming'\n\
            FATAL:  under exit_on_error: hush\nSTATEMENT:  select\n";
        let found = |log| [failure_of_server(log), cause_of_exit(log), last_sign(log), receivers_failure(log)];
        assert_eq!(found(clients), [None, None, None, None]);
        let killed = "server process (PID 7) was terminated by signal 9: Killed";
        let log = format!("{clients}LOG:  {killed}\nDETAIL:  Failed process was running: select\n\thush\n");
        assert_eq!(found(&log), [None, Some(killed.to_owned()), Some(killed.to_owned()), None]);
        assert_eq!(failure_of_server("PANIC:  full\nCONTEXT:  COPY t, line 1: \"hush\"\n").unwrap(), "PANIC: full");
    }

    #[test]
    fn a_hint_ends_with_a_sentence() {
        let hint = |rest: &str| failure(&format!("FATAL:  no memory\nHINT:  Ask for\n\tless. Or {rest}.\n")).unwrap();
        assert_eq!(hint("buy more"), "FATAL: no memory (Ask for less. Or buy more)");
        assert_eq!(hint(&"buy more ".repeat(50)), "FATAL: no memory (Ask for less)");
    }

    proptest! {
        #![proptest_config(crate::types::seeded())]

        #[test]
        fn nonsense_never_panics(log in "(FATAL|LOG|HINT|:  |,,,,|,|\"|XX000|contains errors|ä|\n)*") {
            let _ = (failure(&log), last_sign(&log));
        }
    }
}
