//! SBD's timeouts, and which clusters and disks it may have.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::types::{NodeName, joined, span};

/// How the ids of the fence devices begin that write to the disks.
pub const SBD_DEVICES: &str = "sbd_";
/// The longest random delay before two nodes fence each other, in seconds.
pub const RACE_DELAY: u64 = 10;
/// Above the 30 s of a quorum device's `sync_timeout`. With less, SBD distrusts the quorum.
const BESIDE_QUORUM_DEVICE: u64 = 35;
/// SBD's own default.
const WATCHDOG: u64 = if cfg!(target_arch = "s390x") { 15 } else { 5 };
/// Without disks, SBD goes on feeding the watchdog for so long after a loss of quorum: until Pacemaker's last report of
/// health is that old (sbd-inquisitor.c).
pub const LAST_REPORT: u64 = 4;
/// By how much a node that is cut off may learn of it later than the others.
const MARGIN: u64 = 5;
/// Pacemaker's default for `stonith-timeout`.
const FENCING: u64 = 60;
/// systemd gives a unit 90 s to start.
const LONGEST_START_DELAY: u64 = 80;

/// What a cluster is fenced and kept quorate with.
#[derive(Clone, Copy, Debug)]
pub struct Means {
    pub nodes: usize,
    /// Corosync's `token`, in milliseconds.
    pub token: u32,
    pub sbd: Option<Mode>,
    /// The administrator's choice, in seconds.
    pub watchdog: Option<u64>,
    pub has_fence_agent: bool,
    pub has_quorum_device: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// A node resets itself when it loses quorum.
    Watchdog,
    /// It does so when it reads a message there, or has lost both them and the cluster.
    Disks,
}

/// In seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    pub watchdog: u64,
    /// Until a node counts as reset: `msgwait` with disks, else `stonith-watchdog-timeout`.
    pub wait: u64,
    /// `stonith-timeout`
    pub fencing: u64,
    /// `SBD_DELAY_START`. A node that is back before its fencing has ended would be taken for dead while it runs.
    pub start_delay: u64,
}

/// The least `stonith-watchdog-timeout` for a watchdog of so many seconds.
pub fn wait_without_disks(watchdog: u64) -> u64 {
    (2 * watchdog).max(LAST_REPORT + watchdog + MARGIN)
}

/// Corosync's token and consensus timeouts.
pub fn detection(token: u32, nodes: usize) -> Duration {
    let token = u64::from(token) + 650 * (nodes as u64).saturating_sub(2);
    Duration::from_millis(token * 11 / 5)
}

impl Means {
    /// Two nodes that are cut apart both keep quorum, and would fence each other at once.
    pub fn races(self) -> bool {
        self.nodes == 2 && !self.has_quorum_device
    }

    /// pcs demands it of an even number of such nodes, and cannot set it while they run. Corosync ignores it for an odd
    /// number, so setting it from the start is what lets nodes come and go.
    pub fn needs_tie_breaker(self) -> bool {
        self.sbd == Some(Mode::Watchdog) && !self.has_quorum_device
    }

    pub fn permit(self) -> Result<(), &'static str> {
        if self.sbd == Some(Mode::Watchdog) && self.races() {
            return Err(
                "two nodes that are cut apart cannot tell which must reset itself, so a watchdog alone does not \
                        fence them; add --qdevice, or give --sbd a shared disk",
            );
        }
        if self.has_quorum_device && self.watchdog.is_some_and(|seconds| seconds < BESIDE_QUORUM_DEVICE) {
            return Err(
                "beside a quorum device SBD distrusts the quorum with a shorter timeout; give --watchdog-timeout 35 or more",
            );
        }
        Ok(())
    }

    fn race_delay(self) -> u64 {
        if self.races() { RACE_DELAY } else { 0 }
    }

    /// The seconds after which a lost node's fencing has ended. [`Timeouts::start_delay`] may be less.
    pub fn end_of_fencing(self) -> u64 {
        detection(self.token, self.nodes).as_secs() + 1 + self.timeouts().wait + self.race_delay()
    }

    pub fn timeouts(self) -> Timeouts {
        let watchdog = self.watchdog.unwrap_or(if self.has_quorum_device { BESIDE_QUORUM_DEVICE } else { WATCHDOG });
        let wait = if self.sbd == Some(Mode::Watchdog) { wait_without_disks(watchdog) } else { 2 * watchdog };
        let detection = detection(self.token, self.nodes).as_secs() + 1;
        Timeouts {
            watchdog,
            wait,
            fencing: FENCING.max((wait * 6).div_ceil(5) + detection),
            start_delay: LONGEST_START_DELAY.min(detection + wait + self.race_delay()),
        }
    }

    /// What the loss of the primary's node will cost.
    pub fn cost(self) -> String {
        let (detection, wait) = (detection(self.token, self.nodes), self.timeouts().wait);
        let mut parts = vec![format!("{} until Corosync gives it up", span(detection))];
        if self.has_quorum_device {
            parts.push("some seconds for the quorum device's vote".to_owned());
        }
        if self.races() {
            parts.push(format!("a random delay of up to {RACE_DELAY} s"));
        }
        let by_sbd = self.sbd.is_some() && !self.has_fence_agent;
        parts.push(match self.sbd {
            _ if by_sbd => format!("{wait} s until SBD has reset it"),
            Some(_) => format!("the time of its fence device (if that fails: until it gives up, then {wait} s more)"),
            None => "the time of its fence device".to_owned(),
        });
        let least = (detection + Duration::from_millis(500)).as_secs() + if by_sbd { wait } else { 0 };
        format!("a lost primary will cost at least {least} s: {}, and the promotion", parts.join(", "))
    }
}

