//! What becomes of WAL that a primary had not archived yet when it was lost or demoted?
//!
//! With `archive_mode=on` no other node archives it: standbys mark whatever they receive as archived
//! (`XLogArchiveForceDone` in walreceiver.c). And the old primary, now a standby, removes it at its next restartpoint,
//! archived or not (`XLogArchiveCheckDone` in xlogarchive.c). So the agent sets it aside before it starts the server as
//! a standby. Then:
//!
//! | `archive_mode` | the server | what is set aside |
//! |---|---|---|
//! | `on` | is a standby that streams, so that all of its WAL is the primary's | is archived |
//! | `on` | is a standby that does not | waits: it may lie beyond a fork |
//! | `on`, `always` | has an archiver: as a primary, or as a standby with `always` | is given back to that |
//! | `off` | | waits: nobody wants an archive |

/// What is to be done with what is set aside.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Nothing now.
    Wait,
    /// Archive it.
    Archive,
    /// Give it back to the server's archiver.
    GiveBack,
}

/// Decides, with `archive_mode` as the server has it.
#[must_use]
pub fn next(mode: &str, is_primary: bool, streams: bool) -> Step {
    match mode {
        "off" => Step::Wait,
        _ if is_primary || mode == "always" => Step::GiveBack,
        _ if streams => Step::Archive,
        _ => Step::Wait,
    }
}

/// `archive_command` for one file, as the archiver makes it (`shell_archive_file` in shell_archive.c): `%p` is its path
/// below the data directory, `%f` its name, `%%` a percent sign.
#[must_use]
pub fn command_for(command: &str, path: &str, name: &str) -> String {
    let (mut text, mut rest) = (String::new(), command);
    while let Some((before, after)) = rest.split_once('%') {
        text.push_str(before);
        let (value, length) = match after.chars().next() {
            Some('p') => (path, 1),
            Some('f') => (name, 1),
            Some('%') => ("%", 1),
            _ => ("%", 0),
        };
        text.push_str(value);
        rest = &after[length..];
    }
    text + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_row_of_the_table() {
        for (mode, primary, streams, does_not) in [
            ("on", Step::GiveBack, Step::Archive, Step::Wait),
            ("always", Step::GiveBack, Step::GiveBack, Step::GiveBack),
            ("off", Step::Wait, Step::Wait, Step::Wait),
        ] {
            let found = [(true, false), (false, true), (false, false)].map(|(is, streams)| next(mode, is, streams));
            assert_eq!(found, [primary, streams, does_not], "{mode}");
        }
    }

    #[test]
    fn a_command_is_made_as_the_archiver_makes_it() {
        for (command, expected) in [
            ("cp %p /archive/%f", "cp pg_wal/1 /archive/1"),
            ("date +%%s%%%f; %p", "date +%s%1; pg_wal/1"),
            ("%d 100%", "%d 100%"),
            ("ä%ä", "ä%ä"),
            ("", ""),
        ] {
            assert_eq!(command_for(command, "pg_wal/1", "1"), expected);
        }
    }
}
