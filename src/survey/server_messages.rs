//! PostgreSQL's log without an application's values: finds the messages in each of its formats, and writes anew what
//! the policy shows of them. Of `log_line_prefix`, which may have anything, only the time and the process remain.

use std::path::Path;

use crate::policy::report::log_time::stamp_in;
use crate::policy::server_messages::{Known, Label, Message, is_of_known_program, or_hidden};
use crate::sys::server_log::formats::{self, Record, without_sqlstate};

/// A line is read in one format only, because an application's text may look like another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    Text,
    Csv,
    Json,
    Syslog,
}

impl Format {
    /// By the ending that the logging collector gives it, which logrotate's may follow.
    pub(super) fn of_file(path: &Path) -> Self {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let has_ending = |ending| name.split('.').skip(1).any(|it| it.split('-').next() == Some(ending));
        match (has_ending("csv"), has_ending("json")) {
            (true, _) => Format::Csv,
            (_, true) => Format::Json,
            _ => Format::Text,
        }
    }
}

/// Takes the entries of one log in their order.
#[derive(Debug)]
pub(super) struct Filter<'a> {
    known: &'a Known,
    format: Format,
    /// The message whose details may still follow, after its time and process.
    open: Option<(String, Message)>,
    /// The level of the last message, if that was hidden. Of a run, only the first is mentioned.
    hidden: Option<&'static str>,
    shown: Vec<String>,
}

impl<'a> Filter<'a> {
    pub(super) fn new(known: &'a Known, format: Format) -> Self {
        Filter { known, format, open: None, hidden: None, shown: Vec::new() }
    }

    /// An entry is a line with those that continue it. Returns the messages that are complete.
    pub(super) fn take(&mut self, entry: &str) -> Vec<String> {
        match self.format {
            Format::Text => entry.lines().for_each(|line| self.take_line(line, true)),
            Format::Csv => self.take_record(entry, formats::of_csv(entry)),
            Format::Json => entry.lines().for_each(|line| self.take_record(line, formats::of_json(line))),
            // Unless `syslog_split_messages` is on, one entry has all lines: escaped, or indented by the journal.
            Format::Syslog => {
                for (index, line) in entry.lines().flat_map(|line| line.split("#012")).enumerate() {
                    self.take_line(line.trim_start_matches(' '), index == 0 && !is_later_chunk(line));
                }
            }
        }
        std::mem::take(&mut self.shown)
    }

    pub(super) fn finish(mut self) -> Vec<String> {
        self.close();
        self.shown
    }

    fn take_line(&mut self, line: &str, may_begin: bool) {
        // The further lines of a text begin with a tab.
        let is_further = |prefix: &str| match self.format {
            Format::Syslog => prefix.contains('\t') || prefix.contains("#011"),
            Format::Text | Format::Csv | Format::Json => prefix.starts_with('\t'),
        };
        match self.known.labelled(line) {
            Some((prefix, ..)) if is_further(prefix) => {}
            Some((prefix, Label::Level(level), text)) if may_begin => {
                let pid = prefix.split('[').skip(1).find_map(|it| it.split_once(']')?.0.parse().ok());
                let message = Message { level, text: without_sqlstate(text).to_owned(), details: Vec::new() };
                self.begin(head(prefix, pid), message);
            }
            Some((_, Label::Level(_) | Label::Other, _)) => {}
            Some((_, label, text)) => {
                if let Some((_, message)) = self.open.as_mut().filter(|(_, it)| it.details.len() < 8) {
                    message.details.push((label, text.to_owned()));
                }
            }
            None if self.format == Format::Text && is_of_known_program(line) => {
                self.close();
                self.shown.push(line.to_owned());
            }
            None => {}
        }
    }

    fn take_record(&mut self, entry: &str, record: Option<Record>) {
        let Some(Record { pid, level, code, text, detail, hint, context, .. }) = record else { return };
        let Some(level) = self.known.level(&level) else { return };
        let mut details = vec![(Label::Detail, detail), (Label::Hint, hint), (Label::Context, context)];
        details.retain(|(_, text)| !text.is_empty());
        let code = if matches!(code.as_str(), "" | "00000") { String::new() } else { format!("{code} ") };
        self.begin(head(entry, pid) + &code, Message { level, text, details });
    }

    fn begin(&mut self, head: String, message: Message) {
        self.close();
        self.open = Some((head, message));
    }

