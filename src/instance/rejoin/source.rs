//! The primary that a rewind or a clone copies from, reached as the instance itself reaches it.

use std::cell::OnceCell;
use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::marker::{Marker, Task};
use crate::instance::directories::keep_aside::own_files_in;
use crate::instance::directories::paths::resolve;
use crate::instance::files::io::beside;
use crate::instance::files::settings::{self, SettingsError};
use crate::instance::files::{auto_conf, data_directory};
use crate::instance::process::environment;
use crate::instance::psql::{self, Format};
use crate::instance::server::login::read_private;
use crate::instance::{Instance, installation, prepared, session_options};
use crate::parameters::Endpoint;
use crate::policy::login::{PassfileKey, password};
use crate::policy::site::upstream::{is_for_other_site, to_other_site, with_local_port};
use crate::policy::standby::follow::wanted;
use crate::sys::{Deadline, Owner, Program};
use crate::types::{Conninfo, NodeName};

/// The options that name files. A server resolves them against its working directory, which is the data directory.
pub(in crate::instance) const FILES: [&str; 6] =
    ["passfile", "sslcert", "sslkey", "sslrootcert", "sslcrl", "sslcrldir"];

/// How long the source may take for one answer.
const SHORT: Duration = Duration::from_secs(60);

/// The section of the service file for the secrets that libpq has no environment variable for.
const SERVICE: &str = "pgbaton";

/// Gives up on a vanished source after 25 s instead of TCP's many minutes: there may be a new primary. libpq has all of
/// these options from version 12 on.
const WATCHED: [(&str, &str); 4] =
    [("keepalives_idle", "10"), ("keepalives_interval", "5"), ("keepalives_count", "3"), ("tcp_user_timeout", "25000")];

/// How to connect to the source. Secrets are held separately: they must not appear in an argument list.
pub(in crate::instance) struct Source {
    conninfo: Conninfo,
    password: Option<String>,
    secrets: Option<SecretsFile>,
    database: String,
    /// For the instance's own configuration, secrets included.
    own: Conninfo,
    /// The instance had no `primary_conninfo`, so `own` was made up and points to the current primary's node.
    is_made_up: bool,
    /// The agent names each primary in turn.
    is_pointed: bool,
    /// The data directory, as configured and without links.
    homes: [PathBuf; 2],
    /// Where the files of the data directory are to be looked for first.
    kept: Option<PathBuf>,
    /// Like `kept`, once a rewind has kept them.
    kept_since: OnceCell<PathBuf>,
}

impl Source {
    /// Uses the instance's own `primary_conninfo`, including its passfile. If there is none, as when the empty data
    /// directory also holds the configuration, connects to the primary's node by name, with the first of
    /// [`prepared::logins`] that is admitted there.
    ///
    /// Once the old directory is renamed, the configuration is read from there: the new one has none, or the primary's.
    pub(super) fn of(instance: &Instance, marker: &Marker, deadline: Deadline) -> Result<Source, String> {
        const NAMES: [&str; 1] = ["primary_conninfo"];
        let settings = match marker.kept.as_deref().filter(|kept| kept.is_dir()) {
            Some(kept) if marker.task == Task::Clone => {
                settings::read_for(instance, kept, &NAMES, deadline).map_err(|e| unreadable(e, kept))?
            }
            _ => match settings::read(instance, &NAMES, deadline) {
                // An instance exists, and would not start with this configuration either.
                Err(error) if data_directory::missing(instance).is_none() => {
                    return Err(unreadable(error, &instance.parameters.pgdata));
                }
                settings => settings.unwrap_or_default(),
            },
        };
        let text = settings.get("primary_conninfo").map(String::as_str).unwrap_or_default();
        let present: Conninfo = text.parse().map_err(|e| format!("primary_conninfo cannot be used: {e}"))?;
        if !present.expose().is_empty() {
            return Source::by(instance, marker, own_conninfo(&present, instance, marker), false);
        }
        let (owner, logins) = (instance.owner().map_err(|e| e.to_string())?, prepared::logins(instance, &present));
        let by = |login: &Conninfo| {
            let own = own_conninfo(&login.with("host", &marker.primary), instance, marker);
            Source::by(instance, marker, own, true)
        };
        for login in logins.iter().filter(|_| logins.len() > 1) {
            let source = by(login)?;
            if source.command_until(instance, &owner, "IDENTIFY_SYSTEM", deadline).is_ok() {
                return Ok(source);
            }
        }
        // Its failure is the one to report: that of the replication role, if the node has one.
        by(logins.last().unwrap_or(&present))
    }

