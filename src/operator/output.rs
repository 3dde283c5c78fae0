//! The terminal: text, colours, JSON and questions.

use std::io::{self, IsTerminal, Write};
use std::sync::OnceLock;

use serde_json::Value;

use super::error::{Error, Exit};
use super::layout;
use super::options::{Color, Options};
use crate::sys::{for_terminal, now};
use crate::types::Moment;

/// How a line stands out. Nothing is said by this alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tone {
    /// Not at all.
    Plain = 0,
    /// Bold.
    Primary = 1,
    /// Red.
    Error = 31,
    /// Yellow.
    Warning = 33,
}

/// Where a command writes. With `--json`, text goes to stderr, so that stdout holds one object. A closed pipe is no
/// error: it must not keep a command from cleaning up.
#[derive(Clone, Copy, Debug)]
pub struct Output {
    /// Whether JSON is wanted.
    pub is_json: bool,
    has_colour: bool,
}

impl Output {
    /// By the options, `NO_COLOR`, and whether stdout is a terminal.
    pub fn new(options: &Options) -> Self {
        let is_welcome = std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty()) && !options.json;
        let by_itself = options.color == Color::Auto && is_welcome && io::stdout().is_terminal();
        Output { is_json: options.json, has_colour: options.color == Color::Always || by_itself }
    }

    /// For a command line whose options could not be read.
    pub(super) fn plain(is_json: bool) -> Self {
        Output { is_json, has_colour: false }
    }

    /// Prints text that is laid out already, without its control characters.
    pub fn print(self, tone: Tone, text: &str) {
        let mut text = for_terminal(text);
        if self.has_colour && tone != Tone::Plain {
            text = format!("\x1b[{}m{text}\x1b[0m", tone as u8);
        }
        match self.is_json {
            true => _ = writeln!(io::stderr(), "{text}"),
            false => note_written(writeln!(io::stdout(), "{text}")),
        }
    }

    /// Prints a paragraph.
    pub fn say(self, text: &str) {
        self.labelled(Tone::Plain, "", text);
    }

    /// Prints a paragraph that hangs from a label.
    pub fn labelled(self, tone: Tone, label: &str, text: &str) {
        self.print(tone, &layout::advice(label, &text.replace('\n', " ")));
    }

    /// Prints a command to be typed.
    pub fn command(self, label: &str, command: &str) {
        self.print(Tone::Plain, &layout::command(label, command));
    }

    /// Prints a table; see [`layout::table`].
    pub fn table(self, indent: &str, titles: &[&str], rows: &[Vec<String>]) {
        self.print(Tone::Plain, &layout::table(indent, titles, rows).join("\n"));
    }

    /// Prints a step of a command's progress, with the time of day in UTC.
    pub fn step(self, text: &str) {
        let time = now();
        let label = format!("{}.{}  ", Moment::from(time).time_of_day(), time.subsec_millis() / 100);
        self.labelled(Tone::Plain, &label, text);
    }

    /// Prints an object with `schema` and `at`, if JSON is wanted.
    pub fn json(self, command: &str, mut object: Value) {
        if self.is_json {
            object["schema"] = format!("pgbaton.{command}/1").into();
            object["at"] = Moment::from(now()).to_string().into();
            note_written(writeln!(io::stdout(), "{}", for_terminal(&format!("{object:#}"))));
        }
    }
}

/// The first failure to write to stdout. It is reported when the command has ended, and has cleaned up.
static WRITE_FAILURE: OnceLock<io::Error> = OnceLock::new();

pub(super) fn note_written(result: io::Result<()>) {
    if let Some(error) = result.err().filter(|error| error.kind() != io::ErrorKind::BrokenPipe) {
        let _ = WRITE_FAILURE.set(error);
    }
}

pub(super) fn write_failure() -> Option<&'static io::Error> {
    WRITE_FAILURE.get()
}

/// Prints an error. It is one line, which is broken only for a terminal.
pub fn complain(message: &str) {
    let line = for_terminal(&message.replace('\n', " "));
    let _ = match io::stderr().is_terminal() {
        true => writeln!(io::stderr(), "{}", layout::advice("pgbaton: ", &line)),
        false => writeln!(io::stderr(), "pgbaton: {line}"),
    };
}

/// Asks the user to type `word`. Whatever was read before may be old afterwards.
pub fn confirm(question: &str, word: &str) -> Result<(), Error> {
    if !io::stdin().is_terminal() {
        return Err(Exit::Usage.because("there is no terminal to confirm on, so nothing was changed; add --yes"));
    }
    let _ = write!(io::stderr(), "{} ", for_terminal(&layout::paragraph("", &format!("{question} Type {word}:"))));
    let mut answer = String::new();
    match io::stdin().read_line(&mut answer) {
        Ok(_) if answer.trim() == word => Ok(()),
        _ => Err(Exit::Attention.because("not confirmed; nothing was changed")),
    }
}
