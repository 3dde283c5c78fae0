//! Synchronous commits: who waits and who confirms, and changing `synchronous_standby_names`.
//!
//! The agent's value goes to `postgresql.auto.conf`. Beside it, a custom setting marks the value as the agent's and keeps
//! the one that the administrator had in that file. A copy of the file thus always has both.

use std::time::Duration;

use super::connect;
use super::error::SqlError;
use super::row::Row;
use super::session::Session;
use super::standbys::WRITE_A_RECORD;
use super::subscriptions;
use super::upstream::literal;
use crate::instance::Instance;
use crate::instance::files::auto_conf::{self, KEPT, NAMES, NOTHING_KEPT, OWN_NAMES};
use crate::instance::process::procfs::{is_asleep_without_hangup, is_suspended, title};
use crate::policy::subscriptions::Verdict;
use crate::policy::sync::default::SetBy;
use crate::policy::sync::sending::{Look, Sender};
use crate::sys::{Deadline, Pace};
use crate::types::{Lsn, SenderState, StandbyNames, quoted};

/// A waiter is identified by its process, transaction and statement. There is a lock called `SyncRep`, too.
const LOOK: &str = "select case when not pg_is_in_recovery() then pg_current_wal_flush_lsn() end as wal_end, \
     current_setting('synchronous_standby_names') as names, \
     current_setting('pgbaton.own_standby_names', true) <> '' as is_managed, \
     (select string_agg(concat_ws('/', pid, backend_xid, date_part('epoch', query_start)), ' ') \
     from pg_stat_get_activity(null) where wait_event = 'SyncRep' and wait_event_type = 'IPC') as waiters, \
     pid, application_name, state, sent_lsn, flush_lsn, replay_lsn, \
     sync_priority > 0 as is_named, sync_state = 'sync' as is_needed, \
     coalesce(host(client_addr), '') as host, (date_part('epoch', reply_time) * 1000)::bigint as replied \
     from (select 1) as one left join pg_stat_replication on true";

/// The administrator's value as it is kept, or as it would be.
const KEPT_VALUE: &str = "select current_setting('pgbaton.own_standby_names', true) as kept, setting, \
     sourcefile like '%postgresql.auto.conf' as is_altered from pg_settings where name = 'synchronous_standby_names'";

const RELOAD: &str = "select pg_reload_conf()";

/// Before version 17, `ALTER SYSTEM` accepts a custom setting only if the session knows it.
const INTRODUCE: &str = "select set_config('pgbaton.own_standby_names', '', false)";

/// How long a server may take to read its configuration.
const RELOADING: Duration = Duration::from_secs(2);

/// The pause between two looks at the checkpointer: it may have just been woken by the signal.
const SECOND_LOOK: Duration = Duration::from_millis(20);

/// Why the setting was not changed.
#[derive(Debug, thiserror::Error)]
pub enum SetError {
    /// The server refuses, or does not answer.
    #[error("cannot change synchronous_standby_names: {0}")]
    Sql(#[from] SqlError),
    /// The file has the new value, and the server does not.
    #[error(
        "the server does not take the new synchronous_standby_names; see its log for an error in its configuration \
         files, and do not set it on its command line"
    )]
    NoEffect,
}

/// Looks at the server through this session, or else through a new one.
pub fn look(instance: &Instance, session: Option<&Session>, deadline: Deadline) -> Result<Look, SqlError> {
    let rows = query(instance, session, LOOK, deadline)?;
    let first = rows.first().ok_or_else(|| SqlError::Broken("the server did not report its senders".to_owned()))?;
    let waiters = first.text("waiters").unwrap_or_default().split_whitespace();
    Ok(Look {
        end: first.get("wal_end"),
        names: first.get("names").unwrap_or_default(),
        is_managed: first.is_true("is_managed"),
        awaits_replay: false,
        senders: rows.iter().filter_map(sender).collect(),
        waiters: waiters.map(|id| (id.to_owned(), awaited_position(id))).collect(),
    })
}

/// Whether the agent has taken the setting over. This is all that a monitor asks under `sync=off`.
pub fn is_managed(session: &Session, deadline: Deadline) -> Result<bool, SqlError> {
    session.is_true(&format!("select current_setting('{OWN_NAMES}', true) <> ''"), deadline)
}

