//! After a promotion: frees the PgBouncers of their connections to the old primary, and of their wait after a failed
//! login. A node that has lost its power closes no connection.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use super::resume::{self, ANSWER};
use crate::cluster;
use crate::instance::{Instance, address, pgbouncer};
use crate::operator::context::Context;
use crate::operator::invocation::wait_for;
use crate::parameters::Endpoint;
use crate::policy::clients::address::{ips, time_limit};
use crate::policy::clients::pgbouncer::{Access, Database, Pooler, QUICK_RETRY, Repair, Target};
use crate::sys::{Deadline, Pace, concurrently, each_concurrently};

/// How long the virtual address may take to follow the promotion, unless a cloud moves it.
const TIME_LIMIT: Duration = Duration::from_secs(60);

pub(super) fn after_promotion(context: &Context, instance: &Instance) {
    let Context { cluster, snapshot, definition, .. } = context;
    let parts = cluster::address::of_primary(&snapshot.cib, definition);
    let (moving, arrival) = (ips(&parts), time_limit(&parts, TIME_LIMIT));
    let paused = cluster::pgbouncer::read(cluster, &snapshot.cib.root).pause.map(|it| it.targets).unwrap_or_default();
    let is_paused = |targets: &[Target], endpoint: &Endpoint| targets.iter().any(|it| it.endpoint == *endpoint);
    let look_after = |endpoint: &Endpoint| {
        let was_paused = is_paused(&paused, endpoint);
        // The primary may have been lost before all transactions had ended.
        if was_paused {
            std::thread::sleep(resume::FIRST_LOOK);
            let pending = || cluster::pgbouncer::query(cluster, Deadline::after(ANSWER));
            wait_for(arrival, || Ok(pending()?.pause.is_none_or(|it| !is_paused(&it.targets, endpoint))));
        }
        if let Err(why) = (Visit { instance, endpoint, moving: &moving }).reconnect(was_paused, arrival) {
            log::warn!("{why}; PgBouncer {endpoint} has to find the new primary by its own timeouts");
        }
    };
    let endpoints = definition.parameters().pgbouncer().unwrap_or_default();
    concurrently(|| resume::watch(context, instance), || each_concurrently(&endpoints, look_after));
}

/// For when the next server has another major version, and the last one has stopped. A pool tells its clients the
/// parameters of its first login, `server_version` too, until a `RECONNECT` (`tag_pool_dirty` in objects.c). Returns a
/// warning for each PgBouncer that was not reached.
pub(in crate::operator) fn forget_version(context: &Context, instance: &Instance) -> Vec<String> {
    let Context { snapshot, definition, .. } = context;
    let moving = cluster::address::ips_of_primary(&snapshot.cib, definition);
    let forget = |endpoint: &Endpoint| {
        let pooler = pgbouncer::look(instance, endpoint, &moving, Deadline::after(ANSWER))?;
        for database in pooler.ours() {
            pgbouncer::repair(instance, endpoint, database, Repair::Reconnect, Deadline::after(ANSWER))
                .map_err(|error| format!("PgBouncer {endpoint} does not reconnect {}: {error}", database.name))?;
        }
        Ok::<(), String>(())
    };
    let endpoints = definition.parameters().pgbouncer().unwrap_or_default();
    let failures = each_concurrently(&endpoints, forget).into_iter().filter_map(Result::err);
    failures.map(|why| format!("{why}; type RECONNECT there, or it tells its clients the former version")).collect()
}

/// The work on one PgBouncer.
struct Visit<'a> {
    instance: &'a Instance,
    endpoint: &'a Endpoint,
    moving: &'a [IpAddr],
}

impl Visit<'_> {
    fn look(&self) -> Result<Pooler, String> {
        pgbouncer::look(self.instance, self.endpoint, self.moving, Deadline::after(ANSWER))
    }

    /// A connection is dead if PgBouncer has it both before and after the server has been found to lack its process.
    fn reconnect(&self, was_paused: bool, arrival: Duration) -> Result<(), String> {
        let before = self.look().or_else(|_| self.look())?;
        let (deadline, mut pace) = (Deadline::after(arrival), Pace::up_to(Duration::from_millis(50)));
        let used: BTreeSet<_> = before.ours().filter_map(|database| database.leads_to).collect();
        let has_arrived = || match used.is_empty() {
            true => self.moving.iter().copied().any(address::is_local),
            false => used.iter().copied().all(address::is_local),
        };
        while !has_arrived() {
            if !pace.step(deadline) {
                return Err("the virtual IP has not come to this node".to_owned());
            }
        }
        let alive = address::local_backends(self.instance).ok_or("no primary answers on this node")?;
        let dead: BTreeSet<_> =
            before.ours().flat_map(|it| &it.backends).filter(|it| !alive.contains(it)).copied().collect();
        if was_paused && dead.is_empty() {
            return Ok(());
        }
        let pooler = self.look()?;
        if pooler.access == Access::PausedAlready {
            return Ok(());
        }
        for database in pooler.ours() {
            if let Some(repair) = database.repair(&dead) {
                self.repair(database, repair)?;
            }
        }
        self.hasten_logins(pooler.seconds("server_login_retry"))
    }

    /// It waits long, since a `KILL` without its `RESUME` would leave the database paused.
    fn repair(&self, database: &Database, repair: Repair) -> Result<(), String> {
        let Visit { instance, endpoint, .. } = self;
        let done = pgbouncer::repair(instance, endpoint, database, repair, Deadline::after(TIME_LIMIT));
        let name = &database.name;
        done.map_err(|error| format!("database {name} was not reconnected, and may be paused or disabled: {error}"))?;
        let how = match repair {
            Repair::Reconnect => "",
            Repair::Kill => "; its clients were dropped, since some waited for the old primary",
        };
        log::info!("reconnected database {name} of PgBouncer {endpoint}{how}");
        Ok(())
    }

    /// The usual value is put back once no earlier failure counts any more, unless somebody has set another.
    fn hasten_logins(&self, usual: Duration) -> Result<(), String> {
        if usual <= QUICK_RETRY {
            return Ok(());
        }
        let set = |time| {
            let done = pgbouncer::set_login_retry(self.instance, self.endpoint, time, Deadline::after(ANSWER));
            done.map_err(|error| format!("cannot set server_login_retry: {error}"))
        };
        set(QUICK_RETRY)?;
        std::thread::sleep(usual.min(TIME_LIMIT));
        if self.look().is_ok_and(|it| it.seconds("server_login_retry") != QUICK_RETRY) { Ok(()) } else { set(usual) }
    }
}
