//! Temporary location constraints: those of `crm_resource --move` and `--ban`, and that of a switchover.

use super::xml::Element;
use crate::policy::overview::definition::{Definition, Move};
use crate::types::{NodeName, Score};

/// How the id of the rule in a switchover's constraint begins.
pub(super) const OWN: &str = "pgbaton-switchover-";

/// The temporary constraints on these resources.
pub(super) fn of(cib: &Element, resources: &[&str]) -> Vec<Move> {
    let all = cib.at("configuration/constraints/rsc_location").into_iter();
    all.filter(|it| it.get("id").starts_with("cli-") && resources.contains(&it.get("rsc"))).filter_map(read).collect()
}

/// With a lifetime, the node is named in a rule.
fn read(constraint: &Element) -> Option<Move> {
    let first = |path: &str, name: &str| constraint.at(path).first().map(|element| element.get(name));
    Some(Move {
        id: constraint.get("id").to_owned(),
        resource: constraint.get("rsc").to_owned(),
        node: first("rule/expression", "value").unwrap_or(constraint.get("node")).parse().ok()?,
        is_ban: first("rule", "score").unwrap_or(constraint.get("score")).starts_with('-'),
        is_for_primary: matches!(constraint.get("role"), "Promoted" | "Master"),
        is_switchover: first("rule", "id").is_some_and(|id| id.starts_with(OWN)),
        until: first("rule/date_expression", "end").and_then(|end| end.parse().ok()),
    })
}

/// The ids of the permanent constraints that draw the resource, or what follows it, to a node other than this one.
#[must_use]
pub fn lasting_preferences<'a>(cib: &'a Element, definition: &Definition, node: &NodeName) -> Vec<&'a str> {
    let is_ours = |it: &&Element| it.get("rsc") == definition.clone || definition.concerns(it.get("rsc"));
    let draws_away = |it: &&Element| {
        let score = it.at("rule").first().unwrap_or(it).get("score").parse();
        let is_lasting = |found: Move| found.node != *node && found.until.is_none();
        score.is_ok_and(Score::allows_promotion) && read(it).is_some_and(is_lasting)
    };
    let all = cib.at("configuration/constraints/rsc_location").into_iter();
    all.filter(is_ours).filter(draws_away).map(|constraint| constraint.get("id")).collect()
}
