//! The settings of PostgreSQL that the parameter `settings` gives to all nodes.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use super::setting_syntax::{Assignment, argument, assignments, escaped, malformed};
use super::text::stable_hash;

/// The most bytes of the parameter. Every action gets it in its environment.
const LONGEST: usize = 8192;

/// The names that may not be set, by reason. A `*` stands for any beginning or end.
const REFUSED: [(&str, &str); 5] = [
    (
        "would lock the clients out of all nodes at once if it were mistyped",
        "session_preload_libraries local_preload_libraries",
    ),
    (
        "must stay on for failovers and rewinds to be safe",
        "fsync full_page_writes update_process_title allow_alter_system",
    ),
    (
        "names a path or an address of one node",
        "*_file *_directory *_keyfile *_dir include* port listen_addresses unix_socket_*",
    ),
    (
        "belongs to the agent or to one node's replication",
        "primary_* recovery_* hot_standby synchronous_standby_names wal_log_hints pgbaton.*",
    ),
    (
        "may hold a secret, and all of haclient can read the cluster configuration",
        "*password *passphrase *passphrase_command *secret *_key *token *conninfo",
    ),
];

/// Names in lower case with their values, written as `max_connections = 200; work_mem = '64MB'`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SharedSettings(BTreeMap<String, String>);

impl SharedSettings {
    /// The values by name, without quotes.
    pub fn values(&self) -> &BTreeMap<String, String> {
        &self.0
    }

    /// Takes in one `name=value` of a command line, or one line `name = 'value'`.
    pub fn set(&mut self, assignment: &str) -> Result<(), String> {
        self.take(argument(assignment)?)
    }

    /// Like `parse`, but it also refuses what is probably not meant as it is read. The agent applies such a value,
    /// since it may have been in effect for long.
    pub fn typed(text: &str) -> Result<Self, String> {
        let settings = text.parse()?;
        assignments(text).into_iter().flatten().find_map(|it| it.doubt).map_or(Ok(settings), Err)
    }

    /// The settings of a typed text that are well-formed, and what is wrong with each of the others.
    pub fn with_mistakes(text: &str) -> (Self, Vec<String>) {
        let mut settings = Self::default();
        let mistakes =
            assignments(text).into_iter().filter_map(|it| it.and_then(|it| settings.take(it)).err()).collect();
        (settings, mistakes)
    }

    /// Each setting alone.
    pub fn each(&self) -> impl Iterator<Item = Self> {
        self.0.iter().map(|(name, value)| Self(BTreeMap::from([(name.clone(), value.clone())])))
    }

    pub fn is_name(word: &str) -> bool {
        word.splitn(2, '.').all(is_identifier)
    }

    fn take(&mut self, Assignment { name, value, doubt }: Assignment<'_>) -> Result<(), String> {
        doubt.map_or_else(|| self.insert(name, value), Err)
    }

    fn insert(&mut self, name: &str, value: String) -> Result<(), String> {
        let name = name.to_ascii_lowercase();
        if !Self::is_name(&name) || value.contains(char::is_control) {
            return Err(malformed(&format!("{name} = {value}")));
        }
        if let Some(why) = objection(&name, &value) {
            return Err(format!("{name} {why}; it is left to each node's own configuration"));
        }
        self.0.insert(name, value);
        Ok(())
    }

    /// Whether a setting is left to each node, like its port or its `primary_conninfo`.
    pub fn is_left_to_nodes(name: &str) -> bool {
        objection_to_name(name).is_some()
    }

    /// Removes a name, and returns whether it was there.
    pub fn unset(&mut self, name: &str) -> bool {
        self.0.remove(&name.to_ascii_lowercase()).is_some()
    }

    /// Each setting as [`Self::set`] takes it.
    pub fn assignments(&self) -> Vec<String> {
        let assignment = |(name, value): (&String, &String)| match value.parse::<i64>() {
            Ok(_) => format!("{name} = {value}"),
            Err(_) => format!("{name} = '{}'", value.replace('\'', "''")),
        };
        self.0.iter().map(assignment).collect()
    }

