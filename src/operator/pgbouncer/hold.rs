//! The command's side of a pause.

use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::time::{Duration, Instant};

use super::plan::{PausePlan, refusal};
use super::resume::{ANSWER, Resumer};
use crate::cluster;
use crate::instance::Instance;
use crate::instance::pgbouncer::{self, ConsoleError};
use crate::operator::context::Context;
use crate::operator::error::{Error, Exit, refused_unchanged};
use crate::operator::output::{Output, Tone};
use crate::policy::clients::pgbouncer::{DRAIN, Handshake, Pause, Readiness, Target, Whereabouts, is_time_to_ask};
use crate::sys::{Background, Deadline, Pace, each_concurrently, now, start_own_command};
use crate::types::{span, stable_hash};

const BETWEEN_PROBES: Duration = Duration::from_millis(50);

/// While no node has the address, a probe costs nothing.
const WHILE_IT_MOVES: Duration = Duration::from_millis(5);

/// IPaddr2 adds the address first, and announces it by ARP afterwards. Until then PgBouncer's machine sends to the old
/// node, and TCP would repeat that handshake only after a second. The old and the new node reach the address earlier.
const ANNOUNCING: Duration = Duration::from_millis(200);

/// How long a PgBouncer gets to finish its logins to the server.
const LOGGING_IN: Duration = Duration::from_secs(2);

/// Longer than a probe, `RESUME` and the removal of the record can take.
const ENDING: Duration = Duration::from_secs(45);

/// Clients that wait. A thread lets them go on as soon as another server commits at the address.
///
/// If this is dropped the primary may still be moving, so the end of the pause is left to the workers.
pub(in crate::operator) struct Hold {
    release: Sender<()>,
    end: Background<Result<Duration, String>>,
}

impl Hold {
    /// Pauses all or none. `None` if the plan is empty.
    pub(in crate::operator) fn begin(context: &Context, plan: &PausePlan) -> Result<Option<Self>, Error> {
        Self::begin_with(context, plan, Whereabouts::Anywhere)
    }

    /// Like `begin`, if the next primary will run on another node.
    pub(in crate::operator) fn begin_for_move(context: &Context, plan: &PausePlan) -> Result<Option<Self>, Error> {
        Self::begin_with(context, plan, Whereabouts::OldNode)
    }

    fn begin_with(context: &Context, plan: &PausePlan, address: Whereabouts) -> Result<Option<Self>, Error> {
        if plan.is_empty() {
            return Ok(None);
        }
        let mut resumer = record(context, plan)?;
        let ready = end_logins(context, &mut resumer, plan);
        let (began, deadline) = (Instant::now(), Deadline::after(plan.longest));
        let paused =
            ready.and_then(|()| pause_all(&mut resumer)).and_then(|()| context.invocation.refuse_if_interrupted());
        if let Err(error) = paused {
            return Err(match resumer.resume() {
                Ok(_) => error,
                Err(why) => Exit::Attention.because(format!("{why}; apart from that, {error}")),
            });
        }
        context.out.step(&format!("paused {}", plan.in_words()));
        let ((release, released), out) = (mpsc::channel(), context.out);
        let end = Background::begin(move || await_server(resumer, address, &released, out, began, deadline));
        Ok(Some(Hold { release, end }))
    }

    /// For a command that fails. Only after a refusal is it certain that the primary stays.
    pub(in crate::operator) fn give_up(hold: Option<Self>, error: Error) -> Error {
        match hold.filter(|_| error.exit == Exit::Refused).map(Hold::release) {
            Some(Err(why)) => Exit::Attention.because(format!("{why}; apart from that, {error}")),
            Some(Ok(_)) | None => error,
        }
    }

    /// For when the primary stays where it is now. Returns how long the clients were held.
    pub(in crate::operator) fn release(self) -> Result<Duration, String> {
        let _ = self.release.send(());
        self.end.wait(Deadline::after(ENDING)).unwrap_or_else(|| Err(LEFT.to_owned()))
    }
}

const LEFT: &str = "PgBouncer may still be paused; the nodes resume it";

/// From here on the pause has an end, whatever becomes of this process.
fn record(context: &Context, plan: &PausePlan) -> Result<Resumer, Error> {
    let (cluster, resource) = (&context.cluster, &context.definition.resource);
    let id = stable_hash(&format!("{} {}", context.who(), now().as_nanos()));
    let pause = Pause { id, server: None, addresses: plan.addresses.clone(), targets: plan.targets.clone() };
    let mut resumer = Resumer::new(context, &Instance::new(&context.definition.parameters(), resource), pause);
    resumer.open_consoles();
    if let Err(why) = resumer.note_server() {
        let text = format!("clients will wait until Pacemaker is idle, since the virtual IP gives no answer: {why}");
        context.out.labelled(Tone::Warning, "warn  ", &text);
    }
    if !cluster::pgbouncer::create(cluster, &resumer.pause, context.deadline(5))? {
        let remove = cluster::pgbouncer::remove_command(cluster);
        return Err(refused_unchanged(format!("another command has just paused PgBouncer; if none has: {remove}")));
    }
    // Clients are still served meanwhile.
    cluster::controllers::await_after_property();
    // The monitors start one too, unless they are off.
    let _ = start_own_command(&["pgbouncer", "resume", "--resource", resource]);
    Ok(resumer)
}

