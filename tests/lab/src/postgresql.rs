//! Which PostgreSQL the nodes run. A version that the root image lacks is conda-forge's build, in a layer over the image.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::error::{Doing, Error, Result};
use crate::lock::Lock;
use crate::node::power_cut;
use crate::{image, paths, run};

/// Where Debian has each major version, below a root.
const VERSIONS: &str = "usr/lib/postgresql";
const LIMIT: Duration = Duration::from_secs(300);
/// In the place of a version: the servers of Debian 12 and Debian 13, side by side.
pub(crate) const TWO_SERVERS: &str = "15+17-servers";
/// The same with PostGIS and PostgreSQL's regression tests.
pub(crate) const TWO_RELEASES: &str = "15+17";

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Postgresql {
    pub major: u32,
    /// A tree with its files, unless the image has them.
    pub layer: Option<PathBuf>,
}

impl Postgresql {
    /// That version (`16` or `16.4`), else the one that LAB_PG names, else the suite's own. Makes what is missing.
    pub(crate) fn ensure(suite: &str, version: Option<&str>) -> Result<Self> {
        image::ensure(suite)?;
        let installed = paths::image(suite).join(VERSIONS);
        let named = version.map(str::to_owned).or_else(|| std::env::var("LAB_PG").ok()).filter(|it| !it.is_empty());
        let Some(version) = named else { return Ok(Self { major: oldest(&installed)?, layer: None }) };
        if version == TWO_RELEASES || version == TWO_SERVERS {
            return Ok(Self { major: 15, layer: Some(two_releases(suite, &version)?) });
        }
        let major = version.split('.').next().and_then(|major| major.parse().ok());
        let major =
            major.ok_or_else(|| Error::Unexpected(format!("LAB_PG={version} is no version like 16 or 16.4")))?;
        let layer = (!installed.join(&version).exists()).then(|| layer(&version, major)).transpose()?;
        Ok(Self { major, layer })
    }

    /// Its programs, as the nodes see them.
    pub(crate) fn bindir(&self) -> PathBuf {
        PathBuf::from(format!("/{VERSIONS}/{}/bin", self.major))
    }

    /// The lower layers of a root with it, the topmost first.
    pub(crate) fn layers(&self, suite: &str) -> Vec<PathBuf> {
        self.layer.iter().cloned().chain([paths::image(suite)]).collect()
    }

    /// Installs it on a node that runs. Like a package manager, tar replaces files and does not write into them.
    pub(crate) fn install_on(&self, node: &str) -> Result<()> {
        let Some(layer) = &self.layer else { return Ok(()) };
        let pipe = r#"set -o pipefail; tar -cC "$0" "$2" | /proc/$PPID/exe exec "$1" -- tar -xC /"#;
        run::check(Command::new("bash").args(["-c", pipe]).arg(layer).args([node, VERSIONS]), LIMIT)?;
        power_cut::flush(node);
        Ok(())
    }
}

fn oldest(installed: &Path) -> Result<u32> {
    let versions = fs::read_dir(installed).doing(|| format!("read {}", installed.display()))?;
    let oldest = versions.flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok()).min();
    oldest.ok_or_else(|| Error::Unexpected(format!("no PostgreSQL in {}", installed.display())))
}

fn layer(version: &str, major: u32) -> Result<PathBuf> {
    let [layer, unfinished] = ["", ".new"].map(|end| paths::lab().join(format!("postgresql-{version}{end}")));
    let _lock = Lock::wait_for("postgresql")?;
    if layer.exists() {
        return Ok(layer);
    }
    let _ = fs::remove_dir_all(&unfinished);
    let (place, mut fetch) = (format!("{VERSIONS}/{major}"), Command::new("micromamba"));
    fetch.args(["create", "--yes", "--quiet", "--always-copy", "--override-channels", "--channel", "conda-forge"]);
    fetch.arg("--prefix").arg(unfinished.join(&place)).args(["--relocate-prefix", &format!("/{place}")]);
    run::check(fetch.arg(format!("postgresql={version}")), LIMIT)
        .map_err(|error| Error::Missing(format!("PostgreSQL {version} needs micromamba and conda-forge: {error}")))?;
    fs::rename(&unfinished, &layer).doing(|| format!("make {}", layer.display()))?;
    Ok(layer)
}

fn two_releases(suite: &str, version: &str) -> Result<PathBuf> {
    let [layer, unfinished] = ["", ".new"].map(|end| paths::lab().join(format!("postgresql-{version}-{suite}{end}")));
    let (other_suite, contents) = match (suite, version) {
        ("bookworm", TWO_RELEASES) => ("trixie", "all"),
        ("bookworm", TWO_SERVERS) => ("trixie", "servers"),
        ("trixie", TWO_SERVERS) => ("bookworm", "servers"),
        _ => {
            return Err(Error::Missing(format!("Debian's PostgreSQL {version} needs the suite bookworm, not {suite}")));
        }
    };
    let _lock = Lock::wait_for("postgresql")?;
    if layer.exists() {
        return Ok(layer);
    }
    let _ = fs::remove_dir_all(&unfinished);
    let mut install = Command::new("unshare");
    install.arg("--mount").arg(paths::repository().join("tests/lab/definitions/two-releases.sh"));
    run::check(
        install.arg(paths::image(suite)).arg(&unfinished).arg(image::sources(other_suite)?).arg(contents),
        6 * LIMIT,
    )?;
    fs::rename(&unfinished, &layer).doing(|| format!("make {}", layer.display()))?;
    Ok(layer)
}
