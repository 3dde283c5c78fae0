//! `pgbaton create`: forms the cluster if there is none, and hands the prepared servers over to it.
//!
//! A server with data is adopted as it runs, and so are its standbys. Any other runs until everything else is in place.
//! No standby may be promoted before it has caught up with it.

use std::net::IpAddr;
use std::time::Duration;

use super::commits::{self, Mode};
use super::fencing::{Circumstances, Fence, NewDevices};
use super::foundation::{Equipment, Foundation, Foundations};
use super::links::Links;
use super::machine::{self, Belonging, plain_name};
use super::manager::Manager;
use super::resources::{self, Addition, Layout, joining_ban};
use super::runner::{Consent, Runner, soon};
use super::server::{Location, SOCKETS, Server};
use super::site::{self, Other, Shared};
use super::stack::{self, Choice, Stack};
use super::units;
use super::{existing, sbd, standbys, takeover};
use crate::cluster::address::ips_of_primary;
use crate::cluster::cib::Cib;
use crate::cluster::own_name;
use crate::operator::error::{Error, Exit, Outcome, refused};
use crate::operator::invocation::Invocation;
use crate::operator::options::duration;
use crate::operator::turn::Reach;
use crate::policy::clients::listening;
use crate::policy::setup::commits::Commits;
use crate::policy::setup::configuration::FOR_SEVERAL_HOSTS;
use crate::policy::setup::sbd::detection;
use crate::sys::Program;
use crate::types::Element;
use crate::types::{Conninfo, NodeName, SyncMode, listed};

const NEXT: &str = "Next: pgbaton hba add to admit them, and on every node: pgbaton doctor";

/// Create a cluster from prepared nodes; run this on the first node, the primary
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  pgbaton create srv1 srv2 srv3 --fence fence_ipmilan ip=%n-ipmi username=admin lanplus=1\n  \
                  pgbaton create srv1 srv2 srv3 --sbd watchdog"
)]
pub struct Arguments {
    /// The nodes that run PostgreSQL, this one included
    #[arg(value_name = "NODE", required = true, num_args = 2.., value_parser = plain_name)]
    nodes: Vec<NodeName>,
    #[command(flatten)]
    fence: Fence,
    #[command(flatten)]
    foundations: Box<Foundations>,
    /// Synchronous replication: off, on or strict [default: on; keeps strict]
    #[arg(long, value_name = "MODE", hide_possible_values = true)]
    sync: Option<Mode>,
    /// Make this cluster one of two sites; IP is the other site's virtual IP
    #[arg(long, value_name = "IP")]
    other_site: Option<IpAddr>,
    /// Accept that unlogged tables lose their rows; sets unlogged=discard
    #[arg(long)]
    empty_unlogged: bool,
    /// Name of a new cluster [default: pgcluster, or pg-NODE with --qdevice]
    #[arg(long, value_name = "NAME", value_parser = plain_name)]
    cluster: Option<NodeName>,
    #[command(flatten)]
    tool: Choice,
    #[command(flatten)]
    links: Links,
    #[command(flatten)]
    location: Location,
    /// How long to wait for the standbys
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = duration)]
    wait: Duration,
    #[command(flatten)]
    consent: Consent,
}

/// The first node, as `node prepare` has left it.
struct First {
    server: Server,
    name: NodeName,
    conninfo: Conninfo,
    layout: Layout,
    /// It has a copy of the other site.
    follows: bool,
}

/// What the checks have found.
struct Plan<'a> {
    arguments: &'a Arguments,
    first: &'a First,
    foundation: &'a Foundation,
    /// Empty without a cluster.
    cib: Cib,
    members: Vec<NodeName>,
    stack: Stack,
    devices: NewDevices,
    database: Addition,
    /// Whether the first node's server goes on running.
    adopts: bool,
    mode: SyncMode,
}

