//! Applies the parameter `hba`, and tells which rules this node has. Nothing here fails an action.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::about;
use super::notes::HbaNotes;
use crate::agent::context::Context;
use crate::agent::timer::Timer;
use crate::instance::files::settings;
use crate::instance::files::shared_hba::{HbaFiles, changed_at, rules_in};
use crate::instance::process::processes;
use crate::instance::server::connect;
use crate::instance::{Session, SqlError};
use crate::survey;
use crate::survey::node::ONE_LOOK;
use crate::sys::Deadline;
use crate::types::{HbaReport, SharedHba, stable_hash};

/// After how long rules are checked again that could not be installed.
const RETRY: Duration = Duration::from_secs(60);

/// For a running server. This costs one system call until the parameter or the file changes.
pub(super) fn apply(cx: &Context, session: Option<&Session>) {
    let (noted, parameter) = (cx.notes.load().hba, stable_hash(&cx.request.parameters.hba));
    let reported = HbaReport::parse(&noted.report).filter(|report| report.parameter == parameter);
    let is_due = noted.due.is_some_and(Timer::is_due);
    if reported.is_some() && !is_due && noted.changed_at == changed_at(&noted.path) {
        return;
    }
    let deadline = cx.deadline().at_most(2 * ONE_LOOK);
    let path = path(cx, session, deadline);
    let outcome =
        path.clone().and_then(|path| install(cx, &path, deadline).and_then(|()| try_out(cx, &path, deadline)));
    if deadline.has_passed() && outcome.is_err() && !is_due {
        return cx.notes.change(|notes| notes.hba.due = Some(Timer::DUE));
    }
    let (path, due) = (path.unwrap_or_default(), outcome.is_err().then(|| Timer::after(RETRY)));
    let changed_at = changed_at(&path);
    let files = HbaFiles::read(cx.instance(), &path, cx.deadline().at_most(ONE_LOOK)).ok();
    // Without the parameter, a file that cannot be found is none of the agent's business.
    let refusal =
        outcome.unwrap_or_else(Some).filter(|_| !cx.request.parameters.hba.is_empty() || changed_at.is_some());
    if let Some(why) = refusal.as_ref().filter(|_| reported.is_none_or(|report| report.refusal != refusal)) {
        log::warn!("the parameter hba is not applied: {why}");
    }
    let file = changed_at.and(files).map(|files| files.rules().fingerprint());
    let report = HbaReport { parameter, file, refusal }.text();
    cx.notes.change(|notes| notes.hba = HbaNotes { path, changed_at, due, report });
    about::note(cx, about::noted(cx));
}

/// Before a launch, so that a node that was away never serves with outdated rules.
pub(super) fn prepare_launch(cx: &Context) {
    cx.notes.change(|notes| notes.hba.due = Some(Timer::DUE));
    if_shared(cx, |path, deadline| install(cx, path, deadline));
}

/// After a launch. An election may need the agent's login before the first monitor.
pub(super) fn note_started(cx: &Context) {
    if_shared(cx, |path, deadline| try_out(cx, path, deadline)?.map_or(Ok(()), Err));
}

fn if_shared(cx: &Context, step: impl FnOnce(&Path, Deadline) -> Result<(), String>) {
    let deadline = cx.deadline().at_most(2 * ONE_LOOK);
    if !cx.request.parameters.hba.is_empty() {
        let done = path(cx, None, deadline).and_then(|path| step(&path, deadline));
        done.unwrap_or_else(|why| log::warn!("parameter hba: {why}"));
    }
}

fn path(cx: &Context, session: Option<&Session>, deadline: Deadline) -> Result<PathBuf, String> {
    const NAME: &str = "hba_file";
    let told = session.and_then(|session| session.settings(&[NAME], deadline).ok()).filter(|told| !told.is_empty());
    let found = told.map_or_else(|| settings::read(cx.instance(), &[NAME], deadline), Ok);
    Ok(found.map_err(|error| error.to_string())?.remove(NAME).unwrap_or_default().into())
}

fn install(cx: &Context, path: &Path, deadline: Deadline) -> Result<(), String> {
    let files = HbaFiles::read(cx.instance(), path, deadline)?;
    let Some(content) = files.due(&SharedHba::of_parameter(&cx.request.parameters.hba)?) else { return Ok(()) };
    survey::hba::check(&cx.node, &files, &rules_in(&content), &[], deadline)?;
    log::info!("replacing {}, as the parameter hba says", path.display());
    files.install(cx.instance(), content, deadline)
}

/// Has the server read a new file. If the agent can log in only with the previous one, that comes back, and the reason
/// is returned. It is not tried again by itself, since clients may have noticed.
fn try_out(cx: &Context, path: &Path, deadline: Deadline) -> Result<Option<String>, String> {
    let instance = cx.instance();
    let files = HbaFiles::read(instance, path, deadline)?;
    if !files.is_on_trial() {
        return Ok(None);
    }
    // The postmaster reloads before it accepts the next connection.
    let refusal = || {
        processes::reload(instance);
        match connect::connect(instance, deadline) {
            Ok(_) => Ok(None),
            Err(SqlError::Refused(why)) => Ok(Some(why)),
            Err(error) => Err(format!("the agent's login cannot be tried yet: {error}")),
        }
    };
    let mut why = refusal()?;
    if why.is_some() {
        files.put_back(instance, true, deadline)?;
        if refusal()?.is_some() {
            files.put_back(instance, false, deadline)?;
            processes::reload(instance);
            why = None;
        }
    }
    files.end_trial(instance, deadline)?;
    Ok(why.map(|why| format!("these rules would shut out the agent: {why}")))
}
