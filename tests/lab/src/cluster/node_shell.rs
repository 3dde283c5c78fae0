//! Programs and SQL on a node, from outside, with a bound on the time.

use std::fs::File;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use super::database::Database;
use crate::error::{Doing, Error, Result};
use crate::paths;
use crate::run::{self, Output};

/// More than any command of Pacemaker's needs on a healthy node.
pub(crate) const COMMAND_LIMIT: Duration = Duration::from_secs(20);

/// Runs a command on a node, whatever it ends with.
pub(crate) fn run_on(node: &str, command: &[&str], limit: Duration) -> Result<Output> {
    run::run(&mut exec(node, command), limit)
}

/// Runs a command on a node, which has to end with 0; gives back what it printed.
pub(crate) fn check_on(node: &str, command: &[&str]) -> Result<String> {
    check_on_within(node, command, COMMAND_LIMIT)
}

/// [`check_on`] for a command that may take longer than one of Pacemaker's.
pub(crate) fn check_on_within(node: &str, command: &[&str], limit: Duration) -> Result<String> {
    let output = run_on(node, command, limit)?;
    match output.code {
        0 => Ok(output.stdout),
        code => Err(Error::Program {
            command: format!("{} (on {node})", command.join(" ")),
            code: code.to_string(),
            said: format!("{} {}", output.stdout.trim(), output.stderr.trim()),
        }),
    }
}

/// Puts a program of this machine in the place of one on a node, where its name never stands for half a file.
pub(crate) fn replace_on(node: &str, program: &Path, place: &str) -> Result<()> {
    let mut install = exec(node, &["sh", "-c", r#"cat >"$0.new" && chmod 755 "$0.new" && mv "$0.new" "$0""#, place]);
    let status = File::open(program).and_then(|file| install.stdin(file).status());
    match status.doing(|| format!("bring {} to {node}", program.display()))? {
        status if status.success() => Ok(()),
        status => Err(Error::Unexpected(format!("{place} is not replaced on {node}: {status}"))),
    }
}

/// One statement as the superuser over the node's Unix socket; columns are parted by `|`.
pub(crate) fn sql_on(node: &str, statement: &str) -> Result<String> {
    sql_on_within(node, statement, COMMAND_LIMIT)
}

/// [`sql_on`] for a statement that may take long.
pub(crate) fn sql_on_within(node: &str, statement: &str, limit: Duration) -> Result<String> {
    ask(node, Database::First, statement, limit)
}

/// [`sql_on`] for either database cluster.
pub(crate) fn sql_of(database: Database, node: &str, statement: &str) -> Result<String> {
    ask(node, database, statement, COMMAND_LIMIT)
}

fn ask(node: &str, database: Database, statement: &str, limit: Duration) -> Result<String> {
    let port = database.port().to_string();
    // Unlike runuser, setpriv loads no PAM modules and does not fork. It leaves root's HOME, which has no .pgpass.
    let as_postgres =
        ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups", "env", "HOME=/var/lib/postgresql"];
    let psql = [&as_postgres[..], &["psql", "-p", &port, "-XAtqc", statement]].concat();
    check_on_within(node, &psql, limit).map(|text| text.trim_end().to_owned())
}

/// The same program again, as `lab exec`: only a process of its own can enter a node.
fn exec(node: &str, command: &[&str]) -> Command {
    let mut exec = Command::new(paths::SELF);
    exec.args(["exec", node, "--"]).args(command);
    exec
}
