//! How `pg_rewind` is pointed at the archive, for WAL that the instance no longer has.
//!
//! | version | configuration | `pg_rewind` |
//! |---|---|---|
//! | 12 | | asks no archive |
//! | 13, 14 | `postgresql.conf` in the data directory | finds `restore_command` there |
//! | 13, 14 | elsewhere, as Debian has it | finds it in a file that is there for as long as it runs |
//! | 15 and newer | | is told where the configuration is |
//!
//! It asks `postgres -D <data directory> -C restore_command` (`getRestoreCommand` in pg_rewind.c). The server does not
//! read that file, since its configuration is elsewhere.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use crate::instance::files::io::{read_up_to, remove_file};
use crate::types::quoted;

const NAME: &str = "postgresql.conf";

/// Identifies the file as the agent's.
const FIRST_LINE: &str = "# pgbaton has put this here for pg_rewind\n";

/// The options, and the text of the file where one is needed. `is_found` is whether the configuration is where
/// `pg_rewind` looks.
pub(super) fn options_for(
    major: u32,
    command: &str,
    config_file: &str,
    is_found: bool,
) -> (Vec<String>, Option<String>) {
    let restore = "--restore-target-wal".to_owned();
    match major {
        ..=12 => (Vec::new(), None),
        _ if command.is_empty() => (Vec::new(), None),
        15.. => (vec![restore, format!("--config-file={config_file}")], None),
        _ if is_found => (vec![restore], None),
        _ => {
            let value = quoted(command).replace('\n', "\\n");
            (vec![restore], Some(format!("{FIRST_LINE}restore_command = {value}\n")))
        }
    }
}

/// Whether the configuration is where `pg_rewind` looks for it.
pub(super) fn is_found(config_file: &str, data: &Path) -> bool {
    let there = fs::canonicalize(data.join(NAME)).ok();
    there.is_some() && there == fs::canonicalize(config_file).ok()
}

/// The temporary configuration file; it is removed on drop.
pub(super) struct TemporaryConfig(PathBuf);

impl TemporaryConfig {
    /// Creates the file, without overwriting an existing one.
    pub(super) fn put(data: &Path, text: &str) -> io::Result<TemporaryConfig> {
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(data.join(NAME))?;
        let config = TemporaryConfig(data.to_owned());
        file.write_all(text.as_bytes()).map(|()| config)
    }
}

impl Drop for TemporaryConfig {
    fn drop(&mut self) {
        remove_config(&self.0);
    }
}

/// Removes the file if it is the agent's: a killed worker may have left it, and `pg_rewind` may have replaced it with
/// the source's.
pub(super) fn remove_config(data: &Path) {
    let path = data.join(NAME);
    if read_up_to(&path, FIRST_LINE.len() as u64).is_ok_and(|text| text == FIRST_LINE)
        && let Err(error) = remove_file(&path)
    {
        log::warn!("cannot remove the leftover file {}: {error}", path.display());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_version_is_told_in_its_way() {
        for (major, command, is_found, options, by_file) in [
            (12, "cp", true, "", false),
            (13, "", false, "", false),
            (13, "cp", true, "--restore-target-wal", false),
            (13, "cp", false, "--restore-target-wal", true),
            (14, "cp", false, "--restore-target-wal", true),
            (15, "", false, "", false),
            (15, "cp", false, "--restore-target-wal --config-file=/etc/c", false),
            (18, "cp", true, "--restore-target-wal --config-file=/etc/c", false),
        ] {
            let (found, file) = options_for(major, command, "/etc/c", is_found);
            assert_eq!(
                (found.join(" ").as_str(), file.is_some()),
                (options, by_file),
                "{major} '{command}' {is_found}"
            );
        }
        let (_, file) = options_for(14, r#"cp '/a b/%f' "%p" \x"#, "/etc/c", false);
        assert_eq!(file.unwrap().strip_prefix(FIRST_LINE), Some("restore_command = 'cp ''/a b/%f'' \"%p\" \\\\x'\n"));
    }

    #[test]
    fn only_the_agents_own_file_is_taken_back() {
        let data = tempfile::tempdir().unwrap();
        let (data, path) = (data.path(), data.path().join(NAME));
        let (_, text) = options_for(14, "cp", "/etc/c", is_found("/etc/c", data));
        let config = TemporaryConfig::put(data, text.as_ref().unwrap()).unwrap();
        assert!(is_found(path.to_str().unwrap(), data) && TemporaryConfig::put(data, "").is_err());
        drop(config);
        assert!(!path.exists());
        let config = TemporaryConfig::put(data, text.as_ref().unwrap()).unwrap();
        fs::write(&path, "port = 5432\n").unwrap();
        drop(config);
        assert!(path.exists());
    }
}
