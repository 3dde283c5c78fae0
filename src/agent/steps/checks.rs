//! The checks of `start` and `validate-all`: what would keep this node from working in the cluster.

use super::{follow, site};
use crate::agent::context::Context;
use crate::cluster::record;
use crate::instance::Session;
use crate::instance::process::shutdown;
use crate::policy::lifecycle::start::{SettingsVerdict, settings_verdict};
use crate::policy::lifecycle::stop::budget;
use crate::policy::settings::{NEEDED_TO_START, advice_on_order, complaints_of_clone};
use crate::survey::node::ONE_LOOK;
use crate::survey::requirements::{
    complaint_of_privileges, complaints_of, complaints_of_settings, complaints_of_start,
};
use crate::types::{ExitCode, Failure};

/// Advice on an order constraint that should not be symmetrical.
pub fn check_order(cx: &Context) -> Option<String> {
    let order = cx.cluster().reversed_order(cx.deadline().at_most(ONE_LOOK)).ok()??;
    Some(advice_on_order(&order))
}

/// Fails on the problems that `start` checks for before it starts the server.
pub fn refuse_bad_environment(cx: &Context) -> Result<(), Failure> {
    all_in_one(&[complaints_of_start(&cx.node), check_clone(cx)].concat())
}

/// The problems with the clone's options.
pub fn check_clone(cx: &Context) -> Vec<Failure> {
    let meta = &cx.request.meta;
    let complaints = complaints_of_clone(meta.promotable, meta.notify, meta.promoted_max);
    complaints.into_iter().map(|text| Failure::new(ExitCode::Arguments, text)).collect()
}

/// Stops a server that `start` has just started if its settings are unusable. Asking the server takes a
/// millisecond; checking before the start would take one program run per setting.
pub fn stop_if_misconfigured(cx: &Context, session: Option<&Session>) -> Result<(), Failure> {
    session.iter().for_each(|session| site::upstream::leave_other_site(cx, session));
    session.iter().for_each(|session| follow::correct_own_name(cx, session));
    let asked = session.and_then(|session| session.settings(&NEEDED_TO_START, cx.deadline()).ok());
    let complete = asked.filter(|settings| settings.len() == NEEDED_TO_START.len());
    let mut complaints = match complete {
        Some(settings) => complaints_of(&cx.node, &settings),
        None => complaints_of_settings(&cx.node, &NEEDED_TO_START),
    };
    complaints.extend(session.and_then(|session| complaint_of_privileges(&cx.node, session)));
    match verdict_on(cx, &complaints) {
        SettingsVerdict::Usable => Ok(()),
        SettingsVerdict::LeaveRunning => {
            for complaint in &complaints {
                log::warn!("{complaint}; leaving the server running: there is no primary, and its data may be needed");
            }
            Ok(())
        }
        SettingsVerdict::Stop => stop_for(cx, &complaints),
    }
}

/// What becomes of a server with these complaints. The cluster is asked only if there are any.
fn verdict_on(cx: &Context, complaints: &[Failure]) -> SettingsVerdict {
    let deadline = cx.deadline().at_most(ONE_LOOK);
    let has_had_one = || record::read(cx.cluster(), deadline).is_ok_and(|last| last.is_some());
    let has_none = || cx.primaries().promoted_nodes(deadline).is_ok_and(|promoted| promoted.is_empty());
    let verdict = settings_verdict(!complaints.is_empty(), cx.request.in_cluster(), has_had_one, has_none);
    log::debug!("verdict on the settings: {verdict:?}, from {complaints:?}");
    verdict
}

/// Stops a server with `hot_standby` off. It never accepts connections, so its configuration files are read
/// instead.
pub fn stop_if_not_hot_standby(cx: &Context) -> Result<(), Failure> {
    stop_for(cx, &complaints_of_settings(&cx.node, &["hot_standby"]))
}

/// Stops the server and fails if there are any complaints.
pub fn stop_for(cx: &Context, complaints: &[Failure]) -> Result<(), Failure> {
    if !complaints.is_empty() {
        log::warn!("stopping the server that was just started: it cannot work in this cluster");
        let ended = shutdown::stop(cx.instance(), budget(cx.deadline().remaining()), &[], &|| false);
        ended?;
    }
    all_in_one(complaints)
}

/// Combines failures into one, with all the reasons and the exit code of the first.
pub fn all_in_one(failures: &[Failure]) -> Result<(), Failure> {
    let Some(first) = failures.first() else { return Ok(()) };
    let reasons: Vec<_> = failures.iter().map(ToString::to_string).collect();
    Err(Failure::new(first.code(), reasons.join(" | ")))
}
