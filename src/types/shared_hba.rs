//! The rules of `pg_hba.conf` that the parameter `hba` gives to all nodes, and what a node reports about its file.

use super::hba::{fields, logical_lines, rules};
use super::setting_syntax::{escaped, unescaped};
use super::text::stable_hash;

/// The most bytes of the parameter. Every action gets it in its environment.
const LONGEST: usize = 32 << 10;

/// How the options begin whose value is a secret.
const SECRETS: [&str; 2] = ["ldapbindpasswd", "radiussecret"];

/// Lines of `pg_hba.conf` without comments, with one blank between fields. The parameter has `;` between them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SharedHba(pub Vec<String>);

impl SharedHba {
    /// The lines of a file, whatever they say.
    pub fn of_file(text: &str) -> Self {
        let lines = logical_lines(text.trim_start_matches('\u{feff}')).into_iter().map(|(_, line)| canonical(&line));
        SharedHba(lines.filter(|line| !line.is_empty()).collect())
    }

    /// Reads the parameter. No message quotes a rule, which may hold a secret.
    pub fn of_parameter(text: &str) -> Result<Self, String> {
        if text.len() > LONGEST {
            return Err(format!("the rules have {} bytes; at most {LONGEST} are allowed", text.len()));
        }
        let text = unescaped(text).ok_or("write ; between rules instead of line breaks, and \\\\ for a backslash")?;
        if text.split('"').step_by(2).any(|unquoted| unquoted.contains('#')) {
            return Err("a comment might hide rules; remove it".to_owned());
        }
        let mut is_quoted = false;
        let lines = text.split(|c| {
            is_quoted ^= c == '"';
            matches!(c, ';' | '\n') && !is_quoted
        });
        let lines: Vec<_> = lines.map(canonical).filter(|line| !line.is_empty()).collect();
        let mistake = |(line, number): (&String, usize)| Some(format!("rule {number} {}", objection(line)?));
        let mistakes: Vec<_> = lines.iter().zip(1..).filter_map(mistake).collect();
        if mistakes.is_empty() { Ok(SharedHba(lines)) } else { Err(mistakes.join("; ")) }
    }

    /// The parameter's value. It is ASCII, which Pacemaker 2.1.5 needs before a quote.
    pub fn stored(&self) -> String {
        escaped(&self.0.join("; "))
    }

    /// The rules as a file has them.
    pub fn text(&self) -> String {
        self.0.iter().map(|line| format!("{line}\n")).collect()
    }

    /// The lines, each cut off at its first secret. A node's own file may have some.
    pub fn without_secrets(&self) -> Vec<String> {
        let cut = |line: &String| Some(format!("{}...", &line[..SECRETS.iter().filter_map(|it| line.find(it)).min()?]));
        self.0.iter().map(|line| cut(line).unwrap_or_else(|| line.clone())).collect()
    }

    /// A number that is equal for files that admit the same clients. Each node may have its own lines that keep it from
    /// streaming from itself.
    pub fn fingerprint(&self) -> u64 {
        let is_own =
            |line: &&str| rules(line).iter().any(|it| it.method == "reject" && it.databases == ["replication"]);
        stable_hash(&self.0.iter().map(String::as_str).filter(|line| !is_own(line)).collect::<Vec<_>>().join("\n"))
    }
}

fn canonical(line: &str) -> String {
    fields(line).iter().map(|list| list.join(",")).collect::<Vec<_>>().join(" ")
}

fn objection(line: &str) -> Option<&'static str> {
    if SECRETS.iter().any(|option| line.contains(option)) {
        return Some("has a secret, and all of haclient can read the cluster configuration; see pgbaton-hba(7)");
    }
    let is_unfinished = line.matches('"').count() % 2 == 1 || line.ends_with('\\') || line.contains(char::is_control);
    is_unfinished.then_some("has an unclosed quote, a control character or a final backslash")
}

/// What a node has made of the parameter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HbaReport {
    /// The [`stable_hash`] of the value that it has seen.
    pub parameter: u64,
    /// The [`SharedHba::fingerprint`] of its file, if that can be read.
    pub file: Option<u64>,
    /// Why the file is not as the parameter says.
    pub refusal: Option<String>,
}

impl HbaReport {
    pub fn text(&self) -> String {
        let file = self.file.map_or("-".to_owned(), |file| file.to_string());
        format!("{} {file} {}", self.parameter, self.refusal.as_deref().unwrap_or_default()).trim_end().to_owned()
    }

    pub fn parse(text: &str) -> Option<Self> {
        let mut words = text.splitn(3, ' ');
        let (parameter, file) = (words.next()?.parse().ok()?, words.next()?.parse().ok());
        Some(HbaReport { parameter, file, refusal: words.next().map(str::to_owned) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_would_be_misread_or_given_away_is_refused() {
        for (text, words) in [
            ("local all all peer # a; host all all all reject", "comment"),
            ("local all all peer\\nhost all all all reject", "line breaks"),
            ("local all all peer; host all all all ldap ldapbindpasswd=x", "rule 2 has a secret"),
            ("local \"all all peer; host all all all reject", "unclosed quote"),
            (&"local all all peer;".repeat(2000), "at most 32768"),
        ] {
            assert!(SharedHba::of_parameter(text).unwrap_err().contains(words), "{words}");
        }
        assert_eq!(
            SharedHba::of_file("local a b ldap ldapbindpasswd=\"x y\"").without_secrets(),
            ["local a b ldap ..."]
        );
    }

    proptest::proptest! {
        #![proptest_config(crate::types::seeded())]

        #[test]
        fn a_file_is_stored_with_its_meaning(name in "[a;#, é\\\\&😀u]{1,8}") {
            let file = format!("local\ta, \"{name}\"  all peer # \"why; not\r\nhost all all ::1/128 \\\n md5\n\n");
            let stored = SharedHba::of_file(&file).stored();
            assert!(stored.is_ascii());
            assert_eq!(rules(&SharedHba::of_parameter(&stored).unwrap().text()), rules(&file));
            let _ = SharedHba::of_parameter(&name);
        }
    }
}
