//! What the other commands show about the sites.

use serde_json::{Value, json};

use crate::cluster::site;
use crate::operator::context::Context;
use crate::policy::overview::facts::{Overview, Source};
use crate::policy::site::facts::View;
use crate::policy::site::report::is_standby;
use crate::survey;
use crate::sys::{Deadline, concurrently, now};
use crate::types::{Moment, NodeName, Role};

/// Looks at the other site, if there is one, while `look` looks at this one.
pub fn beside<T>(context: &Context, deadline: Deadline, look: impl FnOnce() -> T) -> (Option<View>, T) {
    let sooner = deadline.at_most(deadline.remaining() * 5 / 6);
    concurrently(|| survey::site::view(&context.snapshot, &context.definition, sooner), look)
}

/// The field `site` of `status` and `explain`.
pub fn json(view: &View, overview: &Overview) -> Value {
    let server = view.server();
    json!({
        "role": overview.has_status().then(|| if is_standby(view, overview) { "standby" } else { "active" }),
        "ticket": view.site.ticket.as_ref().map(|ticket| &ticket.name),
        "granted": overview.has_status().then(|| view.site.has_ticket()),
        "address": overview.definition.parameters().site_address,
        "standby_leader": view.site.leader(&overview.status).map(NodeName::as_str),
        "behind_bytes": view.behind(overview),
        "other_site": {
            "address": overview.definition.values.get("other_site"),
            "role": server.map(|server| server.role.to_string()),
            "timeline": server.map(|server| server.position.timeline.0),
            "end_of_wal": server.map(|server| server.position.end.to_string()),
            "unknown_because": view.other.as_ref().err().map(|silence| silence.why()),
        },
    })
}

/// The name, help and value of each gauge that is known. The other site is not asked, so a cut delays nothing.
pub fn gauges(context: &Context) -> Vec<(&'static str, &'static str, u64)> {
    let Context { snapshot, definition, cluster, .. } = context;
    let is_meant = definition.parameters().has_other_site() && snapshot.source == Source::Live;
    let Some(here) = snapshot.here.as_ref().filter(|_| is_meant) else { return Vec::new() };
    let site = site::read(&snapshot.cib, definition);
    let leads = context.glance().ok().map(|seen| site.leader(&seen.status) == Some(here));
    let heard = site.lacks_ticket().then(|| site::read_heard(cluster, context.deadline(3)).ok()?.remove(here));
    let heard = heard.flatten().filter(|heard| heard.role == Role::Primary);
    let comparable = heard.filter(|heard| heard.ours.timeline == heard.theirs.timeline);
    let all = [
        ("site_ticket", "Whether this site has the ticket.", Some(site.has_ticket().into())),
        ("standby_leader", "Whether this node leads a standby site.", leads.map(u64::from)),
        (
            "other_site_behind_bytes",
            "WAL of the other site that this node lacked when it last asked.",
            comparable.map(|heard| heard.theirs.end.bytes_beyond(heard.ours.end)),
        ),
        (
            "other_site_heard_seconds",
            "The time since this node saw the other site take writes.",
            heard.map(|heard| Moment::from(now()).since(heard.at).as_secs()),
        ),
    ];
    all.into_iter().filter_map(|(name, help, value)| Some((name, help, value?))).collect()
}
