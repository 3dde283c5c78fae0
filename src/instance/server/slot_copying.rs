//! The settings by which a standby copies failover slots (17 and newer). All of this takes a superuser.
//!
//! The agent's lines in `postgresql.auto.conf` have the value [`AGENTS_ON`]. Unlike a comment, that spelling survives
//! `ALTER SYSTEM` for other settings, and goes when an administrator sets this one.

use super::error::SqlError;
use super::row::Row;
use super::session::Session;
use crate::policy::slots::copying::{SETTINGS, Setting, Step};
use crate::sys::Deadline;

const AGENTS_ON: &str = "yES";

/// Reads the [`SETTINGS`]. `pg_file_settings` also shows the lines that the agent's own override.
pub fn read(session: &Session, deadline: Deadline) -> Result<[Setting; 2], SqlError> {
    let sql = format!(
        "with lines as (select lower(name) as name, setting, seqno from pg_file_settings) \
         select name, setting = 'on' as is_on, \
         exists (select from lines where lines.name = running.name and setting = '{AGENTS_ON}') as has_agents_line, \
         case when source = 'command line' then setting else (select setting from lines where lines.name = running.name \
         and setting <> '{AGENTS_ON}' order by seqno desc limit 1) end ~* '^(on|t|y|1)' as chosen \
         from pg_settings as running where name in ('{}')",
        SETTINGS.join("', '")
    );
    let rows = session.query(&sql, deadline)?;
    let setting = |row: &Row| Setting {
        chosen: row.boolean("chosen"),
        has_agents_line: row.is_true("has_agents_line"),
        is_on: row.is_true("is_on"),
    };
    Ok(SETTINGS.map(|name| rows.iter().find(|row| row.text("name") == Some(name)).map(setting).unwrap_or_default()))
}

/// Takes the step for each of the [`SETTINGS`], and has the server read its configuration.
pub fn change(session: &Session, steps: [Step; 2], deadline: Deadline) -> Result<(), SqlError> {
    for (name, step) in SETTINGS.into_iter().zip(steps) {
        let change = match step {
            Step::Write => format!("set {name} = '{AGENTS_ON}'"),
            Step::Remove => format!("reset {name}"),
            Step::Keep | Step::Reload => continue,
        };
        session.query(&format!("alter system {change}"), deadline)?;
    }
    session.query("select pg_reload_conf()", deadline).map(drop)
}
