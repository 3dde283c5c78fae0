//! `monitor`: reports the state of the instance. On the primary it also maintains the promotion scores.

use std::time::Duration;

use super::context::{Context, Outcome};
use super::notes::{Notebook, Notes};
use super::steps::archiving::Archiving;
use super::steps::blind::Blind;
use super::steps::change::settings::Configuration;
use super::steps::election::candidacy::Candidacy;
use super::steps::election::final_position::FinalPositions;
use super::steps::election::unmonitored::Unmonitored;
use super::steps::elsewhere::Elsewhere;
use super::steps::follow::Follower;
use super::steps::primary::origin::Provenance;
use super::steps::primary::scores::Scoring;
use super::steps::rejoin::monitor::RejoinMonitor;
use super::steps::rejoin::repair::Repair;
use super::steps::report::{Report, healthy};
use super::steps::server::recovery::CrashRecovery;
use super::steps::server::unarchived::Unarchived;
use super::steps::slots::upkeep::Slots;
use super::steps::standby::Standby;
use super::steps::sync::gate::Gate;
use super::steps::sync::upkeep::Upkeep;
use crate::agent::steps::rejoin::listing::Listing;
use crate::cluster::attributes;
use crate::instance::files::signal_file;
use crate::instance::process::{launch, processes, progress};
use crate::instance::{Instance, Session, Watch};
use crate::ocf::Request;
use crate::policy::condition::Condition;
use crate::policy::lifecycle::monitor::{Answer, Recovery, recovering, suspension};
use crate::survey::node::Node;
use crate::survey::server::{self, Observed};
use crate::sys::{Deadline, ms_since_boot};
use crate::types::{ExitCode, Failure, Role, Timeline};

/// What a monitor finds, unless it is a failure.
enum Found {
    /// A rejoin is in progress, and has given this answer.
    Rejoining(ExitCode),
    /// The state of the server.
    Server(Observed),
}

/// The action `monitor`.
pub(super) struct Monitor<'a> {
    request: &'a Request,
    node: &'a Node,
    instance: &'a Instance,
    notes: &'a Notebook,
    deadline: Deadline,
    archiving: Archiving<'a>,
    blind: Blind<'a>,
    candidacy: Candidacy<'a>,
    elsewhere: Elsewhere<'a>,
    final_position: FinalPositions<'a>,
    follow: Follower<'a>,
    gate: Gate<'a>,
    listing: Listing<'a>,
    repair: Repair<'a>,
    provenance: Provenance<'a>,
    recovery: CrashRecovery<'a>,
    rejoin: RejoinMonitor<'a>,
    report: Report<'a>,
    scores: Scoring<'a>,
    slots: Slots<'a>,
    standby: Standby<'a>,
    sync: Upkeep<'a>,
    unarchived: Unarchived<'a>,
    unmonitored: Unmonitored<'a>,
    configuration: Configuration<'a>,
}

