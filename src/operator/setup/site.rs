//! What `create` does beyond a single cluster for one of two sites.
//!
//! The first node of the second site streams from the first site until `create`, and the others copy it. So the data
//! crosses the link once, and the node with the most WAL has all that the others lack.

use std::net::{IpAddr, TcpStream};
use std::path::Path;
use std::time::Duration;

use super::commits::{self, NO_RESTART_AFTER_CRASH};
use super::copy_command::CopyCommand;
use super::resources::{self, Addition, Layout, site_constraints, ticket_name};
use super::runner::{Call, Runner, soon};
use super::server::{NODE_FILE, Server};
use super::source::{Login, Source, dropping};
use super::standbys::named;
use crate::cluster::parameter::Change;
use crate::cluster::site;
use crate::instance::files::shared_hba::HbaFiles;
use crate::instance::files::{control, settings, shared_settings};
use crate::operator::change;
use crate::operator::context::Context;
use crate::operator::error::{Error, refused};
use crate::operator::invocation::Invocation;
use crate::policy::setup::configuration::{joining_slot, setting_line, without_lines};
use crate::policy::setup::membership::permit_change;
use crate::types::Element;
use crate::types::{Conninfo, NodeName, SharedSettings, SyncMode};

/// It marks the first node of a second site, whose `primary_conninfo` names the other site until `create`.
const SITE_ADDRESS: &str = "pgbaton.site_address";

pub(super) fn prepared_address(server: &Server) -> Option<IpAddr> {
    settings::read_one(&server.instance, SITE_ADDRESS, soon())?.parse().ok()
}

/// What the first node of a second site has in its own file besides.
pub(super) fn leading_lines(address: IpAddr, slot: &str) -> String {
    setting_line("primary_slot_name", slot) + &setting_line(SITE_ADDRESS, &address.to_string())
}

/// Starts that node.
pub(super) fn start_leading(runner: &Runner, server: &Server) -> Result<(), Error> {
    if server.settings(&["archive_mode"])?.values().any(|mode| mode != "off") {
        runner.warn("this site has the other's archive_command; give it its own archive, see pgbaton-sites(7)");
    }
    server.start(runner)
}

/// What the agents of the first site have written into the copy. Without these parameters, those of the second would
/// put the former `pg_hba.conf` back, and remove settings such as a `max_connections` that a standby needs.
#[derive(Default)]
pub(super) struct Shared {
    pub(super) settings: SharedSettings,
    pub(super) hba: String,
}

/// The other site, reached as this node's standby would.
pub(super) struct Other<'a> {
    server: &'a Server,
    address: IpAddr,
    host: String,
    conninfo: &'a Conninfo,
}

impl<'a> Other<'a> {
    pub(super) fn new(server: &'a Server, address: IpAddr, conninfo: &'a Conninfo) -> Self {
        Other { server, address, host: address.to_string(), conninfo }
    }

    fn reach(&self) -> Result<Source<'_>, Error> {
        let (role, password) = (self.conninfo.get("user").unwrap_or("postgres"), self.conninfo.get("password"));
        Source::as_standby(
            self.server,
            Login { host: &self.host, port: self.server.socket().1, role, password },
            self.conninfo,
        )
    }

    /// For the site that gets the ticket. The other need not exist yet.
    pub(super) fn check_takes_no_writes(&self) -> Result<(), Error> {
        let (host, place) = (&self.host, (self.address, self.server.socket().1).into());
        if TcpStream::connect_timeout(&place, Duration::from_secs(5)).is_err() {
            return Ok(());
        }
        let command = CopyCommand::like(host, self.server.socket().1, self.conninfo).with_address();
        let cure = format!("for a second site, begin with: {command}");
        match self.reach()?.describe() {
            Ok(other) if other.is_standby => Ok(()),
            Ok(_) => Err(refused(format!("{host} takes writes too; {cure}"))),
            Err(error) => Err(refused(format!("a server answers at {host}, and may take writes: {error}; {cure}"))),
        }
    }

    /// For the second site. Returns what it takes over from the first.
    pub(super) fn check_is_followed(&self) -> Result<Shared, Error> {
        let (Other { server, host, .. }, other) = (self, self.reach()?.describe()?);
        let system = control::read(&server.instance, soon()).map_err(refused)?.system;
        if other.is_standby || other.system != system.to_string() {
            return Err(refused(format!("{host} is not the primary of this database; correct --other-site")));
        }
        let file = server.settings(&["hba_file"])?.into_values().next().unwrap_or_default();
        let rules = HbaFiles::read(&server.instance, Path::new(&file), soon()).map_err(refused)?.shared_rules();
        let settings = shared_settings::installed(&server.instance, soon()).map_err(refused)?;
        Ok(Shared { settings, hba: rules.map(|rules| rules.stored()).unwrap_or_default() })
    }

    /// The site has its own slot there by now.
    pub(super) fn drop_slots(&self, runner: &Runner, nodes: &[NodeName]) -> Result<(), Error> {
        let slots: Vec<_> = nodes.iter().map(joining_slot).collect();
        let (source, count) =
            (self.reach()?, format!("SELECT count(*) FROM pg_replication_slots WHERE {}", named(&slots)));
        if !runner.is_dry() && source.query(&count)?.trim() == "0" {
            return Ok(());
        }
        runner.run("drop the slot of the copy at the other site", source.psql().input(&dropping(&slots)))
    }
}

