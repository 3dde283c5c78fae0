//! Writes the commands and options of `docs/commands.md`, and the shell completions, from the command line.
//!
//! `make docs` runs this. The results are checked in, so that `make install` needs no compiler.

mod manual;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};
use std::{fs, io};

use clap::Command;
use clap_complete::{Generator, Shell};
use pgbaton::internals::operator::parser;

fn main() -> io::Result<()> {
    files()?.into_iter().try_for_each(|(path, text)| fs::write(path, text))
}

/// Each file, with what it should hold.
fn files() -> io::Result<Vec<(PathBuf, Vec<u8>)>> {
    let page = packaging("../docs/commands.md");
    let text = manual::renewed(&fs::read_to_string(&page)?, public_commands());
    let mut files = vec![(page, text.ok_or_else(|| io::Error::other("commands.md lacks its markers"))?.into_bytes())];
    for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
        let mut text = Vec::new();
        clap_complete::generate(shell, &mut public_commands(), "pgbaton", &mut text);
        files.push((packaging("completions").join(shell.file_name("pgbaton")), text));
    }
    Ok(files)
}

fn packaging(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name(name)
}

/// `clap_complete` would offer hidden commands, and repeat all others below `help`.
fn public_commands() -> Command {
    let all = parser();
    let mut shown: Vec<_> = all.get_subcommands().filter(|command| !command.is_hide_set()).collect();
    shown.sort_by_key(|command| command.get_display_order());
    Command::new("pgbaton")
        .version(env!("CARGO_PKG_VERSION"))
        .disable_help_subcommand(true)
        .args(all.get_arguments())
        .subcommands(shown)
}