impl<'a> Monitor<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            request: &context.request,
            node: &context.node,
            instance: &context.node.instance,
            notes: &context.notes,
            deadline: context.node.deadline,
            archiving: Archiving::new(context),
            blind: Blind::new(context),
            candidacy: Candidacy::new(context),
            elsewhere: Elsewhere::new(context),
            final_position: FinalPositions::new(context),
            follow: Follower::new(context),
            gate: Gate::new(context),
            listing: Listing::new(context),
            repair: Repair::new(context),
            provenance: Provenance::new(context),
            recovery: CrashRecovery::new(context),
            rejoin: RejoinMonitor::new(context),
            report: Report::new(context),
            scores: Scoring::new(context),
            slots: Slots::new(context),
            standby: Standby::new(context),
            sync: Upkeep::new(context),
            unarchived: Unarchived::new(context),
            unmonitored: Unmonitored::new(context),
            configuration: Configuration::new(context),
        }
    }

    /// Reports whether the instance runs, and in which role. A rejoin in progress answers for itself; otherwise the
    /// server is observed, with a short wait for transient states. A recurring monitor then does the upkeep: scores on
    /// the primary, following and repair on a standby, slots and archiving on both. A probe republishes what a restart
    /// of Pacemaker may have wiped.
    pub(crate) fn run(&self) -> Outcome {
        let probe = self.request.meta.probe;
        if probe {
            // This node may have been out of the cluster while its instance kept running.
            self.notes.change(|notes| (notes.here, notes.kept_in_doubt) = (false, true));
        }
        launch::cut_log(self.instance);
        let found = match self.rejoin.advance() {
            Some(outcome) => Found::Rejoining(outcome?),
            None => Found::Server(server::observe_patiently(self.node, probe)?),
        };
        let code = match found {
            Found::Rejoining(code) => code,
            Found::Server(Observed::Stopped) => ExitCode::NotRunning,
            Found::Server(Observed::Recovering(mut watch)) => self.look_after_recovery(&mut watch)?,
            Found::Server(Observed::Running { role, session, refused }) => {
                if role == Role::Standby {
                    self.fail_when_suspended()?;
                }
                let login_refused = self.report.note_login_refused(refused.as_deref().map(|why| (role, why)));
                if refused.is_none() {
                    self.warn_of_renamed();
                }
                if probe || !self.request.in_cluster() {
                    self.show_again(role);
                    healthy(role)
                } else if self.report.note_deep_monitor() {
                    healthy(role)
                } else {
                    self.recovery.recovered();
                    processes::take_out_of_session(self.instance);
                    if role == Role::Standby {
                        self.candidacy.stand_again();
                    }
                    let condition = match (role, &session) {
                        (Role::Primary, Some(session)) => self.look_after_primary(session)?,
                        (Role::Standby, Some(session)) => self.look_after_standby(session),
                        (Role::Primary, None) => {
                            let waiting = self.sync.look_after_restricted();
                            waiting.or(self.blind.look_after(role))
                        }
                        (Role::Standby, None) => {
                            self.standby.look_after_restricted();
                            self.blind.look_after(role)
                        }
                    };
                    self.configuration.look_after(session.as_ref());
                    condition.or(login_refused).map_or(healthy(role), |condition| self.report.publish(&condition))
                }
            }
        };
        if probe && code == ExitCode::NotRunning {
            self.final_position.record_after_probe();
            self.unmonitored.record_down_in_maintenance();
        } else if !probe && code != ExitCode::NotRunning {
            self.unmonitored.note_monitored();
        }
        Ok(code)
    }

    /// Warns if the data directory was renamed: the server keeps running, but would not survive a restart.
    fn warn_of_renamed(&self) {
        let data = self.instance.data_directory();
        if !data.exists() {
            let data = data.display();
            self.notes.warn_once(&format!(
                "{data} no longer exists, but its server is still running; rename the directory back before the \
                 server is stopped"
            ));
        }
    }

    /// Fails a standby whose WAL receiver or startup process is suspended: it looks healthy but makes no progress.
    fn fail_when_suspended(&self) -> Result<(), Failure> {
        let found = progress::suspended_follower(self.instance);
        let now = ms_since_boot();
        let before = self.notes.load();
        let judged = found.map(|(pid, title)| (pid, title, suspension(pid, before.suspended, now)));
        let suspended = judged.as_ref().map(|(pid, _, (since, _))| (*pid, *since));
        self.notes.save(&Notes { suspended, ..before.clone() }, &before);
        let Some((pid, title, (_, true))) = judged else { return Ok(()) };
        Err(Failure::generic(format!(
            "process {pid} ({title}) is suspended by a signal or a debugger, so this standby makes no progress; it \
             must be restarted"
        )))
    }

    /// Tracks a recovery that outlasts this monitor, and fails it if it is stuck. Otherwise the server may be restarted
    /// without its overrides, or stand for election.
    fn look_after_recovery(&self, watch: &mut Watch) -> Outcome {
        let role = if signal_file::has_standby_signal(self.instance) { Role::Standby } else { Role::Primary };
        let recovery = Recovery {
            role,
            idle: self.recovery.track_idle_time(watch),
            is_suspended: progress::recovery_is_suspended(self.instance),
            is_elsewhere: role == Role::Primary && self.elsewhere.successor(None).is_some(),
        };
        match recovering(&recovery) {
            Answer::Failed(code, why) => Err(Failure::new(code, why)),
            _ if self.request.meta.probe || !self.request.in_cluster() => Ok(healthy(role)),
            _ => {
                if let Some(condition) = self.repair.repair_closed()? {
                    return Ok(self.report.publish(&condition));
                }
                let why_not = if role == Role::Standby { self.candidacy.stand_while_recovering() } else { None };
                Ok(self
                    .report
                    .publish(&why_not.map_or_else(|| Condition::recovering(role), Condition::not_to_be_promoted)))
            }
        }
    }

    /// Republishes this node's attributes. A probe that finds the instance running follows a restart of Pacemaker or of
    /// its controller. What was published before may be gone, and a failover needs the promotion scores first.
    fn show_again(&self, role: Role) {
        self.notes.change(Notes::publish_all_again);
        if !self.request.in_cluster() {
            return;
        }
        if let Err(error) = attributes::resend(self.deadline.at_most(Duration::from_secs(2))) {
            log::warn!("the node's attributes may be missing in the cluster configuration: {error}");
        }
        if role == Role::Primary {
            self.blind.keep_score_of_promoted();
        }
    }

    /// The upkeep of a primary. It fails the monitor only if WAL does not reach the disk.
    fn look_after_primary(&self, session: &Session) -> Result<Option<Condition>, Failure> {
        if let Some(disowned) = self.provenance.settle_origin_and_warn(session) {
            return Ok(Some(disowned));
        }
        let condition = self.scores.update(session);
        // What follows may need the disk.
        if condition.is_some() {
            self.scores.fail_when_unflushed(session)?;
        }
        let condition = self.sync.look_after(session, condition);
        let published = self.notes.load().published_timeline;
        self.candidacy.note_here(Role::Primary, published.map(Timeline));
        self.slots.maintain(Role::Primary, session);
        self.archiving.archive_past_partial(session);
        self.archiving.archive_placeholders(session);
        self.unarchived.look_after(session, Role::Primary, false);
        self.listing.update();
        Ok(condition)
    }

    /// The upkeep of a standby. It never fails the monitor.
    fn look_after_standby(&self, session: &Session) -> Option<Condition> {
        self.gate.attach_late();
        self.follow.follow_unless_streaming(session);
        let condition = self.standby.look_after(session);
        self.slots.maintain(Role::Standby, session);
        self.archiving.archive_past_partial(session);
        condition
    }
}