pub(in crate::operator) fn run(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    let resource = invocation.options.named_resource().unwrap_or_else(|| "pgsql".to_owned());
    let (invocation, nodes) = (&invocation.for_resource(&resource), &arguments.nodes);
    check_names(&resource, nodes)?;
    Runner::command(invocation, Reach::Cluster, arguments.consent, "create", |runner| {
        let first = &First::find(arguments, &resource)?;
        if !nodes.contains(&first.name) {
            let here = &first.name;
            return Err(refused(format!(
                "this node was prepared as {here}; name it so, or prepare it again with --name"
            )));
        }
        let members = machine::members();
        let all = [&members[..], &new_among(nodes, &members)].concat();
        let foundation = &arguments.foundations.check(runner, &all, arguments.fence.is_given())?;
        let cib = existing::running_cluster(runner, &arguments.tool, &first.name, foundation)?;
        let (is_paused, mode) = match cib.as_ref().filter(|cib| cib.resources().contains(&resource.as_str())) {
            Some(cib) => {
                go_on(runner, invocation, arguments, (cib, &resource), first)?;
                if !foundation.is_empty() {
                    add_fencing(runner, arguments, cib, &first.name, foundation)?;
                }
                let definition = cib.definition(&resource).unwrap_or_default();
                let mut is_paused = takeover::is_unfinished(&definition);
                // After a reboot there is no server to adopt, and its unit is masked.
                if is_paused && !first.server.runs() {
                    Manager::check_absent(&first.server)?;
                    takeover::end_pause(runner, &resource)?;
                    is_paused = false;
                }
                standbys::await_server(runner, invocation, &first.name, arguments.wait)?;
                (is_paused, commits::written(&definition))
            }
            None => {
                let plan = Plan::check(runner, arguments, &resource, (first, foundation), cib)?;
                let planned = (plan.adopts, plan.mode);
                plan.carry_out(runner, &resource)?;
                planned
            }
        };
        if is_paused {
            Manager::check_absent(&first.server)?;
            takeover::finish(runner, invocation, &first.server, mode, &first.name, &first.streaming(nodes)?)?;
        }
        let awaited: Vec<_> = nodes.iter().filter(|node| first.follows || **node != first.name).cloned().collect();
        standbys::admit(runner, invocation, &format!("{resource}-clone"), (&awaited, first.follows), arguments.wait)?;
        if let Some(other) = first.other_site().filter(|_| first.follows) {
            other.drop_slots(runner, nodes)?;
        }
        let hosts = match first.layout {
            Layout::Address(address) => address.to_string(),
            Layout::NoAddress => format!("host={} {FOR_SEVERAL_HOSTS}", listed(nodes, ",")),
            Layout::Site(ours, theirs) => format!("host={ours},{theirs} {FOR_SEVERAL_HOSTS}"),
        };
        if !first.listens_at_address()? {
            runner.warn(&format!("the servers do not listen at {hosts} yet; run pgbaton restart before clients move"));
        }
        if is_paused && !first.server.is_rewindable()? {
            runner
                .warn("the server lacks wal_log_hints, and could not be rewound after a failover; run pgbaton restart");
        }
        Ok(format!("The cluster runs, and clients connect to {hosts}. {NEXT}"))
    })
}

fn check_names(resource: &str, nodes: &[NodeName]) -> Result<(), Error> {
    if plain_name(resource).is_err() || !resource.starts_with(|c: char| c.is_ascii_alphabetic()) {
        return Err(Exit::Usage.because("the name of a resource begins with a letter, and is as plain as a host name"));
    }
    let times = |node: &NodeName| nodes.iter().filter(|it| it.as_str().eq_ignore_ascii_case(node.as_str())).count();
    match nodes.iter().find(|node| times(node) > 1) {
        Some(node) => Err(Exit::Usage.because(format!("{node} is named twice"))),
        None => Ok(()),
    }
}

impl First {
    fn find(arguments: &Arguments, resource: &str) -> Result<Self, Error> {
        let server = arguments.location.find()?;
        let data = server.paths.data.display().to_string();
        let unprepared =
            || refused(format!("{data} is not prepared; first: pgbaton node prepare --address IP; or give --pgdata"));
        let conninfo = server.settings(&["primary_conninfo"])?.into_values().next().and_then(|it| it.parse().ok());
        let is_sample = machine::belonging()? == Belonging::Sample;
        let conninfo: Conninfo = conninfo.filter(|_| !is_sample).ok_or_else(unprepared)?;
        let defined = Cib::query(soon()).ok().and_then(|cib| Some((cib.definition(resource)?, cib)));
        // Once the resource exists, the agent may have changed `primary_conninfo`.
        let (name, address, follows) = match defined {
            Some((definition, cib)) => {
                let of_followers = || ips_of_primary(&cib, &definition).first().copied();
                let address = definition.parameters().site_address.parse().ok().or_else(of_followers);
                let is_without_ticket =
                    crate::cluster::site::read(&cib, &definition).ticket.is_some_and(|it| !it.is_granted);
                (own_name(None, soon())?, address, is_without_ticket)
            }
            None => {
                let name = conninfo.get("application_name").and_then(|it| it.parse::<NodeName>().ok());
                let (name, host) = name.zip(conninfo.get("host")).ok_or_else(unprepared)?;
                match site::prepared_address(&server).filter(|_| server.is_standby()) {
                    Some(address) => (name, Some(address), true),
                    None if server.is_standby() => {
                        return Err(refused(
                            "this node has a copy; run the command on the one that was prepared first",
                        ));
                    }
                    None if host == name.as_str() => (name, None, false),
                    None => (name, Some(host.parse().map_err(|_| unprepared())?), false),
                }
            }
        };
        let layout = match (address, arguments.other_site) {
            (Some(ours), Some(theirs)) if ours != theirs => Layout::Site(ours, theirs),
            (_, Some(_)) => return Err(refused("each of two sites needs an address of its own; see pgbaton-sites(7)")),
            (_, None) if follows => return Err(refused("this node follows another site; give --other-site")),
            (Some(address), None) => Layout::Address(address),
            (None, None) => Layout::NoAddress,
        };
        Ok(First { server, name, conninfo, layout, follows })
    }

