//! Crash recovery before a rewind: `pg_rewind` needs an instance that was shut down cleanly.

use std::fs;

use super::context::{LONG, Rewind, SHORT};
use crate::instance::files::control::ControlData;
use crate::instance::files::signal_file::{self, RECOVERY_SIGNAL};
use crate::instance::files::{data_directory, settings};
use crate::instance::process::environment;
use crate::instance::process::launch::{self, REWINDABLE};
use crate::instance::rejoin::marker::{Marker, Phase};
use crate::instance::rejoin::own_wal;
use crate::instance::wal::reach;
use crate::policy::rejoin::attempt::RewindError;
use crate::sys::{Deadline, Program, sync_reports_errors};

/// Whether there is WAL that was not replayed, as on a delayed or paused standby. `pg_rewind` goes by what was
/// replayed, and would find nothing to rewind.
pub(super) fn has_more_than_replayed(rewind: &Rewind<'_>, control: &ControlData) -> Result<bool, String> {
    let Some(replayed) = control.min_recovery else { return Ok(false) };
    let own = reach::whole_wal(rewind.instance, control, Deadline::after(LONG))?;
    Ok(own.end.is_some_and(|end| end > replayed.end))
}

/// Copies the WAL once before the recovery, which ends where the WAL is damaged and writes there.
pub(super) fn save_before_recovery(
    rewind: &Rewind<'_>,
    marker: &mut Marker,
    control: &ControlData,
) -> Result<(), RewindError> {
    let data = rewind.instance.data_directory();
    if fs::symlink_metadata(data.join("backup_label")).is_ok() {
        return Err(RewindError::ByHand(format!(
            "{0} has a backup_label: a restored backup, or an exclusive one that was not finished, cannot be \
             recovered in single-user mode; start it without the cluster, or remove {0}/backup_label if no backup \
             was restored",
            data.display()
        )));
    }
    if marker.phase == Phase::Saved && own_wal::unfinished(data).is_dir() {
        return Ok(());
    }
    own_wal::begin(data)?;
    own_wal::save(data, control.redo.segment_at(control.segment_size), control.segment_size)?;
    marker.phase = Phase::Saved;
    Ok(marker.save(data)?)
}

/// Runs crash recovery in single-user mode, as `pg_rewind` itself would.
pub(super) fn recover_alone(rewind: &Rewind<'_>) -> Result<(), String> {
    let instance = rewind.instance;
    log::info!("the instance was not stopped cleanly; running crash recovery in single-user mode");
    for name in ["standby.signal", RECOVERY_SIGNAL] {
        let _ = fs::remove_file(instance.data_directory().join(name));
    }
    launch::remove_stale_pid_file(instance, Deadline::after(SHORT)).map_err(|e| e.to_string())?;
    launch::make_statistics_directory(instance);
    let options = settings::split_words(&instance.parameters.start_opts)
        .ok_or("parameter start_opts has an unclosed quote; close it")?;
    let program = Program::new(instance.program("postgres")).owned_by(&rewind.owner);
    let program = program.arg("--single").arg("-D").arg(&instance.parameters.pgdata);
    let has_option = data_directory::major_version(instance).is_some_and(|major| major >= 14);
    let by_volume: &[&str] = match has_option && sync_reports_errors() {
        true => &["-c", "recovery_init_sync_method=syncfs"],
        false => &[],
    };
    let program = program.args(by_volume).args(REWINDABLE).args(options);
    // The last setting wins. Its checkpoints must keep all WAL: `pg_rewind` reads back to the last common one.
    let keep = match data_directory::major_version(instance) {
        Some(..=12) => "wal_keep_segments=2147483647",
        _ => "wal_keep_size=2147483647",
    };
    let program =
        environment::as_server(instance, program.args(["-c", keep, "-c", "logging_collector=off", "template1"]));
    let recovered = program.run(Deadline::after(LONG));
    // If an administrator abandons the rejoin and starts the server manually, it must not become a second primary.
    signal_file::make_standby(instance.data_directory()).map_err(|e| format!("cannot create standby.signal: {e}"))?;
    recovered.map(drop).map_err(|e| format!("crash recovery before the rewind failed: {e}"))
}
