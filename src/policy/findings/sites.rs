//! The two sites.
//!
//! A standby site is healthy while the other site takes writes and all nodes here stream. The active site is healthy
//! while the other is in recovery and streams from it.

use std::time::Duration;

use super::cluster::explain_stop;
use super::facts::ClusterFacts;
use super::finding::{Checked, FindingList, Grade, Skip, only_if};
use crate::policy::election::rules::REPLAY_TOLERANCE;
use crate::policy::instance_state::Activity;
use crate::policy::overview::facts::Source;
use crate::policy::silence::Silence;
use crate::policy::site::adoption::{Known, Refusal};
use crate::policy::site::facts::{UNBOUND, View, complaint, follows_other_site, last_heard};
use crate::policy::site::report::{feeds_other_site, other_in_words};
use crate::types::{NodeName, Role, SlotName, for_shell, size};

/// Where no command is safe without a decision.
const READ: &str = "man pgbaton-sites";
/// For a user who cannot ask the other site: how old the nodes' last report of it may be.
const RECENT: Duration = Duration::from_secs(60);

/// A CIB without a status has no tickets.
fn view(facts: &ClusterFacts) -> Result<&View, Skip> {
    facts.require_status()?;
    facts.site_view().ok_or(Skip::Inapplicable)
}

/// The role of the other site's server, if this site accepts that as its counterpart.
fn other_role(facts: &ClusterFacts) -> Result<Role, Skip> {
    match &view(facts)?.other {
        Ok((_, Err(refusal))) if is_decisive(facts, refusal) => Err(Skip::Inapplicable),
        Ok((other, _)) => Ok(other.server.role),
        Err(silence) => Err(Skip::Unknown(format!("the other site is not known: {}", silence.why()))),
    }
}

/// The active site does not follow the other, so there only another database matters.
fn is_decisive(facts: &ClusterFacts, refusal: &Refusal) -> bool {
    facts.standby_site().is_some() || matches!(refusal, Refusal::Foreign(..))
}

pub(super) fn ticket(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let site = &view(facts)?.site;
    if site.ticket.is_none() {
        findings.error(format!("{UNBOUND}; every promotion is refused")).about_all_nodes().see(facts.own("doctor"));
    } else if site.lacks_ticket() && !facts.overview.primaries().is_empty() {
        findings.error("this site has no ticket, and its primary is not demoted yet").see("crm_mon -1 --tickets");
    }
    Ok(())
}

pub(super) fn address(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let (site, overview) = (&view(facts)?.site, &facts.overview);
    if let Some(text) = complaint(&facts.parameters, &overview.records.nodes) {
        findings.error(text);
        return Ok(());
    }
    let Some(id) = &site.address else {
        findings.error(format!("no resource has ip={}, the site_address", facts.parameters.site_address));
        return Ok(());
    };
    let Some(primary) = overview.leader().map(|primary| &primary.name) else { return Ok(()) };
    if !overview.status.others.contains(&(id.clone(), Some(primary.clone()))) {
        findings
            .error(format!("{id} does not run on {primary}, so neither clients nor the other site find the primary"))
            .see(format!("crm_resource --constraints -r {}", for_shell(id)));
    }
    Ok(())
}

pub(super) fn standby_leader(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let Some(View { site, .. }) = facts.standby_site() else { return only_if(false) };
    if let (Some(id), None) = (&site.address, site.leader(&facts.overview.status)) {
        explain_stop(facts, id, "no node holds site_address, so none streams from the other site", findings);
    }
    Ok(())
}

pub(super) fn silence(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let (view, overview) = (view(facts)?, &facts.overview);
    let is_standby = facts.standby_site().is_some();
    let is_recent = last_heard(&view.heard).is_some_and(|heard| overview.at.since(heard.at) <= RECENT);
    match &view.other {
        Ok(_) => {}
        Err(Silence::NotAsked(_)) if !is_standby || is_recent || overview.source == Source::File => {}
        Err(_) if is_standby => {
            let condition = "you have made sure that the other site is down, and stays down";
            let finding = findings.error(other_in_words(view, overview));
            finding.last_resort(condition, facts.own("site activate --other-site-is-lost"));
        }
        Err(_) => _ = findings.warn(other_in_words(view, overview)),
    }
    Ok(())
}

pub(super) fn refusal(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    if let Ok((_, Err(refusal))) = &view(facts)?.other
        && is_decisive(facts, refusal)
    {
        findings.error(refusal.to_string()).see(READ);
    }
    Ok(())
}

pub(super) fn two_writers(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    if other_role(facts)? == Role::Primary && facts.standby_site().is_none() {
        findings.error("the other site takes writes, and this is no standby site; release one of them").see(READ);
    }
    Ok(())
}

/// The agents then refuse every promotion.
pub(super) fn two_writers_seen_by_agent(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    if facts.overview.leader().is_some_and(|primary| primary.shows(&Activity::BothSitesWrite)) {
        let cause = "both sites take writes, so nobody would be promoted here; release one of them first";
        findings.normal(cause).about_all_nodes();
    }
    Ok(())
}

/// The site that had the last primary resumes without a token, and loses nothing by that.
pub(super) fn no_writer(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    if other_role(facts)? == Role::Primary || facts.standby_site().is_none() {
        return Ok(());
    }
    let finding = if Known::of(&facts.overview.records).own().is_some() {
        findings.error("neither site takes writes; the last primary was here")
    } else {
        findings.error("neither site takes writes; the last primary was at the other site").on(&NodeName::other_site())
    };
    finding.in_doctor(Grade::Warning).cure(facts.own("site activate"));
    Ok(())
}

pub(super) fn behind(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    only_if(other_role(facts)? == Role::Primary && facts.standby_site().is_some())?;
    if let Some(bytes) = view(facts)?.behind(&facts.overview).filter(|bytes| *bytes > REPLAY_TOLERANCE) {
        findings.warn(format!("this site has yet to receive {}", size(bytes))).see(READ);
    }
    Ok(())
}

/// Only the other site knows why it does not stream, unless its WAL is gone from here.
pub(super) fn other_behind(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    only_if(other_role(facts)? == Role::Standby && facts.standby_site().is_none())?;
    let (overview, there) = (&facts.overview, NodeName::other_site());
    let Some(is_fed) = feeds_other_site(overview) else { return Ok(()) };
    let primary = overview.leader().and_then(|primary| overview.server(&primary.name));
    let is_slot_lost = primary.is_some_and(|server| server.lost_slots.contains(&SlotName::of(&there).to_string()));
    let cause = match view(facts)?.behind(overview) {
        Some(bytes) if is_fed && bytes <= REPLAY_TOLERANCE => return Ok(()),
        Some(bytes) if is_fed => format!("the other site has yet to receive {}", size(bytes)),
        _ if is_slot_lost => {
            "the other site does not stream from this one, which has removed WAL that it needs".to_owned()
        }
        Some(_) => "the other site does not stream from this one: it is not connected".to_owned(),
        None => "the other site does not stream from this one: it is on another timeline".to_owned(),
    };
    findings.warn(cause).on(&there).see(facts.own("status"));
    Ok(())
}

pub(super) fn standby_site(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    if follows_other_site(&facts.overview) {
        findings
            .normal(format!(
                "this is a standby site; to take writes here, use {}; to change the standby leader, move the site's \
                 address with crm_resource --move, and clear the move",
                facts.own("site activate")
            ))
            .about_all_nodes();
    }
    Ok(())
}
