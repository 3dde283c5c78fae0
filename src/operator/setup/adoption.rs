//! What the first node's server has already, and how far joining a cluster would open it.

use std::path::Path;

use serde::Deserialize;

use super::server::Server;
use crate::instance::installation;
use crate::operator::error::{Error, refused};
use crate::policy::clients::listening;
use crate::policy::overview::definition::Pairs;
use crate::policy::setup::admission::{Admission, Existing, open_lines};
use crate::policy::setup::configuration::{NEEDS, SLOT_BOUND, unmet};
use crate::types::hba::{self, Clients, Rule};
use crate::types::{joined, quoted};

const RULES: &str = "SELECT coalesce(json_agg(it), '[]') FROM (SELECT line_number AS line, type AS kind,
    database AS databases, user_name AS users, coalesce(address, '') AS address, coalesce(netmask, '') AS mask,
    auth_method AS method, auth_method = 'cert' OR coalesce(options::text, '') ~ 'clientcert=' AS demands_certificate
    FROM pg_hba_file_rules) AS it";

#[derive(Deserialize)]
struct Row {
    line: usize,
    kind: String,
    databases: Vec<String>,
    users: Vec<String>,
    address: String,
    mask: String,
    method: String,
    demands_certificate: bool,
}

/// What the server has.
pub(super) struct Found {
    pub(super) values: Pairs,
    pub(super) has_role: bool,
    pub(super) rules: Vec<Existing>,
}

/// The settings that [`Found`] has.
pub(super) fn names() -> Vec<&'static str> {
    NEEDS.iter().map(|need| need.name).chain(["ssl", "ssl_cert_file", "data_directory", "config_file"]).collect()
}

impl Found {
    /// For a dry run, which starts no server.
    pub(super) fn in_files(server: &Server) -> Result<Self, Error> {
        let values = server.settings(&[names(), vec!["hba_file"]].concat())?;
        let file = values.get("hba_file").map(|path| installation::read(&server.instance, Path::new(path)));
        let text = String::from_utf8_lossy_owned(file.transpose().map_err(refused)?.unwrap_or_default());
        let has_option = |rule: &Rule| text.lines().nth(rule.line - 1).is_some_and(|line| line.contains("clientcert="));
        let existing = |rule: Rule| Existing { demands_certificate: rule.method == "cert" || has_option(&rule), rule };
        Ok(Found { values, has_role: false, rules: hba::rules(&text).into_iter().map(existing).collect() })
    }

    pub(super) fn asked(server: &Server, role: &str) -> Result<Self, Error> {
        let names = joined(names().into_iter().map(quoted), ", ");
        let rows = server.query(&format!("SELECT name, setting FROM pg_settings WHERE name IN ({names})"))?;
        let pairs = rows.lines().filter_map(|row| row.split_once('|'));
        let values: Pairs = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let data = values.get("data_directory").map_or("", String::as_str);
        if Path::new(data).canonicalize().ok() != server.paths.data.canonicalize().ok() {
            let meant = server.paths.data.display();
            return Err(refused(format!("the server that answers has its data in {data}, not {meant}; give --pgdata")));
        }
        let config = values.get("config_file").map_or("", String::as_str);
        if Path::new(config).canonicalize().ok() != server.paths.config.canonicalize().ok() {
            let meant = server.paths.config.display();
            return Err(refused(format!(
                "the server reads {config}, not {meant}; restart it with -D {data} -c config_file={config}"
            )));
        }
        let is_ours = server.query(&format!(
            "SELECT shobj_description(oid, 'pg_authid') IS NOT DISTINCT FROM 'pgbaton' FROM pg_roles WHERE rolname = '{role}'"
        ))?;
        if is_ours == "f" {
            return Err(refused(format!(
                "the role {role} exists, and would get another password; name a new one with --role"
            )));
        }
        let slots = server.query("SELECT string_agg(slot_name, ', ') FROM pg_replication_slots WHERE NOT temporary")?;
        if !slots.is_empty() && unmet(&values).iter().any(|need| need.name == SLOT_BOUND) {
            return Err(refused(format!(
                "{SLOT_BOUND} is not set, and also limits the slots that the server has ({slots}); set it to what the WAL \
                 volume can spare, and reload"
            )));
        }
        Ok(Found { values, has_role: is_ours == "t", rules: rules(server)? })
    }

    /// The settings that must change, and take a restart.
    pub(super) fn needs_restart(&self) -> Vec<&'static str> {
        unmet(&self.values).iter().filter(|need| need.takes_restart).map(|need| need.name).collect()
    }

    pub(super) fn value(&self, name: &str) -> &str {
        self.values.get(name).map_or("", String::as_str)
    }

    /// Who could not reach the server so far, and then can.
    pub(super) fn widenings(&self, admission: &Admission, role: &str, networks: &[String]) -> Vec<String> {
        let (mut widenings, addresses) =
            (Vec::new(), self.values.get("listen_addresses").map_or("localhost", String::as_str));
        if !listening::is_everywhere(addresses) {
            let rules = match open_lines(&self.rules, role).as_slice() {
                [] => String::new(),
                lines => format!("; pg_hba.conf admits other machines by line {}", joined(lines, ", ")),
            };
            widenings
                .push(format!("listen_addresses changes from '{addresses}' to '*', all networks of a node{rules}"));
        }
        if let Some(line) = admission.overridden {
            let networks = networks.join(", ");
            widenings.push(format!(
                "{role} is admitted from {networks}, although line {line} of pg_hba.conf rejects others"
            ));
        }
        widenings
    }
}

fn rules(server: &Server) -> Result<Vec<Existing>, Error> {
    // A `hostssl` rule without TLS is harmless, and an interrupted run may have left one.
    let error = server.query(
        "SELECT 'line ' || line_number || ': ' || error FROM pg_hba_file_rules \
         WHERE error <> '' AND error NOT LIKE '%SSL is disabled'",
    )?;
    if !error.is_empty() {
        return Err(refused(format!("pg_hba.conf has an error in {error}; correct it first")));
    }
    let rows: Vec<Row> = serde_json::from_str(&server.query(RULES)?)
        .map_err(|error| refused(format!("pg_hba_file_rules is not understood: {error}")))?;
    let existing = |Row { line, kind, databases, users, address, mask, method, demands_certificate }| Existing {
        rule: Rule { line, kind, databases, users, clients: Clients::of(&address, &mask), method },
        demands_certificate,
    };
    Ok(rows.into_iter().map(existing).collect())
}
