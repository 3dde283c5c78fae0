//! The source's files, tried as `pg_rewind` will read them. It finds out itself only after it has begun to write.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::context::{LONG, Rewind, SHORT};
use crate::instance::directories::obstacles::{mounted_directories, of_mounted, refuse_bulk, shown, takes_no_files};
use crate::instance::directories::tree::{self, Follow};
use crate::instance::files::data_directory;
use crate::policy::rejoin::attempt::RewindError;
use crate::policy::rejoin::obstacles::{
    Entry, Kind, NOT_COPIED, OPENS_EMPTY_FILES, is_in, to_clone_from, to_rewind_from,
};
use crate::sys::Deadline;
use crate::types::from_hex;

/// How long the source may take to open some empty files.
const OPENING: Duration = Duration::from_secs(10);

/// How many files one statement names: it is an argument of `psql`.
const AT_ONCE: usize = 50;

/// Begins the statement that opens empty files, by which it is found in `pg_stat_activity`.
const TRIAL: &str = "/* pgbaton tries empty files */";

/// The source's entries but for its relations, each with its length; a directory has none.
pub(super) struct SourceFiles(BTreeMap<PathBuf, Option<u64>>);

impl SourceFiles {
    /// Lists and opens them.
    pub(super) fn tried(rewind: &Rewind<'_>, source: &str) -> Result<SourceFiles, RewindError> {
        let cure = format!("run pgbaton doctor on {source}");
        let listed = rewind.ask_or_refuse(&listing(), LONG, &cure).map_err(|error| match error {
            // A clone would most likely fail on that file too, and only after it has copied the others.
            RewindError::ByHand(why) if !is_left_out_by_clone(&why, rewind.instance.data_directory()) => {
                RewindError::Temporary(why)
            }
            other => other,
        })?;
        let entry = |line: &str| {
            let (name, length) = line.split_once('|')?;
            Some((OsString::from_vec(from_hex(name)?).into(), length.parse().ok()))
        };
        let files = SourceFiles(listed.lines().filter_map(entry).collect());
        let major = data_directory::major_version(rewind.instance).unwrap_or_default();
        let is_utf8 = || rewind.ask("show server_encoding", Deadline::after(SHORT)).map_or(true, |it| it == "UTF8");
        for (name, length) in files.copied() {
            // SQL shows a FIFO as an empty file. What this node has by that name tells more, and opens nothing.
            let here = || fs::metadata(rewind.instance.data_directory().join(name));
            let is_fifo = length == 0 && here().is_ok_and(|found| found.file_type().is_fifo());
            let kind = if is_fifo { Kind::SocketOrFifo } else { Kind::File };
            let obstacle = to_rewind_from(&Entry { name, kind, is_readable: true, is_changeable: true }, major);
            if let Some(why) = obstacle.filter(|_| is_fifo || is_utf8()) {
                return Err(RewindError::ByHand(format!("{} on {source} {why}", shown(name))));
            }
        }
        if major >= OPENS_EMPTY_FILES {
            files.open_empty(rewind, &cure)?;
        }
        Ok(files)
    }

    /// `None` if the source has nothing by this name.
    pub(super) fn is_directory(&self, name: &Path) -> Option<bool> {
        self.0.get(name).map(Option::is_none)
    }

    fn copied(&self) -> impl Iterator<Item = (&Path, u64)> {
        let files = self.0.iter().filter_map(|(name, length)| Some((name.as_path(), (*length)?)));
        files.filter(|(name, _)| !is_in(name, &NOT_COPIED))
    }

    /// A backend that opens a FIFO waits for a writer, and obeys a signal only once the FIFO is gone. So no second one
    /// is sent after it.
    fn open_empty(&self, rewind: &Rewind<'_>, cure: &str) -> Result<(), RewindError> {
        let waiting = format!(
            "select count(pg_terminate_backend(pid)) from pg_stat_activity \
             where usename = session_user and state = 'active' and starts_with(query, '{TRIAL}') \
             and query_start < now() - interval '{} s'",
            OPENING.as_secs() / 2
        );
        let is_waiting = || rewind.ask(&waiting, Deadline::after(SHORT)).is_ok_and(|count| count != "0");
        // The first question ends a backend whose FIFO is gone.
        let is_blocked = is_waiting() && is_waiting();
        let is_status = |name: &Path| name.parent().is_some_and(|parent| parent.ends_with("archive_status"));
        let empty = self.copied().filter(|(name, length)| *length == 0 && !is_status(name));
        let empty: Vec<_> = empty.map(|(name, _)| name).collect();
        for names in empty.chunks(AT_ONCE) {
            let time_limit = Deadline::after(OPENING);
            let opened = if is_blocked { Ok(String::new()) } else { rewind.ask(&opening(names), time_limit) };
            if is_blocked || (time_limit.has_passed() && is_waiting()) {
                let names: Vec<_> = names.iter().take(5).map(|name| shown(name)).collect();
                let names = names.join(", ");
                return Err(RewindError::ByHand(format!("the source waits at a FIFO, perhaps {names}; {cure}")));
            }
            if opened.is_err() {
                rewind.ask_or_refuse(&opening(names), OPENING, cure)?;
            }
        }
        Ok(())
    }

