//! Calls `psql`, and reads what it prints. The crate `postgres` can make no replication connection, and knows neither
//! libpq's files nor all its options, so other nodes, PgBouncer and a crowded server are asked this way.

use super::Instance;
use crate::sys::{Owner, Program};

/// Separators that no value has.
const FIELD: &str = "\x1f";
const RECORD: &str = "\x1e";

/// How `psql` prints its results.
#[derive(Clone, Copy, Debug)]
pub enum Format {
    /// A line for each row, with `|` between the values. `COPY` prints its data unchanged.
    Values,
    /// The results of any number of statements, for [`pairs`].
    Pairs,
    /// The result of one statement, for [`rows`].
    Rows,
}

/// No `.psqlrc` may change the output, and nobody could type a password.
pub fn options(format: Format) -> Vec<&'static str> {
    match format {
        Format::Values => vec!["-XAqwt"],
        Format::Pairs => vec!["-XAqwtx0", "-F", FIELD],
        Format::Rows => vec!["-XAqw", "-F", FIELD, "-R", RECORD, "-P", "footer=off"],
    }
}

/// The instance's `psql`, run by its system user. The caller adds the connection and the statements.
pub fn program(instance: &Instance, owner: &Owner, format: Format) -> Program {
    Program::new(instance.program("psql")).owned_by(owner).args(options(format))
}

/// The name and value of each column in each row.
pub(super) fn pairs(printed: &str) -> Vec<(&str, &str)> {
    printed.split('\0').filter_map(|pair| pair.split_once(FIELD)).collect()
}

/// Each row, with the names of its columns.
pub(super) fn rows(printed: &str) -> Vec<Vec<(&str, &str)>> {
    let mut records = printed.trim_end_matches('\n').split(RECORD).map(|record| record.split(FIELD));
    let names: Vec<_> = records.next().into_iter().flatten().collect();
    records.map(|values| names.iter().copied().zip(values).collect()).collect()
}

/// The end of `psql: error: connection to server at "srv2", port 5432 failed: Connection refused`.
pub(super) fn cause(stderr: &str) -> String {
    let line = stderr.lines().next().unwrap_or("psql failed").trim_start_matches("psql: error: ");
    line.split_once(" failed: ").map_or(line, |(_, cause)| cause).trim_start_matches("FATAL:").trim().to_owned()
}
