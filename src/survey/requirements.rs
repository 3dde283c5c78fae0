//! What would keep this node from working in the cluster. `start`, `validate-all` and `doctor` all ask here.

use std::path::Path;

use super::node::{Node, ONE_LOOK};
use crate::cluster::members;
use crate::instance::Session;
use crate::instance::files::{data_directory, settings};
use crate::instance::server::sync;
use crate::policy::follow::FIRST_RELOADABLE_VERSION;
use crate::policy::settings::{NEEDED_TO_SERVE, NEEDED_TO_START, Settings, complaint_of_version, complaints};
use crate::policy::sync::checks::{PRIVILEGES, complaint_of_instance, complaint_of_name};
use crate::policy::sync::target::Wish;
use crate::sys::Ownership;
use crate::types::{ExitCode, Failure, Follow};

/// All problems with the instance. Its settings are read only if nothing else is wrong.
pub(crate) fn all_complaints(node: &Node, session: Option<&Session>) -> Vec<Failure> {
    let mut failures = complaints_of_start(node);
    failures.extend(node.parameters.follow().ok().and_then(|follow| complaint_of_follow(node, follow)));
    failures.extend(complaint_of_owner(node));
    failures.extend(complaint_of_socket(node));
    failures.extend(session.and_then(|session| complaint_of_privileges(node, session)));
    match failures.is_empty() {
        true => complaints_of_settings(node, &[&NEEDED_TO_START[..], &NEEDED_TO_SERVE[..]].concat()),
        false => failures,
    }
}

/// The problems with the installation and the names.
pub(crate) fn complaints_of_start(node: &Node) -> Vec<Failure> {
    let installed = |text: String| Failure::new(ExitCode::NotInstalled, text);
    let arguments = |text: &str| Failure::new(ExitCode::Arguments, text);
    let mut failures: Vec<Failure> =
        node.instance.configured_owner().err().map(|e| installed(e.to_string())).into_iter().collect();
    failures.extend(data_directory::missing(&node.instance).map(installed));
    if failures.is_empty() {
        failures.extend(
            complaint_of_version(node.instance.data_directory(), &data_directory::version(&node.instance))
                .map(installed),
        );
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
    Wish::is_on(parameters).then_some(())?;
    complaint_of_instance(data_directory::major_version(&node.instance), &parameters.start_opts).or_else(|| {
        let nodes = members::nodes(node.deadline.at_most(ONE_LOOK)).unwrap_or_default();
        complaint_of_name(&node.name().ok()?, &nodes)
    })
}

/// Whether the agent's role lacks what `sync` needs.
pub(crate) fn complaint_of_privileges(node: &Node, session: &Session) -> Option<Failure> {
    Wish::is_on(&node.parameters).then_some(())?;
    let may = sync::may_set(session, node.deadline.at_most(ONE_LOOK)).unwrap_or(true);
    let text = || format!("sync cannot change synchronous_standby_names; {PRIVILEGES}");
    (!may).then(|| Failure::new(ExitCode::NotInstalled, text()))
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
pub(crate) fn complaints_of_settings(node: &Node, names: &[&'static str]) -> Vec<Failure> {
    match settings::read(&node.instance, names, node.deadline) {
        Ok(settings) => complaints_of(node, &settings),
        Err(error) => vec![Failure::new(ExitCode::NotInstalled, error.to_string())],
    }
}

/// The problems with these values.
pub(crate) fn complaints_of(node: &Node, settings: &Settings) -> Vec<Failure> {
    match node.name() {
        Ok(node) => {
            complaints(settings, &node).into_iter().map(|text| Failure::new(ExitCode::NotInstalled, text)).collect()
        }
        Err(failure) => vec![failure],
    }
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
