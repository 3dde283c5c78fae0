//! Obeys the parameter `request`, by the rules of [`crate::policy::change::orders`].

use std::time::Duration;

use super::{about, reload, restart, upgrade};
use crate::agent::context::Context;
use crate::agent::steps::rejoin;
use crate::instance::process::marks::{self, Mark};
use crate::policy::change::orders::{REMEMBERED, Verdict, verdict_on};
use crate::policy::rejoin::discard::Disposal;
use crate::sys::now;
use crate::types::{About, NodeName, Order, Reply, Role, Task};

/// Makes sure that the present order is never obeyed.
pub fn pass_over(cx: &Context) {
    take(cx, false);
}

/// Carries out a new order and publishes the reply. Returns whether the server was restarted or is being cloned.
/// One that is left down is for the monitor to find.
pub fn obey(cx: &Context) -> bool {
    let is_done = take(cx, true).is_some_and(|order| carry_out(cx, &order));
    if cx.request.parameters.request().is_ok_and(|order| order.is_some()) {
        about::publish(cx);
    }
    is_done
}

fn carry_out(cx: &Context, order: &Order) -> bool {
    log::info!("obeying the request '{order}'");
    let reply = match &order.task {
        Task::Restart => restart::run(cx, Role::Standby),
        Task::RestartInPlace => restart::run(cx, Role::Primary),
        Task::Clone(source) => rejoin::requested::begin(cx, source.as_ref(), Disposal::KeepAside),
        Task::Discard => rejoin::requested::begin(cx, None, Disposal::Discard),
        Task::Release(standby) => release(cx, standby),
        Task::Reload => reload::run(cx),
        Task::Drain { seconds } => drain(cx, *seconds),
        Task::Upgrade(step, plan) => upgrade::run(cx, *step, *plan),
    };
    note_reply(cx, order, reply.clone());
    reply == Reply::Done && matches!(order.task, Task::Restart | Task::RestartInPlace | Task::Clone(_) | Task::Discard)
}

/// The next monitors change the setting and the record.
fn release(cx: &Context, standby: &NodeName) -> Reply {
    cx.notes.change(|notes| notes.sync.note_released(standby));
    Reply::Done
}

fn drain(cx: &Context, seconds: u64) -> Reply {
    match marks::publish(Mark::Draining, cx.instance(), &cx.request.resource, Duration::from_secs(seconds)) {
        Ok(()) => Reply::Done,
        Err(error) => Reply::Failed(format!("cannot write to /run/pgbaton-draining: {error}")),
    }
}

/// Notes the order, and returns it if it is to be obeyed.
fn take(cx: &Context, is_steady: bool) -> Option<Order> {
    let noted = cx.notes.load().requests.orders;
    if noted.is_none() {
        cx.notes.change(|notes| notes.requests.orders = Some(Vec::new()));
    }
    admit(cx, cx.request.parameters.request().ok()??, noted, is_steady)
}

/// For a start that is about to fail: carries out a clone that was ordered for that case, and returns whether it
/// has begun.
pub fn clone_instead_of_failing(cx: &Context) -> bool {
    let left = rejoin::requested::left_for_start(cx);
    let order = left.and_then(|order| admit(cx, order, cx.notes.load().requests.orders, true));
    let has_begun = order.is_some_and(|order| {
        log::info!("the instance cannot be started");
        carry_out(cx, &order)
    });
    about::publish(cx);
    has_begun
}

fn admit(cx: &Context, order: Order, noted: Option<Vec<u64>>, is_steady: bool) -> Option<Order> {
    (cx.request.meta.node.as_ref() == Some(&order.node)).then_some(())?;
    match verdict_on(&order, noted.as_deref(), is_steady, now().as_secs()) {
        Verdict::Ignore => None,
        Verdict::Obey => note(cx, &order).then_some(order),
        Verdict::Decline(reply) => {
            note(cx, &order);
            note_reply(cx, &order, reply);
            None
        }
    }
}

/// Returns whether the note was written. Without it every monitor would obey again.
fn note(cx: &Context, order: &Order) -> bool {
    cx.notes.change(|notes| {
        let noted = notes.requests.orders.get_or_insert_default();
        noted.insert(0, order.id());
        noted.truncate(REMEMBERED);
    });
    cx.notes.load().requests.orders.is_some_and(|noted| noted.contains(&order.id()))
}

fn note_reply(cx: &Context, order: &Order, reply: Reply) {
    match &reply {
        Reply::Done => {}
        Reply::Refused(why) => log::warn!("refusing the request '{order}': {why}"),
        Reply::Failed(why) => log::warn!("the request '{order}' failed: {why}"),
        Reply::Untimely(now) => log::info!("ignoring the request '{order}': the time here is {now}"),
    }
    about::note(cx, About { reply: Some((order.id(), reply)), ..about::noted(cx) });
}
