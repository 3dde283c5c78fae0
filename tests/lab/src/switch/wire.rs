//! A node's cable that is narrow, or delays or loses packets. Not every kernel has netem, so the latter go through VDE's
//! `wirefilter`: the node's port is on a bridge of its own, from which two taps lead to the others.

use std::fs;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use super::serve::log_file;
use crate::error::{Doing, Result, unexpected};
use crate::{net, paths, wait};

const LIMIT: Duration = Duration::from_secs(10);

/// It lasts until it is dropped, also while its node has no power.
#[derive(Debug)]
pub(super) struct Wire {
    port: String,
    programs: Vec<Child>,
}

impl Wire {
    pub(super) fn lay(port: &str, word: &str) -> Result<Self> {
        // Each holds for both directions.
        let flaw = match word {
            "slow" => ["-d", "10+4"],
            "long" => ["-d", "5"],
            "narrow" => return Self::narrow(port),
            "lossy" => ["-l", "1"],
            _ => return unexpected(format!("'{word}' is not one of slow, long, narrow, lossy")),
        };
        let mut wire = Wire { port: port.to_owned(), programs: Vec::new() };
        let [near, far] = net::make_detour(port)?;
        let hub = paths::run().join(format!("hub-{port}"));
        let _ = fs::remove_dir_all(&hub);
        wire.start(Command::new("vde_switch").args(["--hub", "--tap", &near, "--sock"]).arg(&hub))?;
        wait::until_true("the wire's hub", LIMIT, || Ok(hub.join("ctl").exists()))?;
        wire.start(Command::new("wirefilter").args(["-v", &format!("{}:tap://{far}", hub.display())]).args(flaw))?;
        wait::until_true("the wire's two ends", LIMIT, || Ok(net::forwards(&near)? && net::forwards(&far)?))?;
        net::use_detour(port).map(|()| wire)
    }

    fn narrow(port: &str) -> Result<Self> {
        let wire = Wire { port: port.to_owned(), programs: Vec::new() };
        let [near, far] = net::make_narrow_detour(port, "200mbit")?;
        wait::until_true("the wire's two ends", LIMIT, || Ok(net::forwards(&near)? && net::forwards(&far)?))?;
        net::use_detour(port).map(|()| wire)
    }

    /// Both programs end with their standard input, so that stays open.
    fn start(&mut self, command: &mut Command) -> Result<()> {
        let child = command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(log_file()?).spawn();
        self.programs.push(child.doing(|| format!("start {command:?}, which `make lab-deps` installs"))?);
        Ok(())
    }
}

impl Drop for Wire {
    fn drop(&mut self) {
        if let Err(error) = net::end_detour(&self.port) {
            eprintln!("the cable of {} is not mended: {error}", self.port);
        }
        for program in &mut self.programs {
            let _ = program.kill();
            let _ = program.wait();
        }
    }
}
