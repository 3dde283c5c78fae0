//! Can commits do without some nodes? Every command and forecast gets its answer here.
//!
//! | `sync` | a standby can confirm if it stays, streams, and | with too few, commits |
//! |---|---|---|
//! | `on` | is on record, is not excluded, and is in another zone than the primary | go on with fewer copies |
//! | `strict` | the same | wait |
//! | `off` | the administrator's `synchronous_standby_names` matches it | wait |
//!
//! A primary that hands over counts as a standby. A name in that setting that is no node's is taken to confirm, since
//! nothing is known about it.

use std::mem::discriminant;

use super::facts::Overview;
use super::pacemaker::Member;
use crate::policy::sync::target::Wish;
use crate::policy::sync::zones::Zones;
use crate::types::{Failure, NodeName, Rank, Recorded, Role, SyncMode};

/// What becomes of commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Commits {
    /// They wait for no standby, as far as is known.
    Asynchronous,
    GoOn,
    FewerCopies {
        left: usize,
        needed: usize,
    },
    Wait(Wait),
}

impl Commits {
    /// Whether both are the same to a client, whatever the numbers of standbys.
    pub fn is_like(self, other: Commits) -> bool {
        discriminant(&self) == discriminant(&other)
    }
}

/// Why commits would wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Wait {
    #[error(
        "with sync=strict all commits would wait: sync_standbys is {needed}, and {left} would be left; bring in another \
         standby first, or set sync=on meanwhile"
    )]
    Strict { left: usize, needed: usize },
    #[error("by your synchronous_standby_names all commits would wait; change it on all nodes first")]
    OwnSetting,
}

/// The mode of synchronous commits. Where the parameter is not set, the record shows what the primary has decided.
pub fn mode(overview: &Overview) -> Result<SyncMode, Failure> {
    let by_record = if overview.records.sync_record == Recorded::Absent { SyncMode::Off } else { SyncMode::On };
    Ok(overview.definition.parameters().sync()?.unwrap_or(by_record))
}

/// What the agent maintains in that mode, if anything.
pub fn wish(overview: &Overview) -> Option<Wish> {
    Wish::of(mode(overview).ok()?, &overview.definition.parameters()).ok()?
}

/// Whether the agent manages synchronous commits.
pub fn are_managed(overview: &Overview) -> bool {
    wish(overview).is_some()
}

/// What becomes of the commits on this primary, present or future, when these nodes are gone.
pub fn without(overview: &Overview, primary: &NodeName, gone: &[NodeName]) -> Commits {
    let parameters = overview.definition.parameters();
    let follows = |it: &&Member| match overview.leader() {
        Some(leader) => leader == *it || overview.streams(it),
        None => it.role == Some(Role::Standby),
    };
    let others = overview.status.members.iter().filter(|it| it.name != *primary && !gone.contains(&it.name));
    let standbys: Vec<_> = others.filter(follows).map(|it| &it.name).collect();

    let mode = mode(overview).unwrap_or(SyncMode::Off);
    if mode == SyncMode::Off {
        return match OwnSetting::of(overview, primary) {
            None => Commits::Asynchronous,
            Some(setting) if setting.is_met(overview, &standbys) => Commits::GoOn,
            Some(_) => Commits::Wait(Wait::OwnSetting),
        };
    }
    // The record leaves out those in the present primary's zone, however well they keep up.
    let is_left_out = |node| overview.leader().is_some_and(|leader| !is_meant_to_confirm(overview, &leader.name, node));
    let is_fit =
        |node| overview.records.sync_record.present().is_none() || overview.holds_commits(node) || is_left_out(node);
    let left = standbys.into_iter().filter(|node| is_meant_to_confirm(overview, primary, node) && is_fit(node)).count();
    let needed = parameters.sync_standbys().unwrap_or(1);
    if left >= needed {
        Commits::GoOn
    } else if mode == SyncMode::Strict {
        Commits::Wait(Wait::Strict { left, needed })
    } else {
        Commits::FewerCopies { left, needed }
    }
}

/// Whether the agent on that primary would make this node a synchronous standby.
pub fn is_meant_to_confirm(overview: &Overview, primary: &NodeName, node: &NodeName) -> bool {
    let parameters = overview.definition.parameters();
    let attribute = &parameters.sync_zone;
    let zone = |member: &Member| Some((member.name.clone(), member.attributes.get(attribute)?.clone()));
    let zones = Zones::new(attribute, overview.status.members.iter().filter_map(zone));
    are_managed(overview)
        && overview.records.ranks.get(node) != Some(&Rank::Excluded)
        && (attribute.is_empty() || zones.are_apart(primary, node))
}

/// An administrator's `synchronous_standby_names` that makes commits wait.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnSetting {
    pub count: usize,
    names: Vec<String>,
}

