//! One administrator at work. Each command follows the last at once, whatever that has left.

use std::thread;
use std::time::Duration;

use super::draw::{Administrator, Order, Verb};
use super::picture;
use super::record::{Command, Picture, Typed};
use crate::campaign::Clock;
use crate::harness::Lab;
use crate::harness::lab::is_reachable;

/// Longer than any of the commands waits.
const LIMIT: Duration = Duration::from_secs(420);

pub(super) fn work(lab: &Lab, clock: Clock, (administrator, plan): (usize, &Administrator)) -> Vec<Typed> {
    thread::sleep(Duration::from_millis(plan.after_ms));
    let (mut typed, mut began, mut before) = (Vec::new(), clock.now(), picture::take(lab));
    for order in &plan.orders {
        let command = command(order, &lab.nodes(), &before, &typed);
        let mut consoles = lab.nodes();
        consoles.retain(|node| is_reachable(node) && command != Command::Drill(node.clone()));
        let Some(node) = pick(&consoles, order.console) else { continue };
        let (code, said) = match lab.try_run(&node, &["bash", "-c", &format!("{} --yes", command.line())], LIMIT) {
            Ok(output) => (Some(output.code), output.stdout + &output.stderr),
            Err(error) => (None, error.to_string()),
        };
        let (looked, after) = (clock.now(), picture::take(lab));
        typed.push(Typed {
            command,
            administrator,
            node,
            began,
            ended: clock.now(),
            code,
            said,
            before,
            after: after.clone(),
        });
        (began, before) = (looked, after);
    }
    typed
}

fn pick(nodes: &[String], choice: usize) -> Option<String> {
    nodes.get(choice % nodes.len().max(1)).cloned()
}

fn command(order: &Order, nodes: &[String], now: &Picture, earlier: &[Typed]) -> Command {
    let primary = now.primary_node();
    let standbys: Vec<_> = nodes.iter().filter(|node| Some(node.as_str()) != primary).cloned().collect();
    let [any, standby] = [nodes, &standbys].map(|nodes| pick(nodes, order.target).unwrap_or_default());
    let drained = |typed: &Typed| if let Command::Drain(node) = &typed.command { Some(node.clone()) } else { None };
    let moved = earlier.iter().rfind(|typed| matches!(typed.command, Command::Switchover(_)));
    match order.verb {
        Verb::Switchover => Command::Switchover((!order.value.is_multiple_of(3)).then_some(standby)),
        Verb::SwitchBack => Command::Switchover(moved.and_then(|it| it.before.primary_node()).map(str::to_owned)),
        Verb::Drain => Command::Drain(any),
        Verb::Return => Command::Return(earlier.iter().rev().find_map(drained).unwrap_or(any)),
        Verb::Drill => Command::Drill(any),
        Verb::RestartOne => Command::Restart(Some(any)),
        Verb::RestartAll => Command::Restart(None),
        Verb::RestartInPlace => Command::RestartInPlace(primary.map_or(any, str::to_owned)),
        Verb::Reinit => Command::Reinit(standby),
        Verb::Reload => Command::Reload,
        Verb::Settings => Command::Settings(order.value),
        Verb::Hba => Command::Hba(order.value),
        Verb::Pause => Command::Pause,
        Verb::Resume => Command::Resume,
    }
}