    /// The nodes whose standbys were adopted.
    fn streaming(&self, nodes: &[NodeName]) -> Result<Vec<NodeName>, Error> {
        if !self.server.runs() {
            return Ok(Vec::new());
        }
        takeover::streaming(&self.server, self.conninfo.get("user").unwrap_or_default(), nodes)
    }

    /// An adopted server has the `listen_addresses` with which it was started.
    fn listens_at_address(&self) -> Result<bool, Error> {
        let Some(address) = self.layout.address().filter(|_| self.server.runs()) else { return Ok(true) };
        Ok(listening::lack(&self.server.query("SHOW listen_addresses")?, &[address], false).is_none())
    }

    fn other_site(&self) -> Option<Other<'_>> {
        match self.layout {
            Layout::Site(_, theirs) => Some(Other::new(&self.server, theirs, &self.conninfo)),
            Layout::Address(_) | Layout::NoAddress => None,
        }
    }
}

fn new_among(nodes: &[NodeName], members: &[NodeName]) -> Vec<NodeName> {
    nodes.iter().filter(|node| !members.contains(node)).cloned().collect()
}

fn circumstances(foundation: &Foundation) -> Circumstances<'_> {
    let (means, sbd) = (foundation.means, foundation.equipment().sbd);
    Circumstances { races: means.races(), sbd, has_levels: true, detection: detection(means.token, means.nodes) }
}

/// For a cluster that has its database already, and may have run without any fencing.
fn add_fencing(
    runner: &Runner,
    arguments: &Arguments,
    cib: &Cib,
    here: &NodeName,
    foundation: &Foundation,
) -> Result<(), Error> {
    let members = existing::check(cib, here)?;
    let devices = arguments.fence.check(runner, cib, &members, circumstances(foundation))?;
    existing::complete(runner, &arguments.tool.check(runner, here, &[])?, cib, &members, foundation)?;
    devices.create(runner)?;
    resources::set_property(runner, cib, "stonith-enabled", "true")
}

/// A second run finishes the first, or gives the cluster another site.
fn go_on(
    runner: &Runner,
    invocation: &Invocation,
    arguments: &Arguments,
    (cib, resource): (&Cib, &str),
    first: &First,
) -> Result<(), Error> {
    let definition = cib.definition(resource).unwrap_or_default();
    let value = |name: &str| definition.values.get(name).map(String::as_str).filter(|it| !it.is_empty());
    let members = stack::configured()?;
    if definition.parameters().data_directory() != first.server.paths.data {
        return Err(refused(format!(
            "{resource} exists with another data directory; give the new resource a name with -r"
        )));
    }
    if let Some(node) = arguments.nodes.iter().find(|node| !members.contains(node)) {
        return Err(refused(format!("{resource} exists without {node}; use pgbaton node add")));
    }
    if arguments.sync.is_some_and(|asked| Some(commits::word(asked.into())) != value("sync")) {
        let present = value("sync").map_or("without sync".to_owned(), |sync| format!("with sync={sync}"));
        return Err(refused(format!(
            "{resource} exists {present}; leave out --sync, or see pgbaton-sync(7) to change it"
        )));
    }
    match (first.layout, value("other_site")) {
        (Layout::Site(ours, theirs), None) => {
            site::convert(runner, invocation, ours, &Other::new(&first.server, theirs, &first.conninfo))
        }
        (Layout::Site(_, theirs), Some(set)) if set != theirs.to_string() => {
            Err(refused(format!("{resource} exists with other_site={set}; see pgbaton-sites(7)")))
        }
        _ => Ok(()),
    }
}

