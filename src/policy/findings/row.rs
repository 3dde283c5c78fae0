//! What a row of the table consists of.

use super::facts::ClusterFacts;
use super::finding::{Checked, FindingList};

pub type Rule = fn(&ClusterFacts, &mut FindingList) -> Checked;

/// One kind of finding.
#[derive(Debug)]
pub struct Row {
    /// Scripts and alert rules depend on it, so it never changes. Rows may share one.
    pub id: &'static str,
    pub rule: Rule,
    /// Whether `status` shows its warnings and errors.
    pub is_issue: bool,
    /// The check under which `doctor` shows its findings.
    pub check: Option<Check>,
    /// What its findings forbid on the nodes that they are about.
    pub forbids: &'static [Step],
    /// Whether `--ignore` lets a command take those steps all the same. That costs an outage, or the loss that the
    /// finding names, but never a commit in a logged table.
    pub may_be_ignored: bool,
    /// Whether its findings keep a standby from following until somebody acts, so that no command waits for that.
    pub lasts: bool,
    pub precedence: Precedence,
    pub applies: Applies,
}

/// One question of `doctor`'s.
#[derive(Clone, Copy, Debug)]
pub struct Check {
    /// Its name. Scripts depend on it, so it never changes.
    pub id: &'static str,
    /// What passes it.
    pub wanted: &'static str,
    /// Whether it speaks only for the node that it runs on.
    pub is_local: bool,
}

/// What an operation does to one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Its standby takes over from a running primary, which may be the other site's.
    TakeOver,
    /// It becomes the primary in a planned step, in place of one that has run until then.
    Succeed,
    /// Its standby is promoted while there is no primary.
    Promote,
    /// Its primary hands over, and starts again as a standby.
    Demote,
    /// Its instance is asked for its vote.
    Vote,
    Restart,
    /// Its data is replaced by a new copy.
    Clone,
    /// Its agent applies a change.
    Change,
    /// Its instance is stopped for a restore or a major upgrade.
    Stop,
    /// A backup is restored there, or its database is upgraded, to become the primary.
    Restore,
    /// Its Corosync gets a new list of nodes.
    Reconfigure,
    /// It is drained or fenced on purpose.
    Leave,
    /// It stays in the cluster while another node leaves.
    Stay,
    /// Its instance does the work of one that leaves.
    StandIn,
    /// Its drain ends.
    Return,
    /// Its WAL may be given up, for another node to be promoted.
    GiveUp,
}

/// How a row's findings stand to those of the rows below it, which are often their effects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Precedence {
    Plain,
    /// Of all such rows, only the first finding about each node is shown.
    FirstOfNode,
    /// `status` shows no later issue: none of their commands could work.
    HidesAll,
    /// `status` shows only the later issues that are [`Precedence::Urgent`]: the commands of others would do harm.
    HidesAdvice,
    Urgent,
}

/// The clusters that have a row at all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Applies {
    Always,
    WithTwoSites,
    WithPgBouncer,
}

pub(super) const fn check(id: &'static str, wanted: &'static str) -> Check {
    Check { id, wanted, is_local: false }
}

/// A row that is shown only when it forbids something.
pub(super) const fn obstacle(id: &'static str, rule: Rule) -> Row {
    let (precedence, applies) = (Precedence::Plain, Applies::Always);
    Row {
        id,
        rule,
        is_issue: false,
        check: None,
        forbids: &[],
        may_be_ignored: false,
        lasts: false,
        precedence,
        applies,
    }
}

/// A row about the running cluster, for both `status` and `doctor`.
pub(super) const fn issue(id: &'static str, rule: Rule, wanted: &'static str) -> Row {
    issue_under(check(id, wanted), id, rule)
}

/// Like `issue`, where `doctor` has released another name for it.
pub(super) const fn issue_under(check: Check, id: &'static str, rule: Rule) -> Row {
    Row { is_issue: true, check: Some(check), ..obstacle(id, rule) }
}

/// A row for `status` alone: a check of `doctor`'s tells the same from more facts.
pub(super) const fn brief_issue(id: &'static str, rule: Rule) -> Row {
    Row { is_issue: true, ..obstacle(id, rule) }
}

/// A row about the setup, for `doctor`.
pub(super) const fn setup(id: &'static str, rule: Rule, wanted: &'static str) -> Row {
    setup_under(check(id, wanted), rule)
}

pub(super) const fn setup_under(check: Check, rule: Rule) -> Row {
    Row { check: Some(check), ..obstacle(check.id, rule) }
}

/// A row about the setup of the node that the command runs on.
pub(super) const fn local(id: &'static str, rule: Rule, wanted: &'static str) -> Row {
    setup_under(Check { is_local: true, ..check(id, wanted) }, rule)
}

impl Row {
    pub(super) const fn forbids(self, forbids: &'static [Step]) -> Row {
        Row { forbids, ..self }
    }

    pub(super) const fn shown_under(self, check: Check) -> Row {
        Row { check: Some(check), ..self }
    }

    pub(super) const fn unless_ignored(self) -> Row {
        Row { may_be_ignored: true, ..self }
    }

    pub(super) const fn lasting(self) -> Row {
        Row { lasts: true, ..self }
    }

    pub(super) const fn with(self, precedence: Precedence) -> Row {
        Row { precedence, ..self }
    }

    pub(super) const fn only(self, applies: Applies) -> Row {
        Row { applies, ..self }
    }
}
