//! From nothing to a running cluster, and back to nothing.

use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::chown;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use nix::mount::{MntFlags, umount2};

use super::configured::Configured;
use super::created::{self, CREATED};
use super::database::Database;
use super::node_shell::{check_on, run_on};
use super::{claim, instances, state::State};
use crate::error::{Doing, Error, Result, unexpected};
use crate::node::power_cut::{self, Disks};
use crate::node::{clock, disk, mounts, sbd};
use crate::plan::{BARE, Plan, VIP};
use crate::postgresql::Postgresql;
use crate::profile::{Profile, Shared};
use crate::wait::{self, Seen};
use crate::{cgroup, package, paths, plan, run, switch};

const SWITCH_LIMIT: Duration = Duration::from_secs(10);
const ONLINE_LIMIT: Duration = Duration::from_secs(90);
const EXAMPLE_LIMIT: Duration = Duration::from_secs(240);
const REMOVE_LIMIT: Duration = Duration::from_secs(60);
/// corosync's authkey may have up to 4096 bytes; this is what corosync-keygen makes.
const AUTHKEY_BYTES: usize = 256;
/// What most labs are built by.
pub(crate) const USUAL_EXAMPLE: &str = CREATED;
/// The script of `pcs-examples` for such a cluster.
pub(crate) const PCS_EXAMPLE: &str = "three-nodes-vip";
/// Pacemaker's promotable agent that only notes its role.
pub(crate) const STATEFUL: &str = "ocf:pacemaker:Stateful";
/// The definitions that are run often, and change nothing but the CIB.
const CACHED: [&str; 3] = [PCS_EXAMPLE, "paf", "shell-agent"];
/// The definition of the second database cluster.
const NEIGHBOUR: &str = "neighbour";
const SHARED: &str = "shared";
/// The definition that replaces the fence devices.
const SBD: &str = "sbd";

/// What is asked of a new lab.
#[derive(Debug, Clone)]
pub(crate) struct Wish {
    pub nodes: Vec<String>,
    pub example: String,
    pub agent: String,
    pub install: Option<std::path::PathBuf>,
    /// Whether the instances are made with data checksums.
    pub checksums: bool,
    /// Whether each node has a clock of its own that can be set.
    pub clocks: bool,
    /// Whether PID 1 of the cluster's nodes is systemd.
    pub systemd: bool,
    /// Whether SBD fences, with watchdogs alone.
    pub sbd: bool,
    pub disks: Disks,
    pub profile: Profile,
    /// The version of PostgreSQL, if it has to be a certain one.
    pub version: Option<&'static str>,
}

impl Wish {
    pub(crate) fn postgresql(&self) -> Result<Postgresql> {
        Postgresql::ensure(&plan::suite()?, self.version)
    }

    /// SBD's unit ties it to Corosync.
    pub(crate) fn needs_systemd(&self) -> bool {
        self.systemd || self.sbd
    }
}

/// Nothing runs from the directories that anybody may write to.
const HARDEN: &str = "chmod 700 /root; for d in /tmp /var/tmp /dev/shm; do
    mountpoint -q $d || mount --bind $d $d; mount -o remount,bind,noexec,nosuid,nodev $d; done";

/// Builds a lab from nothing, up to the moment when the example has been run. What was there before is removed.
pub(crate) fn up(wish: &Wish) -> Result<Plan> {
    let plan = prepare(wish)?;
    boot_all(&plan)?;
    instances::make(&plan)?;
    if let Some(deb) = &plan.install {
        plan.cluster_nodes().try_for_each(|node| package::install(&node.name, deb))?;
    }
    wait_until_all_online(&plan)?;
    if let Some(node) = plan.profile.excluded(&wish.nodes) {
        claim::exclude(node)?;
    }
    run_example(&plan)?;
    if plan.profile.has_neighbour() {
        add_neighbour(&plan)?;
    }
    if plan.profile.shared == Shared::Yes {
        plan.cluster_nodes().try_for_each(|node| check_on(&node.name, &["sh", "-ec", HARDEN]).map(drop))?;
        run_definition(&plan, SHARED, &[])?;
    }
    if plan.sbd {
        run_definition(&plan, SBD, &[])?;
    }
    plan.nodes.iter().for_each(|node| power_cut::flush(&node.name));
    Ok(plan)
}

