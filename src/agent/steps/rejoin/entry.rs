//! What has to happen before a stopped instance is started: nothing, a rewind, or a clone.

use std::time::Duration;

use super::plan::{Planner, Preparation};
use super::words::{WAITING, in_words};
use crate::agent::context::Context;
use crate::agent::fallback::Fallback;
use crate::agent::steps::election::final_position::FinalPositions;
use crate::agent::steps::server::overrides::Overrides;
use crate::instance::Instance;
use crate::instance::files::data_directory;
use crate::instance::rejoin::supervisor::{self, Rejoining};
use crate::instance::rejoin::{Marker, Task};
use crate::ocf::Request;
use crate::policy::rejoin::attempt::{self, Attempt};
use crate::policy::rejoin::next::{AtStart, at_start};
use crate::policy::rejoin::standing::Trouble;
use crate::survey::directory::Directory;
use crate::survey::primary::Primaries;
use crate::survey::rejoin::Comparison;
use crate::survey::stage::{change_of, stage_of};
use crate::sys::Deadline;
use crate::types::{Failure, Record};

/// The result of comparing this instance with the primary.
enum Compared {
    /// There is no primary.
    NoPrimary,
    /// This instance can follow the primary.
    CanFollow,
    /// This instance cannot follow the primary.
    Trouble(Trouble, Record),
}

/// Decides what has to happen before a server is launched.
pub(crate) struct Entry<'a> {
    request: &'a Request,
    instance: &'a Instance,
    deadline: Deadline,
    comparison: Comparison<'a>,
    directory: Directory<'a>,
    final_position: FinalPositions<'a>,
    overrides: Overrides<'a>,
    planner: Planner<'a>,
    primaries: Primaries<'a>,
}

