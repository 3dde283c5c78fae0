//! The placeholders of `archive_command` and `restore_command`.

/// `archive_command` for one file, as the archiver makes it (`shell_archive_file` in shell_archive.c): `%p` is its path
/// below the data directory, `%f` its name, `%%` a percent sign.
pub fn archive_command_for(command: &str, path: &str, name: &str) -> String {
    expanded(command, &[('p', path), ('f', name)])
}

/// `restore_command` for one file. A command may remove all that is older than `%r`, so that is the name before all WAL,
/// which a server without a restartpoint gives too (`RestoreArchivedFile` in xlogarchive.c).
pub fn restore_command_for(command: &str, path: &str, name: &str) -> String {
    restore_command_since(command, path, name, "000000000000000000000000")
}

/// The same for a server that has named the oldest file that it needs.
pub fn restore_command_since(command: &str, path: &str, name: &str, oldest_needed: &str) -> String {
    expanded(command, &[('p', path), ('f', name), ('r', oldest_needed)])
}

fn expanded(command: &str, values: &[(char, &str)]) -> String {
    let (mut text, mut rest) = (String::new(), command);
    while let Some((before, after)) = rest.split_once('%') {
        text.push_str(before);
        let (value, length) = match values.iter().find(|(letter, _)| after.starts_with(*letter)) {
            Some((_, value)) => (*value, 1),
            None => ("%", usize::from(after.starts_with('%'))),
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

    #[test]
    fn a_command_that_cleans_up_is_told_to_keep_everything() {
        let command = restore_command_for("cp /a/%f %p && pg_archivecleanup /a %r # %%r", "here", "7");
        assert_eq!(command, "cp /a/7 here && pg_archivecleanup /a 000000000000000000000000 # %r");
    }
}
