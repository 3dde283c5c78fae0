//! Running `pg_rewind`, as a dry run and for real, and reading its output.

use std::io::{self};
use std::path::Path;
use std::time::Duration;

use super::common_wal;
use super::context::{LONG, Rewind, SHORT};
use crate::instance::archive::unarchived;
use crate::instance::directories::keep_aside::take_away_of_source;
use crate::instance::directories::paths::links;
use crate::instance::files::{data_directory, settings};
use crate::instance::rejoin::marker::Marker;
use crate::instance::rejoin::own_wal;
use crate::instance::rejoin::target_archive::{self, TemporaryConfig};
use crate::policy::rejoin::attempt::RewindError;
use crate::policy::rejoin::rewind_failure::{PgRewindFailure, of_search_for_checkpoint};
use crate::sys::{Deadline, Output, Pace, Program, ProgramError, sync_filesystem_of, sync_reports_errors};
use crate::types::{Lsn, Timeline};

/// How long to wait for a client to free a connection. Then a clone starts if that is allowed; otherwise the cluster is
/// examined again.
const CROWDED: Duration = Duration::from_secs(120);

/// What `pg_rewind` says of a target that can follow as it is, and of a source that shows an older timeline
/// (pg_rewind.c).
const NOT_REQUIRED: &str = "no rewind required";

/// The options, and the temporary configuration file, that let `pg_rewind` fetch this instance's missing WAL from the
/// archive.
fn archive_options(rewind: &Rewind<'_>) -> (Vec<String>, Option<TemporaryConfig>) {
    let (major, data) =
        (data_directory::major_version(rewind.instance).unwrap_or_default(), rewind.instance.data_directory());
    let settings = settings::read(rewind.instance, &["restore_command", "config_file"], Deadline::after(SHORT));
    let settings = settings.unwrap_or_default();
    let get = |name: &str| settings.get(name).map_or("", String::as_str);
    let config_file = get("config_file");
    let is_found = target_archive::is_found(config_file, data);
    let (options, file) = target_archive::options_for(major, get("restore_command"), config_file, is_found);
    match file.map(|text| TemporaryConfig::put(data, &text)).transpose() {
        Ok(config) => (options, config),
        Err(error) => {
            log::info!("cannot pass restore_command to pg_rewind: {}/postgresql.conf: {error}", data.display());
            (Vec::new(), None)
        }
    }
}

/// Runs `pg_rewind`. What it has written is on disk when this returns.
pub(super) fn rewind_durably(
    rewind: &Rewind<'_>,
    marker: &mut Marker,
    intact: &mut Option<Marker>,
) -> Result<(), RewindError> {
    let by_volume = sync_reports_errors();
    let (program, _config) = pg_rewind(rewind, if by_volume { &["--no-sync"] } else { &[] });
    let output = retry_until_connected(rewind, marker, || {
        let output = program.output(Deadline::after(LONG));
        intact.take_if(|_| !output.as_ref().is_ok_and(has_written_nothing));
        output
    })?;
    if !output.status.success() {
        let taken = marker.kept.iter().try_for_each(|kept| take_away_of_source(kept, rewind.instance.data_directory()));
        taken.unwrap_or_else(|why| log::warn!("cannot remove the extra files that pg_rewind copied: {why}"));
        return Err(error_of(rewind, &output));
    }
    if output.stderr.contains(NOT_REQUIRED) {
        return Err(RewindError::Temporary(format!(
            "pg_rewind says '{NOT_REQUIRED}' of a directory that must be rewound"
        )));
    }
    if by_volume {
        sync_volumes(rewind).map_err(|e| format!("cannot sync the rewound directory: {e}"))?;
    }
    Ok(())
}

/// Whether another attempt can help after this failed run.
fn error_of(rewind: &Rewind<'_>, output: &Output) -> RewindError {
    let failure = PgRewindFailure::parse(&output.status.to_string(), &output.stderr);
    let verdict = failure.clone().judge(|| rewind.has_archive());
    log::debug!("verdict on the failure of pg_rewind: {verdict:?}, from {failure:?}");
    verdict
}

/// Repeats `attempt` until `pg_rewind` gets a connection. It needs an ordinary one, and clients that wait for this very
/// standby may have taken them all.
fn retry_until_connected(
    rewind: &Rewind<'_>,
    marker: &mut Marker,
    mut attempt: impl FnMut() -> Result<Output, ProgramError>,
) -> Result<Output, RewindError> {
    let (time_limit, mut pace) = (Deadline::after(CROWDED), Pace::up_to(Duration::from_secs(1)));
    loop {
        let output = attempt().map_err(|e| e.to_string())?;
        let has_begun = output.status.success() || Plan::parse(&output.stderr).is_some();
        let is_crowded = !has_begun && rewind.source.is_crowded(rewind.instance, &rewind.owner);
        let had_to_wait = marker.crowded;
        if is_crowded != had_to_wait {
            marker.crowded = is_crowded;
            marker.last_failure = is_crowded.then(|| crowded(&marker.primary));
            marker.last_failure.iter().for_each(|why| log::warn!("{why}"));
            marker.save(rewind.instance.data_directory())?;
        }
        // A connection may have become free since it ran.
        if has_begun || !(is_crowded || had_to_wait) {
            return Ok(output);
        }
        if !pace.step(time_limit) {
            return Err(RewindError::ByHand(crowded(&marker.primary)));
        }
    }
}

