//! The room that the checks of an upgrade take on the volume of the running server, which fails if they fill it.

use super::checks::Database;

/// What `initdb` writes, without its WAL segment.
const OF_INITDB: u64 = 24 << 20;

/// The files and the WAL of an empty database, and of a table, index or sequence without rows. Version 15 took 11.2 MB
/// and 11.5 kB.
const PER_DATABASE: u64 = 12 << 20;
const PER_RELATION: u64 = 12 << 10;

/// The bytes of a new data directory.
pub fn of_empty_directory(database: &Database) -> u64 {
    OF_INITDB + database.segment_size
}

/// The bytes of the schema in a data directory of each version.
pub fn of_rehearsal(database: &Database) -> u64 {
    2 * (of_empty_directory(database) + database.databases * PER_DATABASE + database.relations * PER_RELATION)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rehearsal_grows_with_databases_and_relations() {
        let megabytes = |databases, relations| {
            of_rehearsal(&Database { segment_size: 16 << 20, databases, relations, ..Database::default() }) >> 20
        };
        assert_eq!([megabytes(2, 0), megabytes(102, 0), megabytes(2, 102_400)], [128, 2528, 2528]);
    }
}
