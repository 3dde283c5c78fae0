//! Unlogged tables and sequences, as the files of a stopped instance show them.

use std::fs;
use std::path::{Path, PathBuf};

use super::as_owner::{self, AsOwnerError};
use crate::instance::Instance;
use crate::sys::Deadline;

/// Whether any database has an unlogged relation. Only those have an initialization fork.
pub fn has_relations(instance: &Instance, deadline: Deadline) -> Result<bool, AsOwnerError> {
    let data = instance.data_directory().to_owned();
    as_owner::run(instance, move || Ok(has_init_fork(&data)), deadline)
}

fn has_init_fork(data: &Path) -> bool {
    let mut tablespaces = vec![data.join("base")];
    for link in entries(&data.join("pg_tblspc")) {
        tablespaces.extend(entries(&link));
    }
    let databases = tablespaces.iter().flat_map(|tablespace| entries(tablespace));
    let mut files = databases.flat_map(|database| entries(&database));
    files.any(|file| file.as_os_str().as_encoded_bytes().ends_with(b"_init"))
}

fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_initialization_fork_is_found_in_a_tablespace() {
        let (data, space) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let database = space.path().join("PG_17_202406281/5");
        for directory in [&data.path().join("base/5"), &data.path().join("pg_tblspc"), &database] {
            fs::create_dir_all(directory).unwrap();
        }
        std::os::unix::fs::symlink(space.path(), data.path().join("pg_tblspc/16384")).unwrap();
        fs::write(data.path().join("base/5/pg_internal.init"), "").unwrap();
        fs::write(database.join("16385"), "").unwrap();
        assert!(!has_init_fork(data.path()));
        fs::write(database.join("16385_init"), "").unwrap();
        assert!(has_init_fork(data.path()));
    }
}