/// What a shared disk holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Content {
    Nothing,
    Sbd {
        watchdog: u64,
        wait: u64,
        nodes: Vec<String>,
    },
    /// A file system, a partition table or the like.
    Signature(String),
    Unknown,
}

/// Whether the disk has yet to be initialized. One that an interrupted command has initialized is used as it is.
pub fn needs_header(content: &Content, nodes: &[NodeName], timeouts: Timeouts) -> Result<bool, String> {
    let is_foreign = |name: &&String| !nodes.iter().any(|node| node.as_str().eq_ignore_ascii_case(name));
    match content {
        Content::Nothing => Ok(true),
        Content::Signature(name) => Err(format!("has a signature of {name}")),
        Content::Unknown => Err("holds data".to_owned()),
        Content::Sbd { nodes: slots, .. } if slots.iter().any(|name| is_foreign(&name)) => {
            Err(format!("serves SBD on {}", joined(slots.iter().filter(is_foreign), ", ")))
        }
        Content::Sbd { watchdog, wait, .. } if (*watchdog, *wait) == (timeouts.watchdog, timeouts.wait) => Ok(false),
        Content::Sbd { watchdog, wait, .. } => {
            Err(format!("is set up for SBD with {watchdog} s and {wait} s, which --watchdog-timeout does not ask for"))
        }
    }
}

/// A fence device has commas between them, and SBD semicolons.
pub fn are_same_disks(one: &str, other: &str) -> bool {
    let disks = |list| str::split(list, [',', ';']).map(str::trim).filter(|it| !it.is_empty()).collect::<BTreeSet<_>>();
    disks(one) == disks(other)
}

/// One of a node's fencing levels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Level {
    pub index: u32,
    /// With commas between them.
    pub devices: String,
}

/// The levels that make SBD a node's last resort. `None` where only the administrator knows them: `own` devices may have
/// to act together, and a level by name would replace one `by_rule`.
pub fn missing_levels(present: &[Level], by_rule: bool, own: &[String], sbd: &str) -> Option<Vec<Level>> {
    let level = |index, devices: &str| Level { index, devices: devices.to_owned() };
    match (present.iter().map(|it| it.index).max(), own) {
        _ if present.iter().any(|it| it.devices.split(',').any(|device| device == sbd)) => Some(Vec::new()),
        (Some(last), _) => Some(vec![level(last + 1, sbd)]),
        (None, _) if by_rule => None,
        (None, []) => Some(Vec::new()),
        (None, [first]) => Some(vec![level(1, first), level(2, sbd)]),
        (None, _) => None,
    }
}