    fn by(instance: &Instance, marker: &Marker, own: Conninfo, is_made_up: bool) -> Result<Source, String> {
        let reached = marker
            .from
            .as_ref()
            .and_then(|host| wanted(&with_local_port(&own, &instance.parameters), host))
            .unwrap_or_else(|| own.clone());
        // Not under the node's name: an unfinished copy must neither count as a synchronous standby nor get a score.
        let conninfo = reached.without_secrets().without(&["replication", "dbname", "application_name"]);
        let mut conninfo = watched(with_settings(&conninfo, installation::major_in_bindir(instance)));
        let data = instance.data_directory();
        let secrets = SecretsFile::create(&own, data)
            .map_err(|e| format!("cannot write a file beside {}: {e}", data.display()))?;
        if secrets.is_some() {
            conninfo = conninfo.with("service", SERVICE);
        }
        let password = own.get("password").map(str::to_owned);
        let database = instance.parameters.pgdatabase.clone();
        let homes = [data.to_owned(), resolve(data)];
        let kept = marker.kept.as_deref().filter(|kept| kept.is_dir()).map(own_files_in);
        let (kept_since, is_pointed) = (OnceCell::new(), marker.host.is_some());
        let mut source =
            Source { conninfo, password, secrets, database, own, is_made_up, is_pointed, homes, kept, kept_since };
        if source.password.is_none() {
            let owner = instance.owner().map_err(|e| e.to_string())?;
            source.password = password_for_replication_only(
                &source.located(),
                &source.database,
                &instance.parameters.system_user,
                owner.home(),
            );
        }
        Ok(source)
    }

    /// Writes `primary_conninfo` to the instance's configuration.
    pub(super) fn name_primary(&self, data: &Path) -> io::Result<()> {
        name_upstream(&self.own, data)
    }

    /// Like `name_primary`, for a copy that contains the primary's `primary_conninfo`, which is preferred because it
    /// also reaches the next primary.
    pub(super) fn name_primary_as(&self, theirs: Option<&Conninfo>, node: &str, copy: &Path) -> io::Result<()> {
        match theirs.filter(|theirs| self.is_made_up && !theirs.expose().is_empty()) {
            Some(theirs) if !self.is_pointed => append_conninfo(&theirs.with("application_name", node), copy),
            // Its demands for encryption and its timeouts are kept, if this node is known to have its role's password.
            Some(theirs) if theirs.get("user") == self.own.get("user") => {
                let own =
                    |conninfo: Conninfo, key| self.own.get(key).map_or(conninfo.clone(), |it| conninfo.with(key, it));
                let base = theirs.without(&["hostaddr", "target_session_attrs"]);
                name_upstream(&["host", "port", "application_name"].into_iter().fold(base, own), copy)
            }
            _ => self.name_primary(copy),
        }
    }

    /// Looks for the data directory's files in this kept directory from now on.
    pub(super) fn look_in(&self, kept: &Path) {
        let _ = self.kept_since.set(own_files_in(kept));
    }

    /// The connection string without secrets, for an argument list.
    pub(super) fn conninfo(&self) -> String {
        self.located().expose().to_owned()
    }

    /// Like `conninfo`, with a database, for SQL.
    pub(in crate::instance) fn conninfo_for_sql(&self) -> String {
        self.located().with("dbname", &self.database).expose().to_owned()
    }

