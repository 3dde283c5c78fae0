//! A stranger copies the commands of the README into three machines that have neither a database nor a cluster.
//!
//! The nodes have no package archive and no BMC: `tests/lab/stand-ins` has a script for each. All else is real,
//! systemd, pcsd and `pcs cluster setup` included.

use std::fs;
use std::thread;
use std::time::Duration;

use super::Verdict;
use crate::cluster::created;
use crate::error::{Doing, Error, Result, unexpected};
use crate::harness::Lab;
use crate::harness::doctor::STRICT_DOCTOR;
use crate::harness::operator::assert_says;
use crate::plan::VIP;
use crate::{package, paths, transcripts};

pub(super) const NODES: &[&str] = &["srv1", "srv2", "srv3"];
const FENCING: &str = include_str!("../../../../docs/fencing.md");
pub(super) const INSTALL: &str = include_str!("../../../../docs/install.md");
const HEADING: &str = "\n## Three nodes in five minutes\n";
/// The version of PostgreSQL that the README is written for.
pub(super) const MAJOR: &str = "17";
const STEP_LIMIT: Duration = Duration::from_secs(400);
/// Runs the commands `$1`, and types `$2` when they ask.
const SHELL: &str = r#"bash -euo pipefail -c "$1" <<<"$2""#;
/// With the characters that mean something in a passfile, in SQL and in XML. The stand-in for the BMC knows the last.
pub(super) const PASSWORDS: &str = r#"export PGBATON_CLUSTER_PASSWORD='cluster: $s3cret' \
    PGBATON_REPLICATION_PASSWORD="database:\\' s3cret" PGBATON_FENCE_PASSWORD='ipmi <&> s3cret'"#;

/// Types all up to the switchover, and gives back the commands for that.
pub(super) fn set_up(lab: &Lab) -> Result<String> {
    install(lab)?;
    create_cluster(lab)
}

/// The same where pgbaton is installed.
pub(super) fn create_cluster(lab: &Lab) -> Result<String> {
    let readme = readme()?.replace(MAJOR, &lab.plan.postgresql.major.to_string());
    let [setup, switchover] = blocks(&readme)?;
    type_in(lab, setup, "")?;
    lab.wait_for_full_strength()?;
    lab.assert_primary("srv1")?;
    let_the_client_in(lab).map(|()| switchover.to_owned())
}

pub(super) fn readme_from_bare_machines(lab: &Lab) -> Verdict {
    let switchover = set_up(lab)?;
    created::assert_is_like(&lab.plan, VIP)?;
    for node in NODES {
        assert_says(&lab.sql(node, "show data_checksums")?, &["on"])?;
    }
    let client = lab.writing_client()?;
    client.wait_for_rows(50)?;

    type_in(lab, &switchover, "")?;
    lab.wait_for_primary_on("srv2")?;
    client.wait_for_rows(50)?;
    lab.wait_for_full_strength()?;
    lab.assert_primary("srv2")?;

    client.stop()?.assert_nothing_lost()?;
    assert_role_may_rewind(lab)?;
    lab.expect("srv3", "pgbaton status --timeout 20 >/tmp/status && ! grep -F ? /tmp/status", &[0])?;
    assert_no_password_shows(lab)?;
    let [change] = super::setup::examples(FENCING, "Changing")?;
    type_in(lab, change, "ipmi <&> s3cret")?;
    assert_no_password_shows(lab)?;
    ask_the_doctor(lab)?;
    lab.assert_no_failures()
}

/// The two commands for Debian. All that the package depends on is there, so the real `apt` needs no archive.
pub(super) fn install(lab: &Lab) -> Result<()> {
    let readme = readme()?;
    let (Some(deb), Some(line)) = (&lab.plan.install, readme.lines().find(|line| line.ends_with("# Debian, Ubuntu")))
    else {
        return unexpected("it needs --install, and the README's line for Debian");
    };
    lab.nodes().iter().try_for_each(|node| {
        package::bring(node, deb)?;
        lab.run(node, &["bash", "-c", &format!("cd /root && {line}")]).map(drop)
    })?;
    lab.flush_disks();
    Ok(())
}

pub(super) fn readme() -> Result<String> {
    let path = paths::repository().join("README.md");
    fs::read_to_string(&path).doing(|| format!("read {}", path.display()))
}

/// The section's two blocks of commands: the setup and the switchover.
pub(super) fn blocks(readme: &str) -> Result<[&str; 2]> {
    let rest = readme.split_once(HEADING).map_or("", |(_, rest)| rest);
    let section = rest.split("\n## ").next().unwrap_or_default();
    let blocks: Vec<_> =
        section.split("```").skip(1).step_by(2).map(|block| block.trim_start_matches("sh\n")).collect();
    let count = blocks.len();
    blocks.try_into().map_err(|_| Error::Unexpected(format!("'{}' has {count} blocks, not 2", HEADING.trim())))
}