impl OwnSetting {
    /// That of this node's server, under `sync=off`.
    pub fn of(overview: &Overview, node: &NodeName) -> Option<Self> {
        if mode(overview) != Ok(SyncMode::Off) {
            return None;
        }
        Self::parse(overview.server(node)?.standby_names.as_deref()?)
    }

    /// The forms of syncrep_gram.y: `a, b`, `2 (a, b)`, `FIRST 2 (a, b)` and `ANY 2 (a, b)`.
    pub fn parse(text: &str) -> Option<Self> {
        let (head, list) = text.split_once('(').unwrap_or(("1", text));
        let count = head.split_whitespace().last().and_then(|count| count.parse().ok()).unwrap_or(1);
        let names = list.split(',').map(|name| name.trim_matches([' ', '"', ')']).to_owned());
        let names: Vec<_> = names.filter(|name| !name.is_empty()).collect();
        (!names.is_empty()).then_some(OwnSetting { count, names })
    }

    pub fn names(&self, node: &NodeName) -> bool {
        self.names.iter().any(|name| is_match(node, name))
    }

    /// Whether a standby with this `application_name` can confirm commits.
    pub fn admits(&self, standby: &str) -> bool {
        self.has_wildcard() || self.names.iter().any(|name| name.eq_ignore_ascii_case(standby))
    }

    /// The text of a setting, with these names last.
    pub fn extended(text: &str, names: &[String]) -> String {
        let added: String = names.iter().map(|name| format!(", \"{name}\"")).collect();
        match text.trim_end().strip_suffix(')') {
            Some(open) => format!("{open}{added})"),
            None => format!("{text}{added}"),
        }
    }

    fn has_wildcard(&self) -> bool {
        self.names.iter().any(|name| name == "*")
    }

    /// Whether it cannot be satisfied without the node, whichever others stream.
    pub fn needs(&self, node: &NodeName) -> bool {
        self.names(node) && !self.has_wildcard() && self.names.len() <= self.count
    }

    fn is_met(&self, overview: &Overview, standbys: &[&NodeName]) -> bool {
        let is_outsider =
            |name: &&String| *name != "*" && !overview.status.members.iter().any(|it| is_match(&it.name, name));
        let matching = standbys.iter().filter(|node| self.has_wildcard() || self.names(node));
        matching.count() + self.names.iter().filter(is_outsider).count() >= self.count
    }
}

/// PostgreSQL compares the names in the setting without regard to case.
fn is_match(node: &NodeName, name: &str) -> bool {
    node.application_name().eq_ignore_ascii_case(name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::overview::sample::{Change, changed, node, server, stop, two_of_three};

    #[test]
    fn a_setting_that_cannot_do_without_srv2() {
        let needs = |text| OwnSetting::parse(text).is_some_and(|setting| setting.needs(&node("srv2")));
        for setting in ["srv2", "FIRST 1 (\"srv2\")", "ANY 2 (srv2, srv3)", "2(srv3,srv2)"] {
            assert!(needs(setting), "{setting}");
        }
        for setting in ["", "srv3", "srv2, srv3", "ANY 2 (srv1, srv2, srv3)", "2 (srv2, *)"] {
            assert!(!needs(setting), "{setting}");
        }
    }

    #[test]
    fn commits_on_srv1_without_srv2() {
        let on: Change = |it| _ = it.definition.values.insert("sync".into(), "on".into());
        let strict: Change = |it| _ = it.definition.values.insert("sync".into(), "strict".into());
        let down: Change = |it| _ = stop(it, 2);
        let excluded: Change = |it| _ = it.records.ranks.insert(node("srv3"), Rank::Excluded);
        let any: Change = |it| server(it, 0).standby_names = Some("ANY 1 (srv2, srv3)".into());
        let all: Change = |it| server(it, 0).standby_names = Some("*".into());
        let outside: Change = |it| server(it, 0).standby_names = Some("srv2, barman".into());
        let rows: [(&[Change], Commits); 9] = [
            (&[], Commits::Asynchronous),
            (&[strict, two_of_three], Commits::GoOn),
            (&[strict, two_of_three, down], Commits::Wait(Wait::Strict { left: 0, needed: 1 })),
            (&[on, two_of_three, excluded], Commits::FewerCopies { left: 0, needed: 1 }),
            (&[any], Commits::GoOn),
            (&[any, down], Commits::Wait(Wait::OwnSetting)),
            (&[all], Commits::GoOn),
            (&[all, down], Commits::Wait(Wait::OwnSetting)),
            (&[outside, down], Commits::GoOn),
        ];
        for (number, (changes, expected)) in rows.into_iter().enumerate() {
            assert_eq!(without(&changed(changes), &node("srv1"), &[node("srv2")]), expected, "row {number}");
        }
    }
}
