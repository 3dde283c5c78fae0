//! The site ticket, the site's address, and what a standby site keeps about the other site.
//!
//! Each node's private attribute `pgbaton-<resource>-heard` is `<time> primary|standby <timeline> <lsn> <timeline>
//! <lsn>`: the other site's role and end of WAL, then the node's own. It outlasts the connection, unlike
//! `pg_stat_wal_receiver`. No election reads it. After a promotion it needs no removal: it names a timeline that is over.

use std::collections::BTreeMap;

use super::cib::{Cib, role};
use super::table::{Codec, HEARD};
use super::{Cluster, ClusterError, attributes, bounded, complete, record, scores, sync_record};
use crate::policy::doctor::facts::Placement;
use crate::policy::election::records::Records;
use crate::policy::overview::definition::Definition;
use crate::policy::site::facts::{Heard, Site, Ticket};
use crate::sys::{Deadline, Program};
use crate::types::Element;
use crate::types::{NodeName, Position, Record, Recorded, Role, Score};

/// The ticket and the address of this resource. A single cluster has neither.
pub fn read(cib: &Cib, definition: &Definition) -> Site {
    let parameters = definition.parameters();
    if !parameters.has_other_site() {
        return Site::default();
    }
    Site { ticket: ticket(cib, definition), address: resource_with_ip(cib, &parameters.site_address) }
}

/// The primitive that has this address. Of several parts it is the one on the interface.
pub fn resource_with_ip(cib: &Cib, ip: &str) -> Option<String> {
    let mut parts = super::address::all(cib);
    parts.retain(|part| part.host.as_ref().is_some_and(|host| host.eq_ignore_ascii_case(ip)));
    parts.into_iter().min_by_key(|part| part.kind.is_of_cloud()).map(|part| part.id)
}

fn ticket(cib: &Cib, definition: &Definition) -> Option<Ticket> {
    let is_ours = |id: &str| id == definition.clone || id == definition.resource;
    cib.root.at("configuration/constraints/rsc_ticket").into_iter().find_map(|constraint| {
        let set = constraint.children.iter().find(|set| set.children.iter().any(|it| is_ours(it.get("id"))));
        let bound = if is_ours(constraint.get("rsc")) { constraint.get("rsc-role") } else { set?.get("role") };
        let name = constraint.get("ticket");
        let state = cib.root.at("status/tickets/ticket_state").into_iter().find(|state| state.get("id") == name);
        Some(Ticket {
            name: name.to_owned(),
            is_granted: state.is_some_and(|state| state.says("granted") && !state.says("standby")),
            constraint: constraint.get("id").to_owned(),
            is_for_primary: role(bound) == Some(Role::Primary),
            loss_policy: constraint.get("loss-policy").to_owned(),
        })
    })
}

/// The constraints between the clone and this address, or its group.
pub fn placement(cib: &Cib, definition: &Definition, address: &str) -> Placement {
    let is_ours = |id: &str| id == address || cib.outermost(address).is_some_and(|group| group.get("id") == id);
    let between = |tag: &str, ours, clone| {
        let all = cib.root.at(&format!("configuration/constraints/{tag}")).into_iter();
        all.filter(move |it| is_ours(it.get(ours)) && it.get(clone) == definition.clone)
    };
    let is_infinite =
        |it: &Element| it.get("score").parse::<Score>().is_ok_and(|it| it.number() == -Score::NEVER.number());
    let is_mandatory = |it: &Element| matches!(it.get("kind"), "" | "Mandatory") && it.get("score") != "0";
    let (with_primary, others): (Vec<_>, Vec<_>) = between("rsc_colocation", "rsc", "with-rsc")
        .partition(|it| role(it.get("with-rsc-role")) == Some(Role::Primary));
    let after = |action| between("rsc_order", "then", "first").filter(move |it| it.get("first-action") == action);
    let locations = cib.root.at("configuration/constraints/rsc_location").into_iter();
    let mut rules = locations.filter(|it| is_ours(it.get("rsc"))).flat_map(|it| it.at("rule"));
    let score = scores::score_name(&Cluster::new(&definition.resource));
    Placement {
        with_primary: with_primary.iter().map(|it| (it.get("id").to_owned(), is_infinite(it))).max_by_key(|it| it.1),
        with_instance: others.into_iter().any(is_infinite),
        by_score: rules.any(|rule| rule.get("score-attribute") == score),
        after_promotion: after("promote").map(|it| (it.get("id").to_owned(), is_mandatory(it))).max_by_key(|it| it.1),
        after_demotion: after("demote").next().is_some(),
    }
}

