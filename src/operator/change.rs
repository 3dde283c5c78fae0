//! Making other nodes act, by changing a reloadable parameter. Pacemaker's plan is asked for first: it restarts an
//! instance that an agent without `reload-agent` has started, or that a probe has found running. The second cause is
//! removed before the change, as [`probes`] describes.

use std::collections::BTreeMap;
use std::time::Duration;

use super::context::Context;
use super::error::{Error, Exit, refused};
use super::invocation::wait_for;
use super::output::Tone;
use crate::cluster::cib::Cib;
use crate::cluster::parameter::probes::{self, Marks};
use crate::cluster::parameter::{self, Change};
use crate::cluster::reports;
use crate::policy::change::cure::{self, Cure};
use crate::policy::change::orders::VALID_FOR;
use crate::policy::findings::gate::Operation;
use crate::policy::overview::commits::{self, Commits};
use crate::policy::overview::definition::Definition;
use crate::policy::overview::facts::Overview;
use crate::policy::overview::pacemaker::{Planned, Presence};
use crate::sys::{Deadline, Pace, now};
use crate::types::{About, NodeName, Order, Reply, Role, Task, span};

/// How long Pacemaker gets to finish what it is doing to the resource.
const SETTLING: Duration = Duration::from_secs(30);
/// Like `SETTLING`, for a command that is half done, while an action runs. A start or stop on a slow disk takes
/// minutes.
const FINISHING: Duration = Duration::from_secs(300);
/// How long Pacemaker gets for one step towards forgetting a probe.
const FORGETTING: Duration = Duration::from_secs(15);
const BETWEEN_LOOKS: Duration = Duration::from_millis(400);

/// A node that gets no `reload-agent` answers with its next monitor.
pub(super) const ANSWERS: Duration = Duration::from_secs(45);

/// What the nodes tell about their instances.
pub(super) fn abouts(context: &Context) -> Result<BTreeMap<NodeName, About>, Error> {
    context.look(5, |limit| reports::read_about(&context.cluster, limit))
}

/// What puts the settings that wait for a restart into effect now.
pub(super) fn cure_of_pending(context: &Context) -> Result<Option<Cure>, Error> {
    let fresh = context.again()?;
    let status = fresh.glance()?.status;
    let shared = fresh.definition.parameters().settings.parse().unwrap_or_default();
    Ok(cure::of_pending(&status.members, &abouts(context)?, &shared))
}

/// Prints the command, after the reason if it is more than a restart.
pub(super) fn print_cure(context: &Context, cure: &Cure) {
    if let Some(obstacle) = cure.obstacle() {
        context.out.labelled(Tone::Warning, "warn  ", &obstacle);
    }
    context.out.command("next: ", &cure.command(&context.program()));
}

/// The id of a node's last order, and what became of it.
pub(super) fn last_reply(context: &Context, node: &NodeName) -> Result<Option<(u64, Reply)>, Error> {
    Ok(abouts(context)?.remove(node).and_then(|about| about.reply))
}

/// The resource once Pacemaker has nothing more to do to it. A change during a start would restart that instance.
pub(super) fn settled(context: &Context) -> Result<Context, Error> {
    let (mut deadline, mut pace) = (Deadline::after(SETTLING), Pace::up_to(BETWEEN_LOOKS));
    let latest = Deadline::after(FINISHING);
    loop {
        let fresh = Context::to_change(&context.invocation)?;
        let (cib, resource) = (&fresh.snapshot.cib, &fresh.definition.resource);
        let is_due = |step: &Planned| step.resource == *resource && !step.is_blocked;
        let is_at_work = parameter::has_pending_action(cib, resource);
        let is_busy = is_at_work || fresh.plan_of(cib)?.iter().any(is_due);
        if !is_busy {
            return Ok(fresh);
        }
        if is_at_work && context.invocation.is_acting() && !context.invocation.is_interrupted() {
            deadline = latest.at_most(SETTLING);
        }
        if !pace.step(deadline) {
            let why = format!("Pacemaker is busy with {resource}; try again after crm_resource --wait");
            return Err(Exit::Refused.because(why));
        }
    }
}

/// What Pacemaker would do in addition if the CIB were `after` instead of `before`, other than reloads.
fn side_effects(context: &Context, before: &Cib, after: &Cib) -> Result<Vec<Planned>, Error> {
    let (anyway, mut steps) = (context.plan_of(before)?, context.plan_of(after)?);
    steps.retain(|step| step.verb != "reload" && !anyway.contains(step));
    Ok(steps)
}

fn in_words(steps: &[Planned]) -> String {
    steps.iter().map(Planned::to_string).collect::<Vec<_>>().join(", ")
}

