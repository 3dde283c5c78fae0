//! Planning a rewind or a clone: the first attempt, a further one, and the repetition of a rewind that was in vain.

use super::marker;
use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::cluster::members;
use crate::instance::wal::reach;
use crate::policy::rejoin::attempt::{self, Attempt};
use crate::policy::rejoin::plan::{Allowance, Plan, Primary, Work};
use crate::policy::rejoin::shown::{doing, kind_of};
use crate::policy::rejoin::standing::{Remedy, Trouble, after_attempt, remedy};
use crate::policy::standby::follow::address;
use crate::sys::repeats::NEWS;
use crate::types::{ExitCode, Failure, Follow, NodeName, Record, Rejoin};

/// Chooses between rewind and clone, and writes the marker. Fails if the parameter `rejoin` allows neither.
///
/// `old` is the plan of an earlier attempt that changed nothing, or of a completed rejoin whose server has not answered
/// yet.
pub(super) fn repair(cx: &Context, trouble: &Trouble, primary: &Record, old: Option<&Plan>) -> Result<Plan, Failure> {
    let rejoin = cx.request.parameters.rejoin()?;
    // The failures of a rejoin that has succeeded in the end say nothing about this one.
    let failed_attempt = match old {
        Some(old) if !old.work.is_done() => Some(old),
        Some(_) | None => None,
    };
    let trouble = with_findings_of(cx, failed_attempt, trouble, primary);
    let verdict = remedy(&trouble, rejoin);
    log::debug!("verdict on the remedy: {verdict:?}, from {trouble:?} and {rejoin:?}");
    let work = match verdict {
        Remedy::Refuse(why) => return Err(refusal(&trouble, primary, &why)),
        Remedy::Rewind => Work::rewind(to_follow(cx, primary)?),
        Remedy::Clone => Work::clone_for(&trouble, to_follow(cx, primary)?),
    };
    let mut plan = new(cx, work, trouble.to_string())?;
    if let Some(old) = old {
        plan = plan.in_place_of(old);
    }
    if let Some(failed_attempt) = failed_attempt {
        plan = plan.retrying(failed_attempt, primary);
    }
    // A second divergence differs from the first only in its figures, and yet its rewind needs a reason in the log.
    let target = if failed_attempt.is_none() { NEWS } else { module_path!() };
    log::warn!(target: target, "this instance cannot follow {}: {}; {}", primary.primary, plan.why, doing(&plan.work));
    marker::write(cx, &plan)?;
    Ok(plan)
}

/// The instance's files may suggest a rewind that an attempt with this same primary has found to be impossible.
fn with_findings_of(cx: &Context, failed_attempt: Option<&Plan>, trouble: &Trouble, primary: &Record) -> Trouble {
    let Some(hopeless) = failed_attempt.and_then(|old| old.hopeless_with(primary)) else { return trouble.clone() };
    // The finding lasts as long as the marker does, so the message has to say how to get rid of that.
    let data = cx.instance().data_directory().display();
    after_attempt(trouble, Some(format!("{hopeless} (once that is fixed, retry with 'pgbaton abandon {data}')")))
}

fn refusal(trouble: &Trouble, primary: &Record, why: &str) -> Failure {
    // No further start would fill an empty directory, and with this code Pacemaker tries none on this node.
    let code = if *trouble == Trouble::Empty { ExitCode::NotInstalled } else { ExitCode::Generic };
    let failure = Failure::new(code, format!("this instance cannot follow {}: {why}", primary.primary));
    failure.with_kind(kind_of(trouble))
}

/// Decides how an interrupted rejoin goes on. The cluster and the parameters as they are now count, and not the plan.
pub(super) fn judge_attempt(cx: &Context, plan: &Plan, primary: Option<&Record>) -> Result<Attempt, Failure> {
    let facts = cx.comparison().attempt_facts(plan, primary)?;
    let verdict = attempt::next(&facts);
    log::debug!("verdict on the next attempt: {verdict:?}, from {facts:?}");
    Ok(verdict)
}

