//! What the commands say about the two sites. Their findings are in [`crate::policy::findings`].

use super::facts::{View, last_heard};
use crate::policy::overview::facts::Overview;
use crate::policy::overview::pacemaker::Member;
use crate::policy::silence::Silence;
use crate::types::{NodeName, Role, size, span};

/// The first line of the status at a standby site.
pub fn summary(view: &View, overview: &Overview) -> Option<String> {
    is_standby(view, overview).then_some(())?;
    let Some(leader) = view.site.leader(&overview.status) else {
        return Some("STANDBY SITE without a standby leader".to_owned());
    };
    let nodes = overview.status.members.iter().filter(|member| overview.is_expected(member));
    let streaming = nodes.clone().filter(|member| follows(view, overview, member)).count();
    Some(format!("STANDBY SITE: {leader} is the standby leader, {streaming} of {} nodes stream", nodes.count()))
}

/// Whether this is a standby site, also according to its servers. A CIB without a status has no tickets.
pub fn is_standby(view: &View, overview: &Overview) -> bool {
    overview.has_status() && view.site.is_standby(&overview.status) && overview.primaries().is_empty()
}

/// The other site's role, position and lag.
pub fn other_in_words(view: &View, overview: &Overview) -> String {
    let (other, _) = match &view.other {
        Ok(judged) => judged,
        Err(silence) => {
            let verb = if matches!(silence, Silence::NotAsked(_)) { "was not asked" } else { "does not answer" };
            let last = last_heard(&view.heard).filter(|_| is_standby(view, overview));
            let last = last.map(|it| format!("; it reported {} {} ago", it.theirs, span(overview.at.since(it.at))));
            return format!("the other site {verb}: {}{}", silence.why(), last.unwrap_or_default());
        }
    };
    let (role, standby) = match other.server.role {
        Role::Primary => ("takes writes", "this site"),
        Role::Standby => ("is in recovery", "it"),
    };
    let lag = view.behind(overview).map(|bytes| format!("; {standby} is {} behind", size(bytes))).unwrap_or_default();
    format!("the other site ({}) {role}, at {}{lag}", other.endpoint, other.server.position)
}

/// Whether the primary has a WAL sender for the other site, if its senders are known.
pub fn feeds_other_site(overview: &Overview) -> Option<bool> {
    let senders = &overview.server(&overview.leader()?.name)?.senders;
    (!senders.is_empty()).then(|| senders.iter().any(|(name, _)| name == NodeName::OTHER_SITE))
}

/// The nodes below a standby leader that has diverged stream too, but on its timeline.
pub fn follows(view: &View, overview: &Overview, member: &Member) -> bool {
    let both = overview.server(&member.name).zip(view.server().filter(|other| other.role == Role::Primary));
    overview.streams(member) && both.is_none_or(|(ours, theirs)| ours.position.timeline == theirs.position.timeline)
}
