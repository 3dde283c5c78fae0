//! A major upgrade in the cluster: the plan for the nodes, the set of meta attributes that stops the resource, and the
//! commit.

use super::cib::Cib;
use super::held::{self, Hold, merge_into_primitive, replace_records};
use super::parameter::Change;
use super::record::{property_tool, record_name};
use super::reports::field::plain;
use super::table::{
    Codec, Hex, Place, UNFINISHED_UPGRADE, UPGRADE_ANSWER, UPGRADE_PLAN, UPGRADE_PLAN_IN_HEX, UPGRADE_TARGET_ROLE,
};
use super::xml::Element;
use super::{Cluster, ClusterError, attributes, bounded, complete};
use crate::policy::upgrade::plan::Plan;
use crate::policy::upgrade::progress::Unfinished;
use crate::sys::Deadline;
use crate::types::{NodeName, Record, UpgradeStep};

impl Codec for Plan {
    fn parse(text: &str) -> Option<Self> {
        serde_json::from_str(text).ok()
    }

    fn print(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }
}

impl Codec for Unfinished {
    fn parse(text: &str) -> Option<Self> {
        Unfinished::parse(text)
    }

    fn print(&self) -> String {
        self.to_string()
    }
}

/// For an upgrade that has not stopped anything yet. [`end`] withdraws it.
pub(crate) fn publish_plan(cluster: &Cluster, plan: &Plan, deadline: Deadline) -> Result<(), ClusterError> {
    set(cluster).with(&UPGRADE_PLAN, &plan.print()).write(deadline)
}

/// The plan with this ID.
pub(crate) fn plan(cluster: &Cluster, id: u64, deadline: Deadline) -> Result<Option<Plan>, ClusterError> {
    let meta = Cib::query(deadline)?.definition(&cluster.resource).map(|it| it.meta).unwrap_or_default();
    let plan = meta.get(&UPGRADE_PLAN.name(&cluster.resource)).and_then(|text| Plan::parse(text));
    if plan.as_ref().is_some_and(|plan| plan.id == id) {
        return Ok(plan);
    }
    let earlier = attributes::values(cluster, &UPGRADE_PLAN_IN_HEX, deadline)?;
    Ok(earlier.into_iter().map(|(_, Hex(plan))| plan).find(|plan| plan.id == id))
}

/// What has come of a node's step: `<id> <step> done [<remark>]`, or `<id> <step> refused <why>`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Answer {
    pub(crate) id: u64,
    pub(crate) step: UpgradeStep,
    pub(crate) outcome: Result<Option<String>, String>,
}

impl Answer {
    fn parse(text: &str) -> Option<Self> {
        let (id, step, outcome) = match text.splitn(4, ' ').collect::<Vec<_>>()[..] {
            [id, step, "done"] => (id, step, Ok(None)),
            [id, step, "done", remark] => (id, step, Ok(Some(remark.to_owned()))),
            [id, step, "refused", why] => (id, step, Err(why.to_owned())),
            _ => return None,
        };
        Some(Answer { id: id.parse().ok()?, step: UpgradeStep::parse(step)?, outcome })
    }

    fn print(&self) -> String {
        match &self.outcome {
            Ok(None) => format!("{} {} done", self.id, self.step.word()),
            Ok(Some(remark)) => format!("{} {} done {}", self.id, self.step.word(), plain(remark)),
            Err(why) => format!("{} {} refused {}", self.id, self.step.word(), plain(why)),
        }
    }
}

pub(crate) fn publish_answer(cluster: &Cluster, answer: &Answer, deadline: Deadline) -> Result<(), ClusterError> {
    complete(attributes::begin_setting_text(cluster, &UPGRADE_ANSWER, Some(&answer.print()), None), deadline)
}

pub(crate) fn answers(cluster: &Cluster, deadline: Deadline) -> Result<Vec<(NodeName, Answer)>, ClusterError> {
    let entries = attributes::texts(cluster, &UPGRADE_ANSWER, deadline)?.into_iter();
    Ok(entries.filter_map(|entry| Some((entry.node, Answer::parse(&entry.value)?))).collect())
}

fn set(cluster: &Cluster) -> Hold<'_> {
    Hold::new(cluster, Place::upgrade_set(&cluster.resource))
}

/// Has Pacemaker stop all instances.
pub(crate) fn hold(cluster: &Cluster, upgrade: &Unfinished, deadline: Deadline) -> Result<(), ClusterError> {
    set(cluster).with(&UPGRADE_TARGET_ROLE, "Stopped").with(&UNFINISHED_UPGRADE, &upgrade.print()).write(deadline)
}

/// Lets it start them, while the upgrade is still shown as unfinished.
pub(crate) fn release(cluster: &Cluster, deadline: Deadline) -> Result<(), ClusterError> {
    set(cluster).remove_only(&UPGRADE_TARGET_ROLE, deadline)
}

pub(crate) fn end(cluster: &Cluster, deadline: Deadline) -> Result<(), ClusterError> {
    set(cluster).remove(deadline)
}

fn changes(cluster: &Cluster, cib: &Cib, plan: &Plan) -> Vec<Change> {
    plan.changes().iter().map(|(name, value)| Change::of_parameter(cib, &cluster.resource, name, value)).collect()
}

/// A parameter that [`commit`] could not change, since it comes from a template or by an id-ref.
pub(crate) fn unchangeable(cluster: &Cluster, cib: &Cib, plan: &Plan) -> Option<&'static str> {
    let after = changes(cluster, cib, plan).iter().fold(cib.clone(), |cib, change| change.tried_on(&cib));
    let values = after.definition(&cluster.resource).map(|definition| definition.values).unwrap_or_default();
    plan.changes().into_iter().find(|(name, value)| values.get(*name) != Some(value)).map(|(name, _)| name)
}

fn parameters(cluster: &Cluster, cib: &Cib, plan: &Plan) -> Vec<Element> {
    changes(cluster, cib, plan).into_iter().map(Change::into_set).collect()
}

/// Changes the paths and replaces all records, in one write.
pub(crate) fn commit(
    cluster: &Cluster,
    cib: &Cib,
    (plan, upgrade): (&Plan, &Unfinished),
    record: &Record,
    is_synchronous: bool,
    deadline: Deadline,
) -> Result<(), ClusterError> {
    let mut sets = parameters(cluster, cib, plan);
    sets.push(set(cluster).with(&UNFINISHED_UPGRADE, &upgrade.print()).into_set());
    replace_records(cluster, cib, record, is_synchronous, &sets, deadline)
}

/// Mends a CIB from before the commit. Its record is of the old database, and no node can tell the new one's, so the
/// next election goes by the votes alone.
pub(crate) fn commit_again(cluster: &Cluster, cib: &Cib, plan: &Plan, deadline: Deadline) -> Result<(), ClusterError> {
    property_tool(cluster, &record_name(cluster)).arg("--delete").run(bounded(deadline))?;
    merge_into_primitive(cluster, &parameters(cluster, cib, plan), deadline)
}

/// Waits until this node's disk has that state.
pub(crate) fn await_on_disk(upgrade: &Unfinished) -> bool {
    held::await_on_disk(&upgrade.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_is_read_as_it_was_written() {
        for text in
            ["7 check done", "7 prepare refused it is in use; remove it", "8 cancel done", "9 check done a is b"]
        {
            assert_eq!(Answer::parse(text).unwrap().print(), text);
        }
        assert_eq!(Answer::parse("v2 7 check done"), None);
    }
}