/// Who has set it. The agent's value hides one in the other configuration files, which only some roles may read.
pub fn set_by(session: &Session, deadline: Deadline) -> Result<SetBy, SqlError> {
    const IN_EFFECT: &str = "select current_setting('pgbaton.own_standby_names', true) as mark, setting <> '' as is_set, \
         source = 'command line' as is_option, has_function_privilege('pg_show_all_file_settings()', 'execute') as may_read \
         from pg_settings where name = 'synchronous_standby_names'";
    const HIDDEN: &str = "select coalesce((select setting <> '' from pg_show_all_file_settings() \
         where lower(name) = 'synchronous_standby_names' and sourcefile not like '%postgresql.auto.conf' \
         order by seqno desc limit 1), false)";
    let row = session.query(IN_EFFECT, deadline)?.pop();
    let row = row.ok_or_else(|| SqlError::Broken(format!("the server does not show {NAMES}")))?;
    let mark = row.text("mark").unwrap_or_default();
    let is_own = if mark.is_empty() || row.is_true("is_option") {
        row.is_true("is_set")
    } else {
        mark == NOTHING_KEPT && row.is_true("may_read") && session.is_true(HIDDEN, deadline)?
    };
    Ok(if is_own { SetBy::Administrator } else { auto_conf::set_by_mark(mark) })
}

/// Changes the setting, and returns once a new session has it. By then the postmaster has signalled all its children:
/// it does so before it accepts the next connection (`SIGHUP_handler` in postmaster.c). They may not have read it yet.
pub fn set(instance: &Instance, names: &StandbyNames, deadline: Deadline) -> Result<(), SetError> {
    let change = alter(NAMES, Some(&names.to_string()));
    if auto_conf::managed_standby_names(instance, deadline).is_some() {
        connect::run_statements(instance, &[&change, RELOAD], deadline)?;
    } else {
        let keep = alter(OWN_NAMES, Some(&kept_value(instance, deadline)?));
        connect::run_statements(instance, &[INTRODUCE, &keep, &change, RELOAD], deadline)?;
    }
    await_effect(instance, |look| look.setting().as_ref() == Some(names), deadline)
}

/// Like [`set`], for a promotion, which clients wait for: it does only what the file and this session's `look` lack.
pub fn update(
    instance: &Instance,
    (session, look): (&Session, &Look),
    names: &StandbyNames,
    deadline: Deadline,
) -> Result<(), SetError> {
    let is_in_effect = |look: &Look| look.setting().as_ref() == Some(names);
    match auto_conf::managed_standby_names(instance, deadline).filter(|_| look.is_managed) {
        None => set(instance, names, deadline),
        Some(written) if written == quoted(&names.to_string()) && is_in_effect(look) => Ok(()),
        Some(_) => {
            session.query(&alter(NAMES, Some(&names.to_string())), deadline)?;
            session.query(RELOAD, deadline)?;
            await_effect(instance, is_in_effect, deadline)
        }
    }
}

/// Writes the setting that is in effect to the file again. An action that was killed before its reload may have left
/// another value there.
pub fn rewrite(instance: &Instance, names: &StandbyNames, deadline: Deadline) -> Result<(), SqlError> {
    connect::run_statements(instance, &[&alter(NAMES, Some(&names.to_string()))], deadline).map(drop)
}

/// Puts the administrator's own setting back. The mark goes last, so that a killed action is repeated.
pub fn restore(instance: &Instance, deadline: Deadline) -> Result<(), SetError> {
    let own = alter(NAMES, kept_value(instance, deadline)?.strip_prefix(KEPT));
    connect::run_statements(instance, &[&own, INTRODUCE, &alter(OWN_NAMES, None), RELOAD], deadline)?;
    await_effect(instance, |look| !look.is_managed, deadline)
}

/// Writes a record, and returns a look from after that. The replies to it also make the senders release commits that a
/// lowered setting allows; otherwise those wait for `wal_receiver_status_interval`.
pub fn write_barrier(instance: &Instance, deadline: Deadline) -> Result<Look, SqlError> {
    connect::run_statements(instance, &[WRITE_A_RECORD], deadline)?;
    look(instance, None, deadline)
}

/// Waits until the checkpointer is seen to have read the configuration; false if it is not by the deadline, or is
/// suspended. It alone sets the flag that makes commits wait (`SyncRepUpdateSyncStandbysDefined` in syncrep.c), and it
/// reads no signal while it syncs files.
pub fn await_checkpointer(instance: &Instance, deadline: Deadline) -> Result<bool, SqlError> {
    const SQL: &str = "select pid, wait_event in ('CheckpointerMain', 'CheckpointWriteDelay') as rests \
         from pg_stat_get_activity(null) where backend_type = 'checkpointer'";
    let (mut pace, mut rested) = (Pace::up_to(Duration::from_millis(100)), false);
    loop {
        let row = connect::run_statements(instance, &[SQL], deadline.at_least(RELOADING / 4))?.pop();
        let (pid, rests) = row.map_or((None, false), |row| (row.get("pid"), row.is_true("rests")));
        let rests = rests && pid.is_some_and(is_asleep_without_hangup);
        if rests && rested {
            return Ok(true);
        } else if rests {
            std::thread::sleep(SECOND_LOOK);
        } else if pid.is_some_and(is_suspended) || !pace.step(deadline) {
            return Ok(false);
        }
        rested = rests;
    }
}

