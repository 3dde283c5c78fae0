//! The processes of PostgreSQL on a node. A second server may run beside the one that a fault aims at: they are told apart by the
//! data directory, in which each server's processes work.

use super::lab::Lab;
use crate::cluster::node_shell::{COMMAND_LIMIT, check_on};
use crate::error::{Result, unexpected};

/// Those of the server in `$1` whose command line or title matches `$3` get the signal `$2`. Fails when there is none.
const SIGNAL: &str = "found=1
    for pid in $(pgrep -u postgres -f \"$3\"); do
        if test \"/proc/$pid/cwd\" -ef \"$1\" && kill \"-$2\" \"$pid\"; then found=0; fi
    done
    exit $found";
/// Whether a server works in `$1`, or a program of the agent on it.
const IS_AT_WORK: &str = "for pid in $(pgrep -u postgres -x postgres); do
        test \"/proc/$pid/cwd\" -ef \"$1\" && exit 0
    done
    pgrep -u postgres -f \"^[^ ]*/pg_(rewind|basebackup) .*$1(/| |$)\"";

impl Lab {
    /// A signal (KILL, STOP, CONT) to all PostgreSQL processes of the node at once, whichever server's they are.
    pub(crate) fn signal_server(&self, node: &str, signal: &str) -> Result<()> {
        if signal != "CONT" {
            self.expect_failure("monitor", node);
        }
        check_on(node, &["pkill", &format!("-{signal}"), "-u", "postgres", "-x", "postgres"]).map(drop)
    }

    /// A signal to the one process of the server that does this work: `checkpointer`, `startup`. Its title tells:
    /// `postgres: srv1: startup recovering 000000010000000000000003`.
    pub(crate) fn signal_process(&self, node: &str, work: &str, signal: &str) -> Result<()> {
        match self.signal_matching(node, signal, &format!("^postgres: ([^ ]+: )?{work}"))? {
            true => Ok(()),
            false => unexpected(format!("{node} has no {work} process")),
        }
    }

    /// A signal to the postmaster alone.
    pub(crate) fn signal_postmaster(&self, node: &str, signal: &str) -> Result<()> {
        check_on(node, &["kill", &format!("-{signal}"), &self.postmaster(node)?]).map(drop)
    }

    /// The server reads its files again, without being asked in SQL. One that is down reads them when it starts.
    pub(crate) fn have_files_read(&self, node: &str) -> Result<()> {
        self.signal_matching(node, "HUP", "^[^ ]*/postgres ").map(drop)
    }

    /// The postmaster's process id on its node.
    pub(crate) fn postmaster(&self, node: &str) -> Result<String> {
        let file = self.plan.pgdata().join("postmaster.pid");
        let text = check_on(node, &["cat", &file.display().to_string()])?;
        Ok(text.lines().next().unwrap_or_default().to_owned())
    }

    /// The program that the agent runs as the instance's owner may still be at work when its server is down.
    pub(crate) fn is_free_of_postgres(&self, node: &str) -> Result<bool> {
        let data = self.plan.pgdata().display().to_string();
        Ok(self.try_run(node, &["bash", "-c", IS_AT_WORK, "is-at-work", &data], COMMAND_LIMIT)?.code != 0)
    }

    fn signal_matching(&self, node: &str, signal: &str, pattern: &str) -> Result<bool> {
        let data = self.plan.pgdata().display().to_string();
        let command = ["bash", "-c", SIGNAL, "signal", &data, signal, pattern];
        Ok(self.try_run(node, &command, COMMAND_LIMIT)?.code == 0)
    }
}