/// Syncs the file systems of the data directory, the WAL and the tablespaces.
fn sync_volumes(rewind: &Rewind<'_>) -> io::Result<()> {
    let data = rewind.instance.data_directory();
    sync_filesystem_of(data)?;
    links(data).iter().try_for_each(|link| sync_filesystem_of(link))
}

/// Where `pg_rewind` would begin; `None` when there is nothing to rewind.
pub(super) fn plan_by_dry_run(rewind: &Rewind<'_>, marker: &mut Marker) -> Result<Option<Plan>, RewindError> {
    let (dry_run, _config) = pg_rewind(rewind, &["--dry-run"]);
    // It is stopped early: it would go on to fetch everything that a rewind fetches, including the source's WAL.
    let (wal, size) = (rewind.instance.data_directory().join("pg_wal"), rewind.control_data()?.segment_size);
    let archives = rewind.archive_mode().is_none_or(|mode| mode != "off");
    let note = |mark: fn(&Path, u64) -> io::Result<()>| {
        let noted = if archives { mark(&wal, size) } else { Ok(()) };
        noted.map_err(|e| format!("cannot update the archive status: {e}"))
    };
    if rewind.has_archive() {
        own_wal::rename_short(&wal, size).map_err(|e| format!("cannot rename a truncated segment: {e}"))?;
    }
    note(unarchived::mark)?;
    let mut at_once = 1;
    loop {
        let output =
            retry_until_connected(rewind, marker, || dry_run.output_until(Plan::LAST_WORDS, Deadline::after(LONG)))?;
        let plan = Plan::parse(&output.stderr);
        let fork = Plan::fork_in(&output.stderr).filter(|_| plan.is_none() && !output.status.success());
        let fetched = fork.map(|fork| common_wal::fetch_missed(rewind, &output.stderr, fork, at_once));
        // The segments that came from the archive or the source.
        note(unarchived::mark_rest_done)?;
        if plan.is_some() || output.status.success() {
            return Ok(plan);
        }
        if fetched.transpose()? != Some(true) {
            let error = error_of(rewind, &output);
            return Err(if fork.is_some() { of_search_for_checkpoint(error, &marker.node) } else { error });
        }
        // Each run reads all of it again.
        at_once *= 2;
    }
}

/// The `pg_rewind` command, and the temporary file that must exist while it runs.
fn pg_rewind(rewind: &Rewind<'_>, options: &[&str]) -> (Program, Option<TemporaryConfig>) {
    let program = rewind.source.program(rewind.instance, &rewind.owner, "pg_rewind");
    let program = program.arg("--target-pgdata").arg(rewind.instance.data_directory());
    let program = program.args(["--source-server", &rewind.source.conninfo_for_sql()]).args(options);
    // Version 12 has no such option, and no crash recovery of its own either.
    let has_option = data_directory::major_version(rewind.instance).is_some_and(|major| major >= 13);
    let program = if has_option { program.arg("--no-ensure-shutdown") } else { program };
    let (options, config) = archive_options(rewind);
    (program.args(options), config)
}

fn crowded(primary: &str) -> String {
    format!(
        "clients have taken all connections of {primary} that the role of primary_conninfo may use, perhaps \
         waiting for this standby, and pg_rewind needs one; terminate a client there, or reserve connections for \
         the role (reserved_connections and pg_use_reserved_connections from PostgreSQL 16 on, before that a \
         superuser), or set rejoin=clone, which needs none"
    )
}

/// What `pg_rewind --dry-run` says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Plan {
    pub(super) fork: Lsn,
    /// The last timeline that both have.
    pub(super) common: Timeline,
    pub(super) checkpoint: Lsn,
    /// The timeline of the checkpoint.
    pub(super) timeline: Timeline,
}

impl Plan {
    /// What it says last before it begins to read and fetch.
    const LAST_WORDS: &str = "last common checkpoint at ";

    /// `servers diverged at WAL location X on timeline N`, `rewinding from last common checkpoint at Y on
    /// timeline N` (pg_rewind.c, the same from 12 to 18).
    fn parse(text: &str) -> Option<Plan> {
        let ((fork, common), (checkpoint, timeline)) = (Plan::fork_in(text)?, position_after(Plan::LAST_WORDS, text)?);
        Some(Plan { fork, common, checkpoint, timeline })
    }

    fn fork_in(text: &str) -> Option<(Lsn, Timeline)> {
        position_after("servers diverged at WAL location ", text)
    }
}

/// `X on timeline N`
fn position_after(words: &str, text: &str) -> Option<(Lsn, Timeline)> {
    let mut rest = text.split_once(words)?.1.split_whitespace();
    Some((rest.next()?.parse().ok()?, rest.nth(2)?.parse().ok()?))
}

/// Whether `pg_rewind` failed on its own before reporting the fork, which it does before its first write (`main` in
/// pg_rewind.c).
fn has_written_nothing(output: &Output) -> bool {
    output.status.code() == Some(1) && output.stderr.contains("pg_rewind: ") && !output.stderr.contains("diverged at")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_version_15_says() {
        let text = "pg_rewind: connected to server\n\
                    pg_rewind: servers diverged at WAL location 0/5328410 on timeline 1\n\
                    pg_rewind: rewinding from last common checkpoint at 0/5328398 on timeline 1\n\
                    pg_rewind: Done!\n";
        let plan =
            Plan { fork: Lsn(0x532_8410), common: Timeline(1), checkpoint: Lsn(0x532_8398), timeline: Timeline(1) };
        assert_eq!(Plan::parse(text), Some(plan));
        assert_eq!(Plan::parse("pg_rewind: no rewind required\n"), None);
    }
}