/// Whether the agent's role may do what [`set`] does, see the senders, and get in when all connections are taken.
pub fn may_set(session: &Session, deadline: Deadline) -> Result<bool, SqlError> {
    const SQL: &str = "select pg_has_role('pg_monitor', 'usage') and (rolsuper or rolreplication) from pg_roles where rolname = current_user";
    let sees = session.is_true(SQL, deadline)?;
    Ok(sees && session.may_alter_system(&[NAMES, OWN_NAMES], deadline)?)
}

/// The settings that weaken or hold up synchronous commits.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Surroundings {
    /// When the server last read its configuration.
    pub loaded: String,
    /// The values of `synchronous_commit` for roles, databases and subscriptions, each with whose it is.
    pub commits: Vec<(String, String)>,
    /// A slot in `synchronized_standby_slots` that is not in use.
    pub idle_slot: Option<String>,
}

/// Reads the [`Surroundings`].
pub fn surroundings(session: &Session, deadline: Deadline) -> Result<Surroundings, SqlError> {
    const SQL: &str = "select pg_conf_load_time() as loaded, value, whose, (select min(slot) from regexp_split_to_table(\
         current_setting('synchronized_standby_slots', true), '[ ,\"]+') as slot where slot <> '' and not exists \
         (select from pg_replication_slots where slot_name = slot and active)) as idle_slot \
         from (select 1) as one left join (select split_part(pair, '=', 2) as value, concat_ws(' ', \
         'for role ' || nullif(setrole, 0)::regrole, (select 'in database ' || datname from pg_database where oid = \
         setdatabase)) as whose from pg_db_role_setting, unnest(setconfig) as pair \
         where pair like 'synchronous_commit=%' order by 2) as given on true";
    let rows = session.query(SQL, deadline)?;
    let whose =
        |row: &Row| row.text("whose").map_or("for a role or database".to_owned(), |it| it.escape_debug().to_string());
    let commit = |row: &Row| Some((row.get("value")?, whose(row)));
    let mut chosen = subscriptions::of_synchronous_server(session, deadline)?;
    chosen.retain(|subscription| subscription.verdict() == Verdict::Warn);
    let chosen = chosen.iter().map(|subscription| (subscription.commit.clone(), subscription.place()));
    Ok(Surroundings {
        loaded: rows.first().and_then(|row| row.get("loaded")).unwrap_or_default(),
        commits: rows.iter().filter_map(commit).chain(chosen).collect(),
        idle_slot: rows.first().and_then(|row| row.get("idle_slot")),
    })
}

fn query(instance: &Instance, session: Option<&Session>, sql: &str, deadline: Deadline) -> Result<Vec<Row>, SqlError> {
    session.map_or_else(|| connect::run_statements(instance, &[sql], deadline), |session| session.query(sql, deadline))
}

fn kept_value(instance: &Instance, deadline: Deadline) -> Result<String, SqlError> {
    let row = connect::run_statements(instance, &[KEPT_VALUE], deadline)?.pop();
    let row = row.ok_or_else(|| SqlError::Broken(format!("the server does not show {NAMES}")))?;
    Ok(match (row.text("kept").filter(|kept| !kept.is_empty()), row.text("setting")) {
        (Some(kept), _) => kept.to_owned(),
        (None, Some(own)) if row.is_true("is_altered") => format!("{KEPT}{own}"),
        (None, _) => NOTHING_KEPT.to_owned(),
    })
}

fn alter(name: &str, value: Option<&str>) -> String {
    value.map_or(format!("alter system reset {name}"), |value| format!("alter system set {name} = {}", literal(value)))
}

fn await_effect(instance: &Instance, holds: impl Fn(&Look) -> bool, deadline: Deadline) -> Result<(), SetError> {
    let (mut pace, time_limit) = (Pace::up_to(Duration::from_millis(100)), deadline.at_most(RELOADING));
    while !holds(&look(instance, None, deadline)?) {
        if !pace.step(time_limit) {
            return Err(SetError::NoEffect);
        }
    }
    Ok(())
}

fn sender(row: &Row) -> Option<Sender> {
    Some(Sender {
        pid: row.get("pid")?,
        name: row.get("application_name")?,
        state: SenderState::of(row.text("state")),
        sent: row.get("sent_lsn"),
        flushed: row.get("flush_lsn"),
        replayed: row.get("replay_lsn"),
        is_named: row.is_true("is_named"),
        is_needed: row.is_true("is_needed"),
        host: row.get("host").unwrap_or_default(),
        replied: row.get("replied"),
    })
}

/// A waiter's title ends in `waiting for 0/4018188` (`SyncRepWaitForLSN`), unless `update_process_title` is off.
fn awaited_position(waiter: &str) -> Option<Lsn> {
    title(waiter.split('/').next()?.parse().ok()?).rsplit_once(" waiting for ")?.1.parse().ok()
}
