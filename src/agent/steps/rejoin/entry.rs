//! What has to happen before a stopped instance is started: nothing, a rewind, or a clone.

use std::time::Duration;

use super::plan::{self, Completed};
use super::worker::Awaited;
use super::{marker, worker};
use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::agent::steps::election::final_position;
use crate::agent::steps::server::{overrides, torn_record};
use crate::instance::files::data_directory;
use crate::instance::rejoin::supervisor;
use crate::policy::lifecycle::overrides::Override;
use crate::policy::rejoin::attempt::Attempt;
use crate::policy::rejoin::marker::{AtStart, Stage, at_start};
use crate::policy::rejoin::plan::{Plan, Work};
use crate::policy::rejoin::rewind_failure::Hopeless;
use crate::policy::rejoin::shown::activity_of;
use crate::policy::rejoin::standing::Trouble;
use crate::survey::directory::change_of;
use crate::types::{Failure, Record};

/// What a start has to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Preparation {
    /// Launch the server, with these overrides if any.
    Launch(Option<Override>),
    /// Nothing more: the instance is being rewound or cloned, and joins when that is done.
    UnderWay,
}

impl From<Awaited> for Preparation {
    fn from(awaited: Awaited) -> Self {
        match awaited {
            Awaited::Finished => Preparation::Launch(None),
            Awaited::Unfinished => Preparation::UnderWay,
        }
    }
}

/// The result of comparing this instance with the primary.
#[derive(Debug)]
enum Compared {
    /// There is no primary.
    NoPrimary,
    /// This instance can follow the primary.
    CanFollow(Record),
    /// This instance cannot follow the primary.
    Trouble(Trouble, Record),
}

/// Resumes an interrupted rejoin. The current state of the cluster decides, whatever was planned.
fn resume(cx: &Context, old: Plan) -> Result<Preparation, Failure> {
    let primary = cx.primaries().promoted().or_warn(None);
    let next = match plan::judge_attempt(cx, &old, primary.as_ref())? {
        Attempt::Replan if cx.request.in_cluster() => {
            marker::call_off_request(cx, &old);
            return prepare_stopped(cx, Some(&old));
        }
        // Outside a cluster there is no primary to compare with, and the instance is as it was.
        Attempt::Replan => {
            marker::remove(cx)?;
            return Ok(Preparation::Launch(None));
        }
        Attempt::Wait => {
            log::warn!("{} cannot continue: there is no primary", activity_of(&old));
            return Ok(Preparation::UnderWay);
        }
        Attempt::Refuse(reason) => return Err(reason.into()),
        Attempt::Resume => old,
        Attempt::Clone => old.clone_instead(),
    };
    log::info!("resuming the interrupted rejoin: {}", next.why);
    let next = plan::resumed(cx, next, primary.as_ref())?;
    Ok(worker::run(cx, &next)?.into())
}

/// Prepares a stopped instance for its start: begins or resumes a rewind or clone if one is needed.
pub fn prepare(cx: &Context) -> Result<Preparation, Failure> {
    let stage = supervisor::stage(cx.instance())?;
    let is_empty = || data_directory::is_empty(cx.instance());
    let verdict = at_start(stage.as_ref(), is_empty, |plan| change_of(cx.instance(), plan));
    log::debug!("verdict on the rejoin before a start: {verdict:?}, from {:?}", stage.as_ref().map(|_| ()));
    match verdict {
        AtStart::Check => prepare_without_marker(cx),
        AtStart::End => end_and_prepare(cx),
        AtStart::EndForReplacement => {
            log::info!("the data directory that could not follow was replaced; checking the new one");
            end_and_prepare(cx)
        }
        AtStart::RemoveCopy(plan) => {
            remove_copy(cx, plan)?;
            end_and_prepare(cx)
        }
        AtStart::AwaitWorker(plan) => Ok(worker::await_end(cx, plan)?.into()),
        AtStart::Resume(plan) => resume(cx, plan::in_effect(cx, plan)?),
        AtStart::Launch(plan) => match plan::reopen_if_futile(cx, plan)? {
            // The marker stays until the server answers: its recovery may outlast this action.
            Completed::Stands => Ok(Preparation::Launch(None)),
            Completed::Reopened(reopened) => resume(cx, *reopened),
        },
    }
}

fn remove_copy(cx: &Context, plan: &Plan) -> Result<(), Failure> {
    let data = cx.instance().data_directory().display();
    log::warn!("{data} was filled while a clone was pending; checking that instance and removing the copy");
    let removed = supervisor::remove_copies(cx.instance(), &plan.into(), cx.deadline());
    removed.map_err(|e| Failure::generic(format!("cannot remove the copy from {data}: {e}")))
}

