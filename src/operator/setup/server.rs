//! The local server, while Pacemaker does not run it yet.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::fcntl::{AT_FDCWD, AtFlags};
use nix::unistd::{AccessFlags, faccessat};

use super::files;
use super::machine;
use super::runner::{Call, Runner, soon};
use super::secrets::HIDDEN;
use crate::instance::files::{pidfile, settings};
use crate::instance::installation::{self, Paths};
use crate::instance::process::processes;
use crate::instance::psql::{self, Format};
use crate::instance::server::upstream::SILENCE;
use crate::instance::session_options::to_work;
use crate::instance::{Instance, unit};
use crate::operator::error::{Error, refused};
use crate::operator::options::absolute;
use crate::policy::overview::definition::Pairs;
use crate::policy::setup::configuration::{may_add_secrets, without_lines};
use crate::sys::{Deadline, Owner, Program, read_text};
use crate::types::Conninfo;

pub(super) const SOCKETS: &str = "/var/run/postgresql";
/// In `conf.d`: the one setting that differs between the nodes.
pub(super) const NODE_FILE: &str = "pgbaton_node.conf";
/// For the commands that a dry run prints. The database's owner must not choose the functions, and no commit may wait for
/// a standby.
pub(super) const SESSION: &str = "dbname=postgres options='-c search_path=pg_catalog -c synchronous_commit=local'";
const OLDEST: u32 = 13;

fn session(major: u32) -> Conninfo {
    Conninfo::default().with("dbname", "postgres").with("options", &to_work(None, Some(major)))
}

// clap would show a doc comment as the command's description.
#[derive(Debug, clap::Args)]
pub(super) struct Location {
    /// The data directory, if there are several or it is not found
    #[arg(long, value_name = "DIR", value_parser = absolute)]
    pgdata: Option<PathBuf>,
    /// Directory of PostgreSQL's programs [default: from the package]
    #[arg(long, value_name = "DIR", value_parser = absolute)]
    bindir: Option<PathBuf>,
}

impl Location {
    pub(super) fn installed(&self) -> Result<Vec<Paths>, Error> {
        installation::installed(self.bindir.as_deref()).map_err(refused)
    }

    pub(super) fn is_given(&self) -> bool {
        self.pgdata.is_some()
    }

    pub(super) fn find(&self) -> Result<Server, Error> {
        Server::at(installation::find(&self.installed()?, self.pgdata.as_deref()).map_err(refused)?)
    }
}

pub(super) struct Server {
    pub(super) paths: Paths,
    pub(super) instance: Instance,
    pub(super) owner: Owner,
}

impl Server {
    pub(super) fn at(paths: Paths) -> Result<Self, Error> {
        if paths.major < OLDEST {
            return Err(refused(format!("PostgreSQL {} is too old; upgrade to {OLDEST} or newer", paths.major)));
        }
        let instance = paths.instance();
        Ok(Server { owner: instance.configured_owner().map_err(refused)?, instance, paths })
    }

    /// Refuses an instance that Pacemaker would start again.
    pub(super) fn check_unmanaged(&self) -> Result<(), Error> {
        let (data, service) = (&self.paths.data, self.service().unwrap_or_default());
        let is_in_cib = machine::saved_cib().is_some_and(|cib| {
            let pairs = cib.root.all("nvpair");
            pairs.iter().any(|it| matches!(it.get("name"), "pgdata" | "datadir") && Path::new(it.get("value")) == data)
        });
        if is_in_cib || service.starts_with("pacemaker") {
            return Err(refused(format!(
                "Pacemaker manages {} already; see pgbaton reinit and pgbaton convert, or if this machine was removed \
                 from its cluster: pcs cluster destroy",
                data.display()
            )));
        }
        Ok(())
    }

    /// What the agent needs of this machine. It renames the data directory for a clone, and keeps files next to it.
    pub(super) fn check_fit(&self) -> Result<(), Error> {
        let data = &self.paths.data;
        if let Some(parent) = self.unwritable(data.parent().unwrap_or(data)) {
            let (data, parent) = (data.display(), parent.display());
            return Err(refused(format!(
                "postgres cannot write in {parent}; the directory above {data} must belong to that user"
            )));
        }
        if self.runs() && pidfile::read(&self.instance).is_some_and(|it| it.socket_directory.is_none()) {
            return Err(refused(format!(
                "the server's unix_socket_directories does not begin with an absolute path; set it to {SOCKETS}, \
                 and restart the server"
            )));
        }
        match ["pg_waldump", "pg_rewind"].iter().find(|name| !self.instance.program(name).exists()) {
            Some(name) => Err(refused(format!(
                "{name} is not in {}, and a failed primary needs it to rejoin; on RHEL install postgresql-contrib",
                self.paths.bindir.display()
            ))),
            None => Ok(()),
        }
    }

