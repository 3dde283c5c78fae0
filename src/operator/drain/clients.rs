//! The clients of a standby that is about to be stopped. Nothing here fails a drain: the stop would end them anyway.

use std::time::{Duration, Instant};

use crate::instance::server_status;
use crate::operator::absence::{Examined, Resources};
use crate::operator::change;
use crate::operator::output::Tone;
use crate::survey::overview::ask;
use crate::types::{Task, span};

/// How long the example's HAProxy takes to notice a failing check.
const NOTICED: Duration = Duration::from_secs(5);

/// How much longer than its grace a node stays out of the health checks, if no stop follows.
const MARGIN: Duration = Duration::from_secs(120);

/// Has the health checks fail, and waits until load balancers have noticed and no query runs. Prints and returns the
/// warnings.
pub(super) fn send_away(resources: &Resources, grace: Duration) -> Vec<String> {
    let invocation = &resources.named.context.invocation;
    let (out, node) = (invocation.out, resources.node());
    if serving(resources).next().is_none() {
        return Vec::new();
    }
    let mut warnings = Vec::new();
    let mut warn = |text: String| {
        out.labelled(Tone::Warning, "warn  ", &text);
        warnings.push(text);
    };
    out.step(&format!("taking {node} out of the health checks"));
    for Examined { context, .. } in serving(resources) {
        let task = Task::Drain { seconds: (grace + MARGIN).as_secs() };
        if let Err(error) = change::order(context, node, task, change::ANSWERS) {
            warn(format!("{node} passes the health checks until its server stops: {error}"));
        }
    }
    out.step(&format!("waiting for load balancers and for the queries on {node}, {} at most", span(grace)));
    let (began, mut running) = (Instant::now(), 0);
    invocation.follow(grace, || {
        running = serving(resources).map(queries).sum();
        Ok(running == 0 && began.elapsed() >= NOTICED)
    });
    if running > 0 && !invocation.is_interrupted() {
        warn(format!("queries or transactions that the stop of {node} cuts off: {running}"));
    }
    warnings
}

/// Has the health checks pass again, for a drain that is called off. Otherwise they do so after [`MARGIN`].
pub(super) fn let_in(resources: &Resources) {
    let node = resources.node();
    for Examined { context, .. } in serving(resources) {
        context.out.step(&format!("putting {node} back into the health checks"));
        if let Err(error) = change::order(context, node, Task::Drain { seconds: 0 }, change::ANSWERS) {
            let text = format!("{node} may fail the health checks for some minutes: {error}");
            context.out.labelled(Tone::Warning, "warn  ", &text);
        }
    }
}

fn serving(resources: &Resources) -> impl Iterator<Item = &Examined> {
    resources.all().filter(|it| it.member.holds_its_port())
}

/// A server that does not tell is not waited for.
fn queries(Examined { context, facts, member, .. }: &Examined) -> u64 {
    let statements = [server_status::BUSY_CLIENTS.to_owned()];
    match ask(&facts.overview, &[member], &statements, context.deadline(2)).pop() {
        Some((_, Ok(answer))) => answer.get("busy").unwrap_or(0),
        Some((_, Err(_))) | None => 0,
    }
}
