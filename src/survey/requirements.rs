//! Checks of this node's setup. A complaint would keep it from working in the cluster; advice is about what works but
//! is risky. `validate-all` and `doctor` ask for both, `start` for the complaints.

use std::net::IpAddr;
use std::path::Path;

use super::node::{Fact, Node, ONE_LOOK, Unknown};
use crate::cluster::members;
use crate::instance::files::{data_directory, hba_check, promise, settings, shared_settings};
use crate::instance::installation;
use crate::instance::peer;
use crate::instance::peer::addresses_of;
use crate::instance::process::{environment, processes};
use crate::instance::server::{connect, loaded, sync};
use crate::instance::{Session, SqlError};
use crate::policy::login::line_admitting_itself;
use crate::policy::settings::{NEEDED_TO_SERVE, NEEDED_TO_START, Settings, complaint_of_version, complaints, is_local};
use crate::policy::site;
use crate::policy::standby::follow::FIRST_RELOADABLE_VERSION;
use crate::policy::sync::checks::{complaint_of_instance, complaint_of_name, complaint_of_role};
use crate::policy::sync::memory::Warning;
use crate::policy::sync::target::Wish;
use crate::sys::{Deadline, Ownership, Program};
use crate::types::{Conninfo, ExitCode, Failure, Follow, NodeName, SharedHba, hba};

/// All problems with the instance. Its settings are read only if nothing else is wrong.
pub fn all_complaints(node: &Node, session: Option<&Session>) -> Vec<Failure> {
    let mut failures = complaints_of_start(node);
    failures.extend(node.parameters.follow().ok().and_then(|follow| complaint_of_follow(node, follow)));
    failures.extend(complaint_of_owner(node));
    let own = Vec::from_iter(node.cluster.given_name().cloned());
    let of_sites = node.parameters.complaints().is_empty().then(|| site::facts::complaint(&node.parameters, &own));
    failures.extend(of_sites.flatten().map(|text| Failure::new(ExitCode::Arguments, text)));
    failures.extend(complaint_of_socket(node));
    failures.extend(session.and_then(|session| complaint_of_privileges(node, session)));
    if failures.is_empty() {
        failures = complaints_of_settings(node, &[&NEEDED_TO_START[..], &NEEDED_TO_SERVE[..]].concat());
    }
    if failures.is_empty() {
        failures.extend(complaint_of_keywords(node));
        failures.extend(complaint_of_shared_settings(node));
        failures.extend(complaint_of_shared_hba(node));
        failures.extend(environment::mistake(&node.instance).map(|why| Failure::new(ExitCode::NotInstalled, why)));
    }
    failures
}

/// The server accepts any keyword in `primary_conninfo`; only its WAL receiver fails, at each attempt.
fn complaint_of_keywords(node: &Node) -> Option<Failure> {
    let conninfo = conninfo(node).ok()?;
    let keyword = peer::unknown_keyword(&node.instance, &conninfo, node.deadline.at_most(ONE_LOOK))?;
    let text = format!("primary_conninfo has the keyword '{keyword}', which libpq does not know; correct it");
    Some(Failure::new(ExitCode::NotInstalled, text))
}

/// What PostgreSQL has against the names and values.
fn complaint_of_shared_settings(node: &Node) -> Option<Failure> {
    let why = shared_settings::check(&node.instance, &node.parameters.settings.parse().ok()?, node.deadline).err()?;
    Some(Failure::new(ExitCode::Arguments, format!("parameter settings: {why}")))
}

/// What PostgreSQL has against the rules. It cannot be asked before the first clone.
fn complaint_of_shared_hba(node: &Node) -> Option<Failure> {
    let rules = SharedHba::of_parameter(&node.parameters.hba).ok().filter(|rules| !rules.0.is_empty())?;
    let (file, _) =
        data_directory::major_version(&node.instance).and(settings::hba_file(&node.instance, node.deadline))?;
    let why = hba_check::check(&node.instance, &file, &rules, node.deadline).err()?;
    Some(Failure::new(ExitCode::Arguments, format!("parameter hba: {why}")))
}

