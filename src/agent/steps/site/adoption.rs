//! Finds out whether this is a standby site, and puts the other site's history on record.
//!
//! Every node does that, since a site that is empty or has diverged has no standby leader. A grant cannot overtake it:
//! the election needs this node's vote, and Pacemaker runs one action of a resource at a time.

use crate::agent::context::{Context, Site};
use crate::agent::steps::primary::second_promotion;
use crate::cluster::{self, ClusterError};
use crate::policy::site::adoption::Step;
use crate::policy::site::facts::StandbySite;
use crate::survey::site;

/// Begins an action that may start, rewind or clone a standby. The result stays in the context.
pub fn look_and_adopt(cx: &Context) {
    if !cx.has_other_site() || second_promotion::is_primary(cx) {
        return;
    }
    let mut found = match site::standby_site(&cx.node) {
        Ok(found) => found,
        Err(unknown) => return note_problem(cx, Some(unknown.to_string())),
    };
    if let Some(site) = &found {
        let verdict = site.other.as_ref().map(|(_, verdict)| verdict);
        log::debug!("verdict on following the other site: {verdict:?}, from {site:?}");
    }
    let problem = found.as_mut().and_then(|site| match (adopt(cx, site), &site.other) {
        (Err(error), _) => Some(format!("cannot put the other site's timeline on record: {error}")),
        (_, Err(why)) => Some(format!("the other site does not answer: {why}")),
        (_, Ok((_, verdict))) => verdict.as_ref().err().map(ToString::to_string),
    });
    if found.is_some() {
        note_problem(cx, problem);
    }
    cx.site.get_or_init(|| found.map_or(Site::Active, |site| Site::Standby(Box::new(site))));
}

fn adopt(cx: &Context, site: &mut StandbySite) -> Result<(), ClusterError> {
    let Ok((_, Ok(step))) = &mut site.other else { return Ok(()) };
    let record = match (&*step, &site.records.record) {
        (Step::Adopt(record), _) | (Step::Follow, Some(record)) => record.clone(),
        (Step::Stream, _) | (Step::Follow, None) => return Ok(()),
    };
    cluster::site::adopt(cx.cluster(), &record, &site.records, cx.deadline())?;
    if *step != Step::Follow {
        log::info!("following the other site; the record in the cluster configuration: {record}");
    }
    (*step, site.records.record) = (Step::Follow, Some(record));
    Ok(())
}

/// Logs a problem until its cause changes or goes away. The details after the colon vary with each attempt.
pub(super) fn note_problem(cx: &Context, problem: Option<String>) {
    let cause = problem.as_deref().and_then(|text| text.split(':').next()).map(str::to_owned);
    if let Some(problem) = problem.filter(|_| cx.notes.load().site.logged != cause) {
        log::warn!("{problem}");
    }
    cx.notes.change(|notes| notes.site.logged = cause);
}
