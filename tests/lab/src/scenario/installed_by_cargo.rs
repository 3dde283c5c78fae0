//! The manual's other way to install: only the executable, without the files of a package.

use std::process::Command;
use std::time::Duration;

use super::Verdict;
use super::readme_from_bare_machines::{INSTALL, create_cluster, type_in};
use crate::error::{Result, unexpected};
use crate::harness::Lab;
use crate::harness::doctor::DOCTOR;
use crate::{package, paths, run};

const BUILD: Duration = Duration::from_mins(30);

/// The cluster switches over, and survives the loss of its primary.
pub(super) fn installed_by_cargo(lab: &Lab) -> Verdict {
    install(lab)?;
    let switchover = create_cluster(lab)?;
    let client = lab.writing_client()?;
    client.wait_for_rows(50)?;
    type_in(lab, &switchover, "")?;
    lab.wait_for_primary_on("srv2")?;
    lab.wait_for_full_strength()?;
    lab.wait_until_all_is_well("srv1")?;
    lab.expect("srv1", &format!("pgbaton {DOCTOR}"), &[0])?;

    lab.power_off("srv2")?;
    lab.wait_for_another_primary("srv2")?;
    client.wait_for_rows(50)?;
    lab.wait_for_full_strength()?;
    client.stop()?.assert_nothing_lost()
}

/// The nodes have no compiler, so this machine builds the last commit, and they get what it has installed.
fn install(lab: &Lab) -> Result<()> {
    let Some(line) = INSTALL.lines().map(str::trim).find(|line| line.starts_with("cargo install ")) else {
        return unexpected("docs/install.md has no line with 'cargo install'");
    };
    let root = paths::lab().join("cargo-install");
    let line = line.replace("URL", r#""file://$0""#).replace("/usr/local", r#""$1""#);
    let mut cargo = Command::new("bash");
    cargo.args(["-c", &line]).arg(paths::repository()).arg(&root).env("CARGO_TARGET_DIR", root.join("target"));
    run::check(cargo.env_remove("MAKEFLAGS"), BUILD)?;
    for node in lab.nodes() {
        package::bring(&node, &root.join("bin/pgbaton"))?;
        lab.run(&node, &["install", "/root/pgbaton", "/usr/local/bin"])?;
    }
    lab.flush_disks();
    Ok(())
}
