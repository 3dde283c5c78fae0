//! Restarts the server on request, in the role that it has.

use std::time::Duration;

use super::settings::Configuration;
use crate::agent::context::{Context, out_of_time};
use crate::agent::notes::Notebook;
use crate::agent::steps::primary::origin::Provenance;
use crate::agent::steps::server::give_way::Check;
use crate::agent::steps::server::launch::Launch;
use crate::agent::steps::server::shutdown::Shutdown;
use crate::instance::files::{settings, signal_file};
use crate::instance::process::{launch, progress, stale_pid};
use crate::instance::server::error::SqlError;
use crate::instance::server::{connect, loaded, observe, standbys};
use crate::instance::{Instance, Session};
use crate::ocf::Request;
use crate::policy::change::orders::objection_to_restart;
use crate::policy::election::origin::Origin;
use crate::survey::node::{Node, ONE_LOOK};
use crate::sys::{Deadline, Pace};
use crate::types::{Failure, Reply, Role, State};

/// Stops the server and starts it again.
pub(super) struct Restart<'a> {
    request: &'a Request,
    node: &'a Node,
    instance: &'a Instance,
    notes: &'a Notebook,
    deadline: Deadline,
    configuration: Configuration<'a>,
    launch: Launch<'a>,
    provenance: Provenance<'a>,
    shutdown: Shutdown<'a>,
}

impl<'a> Restart<'a> {
    pub(super) fn new(context: &'a Context) -> Self {
        Self {
            request: &context.request,
            node: &context.node,
            instance: &context.node.instance,
            notes: &context.notes,
            deadline: context.node.deadline,
            configuration: Configuration::new(context),
            launch: Launch::new(context),
            provenance: Provenance::new(context),
            shutdown: Shutdown::new(context),
        }
    }

    /// Restarts a server that has this role.
    pub(super) fn run(&self, role: Role) -> Reply {
        let found = observe::observe(self.instance, self.deadline.at_most(ONE_LOOK));
        if let Err(why) = self.prepare(role, &found.state, found.session.as_ref()) {
            return Reply::Refused(why);
        }
        let restarted = match role {
            Role::Standby => self.shutdown.stop_for_restart().and_then(|()| self.launch.become_standby(Check::Nothing)),
            Role::Primary => {
                let restarted = self.restart_primary(found.session);
                // Also one that is still starting.
                self.notes.change(|notes| notes.promoted_server = progress::postmaster_identity(self.instance));
                restarted
            }
        };
        if let Err(failure) = restarted {
            return Reply::Failed(failure.to_string());
        }
        self.configuration.look_after(connect::connect(self.instance, self.deadline.at_most(ONE_LOOK)).ok().as_ref());
        self.notes.load().unstartable.map_or(Reply::Done, |(_, why)| Reply::Failed(why))
    }

    /// All that can be done while the server still serves.
    fn prepare(&self, role: Role, state: &State, session: Option<&Session>) -> Result<(), String> {
        let time = if self.request.meta.interval_ms > 0 { Duration::ZERO } else { self.request.meta.timeout };
        objection_to_restart(role, state, time).map_or(Ok(()), Err)?;
        let readable = settings::read(self.instance, &["port"], self.deadline.at_most(ONE_LOOK));
        readable.map_err(|error| format!("the server would not start again: {error}"))?;
        let Some(session) = session else { return Ok(()) };
        if let Some(mistake) = loaded::mistake_in_hba(session, self.deadline.at_most(ONE_LOOK)) {
            return Err(format!("the server would not start again: pg_hba.conf, line {mistake}"));
        }
        if role == Role::Primary {
            self.check_primary(session)?;
        }
        // Otherwise the shutdown would have this to write, and be cut short. It goes on after a refusal.
        let patience = self.deadline.at_most(self.deadline.remaining() / 3);
        match connect::connect(self.instance, self.deadline).and_then(|session| session.checkpoint(patience)) {
            Ok(()) | Err(SqlError::Refused(_)) => Ok(()),
            Err(error) => Err(format!("its checkpoint has not ended yet: {error}; try again")),
        }
    }

    fn check_primary(&self, session: &Session) -> Result<(), String> {
        if self.provenance.settle_origin(session, self.deadline).map_err(|e| e.to_string())? == Origin::ByHand {
            return Err(self.provenance.by_hand_in_words());
        }
        if signal_file::has_standby_signal(self.instance) || signal_file::has_recovery_signal(self.instance) {
            return Err("the primary's data directory has a standby.signal or recovery.signal; remove it".to_owned());
        }
        Ok(())
    }

    /// The only start as a primary. Pacemaker promotes nobody while this action runs, unless it has fenced this node. If
    /// the action is killed, the instance is recovered like any failed primary. So is one that does not start: earlier
    /// settings are only tried on a standby, since commits may depend on the present ones.
    fn restart_primary(&self, session: Option<Session>) -> Result<(), Failure> {
        let decoding = session.and_then(|session| standbys::decoding(&session, self.deadline.at_most(ONE_LOOK)).ok());
        self.configuration.prepare_launch();
        self.shutdown.end(self.deadline.remaining() * 6 / 10, &decoding.unwrap_or_default(), &|| false)?;
        if let Some(words) = self.launch_primary()? {
            return Err(Failure::generic(format!("the server exited during startup: {words}")));
        }
        self.configuration.note_started();
        Ok(())
    }

    /// Waits until the server answers, or returns its last words.
    fn launch_primary(&self) -> Result<Option<String>, Failure> {
        stale_pid::remove(self.instance, self.deadline).map_err(Failure::of)?;
        log::info!("starting the server again as the primary");
        let mut server = launch::spawn(self.instance, &[]).map_err(Failure::of)?;
        let patience = self.deadline.at_most(self.deadline.remaining().saturating_sub(ONE_LOOK));
        let mut pace = Pace::up_to(Duration::from_millis(25));
        while !matches!(self.node.state(), State::Running(_) | State::Restricted { .. }) {
            if server.ended().is_some() {
                return Ok(Some(launch::last_words(self.instance, &server)));
            }
            if !pace.step(patience) {
                return Err(out_of_time(self.request, "the server is still starting"));
            }
        }
        Ok(None)
    }
}