/// The README's last two steps, which other pages leave out: the copies, and `create`.
pub(super) fn last_steps() -> Result<[String; 2]> {
    let readme = readme()?;
    let [setup, _] = blocks(&readme)?;
    match setup.split("\n\n").collect::<Vec<_>>()[..] {
        [_, _, copy, create] => Ok([copy.to_owned(), create.to_owned()]),
        _ => unexpected(format!("four steps expected in\n{setup}")),
    }
}

/// The paragraphs of a block, each with the nodes that its first line names: `# On srv2, srv3: ...`.
fn steps(block: &str) -> Result<Vec<(Vec<&str>, &str)>> {
    let step = |commands| match str::strip_prefix(commands, "# On ").and_then(|rest| rest.split_once(':')) {
        Some((nodes, _)) => Ok((nodes.split(", ").collect(), commands)),
        None => unexpected(format!("these commands do not begin with '# On NODE, NODE:'\n{commands}")),
    };
    block.split("\n\n").map(step).collect()
}

/// One step after the other, each on all of its nodes at once.
pub(super) fn type_in(lab: &Lab, block: &str, answer: &str) -> Result<()> {
    for (nodes, commands) in steps(block)? {
        thread::scope(|scope| {
            let start = |node| scope.spawn(move || type_on(lab, node, commands, answer));
            let shells: Vec<_> = nodes.into_iter().map(start).collect();
            shells.into_iter().try_for_each(|shell| shell.join().unwrap_or_else(|_| unexpected("a thread panicked")))
        })?;
    }
    Ok(())
}

fn type_on(lab: &Lab, node: &str, commands: &str, answer: &str) -> Result<()> {
    let output =
        lab.try_run(node, &["bash", "-c", &format!("{PASSWORDS}\n{SHELL}"), "readme", commands, answer], STEP_LIMIT)?;
    transcripts::record(node, commands, &output);
    match output.code {
        0 => Ok(()),
        code => unexpected(format!("exit code {code} on {node} of\n{commands}\n{}{}", output.stdout, output.stderr)),
    }
}

/// What the reader does for an application.
pub(super) fn let_the_client_in(lab: &Lab) -> Result<()> {
    for node in lab.nodes() {
        let rule = format!("echo 'host all client all trust' >>{}", lab.sql(&node, "show hba_file")?);
        lab.run(&node, &["bash", "-c", &rule])?;
        lab.sql(&node, "select pg_reload_conf()")?;
    }
    lab.flush_disks();
    create_the_clients_table(lab)
}

pub(super) fn create_the_clients_table(lab: &Lab) -> Result<()> {
    let table = "create role client login; create schema lab authorization client; set role client; \
                 create table lab.rows (client integer not null, n bigint not null)";
    lab.sql(&lab.primary()?, table).map(drop)
}

/// In a log or in Pacemaker's files. Each node can use the fence devices all the same.
pub(super) fn assert_no_password_shows(lab: &Lab) -> Result<()> {
    let search =
        "grep -rlas s3cret /var/log /var/lib/pacemaker /var/lib/pcsd | grep . || journalctl -q | grep -a s3cret";
    for node in lab.nodes() {
        lab.expect(&node, search, &[1])?;
        for other in lab.nodes().iter().filter(|other| **other != node) {
            lab.expect(&node, &format!("stonith_admin --query fence_{other}"), &[0])?;
        }
    }
    Ok(())
}

/// A switchover needs no rewind, so it shows nothing of the role's login and rights.
fn assert_role_may_rewind(lab: &Lab) -> Result<()> {
    let reads = "select pg_ls_dir('global', true, false), pg_stat_file('PG_VERSION', true), \
                 pg_read_binary_file('PG_VERSION'), pg_read_binary_file('PG_VERSION', 0, 1, true)";
    let source = "host=srv2 user=replicator dbname=postgres";
    lab.run("srv1", &["runuser", "-u", "postgres", "--", "psql", "-Xw", source, "-c", reads]).map(drop)
}

/// The cure for the token needs pcsd, which only this cluster has.
fn ask_the_doctor(lab: &Lab) -> Result<()> {
    // The client's rule was added by hand, which each node reports only at its next monitor.
    lab.wait_for_grade("srv1", &["hba"], "ok")?;
    for node in NODES {
        lab.expect(node, &format!("pgbaton {STRICT_DOCTOR}"), &[0])?;
    }
    if !super::setup::is_virtual(lab)? {
        return Ok(());
    }
    lab.expect("srv1", "pcs cluster config update totem token=2000 consensus=7000", &[0])?;
    lab.cure("srv1", &["note token token=2000 is short for a virtual machine"])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_of_the_readme_names_its_nodes() {
        let readme = readme().unwrap();
        for block in blocks(&readme).unwrap() {
            for (nodes, commands) in steps(block).unwrap() {
                assert!(nodes.iter().all(|node| NODES.contains(node)), "{commands}");
            }
        }
        assert!(steps("# On srv1: this\ntrue\n\nfalse\n").is_err());
    }
}