    /// Like `conninfo_for_sql`, as a replication connection, which does not compete with clients (`InitPostgres` in
    /// postinit.c, 12 and newer). It accepts only simple queries, so `pg_rewind` cannot use it.
    fn conninfo_apart(&self) -> String {
        self.located().with("dbname", &self.database).with("replication", "database").expose().to_owned()
    }

    /// The connection string with the current paths of the files that it names. The programs have another working
    /// directory than a server, and the data directory may have been moved aside.
    fn located(&self) -> Conninfo {
        let mut located = self.conninfo.clone();
        for key in FILES {
            if let Some(path) = self.conninfo.get(key).and_then(|value| self.locate(value)) {
                located = located.with(key, &path.to_string_lossy());
            }
        }
        located
    }

    /// Where a file is that is named in the configuration; `None` when it is not in the data directory.
    fn locate(&self, value: &str) -> Option<PathBuf> {
        // `sslrootcert=system` is no file (libpq, 16 and newer).
        if value.is_empty() || value == "system" {
            return None;
        }
        let path = Path::new(value);
        let inside = match path.is_absolute() {
            false => path,
            true => self.homes.iter().find_map(|home| path.strip_prefix(home).ok())?,
        };
        let [data, _] = &self.homes;
        let places = self.kept_since.get().into_iter().chain(&self.kept).chain([data]);
        let mut paths = places.map(|place| place.join(inside));
        Some(paths.find(|path| path.exists()).unwrap_or_else(|| data.join(inside)))
    }

    /// Checks, before anything is changed, that the source accepts this node as it will `pg_basebackup`, is the right
    /// cluster, and has two WAL senders free: one for the files, one for the WAL.
    pub(super) fn refuse_unless_it_serves(
        &self,
        instance: &Instance,
        owner: &Owner,
        marker: &Marker,
    ) -> Result<(), String> {
        let untouched = if marker.is_untouched() { "; nothing was changed" } else { "" };
        let source = marker.from.as_ref().unwrap_or(&marker.primary);
        let failed = |why: String| format!("{source} cannot be cloned yet: {why}{untouched}");
        let identified = self.identify(instance, owner).map_err(failed)?;
        let system = identified.split('|').next().unwrap_or_default();
        if !marker.system.is_empty() && system != marker.system {
            return Err(failed(format!(
                "the server that answers has system identifier {system}, not {}; correct primary_conninfo, or the \
                 address",
                marker.system
            )));
        }
        // If the role may not query that, `pg_basebackup` reports the shortage.
        match self.free_senders(instance, owner) {
            Some(free) if free < 2 => Err(failed(format!(
                "it has {free} of its WAL senders free, and a base backup needs two; raise max_wal_senders there"
            ))),
            _ => Ok(()),
        }
    }

    /// The answer to `IDENTIFY_SYSTEM`, over a connection like a standby's.
    pub(super) fn identify(&self, instance: &Instance, owner: &Owner) -> Result<String, String> {
        self.command(instance, owner, "IDENTIFY_SYSTEM")
    }

    /// The answer to any replication command.
    pub(super) fn command(&self, instance: &Instance, owner: &Owner, command: &str) -> Result<String, String> {
        self.command_until(instance, owner, command, Deadline::after(SHORT))
    }

    fn command_until(
        &self,
        instance: &Instance,
        owner: &Owner,
        command: &str,
        deadline: Deadline,
    ) -> Result<String, String> {
        let conninfo = self.located().with("replication", "true").with("dbname", REPLICATION);
        self.ask_by(conninfo.expose(), instance, owner, command, deadline)
    }

    fn free_senders(&self, instance: &Instance, owner: &Owner) -> Option<i64> {
        let sql = "select current_setting('max_wal_senders')::int - count(*) from pg_stat_replication";
        self.ask(instance, owner, sql, Deadline::after(SHORT)).ok()?.parse().ok()
    }

