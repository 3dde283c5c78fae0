//! Which of PostgreSQL's messages may leave the machine in a report?
//!
//! Any part of a message may quote an application's values, so only what is known to have none is shown:
//!
//! | the message | is shown |
//! |---|---|
//! | is a `PANIC`, which no application can raise | with its first line |
//! | is about the server's own work, its files or its slots | the same, and with such details |
//! | reads like that, but has a statement's context, as from `RAISE` | with its wording, and nothing that was filled in |
//! | says what has happened to a client | the same |
//! | is any other | with its level |

mod known;

use crate::secret_names::HIDDEN;

/// What stands for a message of which nothing may be shown.
pub fn or_hidden(shown: Option<&str>) -> &str {
    shown.unwrap_or(HIDDEN)
}

/// What a line of the log begins with, after its prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Label {
    /// That of a new message.
    Level(&'static str),
    Detail,
    Hint,
    Context,
    /// A statement, or a place in PostgreSQL's sources.
    Other,
}

const LEVELS: [&str; 8] = ["DEBUG", "LOG", "INFO", "NOTICE", "WARNING", "ERROR", "FATAL", "PANIC"];

const FURTHER_LINES: [(&str, Label); 6] = [
    ("DETAIL:  ", Label::Detail),
    ("HINT:  ", Label::Hint),
    ("CONTEXT:  ", Label::Context),
    ("STATEMENT:  ", Label::Other),
    ("QUERY:  ", Label::Other),
    ("LOCATION:  ", Label::Other),
];

/// One message, in any of the log's formats.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Message {
    /// In English.
    pub level: &'static str,
    pub text: String,
    pub details: Vec<(Label, String)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Subject {
    Server,
    Storage,
    Client,
}

/// The beginning of a format: the pieces between its placeholders.
#[derive(Clone, Debug)]
struct Wording {
    pieces: Vec<String>,
    subject: Subject,
}

impl Wording {
    fn of(format: &str, subject: Subject) -> Self {
        let mut pieces = vec![String::new()];
        let mut rest = format.lines().next().unwrap_or_default();
        while let Some((before, after)) = rest.split_once('%') {
            let conversion = after.trim_start_matches(|c: char| c.is_ascii_digit() || "$.*lz".contains(c));
            let last = pieces.len() - 1;
            pieces[last] += before;
            if conversion.starts_with('%') {
                pieces[last].push('%');
            } else {
                pieces.push(String::new());
            }
            rest = conversion.get(1..).unwrap_or_default();
        }
        let last = pieces.len() - 1;
        pieces[last] += rest;
        Wording { pieces, subject }
    }

    /// What follows the wording, if the text has it.
    fn rest_of<'a>(&self, text: &'a str) -> Option<&'a str> {
        let mut rest = text.strip_prefix(self.pieces.first()?)?;
        for piece in &self.pieces[1..] {
            let (filled_in, after) = rest.split_once(piece)?;
            // The name of a process may come first, but not `statement: ...`.
            if rest.len() == text.len() && filled_in.contains([':', '(', '\'']) {
                return None;
            }
            rest = after;
        }
        Some(rest)
    }

    fn without_values(&self, text: &str) -> String {
        let wording = self.pieces.join(HIDDEN);
        let is_complete = wording.ends_with(HIDDEN) || self.rest_of(text) == Some("");
        if is_complete { wording } else { format!("{wording} {HIDDEN}") }
    }
}

/// The labels and messages that are known, in English and in the server's language.
#[derive(Clone, Debug)]
pub struct Known {
    labels: Vec<(String, Label)>,
    wordings: Vec<Wording>,
}

