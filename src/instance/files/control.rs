//! The control file, read with `pg_controldata`. It is available even when the instance is down.

use crate::instance::Instance;
use crate::policy::lifecycle::raised::SIZES;
use crate::policy::settings::Settings;
use crate::sys::{Deadline, IdentityError, Program, ProgramError};
use crate::types::{ControlState, Lsn, Position, Role, SystemId, Timeline};

/// The part of the control file that matters here.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControlData {
    /// "Database cluster state".
    pub state: ControlState,
    /// "Latest checkpoint location": where the record of the last checkpoint begins.
    pub checkpoint: Lsn,
    /// The timeline of the last checkpoint.
    pub timeline: Timeline,
    /// "Database system identifier".
    pub system: SystemId,
    /// "Latest checkpoint's REDO location": where a recovery begins.
    pub redo: Lsn,
    /// "Minimum recovery ending location" and its timeline. A standby's files hold changes up to there, so it is not
    /// consistent earlier. `None` for a primary.
    pub min_recovery: Option<Position>,
    /// "Bytes per WAL segment".
    pub segment_size: u64,
    /// "Data page checksum version" is not 0.
    pub checksums: bool,
    /// "wal_log_hints setting" is on.
    pub wal_log_hints: bool,
    /// The settings of [`crate::policy::lifecycle::raised`], as the last primary had them.
    pub sizes: Settings,
}