    /// The connection string for a session that lasts as long as the work. It uses a WAL sender rather than a client
    /// connection, unless that would leave fewer than the two that a copy needs (a standby needs one).
    pub(super) fn conninfo_to_stay(&self, instance: &Instance, owner: &Owner) -> String {
        match self.free_senders(instance, owner) {
            Some(3..) => self.conninfo_apart(),
            _ => self.conninfo_for_sql(),
        }
    }

    /// Whether clients have taken all connections that the role may have.
    pub(super) fn is_crowded(&self, instance: &Instance, owner: &Owner) -> bool {
        let lets_in =
            |conninfo: String| self.ask_by(&conninfo, instance, owner, "select 1", Deadline::after(SHORT)).is_ok();
        !lets_in(self.conninfo_for_sql()) && lets_in(self.conninfo_apart())
    }

    /// One of PostgreSQL's programs that connects to the source.
    pub(in crate::instance) fn program(&self, instance: &Instance, owner: &Owner, name: &str) -> Program {
        let program = environment::as_server(instance, Program::new(instance.program(name)).owned_by(owner));
        let program = match &self.secrets {
            Some(file) => program.variable("PGSERVICEFILE", file.0.to_string_lossy()),
            None => program,
        };
        match &self.password {
            Some(password) => program.variable("PGPASSWORD", password),
            None => program,
        }
    }

    pub(in crate::instance) fn psql(&self, instance: &Instance, owner: &Owner, conninfo: &str) -> Program {
        self.program(instance, owner, "psql").args(psql::options(Format::Values)).args(["-d", conninfo])
    }

    /// Runs one statement and returns its only value, even if clients have taken all connections.
    pub(in crate::instance) fn ask(
        &self,
        instance: &Instance,
        owner: &Owner,
        sql: &str,
        deadline: Deadline,
    ) -> Result<String, String> {
        let answer = self.ask_by(&self.conninfo_for_sql(), instance, owner, sql, deadline);
        answer.or_else(|why| self.ask_by(&self.conninfo_apart(), instance, owner, sql, deadline).map_err(|_| why))
    }

    fn ask_by(
        &self,
        conninfo: &str,
        instance: &Instance,
        owner: &Owner,
        sql: &str,
        deadline: Deadline,
    ) -> Result<String, String> {
        let program = self.psql(instance, owner, conninfo).args(["-c", sql]);
        program.run(deadline).map(|text| text.trim().to_owned()).map_err(|e| e.to_string())
    }
}

fn name_upstream(conninfo: &Conninfo, data: &Path) -> io::Result<()> {
    if is_for_other_site(conninfo) {
        // Any slot there is another node's.
        auto_conf::append(data, "primary_slot_name = ''")?;
    }
    append_conninfo(conninfo, data)
}

fn unreadable(error: SettingsError, place: &Path) -> String {
    format!("{error}; correct the configuration in {}, which the next attempt uses", place.display())
}

/// A service file for secrets other than the password, such as a key's passphrase. The connection string takes
/// precedence over it. The file is removed on drop.
#[derive(Debug)]
struct SecretsFile(PathBuf);

impl SecretsFile {
    fn create(conninfo: &Conninfo, data: &Path) -> io::Result<Option<SecretsFile>> {
        let text = service_of(conninfo);
        // The connection string has a service of its own: its file must be the one that is read.
        if text.is_empty() || conninfo.get("service").is_some() {
            return Ok(None);
        }
        let path = beside(data, ".rejoin.service");
        let _ = fs::remove_file(&path);
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path)?;
        file.write_all(text.as_bytes())?;
        Ok(Some(SecretsFile(path)))
    }
}

