//! The agent's `wal_keep_size` in `postgresql.auto.conf`.
//!
//! Its value begins with a plus sign, as in `'+1024MB'`. Unlike a comment, that mark survives `ALTER SYSTEM` for other
//! settings, and goes when an administrator sets this one. The file is edited directly, since the agent's role may not be
//! a superuser.

use std::fs;

use super::{as_owner, auto_conf, settings};
use crate::instance::Instance;
use crate::instance::server::session::Session;
use crate::instance::wal::segments::parse_segment_name;
use crate::policy::slots::keep_size::Limits;
use crate::sys::Deadline;
use crate::types::Failure;

/// PostgreSQL's setting.
pub const NAME: &str = "wal_keep_size";

/// What `postgresql.auto.conf` has of the setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lines {
    /// The agent's size in bytes; 0 without one.
    pub size: u64,
    /// An administrator has set it there.
    pub has_other: bool,
}

/// The server's limits; `None` if no file can set `wal_keep_size`: it is on the command line, or the version is 12.
pub fn limits(session: &Session, deadline: Deadline) -> Result<Option<Limits>, Failure> {
    const SQL: &str = "select pg_size_bytes(current_setting('max_wal_size')) as max_wal_size, \
         pg_size_bytes(nullif(current_setting('max_slot_wal_keep_size', true), '-1')) as bound, \
         pg_size_bytes(current_setting('wal_segment_size')) as segment \
         from pg_settings where name = 'wal_keep_size' and source <> 'command line'";
    Ok(session.row(SQL, deadline).map_err(Failure::of)?.and_then(|row| {
        Some(Limits { max_wal_size: row.get("max_wal_size")?, bound: row.get("bound"), segment: row.get("segment")? })
    }))
}

/// Whether the other configuration files give a size. To leave `postgresql.auto.conf` out, PostgreSQL is asked about a
/// data directory that has none.
pub fn is_configured(instance: &Instance, deadline: Deadline) -> Result<bool, Failure> {
    let elsewhere = format!("data_directory={}", instance.data_directory().join("global").display());
    let program = settings::question(instance, &instance.parameters.pgdata, NAME).map_err(Failure::of)?;
    Ok(program.args(["-c", &elsewhere]).run(deadline).map_err(Failure::of)?.trim() != "0")
}

/// The bytes of all segments in `pg_wal`.
pub fn in_wal(instance: &Instance, segment: u64) -> u64 {
    let files = fs::read_dir(instance.data_directory().join("pg_wal")).into_iter().flatten().flatten();
    files.filter_map(|file| parse_segment_name(file.file_name().to_str()?, segment)).map(|_| segment).sum()
}

/// Reads the file.
pub fn read(instance: &Instance, deadline: Deadline) -> Result<Lines, Failure> {
    let data = instance.data_directory().to_owned();
    let text = as_owner::run(instance, move || auto_conf::read(&data), deadline);
    Ok(parse(&text.map_err(|error| Failure::generic(format!("cannot read {}: {error}", auto_conf::NAME)))?))
}

/// Writes the agent's line, or removes it for a size of 0. All other lines stay as they are.
pub fn write(instance: &Instance, size: u64, deadline: Deadline) -> Result<(), Failure> {
    let data = instance.data_directory().to_owned();
    let written = as_owner::run(instance, move || auto_conf::change(&data, |text| with_size(text, size)), deadline);
    written.map_err(|error| Failure::generic(format!("cannot write {}: {error}", auto_conf::NAME)))
}

fn agents_size(line: &str) -> Option<u64> {
    let value = line.trim_end().strip_prefix(NAME)?.strip_prefix(" = '+")?;
    Some(u64::from(value.strip_suffix("MB'")?.parse::<u32>().ok()?) << 20)
}

fn parse(text: &str) -> Lines {
    let is_other = |line: &str| line.trim_start().to_ascii_lowercase().starts_with(NAME) && agents_size(line).is_none();
    Lines { size: text.lines().rev().find_map(agents_size).unwrap_or(0), has_other: text.lines().any(is_other) }
}

/// The line comes first, so that any other one overrides it.
fn with_size(text: &str, size: u64) -> String {
    let mut changed = if size == 0 { String::new() } else { format!("{NAME} = '+{}MB'\n", size >> 20) };
    changed.extend(text.split_inclusive('\n').filter(|line| agents_size(line).is_none()));
    changed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_lines_stay_byte_for_byte() {
        for (text, has_other) in [
            ("", false),
            ("# café\r\n#wal_keep_size = 5\na = 1", false),
            ("wal_keep_size = '1024MB'\n", true),
            (" WAL_KEEP_SIZE 0", true),
        ] {
            let changed = with_size(&with_size(text, 8 << 30), 1 << 30);
            assert_eq!(parse(&changed), Lines { size: 1 << 30, has_other });
            assert_eq!(with_size(&changed, 0), text);
        }
    }
}
