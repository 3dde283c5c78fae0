//! The checks of `start` and `validate-all`: what would keep this node from working in the cluster.

use super::follow::Follower;
use crate::agent::context::Context;
use crate::cluster::{Cluster, members, record};
use crate::instance::files::{data_directory, settings};
use crate::instance::process::shutdown;
use crate::instance::server::sync;
use crate::instance::{Instance, Session};
use crate::ocf::Request;
use crate::policy::lifecycle::misconfigured::{Verdict, verdict};
use crate::policy::lifecycle::stop::budget;
use crate::policy::settings::complaints_of_clone;
use crate::policy::settings::{NEEDED_TO_START, Settings, complaint_of_version, complaints};
use crate::policy::sync::checks::{PRIVILEGES, complaint_of_instance, complaint_of_name};
use crate::policy::sync::target::Wish;
use crate::survey::node::{Node, ONE_LOOK};
use crate::survey::primary::Primaries;
use crate::sys::Deadline;
use crate::types::{ExitCode, Failure};

/// Checks parameters and settings.
pub(crate) struct Checks<'a> {
    request: &'a Request,
    node: &'a Node,
    instance: &'a Instance,
    cluster: &'a Cluster,
    primaries: Primaries<'a>,
    deadline: Deadline,
    follow: Follower<'a>,
}

