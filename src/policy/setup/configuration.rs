//! What a server's configuration needs for the cluster. A value of the administrator's that serves is left alone.

use std::collections::HashSet;

use crate::policy::clients::listening;
use crate::policy::overview::definition::Pairs;
use crate::policy::report::secrets::{is_command, is_secret};
use crate::types::{Conninfo, ConninfoError, NodeName, SlotName, quoted};

/// A setting that the cluster depends on.
#[derive(Debug)]
pub struct Need {
    pub name: &'static str,
    pub value: &'static str,
    pub takes_restart: bool,
    /// Given the value in the setting's base unit.
    is_met_by: fn(&str) -> bool,
}

pub const SLOT_BOUND: &str = "max_slot_wal_keep_size";

pub const NEEDS: [Need; 8] = [
    // The virtual address does not exist yet when the server starts.
    at_start("listen_addresses", "*", listening::is_everywhere),
    at_start("wal_level", "replica", |it| it != "minimal"),
    at_start("hot_standby", "on", |it| it != "off"),
    at_start("max_wal_senders", "10", |it| !is_within(it, 0, 9)),
    at_start("max_replication_slots", "10", |it| !is_within(it, 0, 9)),
    at_reload(SLOT_BOUND, "10GB", |it| is_within(it, 0, i64::MAX)),
    at_reload("wal_retrieve_retry_interval", "500ms", |it| is_within(it, 1, 500)),
    at_reload("wal_receiver_status_interval", "1s", |it| it == "1"),
];

const fn at_start(name: &'static str, value: &'static str, is_met_by: fn(&str) -> bool) -> Need {
    Need { name, value, takes_restart: true, is_met_by }
}

const fn at_reload(name: &'static str, value: &'static str, is_met_by: fn(&str) -> bool) -> Need {
    Need { name, value, takes_restart: false, is_met_by }
}

fn is_within(text: &str, least: i64, most: i64) -> bool {
    text.parse().is_ok_and(|number| (least..=most).contains(&number))
}

/// The needs that these values do not meet. A missing value counts as PostgreSQL's default.
pub fn unmet(values: &Pairs) -> Vec<&'static Need> {
    NEEDS.iter().filter(|need| !(need.is_met_by)(values.get(need.name).map_or("", String::as_str))).collect()
}

/// A node's certificate, its key and the authority, in the directory that `node prepare` puts them into.
pub const TLS_FILES: [&str; 3] = ["server.crt", "server.key", "root.crt"];

/// The certificate and the key that a node makes for itself, in the same directory.
pub const SELF_SIGNED: [&str; 2] = ["self-signed.crt", "self-signed.key"];

/// What a node demands of a connection to another one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Encryption {
    Optional,
    /// With any certificate. Channel binding proves that the server knows the password.
    Required,
    /// By the [`TLS_FILES`] in this directory. With `is_mutual` the node shows its own certificate too.
    Verified {
        directory: String,
        is_mutual: bool,
    },
}

impl Encryption {
    /// The ways to try where no `primary_conninfo` tells. A server that wants no certificate may reject one.
    /// Without a `directory`, nothing weaker than `otherwise` is tried: an impostor would just offer no TLS.
    pub fn candidates(directory: Option<&str>, otherwise: Self) -> Vec<Self> {
        let Some(directory) = directory else { return vec![otherwise] };
        [false, true].map(|is_mutual| Encryption::Verified { directory: directory.to_owned(), is_mutual }).to_vec()
    }

    pub fn added_to(&self, conninfo: &Conninfo) -> Conninfo {
        match self {
            Encryption::Optional => conninfo.clone(),
            Encryption::Required => conninfo.with("sslmode", "require").with("channel_binding", "require"),
            Encryption::Verified { directory, is_mutual } => {
                let [certificate, key, authority] = TLS_FILES.map(|name| format!("{directory}/{name}"));
                let verified = conninfo.with("sslmode", "verify-full").with("sslrootcert", &authority);
                if *is_mutual { verified.with("sslcert", &certificate).with("sslkey", &key) } else { verified }
            }
        }
    }
}

/// Whether a standby with this `primary_conninfo` makes sure of the server before it proves its password.
pub fn authenticates_server(conninfo: &Conninfo) -> bool {
    conninfo.get("channel_binding") == Some("require")
        || matches!(conninfo.get("sslmode"), Some("verify-ca" | "verify-full"))
}

