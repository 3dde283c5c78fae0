//! Runs `pgbaton site` at the other site, through a command of the administrator's.

use std::time::Duration;

use serde_json::Value;

use crate::operator::context::Context;
use crate::operator::error::{Error, Exit};
use crate::operator::invocation::Invocation;
use crate::policy::site::activation::Token;
use crate::sys::{Deadline, Pace, Program};
use crate::types::SystemId;

/// The time for a login and the checks, beyond the wait over there.
const MARGIN: Duration = Duration::from_secs(60);

/// The way to the other site.
pub(super) struct Via {
    /// A shell command that ends with `site`.
    command: String,
    /// The command might lead to any cluster, which then refuses.
    system: SystemId,
    wait: Duration,
    invocation: Invocation,
}

impl Via {
    pub(super) fn new(prefix: &str, context: &Context, system: SystemId, wait: Duration) -> Self {
        Via {
            command: format!("{prefix} {} --json site", context.program()),
            system,
            wait,
            invocation: context.invocation.clone(),
        }
    }

    /// Tries the way, and the checks of a release.
    pub(super) fn check(&self) -> Result<(), Error> {
        self.run(&format!("release --dry-run --system {}", self.system)).map(drop)
    }

    pub(super) fn release(&self) -> Result<Token, Error> {
        let answer = self.run(&format!("release --system {}", self.system))?;
        let token = answer["token"].as_str().and_then(|text| text.parse().ok());
        token.ok_or_else(|| Exit::Attention.because("the other site had no primary, and gave no token"))
    }

    /// That is refused while this site is silent. After a failed election, its address returns with the next monitor.
    pub(super) fn resume(&self) -> Result<(), Error> {
        let (deadline, mut pace) = (Deadline::after(MARGIN), Pace::up_to(Duration::from_secs(1)));
        loop {
            match self.run("activate") {
                Err(error) if error.exit == Exit::Refused && pace.step(deadline) => {}
                result => return result.map(drop),
            }
        }
    }

    /// Only [`Exit::Refused`] means that nothing has happened over there.
    fn run(&self, words: &str) -> Result<Value, Error> {
        // dash unblocks the signals that this command holds back, so the terminal would end ssh halfway.
        let shield = if self.invocation.is_acting() { "trap '' INT HUP; " } else { "" };
        let (wait, ignored) = (self.wait.as_secs().max(1), self.invocation.ignored.words().join(" "));
        let line = format!("{shield}{} {words} --yes --wait {wait}s {ignored}", self.command);
        let failed = |why: &str| Exit::Attention.because(format!("the command of --via failed: {why}"));
        // The command is the caller's own, and may need its variables.
        let mut shell = Program::new("sh").args(["-c", &line]);
        for (name, value) in &self.invocation.callers_variables.0 {
            shell = shell.variable(name.to_string_lossy(), value.to_string_lossy());
        }
        let output = shell.output(Deadline::after(self.wait + MARGIN));
        let output = output.map_err(|error| failed(&error.to_string()))?;
        // A login may print a greeting first.
        let object = output.stdout.find("{\n").and_then(|at| serde_json::from_str::<Value>(&output.stdout[at..]).ok());
        let object = object.ok_or_else(|| failed(output.stderr.lines().last().unwrap_or("pgbaton did not answer")))?;
        let Some(message) = object["message"].as_str() else { return Ok(object) };
        let exit = if object["exit_code"] == Exit::Refused as u8 { Exit::Refused } else { Exit::Attention };
        Err(exit.because(format!(
            "the cluster that --via reaches says: {}",
            message.trim_start_matches("nothing was changed: ")
        )))
    }
}