    /// The text for the CIB. Pacemaker 2.1.5 stops escaping at the first character beyond ASCII (`crm_xml_escape`), and
    /// then writes XML that is not well-formed. Earlier agents cannot read escapes, so they are used only in that case, and
    /// not if the `present` text shows that this Pacemaker copes.
    pub fn stored(&self, present: &str) -> String {
        let is_risky = |text: &str| text.trim_start_matches(|c: char| c.is_ascii()).contains(['<', '&', '"']);
        let plain = self.to_string();
        if !is_risky(&plain) || is_risky(present) {
            return plain;
        }
        let in_ascii = |line: String| if line.is_ascii() { line } else { escaped(&line).replacen('\'', "E'", 1) };
        self.assignments().into_iter().map(in_ascii).collect::<Vec<_>>().join("; ")
    }

    /// Whether they let a commit be acknowledged before a synchronous standby has flushed it.
    pub fn weaken_commits(&self) -> bool {
        let is_safe = |value: &String| is_on(value) || value.eq_ignore_ascii_case("remote_apply");
        !self.0.get("synchronous_commit").is_none_or(is_safe)
    }

    /// A number that is equal for equal settings, however they were written.
    pub fn digest(&self) -> u64 {
        stable_hash(&self.to_string())
    }
}

impl fmt::Display for SharedSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.assignments().join("; "))
    }
}

impl FromStr for SharedSettings {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.len() > LONGEST {
            return Err(format!("the settings have {} bytes; at most {LONGEST} are allowed", text.len()));
        }
        let mut settings = Self::default();
        let each = assignments(text).into_iter().map(|it| it.and_then(|it| settings.insert(it.name, it.value)));
        let mistakes: Vec<_> = each.filter_map(Result::err).collect();
        if mistakes.is_empty() { Ok(settings) } else { Err(mistakes.join("; ")) }
    }
}

fn is_identifier(word: &str) -> bool {
    word.starts_with(|c: char| c.is_ascii_alphabetic()) && word.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

/// PostgreSQL's words for it, in booleans and in `synchronous_commit` alike.
fn is_on(value: &str) -> bool {
    ["on", "true", "yes", "1"].iter().any(|word| value.eq_ignore_ascii_case(word))
}

fn objection(name: &str, value: &str) -> Option<&'static str> {
    let has_senders = name != "max_wal_senders" || value.trim().parse::<u32>().is_ok_and(|senders| senders >= 2);
    if !has_senders || name == "wal_level" && value.eq_ignore_ascii_case("minimal") {
        return Some("would end replication with this value");
    }
    // `doctor` cures with this.
    if name == "full_page_writes" && is_on(value) {
        return None;
    }
    objection_to_name(name)
}

