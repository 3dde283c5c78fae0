//! Whether a standby's answers can be relied on. Every role may ask that.

use super::error::SqlError;
use super::session::Session;
use crate::policy::clients::health::Unfit;
use crate::sys::Deadline;

const REPLAY: &str = "select current_setting('recovery_min_apply_delay') <> '0' as is_delayed, \
     pg_is_wal_replay_paused() as is_paused";

/// From version 15 on, a database records the version that its indexes were built with. Each locale is loaded once.
const OTHER_COLLATION: &str = "select exists (select from (select min(oid) as oid, datcollversion from pg_database \
     where not datistemplate and datcollversion is not null group by datlocprovider, datcollate, datcollversion) db \
     where datcollversion <> pg_database_collation_actual_version(oid))";

pub fn unfit(session: &Session, major: u32, deadline: Deadline) -> Result<Option<Unfit>, SqlError> {
    match session.row(REPLAY, deadline)? {
        Some(row) if row.is_true("is_delayed") => Ok(Some(Unfit::Delayed)),
        Some(row) if row.is_true("is_paused") => Ok(Some(Unfit::Paused)),
        _ => Ok(has_other_collation(session, major, deadline)?.then_some(Unfit::OtherCollation)),
    }
}

pub fn has_other_collation(session: &Session, major: u32, deadline: Deadline) -> Result<bool, SqlError> {
    Ok(major >= 15 && session.is_true(OTHER_COLLATION, deadline)?)
}
