//! Passwords: from the environment or the terminal, and never in an argument.

use std::io::{self, IsTerminal, Write};
use std::process::Command;

use crate::operator::error::{Error, Exit};

/// What is printed in the place of one.
pub(super) const HIDDEN: &str = "********";

#[derive(Clone, Copy, Debug)]
pub(super) struct Password {
    pub(super) variable: &'static str,
    of: &'static str,
}

pub(super) const CLUSTER: Password = Password { variable: "PGBATON_CLUSTER_PASSWORD", of: "the user hacluster" };
pub(super) const REPLICATION: Password =
    Password { variable: "PGBATON_REPLICATION_PASSWORD", of: "the replication role" };
pub(super) const FENCE: Password = Password { variable: "PGBATON_FENCE_PASSWORD", of: "the fence devices" };

/// The `psql` of PostgreSQL 13 reads no more.
const LONGEST: usize = 99;

impl Password {
    pub(super) fn is_given(self) -> bool {
        std::env::var_os(self.variable).is_some()
    }

    /// The programs that get it read lines, and some trim them.
    pub(super) fn read(self) -> Result<String, Error> {
        let Password { variable, of } = self;
        let text = match std::env::var(variable) {
            Ok(text) => text,
            Err(_) if io::stdin().is_terminal() => self
                .ask()
                .map_err(|error| Exit::Usage.because(format!("cannot ask for a password: {error}; set {variable}")))?,
            Err(_) => return Err(Exit::Usage.because(format!("the password of {of} is missing; set {variable}"))),
        };
        if text.is_empty() || text.len() > LONGEST || text.trim() != text || text.contains(char::is_control) {
            return Err(Exit::Usage.because(format!(
                "the password of {of} must have 1 to {LONGEST} bytes, no control character, and no blank at either end"
            )));
        }
        Ok(text)
    }

    fn ask(self) -> io::Result<String> {
        let stty = |setting| Command::new("stty").arg(setting).status();
        if !stty("-echo")?.success() {
            return Err(io::Error::other("the terminal would show it"));
        }
        let mut line = String::new();
        let read = write!(io::stderr(), "Password of {}: ", self.of).and_then(|()| io::stdin().read_line(&mut line));
        stty("echo")?;
        writeln!(io::stderr())?;
        read.map(|_| line.trim_end_matches(['\r', '\n']).to_owned())
    }
}
