//! What would a planned move of the primary destroy?
//!
//! | the primary has | which a move | so no command moves it to |
//! |---|---|---|
//! | unlogged data, unless `unlogged=discard` | empties | any node |
//! | a logical slot | leaves behind | a node without a usable copy |
//! | indexes on text | subjects to another sort order | a node with another collation version |
//! | not told whether it has any of these | | any node |
//!
//! These are no issues: a healthy cluster may have them, and no failover waits for them.

use super::cures::set_parameter;
use super::facts::{ClusterFacts, PlannedMove, Unlogged};
use super::finding::{Checked, FindingList, Skip, only_if};
use crate::types::{NodeName, UnloggedData};

pub(super) const READ_PATCHING: &str = "man pgbaton-patching";

/// A message names so many databases.
pub const NAMED_DATABASES: usize = 3;

fn gathered(facts: &ClusterFacts) -> Result<&PlannedMove, Skip> {
    facts.planned_move.as_ref().ok_or_else(|| Skip::Unknown("no primary was asked".to_owned()))
}

/// A misspelt value keeps it too.
fn keeps_unlogged(facts: &ClusterFacts) -> bool {
    facts.parameters.unlogged() != Ok(UnloggedData::Discard)
}

/// The nodes that might succeed the primary, and the other site.
fn successors(facts: &ClusterFacts, primary: &NodeName) -> Vec<NodeName> {
    let mut nodes: Vec<_> = facts.overview.status.members.iter().map(|member| member.name.clone()).collect();
    nodes.retain(|node| node != primary);
    nodes.extend(facts.sites.is_some().then(NodeName::other_site));
    nodes
}

pub(super) fn unlogged(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    only_if(keeps_unlogged(facts) && facts.standby_site().is_none())?;
    let PlannedMove { primary, unlogged, .. } = gathered(facts)?;
    let databases = unlogged.as_ref()?;
    if databases.is_empty() {
        return Ok(());
    }
    let mut places: Vec<_> = databases.iter().take(NAMED_DATABASES).map(in_words).collect();
    if databases.len() > NAMED_DATABASES {
        places.push(format!("and more in {} other databases", databases.len() - NAMED_DATABASES));
    }
    let cause = format!(
        "only {primary} has the contents of unlogged tables and sequences, and a switchover or failover empties them: \
         {}; keep them with ALTER TABLE or ALTER SEQUENCE ... SET LOGGED, or if they are a cache, say so once: {}",
        places.join(", "),
        set_parameter(facts, "unlogged", "discard")
    );
    findings.note(cause).about_all_nodes();
    Ok(())
}

fn in_words(Unlogged { database, relations }: &Unlogged) -> String {
    match relations.as_slice() {
        [] => format!("some in database {database}"),
        [only] => format!("{only} in database {database}"),
        [first, others @ ..] => format!("{first} and {} more in database {database}", others.len()),
    }
}

/// A consumer whose slot is lost has to start over, whether or not it is connected now. A standby's own slot of the
/// same name is no copy: nothing has advanced it.
pub(super) fn logical_slots(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let overview = &facts.overview;
    let Some(primary) = overview.serving().map(|member| &member.name) else { return only_if(false) };
    let copied = overview.server(primary).map_or(&[][..], |server| &server.failover_slots);
    let listed = facts.planned_move.as_ref().and_then(|it| it.logical_slots.as_deref().ok()).unwrap_or_default();
    let uncopied: Vec<_> = listed.iter().filter(|slot| !copied.contains(slot)).cloned().collect();
    for node in successors(facts, primary) {
        // A server that has not told its replay position has run no SQL.
        let standby = overview.server(&node).filter(|server| server.replayed.is_some());
        let missing = copied.iter().find(|slot| standby.is_none_or(|it| !it.failover_slots.contains(slot)));
        let cause = match (missing, standby) {
            (None, _) if uncopied.is_empty() => continue,
            _ if node == NodeName::other_site() => format!(
                "logical slots do not move to the other site, so the consumers of {} would have to start over; let \
                 them finish, and drop the slots",
                [copied, &uncopied].concat().join(", ")
            ),
            _ if !uncopied.is_empty() => format!(
                "only {primary} has the logical slots {}, whose consumers would have to start over; from PostgreSQL 17 \
                 on give them the option failover, as by ALTER SUBSCRIPTION, or else let the consumers finish, and \
                 drop the slots",
                uncopied.join(", ")
            ),
            (Some(slot), Some(_)) => format!(
                "{node} has no usable copy of the failover slot {slot} yet; with failover_slots=on and its consumer \
                 running, that takes about a minute; after that, doctor names what is missing"
            ),
            (Some(slot), None) => {
                format!("{node} does not tell this node whether it has the failover slot {slot}; run the command there")
            }
            (None, _) => continue,
        };
        findings.normal(cause).about(&node).see(facts.own("doctor"));
    }
    Ok(())
}

