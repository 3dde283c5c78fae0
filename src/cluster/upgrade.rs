//! A major upgrade in the cluster: the plan for the nodes, the set of meta attributes that stops the resource, and the
//! commit.

use super::cib::Cib;
use super::held::{self, Hold, merge_into_primitive, replace_records};
use super::parameter::Change;
use super::record::{property_tool, record_name};
use super::reports::field::plain;
use super::safety_records::{self, left_name, write_permanent};
use super::table::{Codec, Place, UNFINISHED_UPGRADE, UPGRADE_ANSWER, UPGRADE_PLAN, UPGRADE_TARGET_ROLE, WAY_BACK};
use super::{Cluster, ClusterError, attributes, bounded, complete, sync_record};
use crate::policy::upgrade::plan::Plan;
use crate::policy::upgrade::progress::Unfinished;
use crate::policy::upgrade::rollback::WayBack;
use crate::sys::{Deadline, now};
use crate::types::Element;
use crate::types::{NodeName, Position, Record, Recorded, UpgradeStep};

impl Codec for Plan {
    fn parse(text: &str) -> Option<Self> {
        serde_json::from_str(text).ok()
    }

    fn print(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }
}

impl Codec for WayBack {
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
pub fn publish_plan(cluster: &Cluster, plan: &Plan, deadline: Deadline) -> Result<(), ClusterError> {
    set(cluster).with(&UPGRADE_PLAN, &plan.print()).write(deadline)
}

/// The plan with this ID.
pub fn plan(cluster: &Cluster, id: u64, deadline: Deadline) -> Result<Option<Plan>, ClusterError> {
    let meta = Cib::query(deadline)?.definition(&cluster.resource).map(|it| it.meta).unwrap_or_default();
    let plan = meta.get(&UPGRADE_PLAN.name(&cluster.resource)).and_then(|text| Plan::parse(text));
    Ok(plan.filter(|plan| plan.id == id))
}

/// What has come of a node's step: `<id> <step> done [<remark>]`, or `<id> <step> refused <why>`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    pub id: u64,
    pub step: UpgradeStep,
    pub outcome: Result<Option<String>, String>,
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

pub fn publish_answer(cluster: &Cluster, answer: &Answer, deadline: Deadline) -> Result<(), ClusterError> {
    complete(attributes::begin_setting_text(cluster, &UPGRADE_ANSWER, Some(&answer.print()), None), deadline)
}

pub fn answers(cluster: &Cluster, deadline: Deadline) -> Result<Vec<(NodeName, Answer)>, ClusterError> {
    let entries = attributes::texts(cluster, &UPGRADE_ANSWER, deadline)?.into_iter();
    Ok(entries.filter_map(|entry| Some((entry.node, Answer::parse(&entry.value)?))).collect())
}

fn set(cluster: &Cluster) -> Hold<'_> {
    Hold::new(cluster, Place::upgrade_set(&cluster.resource))
}

/// Has Pacemaker stop all instances.
pub fn hold(cluster: &Cluster, upgrade: &Unfinished, deadline: Deadline) -> Result<(), ClusterError> {
    set(cluster).with(&UPGRADE_TARGET_ROLE, "Stopped").with(&UNFINISHED_UPGRADE, &upgrade.print()).write(deadline)
}

/// Whether the upgrade's own `target-role` stops them, and not only an administrator's.
pub fn is_held(cluster: &Cluster, cib: &Cib) -> bool {
    let id = Place::upgrade_set(&cluster.resource);
    let stops = |pair: &Element| pair.get("name") == "target-role" && pair.get("value") == "Stopped";
    cib.root.all("meta_attributes").iter().any(|set| set.get("id") == id && set.children.iter().any(stops))
}

/// Lets it start them, while the upgrade is still shown as unfinished.
pub fn release(cluster: &Cluster, deadline: Deadline) -> Result<(), ClusterError> {
    set(cluster).remove_only(&UPGRADE_TARGET_ROLE, deadline)
}

pub fn end(cluster: &Cluster, deadline: Deadline) -> Result<(), ClusterError> {
    set(cluster).remove(deadline)
}

fn changes(cluster: &Cluster, cib: &Cib, plan: &Plan) -> Vec<Change> {
    plan.changes().iter().map(|(name, value)| Change::of_parameter(cib, &cluster.resource, name, value)).collect()
}

