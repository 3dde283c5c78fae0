//! Building two clusters of two nodes by `pcs-examples/two-sites.sh`. Only the first node gets a database: the agent has to
//! fill the others.

use std::fs::{self, File};
use std::io::Read;
use std::thread;

use super::build::{self, Wish};
use super::configured::Configured;
use super::node_shell::check_on;
use super::{created, instances};
use crate::error::{Doing, Result, unexpected};
use crate::net::NODES_OF_A_SITE;
use crate::node::{disk, power_cut};
use crate::plan::{NETWORK_CIDR, Node, Plan, VIP};
use crate::profile::{Layout, Profile};
use crate::{package, paths, switch};

pub(crate) const EXAMPLE: &str = "two-sites";
/// A machine that belongs to neither site.
pub(crate) const ARBITRATOR: &str = "arbitrator";
/// What the manual advises besides the settings of `node prepare`, with a size that fits the lab.
const SETTINGS: &str = "wal_keep_size = '64MB'\n";

/// The names and addresses of one site.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Place {
    pub name: &'static str,
    pub number: usize,
    pub nodes: [&'static str; 2],
    pub address: &'static str,
    pub booth_address: &'static str,
}

pub(crate) const A: Place =
    Place { name: "A", number: 1, nodes: ["a1", "a2"], address: "192.0.2.101", booth_address: "192.0.2.111" };
pub(crate) const B: Place =
    Place { name: "B", number: 2, nodes: ["b1", "b2"], address: "192.0.2.102", booth_address: "192.0.2.112" };

impl Place {
    pub(crate) fn other(self) -> Self {
        if self == A { B } else { A }
    }

    /// The plan of this site's cluster alone.
    pub(crate) fn part_of(self, plan: &Plan) -> Plan {
        only(plan, &self.nodes)
    }
}

fn only(plan: &Plan, names: &[&str]) -> Plan {
    let mut part = plan.clone();
    part.nodes.retain(|node| names.contains(&node.name.as_str()));
    part
}

/// That wish, for two sites.
pub(crate) fn wish(wish: &Wish) -> Wish {
    Wish {
        nodes: A.nodes.into_iter().chain(B.nodes).chain([ARBITRATOR]).map(str::to_owned).collect(),
        example: EXAMPLE.to_owned(),
        profile: Profile { layout: Layout::Debian, sync: wish.profile.sync, ..Profile::default() },
        ..wish.clone()
    }
}

/// Boots all nodes, with corosync and Pacemaker at these sites. No resource is defined yet.
pub(crate) fn boot(asked: &Wish, clusters: &[Place]) -> Result<Plan> {
    build::refuse_ordinary_users()?;
    build::down()?;
    let wish = wish(asked);
    let mut plan = Plan::new(&wish.nodes, EXAMPLE, &wish.agent, wish.postgresql()?)?;
    (plan.install, plan.profile, plan.disks) = (wish.install, wish.profile, wish.disks.or_directories());
    for node in &mut plan.nodes {
        node.id += place_of(node).map_or(0, |place| place.number * NODES_OF_A_SITE);
    }
    build::prepare_run_directory(&plan)?;
    build::prepare_archive(&plan)?;
    prepare_disks(&plan)?;
    build::start_switch()?;
    for node in &plan.nodes {
        let has_services = place_of(node).is_some_and(|place| clusters.contains(&place));
        switch::order(&format!("{} {}", if has_services { "on" } else { "on-without-services" }, node.name))?;
        build::wait_for_address(node)?;
    }
    make_database(&plan)?;
    if let Some(deb) = &plan.install {
        plan.nodes.iter().try_for_each(|node| package::install(&node.name, deb))?;
    }
    clusters.iter().try_for_each(|place| build::wait_until_all_online(&place.part_of(&plan)))?;
    plan.nodes.iter().for_each(|node| power_cut::flush(&node.name));
    Ok(plan)
}

