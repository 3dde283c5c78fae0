//! What the code that all commands share has to know of a command line.

use std::ffi::OsString;

use clap::{ArgMatches, Command};

/// The ID of `--ignore`.
pub const IGNORE: &str = "ignored_findings";

/// A worker's has nothing in it.
#[derive(Default)]
pub struct CommandLine {
    /// All arguments, by which a repetition is known.
    pub words: Vec<OsString>,
    /// The command with its nodes, for others to see. It has no options that might hold a secret.
    pub name: String,
    pub is_dry_run: bool,
    /// The IDs of the findings to go on despite; `None` if the command has no such option.
    pub ignore: Option<Vec<String>>,
    pub reason: Option<String>,
}

impl CommandLine {
    /// `matches` is what the `parser` has made of these `words`.
    pub fn new(words: Vec<OsString>, mut parser: &Command, mut matches: &ArgMatches) -> Self {
        let (mut name, mut is_dry_run) = (Vec::new(), false);
        while let Some((command, inner)) = matches.subcommand() {
            name.push(command.to_owned());
            is_dry_run |= matches!(inner.try_get_one("dry_run"), Ok(Some(true)));
            (parser, matches) = (parser.find_subcommand(command).unwrap_or(parser), inner);
        }
        let values = |id| matches.try_get_raw(id).ok().flatten().into_iter().flatten().map(|it| it.to_string_lossy());
        for (id, option) in [("action", ""), ("node", ""), ("nodes", ""), ("to", "--to ")] {
            name.extend(values(id).map(|value| format!("{option}{value}")));
        }
        let has_ignore = parser.get_arguments().any(|argument| argument.get_id() == IGNORE);
        let ignore = has_ignore.then(|| values(IGNORE).map(String::from).collect());
        let reason = values("reason").next().map(String::from);
        CommandLine { words, name: name.join(" "), is_dry_run, ignore, reason }
    }
}
