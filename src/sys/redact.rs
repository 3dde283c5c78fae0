//! Taking secrets out of a line of the debug log. No other place does that.
//!
//! Where a secret ends depends on layers of quoting, such as a connection string in SQL in an argument. So this looks only
//! for where one may begin, and hides too much rather than too little:
//!
//! | after | hidden |
//! |---|---|
//! | a word that contains one of [`WORDS`] or [`COMMAND`], or one of [`SIGNS`] | the rest of the string, or outside of strings the rest of the line |
//! | such a word as a field, a key or an option | the string that follows |
//!
//! A string is what `{:?}` prints, so foreign text should be logged that way. Texts in which nothing marks a secret never
//! get here: a program's environment, input and output, a shell's command, and the values that a query returns.

use crate::secret_names::{COMMAND, HIDDEN, WORDS};

/// A URI may have a password before its host, and the CIB may have a value before its name.
const SIGNS: [&str; 2] = ["://", "<nvpair"];

/// What follows a name that has no value: in the messages of a failed login, in queries of `pg_settings`, and in a
/// field or variant that holds no text.
const HARMLESS: [&str; 12] =
    [" authentication", " supplied", " file", " line'", "', '", "')", ": true", ": false", ": None", ", ", ")", " }"];

/// What stands between a field's name and its text.
const BEFORE_TEXT: [&str; 2] = [": ", ": Some("];

/// What a piece of a line may give away.
enum Danger {
    None,
    /// Everything from this byte on.
    From(usize),
    /// It ends with a name, whose value is the next string.
    NextString,
}

/// The line without anything that may be a secret.
pub(super) fn redacted(line: &str) -> String {
    let mut shown = String::new();
    let mut rest = line;
    let mut hides_next = false;
    loop {
        let (outside, after_quote) = match rest.split_once('"') {
            Some((outside, after)) => (outside, Some(after)),
            None => (rest, None),
        };
        match danger_in(outside) {
            Danger::From(at) => return format!("{shown}{} {HIDDEN}", &outside[..at]),
            Danger::NextString => hides_next = true,
            Danger::None => {}
        }
        shown.push_str(outside);
        let Some(after_quote) = after_quote else { return shown };
        let (string, after_string) = split_at_closing_quote(after_quote);
        let danger = danger_in(string);
        let kept = match danger {
            _ if hides_next => HIDDEN.to_owned(),
            Danger::From(at) => format!("{} {HIDDEN}", &string[..at]),
            Danger::NextString | Danger::None => string.to_owned(),
        };
        shown.push_str(&format!("\"{kept}\""));
        hides_next = matches!(danger, Danger::NextString);
        rest = after_string;
    }
}

fn split_at_closing_quote(text: &str) -> (&str, &str) {
    let mut characters = text.char_indices();
    while let Some((at, character)) = characters.next() {
        if character == '"' {
            return (&text[..at], &text[at + 1..]);
        }
        if character == '\\' {
            characters.next();
        }
    }
    (text, "")
}

