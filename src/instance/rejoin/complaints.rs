//! What `pg_basebackup` says besides its progress. The server's part of that may be in any language.

use std::path::Path;

use crate::instance::directories::paths::entries;
use crate::policy::rejoin::obstacles::holds_data;

/// Why `pg_basebackup` has made no usable copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CloneFailure {
    /// One of the source's files cannot be copied, so every further attempt would fail too.
    FileOfSource,
    /// A page of the source fails its checksum. That shows only when all has been copied.
    DamagedPage,
    /// Another attempt may succeed.
    Other,
}

/// The cause of a failure: the first error, or else the last line. After an error it goes on to report its cleanup.
#[derive(Default)]
pub(super) struct Complaints {
    error: Option<String>,
    /// A warning that names data. The server skips a link in the place of a database, and the backup succeeds.
    of_data: Option<String>,
    last: String,
}

impl Complaints {
    pub(super) fn hear(&mut self, line: &str) {
        let line: String = line.trim().chars().take(400).collect();
        if ["error:", "fatal:"].iter().any(|word| line.contains(word)) {
            self.error.get_or_insert_with(|| line.clone());
        } else if file_in(&line).is_some_and(holds_data) || data_in_tablespace(&line).is_some() {
            self.of_data.get_or_insert_with(|| line.clone());
        }
        if !line.is_empty() {
            self.last = line;
        }
    }

    pub(super) fn text(&self) -> &str {
        let error = self.error.as_ref().filter(|_| !self.has_checksum_error() || self.of_data.is_none());
        error.or(self.of_data.as_ref()).unwrap_or(&self.last)
    }

    /// These are the program's own words. The server's warning before them names the file.
    fn has_checksum_error(&self) -> bool {
        self.error.as_ref().is_some_and(|error| error.contains("checksum error occurred"))
    }

    /// Whether the source has left out data, which this copy lacks.
    pub(super) fn show_gap_in(&self, copy: &Path) -> bool {
        let line = self.of_data.as_deref().unwrap_or_default();
        let is_in_none = |name: &Path| !entries(&copy.join("pg_tblspc")).iter().any(|space| space.join(name).exists());
        file_in(line).is_some_and(|name| !copy.join(name).exists()) || data_in_tablespace(line).is_some_and(is_in_none)
    }

    /// The kind of failure, by its cause.
    pub(super) fn failure(&self) -> CloneFailure {
        let text = self.text();
        let names_tar = text.split(|c: char| !c.is_ascii_alphabetic()).any(|word| word.eq_ignore_ascii_case("tar"));
        let is_left_out = self.error.is_none() && self.of_data.is_some();
        if self.has_checksum_error() {
            CloneFailure::DamagedPage
        } else if is_left_out || file_in(text).is_some() || names_tar || text.ends_with("Permission denied") {
            CloneFailure::FileOfSource
        } else {
            CloneFailure::Other
        }
    }
}

/// The server names its files like `"./base/5"`, between the quotation marks of its language.
fn file_in(line: &str) -> Option<&Path> {
    up_to_quote(line.split_once("./")?.1)
}

/// In a tablespace it gives the whole path, of which this is the part from `PG_15_202209061` on.
fn data_in_tablespace(line: &str) -> Option<&Path> {
    up_to_quote(&line[line.rfind("/PG_")? + 1..]).filter(|name| holds_data(&Path::new("pg_tblspc").join(name)))
}

fn up_to_quote(text: &str) -> Option<&Path> {
    text.split(|c: char| c == '"' || !c.is_ascii_graphic()).next().map(Path::new)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skipped_data_is_a_gap_and_other_skipped_files_are_none() {
        for (name, is_gap) in [
            ("./pg_multixact/members", true),
            ("/volume/PG_15_202209061/16384", true),
            ("/volume/PG_15_202209061/note", false),
            ("./server.key", false),
        ] {
            let mut complaints = Complaints::default();
            complaints.hear(&format!("WARNING:  skipping special file \"{name}\""));
            assert_eq!(complaints.show_gap_in(Path::new("/nonexistent")), is_gap, "{name}");
        }
    }

    #[test]
    fn a_damaged_page_is_told_with_its_file() {
        let mut complaints = Complaints::default();
        let warning = "WARNING:  checksum verification failed in file \"./base/5/16384\", block 5";
        complaints.hear(warning);
        complaints.hear("pg_basebackup: error: checksum error occurred");
        assert_eq!((complaints.failure(), complaints.text()), (CloneFailure::DamagedPage, warning));
    }

    #[test]
    fn only_a_file_of_the_source_rules_out_another_attempt() {
        for (line, failure) in [
            ("pg_basebackup: error: could not open file \"./x.bak\": Permission denied", CloneFailure::FileOfSource),
            ("pg_basebackup: error: ERROR:  file name too long for tar format: \"x\"", CloneFailure::FileOfSource),
            ("WARNING:  skipping special file \"/volume/PG_15_202209061/16384\"", CloneFailure::FileOfSource),
            ("pg_basebackup: error: could not write to file: No space left on device", CloneFailure::Other),
            ("pg_basebackup: error: could not start: server closed the connection unexpectedly", CloneFailure::Other),
        ] {
            let mut complaints = Complaints::default();
            complaints.hear(line);
            assert_eq!(complaints.failure(), failure, "{line}");
        }
    }

    #[test]
    fn the_cause_is_told_and_not_what_is_cleaned_up() {
        let mut complaints = Complaints::default();
        assert_eq!(complaints.text(), "");
        for line in [
            "pg_basebackup: initiating base backup, waiting for checkpoint to complete",
            "pg_basebackup: error: could not write to file: No space left on device",
            "pg_basebackup: removing contents of data directory \"/d\"",
        ] {
            complaints.hear(line);
        }
        assert!(complaints.text().contains("No space left"), "{}", complaints.text());
    }
}
