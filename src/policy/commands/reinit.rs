//! May `pgbaton reinit` ask for a new copy on a node, and what does the cluster go without meanwhile?
//!
//! The node applies [`crate::policy::rejoin::requested`] when the order arrives. These rules add what only the whole
//! cluster shows. A standby that streams is worth something, so it is not given up while another is being rebuilt, or
//! while commits need it.

use crate::policy::findings::gate::{self, Forbidden, Operation};
use crate::policy::findings::views::Findings;
use crate::policy::overview::commits::{self, Commits, Wait};
use crate::policy::overview::facts::Overview;
use crate::policy::overview::pacemaker::Member;
use crate::policy::rejoin::discard::Disposal;
use crate::policy::site::facts::follows_other_site;
use crate::types::{NodeName, Role};

/// A clone that may be asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Permit {
    /// The primary.
    pub primary: NodeName,
    /// The primary has to drop the node from its synchronous commits first. Otherwise commits would wait for
    /// `sync_timeout`, and an election in that time would need the data that is being replaced.
    pub needs_release: bool,
    /// What the administrator should know first.
    pub warnings: Vec<String>,
}

impl Permit {
    /// Whether an administrator who has agreed to this has agreed to `later`, too. A warning may have lapsed, for example
    /// because another standby has become synchronous.
    pub fn covers(&self, later: &Permit) -> bool {
        let has_new_warning = later.warnings.iter().any(|warning| !self.warnings.contains(warning));
        self.primary == later.primary && self.needs_release == later.needs_release && !has_new_warning
    }
}

/// Why no clone is asked for.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Refusal {
    #[error(transparent)]
    Forbidden(#[from] Forbidden),
    #[error("{0} is the primary; move that role first: pgbaton switchover")]
    IsPrimary(NodeName),
    #[error("no single primary answers, so the data of {0} may be needed; see pgbaton status")]
    NoPrimary(NodeName),
    #[error("{other} is being rewound or cloned, and {node} streams; wait until both do")]
    OtherIsUnfinished { other: NodeName, node: NodeName },
    #[error(transparent)]
    CommitsWouldWait(Wait),
}

/// Judges a new copy on `target`. What a discard loses is for [`super::own_commits`] to say.
pub fn judge(overview: &Overview, findings: &Findings, target: &Member, disposal: Disposal) -> Result<Permit, Refusal> {
    let node = &target.name;
    if target.role == Some(Role::Primary) || overview.role(target) == Some(Role::Primary) {
        return Err(Refusal::IsPrimary(node.clone()));
    }
    let primary = overview.leader().filter(|it| is_steady(it));
    let primary = primary.filter(|it| !overview.is_silent(&it.name)).map(|it| it.name.clone());
    // The node itself checks that the other site takes writes.
    let primary = primary.or_else(|| follows_other_site(overview).then(NodeName::other_site));
    let primary = primary.ok_or_else(|| Refusal::NoPrimary(node.clone()))?;
    gate::permit(findings, overview, Operation::Reinit(node))?;
    let warnings = match overview.streams(target) {
        true => going_without(overview, node, &primary)?,
        false if disposal == Disposal::Discard => Vec::new(),
        false => {
            vec![format!("commits that only {node} has, if any, will be only in the saved data directory")]
        }
    };
    let needs_release = overview.streams(target) && overview.holds_commits(node);
    Ok(Permit { primary, needs_release, warnings })
}

/// Whether Pacemaker counts the instance as running and has no action for it under way.
pub fn is_steady(member: &Member) -> bool {
    member.role.is_some() && !member.has_failed && member.doing.is_none()
}