/// Boots nodes that have their instances, stopped, and run neither Corosync nor Pacemaker.
pub(crate) fn up_without_services(wish: &Wish) -> Result<Plan> {
    let plan = prepare(wish)?;
    for node in &plan.nodes {
        switch::order(&format!("on-without-services {}", node.name))?;
        wait_for_address(node)?;
    }
    instances::make(&plan).map(|()| plan)
}

/// Replaces the lab that is up by nodes without power.
fn prepare(wish: &Wish) -> Result<Plan> {
    refuse_ordinary_users()?;
    down()?;
    let mut plan = Plan::new(&wish.nodes, &wish.example, &wish.agent, wish.postgresql()?)?;
    plan.install = wish.install.clone();
    plan.checksums = wish.checksums;
    plan.clocks = wish.clocks;
    plan.systemd = wish.needs_systemd();
    plan.sbd = wish.sbd;
    plan.disks = wish.disks.or_directories();
    plan.profile = wish.profile;
    prepare_disks(&plan)?;
    start_switch()?;
    Ok(plan)
}

/// Boots nodes that have systemd and Debian's packages, but no agent, no database, no cluster and no service that runs.
pub(crate) fn up_bare(wish: &Wish) -> Result<()> {
    refuse_ordinary_users()?;
    down()?;
    let mut plan = Plan::new(&wish.nodes, BARE, &wish.agent, wish.postgresql()?)?;
    plan.install = wish.install.clone();
    plan.systemd = true;
    plan.disks = wish.disks.or_directories();
    prepare_run_directory(&plan)?;
    prepare_archive(&plan)?;
    plan.nodes.iter().try_for_each(|node| disk::prepare_bare(&plan, node))?;
    start_switch()?;
    boot_all(&plan)?;
    plan.nodes.iter().for_each(|node| power_cut::flush(&node.name));
    Ok(())
}

/// Waits until systemd has finished the boot.
pub(crate) fn wait_for_systemd(node: &str) -> Result<()> {
    wait::until("the end of the boot", ONLINE_LIMIT, || {
        let state = run_on(node, &["systemctl", "is-system-running", "--wait"], ONLINE_LIMIT)?.stdout;
        Ok(if matches!(state.trim(), "running" | "degraded") { Seen::Yes(()) } else { Seen::NotYet(state) })
    })
}

/// Waits until a node that was switched on has booted.
pub(crate) fn wait_for_address(node: &plan::Node) -> Result<()> {
    wait::until_true("the node's address", SWITCH_LIMIT, || {
        Ok(check_on(&node.name, &["ip", "address"])?.contains(&node.address))
    })
}

/// Removes every trace of a lab except the root image.
pub(crate) fn down() -> Result<()> {
    cgroup::sweep()?;
    sbd::detach_shared_disks()?;
    power_cut::unmount_volumes();
    let run_dir = &paths::run();
    // Detached: a shell that stands in the directory must not keep the lab up. Not mounted is as good.
    let _ = umount2(run_dir, MntFlags::MNT_DETACH);
    remove_tree(run_dir)?;
    remove_tree(&paths::volumes())
}

fn remove_tree(path: &Path) -> Result<()> {
    if !path.exists() {
        return Ok(());
    }
    let mut remove = Command::new("rm");
    remove.args(["--recursive", "--force", "--one-file-system"]).arg(path);
    run::check(&mut remove, REMOVE_LIMIT).map(drop)
}

pub(crate) fn refuse_ordinary_users() -> Result<()> {
    match nix::unistd::geteuid().is_root() {
        true => Ok(()),
        false => Err(Error::Missing("the lab makes namespaces and mounts: run it as root".to_owned())),
    }
}

pub(super) fn prepare_run_directory(plan: &Plan) -> Result<()> {
    let run_dir = &paths::run();
    mounts::make_dir(run_dir)?;
    mounts::tmpfs(run_dir, "mode=755,size=4g")?;
    if plan.has_watchdogs() {
        sbd::prepare_lab(plan)?;
    }
    plan.save()
}

