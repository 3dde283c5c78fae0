//! The primary that a new node copies, asked as the replication role.

use std::net::IpAddr;
use std::path::PathBuf;

use serde::Deserialize;

use super::runner::{Call, soon};
use super::server::{SESSION, Server};
use super::standbys::named;
use super::tls::Identity;
use crate::instance::prepared::filled_tls_directory;
use crate::instance::psql::{self, Format};
use crate::instance::session_options::to_work;
use crate::operator::error::{Error, refused};
use crate::policy::setup::configuration::{Encryption, SELF_SIGNED};
use crate::policy::site::upstream::is_for_other_site;
use crate::types::{Conninfo, from_hex};

#[derive(Clone, Copy)]
pub(super) struct Login<'a> {
    pub(super) host: &'a str,
    pub(super) port: u16,
    pub(super) role: &'a str,
    /// `None` if the passfile has it.
    pub(super) password: Option<&'a str>,
}

pub(super) struct Source<'a> {
    pub(super) login: Login<'a>,
    /// Any version serves, for its `psql`.
    client: &'a Server,
    session: Conninfo,
    pub(super) encryption: Encryption,
}

/// What the source says about itself.
#[derive(Deserialize)]
pub(super) struct Description {
    pub(super) major: u32,
    pub(super) system: String,
    pub(super) is_standby: bool,
    pub(super) is_synchronous: bool,
    pub(super) is_this_machine: bool,
    pub(super) data: PathBuf,
    pub(super) config: PathBuf,
    pub(super) conninfo: String,
    pub(super) conninfo_file: Option<PathBuf>,
    /// Without other tablespaces and WAL.
    pub(super) bytes: u64,
    pub(super) tablespaces: Vec<PathBuf>,
    /// Keys and certificates.
    pub(super) tls_files: Vec<PathBuf>,
    pub(super) key: PathBuf,
    /// Those that still have their WAL.
    pub(super) slots: Vec<String>,
    pub(super) offers_files: bool,
    pub(super) bounds_slots: bool,
    /// That of a second site, from its preparation as the first node there until `create`.
    pub(super) site_address: Option<IpAddr>,
}

impl Description {
    /// Whether its configuration names the certificate that each node makes for itself.
    pub(super) fn is_self_signed(&self) -> bool {
        self.key.ends_with(SELF_SIGNED[1]) && self.tls_files.contains(&self.key)
    }

    /// Whether it feeds the other nodes of a standby site that exists already.
    pub(super) fn is_standby_leader(&self) -> bool {
        self.is_standby && self.conninfo.parse().is_ok_and(|conninfo| is_for_other_site(&conninfo))
    }
}

const DESCRIBE: &str = "SELECT to_json(it) FROM (SELECT
    current_setting('server_version_num')::int / 10000 AS major,
    (SELECT system_identifier::text FROM pg_control_system()) AS system,
    pg_is_in_recovery() AS is_standby,
    current_setting('synchronous_standby_names') <> '' AS is_synchronous,
    inet_client_addr() = inet_server_addr() AS is_this_machine,
    current_setting('data_directory') AS data,
    current_setting('config_file') AS config,
    current_setting('primary_conninfo') AS conninfo,
    (SELECT sourcefile FROM pg_settings WHERE name = 'primary_conninfo') AS conninfo_file,
    pg_tablespace_size('pg_default') AS bytes,
    ARRAY(SELECT pg_tablespace_location(oid) FROM pg_tablespace WHERE pg_tablespace_location(oid) ~ '^/') AS tablespaces,
    ARRAY(SELECT setting FROM pg_settings
        WHERE name ~ '^ssl_.*_file$' AND setting ~ '^/' AND current_setting('ssl')::bool) AS tls_files,
    current_setting('ssl_key_file') AS key,
    ARRAY(SELECT slot_name FROM pg_replication_slots WHERE wal_status <> 'lost') AS slots,
    current_setting('max_slot_wal_keep_size') <> '-1' AS bounds_slots,
    CASE WHEN current_setting('primary_slot_name') ~ '^joining_'
        THEN nullif(current_setting('pgbaton.site_address', true), '') END AS site_address,
    to_regproc('pgbaton.configuration_files') IS NOT NULL AS offers_files) AS it";

