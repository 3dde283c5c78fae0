//! What makes a cluster slow without breaking it. A boot ends all but the two of the link.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Lab;
use super::lab::is_reachable;
use crate::cluster::node_shell::replace_on;
use crate::error::Result;
use crate::node::resolver;
use crate::switch;

/// As long as a cloud takes to move an address.
pub(crate) const SLOW_ADDRESS: Duration = Duration::from_secs(30);

const ADDRESS_AGENT: &str = "/usr/lib/ocf/resource.d/heartbeat/IPaddr2";
/// With an action's name after it, the file that has the seconds which it sleeps first.
const ADDRESS_DELAY: &str = "/run/slow-address-";
const SPINNER: &str = "/run/busy-core.pid";

/// All of the node's processes get one core, and a loop wants that too.
const BUSY: &str = r#"core=$(($(nproc) - 1))
    setsid taskset -c $core sh -c 'echo $$ >"$0"; while :; do :; done' "$0" </dev/null >/dev/null 2>&1 &
    for pid in $(ps -eo pid=); do taskset -apc $core $pid; done >/dev/null 2>&1; true"#;
const IDLE: &str = r#"test -e "$0" || exit 0; kill $(cat "$0"); rm "$0"
    for pid in $(ps -eo pid=); do taskset -apc 0-$(($(nproc --all) - 1)) $pid; done >/dev/null 2>&1; true"#;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Condition {
    /// A round trip to the node takes 20 ms, with jitter.
    SlowLink,
    /// One packet in a hundred is lost.
    LossyLink,
    /// On all nodes.
    SlowAddressStart,
    SlowAddressStop,
    SlowResolver,
    BusyCore,
}

impl Condition {
    pub(crate) const ALL: [Condition; 6] = [
        Self::SlowLink,
        Self::LossyLink,
        Self::SlowAddressStart,
        Self::SlowAddressStop,
        Self::SlowResolver,
        Self::BusyCore,
    ];

    /// What it adds to each move of the address.
    pub(crate) fn delay_of_address(self) -> Duration {
        match self {
            Self::SlowAddressStart | Self::SlowAddressStop => SLOW_ADDRESS,
            Self::SlowLink | Self::LossyLink | Self::SlowResolver | Self::BusyCore => Duration::ZERO,
        }
    }

    pub(crate) fn is_of_link(self) -> bool {
        matches!(self, Self::SlowLink | Self::LossyLink)
    }
}

/// The condition ends when this is dropped.
#[derive(Debug)]
#[must_use]
pub(crate) struct Imposed<'a>(&'a Lab);

impl Lab {
    pub(crate) fn impose(&self, condition: Condition, node: &str) -> Result<Imposed<'_>> {
        let imposed = Imposed(self);
        match condition {
            Condition::SlowLink => drop(switch::order(&format!("wire {node} slow"))?),
            Condition::LossyLink => drop(switch::order(&format!("wire {node} lossy"))?),
            Condition::SlowAddressStart => self.delay_address("start", SLOW_ADDRESS)?,
            Condition::SlowAddressStop => self.delay_address("stop", SLOW_ADDRESS)?,
            Condition::SlowResolver => {
                replace_on(node, &resolver::build()?, resolver::LIBRARY)?;
                let preload = r#"grep -qs "$0" /etc/ld.so.preload || echo "$0" >>/etc/ld.so.preload; touch "$1""#;
                self.run(node, &["sh", "-c", preload, resolver::LIBRARY, resolver::SWITCH])?;
                self.flush_disks();
            }
            Condition::BusyCore => drop(self.run(node, &["sh", "-c", BUSY, SPINNER])?),
        }
        Ok(imposed)
    }

    /// The address takes that much longer to `start` or to `stop`.
    pub(crate) fn slow_address(&self, action: &str, delay: Duration) -> Result<Imposed<'_>> {
        let imposed = Imposed(self);
        self.delay_address(action, delay).map(|()| imposed)
    }

    fn delay_address(&self, action: &str, delay: Duration) -> Result<()> {
        let patch = format!(
            "grep -q {ADDRESS_DELAY} {ADDRESS_AGENT} || \
             sed -i '1a [ ! -e {ADDRESS_DELAY}$1 ] || sleep $(cat {ADDRESS_DELAY}$1)' {ADDRESS_AGENT}
             echo {} >{ADDRESS_DELAY}{action}",
            delay.as_secs()
        );
        self.nodes().iter().try_for_each(|node| self.run(node, &["sh", "-ec", &patch]).map(drop))?;
        // As its administrator would. The timeout is harmless afterwards, so it stays.
        let operation =
            format!("<op id='pgsql-vip-{action}-interval-0s' name='{action}' interval='0s' timeout='90s'/>");
        let address = format!("<primitive id='pgsql-vip'><operations>{operation}</operations></primitive>");
        self.run_somewhere(&["cibadmin", "--modify", "--scope", "resources", "--xml-text", &address])?;
        self.flush_disks();
        self.wait_until_idle()
    }
}

impl Drop for Imposed<'_> {
    fn drop(&mut self) {
        let end = format!("rm -f {} {ADDRESS_DELAY}*; {IDLE}", resolver::SWITCH);
        for node in self.0.nodes() {
            let _ = switch::order(&format!("wire {node} sound"));
            if is_reachable(&node) {
                let _ = self.0.run(&node, &["sh", "-c", &end, SPINNER]);
            }
        }
    }
}
