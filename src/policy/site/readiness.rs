//! May booth give the ticket to a site that does not have it?
//!
//! booth asks as the cluster's user, who can log in to no server. So the answer rests on what the nodes have heard.
//!
//! | ready if | because |
//! |---|---|
//! | `pgbaton site activate` is waiting for the ticket | that has made its own checks |
//! | a node without objection was near the other site's primary within [`WRITING`] | little is lost |
//! | the last primary was here, and within [`RECOVERING`] the other site was in recovery with no more | nothing is lost |

use std::collections::BTreeMap;
use std::time::Duration;

use super::adoption::Known;
use super::facts::{Heard, NEAR, is_near};
use crate::policy::overview::facts::Overview;
use crate::types::{Moment, NodeName, Role, Timeline, size, span};

/// It has to exceed booth's `expire` and `acquire-after` together.
const WRITING: Duration = Duration::from_secs(600);
/// A few monitors.
const RECOVERING: Duration = Duration::from_secs(60);

/// How a site gets the ticket from an administrator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Occasion {
    Planned,
    Lost,
    Resumed,
    Above,
}

impl Occasion {
    pub const ALL: [Self; 4] = [Self::Planned, Self::Lost, Self::Resumed, Self::Above];

    /// Its name in JSON.
    pub fn word(self) -> &'static str {
        match self {
            Self::Planned => "planned",
            Self::Lost => "lost",
            Self::Resumed => "resumed",
            Self::Above => "above",
        }
    }

    /// The reason for its intent, with the administrator's own after a colon.
    pub fn reason_with(self, given: Option<&str>) -> String {
        match given {
            Some(given) => format!("{}: {given}", self.reason()),
            None => self.reason().to_owned(),
        }
    }

    pub fn reason(self) -> &'static str {
        match self {
            Self::Planned => "planned swap",
            Self::Lost => "other site lost",
            Self::Resumed => "site resumed",
            Self::Above => "above the other site's timeline",
        }
    }
}

/// An administrator has asked for the ticket, with `pgbaton site activate`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TicketRequest {
    /// The site's timeline at that time. A promotion ends the request.
    pub leaving: Timeline,
    pub until: Moment,
    pub who: String,
}

/// A switchover's reason for its intent. It is quoted if a node with 0.5.0 would take it for a [`TicketRequest`].
pub fn reason_of_switchover(given: &str) -> String {
    let resembles_request = Occasion::ALL.iter().any(|occasion| given.trim_start().starts_with(occasion.reason()));
    if resembles_request { format!("'{given}'") } else { given.to_owned() }
}

/// Why the site is ready, or why not.
pub fn judge(
    overview: &Overview,
    heard: &BTreeMap<NodeName, Heard>,
    requests: &[TicketRequest],
) -> Result<String, String> {
    let known = Known::of(&overview.records);
    if !overview.status.has_quorum || overview.status.is_unmanaged {
        return Err("this site is paused, unmanaged or without quorum, so it would promote nobody".to_owned());
    }
    if let Some(request) = activation_under_way(overview, requests) {
        return Ok(format!("{} is activating this site", request.who));
    }
    let runs = |node: &NodeName| overview.status.member(node.as_str()).is_some_and(|it| it.holds_its_port());
    for (node, heard) in
        heard.iter().filter(|(node, _)| runs(node) && !overview.records.disqualifications.contains_key(*node))
    {
        let (age, Heard { ours, theirs, .. }) = (overview.at.since(heard.at), *heard);
        let is_level = match heard.role {
            Role::Primary => age <= WRITING && is_near(ours, theirs),
            Role::Standby => age <= RECOVERING && known.own().is_some() && theirs <= ours,
        };
        if is_level && Some(ours.timeline) == known.timeline() {
            let behind = size(theirs.end.bytes_beyond(ours.end));
            return Ok(format!("{node} lacked {behind} of the other site's WAL {} ago", span(age)));
        }
    }
    Err(format!(
        "no node that may be promoted was within {} of the other site in the last {}; see pgbaton status, and use \
         pgbaton site activate",
        size(NEAR),
        span(WRITING)
    ))
}

/// The request that has neither lapsed nor led to a promotion yet.
pub fn activation_under_way<'a>(overview: &Overview, requests: &'a [TicketRequest]) -> Option<&'a TicketRequest> {
    let timeline = Known::of(&overview.records).timeline();
    requests.iter().find(|it| Some(it.leaving) == timeline && overview.at <= it.until)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::overview::sample::{changed, node};
    use crate::types::{Lsn, Position, Record, SystemId};

    fn site(last_primary: &str) -> Overview {
        let (mut overview, history) = (changed(&[]), "1@0/0 8@0/100".parse().unwrap());
        overview.records.record = Some(Record { system: SystemId(7), primary: node(last_primary), history });
        overview
    }

    #[test]
    fn only_a_recent_report_from_a_level_node_counts() {
        for (last_primary, role, age, timeline, behind, is_ready) in [
            ("other_site", Role::Primary, 600, 8, NEAR, true),
            ("other_site", Role::Primary, 601, 8, 0, false),
            ("other_site", Role::Primary, 0, 8, NEAR + 1, false),
            ("other_site", Role::Standby, 0, 8, 0, false),
            ("srv1", Role::Primary, 0, 7, 0, false),
            ("srv1", Role::Standby, 60, 8, 0, true),
            ("srv1", Role::Standby, 61, 8, 0, false),
            ("srv1", Role::Standby, 0, 8, 1, false),
        ] {
            let at = |end| Position { timeline: Timeline(timeline), end: Lsn(end) };
            let heard = Heard { at: Moment(1000 - age), role, theirs: at(500 + behind), ours: at(500) };
            let verdict = judge(&site(last_primary), &[(node("srv2"), heard)].into(), &[]);
            assert_eq!(verdict.is_ok(), is_ready, "{last_primary} {heard:?}");
        }
    }

    #[test]
    fn an_activation_counts_until_it_lapses_or_has_led_to_a_promotion() {
        for (leaving, until, is_ready) in [(8, 1000, true), (8, 999, false), (7, 1000, false)] {
            let request = TicketRequest { leaving: Timeline(leaving), until: Moment(until), who: "a".into() };
            assert_eq!(judge(&site("srv1"), &BTreeMap::new(), &[request]).is_ok(), is_ready, "{leaving} {until}");
        }
    }
}