/// From here on the agent decides what the first node of a second site follows.
pub(super) fn stop_following(
    runner: &Runner,
    server: &Server,
    conninfo: &Conninfo,
    address: IpAddr,
) -> Result<(), Error> {
    let own = conninfo.with("host", &address.to_string());
    let [line, shown] = [&own, &own.without_secrets()].map(|it| setting_line("primary_conninfo", it.expose()));
    for file in [server.conf_d().join(NODE_FILE), server.paths.data.join("postgresql.auto.conf")] {
        server.edit(runner, &file, &shown, |before| {
            let rest = without_lines(before, &["primary_conninfo", "primary_slot_name"]);
            if rest == before { rest } else { [rest, line.clone().into_bytes()].concat() }
        })?;
    }
    Ok(())
}

/// The ticket comes before its constraint, which would otherwise demote the primary.
pub(super) fn grant_ticket(runner: &Runner, resource: &str) -> Result<(), Error> {
    let grant = Call::of("crm_ticket --grant --force --ticket").arg(ticket_name(resource));
    runner.run("give this site the ticket", grant)
}

/// Makes a running cluster the first of two sites. No server is restarted.
pub(super) fn convert(
    runner: &Runner,
    invocation: &Invocation,
    address: IpAddr,
    other: &Other<'_>,
) -> Result<(), Error> {
    let context = Context::to_change(invocation)?;
    let (overview, definition, cib) = (context.overview(soon())?, &context.definition, &context.snapshot.cib);
    let (name, clone, text) = (&definition.resource, &definition.clone, address.to_string());
    permit_change(&overview, &context.findings(&overview), &[]).map_err(refused)?;
    let vip = site::resource_with_ip(cib, &text).filter(|id| definition.followers.contains(id));
    let vip =
        vip.ok_or_else(|| refused(format!("no resource keeps {address} with the primary; see pgbaton-sites(7)")))?;
    other.check_takes_no_writes()?;
    let before = definition.parameters().site_address;
    change::check_parameter(&context, "site_address", &before, &text)?;
    runner
        .confirm("Make this one of two sites? After a loss of all its nodes, it then needs pgbaton site activate.")?;

    let mut primitive = Element::new("primitive", &[("id", name)]);
    let mut parameters = Layout::Site(address, other.address).parameters();
    if commits::written(definition) != SyncMode::Off {
        let present = definition.parameters().settings;
        let mut settings = present.parse::<SharedSettings>().map_err(refused)?;
        if !settings.values().contains_key("restart_after_crash") {
            settings.set(NO_RESTART_AFTER_CRASH).map_err(refused)?;
            parameters.push(("settings", settings.stored(&present)));
        }
    }
    for (parameter, value) in parameters {
        let set = Change::of_parameter(cib, name, parameter, &value).into_set();
        match primitive.children.iter_mut().find(|it| it.get("id") == set.get("id")) {
            Some(same) => same.children.extend(set.children),
            None => primitive.children.push(set),
        }
    }
    let addition = Addition {
        levels: Vec::new(),
        resources: vec![Element::new("clone", &[("id", clone)]).with(primitive)],
        constraints: site_constraints(name, clone, &vip, &site::placement(cib, definition, &vip)),
    };
    runner.apply("let Pacemaker reload the instances instead of restarting them", "", || {
        change::prepare(&context, "site_address", &before, &text).map(drop).map_err(|error| error.message)
    })?;
    runner.in_one_piece(|| {
        grant_ticket(runner, name)?;
        runner.run("add the parameters and constraints of a site", resources::add().input(&addition.xml()))
    })
}