fn place_of(node: &Node) -> Option<Place> {
    [A, B].into_iter().find(|place| place.nodes.contains(&node.name.as_str()))
}

/// Each node knows only the names of its own site.
fn prepare_disks(plan: &Plan) -> Result<()> {
    let mut authkey = [0; 256];
    for place in [A, B] {
        File::open("/dev/urandom")
            .and_then(|mut random| random.read_exact(&mut authkey))
            .doing(|| "draw a key".to_owned())?;
        let site = place.part_of(plan);
        for node in &site.nodes {
            disk::prepare(&site, node, &authkey)?;
            let upper = paths::upper(&node.name);
            disk::write(&upper.join(format!("root/{EXAMPLE}.sh")), build::definition(EXAMPLE)?)?;
            let file = upper.join(disk::NODE_CONF.trim_start_matches('/'));
            let usual = fs::read_to_string(&file).doing(|| format!("read {}", file.display()))?;
            disk::write(&file, format!("{SETTINGS}{}", usual.replace(VIP, place.address)))?;
            disk::write(&upper.join("etc/postgresql/pg_hba.conf"), pg_hba())?;
        }
    }
    disk::prepare(&only(plan, &[ARBITRATOR]), plan.node(ARBITRATOR)?, &authkey)
}

fn pg_hba() -> String {
    format!(
        "{}local all all peer\n\
         host all client {NETWORK_CIDR} trust\n\
         host all postgres 127.0.0.1/32 trust\n",
        created::RULES
    )
}

/// The database on the first node, and its configuration on all.
fn make_database(plan: &Plan) -> Result<()> {
    let [first, _] = A.nodes;
    instances::make(&only(plan, &[first]))?;
    let configuration = plan.configuration().display().to_string();
    let as_owner = |node, script: &str| check_on(node, &["runuser", "-u", "postgres", "--", "bash", "-ec", script]);
    let settings = check_on(first, &["grep", "^[a-z]", &format!("{configuration}/postgresql.conf")])?;
    let script = format!("cat >{configuration}/postgresql.conf <<'END'\n{settings}END\n");
    A.nodes.into_iter().chain(B.nodes).try_for_each(|node| as_owner(node, &script).map(drop))
}

/// Runs the example at both sites, with the lab's usual address as the shared one.
pub(crate) fn define_both(plan: &Plan) -> Result<()> {
    let define = |place: Place| {
        let (site, settings) = (place.part_of(plan), settings(plan, place, &[format!("SHARED_ADDRESS={VIP}")]));
        Configured::by(&site, &build::definition(EXAMPLE)?, &settings)?
            .load_or(place.nodes[0], || build::run_definition(&site, EXAMPLE, &settings))
    };
    thread::scope(|scope| {
        let second = scope.spawn(|| define(B));
        define(A).and(second.join().unwrap_or_else(|_| unexpected("the definition of site B has panicked")))
    })
}

/// Runs the example at one site. These settings win over the usual ones.
pub(crate) fn define(plan: &Plan, place: Place, options: &[String]) -> Result<()> {
    build::run_definition(&place.part_of(plan), EXAMPLE, &settings(plan, place, options))
}

fn settings(plan: &Plan, place: Place, options: &[String]) -> Vec<String> {
    let fixed = ["SKIP_SETUP=1", "FENCE_REACTION=stop", "FENCE_AGENT=fence_lab", "FENCE_OPTIONS=plug=%n"];
    let own = [
        format!("NODES={}", place.nodes.join(" ")),
        format!("SITE_ADDRESS={}", place.address),
        format!("OTHER_SITE={}", place.other().address),
        plan.profile.sync_variable(),
        format!("PGDATA={}", plan.pgdata().display()),
        format!("START_OPTS=-c config_file={}/postgresql.conf", plan.configuration().display()),
    ];
    [&fixed.map(str::to_owned)[..], &own, options].concat()
}
