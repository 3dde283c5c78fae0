//! The issues on Pacemaker's side: nodes, quorum, modes and constraints.

use std::collections::BTreeSet;

use super::issue::Issue;
use crate::policy::overview::definition::{Move, Operation};
use crate::policy::overview::facts::Overview;
use crate::policy::overview::outlook::{interruption, keeps_quorum, outsider};
use crate::policy::overview::pacemaker::{Member, Presence};
use crate::policy::sync::guards::covers;
use crate::types::{Role, listed};

/// Its unit requires Corosync's.
const START: &str = "systemctl start pacemaker";

/// Where no command is safe without a decision.
const READ: &str = "man pgbaton-operations";

pub(super) struct Advice<'a> {
    pub(super) overview: &'a Overview,
    pub(super) program: &'a str,
}

impl Advice<'_> {
    /// From here nobody can tell whether the cluster runs on the other nodes.
    pub(super) fn down(&self) -> Issue {
        let (here, text) = (self.overview.here.clone(), "the cluster does not run on this node");
        let (text, next) = match outsider(self.overview) {
            Some(node) if here.as_ref() == Some(node) => {
                (format!("{text}, but {node} takes writes; starting it may stop that server"), READ)
            }
            Some(node) => (
                format!(
                    "{text}; if {node} serves without the cluster, do NOT start it here: see pgbaton-operations(7)"
                ),
                START,
            ),
            None => (text.to_owned(), START),
        };
        Issue { on: here, ..Issue::error("cluster-down", text, next.to_owned()) }
    }

    pub(super) fn outsider(&self) -> Option<Issue> {
        let text = format!(
            "{} may take writes outside of this cluster's control; run status there. If it was started or promoted by \
             hand, starting nodes or ending a maintenance stops it, and may discard its commits",
            outsider(self.overview)?
        );
        Some(Issue::error("outside-primary", text, READ.to_owned()))
    }

    pub(super) fn two_primaries(&self) -> Option<Issue> {
        let primaries = self.overview.primaries();
        let names = listed(primaries.iter().map(|member| &member.name), " and ");
        let text = format!("{names} may take writes; stop the server that the cluster did not promote last");
        (primaries.len() > 1).then(|| Issue::error("two-primaries", text, format!("{} history", self.program)))
    }

    pub(super) fn node(&self, member: &Member) -> Option<Issue> {
        let name = &member.name;
        let remove = |attribute| format!("crm_attribute --type nodes --node {name} --name {attribute} --delete");
        Some(match member.presence {
            Presence::Unclean if self.overview.status.has_quorum => {
                let text = format!("{name} is lost, and nothing is recovered until it is fenced");
                Issue::error("node-unclean", text, format!("stonith_admin --history {name} --verbose"))
            }
            Presence::Unclean | Presence::Offline | Presence::Pending => {
                let text = format!("{name} is not in the cluster; check its power and network");
                let start = if member.is_remote { format!("{START}_remote") } else { START.to_owned() };
                Issue::warning("node-away", text, start).on(name)
            }
            _ if member.in_standby_mode && self.overview.is_expected(member) => {
                let text = format!("{name} is in standby mode, so nothing runs there");
                Issue::warning("node-standby", text, format!("crm_standby --node {name} --delete"))
            }
            _ if member.in_maintenance => {
                let text = format!("{name} is in maintenance mode, so its server is not watched");
                self.unless_harmful(Issue::warning("node-maintenance", text, remove("maintenance")))
            }
            Presence::Online | Presence::Unknown => return None,
        })
    }

    pub(super) fn quorum(&self) -> Option<Issue> {
        let text = "this part of the cluster has no quorum; another part may have it, and a primary".to_owned();
        let lacks = self.overview.has_status() && !self.overview.status.has_quorum;
        lacks.then(|| Issue::error("no-quorum", text, "corosync-quorumtool -s".to_owned()))
    }

    pub(super) fn unmanaged(&self) -> Option<Issue> {
        let Overview { status, definition, .. } = self.overview;
        let issue = |id, what: &str, cure| Issue::error(id, format!("{what}; there is no failover"), cure);
        if status.in_maintenance {
            let cure = "crm_attribute --name maintenance-mode --delete".to_owned();
            return Some(self.unless_harmful(issue("maintenance", "the cluster is in maintenance mode", cure)));
        }
        if let Some(paused) = self.paused() {
            return Some(paused);
        }
        let is_set = |(name, harmless): &(&str, &str)| definition.meta.get(*name).is_some_and(|it| it != harmless);
        let attribute = [("maintenance", "false"), ("is-managed", "true")].into_iter().find(is_set);
        if attribute.is_none() && status.members.iter().any(|member| member.in_maintenance) {
            return None;
        }
        // Without one, a rule has done it.
        let cure = attribute.map_or("cibadmin --query --xpath //rule".to_owned(), |(name, _)| self.unset(name));
        let unmanaged = issue("unmanaged", &format!("{} is unmanaged", definition.clone), cure);
        status.is_unmanaged.then(|| self.unless_harmful(unmanaged))
    }

    /// `resume` asks before it does harm, but the end of the pause's time does not.
    pub(super) fn paused(&self) -> Option<Issue> {
        let pause = self.overview.definition.pause.as_ref().filter(|pause| pause.holds(self.overview.at))?;
        let harm = interruption(self.overview).map(|harm| format!("; at its end: {harm}"));
        let verb = if harm.is_some() && pause.until.is_some() { "pause" } else { "resume" };
        let text = format!("PAUSED {pause}; there is no failover{}", harm.unwrap_or_default());
        Some(Issue::error("paused", text, format!("{} {verb}", self.program)))
    }

    /// Withholds the command that ends a maintenance, if clients would lose their primary by it.
    fn unless_harmful(&self, issue: Issue) -> Issue {
        let Some(harm) = interruption(self.overview) else { return issue };
        let text = format!("{}; finish or undo the work before you end that: {harm}", issue.text);
        Issue { text, command: READ.to_owned(), ..issue }
    }

    /// `pcs resource unmanage --monitor` leaves that behind.
    pub(super) fn unmonitored(&self) -> Option<Issue> {
        let (definition, text) = (&self.overview.definition, "the primary has no monitor, so a crash goes unnoticed");
        let is_primarys = |op: &&Operation| op.name == "monitor" && op.role == Some(Role::Primary);
        let cure = match definition.operations.iter().find(is_primarys) {
            _ if definition.monitors().any(|op| is_primarys(&op)) || self.overview.status.is_unmanaged => return None,
            Some(_) => format!("pcs resource manage {} --monitor", definition.clone),
            None => format!("{} doctor", self.program),
        };
        Some(Issue::error("unmonitored", text.to_owned(), cure))
    }

    pub(super) fn target_role(&self) -> Option<Issue> {
        let role = self.overview.definition.meta.get("target-role")?;
        let forbids = ["stopped", "unpromoted", "slave"].iter().any(|word| role.eq_ignore_ascii_case(word));
        let text = format!("target-role={role} allows no primary");
        forbids.then(|| Issue::error("disabled", text, self.unset("target-role")))
    }

    /// `crm_resource` looks for the attribute on the clone, too.
    fn unset(&self, name: &str) -> String {
        format!("crm_resource -r {} --meta --delete-parameter {name}", self.overview.definition.resource)
    }

    pub(super) fn constraint(&self, constraint: &Move) -> Issue {
        let Move { id, node, .. } = constraint;
        let what = if constraint.is_for_primary { "the primary" } else { "an instance" };
        let until = constraint.until.map(|end| format!(" until {} UTC", end.plain())).unwrap_or_default();
        let text = match constraint {
            _ if constraint.has_expired(self.overview.at) => format!("{id} has expired"),
            Move { is_switchover: true, .. } => {
                format!("a switchover is under way, or its command was killed; {node} is preferred{until}")
            }
            Move { is_ban: true, .. } => format!("{id} keeps {what} off {node}{until}"),
            _ => format!("{id} binds {what} to {node}{until}"),
        };
        Issue::warning("constraint", text, clear_command(constraint))
    }

    pub(super) fn no_primary(&self) -> Option<Issue> {
        let is_dead =
            |it: &Member| self.overview.is_silent(&it.name) && self.overview.status.is_unwatched(it.name.as_str());
        let lacks = self.overview.has_status() && self.overview.serving().is_none_or(is_dead);
        let text = "no promoted node is known to take writes".to_owned();
        lacks.then(|| Issue::error("no-primary", text, format!("{} explain", self.program)))
    }

    pub(super) fn no_failover(&self) -> Option<Issue> {
        let (overview, primary) = (self.overview, self.overview.leader()?);
        let votes =
            |it: &&Member| it.role == Some(Role::Standby) && it.presence == Presence::Online && !it.in_maintenance;
        let mut voters = overview.status.members.iter().filter(votes);
        let names = voters.clone().map(|it| it.name.clone()).collect::<BTreeSet<_>>();
        let is_uncovered = overview.durable.claim.claim().is_some_and(|claim| !covers(&names, claim));
        let is_allowed = |it: &Member| it.unpromotable_by.is_none() && !overview.durable.lacks.contains_key(&it.name);
        let loses_quorum = keeps_quorum(overview, std::slice::from_ref(&primary.name), None) == Some(false);
        let lacks = primary.in_maintenance || loses_quorum || is_uncovered || !voters.any(is_allowed);
        let text = format!("if {} is lost now, no standby takes over", primary.name);
        (lacks && !overview.status.is_unmanaged)
            .then(|| Issue::error("no-failover", text, format!("{} explain", self.program)))
    }

    pub(super) fn dependent(&self) -> Option<Issue> {
        let id = self.overview.leader().and(self.overview.stopped_followers().pop())?;
        let text = format!("{id} does not run, so clients may not reach the database");
        Some(Issue::error("dependent-stopped", text, "crm_mon -1 --inactive --failcounts".to_owned()))
    }

    pub(super) fn fencing(&self) -> Option<Issue> {
        let text = match self.overview.status.broken_devices.first() {
            _ if !self.overview.status.has_fencing => "fencing is off, so two nodes may come to take writes".to_owned(),
            device => format!("the fence device {} is disabled or has failed, and a failover may need it", device?),
        };
        Some(Issue::error("no-fencing", text, format!("{} doctor", self.program)))
    }
}

/// The command that removes a constraint, and none about another node. `crm_resource --clear` does not find a preference
/// that has a lifetime (seen with 2.1.5).
#[must_use]
pub fn clear_command(constraint: &Move) -> String {
    match constraint.until {
        Some(_) => format!("cibadmin --delete --xpath \"//rsc_location[@id='{}']\"", constraint.id),
        None => format!("crm_resource --clear -r {} --node {}", constraint.resource, constraint.node),
    }
}
