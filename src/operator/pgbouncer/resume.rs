//! Ending a pause. The command does so, and a worker on each node is ready to, since a second `RESUME` does no harm.

use std::os::unix::net::UnixDatagram;
use std::time::{Duration, Instant};

use crate::cluster::{self, Cluster};
use crate::instance::Instance;
use crate::instance::address::Probe;
use crate::instance::pgbouncer::{self, Console, Reply, Resuming};
use crate::operator::context::Context;
use crate::parameters::Endpoint;
use crate::policy::clients::pgbouncer::{Handshake, Pause, Target};
use crate::sys::{Background, Deadline, each_concurrently};
use crate::types::joined;

pub(super) const ANSWER: Duration = Duration::from_secs(5);

/// Usually the command is alive, and a worker would only slow its switchover down. So it first looks when that is over.
pub(super) const FIRST_LOOK: Duration = Duration::from_secs(3);
const BETWEEN_LOOKS: Duration = Duration::from_secs(1);

/// How long a session that was opened before the pause gets to answer, before a new one is tried.
const OPEN_CONSOLE: Duration = Duration::from_secs(1);

/// How much longer that session gets if the new one fails. Under a storm of logins PgBouncer answers late, and a new
/// session has to queue behind them.
const BUSY_CONSOLE: Duration = Duration::from_secs(15);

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
    consoles: Vec<(Endpoint, Console)>,
}

impl Resumer {
    pub(super) fn new(context: &Context, instance: &Instance, pause: Pause) -> Self {
        let probes = pause.addresses.iter().map(|it| Probe::new(instance, *it, Deadline::after(ANSWER))).collect();
        let ask = |Target { endpoint, .. }: &Target| {
            Some((endpoint.clone(), pgbouncer::login_retry(instance, endpoint, Deadline::after(BETWEEN_LOOKS))?))
        };
        let login_retries = each_concurrently(&pause.targets, ask).into_iter().flatten().collect();
        let cluster = context.cluster.clone();
        Resumer {
            instance: instance.clone(),
            pause,
            cluster,
            probes,
            login_retries,
            lowered: Vec::new(),
            consoles: Vec::new(),
        }
    }

    /// Logs in for the `RESUME`, while clients are still served.
    pub(super) fn open_consoles(&mut self) {
        for Target { endpoint, .. } in &self.pause.targets {
            if let Some(console) = Console::open(&self.instance, endpoint) {
                self.consoles.push((endpoint.clone(), console));
            }
        }
    }

    /// What the first address does with a connection. The others move with it.
    pub(super) fn handshake(&self) -> Option<Handshake> {
        self.probes.first().map(Probe::handshake)
    }

    /// Notes the server that is about to stop.
    pub(super) fn note_server(&mut self) -> Result<(), String> {
        self.pause.server = self.probes.first().map(Probe::committing_server).transpose()?;
        Ok(())
    }

    pub(super) fn has_new_server(&self) -> bool {
        has_replaced(&self.probes, self.pause.server)
    }

    /// The same question, for a caller that cannot wait for its answer.
    pub(super) fn begin_asking(&self) -> Background<bool> {
        let (probes, old) = (self.probes.clone(), self.pause.server);
        Background::begin(move || has_replaced(&probes, old))
    }

    /// Returns when the last was resumed. Only those that fail stay on record, so that a later attempt cannot end an
    /// administrator's pause of the others.
    pub(super) fn resume(&mut self) -> Result<Instant, String> {
        let pending = self.resume_by_open_consoles();
        let targets = std::mem::take(&mut self.pause.targets);
        let (instance, login_retries) = (&self.instance, &self.login_retries);
        let answers = each_concurrently(&targets, |target| {
            pgbouncer::resume(instance, target, login_retry_of(login_retries, target), Deadline::after(ANSWER))
        });
        let mut failed: Vec<_> =
            targets.into_iter().zip(answers).filter_map(|(it, answer)| Some((it, answer.err()?))).collect();
        let time_limit = Deadline::after(BUSY_CONSOLE);
        for (endpoint, resuming) in pending {
            let is_needed = failed.iter().any(|(target, _)| target.endpoint == endpoint);
            if resuming.has_succeeded(if is_needed { time_limit } else { Deadline::after(Duration::ZERO) }) {
                failed.retain(|(target, _)| target.endpoint != endpoint);
                self.lowered.retain(|(it, _)| *it != endpoint);
            }
        }
        let mut outcome = Ok(Instant::now());
        for (target, error) in failed {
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

    /// Takes those that it has resumed out of the pause, and returns the sessions that have yet to answer. All are
    /// told before any answer is awaited.
    fn resume_by_open_consoles(&mut self) -> Vec<(Endpoint, Resuming)> {
        let mut told = Vec::new();
        for (endpoint, console) in std::mem::take(&mut self.consoles) {
            let Some(target) = self.pause.targets.iter().find(|target| target.endpoint == endpoint) else { continue };
            let min_pool_size = self.lowered.iter().find(|(it, _)| *it == endpoint).map(|(_, size)| *size);
            if let Some(resuming) = console.resume(target, login_retry_of(&self.login_retries, target), min_pool_size) {
                told.push((endpoint, resuming));
            }
        }
        let (deadline, mut pending) = (Deadline::after(OPEN_CONSOLE), Vec::new());
        for (endpoint, resuming) in told {
            match resuming.reply(deadline) {
                Reply::Resumed => {
                    self.pause.targets.retain(|target| target.endpoint != endpoint);
                    self.lowered.retain(|(it, _)| *it != endpoint);
                }
                Reply::Failed => {}
                Reply::Pending(resuming) => pending.push((endpoint, resuming)),
            }
        }
        pending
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

/// Whether another server than the `old` one commits at all addresses.
fn has_replaced(probes: &[Probe], old: Option<u64>) -> bool {
    let Some(old) = old else { return false };
    probes.iter().all(|probe| probe.committing_server().is_ok_and(|server| server != old))
}

fn login_retry_of(all: &[(Endpoint, Duration)], target: &Target) -> Option<Duration> {
    all.iter().find(|(endpoint, _)| *endpoint == target.endpoint).map(|(_, time)| *time)
}

/// The worker's side. It counts the time from its own start, so the nodes' clocks need not agree.
pub(super) fn watch(context: &Context, instance: &Instance) {
    let Some(pause) = cluster::pgbouncer::read(&context.cluster, &context.snapshot.cib.root).pause else { return };
    // One worker on a node is enough.
    let lock = pgbouncer::watcher_name(&pause).and_then(|name| UnixDatagram::bind_addr(&name));
    if lock.as_ref().is_err_and(|error| error.kind() == std::io::ErrorKind::AddrInUse) {
        return;
    }
    let parameters = context.definition.parameters();
    let longest = parameters.pgbouncer_timeout().unwrap_or_default() + BETWEEN_LOOKS;
    let (expiry, end) = (Deadline::after(longest), Deadline::after(longest + TRYING));
    std::thread::sleep(FIRST_LOOK);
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
