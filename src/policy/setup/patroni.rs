//! Which physical slots Patroni has made for its members.
//!
//! From version 4 on it keeps one for each other member on the standbys too, and advances them. Without Patroni they
//! only retain WAL. It drops every slot that its configuration does not account for, so the rest are the members'.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde::de::IgnoredAny;

/// What Patroni's dynamic configuration says of the slots that are not its members'.
#[derive(Debug, Deserialize)]
pub struct OtherSlots {
    #[serde(alias = "permanent_replication_slots", alias = "permanent_slots")]
    slots: Option<BTreeMap<String, IgnoredAny>>,
    ignore_slots: Option<Vec<Pattern>>,
}

/// A missing field matches every slot.
#[derive(Debug, Deserialize)]
struct Pattern {
    name: Option<String>,
    #[serde(rename = "type")]
    kind: Option<Kind>,
}

#[derive(Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
enum Kind {
    Physical,
    Logical,
}

impl OtherSlots {
    pub fn may_include(&self, physical_slot: &str) -> bool {
        let matches = |pattern: &Pattern| {
            pattern.kind != Some(Kind::Logical) && pattern.name.as_ref().is_none_or(|name| name == physical_slot)
        };
        let is_permanent = self.slots.as_ref().is_some_and(|slots| slots.contains_key(physical_slot));
        is_permanent || self.ignore_slots.iter().flatten().any(matches)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permanent_and_ignored_slots_are_not_the_members() {
        for (configuration, is_included) in [
            (r#"{"pause": true}"#, false),
            (r#"{"slots": null, "ignore_slots": null}"#, false),
            (r#"{"slots": {"barman": {"type": "physical"}}}"#, true),
            (r#"{"permanent_slots": {"barman": null}}"#, true),
            (r#"{"slots": {"other": {}}, "ignore_slots": [{"name": "other"}]}"#, false),
            (r#"{"ignore_slots": [{"name": "barman"}]}"#, true),
            (r#"{"ignore_slots": [{"type": "physical"}]}"#, true),
            (r#"{"ignore_slots": [{"type": "logical"}]}"#, false),
        ] {
            let others: OtherSlots = serde_json::from_str(configuration).unwrap();
            assert_eq!(others.may_include("barman"), is_included, "{configuration}");
        }
    }
}
