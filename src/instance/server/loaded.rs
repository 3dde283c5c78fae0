//! What the server has made of its configuration files, and which settings are lower than the primary's, as recorded in
//! the control file.

use super::error::SqlError;
use super::row::Row;
use super::session::Session;
use crate::instance::Instance;
use crate::instance::archive::restore_wal;
use crate::instance::files::shared_settings::{MARK, NAME};
use crate::instance::files::{control, settings};
use crate::instance::process::processes;
use crate::policy::archive::delivery::is_checked;
use crate::policy::change::pending::{Loaded, Origin, dropped_at_restart};
use crate::policy::lifecycle::raised::{Lower, SIZES, as_given, lower};
use crate::policy::settings::Settings;
use crate::sys::Deadline;
use crate::types::hba::{Clients, Rule};
use crate::types::{SharedSettings, given_settings};

/// The digest of the agent's file as the server has read it; `None` if it has read none.
pub fn digest(session: &Session, deadline: Deadline) -> Result<Option<u64>, SqlError> {
    let mark = session.value(&format!("select current_setting('{MARK}', true)"), deadline)?;
    Ok(mark.and_then(|mark| mark.parse().ok()))
}

/// `server_version`, the [`SIZES`], the shared settings, and all that wait for a restart.
pub fn settings(session: &Session, shared: &SharedSettings, deadline: Deadline) -> Result<Vec<Loaded>, SqlError> {
    let names: Vec<_> = shared.values().keys().map(String::as_str).chain(SIZES).collect();
    let sql = format!(
        "select lower(name) as name, setting, source, sourcefile, pending_restart from pg_settings \
         where pending_restart or lower(name) in ('server_version', '{}') order by 1",
        names.join("', '")
    );
    Ok(session.query(&sql, deadline)?.iter().filter_map(loaded).collect())
}

/// Makes the settings that only this start had on its command line count like those of a file. Of `restore_command`,
/// the one that pgbaton runs counts.
pub fn forget_dropped_options(instance: &Instance, loaded: &mut [Loaded], deadline: Deadline) {
    if let Some(setting) = loaded.iter_mut().find(|it| it.name == "restore_command" && is_checked(&it.value))
        && let Some(command) = restore_wal::configured(instance, deadline)
    {
        setting.value = command;
    }
    let given = given_settings(&processes::arguments(instance).unwrap_or_default());
    let start_opts = given_settings(&settings::split_words(&instance.parameters.start_opts).unwrap_or_default());
    let dropped = dropped_at_restart(&given, &start_opts);
    for setting in loaded.iter_mut().filter(|it| it.origin == Origin::CommandLine && dropped.contains(&it.name)) {
        setting.origin = Origin::Elsewhere;
    }
}

/// The number of a wrong line in `pg_hba.conf` with the reason, if the role may see it. A reload passes over such a file,
/// but a start fails.
pub fn mistake_in_hba(session: &Session, deadline: Deadline) -> Option<String> {
    // The view also has warnings, for lines that were understood.
    let sql = "select line_number || ': ' || error from pg_hba_file_rules where error is not null and type is null";
    session.value(sql, deadline).ok()?
}

/// A digest of what the configuration files say now about these settings, and of their mistakes, if the role may see that.
pub fn digest_of_files(session: &Session, names: &[&str], deadline: Deadline) -> Option<String> {
    let rights = "select has_table_privilege('pg_file_settings', 'select') as may_read, \
                  current_setting('is_superuser') = 'on' as is_superuser";
    let rights = session.row(rights, deadline).ok()??;
    if !rights.is_true("may_read") {
        return None;
    }
    // The view parses the files anew, so it also shows what has not been reloaded. Each time, the server would log
    // every missing file of `include_if_exists`, and this statement with it.
    let silence = if rights.is_true("is_superuser") { "set local log_min_messages = fatal; " } else { "" };
    let sql = format!(
        "{silence}select coalesce(sum(hashtext(concat_ws(' ', name, setting, applied, error))), 0) \
         from pg_file_settings where error is not null or lower(name) in ('{}')",
        names.join("', '")
    );
    session.value(&sql, deadline).ok()?
}

/// The rules of `pg_hba.conf` and of the files that it names, if the role may see them.
pub fn hba_rules(session: &Session, deadline: Deadline) -> Option<Vec<Rule>> {
    let sql = "select line_number, type, array_to_string(database, chr(10)) as databases, \
               array_to_string(user_name, chr(10)) as users, address, netmask, auth_method from pg_hba_file_rules";
    let rule = |row: &Row| {
        let text = |column| row.text(column).unwrap_or_default();
        let [databases, users] = ["databases", "users"].map(|column| text(column).lines().map(str::to_owned).collect());
        let (line, kind, method) = (row.get("line_number")?, row.get("type")?, row.get("auth_method")?);
        Some(Rule { line, kind, databases, users, clients: Clients::of(text("address"), text("netmask")), method })
    };
    Some(session.query(sql, deadline).ok()?.iter().filter_map(rule).collect())
}

/// The name and address of each WAL receiver that the present rules have admitted, as far as the role may see them.
pub fn receiver_addresses(session: &Session, deadline: Deadline) -> Vec<(String, String)> {
    let rows = session.query("select application_name, host(client_addr) from pg_stat_replication", deadline);
    rows.iter().flatten().filter_map(|row| row.get("application_name").zip(row.get("host"))).collect()
}

fn loaded(row: &Row) -> Option<Loaded> {
    let origin = match (row.text("source")?, row.text("sourcefile")) {
        ("command line", _) => Origin::CommandLine,
        (_, Some(file)) if !file.ends_with(NAME) => Origin::Elsewhere,
        _ => Origin::SharedOrUnknown,
    };
    Some(Loaded {
        name: row.get("name")?,
        value: row.get("setting")?,
        origin,
        is_pending: row.is_true("pending_restart"),
    })
}

/// The settings that would be too low if the server were started as configured.
pub fn configured_lower(instance: &Instance, deadline: Deadline) -> Vec<Lower> {
    lower_than_primary(instance, settings::read(instance, &SIZES, deadline).unwrap_or_default(), deadline)
}

/// The settings for which the running standby has paused its replay. The files and the command line are read if the
/// server accepts no connections.
pub fn pausing(instance: &Instance, session: Option<&Session>, deadline: Deadline) -> Vec<Lower> {
    let own = match session {
        Some(session) if !is_replay_paused(session, deadline) => return Vec::new(),
        Some(session) => session.settings(&SIZES, deadline).unwrap_or_default(),
        None => {
            let configured = settings::read(instance, &SIZES, deadline).unwrap_or_default();
            as_given(configured, &processes::arguments(instance).unwrap_or_default())
        }
    };
    lower_than_primary(instance, own, deadline)
}

fn lower_than_primary(instance: &Instance, own: Settings, deadline: Deadline) -> Vec<Lower> {
    control::read(instance, deadline).map(|control| lower(&own, &control.sizes)).unwrap_or_default()
}

/// On a primary the function would raise an error, hence the condition.
fn is_replay_paused(session: &Session, deadline: Deadline) -> bool {
    session
        .is_true("select case when pg_is_in_recovery() then pg_is_wal_replay_paused() end", deadline)
        .unwrap_or(false)
}