pub(super) fn collations(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let PlannedMove { primary, collations, .. } = gathered(facts)?;
    let all = collations.as_ref()?;
    let Some(ours) = all.get(primary) else { return Ok(()) };
    for (node, theirs) in all {
        let Some((locale, version)) = ours.iter().find(|(locale, version)| theirs.get(*locale) != Some(version)) else {
            continue;
        };
        let name = if *node == NodeName::other_site() { "the other site" } else { node.as_str() };
        let cause = match theirs.get(locale) {
            Some(other) => format!(
                "{name} has the collation version {other} for {locale}, and {primary} has {version}, so indexes on \
                 text may give wrong results there; in a round of OS upgrades, upgrade the standbys first, repeat this \
                 command with --ignore collation-versions, and at once run REINDEX DATABASE and, from PostgreSQL 15 \
                 on, ALTER DATABASE ... REFRESH COLLATION VERSION in each database"
            ),
            None => format!(
                "{name} tells no collation version for {locale}, where {primary} has {version}; install that locale \
                 there, and let the server replay and answer"
            ),
        };
        findings.normal(cause).about(node).see(READ_PATCHING);
    }
    Ok(())
}

/// What could not be looked at is not known to be absent.
pub(super) fn unknown(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let PlannedMove { primary, unlogged, logical_slots, collations } = gathered(facts)?;
    let gaps = [
        ("unlogged data", unlogged.as_ref().err().filter(|_| keeps_unlogged(facts))),
        ("logical slots", logical_slots.as_ref().err()),
        ("indexes that another node sorts differently", collations.as_ref().err()),
    ];
    let Some((what, why)) = gaps.into_iter().find_map(|(what, why)| Some((what, why?))) else { return Ok(()) };
    // A drill cannot be typed on the node that it fences.
    let cure = if facts.is_here(primary) {
        "mend that, and try again".to_owned()
    } else {
        format!("run the command on {primary}, or before a drill run the switchover there")
    };
    findings.normal(format!("it is not known whether {primary} has {what}: {why}; {cure}")).about_all_nodes();
    Ok(())
}