/// The problems with the installation and the names.
pub fn complaints_of_start(node: &Node) -> Vec<Failure> {
    let installed = |text: String| Failure::new(ExitCode::NotInstalled, text);
    let arguments = |text: &str| Failure::new(ExitCode::Arguments, text);
    let mut failures: Vec<Failure> =
        node.instance.configured_owner().err().map(|e| installed(e.to_string())).into_iter().collect();
    failures.extend(data_directory::missing(&node.instance).map(installed));
    if failures.is_empty() {
        let of_version = match data_directory::read_version(&node.instance) {
            Ok(version) => complaint_of_version(node.instance.data_directory(), &version),
            Err(why) => Some(why),
        };
        failures.extend(of_version.map(installed));
        failures.extend(data_directory::refuse_another(&node.instance, node.deadline).err().map(installed));
    }
    if node.parameters.recovery_template.is_some() {
        failures.push(arguments(
            "parameter recovery_template is set: PostgreSQL 12 and newer read no recovery.conf; remove the \
             parameter and set primary_conninfo in postgresql.conf",
        ));
    }
    failures.extend(complaint_of_names(node));
    failures.extend(complaint_of_sync(node).as_deref().map(arguments));
    failures
}

/// Why `sync` cannot work on this node.
fn complaint_of_sync(node: &Node) -> Option<String> {
    let parameters = &node.parameters;
    Wish::is_demanded(parameters).then_some(())?;
    complaint_of_instance(data_directory::major_version(&node.instance), &parameters.start_opts).or_else(|| {
        let nodes = members::nodes(node.deadline.at_most(ONE_LOOK)).unwrap_or_default();
        complaint_of_name(&node.name().ok()?, &nodes)
    })
}

/// Whether the agent's role lacks what `sync` needs.
pub fn complaint_of_privileges(node: &Node, session: &Session) -> Option<Failure> {
    Wish::is_demanded(&node.parameters).then_some(())?;
    let may = sync::may_set(session, node.deadline.at_most(ONE_LOOK)).unwrap_or(true);
    (!may).then(|| Failure::new(ExitCode::NotInstalled, complaint_of_role()))
}

/// A resource or node name that is indistinguishable from another. The list of nodes is read only if this node's
/// name is truncated.
fn complaint_of_names(node: &Node) -> Option<Failure> {
    let resource = node.cluster.resource();
    if let Ok(Some(other)) = node.cluster.namesake(node.deadline) {
        return Some(Failure::new(
            ExitCode::Arguments,
            format!(
                "the resources {other} and {resource} share the name of a node attribute, pgbaton-{resource}; \
                 rename one of them"
            ),
        ));
    }
    let own = node.name().ok().filter(|own| own.application_name() != own.as_str())?;
    let nodes = members::nodes(node.deadline).ok()?;
    let other = nodes.into_iter().find(|node| *node != own && node.application_name() == own.application_name())?;
    Some(Failure::new(
        ExitCode::NotInstalled,
        format!(
            "PostgreSQL cannot tell {own} from {other}: it truncates application_name to 63 bytes, and these are \
             equal up to there; rename one of the nodes"
        ),
    ))
}