    /// The directory, or its nearest ancestor that exists, if postgres may not write there.
    pub(super) fn unwritable<'a>(&self, directory: &'a Path) -> Option<&'a Path> {
        directory.ancestors().find(|it| it.exists()).filter(|it| !self.may(AccessFlags::W_OK, it))
    }

    /// Whether postgres has that access.
    pub(super) fn may(&self, access: AccessFlags, path: &Path) -> bool {
        let check = move |path: &Path| Ok(faccessat(AT_FDCWD, path, access, AtFlags::AT_EACCESS)?);
        files::as_owner(&self.owner, path, check).is_ok()
    }

    pub(super) fn is_standby(&self) -> bool {
        ["standby.signal", "recovery.signal"].iter().any(|name| self.paths.data.join(name).exists())
    }

    /// A new `Instance`, because one remembers the processes that it has seen.
    pub(super) fn runs(&self) -> bool {
        processes::is_running(&self.paths.instance())
    }

    /// The service whose control group has the postmaster.
    pub(super) fn service(&self) -> Option<String> {
        let groups = read_text(format!("/proc/{}/cgroup", processes::postmaster(&self.paths.instance())?)).ok()?;
        groups.lines().filter_map(|line| line.rsplit('/').next()).find(|it| it.ends_with(".service")).map(str::to_owned)
    }

    /// A server that was started by hand may be in that of sshd or cron.
    pub(super) fn own_service(&self) -> Option<String> {
        let postmaster = processes::postmaster(&self.paths.instance())?.to_string();
        self.service().filter(|unit| unit::property(unit, "MainPID") == postmaster)
    }

    /// As the files have them. There are none before the instance exists.
    pub(super) fn settings(&self, names: &[&str]) -> Result<Pairs, Error> {
        if !self.paths.exists() {
            return Ok(Pairs::new());
        }
        Ok(settings::read(&self.instance, names, soon()).map_err(refused)?.into_iter().collect())
    }

    /// The agent sees to that at each of its starts, but an adopted server has not had one.
    pub(super) fn is_rewindable(&self) -> Result<bool, Error> {
        Ok(self.query("SELECT 'on' IN (current_setting('data_checksums'), current_setting('wal_log_hints'))")? == "t")
    }

    /// The directory of the socket, and the port.
    pub(super) fn socket(&self) -> (String, u16) {
        let running =
            pidfile::read(&self.instance).and_then(|it| Some((it.socket_directory?.display().to_string(), it.port?)));
        running.unwrap_or_else(|| {
            let port = settings::read_one(&self.instance, "port", soon()).and_then(|port| port.parse().ok());
            (SOCKETS.to_owned(), port.unwrap_or(5432))
        })
    }

    fn psql_arguments(&self) -> [String; 7] {
        let (host, port) = self.socket();
        ["-vON_ERROR_STOP=1", "-h", &host, "-p", &port.to_string(), "-d", SESSION].map(str::to_owned)
    }

    pub(super) fn psql(&self) -> Call {
        self.call("psql")
            .args(psql::options(Format::Values))
            .args(self.psql_arguments())
            .in_session(&session(self.paths.major))
    }

    pub(super) fn query(&self, sql: &str) -> Result<String, Error> {
        self.query_in("postgres", sql)
    }

    pub(super) fn query_in(&self, database: &str, sql: &str) -> Result<String, Error> {
        let session = session(self.paths.major).with("dbname", database);
        let psql = psql::program(&self.instance, &self.owner, Format::Values).args(self.psql_arguments());
        let rows = psql.args(["-d", session.expose(), "-c", sql]).run(soon()).map(|rows| rows.trim_end().to_owned());
        rows.map_err(|error| refused(format!("{error}; postgres must be able to log in by the Unix socket")))
    }

    pub(super) fn call(&self, program: &str) -> Call {
        Call::by(&self.owner, self.instance.program(program))
    }

    pub(super) fn pg_ctl(&self, action: &str) -> Call {
        let call = self.call("pg_ctl").args([action, "-t", "3600", "-D"]).arg(&self.paths.data);
        if action == "stop" {
            return call;
        }
        // Otherwise a restart keeps Patroni's options, which override the files.
        let instead = self.service().filter(|unit| unit.starts_with("patroni")).map(|_| String::new());
        let options = self.paths.start_opts().or(instead).into_iter().flat_map(|options| ["-o".to_owned(), options]);
        call.arg("-l").arg(self.owner.home().join("pgbaton-prepare.log")).args(options)
    }

    pub(super) fn start(&self, runner: &Runner) -> Result<(), Error> {
        // Debian's unit would give it the files that it does not read.
        let unit = self.paths.unit().filter(|_| self.paths.unused_configuration().is_none());
        let unit = unit.filter(|unit| unit::property(unit, "LoadState") == "loaded");
        runner.run(
            "start the server",
            unit.map_or_else(|| self.pg_ctl("start"), |it| Call::of("systemctl start").arg(it)),
        )?;
        self.await_connections(runner);
        Ok(())
    }

    pub(super) fn restart(&self, runner: &Runner) -> Result<(), Error> {
        let by_systemd = self.own_service().map(|unit| Call::of("systemctl restart").arg(unit));
        runner.run("restart the server", by_systemd.unwrap_or_else(|| self.pg_ctl("restart")))?;
        self.await_connections(runner);
        Ok(())
    }

    /// A unit of `Type=simple` counts as started at once. If the server never gets there, the next step says so.
    fn await_connections(&self, runner: &Runner) {
        let (launch, recovery) = (Deadline::after(Duration::from_secs(10)), Duration::from_secs(3600));
        runner.invocation.follow(recovery, || {
            let (host, port) = self.socket();
            let probe = Program::new(self.instance.program("pg_isready")).owned_by(&self.owner);
            let is_ready = || probe.args(["-h", &host, "-p", &port.to_string()]).run(soon()).is_ok();
            Ok(runner.is_dry() || is_ready() || (launch.has_passed() && (!self.runs() || self.is_standby())))
        });
    }

    pub(super) fn conf_d(&self) -> PathBuf {
        self.paths.config.with_file_name("conf.d")
    }

    /// Changes a file, unless it is as wanted. `shown` are the new lines.
    pub(super) fn edit(
        &self,
        runner: &Runner,
        path: &Path,
        shown: &str,
        new: impl FnOnce(&[u8]) -> Vec<u8>,
    ) -> Result<(), Error> {
        let before = installation::read(&self.instance, path).map_err(refused)?;
        let after = new(&before);
        // Any variable may be a secret, also one that is commented out. Only Debian's own comments stay as they are.
        let has_variables =
            after.split(|&byte| byte == b'\n').any(|line| !matches!(line.trim_ascii(), [] | [b'#', ..]));
        let is_own_environment = path.ends_with("environment") && (has_variables || after != before);
        let is_private = path.ends_with(".pgpass") || path.ends_with("server.key") || is_own_environment;
        let most = match path {
            _ if is_private => 0o600,
            // Debian's `psql` reads it, whoever runs that.
            _ if path == self.paths.config && !may_add_secrets(&before, &after) => 0o644,
            _ => 0o640,
        };
        let is_as_wanted = |mode: u32| after == before && (!is_private || mode & 0o077 == 0);
        if path.metadata().is_ok_and(|found| is_as_wanted(found.permissions().mode())) {
            return Ok(());
        }
        self.write(runner, (path, most), shown, after)
    }

    /// `most` are the permissions that the file may have.
    pub(super) fn write(
        &self,
        runner: &Runner,
        (path, most): (&Path, u32),
        shown: &str,
        bytes: Vec<u8>,
    ) -> Result<(), Error> {
        runner.apply(&format!("write {}", path.display()), shown, || {
            installation::write(&self.instance, path, most, bytes)
        })
    }

    /// The first line that matches counts.
    pub(super) fn store_password(&self, runner: &Runner, port: u16, role: &str, password: &str) -> Result<(), Error> {
        let key = passfile_key(port, role);
        let line = format!("{key}{}\n", for_passfile(password));
        let new = |before: &[u8]| [line.into_bytes(), without_lines(before, &[&key])].concat();
        self.edit(runner, &self.owner.home().join(".pgpass"), &format!("{key}{HIDDEN}"), new)
    }
}

