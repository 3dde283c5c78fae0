//! `pgbaton node prepare`: all that has to be done on a node itself.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use super::copy_command::{CopyCommand, DEFAULT_ROLE};
use super::fetching::Fetching;
use super::machine::{Machine, plain_name};
use super::manager::Manager;
use super::runner::{Consent, Runner, soon};
use super::server::{Location, Server, for_passfile, passfile_key};
use super::source::{Login, Source};
use super::{copy, first, secrets, tls};
use crate::cluster::address;
use crate::cluster::cib::Cib;
use crate::instance::Instance;
use crate::instance::files::settings;
use crate::instance::installation::{self, not_installed};
use crate::operator::context::Context;
use crate::operator::error::{Error, Exit, Outcome, refused};
use crate::operator::invocation::Invocation;
use crate::operator::options::absolute;
use crate::operator::turn::Reach;
use crate::parameters::Parameters;
use crate::policy::overview::facts::Overview;
use crate::policy::setup::admission::OWN_NETWORKS;
use crate::policy::setup::configuration::Encryption;
use crate::types::NodeName;

/// Set up PostgreSQL and systemd on this machine, for pgbaton create or pgbaton node add
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  pgbaton node prepare --address 192.0.2.100\n  pgbaton node prepare --from srv1")]
pub(super) struct Arguments {
    /// On the first node: the virtual IP, which must be unused
    #[arg(long, value_name = "IP")]
    address: Option<IpAddr>,
    /// Use no virtual IP: clients list all nodes, as in a cloud
    #[arg(long, conflicts_with_all = ["address", "from"])]
    no_address: bool,
    /// On the other nodes: the primary to replicate from
    #[arg(long, value_name = "HOST", conflicts_with_all = ["pgdata", "network"])]
    from: Option<NodeName>,
    /// The port of that primary
    #[arg(long, default_value = "5432", requires = "from")]
    port: u16,
    /// Put the new standby's WAL into this directory
    #[arg(long, value_name = "DIR", value_parser = absolute, requires = "from")]
    waldir: Option<PathBuf>,
    /// Networks that may replicate; repeatable [default: this node's]
    #[arg(long, value_name = "CIDR", value_parser = network)]
    network: Vec<String>,
    /// The replication role
    #[arg(long, default_value = DEFAULT_ROLE, value_parser = role)]
    role: String,
    /// This node's name in the cluster [default: the host name]
    #[arg(long, value_parser = plain_name)]
    name: Option<NodeName>,
    #[command(flatten)]
    fetching: Fetching,
    #[command(flatten)]
    tls: tls::Files,
    #[command(flatten)]
    location: Location,
    #[command(flatten)]
    consent: Consent,
}

fn network(text: &str) -> Result<String, &'static str> {
    let parts =
        text.split_once('/').and_then(|(ip, bits)| Some((ip.parse::<IpAddr>().ok()?, bits.parse::<u8>().ok()?)));
    let parts = parts.filter(|(ip, bits)| *bits <= if ip.is_ipv4() { 32 } else { 128 });
    parts.map(|(ip, bits)| format!("{ip}/{bits}")).ok_or("give a network like 192.0.2.0/24")
}

/// Such a name needs no quoting in `pg_hba.conf`, a passfile or a connection string.
fn role(text: &str) -> Result<String, &'static str> {
    let is_plain = text.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_');
    let is_reserved = ["all", "none", "public"].contains(&text) || text.starts_with("pg_");
    let fits = is_plain && !is_reserved && (1..=63).contains(&text.len());
    fits.then(|| text.to_owned())
        .ok_or("give a name of lower-case letters, digits and underscores that is not reserved")
}

pub(super) fn run(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    Runner::command(invocation, Reach::Node, arguments.consent, "node-prepare", |runner| {
        if arguments.from.is_none() && arguments.address.is_none() && !arguments.no_address {
            return Err(
                Exit::Usage.because("give --address or --no-address on the first node, and --from on the others")
            );
        }
        if let Some((resource, parameters)) = running_resource(invocation, arguments) {
            let managed = format!("Pacemaker manages this node's instance of {resource} already");
            return match unapplied(invocation, arguments, &resource, &parameters)? {
                Some(what) => Err(refused(format!("{managed}, with {what}"))),
                None => Ok(format!("{managed}; nothing was changed.")),
            };
        }
        match &arguments.from {
            Some(host) => prepare_copy(runner, arguments, host.as_str()),
            None => prepare_first(runner, arguments),
        }
    })
}

/// The resource that runs here, if these arguments have prepared the node for it.
fn running_resource(invocation: &Invocation, arguments: &Arguments) -> Option<(String, Parameters)> {
    let cib = Cib::query(soon()).ok()?;
    let is_meant = |id: &&str| {
        let Ok(context) = Context::to_look(&invocation.for_resource(id), soon()) else { return false };
        let (parameters, here) = (context.definition.parameters(), context.snapshot.here.as_ref());
        let Ok(Overview { status, .. }) = context.glance() else { return false };
        let has_address = |ip: IpAddr| address::all(&cib).iter().any(|part| part.ip() == Some(ip));
        let is_of_cluster = |host: &str| {
            status.members.iter().any(|it| it.name.as_str() == host || it.address == host)
                || host.parse().is_ok_and(has_address)
                || context.definition.values.get("other_site").is_some_and(|site| site == host)
        };
        let is_that_instance = match &arguments.from {
            Some(host) => parameters.pgport() == Ok(arguments.port) && is_of_cluster(host.as_str()),
            None => arguments.location.find().is_ok_and(|server| server.paths.data == parameters.data_directory()),
        };
        let runs_here = status.members.iter().any(|it| Some(&it.name) == here && it.role.is_some());
        is_that_instance && arguments.address.is_none_or(has_address) && runs_here
    };
    let resource = cib.resources().into_iter().find(is_meant)?;
    Some((resource.to_owned(), cib.definition(resource)?.parameters()))
}