impl<'a> Entry<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            request: &context.request,
            instance: &context.node.instance,
            deadline: context.node.deadline,
            comparison: Comparison::new(&context.node),
            directory: Directory::new(&context.node),
            final_position: FinalPositions::new(context),
            overrides: Overrides::new(context),
            planner: Planner::new(context),
            primaries: Primaries::new(&context.node),
        }
    }

    /// Resumes an interrupted rejoin. The current state of the cluster decides, whatever was planned.
    fn resume(&self, marker: &Marker) -> Result<Preparation, Failure> {
        let primary = self.primaries.promoted().or_warn(None);
        match attempt::next(&self.comparison.attempt_facts(marker, primary.as_ref())?) {
            Attempt::Replan if self.request.in_cluster() => {
                self.planner.call_off_request(marker);
                self.prepare_stopped(Some(marker))
            }
            Attempt::Replan => self.planner.remove_marker(),
            Attempt::Wait => {
                log::warn!("{} cannot continue: there is no primary", in_words(marker));
                Ok(Preparation::UnderWay)
            }
            Attempt::Refuse(why) => Err(Failure::generic(why)),
            going @ (Attempt::Resume | Attempt::Clone) => {
                log::info!("resuming the interrupted rejoin: {}", marker.why);
                self.planner.run_worker(&self.planner.next_marker(&going, marker, primary.as_ref())?)
            }
        }
    }

    /// Prepares a stopped instance for its start: begins or resumes a rewind or clone if one is needed.
    pub(crate) fn prepare(&self) -> Result<Preparation, Failure> {
        let rejoining = supervisor::rejoining(self.instance)?;
        let is_empty = || data_directory::is_empty(self.instance);
        match at_start(stage_of(&rejoining), is_empty, |marker| change_of(self.instance, marker)) {
            AtStart::Check => self.prepare_without_marker(),
            AtStart::End => self.end_and_prepare(),
            AtStart::EndForReplacement => {
                log::info!("the data directory that could not follow was replaced; checking the new one");
                self.end_and_prepare()
            }
            AtStart::RemoveCopy(marker) => self.remove_copy(marker).and_then(|()| self.end_and_prepare()),
            AtStart::AwaitWorker(marker) => self.planner.await_worker(marker),
            AtStart::Resume(marker) => self.resume(&self.planner.renew_marker(marker)?),
            // The marker stays until the server answers: its recovery may outlast this action.
            AtStart::Launch(marker) => match self.planner.replan_if_futile(marker)? {
                Some(again) => self.resume(&again),
                None => Ok(Preparation::Launch(None)),
            },
        }
    }

    fn remove_copy(&self, marker: &Marker) -> Result<(), Failure> {
        let data = self.instance.data_directory().display();
        log::warn!("{data} was filled while a clone was pending; checking that instance and removing the copy");
        let removed = supervisor::remove_copies(self.instance, marker, self.deadline);
        removed.map_err(|e| Failure::generic(format!("cannot remove the copy from {data}: {e}")))
    }

    fn end_and_prepare(&self) -> Result<Preparation, Failure> {
        self.planner.remove_marker().and_then(|_| self.prepare_without_marker())
    }

    fn prepare_without_marker(&self) -> Result<Preparation, Failure> {
        if self.request.in_cluster() { self.prepare_stopped(None) } else { Ok(Preparation::Launch(None)) }
    }

    /// Fails for a half rewound or half cloned directory, which must never be started.
    pub(crate) fn refuse_half_made(&self) -> Result<(), Failure> {
        match supervisor::rejoining(self.instance)? {
            Rejoining::No | Rejoining::Done(_) => Ok(()),
            Rejoining::Waiting(_) => {
                let data = self.instance.data_directory().display();
                Err(Failure::generic(format!(
                    "{data} is empty and waits for a primary to be cloned from; this node cannot be the primary"
                )))
            }
            Rejoining::UnderWay(marker) | Rejoining::Interrupted(marker) => {
                let (data, why) = (self.instance.data_directory().display(), marker.why);
                Err(Failure::generic(format!("{data} is being rewound or cloned and cannot be started yet: {why}")))
            }
        }
    }

    /// Prepares an instance with no rejoin in progress. `old` is the marker of an attempt that changed nothing.
    fn prepare_stopped(&self, old: Option<&Marker>) -> Result<Preparation, Failure> {
        if self.directory.may_wait_for_primary()? {
            return self.clone_or_wait();
        }
        let overrides = match self.compare_with_primary(old)? {
            Compared::Trouble(trouble, primary) => return self.planner.repair(&trouble, &primary, old),
            Compared::NoPrimary if old.is_some_and(|old| old.done_before().is_some()) => None,
            Compared::NoPrimary => self.overrides.prepare_start_without_primary(false),
            Compared::CanFollow => None,
        };
        if old.is_some() {
            log::info!("this instance can be started now; cancelling the planned rejoin");
            self.planner.remove_marker()?;
        }
        Ok(Preparation::Launch(overrides))
    }

    /// What keeps this stopped instance from following the primary.
    fn compare_with_primary(&self, old: Option<&Marker>) -> Result<Compared, Failure> {
        let primary = self.primaries.published(self.deadline.at_most(Duration::from_secs(5))).or_warn(None);
        let Some(primary) = primary else { return Ok(Compared::NoPrimary) };
        let trouble = match old {
            Some(old) => self.comparison.after_attempt(old, &primary).or_warn(None),
            None => self.comparison.of_stopped(&primary).or_warn(None),
        };
        match trouble {
            Some(trouble) if self.primaries.is_promoted(&primary.primary)? => Ok(Compared::Trouble(trouble, primary)),
            Some(_) => Ok(Compared::NoPrimary),
            None => Ok(Compared::CanFollow),
        }
    }

    /// Clones into an empty directory, or waits for a primary. If the cluster does not answer now, a later monitor asks
    /// again.
    fn clone_or_wait(&self) -> Result<Preparation, Failure> {
        if let Some(primary) = self.primaries.promoted().or_warn(None) {
            return self.planner.repair(&Trouble::Empty, &primary, None);
        }
        self.final_position.record_published_position();
        let marker = self.planner.new_marker(Task::Clone, &Trouble::Empty)?;
        supervisor::plan_rejoin(self.instance, marker, self.deadline)?;
        let data = self.instance.data_directory().display();
        log::warn!("{data} is empty and there is no primary: {WAITING}; this node does not vote until then");
        Ok(Preparation::UnderWay)
    }
}
