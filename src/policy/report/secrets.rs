//! Which parts of a text may be secrets, and so must not leave the machine in a report?
//!
//! Where a secret ends depends on layers of quoting, so the rest of the message is hidden:
//!
//! | after | as in |
//! |---|---|
//! | a [secret's name](is_secret) that is assigned, or is an option | `password=`, `PASSWORD '`, `--token`, `"x_key" changed to` |
//! | a shell command's name, since that takes credentials in any form | `archive_command =`, `command was:` |
//! | the name of an extension's parameter | `parameter "shop.licence"`, `-c shop.licence=` |
//! | a value of the CIB in Pacemaker's log, or one of [`SIGNS`] | `@value=`, `IDENTIFIED BY` |
//!
//! Single words are hidden too: the secrets that are known, the rest of a URI, and MD5 digests, from which a password
//! could be guessed. Unlike in the debug log, a mere mention hides nothing: `token timed out` is what a reader looks for.

pub use crate::secret_names::HIDDEN;
use crate::secret_names::{COMMAND, WORDS};

/// Endings of names that only look like those of secrets.
const HARMLESS: [&str; 5] = ["file", "operation_key", "transition-key", "--no-password", "password_encryption"];

/// A syntax error may quote a password. The parameter `settings` may have any extension's. The exit reasons of 0.5.0
/// quote the query of a backend that has crashed.
const SIGNS: [&str; 8] = [
    "<recipient",
    "description=",
    "scram-sha-256$",
    "bearer ",
    "identified by",
    "at or near",
    "settings=",
    "failed process was running:",
];

/// What stands before a value of the CIB in Pacemaker's logs.
const CHANGES: [&str; 2] = [" value=", "@value="];

/// How the names of those attributes begin or end by which a failover is understood.
const PLAIN_BEGINNINGS: [&str; 3] = ["master-", "fail-count-", "last-failure-"];
const PLAIN_ENDINGS: [&str; 10] = [
    "-state",
    "target-role",
    "standby",
    "maintenance",
    "maintenance-mode",
    "is-managed",
    "-record",
    "-sync",
    "-lacks",
    "-left",
];

/// Whether a parameter, option or variable of this name holds a secret.
pub fn is_secret(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    WORDS.iter().any(|it| name.contains(it)) && !HARMLESS.iter().any(|it| name.ends_with(it))
}

/// Whether it holds a shell command.
pub fn is_command(name: &str) -> bool {
    name.to_ascii_lowercase().ends_with(COMMAND)
}

/// The secrets that are known, as from the CIB and a password file.
#[derive(Clone, Debug, Default)]
pub struct Secrets(Vec<String>);

impl Secrets {
    /// A short value would match other words, and so give itself away.
    pub fn add(&mut self, name: &str, value: &str) {
        if value.len() >= if is_secret(name) { 6 } else { 12 } {
            self.0.push(value.to_owned());
            self.0.sort_by_key(|it| std::cmp::Reverse(it.len()));
        }
    }

    /// For a value that is public after all, such as a node's name.
    pub fn forget(&mut self, value: &str) {
        self.0.retain(|it| it != value);
    }

    /// Adds those of a `.pgpass`.
    pub fn add_password_file(&mut self, text: &str) {
        for line in text.lines().filter(|line| !line.starts_with('#')) {
            let line = line.replace("\\\\", "\0").replace("\\:", "\x01");
            let fields: Vec<_> = line.split(':').collect();
            // To hide a name in all paths and messages would give such a password away.
            if let Some(password) = fields.get(4).filter(|it| **it != fields[3] && **it != "postgres") {
                self.add("password", &password.replace('\0', "\\").replace('\x01', ":"));
            }
        }
    }

    /// One message of a log, which may have several lines, or one value.
    pub fn hide(&self, message: &str) -> String {
        let mut shown = match danger_in(message) {
            Some(at) => format!("{} {HIDDEN}", message[..at].trim_end()),
            None => message.to_owned(),
        };
        for secret in &self.0 {
            // The cut may have left its beginning.
            if let Some(at) = message.find(secret).filter(|_| !shown.contains(secret)) {
                shown = format!("{}{HIDDEN}", shown.get(..at).unwrap_or(&shown).trim_end_matches(HIDDEN));
            }
            shown = shown.replace(secret, HIDDEN);
        }
        shown.split_inclusive(char::is_whitespace).map(hide_in_word).collect()
    }

    /// A program's output, in which an indented line continues the one before.
    pub fn hide_in_output(&self, text: &str) -> String {
        let lines: Vec<_> = text.lines().collect();
        lines.chunk_by(|_, next| next.starts_with([' ', '\t'])).map(|it| self.hide(&it.join("\n")) + "\n").collect()
    }
}