/// The problems with these settings, read from the configuration files.
pub fn complaints_of_settings(node: &Node, names: &[&'static str]) -> Vec<Failure> {
    match settings::read(&node.instance, names, node.deadline) {
        Ok(settings) => complaints_of(node, &settings),
        Err(error) => vec![Failure::new(ExitCode::NotInstalled, error.to_string())],
    }
}

/// The problems with these values.
pub fn complaints_of(node: &Node, settings: &Settings) -> Vec<Failure> {
    match streaming_name(node, settings) {
        Ok(node) => {
            complaints(settings, &node).into_iter().map(|text| Failure::new(ExitCode::NotInstalled, text)).collect()
        }
        Err(failure) => vec![failure],
    }
}

/// The `application_name` that `primary_conninfo` must have. A standby leader streams under that of its site.
pub(super) fn streaming_name(node: &Node, settings: &Settings) -> Result<NodeName, Failure> {
    let conninfo = settings.get("primary_conninfo").and_then(|text| text.parse().ok());
    let leads = node.parameters.has_other_site() && conninfo.as_ref().is_some_and(site::upstream::is_for_other_site);
    if leads { Ok(NodeName::other_site()) } else { node.name() }
}

fn complaint_of_follow(node: &Node, follow: Follow) -> Option<Failure> {
    let too_old = data_directory::major_version(&node.instance).is_some_and(|major| major < FIRST_RELOADABLE_VERSION);
    (follow == Follow::Promoted && too_old).then(|| {
        let text = format!(
            "parameter follow is 'promoted', and this instance reads primary_conninfo only when it starts; \
             set follow=conninfo, or upgrade to PostgreSQL {FIRST_RELOADABLE_VERSION}"
        );
        Failure::new(ExitCode::Arguments, text)
    })
}

fn complaint_of_owner(node: &Node) -> Option<Failure> {
    let (owner, data) = (node.instance.configured_owner().ok()?, node.instance.data_directory());
    let (path, name) = (data.display(), owner.name());
    let text = match Ownership::of(data) {
        Ownership::Of(uid) if uid != owner.uid() => {
            format!("{path} belongs to user id {uid} and not to system_user '{name}'; chown it, or correct system_user")
        }
        // A chown of the path would give away the link's target.
        Ownership::Misled => {
            format!(
                "a link in {path} points to something that the link's owner does not own; check who created it, \
                 and remove it"
            )
        }
        Ownership::Of(_) | Ownership::Unknown => return None,
    };
    Some(Failure::new(ExitCode::NotInstalled, text))
}

fn complaint_of_socket(node: &Node) -> Option<Failure> {
    let host = &node.parameters.pghost;
    let missing = host.starts_with('/') && !Path::new(host).is_dir();
    missing.then(|| {
        let text =
            format!("the socket directory {host} does not exist; create it at boot (tmpfiles.d), or correct pghost");
        Failure::new(ExitCode::NotInstalled, text)
    })
}

/// A line with the cause and the cure; `None` if all is well.
pub type Advice = Fact<Option<String>>;

/// What keeps the agent from logging in to the running server.
pub fn advice_on_login(node: &Node) -> Advice {
    if !processes::is_running(&node.instance) {
        return Err(unknown("the server does not run"));
    }
    match connect::connect(&node.instance, node.deadline) {
        Err(SqlError::Refused(why)) => Ok(Some(format!("the server is alive and refuses the agent: {why}"))),
        Err(error @ SqlError::Stranger(_)) => Ok(Some(error.to_string())),
        Err(error) => Err(unknown(error)),
        Ok(_) => Ok(None),
    }
}

/// What weakens synchronous commits.
pub fn advice_on_commits(node: &Node, session: &Session) -> Advice {
    Ok(super::sync::warning(node, session, &Warning::default(), node.deadline)?.text)
}

/// Warns of a `pg_hba.conf` that lets the node stream from itself.
pub fn advice_on_hba(node: &Node) -> Advice {
    let file = settings::hba_file(&node.instance, node.deadline);
    let (path, text) = file.ok_or_else(|| unknown("pg_hba.conf cannot be read"))?;
    let deadline = node.deadline.at_most(ONE_LOOK);
    let session = processes::is_running(&node.instance).then(|| connect::connect(&node.instance, deadline).ok());
    let rules = session.flatten().and_then(|it| loaded::hba_rules(&it, deadline)).unwrap_or_else(|| hba::rules(&text));
    let (conninfo, name) = (conninfo(node).ok(), node.name().map_err(unknown)?);
    // The service address is this node's own while it is here.
    let upstream = conninfo.as_ref().and_then(only_host).filter(|_| node.parameters.follow() == Ok(Follow::Conninfo));
    let own: Vec<_> = [name.as_str()]
        .into_iter()
        .chain(upstream)
        .flat_map(|host| aliases(host, deadline))
        .chain(own_addresses(deadline))
        .collect();
    Ok(line_admitting_itself(&rules, conninfo.as_ref().and_then(|it| it.get("user")), Some(&own)).map(|line| {
        format!(
            "line {line} of {} admits the replication role, and no earlier line rejects this node itself, which would \
             stream from its own server while the address is still here; put 'host replication ROLE samehost reject' \
             with its role before it",
            path.display()
        )
    }))
}

/// The server runs without these programs, but a node cannot rejoin. Some distributions package them separately.
pub fn advice_on_programs(node: &Node) -> Option<String> {
    let missing = ["pg_waldump", "pg_rewind", "pg_basebackup"].map(|name| node.instance.program(name));
    let missing = missing.iter().find(|path| !path.is_file())?.display();
    Some(format!(
        "{missing} is missing, so a node cannot rejoin automatically; install the package that contains it \
         (postgresql-contrib)"
    ))
}

/// Programs that would not start this data directory, now or once another version is installed.
pub fn advice_on_version(node: &Node) -> Option<String> {
    let (major, bindir) = (data_directory::major_version(&node.instance)?, &node.parameters.bindir);
    let own = installation::suses_programs(major);
    if bindir == Path::new("/usr/bin") && own.is_dir() {
        let own = own.display();
        return Some(format!(
            "bindir is /usr/bin, which leads to the highest version that is installed; set it to {own}"
        ));
    }
    let found = installation::major_in_bindir(&node.instance)?;
    (found != major).then(|| {
        format!(
            "bindir has PostgreSQL {found}, and the data is of {major}, so the server will not start; correct bindir"
        )
    })
}

/// Warns of a fixed upstream among the `nodes`: `pg_basebackup -R` writes the node that it copied from.
pub fn advice_on_upstream(node: &Node, nodes: &dyn Fn() -> Vec<NodeName>) -> Advice {
    if node.parameters.follow() != Ok(Follow::Conninfo) {
        return Ok(None);
    }
    let (conninfo, deadline) = (conninfo(node)?, node.deadline.at_most(ONE_LOOK));
    let is_a_node = |host: &&str| {
        let (nodes, given) = (nodes(), members::addresses(&node.cluster, deadline).unwrap_or_default().of_nodes);
        let upstream = aliases(host, deadline);
        let names = nodes.iter().map(NodeName::as_str).chain(given.values().map(|address| address.trim()));
        names.flat_map(|name| aliases(name, deadline)).any(|alias| upstream.contains(&alias))
    };
    Ok(only_host(&conninfo).filter(is_a_node).map(|host| {
        format!(
            "primary_conninfo points only at {host}, even when another node is the primary; use the virtual IP, \
             list all nodes, or set follow=promoted; pg_basebackup -R writes it to postgresql.auto.conf, which \
             overrides postgresql.conf"
        )
    }))
}

/// The addresses of this machine's interfaces, from lines like `2: eth0 inet 192.0.2.1/24 scope global`.
fn own_addresses(deadline: Deadline) -> Vec<String> {
    let text = Program::new("ip").args(["-o", "address", "show", "scope", "global"]).run(deadline).unwrap_or_default();
    text.lines().filter_map(|line| line.split_whitespace().nth(3)?.split('/').next()).map(str::to_owned).collect()
}

/// Where libpq connects to, unless it has a choice.
fn only_host(conninfo: &Conninfo) -> Option<&str> {
    let mut hosts = ["hostaddr", "host"].into_iter().filter_map(|key| conninfo.get(key));
    hosts.find(|host| !host.is_empty()).filter(|host| !host.contains(','))
}

/// A host's name and its addresses. A loopback address names no node: it may be that of a proxy on each.
pub fn aliases(host: &str, deadline: Deadline) -> Vec<String> {
    let is_loopback = |address: &String| address.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    let addresses = addresses_of(host, deadline).into_iter().filter(|address| !is_loopback(address));
    addresses.chain([host.to_ascii_lowercase()]).collect()
}

/// `primary_conninfo` as the files have it.
pub fn conninfo(node: &Node) -> Fact<Conninfo> {
    setting(node, "primary_conninfo")?.parse().map_err(unknown)
}

/// Warns of local-only listening, which goes unnoticed on a standby because it only connects to others.
pub fn advice_on_listening(node: &Node) -> Advice {
    let addresses = setting(node, "listen_addresses")?;
    Ok(is_local(&addresses).then(|| {
        format!(
            "listen_addresses is '{addresses}': as the primary this node would be unreachable for standbys and remote \
             clients; set it to '*'"
        )
    }))
}

/// Warns of a data directory beside which nothing can be written.
pub fn advice_on_parent(node: &Node) -> Advice {
    let may = promise::may_write_beside(&node.instance, node.deadline).map_err(unknown)?;
    let owner = node.instance.configured_owner().map_err(unknown)?;
    let parent = node.instance.data_directory().parent().unwrap_or(Path::new("/")).display();
    Ok((!may).then(|| {
        format!(
            "{0} may not write in {parent}, beside the data directory: a promotion cannot record its timeline there, \
             and nothing can be saved, rewound, cloned or fetched from another node; move the data directory into a \
             directory owned by {0}",
            owner.name()
        )
    }))
}

fn setting(node: &Node, name: &'static str) -> Fact<String> {
    let mut found = settings::read(&node.instance, &[name], node.deadline).map_err(unknown)?;
    Ok(found.remove(name).unwrap_or_default())
}

fn unknown(why: impl ToString) -> Unknown {
    Unknown(why.to_string())
}