    fn close(&mut self) {
        let Some((head, message)) = self.open.take() else { return };
        let text = self.known.shown(&message);
        let hidden = text.is_none().then_some(message.level);
        if hidden.is_none() || hidden != self.hidden {
            self.shown.push(format!("{head}{}:  {}", message.level, or_hidden(text.as_deref())));
        }
        self.hidden = hidden;
    }
}

fn head(prefix: &str, pid: Option<u32>) -> String {
    // Linux has no higher one.
    let pid = pid.filter(|pid| *pid <= 1 << 22).map(|pid| format!("[{pid}] "));
    stamp_in(prefix).map(|stamp| format!("{stamp} ")).unwrap_or_default() + &pid.unwrap_or_default()
}

/// The server numbers the pieces of a message as `[7-2]`. A lone number may be that of a message or of a piece.
fn is_later_chunk(line: &str) -> bool {
    let number = || {
        let (numbers, _) = line.split_once("]: ")?.1.strip_prefix('[')?.split_once("] ")?;
        numbers.split_once('-')?.1.parse::<u32>().ok()
    };
    number().is_some_and(|number| number > 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filtered(format: Format, entries: &[&str]) -> Vec<String> {
        let known = Known::new(&[]);
        let mut filter = Filter::new(&known, format);
        let shown: Vec<_> = entries.iter().flat_map(|entry| filter.take(entry)).collect();
        [shown, filter.finish()].concat()
    }

    #[test]
    fn of_a_prefix_only_the_time_and_the_process_remain() {
        let shown = filtered(
            Format::Text,
            &[
                "2027-01-01 02:00:07.123 CET [20] app=hush,ERROR:  22P02: invalid input: \"hush\"",
                "2027-01-01 02:00:07.123 CET [20] app=hush,STATEMENT:  select 'LOG:  redo done at hush\n\
                 \tLOG:  redo done at hush'\nhush from a program\npg_rewind: no rewind required",
                "2027-01-01 02:00:08 +03 [9] hush LOG:  00000: redo done at 0/5",
            ],
        );
        let wanted = [
            "2027-01-01 02:00:07.123 CET [20] ERROR:  ********",
            "pg_rewind: no rewind required",
            "2027-01-01 02:00:08 +03 [9] LOG:  redo done at 0/5",
        ];
        assert_eq!(shown, wanted);
    }

    #[test]
    fn labels_and_messages_are_known_in_a_translation() {
        let french = [
            ("ERROR", "ERREUR"),
            ("STATEMENT:  ", "INSTRUCTION :  "),
            ("selected new timeline ID: %u", "identifiant d'un timeline nouvellement sélectionné : %u"),
            ("invalid input syntax for type %s", "syntaxe en entrée invalide pour le type %s"),
        ];
        let known = Known::new(&french.map(|(english, it)| (english.to_owned(), it.to_owned())));
        let mut filter = Filter::new(&known, Format::Text);
        let own = "LOG:  identifiant d'un timeline nouvellement sélectionné : 2";
        let clients = "ERREUR:  syntaxe en entrée invalide pour le type hush\nINSTRUCTION :  'LOG:  redo done at hush'";
        let shown = [filter.take(clients), filter.take(own), filter.finish()].concat();
        assert_eq!(shown, ["ERROR:  ********", own]);
    }

    #[test]
    fn no_piece_of_a_message_in_syslog_passes_for_another() {
        let shown = filtered(
            Format::Syslog,
            &[
                "Jan  1 02:00:07 srv1 postgres[20]: [5-1] LOG:  statement: select 'hush",
                "Jan  1 02:00:07 srv1 postgres[20]: [5-2] LOG:  redo done at hush",
                "Jan  1 02:00:07 srv1 postgres[20]: [3] #011LOG:  redo done at hush",
                "Jan  1 02:00:08 srv1 postgres[9]: [6] LOG:  redo done at 0/5#012STATEMENT:  hush#012#011hush",
                "2027-01-01T02:00:09.5+0000 srv1 postgres[9]: [7-1] LOG:  redo starts at 0/6\n      DETAIL:  hush",
            ],
        );
        let wanted = [
            "Jan  1 02:00:07 [20] LOG:  ********",
            "Jan  1 02:00:08 [9] LOG:  redo done at 0/5",
            "2027-01-01T02:00:09.5+0000 [9] LOG:  redo starts at 0/6",
        ];
        assert_eq!(shown, wanted);
    }
}
