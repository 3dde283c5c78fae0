//! Which command puts the settings that wait for a restart into effect?
//!
//! A restart alone cannot give a standby less than its primary of the five [`SIZES`]: the agent starts it with the
//! primary's value, and its own waits again. Nor may the primary get more than a standby.
//!
//! | after a restart of all | cure |
//! |---|---|
//! | no standby would have less than the primary | restart; in place if no standby could take over |
//! | one would | share the primary's value, and restart if anything still waits |
//! | one would, though that value is shared | remove what overrides it on that standby |

use std::collections::BTreeMap;

use super::restarts::size;
use crate::policy::lifecycle::raised::SIZES;
use crate::policy::overview::pacemaker::Member;
use crate::types::{About, NodeName, Role, SharedSettings};

/// What ends the wait.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cure {
    Restart,
    RestartInPlace,
    Share { shortfalls: Vec<Shortfall>, then_restart: bool },
    RemoveOverride(Shortfall),
}

/// A standby that is configured with less than its primary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shortfall {
    pub standby: NodeName,
    pub name: &'static str,
    pub own: u32,
    pub of_primary: u32,
}

/// The cure; `None` if nothing waits on any running server.
pub fn of_pending(members: &[Member], abouts: &BTreeMap<NodeName, About>, shared: &SharedSettings) -> Option<Cure> {
    let with_role = |role| {
        let members = members.iter().filter(move |member| member.role == Some(role));
        members.filter_map(|member| Some((&member.name, abouts.get(&member.name)?)))
    };
    let primary = with_role(Role::Primary).next().map(|(_, about)| about);
    match cure(primary, &with_role(Role::Standby).collect::<Vec<_>>(), shared) {
        Some(Cure::Restart) if primary.is_some() && !has_successor(members) => Some(Cure::RestartInPlace),
        other => other,
    }
}

/// Whether a standby runs that no constraint keeps from being promoted.
pub fn has_successor(members: &[Member]) -> bool {
    members.iter().any(|member| member.role == Some(Role::Standby) && member.unpromotable_by.is_none())
}

fn cure(primary: Option<&About>, standbys: &[(&NodeName, &About)], shared: &SharedSettings) -> Option<Cure> {
    let all: Vec<_> = primary.into_iter().chain(standbys.iter().map(|(_, about)| *about)).collect();
    if all.iter().all(|about| about.pending.is_empty()) {
        return None;
    }
    if standbys.is_empty() {
        return Some(Cure::RestartInPlace);
    }
    let shortfalls: Vec<_> = SIZES.into_iter().filter_map(|name| shortfall(primary?, standbys, name)).collect();
    if shortfalls.is_empty() {
        return Some(Cure::Restart);
    }
    let is_shared = |it: &&Shortfall| shared.values().get(it.name) == Some(&it.of_primary.to_string());
    if let Some(overridden) = shortfalls.iter().find(is_shared) {
        return Some(Cure::RemoveOverride(overridden.clone()));
    }
    let still_waits = |about: &&About| {
        about.pending.iter().any(|pending| shortfalls.iter().all(|it| it.name != pending.name))
            || shortfalls.iter().any(|it| size(about, it.name, false) != Some(it.of_primary))
    };
    let then_restart = all.iter().any(still_waits);
    Some(Cure::Share { shortfalls, then_restart })
}

fn shortfall(primary: &About, standbys: &[(&NodeName, &About)], name: &'static str) -> Option<Shortfall> {
    let of_primary = size(primary, name, true)?;
    standbys.iter().find_map(|(standby, about)| {
        let own = size(about, name, true)?;
        (own < of_primary).then(|| Shortfall { standby: (*standby).clone(), name, own, of_primary })
    })
}

impl Cure {
    /// The command line. `program` is `pgbaton`, with the options that it needs here.
    pub fn command(&self, program: &str) -> String {
        match self {
            Cure::Restart => format!("{program} restart --pending"),
            Cure::RestartInPlace => format!("{program} restart --pending --in-place"),
            Cure::Share { shortfalls, then_restart } => {
                let values: Vec<_> = shortfalls.iter().map(|it| format!("{}={}", it.name, it.of_primary)).collect();
                let set = format!("{program} settings set {}", values.join(" "));
                if *then_restart { format!("{set} && {}", Cure::Restart.command(program)) } else { set }
            }
            // No command of ours edits a node's own configuration.
            Cure::RemoveOverride(_) => format!("{program} settings diff"),
        }
    }

    /// Why a restart alone does not help, if that is so.
    pub fn obstacle(&self) -> Option<String> {
        match self {
            Cure::Restart | Cure::RestartInPlace => None,
            Cure::Share { shortfalls, .. } => {
                let Shortfall { standby, name, own, of_primary } = shortfalls.first()?;
                Some(format!(
                    "{name} is configured as {own} on {standby} and as {of_primary} on the primary, and a standby \
                     cannot run with less than its primary"
                ))
            }
            Cure::RemoveOverride(Shortfall { standby, name, own, of_primary }) => Some(format!(
                "{name} is configured as {own} on {standby}, which overrides the shared {of_primary}; remove it there \
                 from ALTER SYSTEM, postgresql.conf or start_opts"
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Pending;

    /// Each node is two digits: the running and the configured `max_connections`. With `+` another setting waits too.
    fn command(nodes: &[&str], shared: &str) -> Option<String> {
        let about = |text: &&str| {
            let [now, next] = [0, 1].map(|at| text[at..=at].parse::<u32>().unwrap());
            let mut about = About::default();
            about.sizes.insert(SIZES[0].to_owned(), now.to_string());
            about.pending.extend((now != next).then(|| Pending { name: SIZES[0].into(), values: Some((now, next)) }));
            about.pending.extend(text.ends_with('+').then(|| Pending { name: "port".into(), values: None }));
            about
        };
        let (abouts, standby) = (nodes.iter().map(about).collect::<Vec<_>>(), "b".parse().unwrap());
        let standbys: Vec<_> = abouts[1..].iter().map(|about| (&standby, about)).collect();
        Some(cure(abouts.first(), &standbys, &shared.parse().unwrap())?.command("p"))
    }

    #[test]
    fn a_restart_is_advised_only_where_it_helps() {
        const BOTH: &str = "p settings set max_connections=2 && p restart --pending";
        for (nodes, shared, expected) in [
            (&["11", "11"][..], "", None),
            (&["12", "12"], "", Some("p restart --pending")),
            (&["21", "21"], "", Some("p restart --pending")),
            (&["11", "21"], "", Some("p restart --pending")),
            (&["12"], "", Some("p restart --pending --in-place")),
            // Raised on the primary alone, which has been restarted since, or has not.
            (&["22", "21"], "", Some("p settings set max_connections=2")),
            (&["22", "21+"], "", Some(BOTH)),
            (&["12", "11"], "", Some(BOTH)),
            (&["22", "21"], "max_connections = 2", Some("p settings diff")),
        ] {
            assert_eq!(command(nodes, shared).as_deref(), expected, "{nodes:?}");
        }
    }
}