impl<'a> Source<'a> {
    /// Logs in. The source's certificate is verified if this node is given an authority, or has one. Otherwise
    /// channel binding proves the source, unless the administrator accepts `plain_text`.
    pub(super) fn reach(
        client: &'a Server,
        login: Login<'a>,
        identity: Option<&Identity>,
        plain_text: bool,
    ) -> Result<Self, Error> {
        let given = identity.map(|it| it.directory().to_owned());
        let directory = given.or_else(|| filled_tls_directory(client.owner.home(), login.port));
        let mut causes = Vec::new();
        let unverified = if plain_text { Encryption::Optional } else { Encryption::Required };
        for encryption in Encryption::candidates(directory.as_deref(), unverified) {
            let session = encryption.added_to(&SESSION.parse().map_err(refused)?);
            let source = Source { login, client, session, encryption };
            match source.ask("SELECT") {
                Ok(_) => return Ok(source),
                Err(cause) => causes.push(cause),
            }
        }
        causes.dedup();
        // libpq's words for a server without TLS, and for a login by another method than SCRAM.
        if causes.iter().any(|cause| cause.contains("does not support SSL") || cause.contains("channel binding")) {
            return Err(refused(format!(
                "{}; if {} has no TLS or no SCRAM, give its cluster both as pgbaton-tls(7) says, or give --plain-text",
                causes.join("; "),
                login.host
            )));
        }
        Err(login.failed(&causes.join("; ")))
    }

    /// With the demands and files of a `primary_conninfo`, for questions only.
    pub(super) fn as_standby(client: &'a Server, login: Login<'a>, conninfo: &Conninfo) -> Result<Self, Error> {
        let ours = ["host", "hostaddr", "port", "user", "application_name", "target_session_attrs", "replication"];
        let (mut session, fixed) =
            (conninfo.without_secrets().without(&ours), SESSION.parse::<Conninfo>().map_err(refused)?);
        for key in fixed.keywords() {
            session = session.with(key, fixed.get(key).unwrap_or_default());
        }
        Ok(Source { login, client, session, encryption: Encryption::Optional })
    }

    /// The options of PostgreSQL's programs that lead there.
    pub(super) fn options(&self) -> [String; 7] {
        let Login { host, port, role, .. } = self.login;
        ["-w", "-h", host, "-p", &port.to_string(), "-U", role].map(str::to_owned)
    }

    /// It takes the password from the passfile.
    pub(super) fn psql(&self) -> Call {
        let psql = self.client.call("psql").args(["-Xq", "-vON_ERROR_STOP=1", "-d", self.session.expose()]);
        psql.args(self.options()).in_session(&self.session.with("options", &to_work(None, None)))
    }

    fn ask(&self, sql: &str) -> Result<String, String> {
        self.ask_in(&self.session, sql)
    }

    /// The answer to a replication command.
    pub(super) fn command(&self, command: &str) -> Result<String, String> {
        self.ask_in(&self.session.with("replication", "true"), command).map(|answer| answer.trim().to_owned())
    }

    fn ask_in(&self, session: &Conninfo, sql: &str) -> Result<String, String> {
        let psql = psql::program(&self.client.instance, &self.client.owner, Format::Values);
        let psql = self.login.password.iter().fold(psql, |psql, password| psql.variable("PGPASSWORD", *password));
        let session = session.with("options", &to_work(None, None));
        let psql = psql.variable("PGCONNECT_TIMEOUT", "10").args(["-d", session.expose(), "-c", sql]);
        let output = psql.args(self.options()).output(soon()).map_err(|error| error.to_string())?;
        if output.status.success() {
            return Ok(output.stdout);
        }
        Err(output.stderr.lines().next().unwrap_or_default().trim_start_matches("psql: error: ").to_owned())
    }

    pub(super) fn query(&self, sql: &str) -> Result<String, Error> {
        self.ask(sql).map_err(|cause| self.login.failed(&cause))
    }

    pub(super) fn describe(&self) -> Result<Description, Error> {
        serde_json::from_str(&self.query(DESCRIBE)?).map_err(|_| self.not_understood())
    }

    /// The configuration files, each with its content.
    pub(super) fn files(&self) -> Result<Vec<(PathBuf, Vec<u8>)>, Error> {
        let file = |row: &str| {
            let (hex, path) = row.split_once('|')?;
            Some((path.into(), from_hex(hex)?))
        };
        let rows =
            self.query("SELECT encode(content, 'hex'), path FROM pgbaton.configuration_files() ORDER BY path")?;
        rows.lines().map(file).collect::<Option<_>>().ok_or_else(|| self.not_understood())
    }

    fn not_understood(&self) -> Error {
        refused(format!("the answer of {} is not understood; name the primary itself, not a pooler", self.login.host))
    }
}

impl Login<'_> {
    fn failed(&self, cause: &str) -> Error {
        let Login { host, role, .. } = self;
        refused(format!(
            "{cause}; {host} must be prepared or in the cluster, and admit {role} from here (--network) with this \
             password and pg_monitor"
        ))
    }
}

/// Renames the slot, which tells `create` and `node add` that its node is ready.
pub(super) fn finishing(copying: &str, joining: &str) -> String {
    format!(
        "SELECT pg_copy_physical_replication_slot('{copying}', '{joining}')\n    \
         WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = '{joining}');\n{}",
        dropping(&[copying.to_owned()])
    )
}

/// Drops these slots, if they exist.
pub(super) fn dropping(slots: &[String]) -> String {
    format!("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots\n    WHERE {};\n", named(slots))
}