fn danger_in(piece: &str) -> Danger {
    let lower = piece.to_ascii_lowercase();
    let ends = |word: &'static &'static str| lower.match_indices(*word).map(|(at, word)| at + word.len());
    let mut begins: Vec<usize> = SIGNS.iter().flat_map(ends).collect();
    let mut ends_with_name = false;
    for end in WORDS.iter().chain([&COMMAND]).flat_map(ends) {
        // The list has the longer words that matter. `passfile`, `has_passed` and `.pgpass` hold no secret.
        let goes_on = lower[end..].starts_with(|next: char| next.is_ascii_alphabetic());
        if (lower[..end].ends_with("pass") && goes_on) || lower[..end].ends_with(".pgpass") {
            continue;
        }
        // The plural, as in `radiussecrets`. More of the word may be the value, as in `-psecret4711`.
        let end = if piece[end..].starts_with('s') { end + 1 } else { end };
        let after = &piece[end..];
        if piece[..end].ends_with("--no-password") || HARMLESS.iter().any(|it| after.starts_with(it)) {
            continue;
        }
        if after.is_empty() || BEFORE_TEXT.contains(&after) {
            ends_with_name = true;
        } else {
            begins.push(end);
        }
    }
    match begins.into_iter().min() {
        Some(at) => Danger::From(at),
        None if ends_with_name => Danger::NextString,
        None => Danger::None,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    /// Each has `@@` where a secret stands.
    const TEXTS: [&str; 19] = [
        "host=srv1 password=@@ user=replicator",
        "host=srv1 sslpassword\t= '@@'",
        "scram_client_key=@@",
        "postgresql://replicator:@@@srv1/postgres",
        "postgres:///?pass%77ord=@@",
        "alter system set primary_conninfo = E'host=srv1 password=''@@'''",
        "ALTER ROLE replicator PASSWORD '@@'",
        "alter role replicator with encrypted password E'@@'",
        "alter role replicator password$$@@$$",
        "ALTER SYSTEM SET archive_command TO 'sshpass -p @@ scp %p backup:'",
        "PGBATON_FENCE_PASSWORD=@@",
        "<primitive id=\"fence\"><nvpair value=\"@@\" name=\"password\"/></primitive>",
        "host all all all ldap ldapbindpasswd=\"@@\"",
        "host all all all radius radiussecrets=@@",
        "ssl_passphrase_command%20%3D%20@@",
        "pgbackrest --repo1-cipher-pass=@@",
        "Pwd=@@",
        "fence_apc_snmp community=@@",
        "fence_ibm_vpc apikey=@@",
    ];

    #[derive(Debug)]
    #[allow(dead_code, reason = "only printed")]
    struct Facts {
        clone_command: String,
        password: Option<String>,
        settings: BTreeMap<&'static str, String>,
        has_password: bool,
        node: &'static str,
    }

    proptest::proptest! {
        #![proptest_config(crate::types::seeded())]

        #[test]
        fn no_part_of_a_secret_is_left(middle in "(['\"\\\\ @:,)=]|\\PC){0,12}") {
            let secret = format!("QQ{middle}ZZ");
            let facts = Facts {
                clone_command: format!("fetch -p {secret}"),
                password: Some(secret.clone()),
                settings: [("restore_command", secret.clone())].into(),
                has_password: true,
                node: "srv2",
            };
            let texts = TEXTS.map(|text| text.replace("@@", &secret));
            let lines = texts.iter().flat_map(|text| [format!("{text:?} on srv2"), format!("{:?} on srv2", [Some(text)])]);
            for line in lines.chain([format!("{facts:?}"), format!("{:?} on srv2", ["--password", &secret])]) {
                let shown = redacted(&line);
                assert!(!shown.contains("QQ") && !shown.contains("ZZ") && shown.contains("srv2"), "{line}\n{shown}");
            }
        }
    }

    #[test]
    fn outside_of_a_string_the_rest_of_the_line_is_hidden() {
        for text in TEXTS {
            let shown = redacted(&format!("it failed: {}", text.replace("@@", "QQ \"ZZ\" QQ")));
            assert!(shown.starts_with("it failed: ") && !shown.contains("QQ") && !shown.contains("ZZ"), "{shown}");
        }
    }

    #[test]
    fn what_only_names_a_secret_is_kept() {
        for line in [
            r#"query "select setting from pg_settings where name in ('restore_command', 'archive_command')": 2 rows"#,
            r#"psql: "FATAL: password authentication failed for user \"replicator\"""#,
            r#"Facts { has_passed: Some(3), conninfo: "passfile=/a/.pgpass host=srv1" }"#,
            r#"pg_basebackup "--no-password" "--no-slot""#,
            r#"Facts { has_password: false, command: None, why: NoPassword, node: "srv1" }"#,
        ] {
            assert_eq!(redacted(line), line);
        }
    }
}