/// What a client needs beside a list of hosts: nobody tells it that its host is lost.
pub const FOR_SEVERAL_HOSTS: &str = "connect_timeout=2 keepalives_idle=1 keepalives_interval=1 \
    tcp_user_timeout=5000 target_session_attrs=read-write";

/// docs/setup.md gives the reason for each keyword. `dbname` is for failover slots.
pub fn conninfo(host: &str, port: u16, role: &str, node: &NodeName) -> Result<Conninfo, ConninfoError> {
    format!(
        "host={host} port={port} user={role} dbname=postgres application_name={node} tcp_user_timeout=10000 \
         keepalives_idle=5 keepalives_interval=1"
    )
    .parse()
}

/// Whether a change of a configuration file may add a password or a key. A comment takes them in any form, and so do a
/// command and the setting of an unknown extension.
pub fn may_add_secrets(before: &[u8], after: &[u8]) -> bool {
    let [before, after] = [before, after].map(|file| String::from_utf8_lossy(file).to_lowercase());
    let known: HashSet<_> = before.lines().map(str::trim).collect();
    after.lines().filter(|line| !known.contains(line.trim())).any(|line| {
        let (setting, comment) = line.split_once('#').unwrap_or((line, ""));
        !before.contains(comment.trim()) || may_be_secret(setting.trim())
    })
}

fn may_be_secret(setting: &str) -> bool {
    const SIGNS: [&str; 6] = ["passw", "passphrase", "secret", "token", "key=", "@"];
    const BETWEEN: [char; 3] = [' ', '\t', '='];
    let Some((name, value)) = setting.split_once(BETWEEN) else { return false };
    let value = value.trim_start_matches(BETWEEN);
    if value == "''" || name == "log_line_prefix" {
        return false;
    }
    let is_known = ["pg_stat_statements.", "auto_explain.", "pgbaton."].iter().any(|it| name.starts_with(it));
    let takes_anything = is_command(name) || (name.contains('.') && !is_known);
    takes_anything || SIGNS.iter().any(|sign| value.contains(sign)) || passes_secret(value.trim_matches('\''))
}

/// Whether a command has an option or a variable with the name of a secret. A path with such a word is none.
fn passes_secret(command: &str) -> bool {
    command.split_whitespace().any(|word| match word.split_once('=') {
        Some((name, _)) => is_secret(name),
        None => word.starts_with('-') && is_secret(word),
    })
}

pub fn setting_line(name: &str, value: &str) -> String {
    format!("{name} = {}\n", quoted(value))
}

/// Includes the shared settings once more, at the end of `postgresql.conf`.
pub const INCLUDE_SHARED: &str = "include_if_exists = 'conf.d/pgbaton_settings.conf'";

/// Like `INCLUDE_SHARED`, for all of pgbaton's files. The administrator's others in `conf.d` keep their place.
pub fn last_includes() -> String {
    format!(
        "include_if_exists = 'conf.d/pgbaton.conf'\ninclude_if_exists = 'conf.d/pgbaton_node.conf'\n{INCLUDE_SHARED}\n"
    )
}

/// Whether no line of `postgresql.conf` can override the shared settings. Patroni's first includes the former file, and
/// with it `conf.d`.
pub fn reads_shared_settings_last(file: &[u8]) -> bool {
    let text = String::from_utf8_lossy(file);
    let last = text.lines().map(str::trim).rfind(|line| !line.is_empty() && !line.starts_with('#')).unwrap_or_default();
    let included = last.split('\'').nth(1).filter(|_| last.starts_with("include")).unwrap_or_default();
    included.trim_end_matches('/').ends_with("conf.d") || included.ends_with("pgbaton_settings.conf")
}

/// Whether Patroni has written this `postgresql.conf`.
pub fn is_patronis(file: &[u8]) -> bool {
    String::from_utf8_lossy(file).lines().take(3).any(|line| line.contains("overwritten by Patroni"))
}

/// The slot that retains a new copy's WAL until its node streams. The agent would drop one with its own prefix, since
/// the node is not in the cluster yet.
pub fn joining_slot(node: &NodeName) -> String {
    SlotName::of(node).as_str().replacen("pgbaton_", "joining_", 1)
}

/// Like `joining_slot`, while the copy is being made, so that an unfinished one does not pass for finished.
pub fn copying_slot(node: &NodeName) -> String {
    joining_slot(node).replacen("joining_", "copying_", 1)
}

