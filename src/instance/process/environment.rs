//! The server's environment. Pacemaker's variables are not passed on. Those in Debian's `environment` file are, as
//! `pg_ctlcluster` does it, because an `archive_command` may need them.

use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::Duration;

use crate::instance::Instance;
use crate::instance::files::as_owner;
use crate::instance::files::io::read_small;
use crate::instance::files::settings::{self, config_file};
use crate::sys::{Deadline, Program};

/// Debian's fallback for a server without its own file.
const COMMON: &str = "/etc/postgresql-common/environment";

/// How long the file may take to be read.
const READING: Duration = Duration::from_secs(1);

/// Adds the server's variables to a program. The file is read as the instance's system user, who may own it.
pub(in crate::instance) fn as_server(instance: &Instance, program: Program) -> Program {
    let options = settings::split_words(&instance.parameters.start_opts).unwrap_or_default();
    let Some(own) = config_file(&options).map(|config| config.with_file_name("environment")) else {
        return program;
    };
    let shown = own.display().to_string();
    let read = move || {
        let files = [own.as_path(), Path::new(COMMON)];
        let is_there = |text: &io::Result<String>| !matches!(text, Err(error) if error.kind() == ErrorKind::NotFound);
        files.into_iter().map(read_small).find(is_there).unwrap_or_else(|| Ok(String::new()))
    };
    let text = as_owner::run(instance, read, Deadline::after(READING)).unwrap_or_else(|error| {
        log::warn!("the server starts without the variables of {shown}: {error}");
        String::new()
    });
    // The agent parses program output, so the locale stays.
    let variables = text.lines().filter_map(variable).filter(|(name, _)| name != "LC_ALL");
    variables.fold(program, |program, (name, value)| program.variable(name, value))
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
        None => rest.split(|c: char| c.is_whitespace() || c == '#').next()?.to_owned(),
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
        ] {
            let found = variable(line).map(|(name, value)| format!("{name}|{value}"));
            assert_eq!(found.unwrap_or_default(), expected, "{line}");
        }
    }

    #[test]
    fn the_file_is_beside_the_last_configuration_file() {
        let found =
            |text: &str| config_file(&settings::split_words(text).unwrap()).map(|path| path.display().to_string());
        assert_eq!(
            found("-c config_file=/a/b.conf --config_file=/c/d.conf -c port=5433").as_deref(),
            Some("/c/d.conf")
        );
        assert_eq!(found("-c port=5433"), None);
    }
}