#[cfg(test)]
pub mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::policy::commands::switchover::choose_target;
    use crate::policy::findings::gate::{Operation, loss_by_any_move, permit};
    use crate::policy::findings::views::Findings;
    use crate::policy::overview::sample::{changed, node, server};

    /// srv1 has nothing that a move would destroy.
    pub fn harmless() -> PlannedMove {
        let collations = Ok(BTreeMap::new());
        PlannedMove { primary: node("srv1"), unlogged: Ok(Vec::new()), logical_slots: Ok(Vec::new()), collations }
    }

    pub fn with_unlogged() -> PlannedMove {
        let relations = vec!["public.cache".to_owned()];
        PlannedMove { unlogged: Ok(vec![Unlogged { database: "shop".to_owned(), relations }]), ..harmless() }
    }

    fn with_versions(versions: [&str; 3]) -> PlannedMove {
        let of = |version: &str| (!version.is_empty()).then(|| ("de_DE".to_owned(), version.to_owned()));
        let nodes = ["srv1", "srv2", "srv3"].map(node).into_iter();
        PlannedMove {
            collations: Ok(nodes.zip(versions.map(|it| of(it).into_iter().collect())).collect()),
            ..harmless()
        }
    }

    fn facts(planned: PlannedMove, unlogged: &str) -> ClusterFacts {
        let mut overview = changed(&[]);
        overview.definition.values.insert("unlogged".to_owned(), unlogged.to_owned());
        ClusterFacts { planned_move: Some(planned), ..ClusterFacts::of(overview, "pgbaton".to_owned()) }
    }

    /// The IDs that refuse a handover, a takeover by srv2 and by srv3, and that make a restart go in place.
    fn refusals(facts: &ClusterFacts) -> [&'static str; 4] {
        let (findings, [srv2, srv3]) = (Findings::of(facts), ["srv2", "srv3"].map(node));
        assert!(findings.issues(facts).is_empty());
        assert!(permit(&findings, &facts.overview, Operation::Restart(&node("srv1"))).is_ok());
        let [first, second, third] = [Operation::HandOver, Operation::TakeOver(&srv2), Operation::TakeOver(&srv3)]
            .map(|operation| permit(&findings, &facts.overview, operation).err());
        [first, second, third, loss_by_any_move(&findings, &facts.overview)].map(|it| it.map_or("", |it| it.0.row.id))
    }

    #[test]
    fn no_move_is_allowed_that_destroys_something_or_might() {
        let (slot, collation) = ("lacks-failover-slot", "collation-versions");
        let unknown = || PlannedMove { unlogged: Err("no answer".to_owned()), ..harmless() };
        let table = [
            (harmless(), "keep", [""; 4]),
            (with_unlogged(), "keep", ["unlogged"; 4]),
            (with_unlogged(), "discard", [""; 4]),
            (unknown(), "keep", ["loss-unknown"; 4]),
            (unknown(), "discard", [""; 4]),
            (PlannedMove { logical_slots: Err("no SQL".to_owned()), ..harmless() }, "discard", ["loss-unknown"; 4]),
            (PlannedMove { logical_slots: Ok(vec!["shop".to_owned()]), ..harmless() }, "keep", ["", slot, slot, slot]),
            (with_versions(["2.36"; 3]), "keep", [""; 4]),
            (with_versions(["2.36", "2.41", "2.36"]), "keep", ["", collation, "", ""]),
            (with_versions(["2.36", "2.36", ""]), "keep", ["", "", collation, ""]),
            (with_versions(["2.36", "2.41", "2.41"]), "keep", ["", collation, collation, collation]),
        ];
        for (row, (planned, unlogged, expected)) in table.into_iter().enumerate() {
            assert_eq!(refusals(&facts(planned, unlogged)), expected, "row {row}");
        }
        assert!(keeps_unlogged(&facts(harmless(), "misspelt")));
    }

    #[test]
    fn a_failover_slot_moves_only_to_a_node_with_its_copy() {
        let mut facts = facts(PlannedMove { logical_slots: Ok(vec!["shop".to_owned()]), ..harmless() }, "keep");
        for index in [0, 2] {
            server(&mut facts.overview, index).failover_slots = vec!["shop".to_owned()];
        }
        assert_eq!(refusals(&facts), ["", "lacks-failover-slot", "", ""]);
    }

    #[test]
    fn the_default_target_sorts_as_the_primary_does() {
        for (versions, expected) in [(["2.36"; 3], "srv2"), (["2.36", "2.41", "2.36"], "srv3")] {
            let facts = facts(with_versions(versions), "keep");
            let target = choose_target(&facts.overview, &Findings::of(&facts), &node("srv1"));
            assert_eq!(target.unwrap().name, node(expected));
        }
    }

    #[test]
    fn to_ignore_one_loss_accepts_no_other() {
        let planned = PlannedMove { collations: with_versions(["1", "2", "2"]).collations, ..with_unlogged() };
        let (facts, srv2) = (facts(planned, "keep"), node("srv2"));
        let refusal = |ids: &[&str]| {
            let findings = Findings::of(&facts).ignoring(&Vec::from_iter(ids.iter().map(ToString::to_string)));
            permit(&findings, &facts.overview, Operation::TakeOver(&srv2)).err().map(|it| it.0.row.id)
        };
        assert_eq!(refusal(&["collation-versions", "loss-unknown"]), Some("unlogged"));
        assert_eq!(refusal(&["unlogged"]), Some("collation-versions"));
        assert_eq!(refusal(&["unlogged", "collation-versions"]), None);
    }
}