/// Why there is no control data.
#[derive(Debug, thiserror::Error)]
pub enum ControlError {
    /// The instance's system user is unknown.
    #[error(transparent)]
    Owner(#[from] IdentityError),
    /// `pg_controldata` failed.
    #[error("cannot read the control file: {0}")]
    Program(#[from] ProgramError),
    /// The output lacks a line that every supported version prints.
    #[error("pg_controldata printed no usable '{0}'")]
    Missing(&'static str),
}

impl ControlData {
    /// Reads what `pg_controldata` prints with `LC_ALL=C`.
    pub fn parse(text: &str) -> Result<Self, ControlError> {
        let value = |name: &'static str| {
            let lines = text.lines().filter_map(|line| line.split_once(':'));
            let mut values = lines.filter(|(key, _)| *key == name).map(|(_, value)| value.trim());
            values.next().ok_or(ControlError::Missing(name))
        };
        const CHECKPOINT: &str = "Latest checkpoint location";
        const TIMELINE: &str = "Latest checkpoint's TimeLineID";
        const SYSTEM: &str = "Database system identifier";
        const REDO: &str = "Latest checkpoint's REDO location";
        const SEGMENT_SIZE: &str = "Bytes per WAL segment";
        let min_recovery = value("Minimum recovery ending location").ok().and_then(|end| end.parse().ok());
        let timeline = value("Min recovery ending loc's timeline").ok().and_then(|timeline| timeline.parse().ok());
        Ok(ControlData {
            min_recovery: timeline.zip(min_recovery).map(|(timeline, end)| Position { timeline, end }),
            state: ControlState::of(value("Database cluster state")?),
            checkpoint: value(CHECKPOINT)?.parse().map_err(|_| ControlError::Missing(CHECKPOINT))?,
            timeline: value(TIMELINE)?.parse().map_err(|_| ControlError::Missing(TIMELINE))?,
            system: value(SYSTEM)?.parse().map_err(|_| ControlError::Missing(SYSTEM))?,
            redo: value(REDO)?.parse().map_err(|_| ControlError::Missing(REDO))?,
            segment_size: value(SEGMENT_SIZE)?.parse().map_err(|_| ControlError::Missing(SEGMENT_SIZE))?,
            checksums: value("Data page checksum version")? != "0",
            wal_log_hints: value("wal_log_hints setting")? == "on",
            sizes: sizes(text),
        })
    }

    /// Whether `pg_rewind` can work on the instance: it must be able to find every changed page.
    pub fn rewindable(&self) -> Result<(), String> {
        match self.checksums || self.wal_log_hints {
            true => Ok(()),
            false => {
                Err("data checksums and wal_log_hints are off; enable one of them to allow future rewinds".to_owned())
            }
        }
    }

    /// Whether the instance was stopped cleanly, as a primary or as a standby. A primary that was stopped during crash
    /// recovery is also "shut down in recovery", but has no minimum recovery point (`UpdateMinRecoveryPoint` in
    /// xlog.c): its files may hold changes up to the end of its WAL.
    pub fn was_stopped_cleanly(&self) -> bool {
        self.state == ControlState::ShutDown
            || (self.state == ControlState::ShutDownInRecovery && self.min_recovery.is_some())
    }

    /// A position that every recovery of this instance has to pass. A primary has no minimum recovery point, and cannot
    /// go back before its checkpoint either.
    pub fn reached(&self) -> Position {
        self.min_recovery.unwrap_or(Position { timeline: self.timeline, end: Lsn(self.checkpoint.0.saturating_add(1)) })
    }

    /// Whether the last checkpoint is on an older timeline than the replayed WAL. Before version 16, `pg_rewind` goes
    /// by the checkpoint and does not count the newer timeline as the instance's.
    pub fn lags_behind_timeline(&self) -> bool {
        self.min_recovery.is_some_and(|replayed| replayed.timeline > self.timeline)
    }

    /// Whether the server is past crash recovery and in archive recovery. `pg_ctl` promotes it only then (`do_promote`
    /// in pg_ctl.c).
    pub fn is_in_archive_recovery(&self) -> bool {
        self.state == ControlState::InArchiveRecovery
    }

    /// The role that the instance has, or had when it stopped.
    pub fn role(&self) -> Role {
        match self.state {
            ControlState::InArchiveRecovery | ControlState::ShutDownInRecovery => Role::Standby,
            ControlState::InProduction
            | ControlState::ShuttingDown
            | ControlState::ShutDown
            | ControlState::InCrashRecovery
            | ControlState::StartingUp
            | ControlState::Unknown(_) => Role::Primary,
        }
    }

    /// Where a primary's WAL ended when it was stopped cleanly: its shutdown checkpoint. `None` for a
    /// standby, and for an instance that was not stopped cleanly.
    pub fn shutdown_checkpoint(&self) -> Option<Position> {
        let position = Position { timeline: self.timeline, end: self.checkpoint };
        (self.state == ControlState::ShutDown).then_some(position)
    }
}

/// Reads lines such as `max_prepared_xacts setting:  0`, where "transaction" is abbreviated to "xact".
fn sizes(text: &str) -> Settings {
    let value = |name: &str| {
        let key = format!("{} setting:", name.replace("transaction", "xact"));
        text.lines().find_map(|line| line.strip_prefix(&key)).map(|value| value.trim().to_owned())
    };
    SIZES.iter().filter_map(|name| Some(((*name).to_owned(), value(name)?))).collect()
}

/// Reads the control file of the instance, which may be running.
pub fn read(instance: &Instance, deadline: Deadline) -> Result<ControlData, ControlError> {
    ControlData::parse(&text(instance, deadline)?)
}

/// All that `pg_controldata` prints.
pub fn text(instance: &Instance, deadline: Deadline) -> Result<String, ControlError> {
    let owner = instance.owner()?;
    let program = Program::new(instance.program("pg_controldata")).owned_by(&owner);
    Ok(program.arg("-D").arg(instance.data_directory()).run(deadline)?)
}

/// The role of an instance that cannot be asked. The control file changes with the promotion itself; `standby.signal`,
/// which a promotion removes, is the fallback.
pub fn role_by_files(instance: &Instance, deadline: Deadline) -> Role {
    match read(instance, deadline) {
        Ok(control) => control.role(),
        Err(error) => {
            instance.remarks.add(format!("{error}; judging the role by standby.signal"));
            let signal = instance.data_directory().join("standby.signal");
            if signal.exists() { Role::Standby } else { Role::Primary }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn printed(state: &str) -> String {
        format!(
            "pg_control version number:            1300\n\
             Database system identifier:           7412345678901234567\n\
             Database cluster state:               {state}\n\
             Latest checkpoint location:           0/5328398\n\
             Latest checkpoint's REDO location:    0/5328398\n\
             Latest checkpoint's TimeLineID:       3\n\
             wal_log_hints setting:                off\n\
             Bytes per WAL segment:                16777216\n\
             Data page checksum version:           1\n"
        )
    }

    #[test]
    fn what_version_15_prints() {
        let data = ControlData::parse(&printed("shut down")).unwrap();
        assert_eq!((data.checkpoint, data.timeline), (Lsn(0x532_8398), Timeline(3)));
        assert_eq!(data.shutdown_checkpoint(), Some(Position { timeline: Timeline(3), end: Lsn(0x532_8398) }));
    }

    #[test]
    fn what_the_primary_had() {
        let text = "max_connections setting:              100\nmax_prepared_xacts setting:           5\n\
                    max_locks_per_xact setting:           64\n";
        let data = ControlData::parse(&(printed("shut down") + text)).unwrap();
        let expected =
            [("max_connections", "100"), ("max_locks_per_transaction", "64"), ("max_prepared_transactions", "5")];
        assert!(data.sizes.iter().map(|(name, value)| (name.as_str(), value.as_str())).eq(expected), "{data:?}");
    }

    #[test]
    fn what_a_rewind_needs_to_know() {
        let data = ControlData::parse(&printed("shut down in recovery")).unwrap();
        assert_eq!(
            (data.system, data.redo, data.segment_size),
            (SystemId(7412345678901234567), Lsn(0x532_8398), 16 << 20)
        );
        assert!(data.rewindable().is_ok());
        let without = printed("in production").replace("version:           1", "version:           0");
        let data = ControlData::parse(&without).unwrap();
        assert!(data.rewindable().is_err());
    }

    #[test]
    fn a_stop_within_a_crash_recovery_is_no_clean_one() {
        for (state, end, timeline, is_clean) in [
            ("shut down", "0/0", 0, true),
            ("shut down in recovery", "0/5328410", 3, true),
            ("shut down in recovery", "0/0", 0, false),
            ("in archive recovery", "0/5328410", 3, false),
            ("in production", "0/0", 0, false),
        ] {
            let needed =
                format!("Minimum recovery ending location: {end}\nMin recovery ending loc's timeline: {timeline}\n");
            let data = ControlData::parse(&(printed(state) + &needed)).unwrap();
            assert_eq!(data.was_stopped_cleanly(), is_clean, "{state} at {end}");
        }
    }

    #[test]
    fn only_a_clean_primary_leaves_a_position() {
        for state in ["in production", "shutting down", "shut down in recovery", "in archive recovery"] {
            assert_eq!(ControlData::parse(&printed(state)).unwrap().shutdown_checkpoint(), None, "{state}");
        }
    }

    #[test]
    fn the_role_follows_the_state() {
        let role = |state| ControlData::parse(&printed(state)).unwrap().role();
        assert_eq!(role("in production"), Role::Primary);
        assert_eq!(role("in crash recovery"), Role::Primary);
        assert_eq!(role("in archive recovery"), Role::Standby);
        assert_eq!(role("shut down in recovery"), Role::Standby);
    }

    proptest! {
        #![proptest_config(crate::types::seeded())]

        #[test]
        fn nonsense_never_panics(text in "(Latest checkpoint location:|[a-z: \n]*)*") {
            let _ = ControlData::parse(&text);
        }
    }
}
