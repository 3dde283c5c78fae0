//! The settings without which Pacemaker and the address's agent make clients wait. `create` writes them, and `doctor`
//! asks for them. docs/benchmarks.md has what each gains.

/// A cluster property.
#[derive(Clone, Copy, Debug)]
pub struct Property {
    pub name: &'static str,
    pub value: &'static str,
    /// What happens without it.
    pub cost: &'static str,
}

pub const FOR_SPEED: [Property; 2] = [
    // A new controller sleeps for a second if a write of its own is pending when it wants to schedule.
    Property {
        name: "transition-delay",
        value: "50ms",
        cost: "the loss of the node that is Pacemaker's DC may be fenced a second late",
    },
    // A database keeps its machine busy by design, and the actions of a failover are light.
    Property {
        name: "load-threshold",
        value: "10000%",
        cost: "on a busy machine Pacemaker runs the actions of a failover one at a time",
    },
];

/// The parameters of IPaddr2 that are true for an IPv6 address. Otherwise its start waits for the detection of duplicates,
/// and for its announcements. `create` has checked that the address is free, and fencing keeps it so.
pub const FOR_IPV6: [&str; 2] = ["nodad", "arp_bg"];
