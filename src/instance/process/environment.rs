//! The server's environment. Pacemaker's variables are not passed on. Those in Debian's `environment` file are, as
//! `pg_ctlcluster` does it, because an `archive_command` may need them.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::instance::Instance;
use crate::instance::files::io::read_up_to;
use crate::instance::files::{as_owner, layout};
use crate::sys::{Deadline, Program};

/// Debian's fallback for a server without its own file.
const COMMON: &str = "/etc/postgresql-common/environment";

/// How long the file may take to be read.
const READING: Duration = Duration::from_secs(1);

/// The size limit of a file, and how deeply files may include each other.
const LONGEST: u64 = 1 << 20;
const DEEPEST: usize = 4;

/// A name with its value, or what is wrong with a line or a file.
type Entry = Result<(String, String), String>;

/// Adds the server's variables to a program.
pub(in crate::instance) fn as_server(instance: &Instance, program: Program) -> Program {
    let warn = |mistake| log::warn!("{mistake}");
    let variables = entries(instance).into_iter().filter_map(|entry| entry.map_err(warn).ok());
    // The agent parses program output, so the locale stays.
    let variables = variables.filter(|(name, _)| name != "LC_ALL");
    variables.fold(program, |program, (name, value)| program.variable(name, value))
}

/// Why the server would lack some of its variables. `pg_ctlcluster` would not start it at all.
pub fn mistake(instance: &Instance) -> Option<String> {
    entries(instance).into_iter().find_map(Result::err)
}

/// The file to put a new variable into. A backup needs its keys when the data directory is gone, and must not hold them.
pub fn file_to_edit(instance: &Instance) -> PathBuf {
    let own = instance.parameters.config_file().with_file_name("environment");
    if own.exists() || !own.starts_with(instance.data_directory()) { own } else { COMMON.into() }
}

/// The names of the server's variables.
pub fn names(instance: &Instance) -> Vec<String> {
    entries(instance).into_iter().flatten().map(|(name, _)| name).collect()
}

/// The file is read as the instance's system user, who may own it.
fn entries(instance: &Instance) -> Vec<Entry> {
    let own = instance.parameters.config_file().with_file_name("environment");
    let shown = own.display().to_string();
    let read = move || read(if own.try_exists()? { &own } else { Path::new(COMMON) }, 0);
    as_owner::run(instance, read, Deadline::after(READING))
        .unwrap_or_else(|error| vec![Err(format!("the server starts without the variables of {shown}: {error}"))])
}

/// A file, or the `*.conf` in a directory.
fn included(path: &Path, depth: usize) -> io::Result<Vec<Entry>> {
    if !path.is_dir() {
        return read(path, depth);
    }
    let is_meant = |name: &str| name.ends_with(".conf") && !name.starts_with('.');
    let names = layout::entries(path).into_iter().filter(|name| is_meant(&name.to_string_lossy()));
    Ok(names.map(|name| read(&path.join(name), depth)).collect::<io::Result<Vec<_>>>()?.concat())
}

/// A line is never shown, because it may hold a secret.
fn read(path: &Path, depth: usize) -> io::Result<Vec<Entry>> {
    let text = match fs::canonicalize(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
        target => read_up_to(&target?, LONGEST)?,
    };
    let mut entries = Vec::new();
    for (line, number) in text.lines().map(str::trim).zip(1..).filter(|(it, _)| !it.is_empty() && !it.starts_with('#'))
    {
        let mistake = |what: &str| vec![Err(format!("line {number} of {} is ignored: {what}", path.display()))];
        let includes =
            |name: &str| ["include", "include_if_exists", "include_dir"].iter().any(|it| name.eq_ignore_ascii_case(it));
        entries.extend(match variable(line) {
            Some((name, _)) if includes(&name) && depth == DEEPEST => mistake("files include each other too deeply"),
            Some((name, file)) if includes(&name) => {
                included(&path.with_file_name(file), depth + 1).unwrap_or_else(|error| mistake(&error.to_string()))
            }
            Some(variable) if variable.0 != "export" => vec![Ok(variable)],
            _ => mistake("write it as NAME = 'value'"),
        });
    }
    Ok(entries)
}

/// `NAME = value`, as in `postgresql.conf` (`read_conf_file` in Debian's PgCommon.pm).
fn variable(line: &str) -> Option<(String, String)> {
    let line = line.trim();
    let end = line.find(|c: char| !c.is_ascii_alphanumeric() && !"_.-".contains(c))?;
    let (name, rest) = line.split_at(end);
    let rest = rest.trim_start();
    let rest = rest.strip_prefix('=').unwrap_or(rest).trim_start();
    let value = match rest.strip_prefix('\'') {
        Some(quoted) => unquoted(quoted)?,
        None => rest.split('#').next().map(str::trim).filter(|word| !word.contains([' ', '\t', '"']))?.to_owned(),
    };
    (!name.is_empty() && !value.contains('\0')).then(|| (name.to_owned(), value))
}

/// Reads up to the closing quote. A doubled quote stands for one, and a backslash escapes the next character.
fn unquoted(text: &str) -> Option<String> {
    let (mut value, mut chars) = (String::new(), text.chars().peekable());
    loop {
        match chars.next()? {
            '\\' => value.push(chars.next()?),
            '\'' if chars.next_if_eq(&'\'').is_some() => value.push('\''),
            '\'' => return Some(value),
            other => value.push(other),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_are_written_as_settings_are() {
        for (line, expected) in [
            ("WALG_S3_PREFIX = 's3://bucket/path'", "WALG_S3_PREFIX|s3://bucket/path"),
            ("  TNS_ADMIN=/etc/oracle  # where", "TNS_ADMIN|/etc/oracle"),
            ("A 'it''s \\'mine\\''", "A|it's 'mine'"),
            ("EMPTY = ''", "EMPTY|"),
            ("# A = 1", ""),
            ("", ""),
            ("A = 'open", ""),
            ("= 1", ""),
            ("A = \"b\"", ""),
            ("A = b c", ""),
        ] {
            let found = variable(line).map(|(name, value)| format!("{name}|{value}"));
            assert_eq!(found.unwrap_or_default(), expected, "{line}");
        }
    }

    proptest::proptest! {
        #![proptest_config(crate::types::seeded())]

        #[test]
        fn a_quoted_value_is_read_back(value in "(['\\\\# ]|\\PC)*") {
            let _ = variable(&value);
            let line = format!("A = {} # it's", crate::types::quoted(&value));
            assert_eq!(variable(&line), Some(("A".to_owned(), value)));
        }
    }
}
