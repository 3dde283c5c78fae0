//! Whether the data directory holds an instance, or one is being created: the facts for
//! [`crate::policy::rejoin::marker`].

use super::node::{Node, Unknown};
use super::requirements::{Advice, advice_on_parent};
use crate::instance::Instance;
use crate::instance::directories::obstacles;
use crate::instance::files::data_directory;
use crate::instance::process::processes;
use crate::instance::rejoin::supervisor;
use crate::instance::wal::reach;
use crate::policy::rejoin::marker::{Change, Marked, Stage, Untouched, has_instance, holds_nothing};
use crate::policy::rejoin::plan::Plan;
use crate::policy::rejoin::standing::waits_for_primary;
use crate::types::Failure;

/// Looks at the data directory and the marker beside it.
#[derive(Debug)]
pub struct Directory<'a> {
    node: &'a Node,
    instance: &'a Instance,
}

impl<'a> Directory<'a> {
    /// For this node.
    pub fn new(node: &'a Node) -> Self {
        Self { node, instance: &node.instance }
    }

    /// Whether the directory's contents do not count, because the instance is being rebuilt from a primary, or is
    /// waiting for that. Data that an administrator has put there meanwhile does count.
    pub fn holds_nothing(&self) -> bool {
        let stage = marked(supervisor::stage(self.instance).ok().as_ref());
        holds_nothing(
            stage,
            || data_directory::missing(self.instance).is_some(),
            || reach::has_begun_to_recover(self.instance),
        )
    }

    /// Whether a rewind or clone is pending, running or interrupted. `monitor` reports such an instance as a standby.
    pub fn is_being_rebuilt(&self) -> bool {
        use Stage::{Interrupted, UnderWay, Waiting};
        matches!(supervisor::stage(self.instance), Ok(Waiting(_) | UnderWay(_) | Interrupted(_)))
    }

    /// Whether the directory is empty and may wait for a primary, to be cloned as soon as there is one.
    pub fn may_wait_for_primary(&self) -> Result<bool, Failure> {
        let is_empty = data_directory::is_empty(self.instance);
        Ok(is_empty && waits_for_primary(is_empty, self.node.parameters.rejoin()?))
    }

    /// Whether there is an instance that may stand for election. One that is being rebuilt, or is waiting for that,
    /// does not count; a directory that was filled while the node waited for a primary counts like any other.
    pub fn has_instance(&self) -> bool {
        let stage = supervisor::stage(self.instance).ok();
        let was_put_back = || {
            let Some(Stage::Interrupted(plan)) = &stage else { return false };
            supervisor::is_filled(self.instance, plan)
        };
        let is_empty = || data_directory::is_empty(self.instance);
        has_instance(marked(stage.as_ref()), processes::is_running(self.instance), is_empty, was_put_back)
    }
}

/// How far the rejoin has got; `None` stands for a marker that cannot be read.
fn marked(stage: Option<&Stage<Plan>>) -> Marked {
    Some(stage?.as_ref().map(|plan| Untouched(plan.work.is_untouched())))
}

/// What somebody else did to the data directory since the marker was written.
pub fn change_of(instance: &Instance, plan: &Plan) -> Option<Change> {
    if supervisor::is_filled(instance, plan) {
        return Some(Change::Filled);
    }
    supervisor::is_replaced(instance, plan).then_some(Change::Replaced)
}

/// What in and around the data directory rules out a rewind or clone, of this node or from it: one finding a line.
pub fn advice_on_rejoin(node: &Node) -> Advice {
    if let Some(text) = advice_on_parent(node)? {
        return Ok(Some(text));
    }
    let found = obstacles::all(&node.instance, node.deadline.at_most(node.deadline.remaining() / 2));
    let found = found.map_err(|error| Unknown(format!("cannot examine the data directory: {error}")))?;
    Ok((!found.is_empty()).then(|| found.join("\n")))
}
