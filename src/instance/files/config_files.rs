//! Reads one setting from the configuration files, as guc-file.l does.
//!
//! `postgres -C` is for all that may take its time. It fails for a mistake anywhere in the files, which a running server
//! passes over, and it would cost a promotion some 15 ms for each file that the server asks its archive for.

use std::fs;
use std::path::{Path, PathBuf};

use super::layout::entries;

/// `CONF_FILE_MAX_DEPTH`.
const DEEPEST: usize = 10;

/// The last value of a setting. Files that cannot be read and lines with a mistake are left out.
pub(in crate::instance) fn last_value(config_file: &Path, data: &Path, name: &str) -> Option<String> {
    value_in(&data.join("postgresql.auto.conf"), name, 0).or_else(|| value_in(config_file, name, 0))
}

fn value_in(file: &Path, wanted: &str, depth: usize) -> Option<String> {
    let text = String::from_utf8_lossy_owned(fs::read(file).ok().filter(|_| depth <= DEEPEST)?);
    let included = |file: &PathBuf| value_in(file, wanted, depth + 1);
    let beside = |path: String| file.with_file_name(path);
    text.lines().rev().filter_map(assignment).find_map(|(name, value)| match name.to_ascii_lowercase().as_str() {
        "include" | "include_if_exists" => included(&beside(value)),
        "include_dir" => files_in(&beside(value)).iter().rev().find_map(included),
        name => (name == wanted).then_some(value),
    })
}

fn files_in(directory: &Path) -> Vec<PathBuf> {
    let is_meant = |name: &str| name.ends_with(".conf") && !name.starts_with('.');
    let found = entries(directory).into_iter().filter(|name| is_meant(&name.to_string_lossy()));
    let mut files: Vec<_> = found.map(|name| directory.join(name)).collect();
    files.sort();
    files
}

fn assignment(line: &str) -> Option<(&str, String)> {
    let line = line.trim_start();
    let (name, rest) = line.split_at(line.find(|c: char| !c.is_alphanumeric() && c != '_' && c != '.')?);
    let rest = rest.trim_start();
    let rest = rest.strip_prefix('=').unwrap_or(rest).trim_start();
    let (value, rest) = match rest.strip_prefix('\'') {
        _ if name.is_empty() => return None,
        Some(quoted) => unquoted(quoted)?,
        None => {
            let (word, rest) = rest.split_at(rest.find([' ', '\t', '#']).unwrap_or(rest.len()));
            (Some(word).filter(|word| !word.is_empty())?.to_owned(), rest)
        }
    };
    matches!(rest.trim_start().chars().next(), None | Some('#')).then_some((name, value))
}

/// The text up to the closing quote, and what follows that (`DeescapeQuotedString`).
fn unquoted(text: &str) -> Option<(String, &str)> {
    let (mut value, mut rest) = (Vec::new(), text.as_bytes());
    loop {
        let (byte, length) = match rest {
            [] => return None,
            [b'\'', b'\'', ..] => (b'\'', 2),
            [b'\'', after @ ..] => {
                return Some((String::from_utf8_lossy_owned(value), &text[text.len() - after.len()..]));
            }
            [b'\\', b'0'..=b'7', ..] => {
                let digits = rest[1..].iter().take(3).take_while(|digit| matches!(digit, b'0'..=b'7'));
                digits.fold((0, 1), |(byte, length): (u8, usize), digit| ((byte << 3) + (digit - b'0'), length + 1))
            }
            [b'\\', b'b', ..] => (8, 2),
            [b'\\', b'f', ..] => (12, 2),
            [b'\\', b'n', ..] => (b'\n', 2),
            [b'\\', b'r', ..] => (b'\r', 2),
            [b'\\', b't', ..] => (b'\t', 2),
            [b'\\', other, ..] => (*other, 2),
            [other, ..] => (*other, 1),
        };
        value.push(byte);
        rest = &rest[length..];
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_read_as_the_server_reads_it() {
        for (line, expected) in [
            ("a = 'cp ''x y'' #%p' # it's\r", Some("cp 'x y' #%p")),
            ("\ta'\\\\ \\' \\101\\t ä'", Some("\\ ' A\t ä")),
            ("a /bin/false#why", Some("/bin/false")),
            ("a = ''", Some("")),
            ("#a = 'x'", None),
            ("a = 'x", None),
            ("a = x y", None),
            ("a =", None),
        ] {
            assert_eq!(assignment(line).map(|(_, value)| value).as_deref(), expected, "{line}");
        }
    }

    #[test]
    fn the_last_value_in_any_file_counts() {
        let home = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| fs::write(home.path().join(name), text).unwrap();
        let value = || last_value(&home.path().join("main.conf"), home.path(), "a");
        fs::create_dir(home.path().join("conf.d")).unwrap();
        write("main.conf", "a = first\ninclude_dir 'conf.d'\ninclude_if_exists = 'gone'\ninclude 'main.conf.old'\n");
        assert_eq!(value().unwrap(), "first");
        write("conf.d/2.conf", "include '../more'\ninclude '2.conf.bak'\nb = other");
        write("conf.d/1.conf", "a = second");
        write("conf.d/3.conf~", "a = backup");
        assert_eq!(value().unwrap(), "second");
        write("more", "A = third\n");
        assert_eq!(value().unwrap(), "third");
        write("postgresql.auto.conf", "a = ''\n");
        assert_eq!(value().unwrap(), "");
    }
}
