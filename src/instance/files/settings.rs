//! The settings that the instance would start with, from its configuration files and `start_opts`.

use std::path::{Path, PathBuf};

use super::as_owner;
use super::io::read_up_to;
use crate::instance::Instance;
use crate::policy::settings::Settings;
use crate::sys::{Deadline, IdentityError, Program, ProgramError, Running};

/// The size limit for reading `pg_hba.conf`.
const LONGEST_HBA: u64 = 1 << 20;

/// Why a setting is not known.
#[derive(Debug, thiserror::Error)]
pub enum SettingsError {
    /// The instance's system user is unknown.
    #[error(transparent)]
    Owner(#[from] IdentityError),
    /// `start_opts` cannot be split into words.
    #[error("parameter start_opts has an unclosed quote; close it")]
    Options,
    /// The server's configuration cannot be read.
    #[error("cannot read setting {name}: {cause}")]
    Read {
        /// The setting.
        name: String,
        /// What `postgres -C` said.
        cause: ProgramError,
    },
}

/// Asks `postgres -C` for each setting, all at the same time. The server itself reads its files,
/// so includes and `postgresql.auto.conf` count as they will at the start.
///
/// # Errors
/// When one of the settings cannot be read.
pub fn read(instance: &Instance, names: &[&str], deadline: Deadline) -> Result<Settings, SettingsError> {
    read_in(instance, &instance.parameters.pgdata, &[], names, deadline)
}

/// The value of one setting; `None` when it is empty or cannot be read.
#[must_use]
pub fn read_one(instance: &Instance, name: &'static str, deadline: Deadline) -> Option<String> {
    read(instance, &[name], deadline).ok()?.remove(name).filter(|value| !value.is_empty())
}

/// The path and text of `pg_hba.conf`, if the instance's system user can read it.
#[must_use]
pub fn hba_file(instance: &Instance, deadline: Deadline) -> Option<(PathBuf, String)> {
    let path = PathBuf::from(read_one(instance, "hba_file", deadline)?);
    let read = path.clone();
    let text = as_owner::run(instance, move || read_up_to(&read, LONGEST_HBA), deadline).ok()?;
    Some((path, text))
}

/// Like [`read`], for another data directory. That overrides a `data_directory` in the configuration, which Debian
/// sets.
///
/// # Errors
/// When one of the settings cannot be read.
pub(in crate::instance) fn read_for(
    instance: &Instance,
    data: &Path,
    names: &[&str],
    deadline: Deadline,
) -> Result<Settings, SettingsError> {
    let is_apart = instance.parameters.pgdata != instance.data_directory();
    let pgdata = if is_apart { &instance.parameters.pgdata } else { data };
    let place = format!("data_directory={}", data.display());
    read_in(instance, pgdata, &["-c", &place], names, deadline)
}

/// The `config_file` option; the last one wins.
pub(in crate::instance) fn config_file(options: &[String]) -> Option<PathBuf> {
    let value = |option: &String| option.trim_start_matches("--").strip_prefix("config_file=").map(PathBuf::from);
    options.iter().rev().find_map(value)
}

/// The program that prints one setting.
pub(super) fn question(instance: &Instance, pgdata: &Path, name: &str) -> Result<Program, SettingsError> {
    let program = Program::new(instance.program("postgres")).owned_by(&instance.owner()?);
    let options = split_words(&instance.parameters.start_opts).ok_or(SettingsError::Options)?;
    Ok(program.args(["-C", name, "-D"]).arg(pgdata).args(&options))
}

fn read_in(
    instance: &Instance,
    pgdata: &Path,
    besides: &[&str],
    names: &[&str],
    deadline: Deadline,
) -> Result<Settings, SettingsError> {
    let ask = |name: &str| -> Result<(String, Running), SettingsError> {
        let program = question(instance, pgdata, name)?.args(besides);
        program
            .spawn()
            .map(|running| (name.to_owned(), running))
            .map_err(|cause| SettingsError::Read { name: name.to_owned(), cause })
    };
    let asked: Vec<_> = names.iter().map(|name| ask(name)).collect::<Result<_, _>>()?;
    let answers = asked.into_iter().map(|(name, running)| {
        let value = running.finish(deadline).map_err(|cause| SettingsError::Read { name: name.clone(), cause })?;
        Ok((name, value.trim_end_matches('\n').to_owned()))
    });
    answers.collect()
}

/// Splits at blanks; single and double quotes group, a backslash takes the next character literally.
/// Nothing is expanded. `None` when a quote is not closed.
pub(in crate::instance) fn split_words(text: &str) -> Option<Vec<String>> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut quote: Option<char> = None;
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match (quote, c) {
            (Some(open), c) if c == open => quote = None,
            (Some('\''), c) => word.get_or_insert_default().push(c),
            (_, '\\') => word.get_or_insert_default().push(chars.next()?),
            (Some(_), c) => word.get_or_insert_default().push(c),
            (None, '\'' | '"') => {
                quote = Some(c);
                word.get_or_insert_default();
            }
            (None, c) if c.is_whitespace() => words.extend(word.take()),
            (None, c) => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    quote.is_none().then_some(words)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn options_as_people_write_them() {
        let words = |text| split_words(text).unwrap();
        assert_eq!(words(""), [""; 0]);
        assert_eq!(words(" -c  config_file=/etc/pg.conf "), ["-c", "config_file=/etc/pg.conf"]);
        assert_eq!(words("-c 'a b=\"c\"' -c \"d\\\"e\" ''"), ["-c", "a b=\"c\"", "-c", "d\"e", ""]);
    }

    #[test]
    fn nothing_is_expanded() {
        assert_eq!(split_words("$(id) `id`;id|id&").unwrap(), ["$(id)", "`id`;id|id&"]);
    }

    #[test]
    fn an_open_quote_is_no_list_of_words() {
        for text in ["'a", "\"a", "a\\"] {
            assert_eq!(split_words(text), None, "{text}");
        }
    }

    proptest! {
        #[test]
        fn nonsense_never_panics(text in ".*") {
            let _ = split_words(&text);
        }
    }
}
