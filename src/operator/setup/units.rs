//! The systemd unit that has run the local server so far, and how the server is taken from it.

use std::path::Path;

use super::files;
use super::runner::{Call, Runner};
use super::server::Server;
use crate::instance::process::environment;
use crate::instance::unit;
use crate::operator::error::{Error, refused};
use crate::types::joined;

/// Refuses a unit that runs another server than this one, or gives it variables that Pacemaker would not.
pub(super) fn check(server: &Server) -> Result<(), Error> {
    const OF_PACKAGES: [&str; 5] = ["PGDATA", "PGSTARTTIMEOUT", "PG_OOM_", "POSTGRES_", "PATRONI_"];
    // Patroni's example unit limits its own memory by these, and keeps that from the server (postmaster.py).
    const OF_PATRONI: [&str; 2] = ["MALLOC_ARENA_MAX", "PG_MALLOC_ARENA_MAX"];
    let of_patroni = || server.service().filter(|unit| unit.starts_with("patroni"));
    let Some(name) = server.own_service().or_else(of_patroni).or_else(|| server.paths.unit()) else { return Ok(()) };
    if !server.runs() && unit::property(&name, "MainPID").parse().is_ok_and(|pid: u32| pid > 0) {
        let data = server.paths.data.display();
        return Err(refused(format!("{name} runs a server whose data is not in {data}; give its --pgdata")));
    }
    let (kept, mut lost) = (environment::names(&server.instance), unit::variables(&name));
    let options = lost.iter().rfind(|(name, _)| name == "POSTGRES_OPTIONS");
    if options.is_some_and(|(_, value)| !value.trim().is_empty()) {
        return Err(refused(format!(
            "{name} has POSTGRES_OPTIONS, which the server would lack under Pacemaker; move them into postgresql.conf, \
             and empty that variable"
        )));
    }
    lost.retain(|(name, _)| !kept.contains(name) && !OF_PACKAGES.iter().any(|it| name.starts_with(it)));
    if name.starts_with("patroni") {
        lost.retain(|(name, _)| !OF_PATRONI.contains(&name.as_str()));
    }
    if lost.is_empty() || !server.paths.exists() {
        return Ok(());
    }
    Err(refused(format!(
        "{name} sets {}, which the server would lack under Pacemaker; add each as NAME = 'value' to {} on every \
         node, for only postgres to read",
        joined(lost.iter().map(|(name, _)| name), ", "),
        environment::file_to_edit(&server.instance).display()
    )))
}

/// Stops the server, and keeps systemd from starting it again.
pub(super) fn retire(server: &Server, runner: &Runner) -> Result<(), Error> {
    match server.own_service() {
        Some(unit) => runner.run("stop the server", Call::of("systemctl disable --now").arg(unit))?,
        None if server.runs() => runner.run("stop the server", server.pg_ctl("stop"))?,
        None => {}
    }
    keep_from_systemd(server, runner)
}

/// Like `retire`, but it goes on running. An active unit would stop it at a shutdown, and after each restart by the
/// agent.
pub(super) fn release(server: &Server, runner: &Runner) -> Result<(), Error> {
    if let Some(unit) = server.own_service() {
        // systemd removes a unit's `PIDFile`, and a server shuts down when it misses its `postmaster.pid`.
        stop_unit(runner, &unit, "ExecStop=\nExecStopPost=\nKillMode=none\nPIDFile=\n")?;
    }
    keep_from_systemd(server, runner)
}

fn keep_from_systemd(server: &Server, runner: &Runner) -> Result<(), Error> {
    let Some(unit) = server.paths.unit() else { return Ok(()) };
    // A mask would have to replace the administrator's own copy of the unit.
    let verb = if Path::new("/etc/systemd/system").join(&unit).is_file() { "disable" } else { "mask" };
    runner.run("leave the server to Pacemaker", Call::of("systemctl").args([verb, &unit]))
}

/// Stops and disables a unit under these options, which keep it from stopping the server.
pub(super) fn stop_unit(runner: &Runner, unit: &str, options: &str) -> Result<(), Error> {
    let path = format!("/run/systemd/system/{unit}.d/zz-pgbaton.conf");
    // PostgreSQL before 15 may have its statistics in the unit's directory.
    let text = format!("[Service]\n{options}RuntimeDirectoryPreserve=yes\n");
    runner.in_one_piece(|| {
        let install = files::write(&path, 0o644, &text);
        runner.run(&format!("keep {unit} from stopping the server"), install)?;
        runner.run("reload systemd", Call::of("systemctl daemon-reload"))?;
        // `disable --now` would not stop an init script, such as Debian's for `repmgrd`.
        runner.run(&format!("disable {unit}"), Call::of("systemctl disable").arg(unit))?;
        runner.run(&format!("stop {unit}"), Call::of("systemctl stop").arg(unit))?;
        runner.run(&format!("leave {unit} as it was"), files::remove(&path))?;
        runner.run("reload systemd", Call::of("systemctl daemon-reload"))
    })
}