/// A parameter that [`commit`] could not change, since it comes from a template or by an id-ref.
pub fn unchangeable(cluster: &Cluster, cib: &Cib, plan: &Plan) -> Option<&'static str> {
    let after = changes(cluster, cib, plan).iter().fold(cib.clone(), |cib, change| change.tried_on(&cib));
    let values = after.definition(&cluster.resource).map(|definition| definition.values).unwrap_or_default();
    plan.changes().into_iter().find(|(name, value)| values.get(*name) != Some(value)).map(|(name, _)| name)
}

fn parameters(cluster: &Cluster, cib: &Cib, plan: &Plan) -> Vec<Element> {
    changes(cluster, cib, plan).into_iter().map(Change::into_set).collect()
}

/// What the commit writes.
pub struct Commit<'a> {
    pub plan: &'a Plan,
    pub upgrade: &'a Unfinished,
    /// That of the database which the plan leads to.
    pub record: &'a Record,
    pub is_synchronous: bool,
    pub way_back: Option<WayBack>,
}

/// Changes the paths and replaces all records, in one write. A rollback does that with the plan the other way round.
pub fn commit(cluster: &Cluster, cib: &Cib, commit: &Commit<'_>, deadline: Deadline) -> Result<(), ClusterError> {
    let mut sets = parameters(cluster, cib, commit.plan);
    sets.push(set(cluster).with(&UNFINISHED_UPGRADE, &commit.upgrade.print()).into_set());
    let way_back = commit.way_back.as_ref().map(|it| (WAY_BACK.name(&cluster.resource), it.print()));
    replace_records(cluster, cib, commit.record, commit.is_synchronous, &sets, way_back, deadline)
}

/// The way back from this plan, by a CIB in which the old version has stopped. `None` without a record.
pub fn way_back_from(cluster: &Cluster, cib: &Cib, plan: &Plan, whole_on: Vec<String>) -> Option<WayBack> {
    let record = cib.records(cluster).ok()?.record?;
    let of_primary = cib.node_attributes().into_iter().find(|(node, _)| *node == record.primary.as_str());
    Some(WayBack {
        plan: plan.id,
        from: plan.old.major,
        to: plan.new.major,
        at: now().as_secs(),
        whole_on,
        record: record.to_string(),
        final_position: of_primary.and_then(|(_, mut attributes)| attributes.remove(&left_name(cluster))),
        sync_record: cib.property(&sync_record::name(cluster)),
        has_unlogged: false,
        is_rolled_back: false,
    })
}

/// That of the last upgrade.
pub fn way_back(cluster: &Cluster, cib: &Cib) -> Option<WayBack> {
    WayBack::parse(&cib.property(&WAY_BACK.name(&cluster.resource))?)
}

/// Where the old version's primary has stopped, if it could tell.
pub fn old_end(way_back: &WayBack) -> Option<Position> {
    safety_records::position(way_back.final_position.as_deref()?)
}

/// Gives the election back what tells it of the old version's commits. The final position covers all that the record of
/// synchronous commits does, and needs no vote of a node that has lost its old data by linking.
pub fn restore_guard_of_commits(
    cluster: &Cluster,
    way_back: &WayBack,
    primary: &NodeName,
    deadline: Deadline,
) -> Result<(), ClusterError> {
    // A node that is left empty could not tell that this record is about the new database, and would demand its votes.
    sync_record::remove(cluster, deadline)?;
    if let Some(text) = &way_back.final_position {
        return complete(write_permanent(&left_name(cluster), primary, Some(text)), deadline);
    }
    match way_back.sync_record.as_deref().map(sync_record::parse) {
        Some(Recorded::Present(system, sync_record)) => sync_record::write(cluster, system, &sync_record, deadline),
        Some(Recorded::Absent | Recorded::Unreadable(_)) | None => Ok(()),
    }
}

/// Mends a CIB from before the commit. Its record is of the old database, and no node can tell the new one's, so the
/// next election goes by the votes alone.
pub fn commit_again(cluster: &Cluster, cib: &Cib, plan: &Plan, deadline: Deadline) -> Result<(), ClusterError> {
    property_tool(cluster, &record_name(cluster)).arg("--delete").run(bounded(deadline))?;
    merge_into_primitive(cluster, &parameters(cluster, cib, plan), deadline)
}

/// Waits until this node's disk has that state.
pub fn await_on_disk(upgrade: &Unfinished) -> bool {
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
