//! Letting the administrator edit a text.

use std::fs::{self, DirBuilder};
use std::io::{self, IsTerminal};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::process::{self, Command};

use super::error::{Error, Exit};
use super::invocation::Invocation;
use crate::sys::environment::CallersVariables;

/// How the lines begin that tell the user what is wrong.
const COMPLAINT: &str = "# pgbaton: ";

/// Opens the editor until `accept` takes the text. Whoever leaves a refused text unchanged gives up, and gets that error.
/// `failure` is the exit code for an editor that fails.
pub(super) fn edit_until_accepted<T>(
    invocation: &Invocation,
    name: &str,
    text: &str,
    failure: Exit,
    accept: impl Fn(&str) -> Result<T, Error>,
) -> Result<T, Error> {
    // The edited text is checked against the cluster as it is then.
    invocation.give_up_turn();
    let (mut text, mut refusal) = (text.to_owned(), None::<Error>);
    loop {
        let head = refusal.as_ref().map(|error| {
            let why = error.message.replace('\n', " ");
            format!("{COMPLAINT}{why}\n{COMPLAINT}correct that, or leave the text as it is to give up\n")
        });
        let edited = edit(&invocation.callers_variables, name, &(head.unwrap_or_default() + &text))
            .map_err(|why| failure.because(why))?;
        let edited: String = edited.split_inclusive('\n').filter(|line| !line.starts_with(COMPLAINT)).collect();
        let outcome = accept(&edited).and_then(|accepted| invocation.take_turn().map(|()| accepted));
        match (outcome, refusal) {
            (Ok(accepted), _) => return Ok(accepted),
            // An editor that is a script would make the same mistake for ever.
            (Err(error), _) if !io::stdin().is_terminal() => return Err(error),
            (Err(error), Some(_)) if edited == text => return Err(error),
            (Err(error), _) => (text, refusal) = (edited, Some(error)),
        }
    }
}

/// The text as the user leaves it, in a file of this name.
fn edit(variables: &CallersVariables, name: &str, text: &str) -> Result<String, String> {
    let value =
        |name: &str| variables.0.iter().find(|(it, _)| it == name)?.1.to_str().filter(|it| !it.trim().is_empty());
    let editor = value("VISUAL").or(value("EDITOR")).unwrap_or("vi");
    // Only root can create anything in /run.
    let directory = PathBuf::from(format!("/run/pgbaton-edit-{}", process::id()));
    let made = DirBuilder::new().recursive(true).mode(0o700).create(&directory);
    let edited = made.and_then(|()| run_editor(editor, variables, &directory.join(name), text));
    let _ = fs::remove_dir_all(&directory);
    edited.map_err(|error| format!("editing with {editor} failed, so nothing was changed: {error}"))
}

fn run_editor(editor: &str, variables: &CallersVariables, file: &Path, text: &str) -> io::Result<String> {
    let mut words = editor.split_whitespace();
    fs::write(file, text)?;
    let status =
        Command::new(words.next().unwrap_or(editor)).args(words).arg(file).envs(variables.0.clone()).status()?;
    if status.success() { fs::read_to_string(file) } else { Err(io::Error::other(status.to_string())) }
}
