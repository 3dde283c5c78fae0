//! The events that make notes obsolete. Each part of the notes says in its `forget_on` what it forgets on which.

use crate::ocf::Operation;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// A probe begins, as after a boot or a restart of Pacemaker. Such a restart takes the node's attributes and leaves
    /// the notes, so what a stop does not withdraw is to be published again, even if the instance is found stopped.
    Probe,
    /// A `start` begins, so what was true of the server that ran before is over.
    Start,
    /// A server that was launched as a standby, or was in recovery, accepts connections.
    Recovered,
    /// A monitor has found this standby streaming.
    Streaming {
        /// So has the monitor before it.
        has_lasted: bool,
    },
    /// This server was promoted, and takes writes.
    Promoted,
    /// A demotion or a stop has withdrawn what this node published as the primary.
    SteppedDown,
    /// A `stop` begins, and the same transition starts the instance again.
    StopForRestart,
    /// A `stop` begins, and no start is planned.
    FinalStop,
    /// Pacemaker has notified this node that the operation has completed somewhere in the cluster.
    Completed(Operation),
    /// The parameters differ from those of the last monitor or reload.
    ParametersChanged {
        /// `follow` is `promoted` now.
        follows_promoted: bool,
    },
    /// The cluster may have lost this node's attributes, so all are to be published again.
    AttributesLost,
    /// The attribute `-state` has vanished, and the monitor that found this publishes it again.
    StateAttributeLost,
}

impl Event {
    /// Whether the cluster may have other instances now, or another primary.
    pub fn may_change_instances(self) -> bool {
        matches!(self, Event::Completed(Operation::Start | Operation::Stop | Operation::Promote))
    }
}