impl Drop for SecretsFile {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

/// Appends the session's settings to those of `primary_conninfo`, so that they win. PGOPTIONS would not do: it is ignored
/// if the connection string has options.
fn with_settings(conninfo: &Conninfo, version: Option<u32>) -> Conninfo {
    let own = conninfo.get("options").unwrap_or_default();
    conninfo.with("options", format!("{own} {}", session_options::to_work(None, version)).trim_start())
}

/// Adds those of [`WATCHED`] that the connection string does not set itself.
fn watched(conninfo: Conninfo) -> Conninfo {
    let missing = WATCHED.iter().filter(|(key, _)| conninfo.get(key).is_none());
    missing.fold(conninfo.clone(), |watched, (key, value)| watched.with(key, value))
}

/// The text of the service file; empty if there is no secret for it.
fn service_of(conninfo: &Conninfo) -> String {
    let secrets = conninfo.secrets().into_iter().filter(|(key, value)| *key != "password" && !value.contains('\n'));
    let lines: String = secrets.map(|(key, value)| format!("{key}={value}\n")).collect();
    if lines.is_empty() { lines } else { format!("[{SERVICE}]\n{lines}") }
}

/// Appends `primary_conninfo` to `postgresql.auto.conf`, where the last setting wins.
pub(in crate::instance) fn append_conninfo(conninfo: &Conninfo, data: &Path) -> io::Result<()> {
    auto_conf::append(data, &conninfo.as_setting())
}

fn own_conninfo(present: &Conninfo, instance: &Instance, marker: &Marker) -> Conninfo {
    let mut own = with_local_port(present, &instance.parameters);
    if own.get("application_name") != Some(&marker.node) {
        own = own.with("application_name", &marker.node);
    }
    if let Some(endpoint) =
        marker.host.as_deref().filter(|_| marker.primary == NodeName::OTHER_SITE).and_then(Endpoint::parse)
    {
        return to_other_site(&own, &endpoint, &instance.parameters);
    }
    match &marker.host {
        Some(host) => wanted(&own, host).unwrap_or(own),
        None => own,
    }
}

/// The database name in the password file's lines for replication.
pub(in crate::instance) const REPLICATION: &str = "replication";

/// The replication password for a connection to `database`; `user` applies if `conninfo` names none. `None` also if
/// libpq finds a password by itself.
///
/// The WAL receiver looks for a line with the database `replication` in the password file (`libpqrcv_connect`), as
/// `pg_basebackup` does. An SQL connection to the same server looks for another database and finds nothing, although
/// the role's password is the same.
pub(in crate::instance) fn password_for_replication_only(
    conninfo: &Conninfo,
    database: &str,
    user: &str,
    home: &Path,
) -> Option<String> {
    let file = conninfo.get("passfile").map_or_else(|| home.join(".pgpass"), Into::into);
    let text = read_private(&file).ok()?;
    let list = |key: &str| conninfo.get(key).filter(|value| !value.is_empty()).map(|value| value.split(','));
    let mut ports = list("port").into_iter().flatten().map(|port| port.parse().unwrap_or(5432));
    let (first, user) = (ports.next().unwrap_or(5432), conninfo.get("user").unwrap_or(user));
    let ports = std::iter::once(first).chain(ports.chain(std::iter::repeat(first)));
    let hosts = list("host").or_else(|| list("hostaddr"))?;
    let find = |host, port, database| password(&text, &PassfileKey { host, port, database, user });
    hosts.zip(ports).find_map(|(host, port)| match find(host, port, database) {
        Some(_) => None,
        None => find(host, port, REPLICATION),
    })
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn source(text: &str, data: &Path, kept: Option<&Path>) -> Source {
        let conninfo: Conninfo = text.parse().unwrap();
        Source {
            is_made_up: false,
            is_pointed: false,
            conninfo: conninfo.clone(),
            password: None,
            secrets: None,
            database: "postgres".to_owned(),
            own: conninfo,
            homes: [data.to_owned(), data.to_owned()],
            kept: kept.map(own_files_in),
            kept_since: OnceCell::new(),
        }
    }

    #[test]
    fn files_of_the_data_directory_are_named_by_where_they_are() {
        let home = tempfile::tempdir().unwrap();
        let (data, whole, part) = (home.path().join("main"), home.path().join("whole"), home.path().join("part"));
        for file in [data.join("tls/cert"), whole.join("tls/cert"), whole.join("pass"), part.join("config/pass")] {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "").unwrap();
        }
        fs::write(part.join("pg_control"), "").unwrap();
        let text = format!(
            "host=a passfile=pass sslcert={}/tls/cert sslkey=/etc/key sslrootcert=system sslcrl=",
            data.display()
        );
        let seen = |source: &Source, key: &str| source.located().get(key).unwrap().to_owned();
        let at = |path: PathBuf| path.display().to_string();
        let before = source(&text, &data, None);
        assert_eq!(seen(&before, "passfile"), at(data.join("pass")));
        before.look_in(&part);
        assert_eq!(seen(&before, "passfile"), at(part.join("config/pass")));
        let after = source(&text, &data, Some(&whole));
        for (key, value) in [
            ("passfile", at(whole.join("pass"))),
            ("sslcert", at(whole.join("tls/cert"))),
            ("sslkey", "/etc/key".to_owned()),
            ("sslrootcert", "system".to_owned()),
            ("sslcrl", String::new()),
            ("host", "a".to_owned()),
        ] {
            assert_eq!(seen(&after, key), value);
        }
    }

