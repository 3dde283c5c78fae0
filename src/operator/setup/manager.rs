//! The program that has managed a server so far: Patroni, or repmgr's daemon.
//!
//! Its whole cluster has to be paused, so that no node fails over while another is prepared. Then it is stopped, since it
//! would rewrite the files. Its own state stays as it is, so it can take over again.

use serde_json::Value;

use super::runner::Runner;
use super::server::Server;
use super::units::stop_unit;
use crate::instance::unit::{self, is_active, starts_at_boot};
use crate::operator::error::{Error, refused};
use crate::policy::setup::patroni::OtherSlots;

/// Patroni's copy of the configuration that its cluster shares, in the data directory.
pub(super) const SHARED: &str = "patroni.dynamic.json";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Patroni,
    Repmgr,
}

pub(super) struct Manager {
    kind: Kind,
    pub(super) unit: String,
}

impl Manager {
    /// One whose unit runs, or would at the next boot.
    fn of(server: &Server) -> Result<Option<Self>, Error> {
        if let Some(unit) = server.service().filter(|unit| unit.starts_with("patroni")) {
            let is_in_use = is_active(&unit) || starts_at_boot(&unit);
            return Ok(is_in_use.then_some(Manager { kind: Kind::Patroni, unit }));
        }
        let libraries = server.settings(&["shared_preload_libraries"]).unwrap_or_default();
        let (kind, pattern) = if libraries.values().any(|list| list.contains("repmgr")) {
            (Kind::Repmgr, "repmgr*")
        } else if server.paths.data.join(SHARED).exists() {
            (Kind::Patroni, "patroni*")
        } else {
            return Ok(None);
        };
        let (mut units, stopped): (Vec<_>, Vec<_>) = loaded(pattern)?.into_iter().partition(|unit| is_active(unit));
        if units.is_empty() {
            units = stopped.into_iter().filter(|unit| starts_at_boot(unit)).collect();
        }
        match &units[..] {
            [] => Ok(None),
            [unit] => Ok(Some(Manager { kind, unit: unit.clone() })),
            units => Err(refused(format!(
                "any of {} may manage {}; pause its cluster, and stop and disable that unit",
                units.join(", "),
                server.paths.data.display()
            ))),
        }
    }

    /// The manager, unless it could still fail over.
    pub(super) fn paused(server: &Server) -> Result<Option<Self>, Error> {
        if !server.runs() {
            return Self::check_absent(server).map(|()| None);
        }
        let Some(manager) = Self::of(server)? else { return Ok(None) };
        let (is_paused, cure) = match manager.kind {
            Kind::Patroni => (is_patroni_paused(server)?, "patronictl pause --wait"),
            Kind::Repmgr => (is_repmgr_paused(server)?, "repmgr service pause"),
        };
        if !is_paused {
            let unit = &manager.unit;
            return Err(refused(format!(
                "{unit} manages the server, and could fail over; first run {cure}, see pgbaton-moving-in(7)"
            )));
        }
        Ok(Some(manager))
    }

    /// For a step that must not be taken beside a manager.
    pub(super) fn check_absent(server: &Server) -> Result<(), Error> {
        match Self::of(server)? {
            Some(Manager { unit, .. }) => Err(refused(format!(
                "{unit} manages the server; see pgbaton-moving-in(7), or stop and disable that first"
            ))),
            None => Ok(()),
        }
    }

    /// For a server that was found without `--pgdata` and does not run. Patroni's is often where no package looks.
    pub(super) fn check_none_elsewhere(server: &Server) -> Result<(), Error> {
        match loaded("patroni*")?.into_iter().find(|unit| is_active(unit)) {
            Some(unit) => Err(refused(format!(
                "{unit} runs here, but no server in {}; give --pgdata with the data directory that you mean",
                server.paths.data.display()
            ))),
            None => Ok(()),
        }
    }

    /// Those of a standby's physical slots that it has kept for the other members. It makes them again if it returns.
    pub(super) fn member_slots(&self, server: &Server, slots: &[String]) -> Result<Vec<String>, Error> {
        if self.kind != Kind::Patroni {
            return Ok(Vec::new());
        }
        let Ok(others) = serde_json::from_slice::<OtherSlots>(&read_shared(server)?) else { return Ok(Vec::new()) };
        Ok(slots.iter().filter(|slot| !others.may_include(slot)).cloned().collect())
    }

    /// Asks first. In a pause it ends without stopping the server, and Patroni disarms its watchdog.
    pub(super) fn stop(&self, runner: &Runner) -> Result<(), Error> {
        if self.kind == Kind::Patroni {
            runner.warn(
                "whatever asks Patroni for the primary, such as HAProxy or vip-manager, will find none; \
                 route its clients to the present primary first, see pgbaton-moving-in(7)",
            );
        }
        runner.confirm(&format!("Stop {}, and leave the server running without it?", self.unit))?;
        stop_unit(runner, &self.unit, "KillMode=process\n")
    }
}

fn loaded(pattern: &str) -> Result<Vec<String>, Error> {
    unit::loaded(pattern).map_err(refused)
}

fn read_shared(server: &Server) -> Result<Vec<u8>, Error> {
    super::server::read(server, &server.paths.data.join(SHARED))
}

fn is_patroni_paused(server: &Server) -> Result<bool, Error> {
    Ok(serde_json::from_slice::<Value>(&read_shared(server)?).is_ok_and(|shared| shared["pause"] == true))
}

/// The flags are in shared memory, and the functions in whichever database has the extension.
fn is_repmgr_paused(server: &Server) -> Result<bool, Error> {
    const IS_HARMLESS: &str = "SELECT repmgr.repmgrd_is_paused() OR NOT repmgr.repmgrd_is_running()";
    for database in server.query("SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2")?.lines() {
        if !server.query_in(database, "SELECT 1 FROM pg_extension WHERE extname = 'repmgr'")?.is_empty() {
            return Ok(server.query_in(database, IS_HARMLESS)? == "t");
        }
    }
    Ok(true)
}