/// Refuses a change to which Pacemaker would answer with anything but reloads, or which would not reach a node. `only`
/// is the node that it is for, unless it is for all. Probes are left out of account: [`make_reloadable`] sees to them.
fn check(context: &Context, change: &Change, only: Option<&NodeName>) -> Result<(), Error> {
    let Context { definition, snapshot, .. } = context;
    let refuse = |why: String| Err(Exit::Refused.because(why));
    let overview = context.glance()?;
    context.permit(&overview, Operation::Change(only)).map_err(refused)?;
    let abouts = abouts(context)?;
    let cib = probes::forgotten(&snapshot.cib, &definition.resource);
    let steps = side_effects(context, &cib, &change.tried_on(&cib))?;
    if let Some(Planned { node, .. }) = steps.iter().find(|it| it.verb == "start" && it.resource == definition.resource)
    {
        let resource = &definition.resource;
        return refuse(format!(
            "Pacemaker would start {resource} on {node}, whose failures any change clears; remove their cause, and first \
             try that start alone: crm_resource --cleanup -r {resource} --node {node}"
        ));
    }
    if !steps.is_empty() {
        return refuse(format!(
            "Pacemaker would {}, since it cannot reload an instance that an older pgbaton has started; restart each \
             such instance once, as a standby: crm_resource --restart -r {} --node NODE",
            in_words(&steps),
            definition.clone
        ));
    }
    for member in overview.status.members.iter().filter(|it| only.map_or(it.role.is_some(), |node| it.name == *node)) {
        let node = &member.name;
        // An instance that is being rewound or cloned has nothing to tell yet.
        if !abouts.contains_key(node)
            && (member.role == Some(Role::Primary) || member.instance_state().is_some_and(|it| it.is_streaming()))
        {
            return refuse(format!(
                "the agent on {node} has not reported yet; wait a minute, or upgrade pgbaton there"
            ));
        }
    }
    Ok(())
}

/// Has Pacemaker forget the probes because of which it would restart an instance after this change. Takes and returns
/// a settled resource.
fn make_reloadable(context: Context, change: &Change) -> Result<Context, Error> {
    let restarts = |context: &Context| {
        let cib = &context.snapshot.cib;
        side_effects(context, cib, &change.tried_on(cib))
    };
    let mut nodes = probes::nodes(&context.snapshot.cib, &context.definition.resource);
    if !nodes.is_empty() {
        let steps = restarts(&context)?;
        nodes.retain(|node| steps.iter().any(|step| step.node == node.as_str()));
    }
    for node in probes::with_added_count(&context.snapshot.cib, &context.definition.resource) {
        if !nodes.contains(&node) {
            probes::remove_fail_count(&context.cluster, &node, context.deadline(5))?;
        }
    }
    if nodes.is_empty() && !Marks::are_left(&context.definition) {
        return Ok(context);
    }
    forget_probes(&context, &nodes)?;
    let fresh = settled(&context)?;
    let steps = restarts(&fresh)?;
    if steps.is_empty() {
        return Ok(fresh);
    }
    Err(Exit::Refused.because(format!(
        "Pacemaker would {}, since it has not forgotten that a probe found the instance running; try again, or \
         restart each such instance once, as a standby: crm_resource --restart -r {} --node NODE",
        in_words(&steps),
        fresh.definition.clone
    )))
}

/// If this command is killed, a fail count of -1 or the monitors' marks may stay. Neither stops or restarts anything,
/// and the next change removes both.
fn forget_probes(context: &Context, nodes: &[NodeName]) -> Result<(), Error> {
    let Context { cluster, definition, invocation, snapshot, .. } = context;
    let (resource, marks) = (&definition.resource, Marks::of(definition, now().as_secs()));
    let mut steps = side_effects(context, &snapshot.cib, &marks.tried_on(&snapshot.cib))?;
    // An instance that has failed too often gets another try, as it would after failure-timeout.
    steps.retain(|step| step.verb != "start" || step.resource != *resource);
    if !steps.is_empty() {
        let program = context.program();
        let why = format!("Pacemaker would {} if the monitors were changed; see {program} status", in_words(&steps));
        return Err(Exit::Refused.because(why));
    }
    let on_all_nodes = |is_so: &dyn Fn(&Cib, &NodeName) -> bool| {
        wait_for(FORGETTING, || {
            let cib = context.again()?.snapshot.cib;
            Ok(nodes.iter().all(|node| is_so(&cib, node)))
        })
    };
    let is_forgotten = |cib: &Cib, node: &NodeName| !probes::nodes(cib, resource).contains(node);

    // Pacemaker looks at the fail count only once, when it notices the marks.
    for node in nodes {
        if probes::fail_count(&snapshot.cib, resource, node) == 0 {
            probes::add_fail_count(cluster, node, invocation.deadline(5))?;
        }
    }
    on_all_nodes(&|cib, node| probes::fail_count(cib, resource, node) != 0);
    // The marks clear real failures too, so an instance that has failed meanwhile is recovered first.
    settled(context)?;
    marks.write(invocation.deadline(10))?;
    on_all_nodes(&is_forgotten);
    // This is a second change, for a monitor that had not begun before the first.
    marks.remove(invocation.deadline(10))?;
    if !on_all_nodes(&is_forgotten) {
        for node in nodes {
            probes::remove_fail_count(cluster, node, invocation.deadline(5))?;
        }
    }
    Ok(())
}