impl Known {
    /// `translations` are all of the server's formats, each in English and as it logs them.
    pub fn new(translations: &[(String, String)]) -> Self {
        let lists = [
            (known::OF_SERVER, Subject::Server),
            (known::OF_STORAGE, Subject::Storage),
            (known::WORDING_ONLY, Subject::Client),
        ];
        let mut wordings = Vec::new();
        for (list, subject) in lists {
            for beginning in list.lines() {
                wordings.push(Wording::of(beginning, subject));
                let translated = translations.iter().filter(|(english, _)| english.starts_with(beginning));
                wordings.extend(translated.map(|(_, format)| Wording::of(format, subject)));
            }
        }
        let spellings = |english: &'static str| {
            let translated = translations.iter().filter(move |(it, _)| it == english);
            translated.map(|(_, it)| it.as_str()).chain([english])
        };
        let mut labels = Vec::new();
        for level in LEVELS {
            labels.extend(spellings(level).map(|it| (format!("{it}:  "), Label::Level(level))));
        }
        for (english, label) in FURTHER_LINES {
            labels.extend(spellings(english).map(|it| (it.to_owned(), label)));
        }
        Known { labels, wordings }
    }

    /// A line's prefix, label and text. Only the first label counts, since a statement may quote others.
    pub fn labelled<'a>(&self, line: &'a str) -> Option<(&'a str, Label, &'a str)> {
        let found = self.labels.iter().filter_map(|(words, label)| Some((line.find(words)?, words.len(), *label)));
        let (at, length, label) = found.min_by_key(|(at, ..)| *at)?;
        let prefix = &line[..at];
        let has_unknown_label = prefix.contains(":  ") || prefix.contains(" : ");
        (!has_unknown_label).then(|| (prefix, label, &line[at + length..]))
    }

    /// The English name of a level, as `csvlog` and `jsonlog` have it.
    pub fn level(&self, name: &str) -> Option<&'static str> {
        match self.labelled(&format!("{name}:  ")) {
            Some(("", Label::Level(level), _)) => Some(level),
            _ => None,
        }
    }

    /// The text of a message with its details, or `None` if nothing of it may be shown.
    pub fn shown(&self, message: &Message) -> Option<String> {
        let text = first_line(&message.text);
        let is_own = |text: &str| self.wording_of(text).is_some_and(|it| it.subject != Subject::Client);
        if message.level != "PANIC" {
            let wording = self.wording_of(text)?;
            let is_of_statement = message.details.iter().any(|(label, it)| *label == Label::Context && !is_own(it));
            let is_whole = match wording.subject {
                Subject::Server => message.level != "ERROR",
                Subject::Storage => true,
                Subject::Client => false,
            };
            if is_of_statement || !is_whole {
                return Some(wording.without_values(text));
            }
        }
        let mut shown = text.to_owned();
        for (label, detail) in message.details.iter().filter(|(label, it)| *label != Label::Other && is_own(it)) {
            let words = FURTHER_LINES.iter().find(|(_, it)| it == label).map_or("", |(words, _)| words);
            shown += &format!("\n\t{words}{}", first_line(detail));
        }
        Some(shown)
    }

    fn wording_of(&self, text: &str) -> Option<&Wording> {
        self.wordings.iter().find(|wording| wording.rest_of(first_line(text)).is_some())
    }
}

/// Whether a line without a label may be shown.
pub fn is_of_known_program(line: &str) -> bool {
    known::PROGRAMS.iter().any(|name| line.starts_with(name))
}

fn first_line(text: &str) -> &str {
    text.lines().next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(level: &'static str, text: &str, details: &[(Label, &str)]) -> Option<String> {
        let details = details.iter().map(|(label, text)| (*label, (*text).to_owned())).collect();
        Known::new(&[]).shown(&Message { level, text: text.to_owned(), details })
    }

    #[test]
    fn only_the_servers_own_words_are_shown() {
        let killed = "server process (PID 7) was terminated by signal 9: Killed";
        assert_eq!(shown("LOG", killed, &[(Label::Detail, "Failed process was running: hush")]).unwrap(), killed);
        let end = [(Label::Detail, "End of WAL reached on timeline 1 at 0/5000000.")];
        assert!(shown("LOG", "replication terminated by primary server", &end).unwrap().ends_with("0/5000000."));
        assert_eq!(shown("PANIC", "anything", &[(Label::Context, "COPY t: hush")]).unwrap(), "anything");
        for text in [
            "invalid input syntax for type integer: \"hush\"",
            "duration: 1.0 ms  statement: select 'hush'",
            "statement: select hush (PID 7) exited with",
        ] {
            assert_eq!(shown("LOG", text, &[]), None);
        }
    }

    #[test]
    fn of_what_a_client_may_have_filled_in_only_the_wording_is_shown() {
        let raised = [(Label::Context, "PL/pgSQL function f() line 1 at RAISE")];
        assert_eq!(shown("LOG", "redo done at hush", &raised).unwrap(), "redo done at ********");
        for (level, text) in [
            ("ERROR", "could not receive data from WAL stream: ERROR:  division of hush"),
            ("FATAL", "password authentication failed for user \"hush\""),
            ("ERROR", "cannot execute hush in a read-only transaction"),
        ] {
            assert!(!shown(level, text, &[]).unwrap().contains("hush"), "{text}");
        }
    }

    #[test]
    fn a_translation_may_reorder_its_placeholders() {
        let wording = Wording::of("%2$s zu %1$.1f%% bei %3$lld", Subject::Server);
        assert_eq!(wording.pieces, ["", " zu ", "% bei ", ""]);
    }
}