fn hide_in_word(word: &str) -> String {
    if let Some((scheme, _)) = word.split_once("://") {
        return format!("{scheme}://{HIDDEN}{}", &word[word.trim_end().len()..]);
    }
    let mut digits = word.split(|c: char| !c.is_ascii_hexdigit());
    match digits.find(|digits| digits.len() >= 32) {
        Some(digest) => hide_in_word(&word.replace(digest, HIDDEN)),
        None => word.to_owned(),
    }
}

/// The first byte that may belong to a secret.
fn danger_in(message: &str) -> Option<usize> {
    let lower = message.to_ascii_lowercase();
    let signs = SIGNS.iter().filter_map(|sign| Some(lower.find(sign)? + sign.len()));
    // A statement that has failed may have any syntax.
    let statement = lower.find("statement").and_then(|at| Some(at + lower[at..].find("password")? + "password".len()));
    let (mut end, mut named) = (0, None);
    for piece in lower.split_inclusive(|c| !is_of_name(c)) {
        let name = piece.trim_end_matches(|c| !is_of_name(c));
        if is_followed_by_value(name, &lower[end + name.len()..]) {
            named = Some(end + name.len());
            break;
        }
        end += piece.len();
    }
    let others = [statement, value_of_cib(&lower), value_of_extension(&lower), value_of_option(&lower), named];
    signs.chain(others.into_iter().flatten()).min()
}

/// Where a command line, such as `start_opts`, gives an extension's parameter its value.
fn value_of_option(message: &str) -> Option<usize> {
    message.match_indices('=').map(|(at, _)| at).find(|at| {
        let before = message[..*at].trim_end_matches(is_of_name);
        let name = &message[before.len()..*at];
        let is_option = name.starts_with('-') || before.trim_end_matches([' ', '"', '\'']).ends_with("-c");
        is_option && name.contains('.')
    })
}

fn is_of_name(c: char) -> bool {
    c.is_ascii_alphanumeric() || "_-.".contains(c)
}

/// Where PostgreSQL's message about an extension's parameter goes on. Its name need not say that it holds a secret.
fn value_of_extension(message: &str) -> Option<usize> {
    // `jsonlog` and `csvlog` escape the quotes.
    let is_quote = |c: char| c == '"' || c == '\\';
    message.match_indices("parameter ").find_map(|(at, word)| {
        let quoted = message[at + word.len()..].strip_prefix(is_quote)?.trim_start_matches(is_quote);
        let name = quoted.split(is_quote).next()?;
        name.contains('.').then(|| message.len() - quoted.len() + name.len())
    })
}

/// Where a change of the CIB has its value, unless the attribute is known to hold no secret.
fn value_of_cib(message: &str) -> Option<usize> {
    let between = |begin: &str, end: char| Some(message.split_once(begin)?.1.split_once(end)?.0);
    // The controller says which change has aborted a transition.
    let of_controller = message.find(" doing ").and_then(|at| Some(at + message[at..].find('=')? + 1));
    let name = match of_controller {
        Some(at) => message[..at - 1].rsplit(' ').next(),
        None => between(" name=\"", '"').or_else(|| between("nvpair[@id='", '\'')),
    };
    let is_plain = |name: &str| {
        let begins = |it: &&str| name.starts_with(it) || (name.starts_with("status-") && name.contains(it));
        PLAIN_BEGINNINGS.iter().any(begins) || PLAIN_ENDINGS.iter().any(|it| name.ends_with(it))
    };
    if name.is_some_and(is_plain) && message.matches("nvpair").count() <= 1 {
        return None;
    }
    let is_of_cib = message.contains("nvpair") || message.contains("/cib/");
    let of_difference = CHANGES.iter().filter(|_| is_of_cib).filter_map(|it| Some(message.find(it)? + it.len()));
    of_difference.chain(of_controller).min()
}

