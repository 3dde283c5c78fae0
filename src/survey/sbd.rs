//! SBD's configuration on this node, and its watchdog. Opening a watchdog arms it, so only sysfs is asked.

use std::path::Path;

use crate::policy::doctor::facts::{Known, get};
use crate::policy::overview::definition::Pairs;
use crate::sys::{Deadline, Program, read_text};

pub const DEFAULT_WATCHDOG: &str = "/dev/watchdog";

/// Debian's is not in `/etc/sysconfig`.
pub fn file() -> &'static str {
    let (usual, debians) = ("/etc/sysconfig/sbd", "/etc/default/sbd");
    if Path::new(usual).exists() || !Path::new(debians).exists() { usual } else { debians }
}

pub fn configuration() -> Known<Pairs> {
    let text = read_text(file());
    text.map(|text| variables(&text)).map_err(|error| format!("cannot read SBD's configuration: {error}"))
}

/// Lines like `NAME="value"`, as in an `EnvironmentFile` of systemd. Only a whole line is a comment there.
pub fn variables(text: &str) -> Pairs {
    let lines = text.lines().filter(|line| !line.trim_start().starts_with(['#', ';']));
    let text = lines.collect::<Vec<_>>().join("\n").replace("\\\n", "");
    let pairs = text.lines().filter_map(|line| line.split_once('='));
    pairs.map(|(name, value)| (name.trim().to_owned(), value.trim().trim_matches(['"', '\'']).to_owned())).collect()
}

pub fn watchdog(configuration: &Pairs) -> &str {
    Some(get(configuration, "SBD_WATCHDOG_DEV")).filter(|it| !it.is_empty()).unwrap_or(DEFAULT_WATCHDOG)
}

pub fn disks(configuration: &Pairs) -> Vec<String> {
    get(configuration, "SBD_DEVICE").split(';').map(str::trim).filter(|it| !it.is_empty()).map(str::to_owned).collect()
}

/// The seconds of the watchdog, and `msgwait`, by a disk's header.
pub fn header(disk: &str, deadline: Deadline) -> Known<(u64, u64)> {
    let header = Program::in_path("sbd").args(["-d", disk, "dump"]).run(deadline).map_err(|error| error.to_string())?;
    let seconds = |name: &str| {
        let line = header.lines().find(|line| line.starts_with(&format!("Timeout ({name})")));
        line.and_then(|line| line.split_once(':')?.1.trim().parse().ok()).unwrap_or(0)
    };
    Ok((seconds("watchdog"), seconds("msgwait")))
}

/// The configuration as SBD follows it: with disks, the watchdog's timeout is that of their header.
pub(super) fn in_effect(deadline: Deadline) -> Known<Pairs> {
    let mut configuration = configuration()?;
    if let Some((watchdog, _)) = disks(&configuration).iter().find_map(|disk| header(disk, deadline).ok()) {
        configuration.insert("SBD_WATCHDOG_TIMEOUT".to_owned(), watchdog.to_string());
    }
    Ok(configuration)
}

/// Whether this watchdog is the kernel's `softdog`. `/dev/watchdog` is another name of the first.
pub fn is_software(watchdog: &str) -> bool {
    let device = Path::new(watchdog).canonicalize().unwrap_or_default();
    let name = device.file_name().unwrap_or_default().to_string_lossy();
    let name = if name == "watchdog" { "watchdog0" } else { &name };
    read_text(format!("/sys/class/watchdog/{name}/identity")).is_ok_and(|it| it.trim() == "Software Watchdog")
}
