//! The placeholders of `archive_command` and `restore_command`.

/// `archive_command` for one file, as the archiver makes it (`shell_archive_file` in shell_archive.c): `%p` is its path
/// below the data directory, `%f` its name, `%%` a percent sign.
#[must_use]
pub fn archive_command_for(command: &str, path: &str, name: &str) -> String {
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

/// `restore_command` for one file. Outside of a recovery no restartpoint is known, so `%r` is that file too.
pub(crate) fn restore_command_for(command: &str, path: &str, name: &str) -> String {
    archive_command_for(&command.replace("%r", name), path, name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_is_made_as_the_archiver_makes_it() {
        for (command, expected) in [
            ("cp %p /archive/%f", "cp pg_wal/1 /archive/1"),
            ("date +%%s%%%f; %p", "date +%s%1; pg_wal/1"),
            ("%d 100%", "%d 100%"),
            ("ä%ä", "ä%ä"),
            ("", ""),
        ] {
            assert_eq!(archive_command_for(command, "pg_wal/1", "1"), expected);
        }
    }
}