/// What these arguments would have made otherwise, and how to change it now.
fn unapplied(
    invocation: &Invocation,
    arguments: &Arguments,
    resource: &str,
    parameters: &Parameters,
) -> Result<Option<&'static str>, Error> {
    let instance = &Instance::new(parameters, resource);
    let owner = instance.owner().map_err(|error| refused(error.to_string()))?;
    let port = parameters.pgport().unwrap_or(arguments.port);
    let text = |path: &Path| installation::read(instance, path).map(String::from_utf8_lossy_owned).map_err(refused);
    let password = secrets::REPLICATION.is_given().then(|| secrets::REPLICATION.read(invocation)).transpose()?;
    let (key, passfile) = (passfile_key(port, &arguments.role), text(&owner.home().join(".pgpass"))?);
    let stored = passfile.lines().find_map(|line| line.strip_prefix(&key));
    if stored.is_none() || password.is_some_and(|password| stored != Some(&for_passfile(&password))) {
        return Ok(Some("another replication role or password; pgbaton-tls(7) tells how to change the password"));
    }
    if !arguments.tls.is_installed(instance, &owner, port) {
        return Ok(Some("another certificate; pgbaton-tls(7) tells how to renew it"));
    }
    let values = settings::read(instance, &["ssl", "hba_file"], soon()).map_err(refused)?;
    if !arguments.tls.plain_text && values.get("ssl").is_some_and(|ssl| ssl == "off") {
        return Ok(Some("TLS turned off; pgbaton-tls(7) tells how to turn it on, or give --plain-text"));
    }
    let Some(hba) = values.get("hba_file").filter(|_| !arguments.network.is_empty()) else { return Ok(None) };
    let rules = text(Path::new(hba))?;
    let is_admitted = |network: &String| rules.split_whitespace().any(|word| word == network);
    Ok((!arguments.network.iter().all(is_admitted)).then_some("other networks; add a rule with pgbaton hba add"))
}

fn prepare_first(runner: &Runner, arguments: &Arguments) -> Result<String, Error> {
    let Arguments { role, address, network, .. } = arguments;
    let (machine, password) = (
        Machine::check(&runner.invocation, arguments.name.as_ref())?,
        &secrets::REPLICATION.choose(&runner.invocation)?,
    );
    let (server, own_networks) = (arguments.location.find()?, [OWN_NETWORKS.to_owned()]);
    if !arguments.location.is_given() && !server.runs() {
        Manager::check_none_elsewhere(&server)?;
    }
    let (identity, networks) =
        (arguments.tls.stage(&server.owner)?, if network.is_empty() { &own_networks[..] } else { network });
    let (identity, plain_text) = (identity.as_ref(), arguments.tls.plain_text);
    let wish = first::Wish { address: *address, networks, role, password, identity, plain_text };
    let encryption = first::prepare(runner, &machine, &server, &wish)?;
    let command = CopyCommand::new(machine.name.as_str(), server.socket().1, Some(role));
    Ok(for_the_others(&machine.name, command.in_plain_text(encryption == Encryption::Optional), identity))
}

fn prepare_copy(runner: &Runner, arguments: &Arguments, host: &str) -> Result<String, Error> {
    let Arguments { role, port, address, waldir, fetching, .. } = arguments;
    let (machine, password) =
        (Machine::check(&runner.invocation, arguments.name.as_ref())?, secrets::REPLICATION.read(&runner.invocation)?);
    let installed = arguments.location.installed()?;
    let client = Server::at(installed.last().cloned().ok_or_else(|| refused(not_installed(None)))?)?;
    let identity = arguments.tls.stage(&client.owner)?;
    let (login, plain_text) = (Login { host, port: *port, role, password: Some(&password) }, arguments.tls.plain_text);
    let source = Source::reach(&client, login, identity.as_ref(), plain_text)?;
    let wish = copy::Wish { waldir: waldir.as_deref(), identity: identity.as_ref(), site_address: *address, fetching };
    copy::prepare(runner, &machine, &source, &installed, wish)?;
    Ok(match address {
        Some(_) => {
            let command = CopyCommand::new(machine.name.as_str(), *port, Some(role)).in_plain_text(plain_text);
            for_the_others(&machine.name, command, identity.as_ref())
        }
        None => format!("{} is ready. On the first node: pgbaton create, or pgbaton node add", machine.name),
    })
}

fn for_the_others(name: &NodeName, command: CopyCommand, identity: Option<&tls::Identity>) -> String {
    match identity {
        Some(identity) => {
            let command = command.with_files_like(identity.given(), name);
            format!("{name} is ready. On each other node, with its own certificate: {command}")
        }
        None => format!("{name} is ready. On each other node: {command}"),
    }
}
