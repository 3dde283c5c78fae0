//! Restarts the server on request, in the role that it has.

use std::time::Duration;

use super::configuration;
use crate::agent::context::Context;
use crate::agent::steps::primary::origin;
use crate::agent::steps::server::takeover::Check;
use crate::agent::steps::server::{startup, stopping};
use crate::instance::Session;
use crate::instance::files::{signal_file, validity};
use crate::instance::process::progress;
use crate::instance::server::error::SqlError;
use crate::instance::server::{connect, observe};
use crate::policy::change::orders::objection_to_restart;
use crate::policy::election::origin::Origin;
use crate::policy::next_start::Harm;
use crate::survey::next_start;
use crate::survey::node::ONE_LOOK;
use crate::types::{Failure, Reply, Role, State};

/// Restarts a server that has this role.
pub(super) fn run(cx: &Context, role: Role) -> Reply {
    let found = observe::observe(cx.instance(), cx.deadline().at_most(ONE_LOOK));
    if let Err(why) = prepare(cx, role, &found.state, found.session.as_ref()) {
        return Reply::Refused(why);
    }
    let restarted = match role {
        Role::Standby => stopping::stop_for_restart(cx).and_then(|()| startup::become_standby(cx, Check::Nothing)),
        Role::Primary => {
            let restarted = restart_primary(cx, found.session);
            // Also one that is still starting.
            cx.notes.change(|notes| notes.origin.note_promoted_server(progress::postmaster_identity(cx.instance())));
            restarted
        }
    };
    if let Err(failure) = restarted {
        return Reply::Failed(failure.to_string());
    }
    configuration::apply_and_publish(
        cx,
        connect::connect(cx.instance(), cx.deadline().at_most(ONE_LOOK)).ok().as_ref(),
    );
    cx.notes.load().configuration.unstartable.map_or(Reply::Done, |(_, why)| Reply::Failed(why))
}

/// All that can be done while the server still serves.
fn prepare(cx: &Context, role: Role, state: &State, session: Option<&Session>) -> Result<(), String> {
    let time = if cx.request.meta.interval_ms > 0 { Duration::ZERO } else { cx.request.meta.timeout };
    objection_to_restart(role, state, time).map_or(Ok(()), Err)?;
    check_files(cx, session)?;
    let Some(session) = session else { return Ok(()) };
    if role == Role::Primary {
        check_primary(cx, session)?;
    }
    // Otherwise the shutdown would have this to write, and be cut short. It goes on after a refusal.
    let time_limit = cx.deadline().at_most(cx.deadline().remaining() / 3);
    match connect::connect(cx.instance(), cx.deadline()).and_then(|session| session.checkpoint(time_limit)) {
        Ok(()) | Err(SqlError::Refused(_)) => Ok(()),
        Err(error) => Err(format!("its checkpoint has not ended yet: {error}; try again")),
    }
}

/// The command has gone by this node's last report, and the files may have been edited since.
pub fn check_files(cx: &Context, session: Option<&Session>) -> Result<(), String> {
    const NAME: &str = "listen_addresses";
    let deadline = cx.deadline().at_most((2 * ONE_LOOK).max(cx.deadline().remaining() / 4));
    let next =
        next_start::examine(&cx.node, session, deadline).ok_or("its files could not be read in time; try again")?;
    let running = session.and_then(|session| session.settings(&[NAME], deadline).ok()?.remove(NAME));
    let addresses = match next.listens_on {
        Some(_) => next_start::virtual_addresses(&cx.node, deadline),
        None => Vec::new(),
    };
    let own = cx.node.name().map_err(|failure| failure.to_string())?;
    if let Some(harm) = next.harm(&own, running.as_deref(), &addresses, next_start::binds_nonlocal(&addresses)) {
        return Err(harm.to_string());
    }
    match validity::fault_at_start(cx.instance(), cx.deadline().at_most(4 * ONE_LOOK)) {
        Some(why) => Err(Harm::Mistake { node: own, why }.to_string()),
        None => Ok(()),
    }
}

fn check_primary(cx: &Context, session: &Session) -> Result<(), String> {
    if origin::settle(cx, session, cx.deadline()).map_err(|e| e.to_string())? == Origin::ByHand {
        return Err(origin::by_hand_in_words(cx));
    }
    if signal_file::has_standby_signal(cx.instance()) || signal_file::has_recovery_signal(cx.instance()) {
        return Err("the primary's data directory has a standby.signal or recovery.signal; remove it".to_owned());
    }
    Ok(())
}

/// Pacemaker promotes nobody while this action runs, unless it has fenced this node. If
/// the action is killed, the instance is recovered like any failed primary. So is one that does not start: earlier
/// settings are only tried on a standby, since commits may depend on the present ones.
fn restart_primary(cx: &Context, session: Option<Session>) -> Result<(), Failure> {
    let senders = session.map(|session| stopping::outside_senders(cx, &session)).unwrap_or_default();
    configuration::prepare_launch(cx);
    stopping::end(cx, cx.deadline().remaining() * 6 / 10, &senders, &|| false)?;
    if let Some(words) = startup::launch_primary(cx)? {
        return Err(Failure::generic(format!("{words}; the server exited during startup")));
    }
    configuration::note_started(cx);
    Ok(())
}
