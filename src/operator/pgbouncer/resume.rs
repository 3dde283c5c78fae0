//! Ending a pause. The command does so, and a worker on each node is ready to, since a second `RESUME` does no harm.

use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::{Duration, Instant};

use crate::cluster::{self, Cluster};
use crate::instance::address::Probe;
use crate::instance::{Instance, pgbouncer};
use crate::operator::context::Context;
use crate::parameters::Endpoint;
use crate::policy::pgbouncer::{Pause, Target};
use crate::sys::{Deadline, each_concurrently};
use crate::types::joined;

pub(super) const ANSWER: Duration = Duration::from_secs(5);

/// Usually the command is alive, and the workers would only slow its switchover down.
pub(super) const BETWEEN_LOOKS: Duration = Duration::from_secs(1);

/// How long a worker tries to reach a PgBouncer. The next monitor starts another, with the parameters of that time.
const TRYING: Duration = Duration::from_secs(120);

/// A pause, and the means to end it.
pub(super) struct Resumer {
    pub(super) instance: Instance,
    pub(super) pause: Pause,
    cluster: Cluster,
    probes: Vec<Probe>,
    /// The `server_login_retry` of each PgBouncer that has answered.
    login_retries: Vec<(Endpoint, Duration)>,
    /// The `min_pool_size` of each PgBouncer in which this process has set it to 0.
    pub(super) lowered: Vec<(Endpoint, u32)>,
}

impl Resumer {
    pub(super) fn new(context: &Context, instance: &Instance, pause: Pause) -> Self {
        let probes = pause.addresses.iter().map(|it| Probe::new(instance, *it, Deadline::after(ANSWER))).collect();
        let ask = |Target { endpoint, .. }: &Target| {
            Some((endpoint.clone(), pgbouncer::login_retry(instance, endpoint, Deadline::after(BETWEEN_LOOKS))?))
        };
        let login_retries = each_concurrently(&pause.targets, ask).into_iter().flatten().collect();
        let cluster = context.cluster.clone();
        Resumer { instance: instance.clone(), pause, cluster, probes, login_retries, lowered: Vec::new() }
    }

    /// Notes the server that is about to stop.
    pub(super) fn note_server(&mut self) -> Result<(), String> {
        self.pause.server = self.probes.first().map(Probe::committing_server).transpose()?;
        Ok(())
    }

    pub(super) fn has_new_server(&self) -> bool {
        let is_new = |old| self.probes.iter().all(|probe| probe.committing_server().is_ok_and(|server| server != old));
        self.pause.server.is_some_and(is_new)
    }

    /// Returns when the last was resumed. Only those that fail stay on record, so that a later attempt cannot end an
    /// administrator's pause of the others.
    pub(super) fn resume(&mut self) -> Result<Instant, String> {
        let targets = std::mem::take(&mut self.pause.targets);
        let (instance, login_retries) = (&self.instance, &self.login_retries);
        let answers = each_concurrently(&targets, |target| {
            let usual = login_retries.iter().find(|(endpoint, _)| *endpoint == target.endpoint).map(|(_, time)| *time);
            pgbouncer::resume(instance, target, usual, Deadline::after(ANSWER))
        });
        let mut outcome = Ok(Instant::now());
        for (target, error) in targets.into_iter().zip(answers).filter_map(|(it, answer)| Some((it, answer.err()?))) {
            outcome =
                Err(format!("PgBouncer {target} may still be paused: {error}; the nodes keep trying to resume it"));
            self.pause.targets.push(target);
        }
        // A pool that stays small only has to make its connections when they are needed.
        for (endpoint, size) in std::mem::take(&mut self.lowered) {
            let _ = pgbouncer::set_min_pool_size(&self.instance, &endpoint, size, Deadline::after(ANSWER));
        }
        self.store();
        outcome
    }

    /// After a failure a worker finds the record, and tries again.
    fn store(&self) {
        let _ = cluster::pgbouncer::update(&self.cluster, &self.pause, Deadline::after(ANSWER));
    }

    /// Whether the pause is still on record. If the cluster does not answer, it is taken to be.
    fn refresh(&mut self) -> bool {
        let Ok(pending) = cluster::pgbouncer::query(&self.cluster, Deadline::after(BETWEEN_LOOKS)) else { return true };
        pending.pause.filter(|pause| pause.id == self.pause.id).map(|pause| self.pause = pause).is_some()
    }
}

/// The worker's side. It counts the time from its own start, so the nodes' clocks need not agree.
pub(super) fn watch(context: &Context, instance: &Instance) {
    let Some(pause) = cluster::pgbouncer::read(&context.cluster, &context.snapshot.cib.root).pause else { return };
    // One worker on a node is enough. The name is free again when this process ends.
    let lock =
        SocketAddr::from_abstract_name(format!("pgbaton-{}", pause.id)).and_then(|it| UnixDatagram::bind_addr(&it));
    if lock.as_ref().is_err_and(|error| error.kind() == std::io::ErrorKind::AddrInUse) {
        return;
    }
    let parameters = context.definition.parameters();
    let longest = parameters.pgbouncer_timeout().unwrap_or_default() + BETWEEN_LOOKS;
    let (expiry, end) = (Deadline::after(longest), Deadline::after(longest + TRYING));
    std::thread::sleep(BETWEEN_LOOKS);
    let (mut resumer, mut has_warned) = (Resumer::new(context, instance, pause), false);
    while !end.has_passed() {
        let has_server = resumer.has_new_server();
        if !resumer.refresh() {
            return;
        }
        if has_server || expiry.has_passed() {
            let names = joined(&resumer.pause.targets, ", ");
            match resumer.resume() {
                Ok(_) if has_server => return log::info!("resumed PgBouncer {names}: the primary takes writes"),
                Ok(_) => return log::warn!("resumed PgBouncer {names}: pgbouncer_timeout has passed"),
                Err(why) if !std::mem::replace(&mut has_warned, true) => log::warn!("{why}"),
                Err(_) => {}
            }
            // One that is gone for good is taken out of the parameter.
            if let Some(named) = context.again().ok().and_then(|now| now.definition.parameters().pgbouncer().ok()) {
                resumer.pause.targets.retain(|target| named.contains(&target.endpoint));
                resumer.store();
            }
        }
        std::thread::sleep(BETWEEN_LOOKS);
    }
}