/// The consequences of losing a standby that streams.
fn going_without(overview: &Overview, node: &NodeName, primary: &NodeName) -> Result<Vec<String>, Refusal> {
    let members = &overview.status.members;
    if let Some(Member { name, .. }) =
        members.iter().find(|it| it.name != *node && it.instance_state().is_some_and(|state| state.is_unfinished()))
    {
        return Err(Refusal::OtherIsUnfinished { other: name.clone(), node: node.clone() });
    }
    let mut warnings = Vec::new();
    // The commits of the other site do not wait for this one.
    if !primary.is_other_site() {
        match commits::without(overview, primary, std::slice::from_ref(node)) {
            Commits::Wait(why) => return Err(Refusal::CommitsWouldWait(why)),
            Commits::FewerCopies { left, needed } => {
                warnings.push(format!(
                    "commits will wait for {left} standbys, not {needed}, until {node} is synchronous again"
                ));
            }
            Commits::Asynchronous | Commits::GoOn => {}
        }
    }
    if !members.iter().any(|member| member.name != *node && overview.streams(member)) {
        warnings.push(format!("no other standby streams: nobody can replace {primary} until the clone is done"));
    }
    Ok(warnings)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::overview::pacemaker::Presence;
    use crate::policy::overview::sample::{Change, changed, node, server, stop};
    use crate::policy::silence::Silence;
    use crate::types::{Recorded, SyncRecord, SystemId};

    #[test]
    fn a_new_copy_on_srv2() {
        let strict: Change = |it| drop(it.definition.values.insert("sync".into(), "strict".into()));
        let (down, other_down): (Change, Change) = (|it| stop(it, 1).score = None, |it| stop(it, 2).score = None);
        let other_clones: Change = |it| it.status.members[2].state = Some("cloning 35 %".into());
        let on: Change = |it| _ = it.definition.values.insert("sync".into(), "on".into());
        let rows: [(&[Change], &str); 20] = [
            (&[|it| it.status.members[2].state = Some("cloning fails".into())], "Err(srv3 is being"),
            (&[|it| it.status.members[2].state = Some("recovering".into())], "Err(srv3 is being"),
            (&[], "Ok([])"),
            (
                &[on, |it| it.records.sync_record = Recorded::Present(SystemId(7), SyncRecord::alone(&node("srv2")))],
                "Ok([commits will",
            ),
            (&[strict], "Ok([])"),
            (&[other_down], "Ok([no other standby streams"),
            (&[other_down, strict], "Err(with sync=strict"),
            (&[other_down, strict, down], "Ok([commits that only srv2 has"),
            (&[other_clones], "Err(srv3 is being rewound or cloned"),
            (&[other_clones, down], "Ok([commits that only srv2 has"),
            (&[|it| server(it, 0).standby_names = Some("*".into())], "Ok([])"),
            (&[|it| server(it, 0).standby_names = Some("srv2".into())], "Err(by your synchronous_standby_names"),
            (&[|it| server(it, 1).role = Role::Primary], "Err(srv2 is the primary"),
            (&[|it| server(it, 2).role = Role::Primary], "Err(no single primary"),
            (&[|it| it.servers[0].1 = Err(Silence::NoAnswer("".into()))], "Err(no single primary"),
            (&[|it| it.status.is_unmanaged = true], "Err(pgsql-clone is unmanaged"),
            (&[|it| stop(it, 1).presence = Presence::Offline], "Err(srv2 is not in the cluster"),
            (&[|it| stop(it, 1).banned_by = Some("a-ban".into())], "Err(a-ban keeps"),
            (&[|it| it.status.members[1].state = Some("cloning".into())], "Err(srv2 is being"),
            (&[|it| it.status.members[1].state = Some("cloning fails".into())], "Ok("),
        ];
        for (changes, expected) in rows {
            let overview = changed(changes);
            let findings =
                Findings::of(&crate::policy::findings::facts::ClusterFacts::of(overview.clone(), "pgbaton".to_owned()));
            let verdict = judge(&overview, &findings, &overview.status.members[1], Disposal::KeepAside);
            let verdict = format!("{:?}", verdict.map(|it| it.warnings).map_err(|refusal| refusal.to_string()));
            assert!(verdict.replace('"', "").starts_with(expected), "{verdict}, not {expected}");
        }
    }

    #[test]
    fn consent_outlasts_a_warning_but_covers_no_new_one() {
        let plain = Permit { primary: node("srv1"), needs_release: true, warnings: Vec::new() };
        let warned = Permit { warnings: vec!["no other standby streams".into()], ..plain.clone() };
        assert!(warned.covers(&warned));
        assert!(warned.covers(&plain));
        assert!(!plain.covers(&warned));
        assert!(!plain.covers(&Permit { primary: node("srv3"), ..plain.clone() }));
        assert!(!Permit { needs_release: false, ..plain.clone() }.covers(&plain));
    }
}
