//! Two sites: the ticket, the site's address, and the logins at the other site.

use super::facts::Sites;
use crate::policy::constraints;
use crate::policy::findings::cures::modify;
use crate::policy::findings::facts::ClusterFacts;
use crate::policy::findings::finding::{Checked, FindingList, Skip};
use crate::policy::silence::Silence;
use crate::policy::site::adoption::Refusal;
use crate::policy::site::facts::{UNBOUND, complaint, constraint_command};
use crate::policy::site::report::is_standby;
use crate::types::Rejoin;

pub fn ticket(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let sites = facts.sites.as_ref().ok_or(Skip::Inapplicable)?;
    let Some(ticket) = &sites.view.site.ticket else {
        let add = constraint_command(facts.resource(), &facts.overview.definition.clone);
        // The constraint alone would demote a running primary.
        let grant = format!("crm_ticket --ticket {}-write --grant --activate --force && {add}", facts.resource());
        findings.error(UNBOUND).cure(if facts.overview.primaries().is_empty() { add } else { grant });
        return Ok(());
    };
    let id = &ticket.constraint;
    if !ticket.is_for_primary {
        findings
            .error(format!("{id} is not limited to the promoted role, so a site without the ticket runs no standby"))
            .cure(modify("rsc_ticket", id, "rsc-role", "Promoted"));
    }
    if ticket.loss_policy != "demote" {
        findings
            .error(format!("{id} lacks loss-policy=demote, by which a primary becomes a standby when the ticket goes"))
            .cure(modify("rsc_ticket", id, "loss-policy", "demote"));
    }
    Ok(())
}

pub fn address(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    const DOWN: &str = "the address does not start at a standby site, which then has no standby leader";
    let Sites { view, placement, .. } = facts.sites.as_ref().ok_or(Skip::Inapplicable)?;
    if let Some(text) = complaint(&facts.parameters, &facts.overview.records.nodes) {
        findings.error(text);
    }
    let Some(id) = view.site.address.as_deref() else {
        findings
            .error(format!("no resource has ip={}; create it, or correct site_address", facts.parameters.site_address));
        return Ok(());
    };
    let (clone, score) = (facts.overview.definition.clone.as_str(), format!("master-{}", facts.resource()));
    let order = |first, then| constraints::order((first, clone), (then, id), "Optional");
    match &placement.with_primary {
        None => findings
            .error(format!("no colocation keeps {id} with the primary"))
            .cure(constraints::with_primary(id, clone, "100000")),
        Some((it, true)) => findings.error(format!("{it} has the score INFINITY: {DOWN}")).cure(modify(
            "rsc_colocation",
            it,
            "score",
            "100000",
        )),
        Some((_, false)) => {}
    }
    if !placement.with_instance {
        findings
            .error(format!("no colocation keeps {id} with a running instance"))
            .cure(constraints::with_instance(id, clone));
    }
    if !placement.by_score {
        findings
            .warn(format!("no rule places {id} by the promotion scores: a node that is being cloned may lead the site"))
            .cure(constraints::by_attribute(id, &score));
    }
    match &placement.after_promotion {
        None => findings.warn(format!("no order starts {id} after the promotion")).cure(order("promote", "start")),
        Some((it, true)) => findings.error(format!("{it} is mandatory: {DOWN}")).cure(format!(
            "{} && {}",
            constraints::delete("rsc_order", it),
            order("promote", "start")
        )),
        Some((_, false)) => {}
    }
    if !placement.after_demotion {
        findings.warn(format!("no order stops {id} after the demotion")).cure(order("demote", "stop"));
    }
    Ok(())
}

pub fn other_site(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let Sites { view, denied, .. } = facts.sites.as_ref().ok_or(Skip::Inapplicable)?;
    match &view.other {
        Err(Silence::NotAsked(why)) => return Err(Skip::Unknown(why.to_string())),
        Err(Silence::NoAnswer(why)) => {
            findings.error(format!(
                "the other site does not answer this node: {why}; check the parameter other_site, pg_hba.conf and the \
                 firewall there, and the password here"
            ));
        }
        Ok((_, Err(refusal))) if is_standby(view, &facts.overview) || matches!(refusal, Refusal::Foreign(..)) => {
            findings.error(refusal.to_string());
        }
        Ok(_) => {}
    }
    let lack = match denied.as_ref().filter(|_| facts.parameters.rejoin() != Ok(Rejoin::None)) {
        Some(Ok(rights)) if !rights.is_empty() => format!("the replication role lacks {rights}"),
        Some(Err(why)) => why.clone(),
        Some(Ok(_)) | None => return Ok(()),
    };
    findings.warn(format!("this node cannot be rewound from the other site: {lack}; see RIGHTS in pgbaton-rejoin(7)"));
    Ok(())
}

pub fn hba(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let sites = facts.sites.as_ref().ok_or(Skip::Inapplicable)?;
    let unknown = || Skip::Unknown("the other site does not answer".to_owned());
    for line in sites.missing_rules.as_ref().ok_or_else(unknown)?.as_ref()? {
        findings
            .warn(format!("only the other site has the rule '{line}', so an activation changes who is admitted"))
            .cure(facts.own(&format!("hba add {}", crate::types::for_shell(line))));
    }
    Ok(())
}