/// The lines of a file that begin with none of these texts. The file may be in any encoding.
pub fn without_lines(file: &[u8], beginnings: &[impl AsRef<str>]) -> Vec<u8> {
    let stays = |line: &&[u8]| !beginnings.iter().any(|it| line.trim_ascii_start().starts_with(it.as_ref().as_bytes()));
    let mut rest = file.split_inclusive(|byte| *byte == b'\n').filter(stays).collect::<Vec<_>>().concat();
    if rest.last().is_some_and(|byte| *byte != b'\n') {
        rest.push(b'\n');
    }
    rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_that_serve_are_left_alone() {
        let values =
            [("listen_addresses", "::1, *"), ("wal_level", "logical"), (SLOT_BOUND, "512"), ("max_wal_senders", "0")];
        let values = values.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        let names: Vec<_> = unmet(&values).iter().map(|need| need.name).collect();
        assert_eq!(names, ["max_wal_senders", "wal_retrieve_retry_interval", "wal_receiver_status_interval"]);
    }

    #[test]
    fn the_agent_does_not_take_a_joining_slot_for_its_own() {
        let slot = joining_slot(&"X".repeat(80).parse().unwrap());
        assert!(slot.len() <= 63 && SlotName::recognized(&slot).is_none(), "{slot}");
    }

    #[test]
    fn other_lines_keep_their_bytes_and_get_a_final_newline() {
        assert_eq!(without_lines(b"# caf\xe9\n  a = 1\nb = 2", &["a "]), b"# caf\xe9\nb = 2\n");
    }

    #[test]
    fn secrets_are_looked_for_in_what_the_package_has_not_written() {
        let packaged = "# no 'password'\n#archive_command = ''\t# e.g. 'cp'\n#work_mem = 4MB\t# min 64kB\n";
        let adds_secret = |lines: &str| may_add_secrets(packaged.as_bytes(), format!("{packaged}{lines}").as_bytes());
        for private in [
            "port = 5432\narchive_command = 'AWS_SECRET_ACCESS_KEY=x wal-g wal-push %p'",
            "archive_command = 'pgbackrest --repo1-cipher-pass=x archive-push %p'",
            "archive_command = 'put --credentials x %p'",
            " # # archive_command='put x'",
            "archive_command = 'curl -u a:b -T %p host'",
            "primary_conninfo = 'postgres://r:x@a'",
            "primary_conninfo 'password=x'",
            "shop.licence='x'",
            "shop.licence = x",
            "#primary_conninfo = 'password=x'",
            "# the replicator logs in with hunter2",
            "port = 5432 # hunter2",
        ] {
            assert!(adds_secret(private), "{private}");
        }
        for public in [
            "",
            "ssl_key_file = '/etc/server-key.pem'\nprimary_conninfo = 'host=a passfile=/a/.pgpass'",
            "archive_command = ''\npg_stat_statements.track = 'all'",
            "password_encryption = 'md5'\nlog_line_prefix = '%u@%d'\nssl_key_file = 'a.key'",
            "work_mem = 1GB   # min 64kB\r\n",
        ] {
            assert!(!adds_secret(public), "{public}");
        }
    }

    #[test]
    fn clients_get_the_settings_of_the_manual() {
        let examples = include_str!("../../../docs/applications.md").split("```text").skip(1).take(2);
        let words: Vec<_> = examples.flat_map(|rest| rest.split("```").next().unwrap().split_whitespace()).collect();
        assert_eq!(words.join(" "), FOR_SEVERAL_HOSTS);
    }

    #[test]
    fn lines_after_the_include_override_the_shared_settings() {
        let patronis = "# Do not edit this file manually!\n# It will be overwritten by Patroni!\n\
                        include 'postgresql.base.conf'\n\nwork_mem = '16MB'\n";
        for (file, expected) in [
            ("port = 5432\ninclude_dir = 'conf.d'\t# comment\n\n# Add settings here\n".to_owned(), true),
            ("include_dir = 'conf.d'\nwork_mem = '16MB'\n".to_owned(), false),
            (patronis.to_owned(), false),
            (format!("{patronis}{}", last_includes()), true),
        ] {
            assert_eq!(reads_shared_settings_last(file.as_bytes()), expected, "{file}");
            assert_eq!(is_patronis(file.as_bytes()), file.starts_with('#'), "{file}");
        }
    }
}