    #[test]
    fn secrets_that_are_no_password_go_by_a_file_that_is_gone_afterwards() {
        let home = tempfile::tempdir().unwrap();
        let data = home.path().join("main");
        let of = |text: &str| SecretsFile::create(&text.parse().unwrap(), &data).unwrap();
        assert!(of("host=a password=p").is_none() && of("service=own sslpassword=s").is_none());
        let file = of("host=a password=p sslpassword='of the key'").unwrap();
        let path = file.0.clone();
        assert_eq!(fs::read_to_string(&path).unwrap(), "[pgbaton]\nsslpassword=of the key\n");
        drop(file);
        assert!(!path.exists());
    }

    #[test]
    fn the_settings_of_a_session_come_last() {
        let settings = session_options::to_work(None, None);
        for (text, options) in [
            ("host=a", settings.clone()),
            ("host=a options='-c search_path=public'", format!("-c search_path=public {settings}")),
            ("postgresql://a/?options=-c%20search_path%3Dpublic", format!("-c search_path=public {settings}")),
        ] {
            assert_eq!(with_settings(&text.parse().unwrap(), None).get("options"), Some(options.as_str()), "{text}");
        }
    }

    #[test]
    fn a_source_that_vanished_is_noticed() {
        for (key, value) in WATCHED {
            for text in ["", "host=a", "postgresql://a/"] {
                assert_eq!(watched(text.parse().unwrap()).get(key), Some(value), "{text}");
            }
            let own = format!("host=a {key}=7");
            assert_eq!(watched(own.parse().unwrap()).get(key), Some("7"));
        }
    }

    #[test]
    fn a_line_for_replication_counts_where_there_is_none_for_the_database() {
        let home = tempfile::tempdir().unwrap();
        let file = home.path().join("secrets");
        let conninfo = format!("host=a,b port=5433 user=replicator passfile={}", file.display());
        for (text, expected) in [
            ("b:5433:replication:replicator:secret", Some("secret")),
            ("*:*:replication:*:secret", Some("secret")),
            ("*:*:*:replicator:secret", None),
            ("b:5433:replication:replicator:secret\n*:*:postgres:replicator:other", None),
            ("b:5432:replication:replicator:secret", None),
            ("", None),
        ] {
            fs::write(&file, text).unwrap();
            fs::set_permissions(&file, PermissionsExt::from_mode(0o600)).unwrap();
            let found = password_for_replication_only(&conninfo.parse().unwrap(), "postgres", "postgres", home.path());
            assert_eq!(found.as_deref(), expected, "{text}");
        }
        fs::rename(&file, home.path().join(".pgpass")).unwrap();
        fs::write(home.path().join(".pgpass"), "a:5432:replication:postgres:secret").unwrap();
        let found = password_for_replication_only(&"host=a".parse().unwrap(), "postgres", "postgres", home.path());
        assert_eq!(found.as_deref(), Some("secret"));
    }
}
