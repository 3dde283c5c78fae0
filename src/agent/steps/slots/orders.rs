//! Changes to the slots: commands to the server, and the hold that the primary publishes for its standbys.

use std::time::Duration;

use super::keeper::{self, Connection, Keeper, QUESTION, note_failure};
use crate::agent::timer::Timer;
use crate::cluster::wal_retention;
use crate::instance::process::processes;
use crate::instance::server::{connect, slots, standbys};
use crate::instance::{Instance, Session, SqlError};
use crate::policy::slots::plan::{BOUNDED_FROM, Step, Why, of_rejoins, rejoin_slots_to_give_up};
use crate::sys::Deadline;
use crate::sys::repeats::NEWS;
use crate::types::SlotName;

/// How long to wait for a requested checkpoint: the server completes it on its own.
const CHECKPOINT: Duration = Duration::from_millis(300);

/// Logical decoding waits for a slot that is named there and missing (`StandbySlotsHaveCaughtup` in slot.c).
const NAMED: &str =
    "synchronized_standby_slots names it, and logical decoding would wait for it; remove it from that setting first";

const PUBLISH: &str = "publish what the standbys need to know about slots";

/// Takes the steps. If the server refuses one, the others are still taken; any other failure ends the round, because
/// the connection is unusable then.
pub(super) fn take(keeper: &mut Keeper<'_>, steps: Vec<Step>) -> Result<Connection, SqlError> {
    let mut connection = Connection::Usable;
    for step in steps {
        let what = step.to_string();
        if matches!(step, Step::Keep(_)) {
            note_failure(&mut keeper.notes, &what, NAMED);
            continue;
        }
        let is_last = matches!(step, Step::GiveUp { .. });
        if is_last {
            connection = Connection::Spent;
        } else if keeper::failed_lately(keeper, &what) {
            continue;
        }
        match order(keeper, &step) {
            Ok(()) => drop(keeper.notes.refused.remove(&what)),
            Err(SqlError::Refused(words)) => {
                note_failure(&mut keeper.notes, &what, &format!("{words}; {}", advice(&step)));
            }
            Err(error) => return Err(error),
        }
    }
    Ok(connection)
}

fn order(keeper: &mut Keeper<'_>, step: &Step) -> Result<(), SqlError> {
    match step {
        Step::Create(name) => {
            slots::create_slot(keeper.session, name, keeper.deadline)?;
            let replaces_lost_slot = keeper.facts.slots.iter().any(|slot| slot.lost && slot.name == name.as_str());
            if !replaces_lost_slot {
                log::info!("{step}");
            }
        }
        Step::Drop(name, Why::Lost) => {
            // A warning, which the logger does not repeat: a standby that is too far behind connects every few seconds,
            // and its first reply sets the new slot back (`PhysicalConfirmReceivedLocation` in walsender.c).
            if slots::drop_slot(keeper.session, name, keeper.deadline)? {
                log::warn!("{step}");
            }
        }
        Step::Drop(name, _) => {
            if slots::drop_slot(keeper.session, name, keeper.deadline)? {
                log::info!("{step}");
            }
        }
        Step::Keep(_) => {}
        Step::Advance(name, to) => {
            slots::advance_slot(keeper.session, name, *to, keeper.deadline)?;
            log::debug!("{step} to {to}");
        }
        Step::Release(name, user) => {
            log::warn!("{step}: its standby accepts no WAL, which blocks checkpoints");
            slots::terminate_user(keeper.session, *user, name, keeper.deadline)?;
        }
        Step::GiveUp { name, user, retained, free } => give_up(keeper, name, *user, *retained, *free)?,
    }
    Ok(())
}

/// Drops a slot to free space, and requests the checkpoint that removes the WAL it retained.
fn give_up(
    keeper: &mut Keeper<'_>,
    name: &SlotName,
    user: Option<i32>,
    retained: u64,
    free: u64,
) -> Result<(), SqlError> {
    keeper.notes.gave_up = Some(Timer::now());
    let gone = match user {
        Some(user) => slots::take_slot_from(keeper.session, user, name, keeper.deadline)?,
        None => slots::drop_slot(keeper.session, name, keeper.deadline)?,
    };
    if !gone {
        return Ok(());
    }
    log::warn!(target: NEWS, "gave up the replication slot {name}, which retained {retained} bytes of WAL: {free} bytes are free on the \
         volume of pg_wal; \
         its node may have to be cloned when it rejoins; enlarge that volume, or set max_slot_wal_keep_size \
         below its size"
    );
    remove_wal(keeper);
    Ok(())
}

/// Serves rejoining nodes, and drops their slots if space runs out. A checkpoint is requested only while they hold the
/// WAL: with PostgreSQL's default `wal_keep_size` it removes what any other absent standby needs next.
pub(super) fn serve_rejoins(keeper: &mut Keeper<'_>) -> Connection {
    if of_rejoins(&keeper.facts.slots).next().is_some() {
        show_timeline_in_control_file(keeper.instance, keeper.session, keeper.deadline);
    }
    give_up_rejoins(keeper)
}