fn objection_to_name(name: &str) -> Option<&'static str> {
    let matches = |pattern: &str| match pattern.split_once('*') {
        Some((begin, end)) => name.starts_with(begin) && name.ends_with(end),
        None => name == pattern,
    };
    REFUSED.iter().find(|(_, patterns)| patterns.split(' ').any(matches)).map(|(why, _)| *why)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_spelling_has_one_form() {
        let settings: SharedSettings = "Work_Mem=64MB;; a.b = 'it''s; \\ #'\n c='7'; d=".parse().unwrap();
        assert_eq!(settings.to_string(), "a.b = 'it''s; \\ #'; c = 7; d = ''; work_mem = '64MB'");
        assert_eq!(settings.values()["a.b"], "it's; \\ #");
        assert_eq!(settings.to_string().parse(), Ok(settings));
    }

    #[test]
    fn a_line_means_what_it_would_in_postgresql_conf() {
        let value = |text: &str| text.parse().map(|it: SharedSettings| it.0["a"].clone());
        for text in ["a = prod # ticket 42", "\u{feff}# don't\r\na\t'prod'# x; y\r\n", "a prod", "a = x; A = prod;#"] {
            assert_eq!(value(text).as_deref(), Ok("prod"), "{text}");
        }
        for text in ["b = 1 # x; a = c d", "b = '1' # x\\na = c d\\r\\n", "b = x y\\n\\n # z\\n a = c d\\n"] {
            assert_eq!(value(text).as_deref(), Ok("c d"), "{text}");
        }
        for released in ["db#1", "%m #%p", "prod jit=off", "prod, jit = off", "\"cp %p /a\""] {
            assert_eq!(value(&format!("a = {released}")).as_deref(), Ok(released));
            assert!(SharedSettings::typed(&format!("a = {released}")).is_err(), "{released}");
            assert!(SharedSettings::typed(&format!("a = '{released}'")).is_ok(), "{released}");
        }
        assert_eq!(value("a = printf x\\ny").unwrap(), "printf x\\ny");
        assert!(value("a = cp %p /a; push.sh now").is_err());
        assert_eq!(value("a = cp %p /a#1/%f").unwrap(), "cp %p /a#1/%f");
        assert!(!"synchronous_commit = True".parse::<SharedSettings>().unwrap().weaken_commits());
    }

    #[test]
    fn an_argument_is_taken_as_the_shell_has_left_it() {
        let mut settings = SharedSettings::default();
        for value in ["%m [%p] ", "%m #%p ", "cp '%p' x; true", "db#1", "\"$user\", public", ""] {
            settings.set(&format!("a={value}")).unwrap();
            assert_eq!(settings.0["a"], value);
        }
        assert!(settings.set("a=prod # ticket 42").unwrap_err().contains("comment"));
    }

    proptest::proptest! {
        #![proptest_config(crate::types::seeded())]

        /// The first text is what releases have stored.
        #[test]
        fn any_values_are_stored_intact(a in "(['#;\\\\&<\" Eu=]|\\PC){0,12}", b in "['#;\\\\&é n=]{0,8}") {
            let settings = SharedSettings([("a".to_owned(), a), ("b".to_owned(), b)].into());
            for text in [settings.to_string(), settings.stored("")] {
                assert_eq!(text.parse().as_ref(), Ok(&settings));
            }
            assert!(!settings.stored("").chars().skip_while(char::is_ascii).any(|c| "<&\"".contains(c)));
        }

        #[test]
        fn nonsense_never_panics(text in "(a ?= ?E?')?['#;\\\\uU0d8é\n =]{0,16}'?") {
            let _ = (text.parse::<SharedSettings>(), SharedSettings::default().set(&text));
        }
    }

    #[test]
    fn nothing_can_break_out_of_its_line() {
        for text in ["a", "= 1", "a b = 1", "a = 'x\nport = 1'", "a = 'x", "a = 'x' 'y'", "a = x'; b = y'", "-a = 1"] {
            assert!(text.parse::<SharedSettings>().unwrap_err().contains("not of the form"), "{text}");
        }
        assert!(format!("a = {}", "x".repeat(LONGEST)).parse::<SharedSettings>().is_err());
    }

    #[test]
    fn what_is_local_or_secret_is_refused() {
        let is_allowed = |name: &str| format!("{name} = minimal").parse::<SharedSettings>().is_ok();
        for name in [
            "PORT",
            "hba_file",
            "include",
            "primary_conninfo",
            "hot_standby",
            "x.password",
            "wal_level",
            "fsync",
            "max_wal_senders",
            "session_preload_libraries",
        ] {
            assert!(!is_allowed(name), "{name}");
        }
        for name in ["restore_command", "hot_standby_feedback", "password_encryption", "temp_file_limit", "search_path"]
        {
            assert!(is_allowed(name), "{name}");
        }
    }
}