/// SBD's configuration file, for another node. It must know the node by the name that Pacemaker has for it.
pub fn file_for(file: &str, node: &NodeName) -> String {
    let (mut text, mut options) = (String::new(), Vec::new());
    for line in file.lines() {
        match line.trim_start().strip_prefix("SBD_OPTS=") {
            Some(value) => options = value.trim().trim_matches(['"', '\'']).split_whitespace().collect(),
            None => text += &format!("{line}\n"),
        }
    }
    if let Some(at) = options.iter().position(|word| *word == "-n") {
        options.drain(at..options.len().min(at + 2));
    }
    options.extend(["-n", node.as_str()]);
    format!("{text}SBD_OPTS=\"{}\"\n", options.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn means(nodes: usize, mode: Mode, has_quorum_device: bool) -> Means {
        Means { nodes, token: 1000, sbd: Some(mode), watchdog: None, has_fence_agent: false, has_quorum_device }
    }

    #[test]
    #[cfg(not(target_arch = "s390x"))]
    fn timeouts_and_costs() {
        for (means, expected, cost) in [
            (means(3, Mode::Watchdog, false), [5, 14, 60, 18], "18 s: 3.6 s until Corosync gives it up, 14 s until"),
            (means(2, Mode::Disks, false), [5, 10, 60, 23], "a random delay of up to 10 s"),
            (Means { token: 20_000, ..means(3, Mode::Watchdog, false) }, [5, 14, 63, 60], "at least 59 s"),
            (means(2, Mode::Disks, true), [35, 70, 87, 73], "at least 72 s"),
            (Means { watchdog: Some(60), ..means(3, Mode::Disks, false) }, [60, 120, 148, 80], "at least 124 s"),
            (means(2, Mode::Watchdog, true), [35, 70, 87, 73], "at least 72 s"),
            (Means { has_fence_agent: true, ..means(3, Mode::Disks, false) }, [5, 10, 60, 14], "at least 4 s"),
        ] {
            let Timeouts { watchdog, wait, fencing, start_delay } = means.timeouts();
            assert_eq!([watchdog, wait, fencing, start_delay], expected, "{means:?}");
            assert!(means.cost().contains(cost), "{}", means.cost());
            assert_eq!(means.permit(), Ok(()));
        }
    }

    #[test]
    fn a_watchdog_alone_does_not_fence_two_nodes() {
        let two = means(2, Mode::Watchdog, false);
        assert!(two.permit().is_err() && Means { has_fence_agent: true, ..two }.permit().is_err());
    }

    #[test]
    fn no_watchdog_is_quicker_than_a_quorum_device() {
        for mode in [Mode::Watchdog, Mode::Disks] {
            let with = |seconds| Means { watchdog: Some(seconds), ..means(2, mode, true) }.permit().is_ok();
            assert_eq!([with(30), with(35)], [false, true]);
        }
    }

    #[test]
    fn only_an_empty_disk_is_initialized() {
        let (nodes, timeouts) = (["A".parse().unwrap()], means(2, Mode::Disks, false).timeouts());
        let sbd = |wait, node: &str| Content::Sbd { watchdog: timeouts.watchdog, wait, nodes: vec![node.to_owned()] };
        let judge = |content| needs_header(&content, &nodes, timeouts);
        assert_eq!((judge(Content::Nothing), judge(sbd(timeouts.wait, "a"))), (Ok(true), Ok(false)));
        for content in [Content::Unknown, Content::Signature("xfs".to_owned()), sbd(timeouts.wait, "b"), sbd(99, "a")] {
            assert!(judge(content).is_err());
        }
    }

    #[test]
    fn each_node_has_its_own_name_in_the_file() {
        let file = |text| file_for(text, &"b".parse().unwrap());
        assert_eq!(file("A=1\nSBD_OPTS=\"-v -n a\"\nB=2"), "A=1\nB=2\nSBD_OPTS=\"-v -n b\"\n");
        assert_eq!(file("#SBD_OPTS=x\n"), "#SBD_OPTS=x\nSBD_OPTS=\"-n b\"\n");
    }

    #[test]
    fn sbd_comes_last_and_no_level_is_guessed() {
        let level = |index, devices: &str| Level { index, devices: devices.to_owned() };
        let (one, two) = (["a".to_owned()], ["a", "b"].map(str::to_owned));
        assert_eq!(missing_levels(&[], false, &one, "s"), Some(vec![level(1, "a"), level(2, "s")]));
        assert_eq!(missing_levels(&[level(3, "a,b")], true, &two, "s"), Some(vec![level(4, "s")]));
        assert_eq!(missing_levels(&[level(2, "s")], false, &one, "s"), Some(Vec::new()));
        assert_eq!(missing_levels(&[], false, &[], "s"), Some(Vec::new()));
        assert_eq!((missing_levels(&[], false, &two, "s"), missing_levels(&[], true, &one, "s")), (None, None));
    }
}
