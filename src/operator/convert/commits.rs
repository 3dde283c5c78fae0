//! Synchronous commits after a conversion: the parameter `sync`, and the monitor that they wait for.

use std::time::Duration;

use crate::cluster::cib::Cib;
use crate::instance::Instance;
use crate::instance::files::{data_directory, settings};
use crate::ocf::ADVISED;
use crate::operator::error::{Error, refused};
use crate::policy::commands::convert::{Commits, SyncChoice};
use crate::policy::overview::definition::Definition;
use crate::policy::sync::checks::{complaint_of_instance, complaint_of_name};
use crate::sys::Deadline;
use crate::types::Element;
use crate::types::{NodeName, Role, SyncMode, for_shell, split_words};

const SETTING: &str = "synchronous_standby_names";

/// `converted` has the new parameters. With a deadline this node's instance is read, which a saved CIB does not describe.
pub(super) fn choose(
    cib: &Cib,
    converted: &Definition,
    mut commits: Commits,
    deadline: Option<Deadline>,
) -> Result<SyncChoice, Error> {
    let (parameters, mut version) = (converted.parameters(), None);
    if let Some(deadline) = deadline {
        let instance = Instance::new(&parameters, &converted.resource);
        let mut values = settings::read(&instance, &[SETTING], deadline)
            .map_err(|why| refused(format!("{why}; run convert as root, on a node that has an instance")))?;
        commits.standby_names = values.remove(SETTING).unwrap_or_default();
        version = data_directory::major_version(&instance);
    }
    let nodes: Vec<NodeName> = cib.node_attributes().iter().filter_map(|(name, _)| name.parse().ok()).collect();
    commits.obstacle = complaint_of_instance(version, &parameters.start_opts)
        .or_else(|| nodes.iter().find_map(|node| complaint_of_name(node, &nodes)));
    SyncChoice::of(&commits).map_err(|why| refused(format!("{why}; --sync off converts without it")))
}

pub(super) fn in_words(choice: &SyncChoice) -> String {
    match choice {
        SyncChoice::Asked { .. } => {
            let parameters = choice.parameters().into_iter().map(|(name, value)| format!("{name}={value}"));
            format!("{}, by --sync.", Vec::from_iter(parameters).join(" "))
        }
        SyncChoice::AsBefore => "sync=on: commits wait for a standby, as with rep_mode=sync.".to_owned(),
        SyncChoice::ByDefault => "sync=on: from now on commits wait for a standby, so that a failover loses none. \
            With --sync off they do not."
            .to_owned(),
        SyncChoice::OwnSetting => format!(
            "sync=off: your own {SETTING} stays in effect. With --sync strict pgbaton manages it, and promotes no \
             node that may lack a commit."
        ),
        SyncChoice::Unmanageable(why) => format!("sync=off, so a failover may lose commits: {why}."),
    }
}

/// The script's check that this node has no setting of its own, which only the node of `convert` was asked for.
pub(super) fn check(choice: &SyncChoice, converted: &Definition) -> Option<String> {
    if *choice != SyncChoice::ByDefault {
        return None;
    }
    let parameters = converted.parameters();
    let postgres = Instance::new(&parameters, &converted.resource).program("postgres");
    let (postgres, pgdata) = (postgres.to_string_lossy(), parameters.pgdata.to_string_lossy());
    let options = split_words(&parameters.start_opts).unwrap_or_default();
    let words = [&*parameters.system_user, &postgres, "-C", SETTING, "-D", &pgdata];
    let words: Vec<_> = words.into_iter().chain(options.iter().map(String::as_str)).map(for_shell).collect();
    Some(format!("expect_no_standby_names {}", words.join(" ")))
}

/// The primary's monitor with a shorter interval. Only that monitor lets commits go on without a standby that has failed.
pub(super) fn quicker_monitor(choice: &SyncChoice, definition: &Definition) -> Option<Element> {
    if choice.mode() == SyncMode::Off {
        return None;
    }
    let (_, advised) = ADVISED.iter().find_map(|it| it.recurring.filter(|(role, _)| *role == "Promoted"))?;
    let monitor = definition.monitors().find(|op| op.role == Some(Role::Primary))?;
    // Pacemaker tells monitors apart by their intervals.
    let is_free = |interval: &Duration| definition.monitors().all(|op| op.interval != *interval);
    let interval = (u64::from(advised)..).map(Duration::from_secs).find(is_free).filter(|it| *it < monitor.interval)?;
    Some(Element::new("op", &[("id", monitor.options.get("id")?), ("interval", &format!("{}s", interval.as_secs()))]))
}
