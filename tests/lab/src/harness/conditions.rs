//! What makes a cluster slow without breaking it. A boot ends all but those of the link and the disk.

use std::path::Path;
use std::time::{Duration, Instant};

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use super::Lab;
use super::lab::is_reachable;
use crate::cluster::node_shell::replace_on;
use crate::error::{Result, unexpected};
use crate::node::{resolver, slow_disk};
use crate::plan::VIP;
use crate::{switch, wait};

/// As long as a cloud takes to move an address.
pub(crate) const SLOW_ADDRESS: Duration = Duration::from_secs(30);

const ADDRESS_AGENT: &str = "/usr/lib/ocf/resource.d/heartbeat/IPaddr2";
/// With an action's name after it, the file that has the seconds which it sleeps first.
const ADDRESS_DELAY: &str = "/run/slow-address-";
const SPINNER: &str = "/run/busy-core.pid";
/// The storm lasts while this file exists.
const STORM: &str = "/run/login-storm";
const STORM_LIMIT: Duration = Duration::from_secs(20);

/// All of the node's processes get one core, and a loop wants that too.
const BUSY: &str = r#"core=$(($(nproc) - 1))
    setsid taskset -c $core sh -c 'echo $$ >"$0"; while :; do :; done' "$0" </dev/null >/dev/null 2>&1 &
    for pid in $(ps -eo pid=); do taskset -apc $core $pid; done >/dev/null 2>&1; true"#;
const IDLE: &str = r#"test -e "$0" || exit 0; kill $(cat "$0"); rm "$0"
    for pid in $(ps -eo pid=); do taskset -apc 0-$(($(nproc --all) - 1)) $pid; done >/dev/null 2>&1; true"#;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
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
    /// Reads of 8 MB/s, writes of 32 MB/s, and 20 ms for each flush of the WAL.
    SlowDisk,
    /// 200 Mbit/s.
    NarrowLink,
    /// At the node's server and at the address.
    LoginStorm,
}

impl Condition {
    pub(crate) const ALL: [Condition; 9] = [
        Self::SlowLink,
        Self::LossyLink,
        Self::SlowAddressStart,
        Self::SlowAddressStop,
        Self::SlowResolver,
        Self::BusyCore,
        Self::SlowDisk,
        Self::NarrowLink,
        Self::LoginStorm,
    ];

    /// What it adds to each move of the address.
    pub(crate) fn delay_of_address(self) -> Duration {
        match self {
            Self::SlowAddressStart | Self::SlowAddressStop => SLOW_ADDRESS,
            Self::SlowLink
            | Self::LossyLink
            | Self::SlowResolver
            | Self::BusyCore
            | Self::SlowDisk
            | Self::NarrowLink
            | Self::LoginStorm => Duration::ZERO,
        }
    }

    /// The megabytes that a load writes at a time, given those that were drawn.
    pub(crate) fn load(self, drawn: u64) -> u64 {
        match self {
            // Such a link carries some megabytes a second, and a standby would take minutes to catch up.
            Self::SlowLink | Self::LossyLink => 0,
            // Enough to be felt, and little enough to keep up with.
            Self::SlowDisk | Self::NarrowLink => drawn.min(8),
            Self::SlowAddressStart | Self::SlowAddressStop | Self::SlowResolver | Self::BusyCore | Self::LoginStorm => {
                drawn
            }
        }
    }
}

/// The condition ends when this is dropped.
#[derive(Debug)]
pub(crate) struct Imposed<'a>(&'a Lab);

impl Lab {
    pub(crate) fn impose(&self, condition: Condition, node: &str) -> Result<Imposed<'_>> {
        let imposed = Imposed(self);
        match condition {
            Condition::SlowLink => drop(switch::order(&format!("wire {node} slow"))?),
            Condition::LossyLink => drop(switch::order(&format!("wire {node} lossy"))?),
            Condition::SlowAddressStart => self.delay_address("start", SLOW_ADDRESS)?,
            Condition::SlowAddressStop => self.delay_address("stop", SLOW_ADDRESS)?,
            Condition::SlowResolver => self.preload(node, &resolver::build()?, resolver::LIBRARY, resolver::SWITCH)?,
            Condition::SlowDisk => self.slow_disk_down(node)?,
            Condition::NarrowLink => self.narrow_link(node)?,
            Condition::LoginStorm => self.begin_login_storm(node)?,
            Condition::BusyCore => drop(self.run(node, &["sh", "-c", BUSY, SPINNER])?),
        }
        Ok(imposed)
    }

    fn preload(&self, node: &str, built: &Path, library: &str, switch: &str) -> Result<()> {
        replace_on(node, built, library)?;
        let preload = r#"grep -qs "$0" /etc/ld.so.preload || echo "$0" >>/etc/ld.so.preload; touch "$1""#;
        self.run(node, &["sh", "-c", preload, library, switch])?;
        self.flush_disks();
        Ok(())
    }

    /// The first time, the server has to be restarted for it.
    fn slow_disk_down(&self, node: &str) -> Result<()> {
        self.preload(node, &slow_disk::build()?, slow_disk::LIBRARY, slow_disk::SWITCH)?;
        let sql = format!("select strpos(pg_read_file('/proc/self/maps'), '{}') > 0", slow_disk::LIBRARY);
        if self.sql(node, &sql)? != "t" {
            self.restart_instance(node)?;
            self.wait_for_full_strength()?;
        }
        if self.sql(node, &sql)? == "t" { Ok(()) } else { unexpected(format!("the server on {node} is not slowed")) }
    }

    /// 20 MB cannot pass in less than 0.8 s then.
    fn narrow_link(&self, node: &str) -> Result<()> {
        switch::order(&format!("wire {node} narrow"))?;
        let other = self.nodes().into_iter().find(|other| other != node).unwrap_or_default();
        let (login, began) = (format!("host={other} user=client dbname=postgres sslmode=disable"), Instant::now());
        let sql = "copy (select repeat('x', 10000) from generate_series(1, 2000)) to stdout";
        self.run(node, &["psql", "-Xqo", "/dev/null", &login, "-c", sql])?;
        let took = began.elapsed();
        if took.as_millis() >= 750 { Ok(()) } else { unexpected(format!("20 MB have reached {node} in {took:?}")) }
    }

    fn begin_login_storm(&self, node: &str) -> Result<()> {
        let begin = r#"setsid python3 -c "$0" "$@" </dev/null >/dev/null 2>&1 &"#;
        self.run(node, &["sh", "-c", begin, include_str!("login_storm.py"), STORM, node, VIP])?;
        wait::until_true("a storm of logins", STORM_LIMIT, || Ok(self.run(node, &["cat", STORM])?.len() >= 100))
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
        let end = format!("rm -f {} {} {STORM} {ADDRESS_DELAY}*; {IDLE}", resolver::SWITCH, slow_disk::SWITCH);
        for node in self.0.nodes() {
            let _ = switch::order(&format!("wire {node} sound"));
            if is_reachable(&node) {
                let _ = self.0.run(&node, &["sh", "-c", &end, SPINNER]);
            }
        }
        self.0.flush_disks();
    }
}