/// The plan for another attempt at work that has begun, with the present parameters and primary.
pub(super) fn resumed(cx: &Context, plan: Plan, primary: Option<&Record>) -> Result<Plan, Failure> {
    let plan = plan.resumed(allowance(cx)?);
    // A complete copy is moved into place without any primary.
    let Some(primary) = primary else { return Ok(plan) };
    let now = to_follow(cx, primary)?;
    if let Some(before) = plan.work.primary()
        && before.node != now.node
        && !before.node.is_empty()
    {
        log::info!("{} from {} now instead of {}", doing(&plan.work), now.node, before.node);
    }
    Ok(plan.with_primary(now))
}

/// What a completed rejoin is worth with the present primary.
#[derive(Debug)]
pub(super) enum Completed {
    /// Its server can become consistent, as far as is known.
    Stands,
    /// The directory counts as half rewound again, and this plan is in the marker now.
    Reopened(Box<Plan>),
}

/// Reopens a completed rewind whose source was lost too early. No worker and no server may be running.
pub(super) fn reopen_if_futile(cx: &Context, done: &Plan) -> Result<Completed, Failure> {
    let Some(source) = done.work.primary() else { return Ok(Completed::Stands) };
    // In doubt the server is launched: it only waits for WAL, and each monitor of its recovery asks again.
    let Some(replayable) = cx.comparison().is_futile(done).or_warn(None) else { return Ok(Completed::Stands) };
    // Another rewind does not undo what a server has replayed, so the next source must have that WAL too.
    let replayed = if reach::has_begun_to_recover(cx.instance()) { Some(replayable) } else { None };
    let reopened = done.clone().reopened(replayed);
    log::warn!(
        "this instance was rewound to {}, which is lost, and needs WAL that only that node could send, so it is \
         half rewound",
        source.node
    );
    marker::write(cx, &reopened)?;
    Ok(Completed::Reopened(Box::new(reopened)))
}

/// The plan that is in effect for an interrupted rejoin. One that has changed nothing relies on the instance being
/// whole, so it is dropped if the rewind that has made the instance turns out to be in vain.
pub(super) fn in_effect(cx: &Context, interrupted: &Plan) -> Result<Plan, Failure> {
    let Some(done) = interrupted.done_before() else { return Ok(interrupted.clone()) };
    match reopen_if_futile(cx, done)? {
        Completed::Stands => Ok(interrupted.clone()),
        Completed::Reopened(reopened) => Ok(*reopened),
    }
}

/// A plan without a past, with the present parameters.
pub(super) fn new(cx: &Context, work: Work, why: String) -> Result<Plan, Failure> {
    Ok(Plan::new(work, why, cx.node.name()?.to_string(), allowance(cx)?))
}

/// The worker has no access to Pacemaker, so what the parameters allow goes into the marker.
fn allowance(cx: &Context) -> Result<Allowance, Failure> {
    let parameters = &cx.request.parameters;
    Ok(Allowance { may_clone: parameters.rejoin()? == Rejoin::Clone, keep: parameters.keep_aside()? })
}

/// This primary, with the address at which the worker and the server are to reach it.
pub(super) fn to_follow(cx: &Context, primary: &Record) -> Result<Primary, Failure> {
    Ok(Primary::of(primary, host_to_follow(cx, &primary.primary)?))
}

/// The primary's address with `follow=promoted`; `None` if `primary_conninfo` decides.
fn host_to_follow(cx: &Context, primary: &NodeName) -> Result<Option<String>, Failure> {
    // At a standby site the primary is no member of this cluster.
    if let Some((other, _)) = cx.standby_site().and_then(|site| site.followed()) {
        return Ok(Some(other.endpoint.to_string()));
    }
    if cx.request.parameters.follow()? == Follow::Conninfo {
        return Ok(None);
    }
    let addresses = members::addresses(cx.cluster(), cx.deadline())?;
    Ok(Some(address(primary, &addresses.of_nodes).to_owned()))
}
