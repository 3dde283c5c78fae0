//! The checks of `start` and `validate-all`: what would keep this node from working in the cluster.

use super::follow::Follower;
use crate::agent::context::Context;
use crate::cluster::{Cluster, record};
use crate::instance::process::shutdown;
use crate::instance::{Instance, Session};
use crate::ocf::Request;
use crate::policy::lifecycle::misconfigured::{Verdict, verdict};
use crate::policy::lifecycle::stop::budget;
use crate::policy::settings::{NEEDED_TO_START, advice_on_order, complaints_of_clone};
use crate::survey::node::{Node, ONE_LOOK};
use crate::survey::primary::Primaries;
use crate::survey::requirements::{
    complaint_of_privileges, complaints_of, complaints_of_settings, complaints_of_start,
};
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
        Some(advice_on_order(&order))
    }

    /// Fails on the problems that `start` checks for before it starts the server.
    pub(crate) fn refuse_bad_environment(&self) -> Result<(), Failure> {
        all_in_one(&[complaints_of_start(self.node), self.complaints_of_clone()].concat())
    }

    /// The problems with the clone's options.
    pub(crate) fn complaints_of_clone(&self) -> Vec<Failure> {
        let meta = &self.request.meta;
        let complaints = complaints_of_clone(meta.promotable, meta.notify, meta.promoted_max);
        complaints.into_iter().map(|text| Failure::new(ExitCode::Arguments, text)).collect()
    }

    /// Stops a server that `start` has just started if its settings are unusable. Asking the server takes a
    /// millisecond; checking before the start would take one program run per setting.
    pub(crate) fn stop_if_misconfigured(&self, session: Option<&Session>) -> Result<(), Failure> {
        session.iter().for_each(|session| self.follow.correct_own_name(session));
        let asked = session.and_then(|session| session.settings(&NEEDED_TO_START, self.deadline).ok());
        let complete = asked.filter(|settings| settings.len() == NEEDED_TO_START.len());
        let mut complaints = match complete {
            Some(settings) => complaints_of(self.node, &settings),
            None => complaints_of_settings(self.node, &NEEDED_TO_START),
        };
        complaints.extend(session.and_then(|session| complaint_of_privileges(self.node, session)));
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
        self.stop_for(&complaints_of_settings(self.node, &["hot_standby"]))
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
}

/// Combines failures into one, with all the reasons and the exit code of the first.
pub(crate) fn all_in_one(failures: &[Failure]) -> Result<(), Failure> {
    let Some(first) = failures.first() else { return Ok(()) };
    let reasons: Vec<_> = failures.iter().map(ToString::to_string).collect();
    Err(Failure::new(first.code(), reasons.join(" | ")))
}
