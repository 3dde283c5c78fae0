//! Passwords: from the environment or the terminal, and never in an argument.

use std::io::{self, IsTerminal};

use crate::operator::error::{Error, Exit};
use crate::operator::invocation::Invocation;
use crate::operator::output::complain;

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

    /// For a password that is in use, so that a typing error shows at once.
    pub(super) fn read(self, invocation: &Invocation) -> Result<String, Error> {
        self.get(|| self.ask(invocation, &format!("Password of {}: ", self.of)))
    }

    /// For one that is about to be set.
    pub(super) fn choose(self, invocation: &Invocation) -> Result<String, Error> {
        self.get(|| {
            loop {
                let text = self.ask(invocation, &format!("Password of {}: ", self.of))?;
                if self.ask(invocation, "Enter it again: ")? == text {
                    return Ok(text);
                }
                complain("the passwords differ");
            }
        })
    }

    /// The programs that get it read lines, and some trim them.
    fn get(self, ask: impl FnOnce() -> Result<String, Error>) -> Result<String, Error> {
        let Password { variable, of } = self;
        let text = match std::env::var(variable) {
            Ok(text) => text,
            Err(_) if io::stdin().is_terminal() => ask()?,
            Err(_) => return Err(Exit::Usage.because(format!("the password of {of} is missing; set {variable}"))),
        };
        if text.is_empty() || text.len() > LONGEST || text.trim() != text || text.contains(char::is_control) {
            return Err(Exit::Usage.because(format!(
                "the password of {of} must have 1 to {LONGEST} bytes, no control character, and no blank at either end"
            )));
        }
        Ok(text)
    }

    fn ask(self, invocation: &Invocation, prompt: &str) -> Result<String, Error> {
        invocation.before_question()?;
        let typed = rpassword::prompt_password(prompt);
        invocation.take_turn()?;
        typed.map_err(|error| Exit::Usage.because(format!("cannot ask for a password: {error}; set {}", self.variable)))
    }
}