fn prepare_disks(plan: &Plan) -> Result<()> {
    let example = if plan.example == CREATED { None } else { Some(example(plan)?) };
    prepare_run_directory(plan)?;
    let mut authkey = vec![0; AUTHKEY_BYTES];
    File::open("/dev/urandom")
        .and_then(|mut random| random.read_exact(&mut authkey))
        .doing(|| "draw a key".to_owned())?;
    prepare_archive(plan)?;
    let clock = plan.clocks.then(clock::build).transpose()?;
    for node in &plan.nodes {
        disk::prepare(plan, node, &authkey)?;
        if let Some(library) = &clock {
            clock::install(&node.name, library)?;
        }
        let home = paths::upper(&node.name).join("root");
        if let Some(example) = &example {
            disk::write(&home.join(format!("{}.sh", plan.example)), example)?;
        }
        for name in [NEIGHBOUR, SBD, SHARED] {
            disk::write(&home.join(format!("{name}.sh")), definition(name)?)?;
        }
    }
    Ok(())
}

/// The example with the profile's parameters of the agent, as its administrator would have added them.
fn example(plan: &Plan) -> Result<String> {
    let example = definition(&plan.example)?;
    if plan.agent == STATEFUL {
        return Ok(example.replace(r#"bindir="$BINDIR" pgdata="$PGDATA""#, "").replace(r#" sync="$SYNC""#, ""));
    }
    // The examples have a variable for `sync`.
    let others = parameters_of_profile(plan).into_iter().filter(|(name, _)| name != "sync");
    let parameters: Vec<_> = others.map(|(name, value)| format!("{name}=\"{value}\"")).collect();
    if parameters.is_empty() {
        return Ok(example);
    }
    let place = ["pgdata=\"$PGDATA\"", "pgdata=$PGDATA"].into_iter().find(|place| example.contains(place));
    match place {
        Some(place) => Ok(example.replace(place, &format!("{place} {}", parameters.join(" ")))),
        None => unexpected(format!("the example {} has no place for '{}'", plan.example, parameters.join(" "))),
    }
}

fn parameters_of_profile(plan: &Plan) -> Vec<(String, String)> {
    let (data, configuration) = (plan.pgdata().display().to_string(), plan.configuration().display().to_string());
    let words = plan.profile.parameters(&data, &configuration);
    words.iter().filter_map(|it| it.split_once('=')).map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// All parameters of the agent.
fn parameters(plan: &Plan) -> Vec<(String, String)> {
    if plan.agent == STATEFUL {
        return Vec::new();
    }
    let paths = [("bindir", plan.bindir()), ("pgdata", plan.pgdata_of_agent())];
    let paths = paths.map(|(name, path)| (name.to_owned(), path.display().to_string()));
    [paths.to_vec(), parameters_of_profile(plan)].concat()
}

/// It belongs to the servers' owner, whose number is the image's.
pub(super) fn prepare_archive(plan: &Plan) -> Result<()> {
    let (image, archive) = (paths::image(&plan.suite), paths::archive());
    mounts::make_dir(&archive)?;
    let owner = (disk::user_id(&image, "postgres")?, disk::group_id(&image, "postgres")?);
    chown(&archive, Some(owner.0), Some(owner.1)).doing(|| format!("give {} its owner", archive.display()))
}

pub(super) fn start_switch() -> Result<()> {
    let log = paths::power_log();
    let log = File::options().create(true).append(true).open(&log).doing(|| format!("open {}", log.display()))?;
    let log_too = log.try_clone().doing(|| "open the power switch's log".to_owned())?;
    Command::new(paths::SELF)
        .arg("power-switch")
        .stdin(Stdio::null())
        .stdout(log)
        .stderr(log_too)
        .process_group(0)
        .current_dir("/")
        .spawn()
        .doing(|| "start the power switch".to_owned())?;
    wait::until("power switch", SWITCH_LIMIT, || switch::order("list").map(Seen::Yes)).map(drop)
}

fn boot_all(plan: &Plan) -> Result<()> {
    plan.nodes.iter().try_for_each(|node| switch::order(&format!("on {}", node.name)).map(drop))?;
    plan.nodes.iter().try_for_each(wait_for_address)?;
    plan.nodes.iter().filter(|node| plan.runs_systemd(node)).try_for_each(|node| wait_for_systemd(&node.name))
}

pub(crate) fn wait_until_all_online(plan: &Plan) -> Result<()> {
    let expected = plan.cluster_nodes().count();
    let Some(first) = plan.cluster_nodes().next() else {
        return Ok(());
    };
    wait::until_settled("all nodes online", ONLINE_LIMIT, || {
        let state = State::seen_by(&first.name)?;
        Ok(match state.online.len() == expected && state.quorum {
            true => Seen::Yes(()),
            false => Seen::NotYet(format!("online {:?}, quorum {}", state.online, state.quorum)),
        })
    })
}

/// The text of an example, or of a definition of the lab's own.
pub(super) fn definition(name: &str) -> Result<String> {
    let examples = ["pcs-examples", "tests/lab/definitions"].map(|dir| paths::repository().join(dir));
    let paths = examples.iter().map(|dir| dir.join(format!("{name}.sh")));
    match paths.into_iter().find(|path| path.is_file()) {
        Some(path) => fs::read_to_string(&path).doing(|| format!("read {}", path.display())),
        None => unexpected(format!("no example '{name}' in {}", examples[0].display())),
    }
}

/// Runs the example on the first node, as its administrator would.
fn run_example(plan: &Plan) -> Result<()> {
    let names: Vec<_> = plan.cluster_nodes().map(|node| node.name.as_str()).collect();
    let settings = [
        "SKIP_SETUP=1".to_owned(),
        // A node that panics would take the machine with it.
        "FENCE_REACTION=stop".to_owned(),
        format!("NODES={}", names.join(" ")),
        format!("VIP={VIP}"),
        format!("PGDATA={}", plan.pgdata_of_agent().display()),
        plan.profile.sync_variable(),
        "FENCE_AGENT=fence_lab".to_owned(),
        "FENCE_OPTIONS=plug=%n".to_owned(),
    ];
    let run = || run_definition(plan, &plan.example, &settings);
    match names.first() {
        Some(first) if plan.example == CREATED => {
            created::define(plan, first, &parameters(plan))?;
            verify(first)
        }
        Some(first) if CACHED.contains(&plan.example.as_str()) => {
            Configured::by(plan, &example(plan)?, &settings)?.load_or(first, run)?;
            verify(first)
        }
        _ => run(),
    }
}

/// The second database cluster, beside the first.
fn add_neighbour(plan: &Plan) -> Result<()> {
    let settings = [
        format!("PGDATA={}", plan.data_of(Database::Neighbour).display()),
        format!("PGPORT={}", Database::Neighbour.port()),
        format!("PARAMETERS={}", plan.profile.neighbours_parameters().join(" ")),
    ];
    run_definition(plan, NEIGHBOUR, &settings)
}

pub(super) fn run_definition(plan: &Plan, name: &str, settings: &[String]) -> Result<()> {
    let Some(first) = plan.cluster_nodes().next() else {
        return unexpected("the plan has no nodes");
    };
    let (agent, bindir) = (format!("AGENT={}", plan.agent), format!("BINDIR={}", plan.bindir().display()));
    let mut command = vec!["env", &agent, &bindir];
    command.extend(settings.iter().map(String::as_str));
    let script = format!("/root/{name}.sh");
    command.extend(["bash", &script]);
    let output = run_on(&first.name, &command, EXAMPLE_LIMIT)?;
    match output.code {
        0 => verify(&first.name),
        code => Err(Error::Program {
            command: format!("example {name}"),
            code: code.to_string(),
            said: format!("{}\n{}", output.stdout, output.stderr),
        }),
    }
}

/// The examples use names that all versions know, of which Pacemaker 3.0.3 warns.
fn verify(node: &str) -> Result<()> {
    let output = run_on(node, &["crm_verify", "--live-check", "--verbose"], EXAMPLE_LIMIT)?;
    let said = output.stdout + &output.stderr;
    let is_of_a_name = |line: &str| line.contains("for legacy name") || line == "Configuration may need attention";
    match output.code == 0 || (said.contains("legacy") && said.lines().all(is_of_a_name)) {
        true => Ok(()),
        false => unexpected(format!("crm_verify ended with {}: {said}", output.code)),
    }
}
