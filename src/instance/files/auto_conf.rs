//! `postgresql.auto.conf`, edited without the server's help. The last line for a setting is the one that counts.
//!
//! A function that takes the data directory must be called as the instance's system user.

use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::as_owner::{self, AsOwnerError};
use super::io::{beside, mode_for, read_bytes, replace_checked};
use crate::instance::Instance;
use crate::policy::sync::default::SetBy;
use crate::sys::Deadline;
use crate::types::{StandbyNames, quoted};

/// The file's name in the data directory.
pub(in crate::instance) const NAME: &str = "postgresql.auto.conf";

/// Its size limit.
pub(in crate::instance) const LONGEST: u64 = 1 << 20;

/// The file may be in any encoding. In its text, a byte that is not UTF-8 is this private character plus its value.
const RAW: u32 = 0x10_FF00;

fn raw_byte(character: char) -> Option<u8> {
    u32::from(character).checked_sub(RAW)?.try_into().ok()
}

fn decode(bytes: &[u8]) -> String {
    let raw = |bytes: &[u8]| bytes.iter().filter_map(|byte| char::from_u32(RAW + u32::from(*byte))).collect::<String>();
    let chunks = bytes.utf8_chunks().map(|chunk| match chunk.valid() {
        text if text.contains(|it| raw_byte(it).is_some()) => raw(text.as_bytes()) + &raw(chunk.invalid()),
        text => text.to_owned() + &raw(chunk.invalid()),
    });
    chunks.collect()
}

fn encode(text: &str) -> Vec<u8> {
    text.chars().flat_map(|it| raw_byte(it).map_or_else(|| it.to_string().into_bytes(), |byte| vec![byte])).collect()
}

/// The file as a text that [`write()`] turns into the same bytes again.
pub(in crate::instance) fn read(data: &Path) -> io::Result<String> {
    match fs::canonicalize(data.join(NAME)).and_then(|path| read_bytes(&path, LONGEST)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(String::new()),
        Ok(bytes) if bytes.len() as u64 >= LONGEST => Err(ErrorKind::InvalidInput.into()),
        read => read.map(|bytes| decode(&bytes)),
    }
}

/// Replaces the file through a temporary name, as `ALTER SYSTEM` does, so it may be read-only or another user's. A
/// link is replaced only if its target cannot be.
pub(in crate::instance) fn write(data: &Path, text: &str) -> io::Result<()> {
    write_checked(data, text, &|| Ok(()))
}

/// Rewrites the file of a server in service. It fails rather than undo an `ALTER SYSTEM` that came during the sync.
pub(super) fn change(data: &Path, edit: impl FnOnce(&str) -> String) -> io::Result<()> {
    let before = read(data)?;
    let check = || if read(data)? == before { Ok(()) } else { Err(io::Error::other("it was changed meanwhile")) };
    write_checked(data, &edit(&before), &check)
}

fn write_checked(data: &Path, text: &str, check: &dyn Fn() -> io::Result<()>) -> io::Result<()> {
    let path = data.join(NAME);
    let mode = fs::metadata(&path).map_or_else(|_| mode_for(&path), |found| found.mode() & 0o777);
    let put = |path: &Path| replace_checked(path, &beside(path, ".catchup"), mode, &encode(text), check);
    if path.is_symlink() && fs::canonicalize(&path).and_then(|target| put(&target)).is_ok() {
        return Ok(());
    }
    put(&path)
}

/// Appends a line, while no server runs.
pub(in crate::instance) fn append(data: &Path, line: &str) -> io::Result<()> {
    let text = read(data)?;
    let separator = if text.is_empty() || text.ends_with('\n') { "" } else { "\n" };
    write(data, &format!("{text}{separator}{line}\n"))
}

/// PostgreSQL's setting.
pub(in crate::instance) const NAMES: &str = "synchronous_standby_names";

/// The custom setting that marks the value of [`NAMES`] as the agent's. It is [`NOTHING_KEPT`], or [`KEPT`] followed by the
/// value that the administrator had in this file.
pub(in crate::instance) const OWN_NAMES: &str = "pgbaton.own_standby_names";
pub(in crate::instance) const KEPT: &str = "was ";
pub(in crate::instance) const NOTHING_KEPT: &str = "unset";

/// Sets `synchronous_standby_names` for a server that cannot be told by SQL. Nothing can show that such a server has
/// read a change, so it has to be restarted. Returns whether the running server was started with this value already.
pub fn write_standby_names(
    instance: &Instance,
    names: &StandbyNames,
    deadline: Deadline,
) -> Result<bool, AsOwnerError> {
    let (data, names) = (instance.data_directory().to_owned(), names.to_string());
    as_owner::run(instance, move || write_names_in(&data, &names), deadline)
}

/// The agent's value of `synchronous_standby_names`, with its quotes; `None` also if the file cannot be read.
pub(in crate::instance) fn managed_standby_names(instance: &Instance, deadline: Deadline) -> Option<String> {
    let data = instance.data_directory().to_owned();
    let text = as_owner::run(instance, move || read(&data), deadline).ok()?;
    last_value(&text, OWN_NAMES)
        .filter(|kept| !unwrapped(kept).is_empty())
        .and(last_value(&text, NAMES))
        .map(str::to_owned)
}

/// Who has set `synchronous_standby_names`, as far as the agent's mark in this file tells.
pub fn standby_names_set_by(instance: &Instance, deadline: Deadline) -> Result<SetBy, AsOwnerError> {
    let data = instance.data_directory().to_owned();
    let text = as_owner::run(instance, move || read(&data), deadline)?;
    Ok(set_by_mark(last_value(&text, OWN_NAMES).map_or("", unwrapped)))
}