/// For statements with a password or its verifier, which the server must not log.
pub(super) fn silent_psql(server: &Server) -> Call {
    server.psql().args(SILENCE.iter().flat_map(|statement| ["-c", statement]))
}

/// Restarts the server, and has a program work on its files meanwhile.
pub(super) fn restart_around(server: &Server, runner: &Runner, title: &str, call: Call) -> Result<(), Error> {
    let unit = server.own_service();
    let by_systemd = |verb: &str| unit.as_ref().map(|unit| Call::of("systemctl").args([verb, unit]));
    let start = by_systemd("start").unwrap_or_else(|| server.pg_ctl("start"));
    runner.run("stop the server", by_systemd("stop").unwrap_or_else(|| server.pg_ctl("stop")))?;
    let worked = runner.run(title, call);
    runner.run("start the server", start)?;
    server.await_connections(runner);
    worked
}

/// The line of a passfile up to its password.
pub(super) fn passfile_key(port: u16, role: &str) -> String {
    format!("*:{port}:*:{role}:")
}

pub(super) fn for_passfile(password: &str) -> String {
    password.replace('\\', r"\\").replace(':', r"\:")
}

/// One of its files, read as the system user. A missing file is empty.
pub(super) fn read(server: &Server, path: &Path) -> Result<Vec<u8>, Error> {
    installation::read(&server.instance, path).map_err(refused)
}
