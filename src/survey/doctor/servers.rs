//! What the servers of all nodes answer.

use crate::instance::checkup;
use crate::instance::peer::{PHYSICAL, SQL};
use crate::policy::doctor::facts::{Answers, major};
use crate::policy::overview::facts::{Overview, Silence};
use crate::policy::overview::pacemaker::{Member, Presence};
use crate::survey::overview::{Way, ask_by};
use crate::sys::Deadline;

/// Their settings and statistics, and their version as `version`.
pub(super) fn settings(overview: &Overview, deadline: Deadline) -> Answers {
    let statements = checkup::statements(oldest_version(overview).unwrap_or(0));
    let mut answers = ask(overview, Way::Any, &statements, deadline);
    for (node, answer) in &mut answers {
        if let (Ok(pairs), Some(server)) = (answer, overview.server(node)) {
            pairs.insert("version".to_owned(), server.version.clone());
        }
    }
    answers
}

/// Whether they let this node stream.
pub(super) fn streaming(overview: &Overview, deadline: Deadline) -> Answers {
    ask(overview, Way::AsStandby(PHYSICAL), &["IDENTIFY_SYSTEM".to_owned()], deadline)
}

/// Whether they let this node's `pg_rewind` in, and which rights it lacks.
pub(super) fn rewinding(overview: &Overview, deadline: Deadline) -> Answers {
    ask(overview, Way::AsStandby(SQL), &[checkup::rewind_rights()], deadline)
}

pub(super) fn oldest_version(overview: &Overview) -> Option<u32> {
    overview.servers.iter().filter_map(|(_, answer)| answer.as_ref().ok()).map(|server| major(&server.version)).min()
}

/// A server that was silent for the overview is not waited for again. One that refused the login is asked: the overview
/// does not hold that against it, but the checks do.
fn ask(overview: &Overview, way: Way, statements: &[String], deadline: Deadline) -> Answers {
    let hosts = || overview.status.members.iter().filter(|member| overview.is_expected(member));
    let may_answer = |it: &&Member| matches!(overview.answer(&it.name), Some(Ok(_) | Err(Silence::NotAsked(_))));
    let running: Vec<_> = hosts().filter(may_answer).collect();
    let answers = ask_by(way, overview, &running, statements, deadline);
    let answer = |member: &Member| match answers.iter().find(|(node, _)| *node == member.name) {
        Some((_, answer)) => answer.clone().map(|answer| answer.into_pairs()),
        None => Err(silence(overview, member)),
    };
    hosts().map(|member| (member.name.clone(), answer(member))).collect()
}

/// Silence is held against a server only if Pacemaker believes that it runs.
fn silence(overview: &Overview, member: &Member) -> Silence {
    let should_answer = member.presence == Presence::Online && member.role.is_some() && member.doing.is_none();
    match overview.answer(&member.name) {
        Some(Err(Silence::NoAnswer(why))) if !should_answer => Silence::NotAsked(format!("{}: {why}", member.name)),
        Some(Err(silence)) => silence.clone(),
        Some(Ok(_)) | None => Silence::NotAsked(format!("{} runs no server", member.name)),
    }
}
