//! `pgbaton node prepare`: all that has to be done on a node itself.

use std::net::IpAddr;
use std::path::PathBuf;

use super::machine::{Machine, plain_name};
use super::runner::{Consent, Runner};
use super::server::{Location, absolute};
use super::source::Source;
use super::{copy, first, secrets};
use crate::operator::error::{Exit, Outcome};
use crate::operator::options::Options;
use crate::types::NodeName;

/// Set up PostgreSQL and systemd on this machine, for pgbaton create or pgbaton node add
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  pgbaton node prepare --address 192.0.2.100\n  pgbaton node prepare --from srv1")]
pub(super) struct Arguments {
    /// On the first node: the free address that will follow the primary
    #[arg(long, value_name = "IP")]
    address: Option<IpAddr>,
    /// On the others: the primary to copy, with its paths and configuration
    #[arg(long, value_name = "HOST", conflicts_with_all = ["address", "pgdata", "network"])]
    from: Option<NodeName>,
    /// That primary's port
    #[arg(long, default_value = "5432", conflicts_with = "address")]
    port: u16,
    /// Put the copy's WAL into this directory
    #[arg(long, value_name = "DIR", value_parser = absolute, conflicts_with = "address")]
    waldir: Option<PathBuf>,
    /// Admit replication from here [default: the server's own networks]
    #[arg(long, value_name = "CIDR", value_parser = network)]
    network: Option<String>,
    /// The replication role
    #[arg(long, default_value = "replicator", value_parser = role)]
    role: String,
    /// This node's name in the cluster [default: the host name]
    #[arg(long, value_parser = plain_name)]
    name: Option<NodeName>,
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

pub(super) fn run(options: &Options, arguments: &Arguments) -> Outcome {
    let Arguments { role, location, .. } = arguments;
    let begin = || Machine::check(arguments.name.as_ref()).and_then(|it| Ok((it, secrets::REPLICATION.read()?)));
    Runner::command(options, arguments.consent, "node-prepare", |runner| match (arguments.address, &arguments.from) {
        (Some(address), _) => {
            let ((machine, password), network) = (begin()?, arguments.network.as_deref().unwrap_or("samenet"));
            let (server, name) = (location.find()?, &machine.name);
            first::prepare(runner, &machine, &server, &first::Wish { address, network, role, password: &password })?;
            let port = server.socket().1;
            Ok(format!(
                "{name} is ready. On each other node: pgbaton node prepare --from {name} --port {port} --role {role}"
            ))
        }
        (None, Some(host)) => {
            let ((machine, password), installed) = (begin()?, location.installed()?);
            let source = Source::new(&installed, host.as_str(), arguments.port, role, &password)?;
            copy::prepare(runner, &machine, &source, &installed, arguments.waldir.as_deref())?;
            Ok(format!("{} is ready. On the primary's node: pgbaton create, or pgbaton node add", machine.name))
        }
        (None, None) => Err(Exit::Usage.because("give --address on the first node, and --from on the others")),
    })
}