impl<'a> Checks<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            request: &context.request,
            node: &context.node,
            instance: &context.node.instance,
            cluster: &context.node.cluster,
            primaries: Primaries::new(&context.node),
            deadline: context.node.deadline,
            follow: Follower::new(context),
        }
    }

    /// Advice on an order constraint that should not be symmetrical.
    pub(crate) fn advice_on_order(&self) -> Option<String> {
        let order = self.cluster.reversed_order(self.deadline.at_most(ONE_LOOK)).ok()??;
        Some(format!(
            "the order constraint {order} is symmetrical: demotion and recovery of the primary wait until the \
             dependent resources have stopped, and standbys that stream through an address among them miss the last \
             WAL; set symmetrical=false"
        ))
    }

    /// Fails on the problems that `start` checks for before it starts the server.
    pub(crate) fn refuse_bad_environment(&self) -> Result<(), Failure> {
        all_in_one(&self.complaints_of_start())
    }

    /// Stops a server that `start` has just started if its settings are unusable. Asking the server takes a
    /// millisecond; checking before the start would take one program run per setting.
    pub(crate) fn stop_if_misconfigured(&self, session: Option<&Session>) -> Result<(), Failure> {
        session.iter().for_each(|session| self.follow.correct_own_name(session));
        let asked = session.and_then(|session| session.settings(&NEEDED_TO_START, self.deadline).ok());
        let complete = asked.filter(|settings| settings.len() == NEEDED_TO_START.len());
        let mut complaints = match complete {
            Some(settings) => self.complaints_of(&settings),
            None => self.complaints_of_settings(&NEEDED_TO_START),
        };
        complaints.extend(session.and_then(|session| self.complaint_of_privileges(session)));
        match self.verdict_on(&complaints) {
            Verdict::Usable => Ok(()),
            Verdict::LeaveRunning => {
                for complaint in &complaints {
                    log::warn!(
                        "{complaint}; leaving the server running: there is no primary, and its data may be needed"
                    );
                }
                Ok(())
            }
            Verdict::Stop => self.stop_for(&complaints),
        }
    }

    /// What becomes of a server with these complaints. The cluster is asked only if there are any.
    fn verdict_on(&self, complaints: &[Failure]) -> Verdict {
        let deadline = self.deadline.at_most(ONE_LOOK);
        let has_had_one = || record::read(self.cluster, deadline).is_ok_and(|last| last.is_some());
        let has_none = || self.primaries.promoted_nodes(deadline).is_ok_and(|promoted| promoted.is_empty());
        verdict(!complaints.is_empty(), self.request.in_cluster(), has_had_one, has_none)
    }

    /// Stops a server with `hot_standby` off. It never accepts connections, so its configuration files are read
    /// instead.
    pub(crate) fn stop_if_not_hot_standby(&self) -> Result<(), Failure> {
        self.stop_for(&self.complaints_of_settings(&["hot_standby"]))
    }

    /// Stops the server and fails if there are any complaints.
    pub(crate) fn stop_for(&self, complaints: &[Failure]) -> Result<(), Failure> {
        if !complaints.is_empty() {
            log::warn!("stopping the server that was just started: it cannot work in this cluster");
            let ended = shutdown::stop(self.instance, budget(self.deadline.remaining()), &[], &|| false);
            ended.map_err(Failure::of)?;
        }
        all_in_one(complaints)
    }

    /// The problems with the installation, the clone's options and the names.
    pub(crate) fn complaints_of_start(&self) -> Vec<Failure> {
        let installed = |text: String| Failure::new(ExitCode::NotInstalled, text);
        let arguments = |text: &str| Failure::new(ExitCode::Arguments, text);
        let mut failures: Vec<Failure> =
            self.instance.configured_owner().err().map(|e| installed(e.to_string())).into_iter().collect();
        failures.extend(data_directory::missing(self.instance).map(installed));
        if failures.is_empty() {
            failures.extend(
                complaint_of_version(self.instance.data_directory(), &data_directory::version(self.instance))
                    .map(installed),
            );
        }
        if self.request.parameters.recovery_template.is_some() {
            failures.push(arguments(
                "parameter recovery_template is set: PostgreSQL 12 and newer read no recovery.conf; remove the \
                 parameter and set primary_conninfo in postgresql.conf",
            ));
        }
        let meta = &self.request.meta;
        failures.extend(
            complaints_of_clone(meta.promotable, meta.notify, meta.promoted_max).iter().map(|text| arguments(text)),
        );
        failures.extend(self.complaint_of_names());
        failures.extend(self.complaint_of_sync().as_deref().map(arguments));
        failures
    }

    /// Why `sync` cannot work on this node.
    fn complaint_of_sync(&self) -> Option<String> {
        let parameters = &self.request.parameters;
        Wish::is_on(parameters).then_some(())?;
        complaint_of_instance(data_directory::major_version(self.instance), &parameters.start_opts).or_else(|| {
            let nodes = members::nodes(self.deadline.at_most(ONE_LOOK)).unwrap_or_default();
            complaint_of_name(&self.node.name().ok()?, &nodes)
        })
    }

    /// Whether the agent's role lacks what `sync` needs.
    pub(crate) fn complaint_of_privileges(&self, session: &Session) -> Option<Failure> {
        Wish::is_on(&self.request.parameters).then_some(())?;
        let may = sync::may_set(session, self.deadline.at_most(ONE_LOOK)).unwrap_or(true);
        let text = || format!("sync cannot change synchronous_standby_names; {PRIVILEGES}");
        (!may).then(|| Failure::new(ExitCode::NotInstalled, text()))
    }

    /// A resource or node name that is indistinguishable from another. The list of nodes is read only if this node's
    /// name is truncated.
    fn complaint_of_names(&self) -> Option<Failure> {
        let resource = &self.request.resource;
        if let Ok(Some(other)) = self.cluster.namesake(self.deadline) {
            return Some(Failure::new(
                ExitCode::Arguments,
                format!(
                    "the resources {other} and {resource} share the name of a node attribute, pgbaton-{resource}; \
                     rename one of them"
                ),
            ));
        }
        let own = self.node.name().ok().filter(|own| own.application_name() != own.as_str())?;
        let nodes = members::nodes(self.deadline).ok()?;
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
    pub(crate) fn complaints_of_settings(&self, names: &[&'static str]) -> Vec<Failure> {
        match settings::read(self.instance, names, self.deadline) {
            Ok(settings) => self.complaints_of(&settings),
            Err(error) => vec![Failure::new(ExitCode::NotInstalled, error.to_string())],
        }
    }

    fn complaints_of(&self, settings: &Settings) -> Vec<Failure> {
        match self.node.name() {
            Ok(node) => {
                complaints(settings, &node).into_iter().map(|text| Failure::new(ExitCode::NotInstalled, text)).collect()
            }
            Err(failure) => vec![failure],
        }
    }
}

/// Combines failures into one, with all the reasons and the exit code of the first.
pub(crate) fn all_in_one(failures: &[Failure]) -> Result<(), Failure> {
    let Some(first) = failures.first() else { return Ok(()) };
    let reasons: Vec<_> = failures.iter().map(ToString::to_string).collect();
    Err(Failure::new(first.code(), reasons.join(" | ")))
}