/// Drops the slots of rejoining nodes if space runs out. Their processes are terminated by a signal, since the
/// agent's role may lack the privilege.
fn give_up_rejoins(keeper: &mut Keeper<'_>) -> Connection {
    let facts = &keeper.facts;
    let volume = || keeper::check_volume(keeper.instance, &mut keeper.notes);
    let Some((held, free)) = rejoin_slots_to_give_up(&facts.slots, facts.end, facts.segment, facts.bound, volume)
    else {
        return Connection::Usable;
    };
    for (name, pid) in held {
        log::warn!(target: NEWS, "gave up the temporary replication slot {name}, which retained WAL for a rejoining node: {free} bytes are \
             free on the volume of pg_wal; the node may have to be cloned; enlarge that volume"
        );
        processes::terminate(keeper.instance, pid);
    }
    keeper.notes.gave_up = Some(Timer::now());
    remove_wal(keeper);
    Connection::Spent
}

/// Requests a checkpoint, which completes on its own. A timeout does not matter: this is the connection's last command.
fn remove_wal(keeper: &Keeper<'_>) {
    if let Err(error) = keeper.session.checkpoint(keeper.deadline.at_most(CHECKPOINT)) {
        log::debug!("requested a checkpoint to remove WAL: {error}");
    }
}

/// Sets or resets `primary_slot_name`.
pub(super) fn write_name(keeper: &mut Keeper<'_>, name: Option<&SlotName>) -> Result<(), SqlError> {
    let value = name.map(ToString::to_string).unwrap_or_default();
    let what = match name {
        Some(name) => format!("set primary_slot_name to {name}"),
        None => format!("reset primary_slot_name '{}'", keeper.facts.primary_slot_name),
    };
    if keeper.notes.written_name.as_ref().is_some_and(|(name, _)| *name == value)
        || keeper::failed_lately(keeper, &what)
    {
        return Ok(());
    }
    match slots::set_primary_slot(keeper.session, name, keeper.facts.version, keeper.deadline) {
        Ok(()) => {
            let when = if keeper.facts.version < BOUNDED_FROM { ", in effect from the next start on" } else { "" };
            log::info!("{what}{when}");
            keeper.notes.refused.remove(&what);
            keeper.notes.written_name = Some((value, keeper.facts.primary_slot_name.clone()));
            Ok(())
        }
        Err(SqlError::Refused(words)) => {
            let advice = "the agent's role (pguser) needs to be a superuser, or set primary_slot_name yourself";
            note_failure(&mut keeper.notes, &what, &format!("{words}; {advice}"));
            Ok(())
        }
        Err(error) => Err(error),
    }
}

/// Publishes or withdraws this primary's hold, if it has changed.
pub(super) fn publish(keeper: &mut Keeper<'_>, word: Option<String>) {
    if keeper.notes.published == word || keeper::failed_lately(keeper, PUBLISH) {
        return;
    }
    let deadline = keeper.deadline.at_most(QUESTION);
    let published = wal_retention::begin_publishing_hold(keeper.cluster, word.as_deref());
    let published = crate::cluster::finish(published, deadline);
    match published {
        Ok(()) => {
            keeper.notes.published = word;
            keeper.notes.refused.remove(PUBLISH);
        }
        Err(error) => note_failure(&mut keeper.notes, PUBLISH, &error.to_string()),
    }
}

fn advice(step: &Step) -> &'static str {
    match step {
        Step::Create(_) => {
            "the agent's role (pguser) needs the attribute REPLICATION, and max_replication_slots must allow a \
             slot per node"
        }
        Step::Drop(..) | Step::Keep(_) | Step::Advance(..) => {
            "the agent's role (pguser) needs the attribute REPLICATION"
        }
        Step::Release(..) => "the agent's role (pguser) needs pg_signal_backend",
        Step::GiveUp { .. } => {
            "the agent's role (pguser) needs the attribute REPLICATION and pg_signal_backend; free space on the \
             volume of pg_wal"
        }
    }
}

/// Requests a checkpoint for a node that is being rewound, whose role may not be allowed to. A rewind must wait until
/// its source's control file shows the current timeline, and the checkpoint after a promotion takes minutes by itself.
/// The request uses a separate connection: the server completes the checkpoint after the wait is abandoned, and that
/// connection is unusable meanwhile.
fn show_timeline_in_control_file(instance: &Instance, session: &Session, deadline: Deadline) {
    match standbys::control_file_lags(session, deadline.at_most(Duration::from_secs(1))) {
        Ok(true) => {
            let shortly = deadline.at_most(Duration::from_millis(200));
            let own = connect::connect(instance, shortly);
            drop(own.and_then(|own| own.checkpoint(shortly)));
        }
        Ok(false) => {}
        Err(error) => log::warn!("cannot check whether the control file shows the current timeline: {error}"),
    }
}