/// Rule 5 of [`crate::policy::clients::pgbouncer`]. Clients are still served. A PgBouncer that never stops logging in
/// is paused regardless, since that harms at most the clients that arrive in the milliseconds after `RESUME`.
fn end_logins(context: &Context, resumer: &mut Resumer, plan: &PausePlan) -> Result<(), Error> {
    let (instance, addresses) = (&resumer.instance, &plan.addresses);
    for (endpoint, size) in &plan.min_pool_sizes {
        resumer.lowered.push((endpoint.clone(), *size));
        let _ = pgbouncer::set_min_pool_size(instance, endpoint, 0, Deadline::after(ANSWER));
    }
    let await_one = |target: &Target| {
        let (mut pace, time_limit) = (Pace::up_to(BETWEEN_PROBES), Deadline::after(LOGGING_IN));
        loop {
            let pooler = pgbouncer::look(instance, &target.endpoint, addresses, Deadline::after(ANSWER))?;
            match pooler.readiness(target) {
                Readiness::LoggingIn if pace.step(time_limit) => {}
                Readiness::LoggingIn | Readiness::Ready => return Ok(()),
                Readiness::OwnMinimum(database) => {
                    return Err(format!(
                        "PgBouncer {} would drop clients after a pause, because database {database} has its own \
                         min_pool_size; remove that from its line, since [pgbouncer] has the same",
                        target.endpoint
                    ));
                }
            }
        }
    };
    let ready: Result<(), String> = each_concurrently(&plan.targets, await_one).into_iter().collect();
    let ready = ready.map_err(refusal).and_then(|()| context.invocation.refuse_if_interrupted());
    if ready.is_err() {
        resumer.pause.targets.clear();
    }
    ready
}

fn pause_all(Resumer { instance, pause, .. }: &mut Resumer) -> Result<(), Error> {
    let (deadline, targets) = (Deadline::after(DRAIN), pause.targets.clone());
    let answers = each_concurrently(&targets, |target| pgbouncer::pause(instance, target, deadline));
    let is_ours = |(_, answer): &(&Target, &Result<(), ConsoleError>)| **answer != Err(ConsoleError::PausedAlready);
    pause.targets = targets.iter().zip(&answers).filter(is_ours).map(|(target, _)| target.clone()).collect();
    let mut failures =
        targets.iter().zip(answers).filter_map(|(target, answer)| Some((&target.endpoint, answer.err()?)));
    let Some((endpoint, error)) = failures.next() else { return Ok(()) };
    // Before the others go on, only the transactions that are in the way are open.
    let look = || pgbouncer::look(instance, endpoint, &pause.addresses, Deadline::after(Duration::from_secs(1))).ok();
    let named =
        (error == ConsoleError::Timeout).then(look).flatten().and_then(|it| it.long_transaction(Duration::ZERO));
    Err(refusal(named.unwrap_or_else(|| format!("PgBouncer {endpoint} could not be paused: {error}"))))
}

fn await_server(
    mut resumer: Resumer,
    mut address: Whereabouts,
    released: &Receiver<()>,
    out: Output,
    began: Instant,
    deadline: Deadline,
) -> Result<Duration, String> {
    let mut rest = BETWEEN_PROBES;
    let mut asked = Instant::now();
    let mut announced = Deadline::after(Duration::ZERO);
    let mut question: Option<Background<bool>> = None;
    let is_in_time = loop {
        match released.recv_timeout(rest) {
            Err(RecvTimeoutError::Disconnected) => return Err(LEFT.to_owned()),
            _ if deadline.has_passed() => break false,
            Ok(()) => break true,
            Err(RecvTimeoutError::Timeout) => {}
        }
        let Some(handshake) = resumer.handshake() else { continue };
        address = address.after(handshake);
        if handshake == Handshake::Unanswered {
            announced = Deadline::after(ANNOUNCING);
        }
        let mut has_new_server = question.as_ref().and_then(Background::poll);
        if has_new_server.is_some() {
            question = None;
        } else if is_time_to_ask(address, handshake, asked.elapsed()) {
            match address {
                // The address may leave during the question, which then hangs for a second or two.
                Whereabouts::OldNode => question = question.or_else(|| Some(resumer.begin_asking())),
                Whereabouts::Anywhere => has_new_server = Some(resumer.has_new_server()),
            }
            asked = Instant::now();
        }
        if has_new_server == Some(true) {
            std::thread::sleep(announced.remaining());
            break true;
        }
        rest = if handshake == Handshake::Unanswered { WHILE_IT_MOVES } else { BETWEEN_PROBES };
    };
    let held = resumer.resume()?.duration_since(began);
    out.step(&format!("resumed PgBouncer; its clients were held for {}", span(held)));
    let late = "PgBouncer was resumed before that, so clients may have failed; raise pgbouncer_timeout";
    if is_in_time { Ok(held) } else { Err(late.to_owned()) }
}
