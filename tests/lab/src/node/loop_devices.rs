//! The machine's loop devices, as far as the lab's files back them.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::error::Result;
use crate::run;

const LIMIT: Duration = Duration::from_secs(20);

/// Whether one can be had.
pub(crate) fn exist() -> bool {
    losetup(&["--find"], None).is_ok_and(|device| Path::new(&device).exists())
}

/// The devices of this file, or of the files below this directory.
pub(crate) fn backed_by(path: &Path) -> Vec<PathBuf> {
    let Ok(path) = path.canonicalize() else { return Vec::new() };
    let mut devices = Vec::new();
    for entry in fs::read_dir("/sys/block").into_iter().flatten().flatten() {
        let file = fs::read_to_string(entry.path().join("loop/backing_file")).unwrap_or_default();
        if Path::new(file.trim_end()).starts_with(&path) {
            devices.push(Path::new("/dev").join(entry.file_name()));
        }
    }
    devices
}

pub(crate) fn attach(file: &Path) -> Result<PathBuf> {
    losetup(&["--find", "--show"], Some(file)).map(PathBuf::from)
}

pub(crate) fn detach(device: &Path) -> Result<()> {
    losetup(&["--detach"], Some(device)).map(drop)
}

/// Makes the device as large as its file is now.
pub(crate) fn resize(device: &Path) -> Result<()> {
    losetup(&["--set-capacity"], Some(device)).map(drop)
}

fn losetup(options: &[&str], path: Option<&Path>) -> Result<String> {
    run::check(Command::new("losetup").args(options).args(path), LIMIT).map(|said| said.trim().to_owned())
}
