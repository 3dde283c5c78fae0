//! A volume with new instances, saved for the next lab of the same kind.

use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::error::{Doing, Result};
use crate::lock::Lock;
use crate::plan::Plan;
use crate::{paths, run};

const COPY_LIMIT: Duration = Duration::from_secs(120);

/// The place for the outcome of these scripts with one profile and one build of PostgreSQL.
#[derive(Debug)]
pub(super) struct SavedVolume(PathBuf);

impl SavedVolume {
    pub(super) fn by(plan: &Plan, scripts: &[String]) -> Result<Self> {
        let mut hasher = DefaultHasher::new();
        // Some settings are recorded in pg_control.
        (scripts, format!("{:?}", plan.profile), super::created::settings("", ""), &plan.postgresql.layer)
            .hash(&mut hasher);
        let packages = paths::image(&plan.suite).join("var/lib/dpkg/status");
        fs::read(&packages).doing(|| format!("read {}", packages.display()))?.hash(&mut hasher);
        Ok(Self(paths::lab().join(format!("saved/{:016x}", hasher.finish()))))
    }

    /// Fills the node's volume with what was saved. If there is nothing, runs the scripts and saves their outcome.
    pub(super) fn load_or(&self, node: &str, run: impl FnOnce() -> Result<()>) -> Result<()> {
        let _lock = Lock::wait_for("saved")?;
        if self.0.exists() {
            return copy(&self.0, &paths::volume(node));
        }
        run()?;
        let unfinished = self.0.with_extension("new");
        let _ = fs::remove_dir_all(&unfinished);
        fs::create_dir_all(&unfinished).doing(|| format!("make {}", unfinished.display()))?;
        copy(&paths::volume(node), &unfinished)?;
        fs::rename(&unfinished, &self.0).doing(|| format!("make {}", self.0.display()))
    }
}

/// A whole volume: what a profile has beside the data directory is there as well.
pub(super) fn copy(from: &Path, to: &Path) -> Result<()> {
    let mut copy = Command::new("cp");
    copy.args(["--archive", "--reflink=auto"]).arg(from.join(".")).arg(to);
    run::check(&mut copy, COPY_LIMIT).map(drop)
}