fn parameters(
    first: &First,
    arguments: &Arguments,
    commits: Commits,
    has_standbys: bool,
    Shared { mut settings, hba }: Shared,
) -> Result<Vec<(&'static str, String)>, Error> {
    let First { server, layout, .. } = first;
    // Adopted standbys name the primary, since the address does not exist yet.
    let needs_name = has_standbys || !first.listens_at_address()?;
    let follow = if needs_name && matches!(layout, Layout::Address(_)) { "promoted" } else { "" };
    if commits.mode != SyncMode::Off && (needs_name || !matches!(layout, Layout::Address(_))) {
        settings.set(commits::NO_RESTART_AFTER_CRASH).map_err(refused)?;
    }
    let (host, port) = server.socket();
    let others = [
        ("pghost", host, SOCKETS),
        ("pgport", port.to_string(), "5432"),
        // Always written: what an unset one means depends on the server, and on the release.
        ("sync", commits::word(commits.mode).to_owned(), ""),
        ("sync_standbys", commits.standbys.to_string(), "1"),
        ("unlogged", if arguments.empty_unlogged { "discard" } else { "keep" }.to_owned(), "keep"),
        ("follow", follow.to_owned(), ""),
        ("settings", settings.stored(""), ""),
        ("hba", hba, ""),
    ];
    let others =
        others.into_iter().filter(|(_, value, default)| value != default).map(|(name, value, _)| (name, value));
    Ok(server.paths.parameters().into_iter().chain(others).chain(layout.parameters()).collect())
}

/// Asks the agent, while a mistake costs no outage.
fn validate(here: &NodeName, parameters: &[(&str, String)]) -> Result<(), Error> {
    let agent = Program::itself().map_err(refused)?.args(["ocf", "validate-all"]);
    let agent = agent.variable("OCF_ROOT", "/usr/lib/ocf").variable("OCF_RESKEY_CRM_meta_on_node", here.as_str());
    let agent =
        parameters.iter().fold(agent, |agent, (name, value)| agent.variable(format!("OCF_RESKEY_{name}"), value));
    agent.run(soon()).map(drop).map_err(|error| refused(format!("the agent does not accept the server: {error}")))
}

/// What has survived every restart so far, and would not survive a move of the primary.
fn check_database(First { server, follows, .. }: &First, arguments: &Arguments) -> Result<(), Error> {
    const DATABASES: &str = "SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2";
    const UNLOGGED: &str = "SELECT oid::regclass FROM pg_class WHERE relpersistence = 'u' AND relkind IN ('r', 'S') \
        ORDER BY relkind DESC, relname LIMIT 1";
    for database in server.query(DATABASES)?.lines().filter(|_| !arguments.empty_unlogged && !follows) {
        let table = server.query_in(database, UNLOGGED)?;
        if !table.is_empty() {
            return Err(refused(format!(
                "no other node gets unlogged tables and sequences, such as {table} in {database}; use ALTER ... \
                 SET LOGGED, or give --empty-unlogged"
            )));
        }
    }
    Ok(())
}

