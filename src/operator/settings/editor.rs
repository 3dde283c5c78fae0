//! Lets the user change the settings in an editor.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::process::{self, Command};

use crate::operator::error::{Error, Exit};
use crate::types::SharedSettings;

const HEAD: &str = "# One name = value on each line. Lines that begin with # are not kept.";

/// The text as the user leaves it. One that is malformed is offered as it is.
pub(super) fn edit(stored: &str) -> Result<String, Error> {
    let lines = stored.parse().map_or(stored.to_owned(), |it: SharedSettings| it.assignments().join("\n"));
    let editor =
        ["VISUAL", "EDITOR"].iter().find_map(|name| std::env::var(name).ok().filter(|it| !it.trim().is_empty()));
    let editor = editor.as_deref().unwrap_or("vi");
    // Only root can create anything in /run.
    let directory = PathBuf::from(format!("/run/pgbaton-edit-{}", process::id()));
    let edited = run(editor, &directory, &format!("{HEAD}\n{lines}\n"));
    let _ = fs::remove_dir_all(&directory);
    let edited = edited
        .map_err(|e| Exit::Attention.because(format!("editing with {editor} failed, so nothing was changed: {e}")))?;
    Ok(edited.lines().filter(|line| !line.trim_start().starts_with('#')).collect::<Vec<_>>().join("\n"))
}

fn run(editor: &str, directory: &Path, text: &str) -> io::Result<String> {
    let (file, mut words) = (directory.join("settings.conf"), editor.split_whitespace());
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    fs::write(&file, text)?;
    let status = Command::new(words.next().unwrap_or(editor)).args(words).arg(&file).status()?;
    if status.success() { fs::read_to_string(&file) } else { Err(io::Error::other(status.to_string())) }
}