/// Checks that [`prepare`] would succeed, and changes nothing.
pub(super) fn check_parameter(context: &Context, name: &str, old: &str, new: &str) -> Result<(), Error> {
    plan(&settled(context)?, name, old, new).map(drop)
}

/// The change of a parameter from the text `old` to `new`, once it is safe to write.
pub(super) fn prepare(context: &Context, name: &str, old: &str, new: &str) -> Result<Change, Error> {
    let fresh = settled(context)?;
    let change = plan(&fresh, name, old, new)?;
    let fresh = make_reloadable(fresh, &change)?;
    require_unchanged(&fresh, name, old)?;
    Ok(change)
}

fn plan(context: &Context, name: &str, old: &str, new: &str) -> Result<Change, Error> {
    let (cib, resource) = (&context.snapshot.cib, &context.definition.resource);
    require_unchanged(context, name, old)?;
    let change = Change::of_parameter(cib, resource, name, new);
    if change.tried_on(cib).definition(resource).is_none_or(|definition| value(&definition, name) != new) {
        return Err(
            Exit::Refused.because(format!("parameter {name} comes from a template or by an id-ref; change it there"))
        );
    }
    check(context, &change, None)?;
    Ok(change)
}

fn require_unchanged(context: &Context, name: &str, old: &str) -> Result<(), Error> {
    if value(&context.definition, name) != old {
        return Err(Exit::Refused.because(format!("somebody has changed the parameter {name} meanwhile; try again")));
    }
    Ok(())
}

fn value<'a>(definition: &'a Definition, name: &str) -> &'a str {
    definition.values.get(name).map_or("", |value| value.trim())
}

/// Prints the lines that go, and those that come.
pub(super) fn print_difference(context: &Context, old: &[String], new: &[String]) {
    for (sign, these, others) in [("- ", old, new), ("+ ", new, old)] {
        these
            .iter()
            .filter(|line| !others.contains(line))
            .for_each(|line| context.out.labelled(Tone::Plain, sign, line));
    }
}

/// Checks that [`order`] would be accepted, and changes nothing.
pub(super) fn check_order(context: &Context, node: &NodeName, task: Task) -> Result<(), Error> {
    let order = Order { time: now().as_secs(), node: node.clone(), task };
    check(context, &Change::of_order(&context.definition.resource, &order), Some(node))
}

/// The resource once this order is safe to write.
pub(super) fn prepare_order(context: &Context, node: &NodeName, task: &Task) -> Result<Context, Error> {
    let fresh = settled(context)?;
    let order = Order { time: now().as_secs(), node: node.clone(), task: task.clone() };
    let change = Change::of_order(&fresh.definition.resource, &order);
    check(&fresh, &change, Some(node))?;
    let fresh = make_reloadable(fresh, &change)?;
    if *task == Task::RestartInPlace {
        require_reload(&fresh, &change, node)?;
    }
    Ok(fresh)
}

/// A monitor has too little time to restart a primary. Pacemaker plans no `reload-agent` if the node's history has only
/// monitors, as when a new DC has had it written anew between [`forget_probes`] and the next change.
fn require_reload(context: &Context, change: &Change, node: &NodeName) -> Result<(), Error> {
    let resource = &context.definition.resource;
    let steps = context.plan_of(&change.tried_on(&context.snapshot.cib))?;
    if steps.iter().any(|step| step.verb == "reload" && step.resource == *resource && step.node == node.as_str()) {
        return Ok(());
    }
    Err(Exit::Refused.because(format!(
        "Pacemaker has no start or probe of {resource} on {node} on record, and would run no reload-agent; run \
         crm_resource --refresh -r {resource} -N {node}, and try again"
    )))
}

/// Has the running instance of a node carry out a task, and waits so long for its reply. If this command is killed, the
/// order stays in the definition, where it has no effect after a minute.
pub(super) fn order(context: &Context, node: &NodeName, task: Task, wait: Duration) -> Result<(), Error> {
    let mut reply = give(context, node, &task, 0, wait)?;
    if let Reply::Untimely(clock) = reply {
        reply = give(context, node, &task, clock.wrapping_sub(now().as_secs()), wait)?;
    }
    accept(node, reply)
}

