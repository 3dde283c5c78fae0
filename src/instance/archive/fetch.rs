//! Brings a file that the archive lacks from another node's server, by the function and the login that `pg_rewind` uses.

use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

use super::status::{self, Wal};
use super::unarchived::{self, ASIDE, STATUS};
use crate::instance::Instance;
use crate::instance::files::io::{create_directories, create_new, remove_file, sync_directory};
use crate::instance::peer::{BOTH, Route, SQL};
use crate::instance::wal::segments::is_written;
use crate::policy::archive::files::WalFile;
use crate::sys::Deadline;
use crate::types::from_hex;

/// The bytes of one statement, which has 10 s.
const PART: u64 = 1 << 20;

/// How many statements one login runs.
const PARTS: u64 = 16;

const ONE_LOGIN: Duration = Duration::from_secs(180);

/// The way to the server on this host.
pub(super) fn route_to(instance: &Instance, host: &str) -> Result<Route, String> {
    let deadline = Deadline::after(ONE_LOGIN);
    Ok(Route::upstream(instance, deadline)?.to(instance, host, deadline))
}

/// Puts the other node's file among those that are set aside.
pub(super) fn fetch(instance: &Instance, route: &Route, wal: &Wal, file: WalFile) -> Result<(), String> {
    let (name, copy) = (status::name(file, wal.segment), wal.pg_wal.join("pgbaton-copy"));
    let copied = download(instance, route, wal, file, &copy);
    let kept = copied.and_then(|()| wal.locked(|wal| keep(wal, file, &copy)));
    let _ = remove_file(&copy);
    kept.map_err(|error| format!("{name}: {error}"))
}

fn download(instance: &Instance, route: &Route, wal: &Wal, file: WalFile, to: &Path) -> io::Result<()> {
    let name = status::name(file, wal.segment);
    let statement = |part: u64| {
        let read = |place: &str| format!("pg_read_binary_file('{place}/{name}', {}, {PART}, true)", part * PART);
        format!("select encode(coalesce({}, {}), 'hex') as part", read(&format!("pg_wal/{ASIDE}")), read("pg_wal"))
    };
    let parts = if file.begin().is_some() { wal.segment / PART } else { 1 };
    remove_file(to)?;
    let mut copy = create_new(to)?;
    for first in (0..parts).step_by(PARTS as usize) {
        let statements: Vec<_> = (first..parts.min(first + PARTS)).map(statement).collect();
        let answer = route.ask(instance, &[SQL, BOTH], &statements, Deadline::after(ONE_LOGIN));
        let answer = answer.map_err(io::Error::other)?;
        if answer.all("part").len() < statements.len() {
            return Err(io::Error::other("the server does not let the replication role call pg_read_binary_file"));
        }
        for part in answer.all("part") {
            copy.write_all(&from_hex(part).unwrap_or_default())?;
        }
    }
    let length = copy.metadata()?.len();
    let is_whole = match file.begin() {
        Some(begin) => length == wal.segment && is_written(to, begin.segment_at(wal.segment), wal.segment),
        None => length > 0,
    };
    if is_whole { copy.sync_all() } else { Err(io::Error::other("the server no longer has that file")) }
}

fn keep(wal: &Wal, file: WalFile, copy: &Path) -> io::Result<()> {
    let (name, aside) = (status::name(file, wal.segment), wal.pg_wal.join(ASIDE));
    create_directories(&aside.join(STATUS))?;
    std::fs::rename(copy, aside.join(&name))?;
    unarchived::make_status(&aside, &name)?;
    sync_directory(&aside)
}