/// What this value of [`OWN_NAMES`] tells.
pub(in crate::instance) fn set_by_mark(mark: &str) -> SetBy {
    if mark.is_empty() {
        SetBy::Nobody
    } else if mark.strip_prefix(KEPT).is_some_and(|own| !own.is_empty()) {
        SetBy::Administrator
    } else {
        SetBy::Agent
    }
}

/// Whether the file has a value of the agent's that is not empty.
pub fn makes_commits_wait(instance: &Instance, deadline: Deadline) -> bool {
    managed_standby_names(instance, deadline).is_some_and(|value| !unwrapped(&value).is_empty())
}

/// Gives `synchronous_standby_names` back to the administrator, for a server that cannot be told by SQL.
pub fn restore_standby_names(instance: &Instance, deadline: Deadline) -> Result<(), AsOwnerError> {
    let data = instance.data_directory().to_owned();
    as_owner::run(instance, move || change(&data, without_names), deadline)
}

fn without_names(text: &str) -> String {
    let Some(kept) = last_value(text, OWN_NAMES).map(unwrapped) else { return text.to_owned() };
    let stays = |line: &&str| [NAMES, OWN_NAMES].iter().all(|name| last_value(line, name).is_none());
    let own = kept.strip_prefix(KEPT).map(|own| format!("{NAMES} = '{own}'"));
    text.lines().filter(stays).chain(own.as_deref()).flat_map(|line| [line, "\n"]).collect()
}

fn write_names_in(data: &Path, names: &str) -> io::Result<bool> {
    let before = read(data)?;
    let after = with_names(&before, names);
    if after != before {
        return write(data, &after).map(|()| false);
    }
    // The postmaster writes this file when it starts.
    let modified = |name: &str| fs::symlink_metadata(data.join(name))?.modified();
    Ok(modified(NAME)? < modified("postmaster.opts")?)
}

fn with_names(text: &str, names: &str) -> String {
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    let (present, wanted) = (last_value(text, NAMES), quoted(names));
    if last_value(text, OWN_NAMES).is_none() {
        let kept = present.map_or(NOTHING_KEPT.to_owned(), |own| format!("{KEPT}{}", unwrapped(own)));
        lines.push(format!("{OWN_NAMES} = '{kept}'"));
    } else if present == Some(wanted.as_str()) {
        return text.to_owned();
    }
    lines.push(format!("{NAMES} = {wanted}\n"));
    lines.join("\n")
}

fn last_value<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let pairs = text.lines().filter_map(|line| line.split_once('='));
    pairs.filter(|(key, _)| key.trim().eq_ignore_ascii_case(name)).map(|(_, value)| value.trim()).next_back()
}

/// What is between the quotes, still escaped; or the bare word.
fn unwrapped(value: &str) -> &str {
    let Some(inner) = value.strip_prefix('\'') else { return value.split([' ', '\t', '#']).next().unwrap_or_default() };
    let mut characters = inner.char_indices().peekable();
    while let Some((at, character)) = characters.next() {
        match character {
            '\\' => drop(characters.next()),
            '\'' if characters.next_if(|(_, next)| *next == '\'').is_none() => return &inner[..at],
            _ => {}
        }
    }
    ""
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_of_any_encoding_are_written_as_they_were_read() {
        let data = tempfile::tempdir().unwrap();
        for bytes in [&b"# caf\xe9\n"[..], "# café \u{fffd}\n".as_bytes(), "\u{10ffe9}".as_bytes(), b"\xf4\x8f"] {
            fs::write(data.path().join(NAME), bytes).unwrap();
            write(data.path(), &read(data.path()).unwrap()).unwrap();
            assert_eq!(fs::read(data.path().join(NAME)).unwrap(), bytes);
        }
    }

    #[test]
    fn an_appended_line_begins_a_line() {
        let data = tempfile::tempdir().unwrap();
        for (before, after) in [("", "b = 2\n"), ("a = 1", "a = 1\nb = 2\n"), ("a = 1\n", "a = 1\nb = 2\n")] {
            fs::write(data.path().join(NAME), before).unwrap();
            append(data.path(), "b = 2").unwrap();
            assert_eq!(read(data.path()).unwrap(), after);
        }
    }

    #[test]
    fn the_administrators_value_is_kept_once() {
        for (before, kept) in [
            ("a = 1", "'unset'"),
            ("synchronous_standby_names = 'x'\nsynchronous_standby_names='it''s, b' # don't\n", "'was it''s, b'"),
            ("synchronous_standby_names = b# c\n", "'was b'"),
            ("pgbaton.own_standby_names = 'was c'\nsynchronous_standby_names = ''\n", "'was c'"),
        ] {
            let after = with_names(before, "ANY 1 (\"a\")");
            assert_eq!(
                (last_value(&after, OWN_NAMES), last_value(&after, NAMES)),
                (Some(kept), Some("'ANY 1 (\"a\")'"))
            );
            assert_eq!(with_names(&after, "ANY 1 (\"a\")"), after);
        }
    }

    #[test]
    fn the_administrators_value_comes_back() {
        for text in ["a = 1\n", "a = 1\nsynchronous_standby_names = 'it''s'\n"] {
            assert_eq!(without_names(&with_names(text, "ANY 1 (x)")), text);
            assert_eq!(without_names(text), text);
        }
    }
}