impl<'a> Plan<'a> {
    fn check(
        runner: &Runner,
        arguments: &'a Arguments,
        resource: &str,
        (first, foundation): (&'a First, &'a Foundation),
        cib: Option<Cib>,
    ) -> Result<Self, Error> {
        let (nodes, First { server, name: here, layout, follows, .. }) = (&arguments.nodes, first);
        server.check_unmanaged()?;
        Manager::check_absent(server)?;
        server.check_fit()?;
        units::check(server)?;
        nodes.iter().try_for_each(machine::check_name)?;
        let members = cib.as_ref().map(|cib| existing::check(cib, here)).transpose()?.unwrap_or_default();
        let cib = cib.unwrap_or_else(|| Cib { root: Element::new("cib", &[]) });
        let new = new_among(nodes, &members);
        let all = [&members[..], &new].concat();
        let devices = arguments.fence.check(runner, &cib, &all, circumstances(foundation))?;
        layout.address().map_or(Ok(()), |address| machine::check_address(address, server.socket().1))?;
        let mut shared = Shared::default();
        match first.other_site() {
            Some(other) if *follows => shared = other.check_is_followed()?,
            Some(other) => other.check_takes_no_writes()?,
            None => {}
        }
        if !server.runs() {
            server.start(runner)?;
        }
        let has_standbys = !first.streaming(nodes)?.is_empty();
        // A site's primary needs the ticket, and its leader another upstream.
        let adopts =
            server.runs() && (has_standbys || server.paths.has_user_data()) && !matches!(layout, Layout::Site(..));
        let commits = commits::check(runner, server, arguments.sync, nodes, &all)?;
        let parameters = parameters(first, arguments, commits, has_standbys, shared)?;
        let others = || nodes.iter().filter(|node| *node != here);
        if server.runs() {
            others().try_for_each(|node| standbys::check_copy(server, here, &first.conninfo, node))?;
            check_database(first, arguments)?;
        }
        validate(here, &parameters)?;
        let stack = arguments.tool.check(runner, here, &new)?.with_links(&arguments.links, &new)?;
        stack.check_equipment(&new, foundation.equipment())?;
        // Remote nodes are only in the status.
        let known = cib.root.at("status/node_state").into_iter().filter_map(|it| it.get("uname").parse().ok());
        let outsiders: Vec<_> = known.filter(|node| !nodes.contains(node)).collect();
        let mut database = resources::database(resource, &parameters, *layout, &outsiders);
        database.constraints.extend(others().map(|node| joining_ban(&format!("{resource}-clone"), node)));
        database.check_ids(&cib)?;
        if adopts {
            takeover::confirm_copies(runner, server, commits, first.streaming(nodes)?.len())?;
            database.resources[0] = takeover::paused(&database.resources[0], resource);
        } else if server.paths.has_user_data() && !follows {
            runner.confirm("Stop the server, for Pacemaker to start it? Its clients lose their connections.")?;
        }
        Ok(Plan { arguments, first, foundation, cib, members, stack, devices, database, adopts, mode: commits.mode })
    }

    fn carry_out(mut self, runner: &Runner, resource: &str) -> Result<(), Error> {
        let (Arguments { nodes, cluster, .. }, server) = (self.arguments, &self.first.server);
        if self.members.is_empty() {
            // A quorum device tells clusters apart by their names, those of two sites too.
            let default = match self.foundation.quorum_device {
                Some(_) => format!("pg-{}", self.first.name),
                None => "pgcluster".to_owned(),
            };
            let name = cluster.as_ref().map_or(default.as_str(), NodeName::as_str);
            self.stack.form(runner, name, self.foundation.means.token, nodes)?;
            self.stack.equip(runner, nodes, self.foundation)?;
            self.stack.start(runner, nodes, self.foundation.equipment())?;
            self.members.clone_from(nodes);
        }
        existing::complete(runner, &self.stack, &self.cib, &self.members, self.foundation)?;
        self.devices.create(runner)?;
        let sbd = sbd::Devices::in_use(&self.cib);
        for node in new_among(nodes, &self.members) {
            self.stack.join(runner, &node, Equipment { sbd: sbd.as_ref(), ..self.foundation.equipment() })?;
        }
        for (name, value) in resources::PROPERTIES {
            resources::set_property(runner, &self.cib, name, value)?;
        }
        resources::speed_up(runner, &self.cib)?;
        if self.foundation.sbd.is_none() && sbd.is_none() {
            resources::reset_when_fenced(runner, &self.cib)?;
        }
        if self.adopts {
            units::release(server, runner)?;
            return self.add_database(runner, resource);
        }
        runner.run("shorten the shutdown by a checkpoint", server.psql().args(["-c", "CHECKPOINT"]))?;
        runner.may_go_on("stop the server")?;
        runner.in_one_piece(|| {
            let handed = self.hand_over(runner, resource);
            if handed.is_err()
                && !server.runs()
                && Cib::query(soon()).is_ok_and(|cib| cib.definition(resource).is_none())
            {
                server.start(runner)?;
            }
            handed
        })
    }

    fn hand_over(&self, runner: &Runner, resource: &str) -> Result<(), Error> {
        let First { server, conninfo, layout, follows, .. } = self.first;
        if matches!(layout, Layout::Site(..)) && !follows {
            site::grant_ticket(runner, resource)?;
        }
        units::retire(server, runner)?;
        if let Some(address) = layout.address().filter(|_| *follows) {
            site::stop_following(runner, server, conninfo, address)?;
        }
        self.add_database(runner, resource)
    }

    fn add_database(&self, runner: &Runner, resource: &str) -> Result<(), Error> {
        runner.run(&format!("create {resource} and what belongs to it"), resources::add().input(&self.database.xml()))
    }
}