fn end_and_prepare(cx: &Context) -> Result<Preparation, Failure> {
    marker::remove(cx)?;
    prepare_without_marker(cx)
}

fn prepare_without_marker(cx: &Context) -> Result<Preparation, Failure> {
    if cx.request.in_cluster() { prepare_stopped(cx, None) } else { Ok(Preparation::Launch(None)) }
}

/// Fails for a half rewound or half cloned directory, which must never be started.
pub fn refuse_half_made(cx: &Context) -> Result<(), Failure> {
    match supervisor::stage(cx.instance())? {
        Stage::None | Stage::Done(_) => Ok(()),
        Stage::Waiting(_) => {
            let data = cx.instance().data_directory().display();
            Err(Failure::generic(format!(
                "{data} is empty and waits for a primary to be cloned from; this node cannot be the primary"
            )))
        }
        Stage::UnderWay(plan) | Stage::Interrupted(plan) => {
            let (data, why) = (cx.instance().data_directory().display(), plan.why);
            Err(Failure::generic(format!("{data} is being rewound or cloned and cannot be started yet: {why}")))
        }
    }
}

/// Prepares an instance with no rejoin in progress. `old` is the plan of an attempt that changed nothing.
fn prepare_stopped(cx: &Context, old: Option<&Plan>) -> Result<Preparation, Failure> {
    if cx.directory().may_wait_for_primary()? {
        return clone_or_wait(cx);
    }
    let verdict = compare_with_primary(cx, old)?;
    log::debug!("verdict on following the primary: {verdict:?}, from this instance's files and {old:?}");
    let overrides = match verdict {
        Compared::Trouble(trouble, primary) => {
            return repair(cx, &trouble, &primary, old).or_else(|refusal| await_reinit(old, refusal));
        }
        Compared::NoPrimary if old.is_some_and(|old| old.done_before().is_some()) => None,
        Compared::NoPrimary => overrides::prepare_start_without_primary(cx, false),
        Compared::CanFollow(primary) => {
            if let Some(lacking) = torn_record::find(cx, &primary.primary, primary.history.last().timeline) {
                torn_record::supply(cx, lacking);
            }
            None
        }
    };
    if old.is_some() {
        log::info!("this instance can be started now; cancelling the planned rejoin");
        marker::remove(cx)?;
    }
    Ok(Preparation::Launch(overrides))
}

/// Rewinds or clones an instance that cannot follow, if the parameter `rejoin` allows it.
fn repair(cx: &Context, trouble: &Trouble, primary: &Record, old: Option<&Plan>) -> Result<Preparation, Failure> {
    let plan = plan::repair(cx, trouble, primary, old)?;
    Ok(worker::run(cx, &plan)?.into())
}

/// Pacemaker restarts a standby that was promoted by hand, whose first checkpoint removes the WAL for a rewind. Further
/// starts would not bring that back, so the monitors report it instead.
fn await_reinit(old: Option<&Plan>, refusal: Failure) -> Result<Preparation, Failure> {
    let Some(Hopeless::LacksOwnWal { .. }) = old.and_then(|old| old.failures.hopeless.as_ref()) else {
        return Err(refusal);
    };
    log::warn!("{refusal}");
    Ok(Preparation::UnderWay)
}

/// What keeps this stopped instance from following the primary.
fn compare_with_primary(cx: &Context, old: Option<&Plan>) -> Result<Compared, Failure> {
    let primary = cx.primaries().published(cx.deadline().at_most(Duration::from_secs(5))).or_warn(None);
    let Some(primary) = primary else { return Ok(Compared::NoPrimary) };
    let trouble = match old {
        Some(old) => cx.comparison().trouble_after(old, &primary).or_warn(None),
        None => cx.comparison().of_stopped(&primary).or_warn(None),
    };
    match trouble {
        Some(trouble) if cx.primaries().is_promoted(&primary.primary)? => Ok(Compared::Trouble(trouble, primary)),
        Some(_) => Ok(Compared::NoPrimary),
        None => Ok(Compared::CanFollow(primary)),
    }
}

/// Clones into an empty directory, or waits for a primary. If the cluster does not answer now, a later monitor asks
/// again.
fn clone_or_wait(cx: &Context) -> Result<Preparation, Failure> {
    if let Some(primary) = cx.primaries().promoted().or_warn(None) {
        return repair(cx, &Trouble::Empty, &primary, None);
    }
    final_position::record_published_position(cx);
    let plan = plan::new(cx, Work::AwaitPrimary, Trouble::Empty.to_string())?;
    marker::write(cx, &plan)?;
    let data = cx.instance().data_directory().display();
    log::warn!(
        "{data} is empty and there is no primary: {}; this node reports no WAL position until then",
        activity_of(&plan)
    );
    Ok(Preparation::UnderWay)
}
