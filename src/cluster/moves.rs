//! Temporary location constraints: those of `crm_resource --move` and `--ban`, and that of a switchover.

use super::xml::Element;
use crate::policy::overview::definition::Move;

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
    if first("rule/expression", "attribute").is_some_and(|name| name != "#uname") {
        return None;
    }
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
