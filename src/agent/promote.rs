//! `promote`: the last guard of the election, then the promotion itself.

use std::time::{Duration, Instant};

use super::context::{Context, Outcome, out_of_time};
use super::steps::change::role::SecondPromotion;
use super::steps::election::confirmation::Confirmation;
use super::steps::primary::origin::Provenance;
use super::steps::primary::promotion::Promoter;
use super::steps::server::give_way::{Check, GiveWay};
use super::steps::server::launch::Launch;
use super::steps::server::overrides::Overrides;
use super::steps::server::relaunch::Relaunch;
use crate::instance::process::progress;
use crate::instance::server::observe;
use crate::instance::{Instance, Session};
use crate::ocf::Request;
use crate::policy::election::origin::Origin;
use crate::policy::lifecycle::overrides::Archive;
use crate::policy::lifecycle::progress::STALLED;
use crate::policy::lifecycle::promote::{Step, next};
use crate::policy::lifecycle::start::{self, RECOVERY};
use crate::survey::position::Positions;
use crate::sys::{Deadline, Pace};
use crate::types::{ExitCode, Failure, State};

/// How often to check whether a server that accepts no connections has replayed its WAL.
const BETWEEN_LOOKS: Duration = Duration::from_secs(1);

/// The action `promote`.
pub(super) struct Promote<'a> {
    request: &'a Request,
    instance: &'a Instance,
    deadline: Deadline,
    confirmation: Confirmation<'a>,
    give_way: GiveWay<'a>,
    launch: Launch<'a>,
    overrides: Overrides<'a>,
    positions: Positions<'a>,
    promotion: Promoter<'a>,
    provenance: Provenance<'a>,
    relaunch: Relaunch<'a>,
    second_promotion: SecondPromotion<'a>,
}

impl<'a> Promote<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            request: &context.request,
            instance: &context.node.instance,
            deadline: context.node.deadline,
            confirmation: Confirmation::new(context),
            give_way: GiveWay::new(context),
            launch: Launch::new(context),
            overrides: Overrides::new(context),
            positions: Positions::new(&context.node),
            promotion: Promoter::new(context),
            provenance: Provenance::new(context),
            relaunch: Relaunch::new(context),
            second_promotion: SecondPromotion::new(context),
        }
    }

    /// Makes this standby the primary. Starts the server if it is down and waits for its recovery, then has the
    /// election confirmed and promotes. A hanging archive causes a restart without it; a stuck server fails the action
    /// early if another node can take over. An existing primary is accepted only if the agent promoted it.
    pub(crate) fn run(&self) -> Outcome {
        let mut launched = self.relaunch.as_noted();
        let mut pace = Pace::up_to(Duration::from_millis(25));
        let (mut watch, mut stand_ins, mut elected) = (None, None, None);
        let (mut look, mut answered) = (Instant::now() + RECOVERY, Instant::now());
        loop {
            let found = observe::observe(self.instance, self.deadline.at_most(Duration::from_secs(2)));
            self.give_way.fail_if_unresponsive(&found.state, &mut answered, Check::Nothing)?;
            let mut step = next(&found.state);
            if found.state == State::Starting && Instant::now() >= look {
                look = Instant::now() + BETWEEN_LOOKS;
                if self.relaunch.leave_foreign_timeline(&mut launched)? {
                    watch = None;
                    continue;
                }
                if self.positions.is_replayed_but_closed() {
                    log::warn!("the server has replayed its WAL but accepts no connections yet; promoting it anyway");
                    step = Step::Elect;
                }
            }
            let waits_for = match step {
                Step::Done => return self.settle_existing_primary(found.session.as_ref()),
                Step::Elect => {
                    if self.promotion.promote_standby(found.session.as_ref(), &mut launched, &mut elected)? {
                        return Ok(ExitCode::Success);
                    }
                    (watch, answered) = (None, Instant::now());
                    continue;
                }
                Step::Start(step) => {
                    if step == start::Step::Launch {
                        self.relaunch.begin_without_primary(&mut launched);
                    }
                    self.launch.take_step(step, Check::Nothing, &mut launched)?
                }
            };
            let startup = watch.get_or_insert_with(|| progress::watch_startup(self.instance));
            match self.overrides.archive(startup.idle_for()) {
                Archive::Hangs => {
                    self.relaunch.leave_archive(&mut launched)?;
                    self.relaunch.note_relaunch(&launched);
                    watch = None;
                    continue;
                }
                Archive::Quiet if startup.idle_for() >= STALLED => {
                    let stand_ins = stand_ins.get_or_insert_with(|| self.confirmation.stand_ins_by_votes());
                    self.promotion.yield_if_stuck(startup, stand_ins, &waits_for)?;
                }
                Archive::Quiet | Archive::Fetches => {}
            }
            if !pace.step(self.deadline) {
                return Err(out_of_time(self.request, &waits_for));
            }
        }
    }

    /// Succeeds if an earlier action ordered the promotion. Fails for a manual one, which bypassed the election.
    fn settle_existing_primary(&self, session: Option<&Session>) -> Outcome {
        match session
            .filter(|_| self.request.in_cluster())
            .map(|session| self.provenance.settle_origin(session, self.deadline))
        {
            None | Some(Ok(Origin::Ours)) => {
                if self.request.in_cluster() {
                    self.second_promotion.discard_votes();
                }
                Ok(ExitCode::Success)
            }
            Some(Ok(Origin::ByHand)) => Err(Failure::generic(self.provenance.by_hand_in_words())),
            Some(Err(failure)) => Err(failure),
        }
    }
}
