//! Starting a server with overrides of its configuration, and deciding when to give up its archive.

use std::time::Duration;

use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::agent::steps::election::exclusion::Exclusion;
use crate::agent::steps::election::lineage::Lineage;
use crate::instance::Instance;
use crate::instance::files::{control, settings};
use crate::instance::process::{options, progress};
use crate::instance::wal::timelines;
use crate::policy::election::candidacy::{Objection, objection};
use crate::policy::election::durable::Durable;
use crate::policy::lifecycle::overrides::{
    Archive, COMMANDS, Override, Stopped, archive, may_give_up_archive, misleading, second_try, without_primary,
};
use crate::policy::lifecycle::progress::STALLED;
use crate::survey::ledger::Ledger;
use crate::survey::node::Node;
use crate::survey::rejoin::Comparison;
use crate::survey::timeline::Timelines;
use crate::sys::Deadline;
use crate::types::{Failure, Timeline};

pub(crate) const QUESTIONS: Duration = Duration::from_secs(5);

/// Chooses the options that override the server's configuration.
pub(crate) struct Overrides<'a> {
    node: &'a Node,
    instance: &'a Instance,
    deadline: Deadline,
    comparison: Comparison<'a>,
    exclusion: Exclusion<'a>,
    ledger: Ledger<'a>,
    lineage: Lineage<'a>,
    timelines: Timelines<'a>,
}

impl<'a> Overrides<'a> {
    #[inline(never)]
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            node: &context.node,
            instance: &context.node.instance,
            deadline: context.node.deadline,
            comparison: Comparison::new(&context.node),
            exclusion: Exclusion::new(context),
            ledger: Ledger::new(&context.node),
            lineage: Lineage::new(context),
            timelines: Timelines::new(&context.node),
        }
    }

    /// The overrides for a stopped instance while there is no primary. One that `is_elected` is about to be promoted;
    /// any other may first disqualify itself for having been absent.
    pub(crate) fn prepare_start_without_primary(&self, is_elected: bool) -> Option<Override> {
        let deadline = self.deadline.at_most(QUESTIONS);
        let control = control::read(self.instance, deadline).map_err(|e| log::warn!("{e}")).ok()?;
        let own = timelines::youngest_timeline(self.instance, &control);
        let durable = self.ledger.durable().known();
        let last = durable.as_ref().and_then(|durable| durable.record.as_ref());
        let last = last.filter(|last| last.history.last().timeline > own);
        let may_restore = || is_elected || self.record_absence(own, durable.as_ref());
        let leads_on = last.map(|last| self.comparison.of_stopped(last).or_warn(None).is_none() && may_restore());
        let fork = durable.as_ref().and_then(|durable| self.lineage.fork_of(own, durable));
        let stopped = Stopped { is_fork: fork.is_some(), clean: control.was_stopped_cleanly(), leads_on, own };
        let overrides = without_primary(stopped, || self.restores_to_latest(deadline));
        if let Some(fork) = fork {
            log::warn!(
                "this instance left the cluster's timelines at {} for one that Pacemaker did not create; starting it \
                 without an upstream, so that it does not mix two timelines of the same number",
                fork.end
            );
        }
        overrides
    }

    /// Puts on record that this instance was absent during the last primary's timeline; returns `false` if that fails.
    /// WAL from the archive would hide the absence, and may lack the end of that timeline.
    fn record_absence(&self, own: Timeline, durable: Option<&Durable>) -> bool {
        let deadline = self.deadline.at_most(QUESTIONS);
        let note = |durable: &Durable| {
            let on_record = self.ledger.on_record_for(durable, std::iter::once(own)).map_err(Failure::of)?;
            match objection(&self.node.name()?, Some(own), &on_record) {
                Some(Objection::LacksTimeline { theirs, primary, .. }) if self.restores_to_latest(deadline) => {
                    let why = format!(
                        "{primary} was the primary on timeline {theirs} then, and the archive may lack the end of that"
                    );
                    self.exclusion.disqualify_self(why, deadline)
                }
                _ => Ok(()),
            }
        };
        let noted = durable.map_or(Ok(()), note);
        noted.map_err(|failure| log::warn!("cannot record yet that this instance was absent: {failure}")).is_ok()
    }

    /// The overrides for a second attempt after the server exited during startup; `None` if there is to be no second
    /// attempt.
    pub(crate) fn overrides_after_exit(&self, first: Option<Override>, words: &str) -> Option<Option<Override>> {
        let deadline = self.deadline.at_most(QUESTIONS);
        let second = second_try(first, words, self.timelines.own_timeline(deadline).known()?, || {
            self.restores_to_latest(deadline)
        })?;
        let how = second.map_or("as it is configured".to_owned(), |second| second.to_string());
        let cause = misleading(words).map(|timeline| {
            format!(": restore_command finds {:08X}.history, of a timeline foreign to this instance", timeline.0)
        });
        let cause = cause.unwrap_or_default();
        log::warn!("the server exited during startup: {words}; trying once more {how}{cause}");
        Some(second)
    }

    fn restores_to_latest(&self, deadline: Deadline) -> bool {
        let settings = settings::read(self.instance, &["restore_command", "recovery_target_timeline"], deadline);
        let settings = settings.map_err(|e| log::warn!("{e}")).unwrap_or_default();
        let get = |name: &str| settings.get(name).map_or("", String::as_str);
        !get("restore_command").is_empty() && get("recovery_target_timeline") == "latest"
    }

    /// What the archive is doing for a startup process that has been idle this long.
    pub(crate) fn archive(&self, idle: Duration) -> Archive {
        let found = if idle >= STALLED { archive(progress::fetches_for(self.instance), idle) } else { Archive::Quiet };
        if found == Archive::Hangs && !self.gives_up_archive() { Archive::Quiet } else { found }
    }

    /// Whether the server can be restarted without its archive. If so, logs that it will be.
    pub(crate) fn gives_up_archive(&self) -> bool {
        let settings = settings::read(self.instance, &COMMANDS, self.deadline.at_most(QUESTIONS));
        if !may_give_up_archive(&settings.map_err(|e| log::warn!("{e}")).unwrap_or_default()) {
            return false;
        }
        let s = progress::fetches_for(self.instance).unwrap_or_default().as_secs();
        log::warn!(
            "restore_command has not returned for {s} s and blocks the server; restarting the server without its \
             archive; when the archive works again, restart the resource on this node"
        );
        true
    }

    /// Whether the running server was started without its archive.
    pub(crate) fn runs_without_archive(&self) -> bool {
        matches!(options::overrides(self.instance), Some(Override::WithoutArchive(_)))
    }
}