/// A node's reply as the result of a command.
pub(super) fn accept(node: &NodeName, reply: Reply) -> Result<(), Error> {
    match reply {
        Reply::Done => Ok(()),
        Reply::Refused(why) => Err(Exit::Refused.because(format!("{node} refuses: {why}"))),
        Reply::Failed(why) => Err(Exit::Attention.because(format!("{node} failed: {why}"))),
        Reply::Untimely(_) => Err(Exit::Refused
            .because(format!("the request took more than {VALID_FOR} s to reach {node}, which ignored it; try again"))),
    }
}

/// `ahead` is the wrapping difference between that node's clock and this one's.
fn give(context: &Context, node: &NodeName, task: &Task, ahead: u64, wait: Duration) -> Result<Reply, Error> {
    let (context, resource) = (&prepare_order(context, node, task)?, &context.definition.resource);
    let mut order = Order { time: now().as_secs().wrapping_add(ahead), node: node.clone(), task: task.clone() };
    // A second order within one second would pass for the first.
    order.time += u64::from(last_reply(context, node)?.is_some_and(|(id, _)| id == order.id()));
    let change = Change::of_order(resource, &order);
    change.write(context.deadline(10))?;
    let reply = await_reply(context, &order, wait);
    let _ = withdraw(context, &order);
    reply
}

fn await_reply(context: &Context, order: &Order, wait: Duration) -> Result<Reply, Error> {
    let node = &order.node;
    let (mut reply, mut has_left) = (None, false);
    wait_for(wait, || {
        let about = abouts(context)?.remove(node);
        // A node's attributes go with it, and no later start obeys the order.
        if about.is_none() {
            let status = context.again()?.glance()?.status;
            has_left = status.member(node.as_str()).is_none_or(|member| member.presence != Presence::Online);
        }
        reply = about.and_then(|about| about.reply).filter(|(id, _)| *id == order.id());
        Ok(reply.is_some() || has_left)
    });
    match reply {
        Some((_, reply)) => Ok(reply),
        None if has_left => Err(Exit::Attention.because(format!("{node} has left the cluster without a reply"))),
        None => Err(Exit::UnderWay
            .because(format!("{node} has not replied within {}, and may still be at work; see its log", span(wait)))),
    }
}

/// The withdrawal is a change too. An order that stays does less harm than a change at the wrong moment.
fn withdraw(context: &Context, order: &Order) -> Result<(), Error> {
    let fresh = settled(context)?;
    let (cib, resource) = (&fresh.snapshot.cib, &fresh.definition.resource);
    let is_probed = probes::nodes(cib, resource).contains(&order.node);
    if is_probed && !side_effects(&fresh, cib, &parameter::withdrawn(cib, resource))?.is_empty() {
        return Ok(());
    }
    parameter::remove_order(resource, order, context.deadline(5))?;
    settled(context).map(drop)
}

/// Warns of resources that the second promotion of a reloaded primary restarts. No simulation of one transition shows it.
/// Returns whether there are any.
pub(super) fn warn_of_dependents(context: &Context) -> bool {
    let Ok(Some(id)) = context.cluster.reversed_order(context.deadline(5)) else { return false };
    let text = format!(
        "the order {id} is symmetrical: if it is mandatory, Pacemaker restarts what it starts after the promotion; see pgbaton-settings(7)"
    );
    context.out.labelled(Tone::Warning, "warn  ", &text);
    true
}

/// How long the primary may take to put a release on record.
const RELEASED: Duration = Duration::from_secs(15);

/// Under `sync=on`, commits would wait for a standby that they need until `sync_timeout` has passed.
pub(super) fn release_if_needed(
    context: &Context,
    now: &Overview,
    node: &NodeName,
    wait: Duration,
) -> Result<(), Error> {
    let Some(primary) = now.leader().map(|primary| &primary.name) else { return Ok(()) };
    match commits::without(now, primary, std::slice::from_ref(node)) {
        Commits::FewerCopies { .. } if now.holds_commits(node) => {}
        Commits::Wait(_) => {
            context.out.labelled(Tone::Warning, "warn  ", &format!("commits wait until {node} is back"));
            return Ok(());
        }
        Commits::FewerCopies { .. } | Commits::Asynchronous | Commits::GoOn => return Ok(()),
    }
    context.out.step(&format!("asking {primary} to let commits go on without {node} meanwhile"));
    order(context, primary, Task::Release(node.clone()), wait)?;
    wait_for(RELEASED, || Ok(!context.again()?.glance()?.holds_commits(node)));
    settled(context).map(drop)
}
