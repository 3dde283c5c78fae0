//! The cluster that `create` finds: the administrator's, or one that an interrupted run has formed.

use super::foundation::{self, Foundation};
use super::machine::{self, Belonging};
use super::resources;
use super::runner::{Call, Runner, soon};
use super::sbd::WATCHDOG_TIMEOUT;
use super::stack::{self, Choice, Stack};
use crate::cluster::cib::Cib;
use crate::cluster::{own_name, preference};
use crate::operator::error::{Error, Exit, refused};
use crate::types::{NodeName, is_true, listed};

/// The CIB, if there is a cluster. One without resources is started: this command may have been interrupted there.
pub(super) fn running_cluster(
    runner: &Runner,
    tool: &Choice,
    here: &NodeName,
    foundation: &Foundation,
) -> Result<Option<Cib>, Error> {
    if machine::belonging()? == Belonging::None {
        return Ok(None);
    }
    let members = machine::members();
    let is_unused = machine::saved_cib().is_none_or(|cib| cib.root.all("primitive").is_empty());
    let is_whole = || Cib::query(soon()).is_ok_and(|cib| stack::absent(&cib, &members).is_ok_and(|it| it.is_empty()));
    if is_unused && !runner.is_dry() && !is_whole() {
        let stack = tool.check(runner, here, &[])?;
        // The start may have failed for the options of an earlier run.
        if !foundation.is_empty() {
            stack.check_equipment(&members, foundation.equipment())?;
            let all = listed(&members, ", ");
            runner.confirm(&format!("This node knows of no resources. Stop the cluster on {all}, to set it up?"))?;
            stack.stop(runner, &members)?;
        }
        stack.equip(runner, &members, foundation)?;
        stack.start(runner, &members, foundation.equipment())?;
    }
    let down = |_| Exit::NoCluster.because("this node has a cluster, which does not run; start it on all nodes");
    let cib = Cib::query(soon()).map_err(down)?;
    if !foundation.is_under(&cib)? {
        let (stack, by_hand) = (tool.check(runner, here, &[])?, &runner.dry());
        stack.check_equipment(&members, foundation.equipment())?;
        let timeout = resources::name_in_use(&cib, WATCHDOG_TIMEOUT);
        if foundation.sbd.is_some() && cib.property(&timeout).is_some() {
            let delete = Call::of("crm_attribute --delete --name").arg(&timeout);
            by_hand.run("keep Pacemaker from ending for a watchdog that is slower than it expects", delete)?;
        }
        stack.stop(by_hand, &members)?;
        stack.equip(by_hand, &members, foundation)?;
        stack.start(by_hand, &members, foundation.equipment())?;
        return Err(refused(
            "the running cluster lacks what --sbd or --qdevice asks for, and must be stopped to get it; run the commands \
             above at a quiet time, and then this one again",
        ));
    }
    Ok(Some(cib))
}

/// Checks that SBD and the quorum device work, and only then has Pacemaker count on the watchdogs. It would end on a
/// node without SBD, and leave the server running.
pub(super) fn complete(
    runner: &Runner,
    stack: &Stack,
    cib: &Cib,
    members: &[NodeName],
    foundation: &Foundation,
) -> Result<(), Error> {
    if foundation.quorum_device.is_some() {
        runner.wait("the quorum device votes", soon().remaining(), || Ok(foundation::missing_vote()))?;
    }
    let Some(sbd) = &foundation.sbd else { return Ok(()) };
    runner.wait("SBD runs on all nodes", soon().remaining(), || {
        let lacking = stack.without_sbd(members)?;
        Ok((!lacking.is_empty()).then(|| format!("SBD is not enabled and running on {}", listed(lacking, ", "))))
    })?;
    sbd.check_slots(runner, members)?;
    sbd.set_properties(runner, cib)
}

/// Returns its nodes. The server is about to be stopped, so the cluster must be able to start it.
pub(super) fn check(cib: &Cib, here: &NodeName) -> Result<Vec<NodeName>, Error> {
    let (members, name) = (stack::configured()?, own_name(None, soon())?);
    let absent = stack::absent(cib, &members)?;
    let obstacles = [("maintenance-mode", true), ("stop-all-resources", true), ("symmetric-cluster", false)];
    let obstacle = obstacles.iter().find(|(name, bad)| cib.property(name).is_some_and(|it| is_true(&it) == *bad));
    let rests = cib.node_attributes().iter().any(|(node, attributes)| {
        *node == here.as_str()
            && ["standby", "maintenance"].iter().any(|name| attributes.get(*name).is_some_and(|it| is_true(it)))
    });
    Err(refused(match obstacle {
        _ if name != *here => format!("the cluster calls this node {name}, not {here}; prepare it again"),
        _ if !absent.is_empty() => format!("not online: {}; start the cluster there", listed(&absent, ", ")),
        _ if preference::promoted(cib) != "Promoted" => {
            format!("the CIB has the old schema {}; first: cibadmin --upgrade --force", cib.root.get("validate-with"))
        }
        _ if rests => format!("{here} is in standby or maintenance mode; end that first"),
        Some((name, value)) => format!("with {name}={value} Pacemaker would not start the server; change that first"),
        None if cib.property("no-quorum-policy").is_some_and(|it| it == "ignore") => {
            "with no-quorum-policy=ignore two primaries could take writes; set it to stop".to_owned()
        }
        None => return Ok(members),
    }))
}