    /// Refuses a directory that cannot be made like the source's.
    pub(super) fn refuse_misfit(&self, data: &Path) -> Result<(), RewindError> {
        let mounted = mounted_directories(data);
        if let Some(name) = mounted.iter().find(|name| self.is_directory(name) != Some(true)) {
            return Err(RewindError::ByHand(of_mounted(data, name)));
        }
        // Below a link, which the rewind replaces with a directory, nothing is written.
        let is_linked =
            |name: &Path| name.ancestors().any(|above| above != Path::new("") && data.join(above).is_symlink());
        let mut filled = self.0.keys().filter_map(|name| name.parent()).filter(|name| !is_in(name, &NOT_COPIED));
        if let Some(name) = filled.find(|name| takes_no_files(&data.join(name)) && !is_linked(name)) {
            let path = shown(&data.join(name));
            return Err(RewindError::ByHand(format!("{path} cannot be changed by the system user; chown it")));
        }
        refuse_bulk(data, self.copied()).map_err(RewindError::ByHand)
    }
}

/// What the same listing shows against a clone. A role without the rights for a rewind sees nothing.
pub(in crate::instance::rejoin) fn obstacle_to_clone(
    ask: &dyn Fn(&str) -> Result<String, String>,
    data: &Path,
) -> Option<String> {
    let listed = match ask(&listing()) {
        Ok(listed) => listed,
        // These are the operating system's words. The server's own refusal of a function begins in lower case.
        Err(why) if why.contains("Permission denied") && !is_left_out_by_clone(&why, data) => return Some(why),
        Err(_) => return None,
    };
    for bytes in listed.lines().filter_map(|line| from_hex(line.split_once('|')?.0)) {
        let name = PathBuf::from(OsString::from_vec(bytes));
        let Some(why) = to_clone_from(&Entry { name: &name, kind: Kind::File, is_readable: true, is_changeable: true })
        else {
            continue;
        };
        if !is_left_out_by_clone(&shown(&name), data) {
            return Some(format!("{} {why}", shown(&name)));
        }
    }
    None
}

/// Whether a message names a file in `pg_wal`, or behind what is a link on this node.
fn is_left_out_by_clone(message: &str, data: &Path) -> bool {
    let links = tree::walk(data, Follow::Data).into_iter().filter(|(_, kind)| kind.is_symlink()).map(|(name, _)| name);
    let spellings = |name: PathBuf| [format!("{}/", shown(&name)), format!("\"{}\"", shown(&name))];
    links.chain(["pg_wal".into()]).flat_map(spellings).any(|name| message.contains(&name))
}

/// Names are in hexadecimal, because they may be in any encoding. Files that have a length are opened on the way.
fn listing() -> String {
    format!(
        "with recursive files(top, path, size, isdir) as (\
         select name, name, size, isdir from pg_ls_dir('.', true, false) name, pg_stat_file(name, true) union all \
         select top, path || '/' || name, found.size, found.isdir from (select * from files where isdir offset 0) up, \
         pg_ls_dir(path, true, false) name, pg_stat_file(path || '/' || name, true) found) \
         select encode(textsend(path), 'hex'), case when isdir then null when size = 0 or top in ('{}') then size \
         else size + coalesce(length(pg_read_binary_file(path, 0, 0, true)), 0) end from files \
         where size is not null and encode(textsend(path), 'escape') \
         !~ '^(base|global|pg_tblspc)/(.*/)?(t?[0-9_]+(fsm|vm|init)?[.0-9]*$|pgsql_tmp)'",
        NOT_COPIED.join("', '")
    )
}

fn opening(names: &[&Path]) -> String {
    let hex = |name: &&Path| name.as_os_str().as_bytes().iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    format!(
        "{TRIAL} select count(pg_read_binary_file(convert_from(decode(name, 'hex'), getdatabaseencoding()), 0, 0, \
         true)) from unnest(array['{}']) name",
        names.iter().map(hex).collect::<Vec<_>>().join("', '")
    )
}
