//! The file by which Pacemaker finds the agent. A package installs it, and `cargo install` does not.

use std::fs;
use std::path::Path;

use crate::types::for_shell;

pub const ENTRY: &str = "/usr/lib/ocf/resource.d/pgbaton/postgresql";

/// Whether it exists, and its first line names a program that does.
pub fn is_usable() -> bool {
    let text = fs::read_to_string(ENTRY).unwrap_or_default();
    let program = text.strip_prefix("#!").and_then(|line| line.split_whitespace().next());
    program.is_some_and(|program| Path::new(program).is_file())
}

/// The entry for this executable, as `ocf/postgresql` is for the package's.
pub fn text_for(executable: &str) -> String {
    format!("#!{executable} ocf\nexec {} ocf \"$@\"\n", for_shell(executable))
}

/// A line for root's shell that writes it.
pub fn command_for(executable: &str) -> String {
    let lines = text_for(executable).lines().map(for_shell).collect::<Vec<_>>().join(" ");
    format!("printf '%s\\n' {lines} | install -D -m 755 /dev/stdin {ENTRY}")
}