fn is_followed_by_value(name: &str, rest: &str) -> bool {
    let is_secret = is_secret(name);
    if !is_secret && !is_command(name) {
        return false;
    }
    // As in `jsonlog`.
    let rest = rest.chars().take(64).collect::<String>().replace("\\n", " ").replace("\\t", " ").replace('\\', "");
    let is_quoted = rest.starts_with(['"', '\'']);
    let next = rest[usize::from(is_quoted)..].trim_start();
    // Corosync's token is a time.
    let value = next.trim_start_matches(['=', ':', ' ']).split_whitespace().next().unwrap_or_default();
    if name == "token" && value.trim_end_matches(|c: char| c.is_ascii_punctuation()).parse::<u16>().is_ok() {
        return false;
    }
    let begins = ["=", "'", "\"", "e'", "u&'", "$", "to '", "changed to", "was:"];
    name.starts_with('-')
        || begins.iter().any(|it| next.starts_with(it))
        || (next.starts_with(':') && (is_secret || is_quoted))
        // Pacemaker logs a node attribute as `name[node]: old -> new`.
        || (rest.starts_with('[') && is_secret)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_hidden_however_it_is_quoted() {
        for message in [
            "parameter \"primary_conninfo\" changed to \"host=a password='x hush'\"",
            "STATEMENT:  ALTER ROLE app WITH PASSWORD\n\t'hush'",
            "STATEMENT:  create role app password $$hush$$",
            "STATEMENT:  ALTER SYSTEM SET archive_command TO 'put -u a:hush'",
            "DETAIL:  The failed archive command was: curl -u a:hush",
            "parameter \"restore_command\" changed to \"get -p hush\"",
            "invalid value for parameter \"archive_command\": \"hush\"",
            "could not execute command \"get hush\": no",
            "Connection matched pg_hba.conf line 5: \"host all all all ldap ldapbindpasswd=hush\"",
            "env AWS_SECRET_ACCESS_KEY=hush wal-g",
            "pgbackrest --repo1-cipher-pass hush restore",
            "fence agent said {\"apikey\": \"hush\"}",
            "cannot reach postgresql://app:hush@db/shop today",
            "++ <nvpair id=\"a\" value=\"hush\" name=\"x\"/>",
            "+  /cib/configuration/resources/primitive[@id='f']/nvpair[@id='f-x']:  @value=first\nhush",
            "Transition 4 aborted by f-x doing modify x=hush: Configuration change",
            "token=1hush",
            "Setting api_token[srv1]: (unset) -> hush",
            "-c work_mem=4MB -c 'shop.licence=hush'",
            "--shop.licence=hush",
            r#"{"message":"parameter \"archive_command\" changed to \"put hush\""}"#,
            "STATEMENT:  ALTER USER app PASSWORD hush;",
            "ERROR:  syntax error at or near \"hush\"",
            "parameters  pgport=5432 settings=shop.licence = 'hush'",
            "LOG:  parameter \"shop.licence\" changed to \"hush\"",
            r#"{"message":"invalid value for parameter \"shop.licence\": \"hush\""}"#,
            "exitreason='server process (PID 7) was terminated by signal 9 (Failed process was running: hush)'",
            "für größere PASSWORD 'hush'",
        ] {
            let shown = Secrets::default().hide(message);
            assert!(!shown.contains("hush") && shown.contains(HIDDEN), "{shown}");
        }
    }

    #[test]
    fn what_explains_a_failure_stays() {
        for message in [
            "[TOTEM ] A processor failed, forming new configuration: token timed out (1000ms)",
            "pcs cluster config update totem token=1000",
            "-c config_file=/etc/postgresql.conf -c work_mem=4MB",
            "FATAL:  password authentication failed for user \"app\"",
            "LOG:  archive command failed with exit code 1",
            "restored log file \"000000020000000000000005\" from archive",
            "++ <nvpair id=\"a-target-role\" name=\"target-role\" value=\"Stopped\"/>",
            "+  /cib/status/node_state[@id='1']/nvpair[@id='status-1-master-pgsql']:  @value=1001",
            "Transition 4 aborted by status-1-master-pgsql doing modify master-pgsql=-1: Transient attribute change",
            "@operation_key=pgsql_start_0, @transition-key=3:4:0",
            "passfile=/var/lib/postgresql/.pgpass, and no command: it has ended",
        ] {
            assert_eq!(Secrets::default().hide(message), message);
        }
    }

    #[test]
    fn a_known_secret_and_a_digest_are_hidden_anywhere() {
        let mut secrets = Secrets::default();
        secrets.add_password_file("# a:b:c:d:comment\n*:*:*:app:hu\\:sh\\\\1\n");
        secrets.add("passwd", "hush token=1x");
        assert_eq!(
            secrets.hide("role \"hu:sh\\1\" does not exist, comment"),
            "role \"********\" does not exist, comment"
        );
        assert_eq!(secrets.hide("said hush token=1x"), "said ********");
        assert_eq!(secrets.hide("was f2317cad3d54cec5d7d7aa7d0bf35cf8 vs."), "was ******** vs.");
        assert_eq!(secrets.hide_in_output("! x_command = 'a\n  hush'\nnext\n"), "! x_command ********\nnext\n");
    }
}