/// A copy of the CIB in which this ticket restrains nothing, as if it were granted.
pub fn supposing_granted(cib: &Cib, ticket: &Ticket) -> Cib {
    cib.edited(&mut |parent| parent.children.retain(|it| it.tag != "rsc_ticket" || it.get("ticket") != ticket.name))
}

/// Grants or revokes a ticket that booth does not manage. Its standby flag would outlast both.
pub fn set_ticket(name: &str, is_granted: bool, deadline: Deadline) -> Result<(), ClusterError> {
    let change: &[&str] = if is_granted { &["--grant", "--activate"] } else { &["--revoke"] };
    Ok(Program::new("crm_ticket").args(["--ticket", name, "--force"]).args(change).run(bounded(deadline)).map(drop)?)
}

/// Makes this the record, and removes the record of synchronous commits, which was about an earlier primary here. Its
/// epoch and copy go with it, or the removal would pass for a rollback. If that is interrupted, the old one only adds
/// refusals until the next call.
pub fn adopt(cluster: &Cluster, record: &Record, before: &Records, deadline: Deadline) -> Result<(), ClusterError> {
    if before.record.as_ref() != Some(record) {
        record::write(cluster, record, deadline)?;
    }
    if before.sync_record == Recorded::Absent { Ok(()) } else { sync_record::remove(cluster, deadline) }
}

/// Publishes what this node has heard. `None` withdraws it.
pub fn publish_heard(cluster: &Cluster, heard: Option<&Heard>, deadline: Deadline) -> Result<(), ClusterError> {
    complete(attributes::begin_setting(cluster, &HEARD, heard, None), deadline)
}

/// What each node has heard. A text that cannot be read counts as missing.
pub fn read_heard(cluster: &Cluster, deadline: Deadline) -> Result<BTreeMap<NodeName, Heard>, ClusterError> {
    Ok(attributes::values(cluster, &HEARD, deadline)?.into_iter().collect())
}

impl Codec for Heard {
    fn print(&self) -> String {
        let Heard { at, role, theirs, ours } = self;
        format!("{at} {role} {} {} {} {}", theirs.timeline, theirs.end, ours.timeline, ours.end)
    }

    fn parse(text: &str) -> Option<Heard> {
        let mut words = text.split(' ');
        let (at, role) = (words.next()?.parse().ok()?, words.next()?);
        let role = [Role::Primary, Role::Standby].into_iter().find(|known| known.to_string() == role)?;
        let mut position =
            || Some(Position { timeline: words.next()?.parse().ok()?, end: words.next()?.parse().ok()? });
        Some(Heard { at, role, theirs: position()?, ours: position()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_heard_is_read_back_unless_its_format_is_newer() {
        let text = "2026-01-02T03:04:05Z primary 23 0/5000060 23 0/5000028";
        assert_eq!(Heard::parse(&format!("{text} more")).unwrap().print(), text);
        assert_eq!(Heard::parse(&format!("v2 {text}")), None);
    }

    #[test]
    fn a_ticket_counts_if_it_binds_the_clone_and_is_not_in_standby() {
        let direct = r#"<rsc_ticket id="c" ticket="t" rsc="db-clone" rsc-role="Promoted"/>"#;
        let in_set = r#"<rsc_ticket id="c" ticket="t"><resource_set role="Master"><resource_ref id="db-clone"/>
            </resource_set></rsc_ticket>"#;
        let definition = Definition { resource: "db".into(), clone: "db-clone".into(), ..Definition::default() };
        for (constraint, state, is_granted) in [
            (direct, r#"id="t" granted="true""#, Some(true)),
            (in_set, r#"id="t" granted="true""#, Some(true)),
            (direct, r#"id="t" granted="true" standby="true""#, Some(false)),
            (direct, r#"id="u" granted="true""#, Some(false)),
            (r#"<rsc_ticket id="c" ticket="t" rsc="web"/>"#, r#"id="t" granted="true""#, None),
        ] {
            let xml = format!(
                "<cib><configuration><constraints>{constraint}</constraints></configuration>\
                 <status><tickets><ticket_state {state}/></tickets></status></cib>"
            );
            let found = ticket(&Cib::parse(&xml).unwrap(), &definition).filter(|it| it.is_for_primary);
            assert_eq!(found.map(|it| it.is_granted), is_granted, "{xml}");
        }
    }
}
