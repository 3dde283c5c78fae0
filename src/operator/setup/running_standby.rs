//! A further node whose standby streams from the primary already. It is neither copied nor restarted.
//!
//! It gets what a copy has: the role's rules and password, the settings, and the slot `joining_<node>`. Then it streams as
//! that role under its node's name, and its former slot goes.

use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

use super::adoption::Found;
use super::duties::{self, Duties};
use super::first;
use super::machine::Machine;
use super::manager::Manager;
use super::runner::{Runner, soon};
use super::server::{Server, silent_psql};
use super::source::{Description, Login, Source, dropping, finishing};
use super::tls::{self, Certificate, Identity};
use super::units;
use crate::instance::address;
use crate::operator::error::{Error, Exit, refused};
use crate::operator::invocation::wait_for;
use crate::policy::clients::listening;
use crate::policy::overview::commits::OwnSetting;
use crate::policy::setup::admission::own_beginnings;
use crate::policy::setup::configuration::{authenticates_server, copying_slot, joining_slot};
use crate::types::{Conninfo, quoted};

const UPSTREAM: [&str; 2] = ["primary_conninfo", "primary_slot_name"];

/// How long the standby may take to replay what it has received. It reconnects only after that.
const REPLAYING: Duration = Duration::from_secs(10);

/// How the standby streams so far.
struct Stream {
    conninfo: String,
    /// As the primary knows it.
    name: String,
    slot: String,
}

pub(super) struct Adoption<'a> {
    pub(super) machine: &'a Machine,
    pub(super) source: &'a Source<'a>,
    pub(super) primary: &'a Description,
    pub(super) server: &'a Server,
    /// The primary's, with this node's name.
    pub(super) conninfo: &'a Conninfo,
    pub(super) identity: Option<&'a Identity>,
}

impl Adoption<'_> {
    pub(super) fn carry_out(&self, runner: &Runner) -> Result<(), Error> {
        let Adoption { machine, source, server, .. } = self;
        let Login { port, role, password, .. } = source.login;
        server.check_unmanaged()?;
        server.check_fit()?;
        units::check(server)?;
        first::check_files(server)?;
        let stream = self.check_belongs()?;
        self.check_replay()?;
        let (manager, found, rules) = (Manager::paused(server)?, Found::asked(server, role)?, self.rules()?);
        if listening::lack(found.value("listen_addresses"), &[], false).is_some() {
            return Err(refused(
                "no other node could reach this standby, since it listens only on the loopback interface; set \
                 listen_addresses = '*', and restart it",
            ));
        }
        self.check_commits(&stream)?;
        if let Some(address) = self.conninfo.get("host").and_then(|host| host.parse().ok()) {
            duties::check_address_is_ours(address)?;
        }
        let duties = Duties::of(server, manager.as_ref(), &machine.name)?;
        duties.show(runner);
        first::warn_of_pending(runner, &found.needs_restart());
        if let Some(manager) = &manager {
            manager.stop(runner)?;
        }
        duties.drop_frozen_slots(runner, server)?;

        runner.writes_in(&server.paths.data);
        machine.prepare(runner)?;
        server.store_password(runner, port, role, password.unwrap_or_default())?;
        let certificate = self.certificate(runner, &found)?;
        let conninfo = self.conninfo_for_now();
        let trial =
            conninfo.with("replication", "true").with("application_name", "pgbaton").with("connect_timeout", "10");
        // It becomes an argument, and the passfile has the password by now.
        let trial = trial.without(&["password"]);
        runner.run(
            "try the replication role",
            server.call("psql").args(["-Xw", "-c", "IDENTIFY_SYSTEM", "-d", trial.expose()]),
        )?;
        runner.in_one_piece(|| self.switch(runner, &stream, &rules, certificate.as_ref(), &conninfo))?;
        units::release(server, runner)?;
        let finished = finishing(&copying_slot(&machine.name), &joining_slot(&machine.name));
        runner
            .run(&format!("tell {} that the standby is adopted", source.login.host), source.psql().input(&finished))?;
        self.clear_unused_slots(runner, manager.as_ref())
    }

    /// Installs the node's certificate, and returns it if the server is to use it instead of its present one.
    fn certificate(&self, runner: &Runner, found: &Found) -> Result<Option<Certificate>, Error> {
        let (Adoption { machine, primary, server, .. }, port) = (self, self.source.login.port);
        if let Some(identity) = self.identity {
            identity.install(runner, server, port)?;
            return Ok(Some(tls::given_certificate(server, port)));
        }
        // As the primary it would reject the other nodes.
        let lacks_tls = found.value("ssl") != "on" && authenticates_server(self.conninfo);
        // A rewind or a clone may bring the primary's configuration, which names the files.
        if !lacks_tls && !primary.is_self_signed() {
            return Ok(None);
        }
        let files = tls::sign_own(runner, server, &machine.name, port)?;
        Ok(lacks_tls.then_some(files))
    }

    /// Drops those that are known to be the former manager's, and warns of the others.
    fn clear_unused_slots(&self, runner: &Runner, manager: Option<&Manager>) -> Result<(), Error> {
        const UNUSED: &str = "SELECT slot_name FROM pg_replication_slots WHERE NOT active AND slot_type = 'physical'";
        let mut unused: Vec<_> = self.server.query(UNUSED)?.lines().map(str::to_owned).collect();
        let of_members = match manager {
            Some(manager) => manager.member_slots(self.server, &unused)?,
            None => Vec::new(),
        };
        if !of_members.is_empty() {
            let step = format!("drop the former manager's slots {}", of_members.join(", "));
            runner.run(&step, self.server.psql().input(&dropping(&of_members)))?;
        }
        unused.retain(|slot| !of_members.contains(slot));
        if !unused.is_empty() {
            let slots = unused.join(", ");
            runner.warn(&format!(
                "nobody uses these slots here, and they retain WAL: {slots}; nothing advances them any more, so \
                 drop them with pg_drop_replication_slot()"
            ));
        }
        Ok(())
    }

    fn check_belongs(&self) -> Result<Stream, Error> {
        let (Adoption { primary, server, .. }, host) = (self, self.source.login.host);
        let refuse = |why: String| {
            refused(format!("{why}; nothing was changed. To have it set aside and copied anew, stop it first"))
        };
        let (data, system) =
            (server.paths.data.display(), server.query("SELECT system_identifier FROM pg_control_system()")?);
        if system != primary.system {
            return Err(refuse(format!(
                "the standby in {data} has another database than {host}: system {system}, not {}",
                primary.system
            )));
        }
        if primary.is_standby || !primary.offers_files {
            return Err(refused(format!(
                "{host} is a standby, or was not prepared; name the primary, after pgbaton node prepare there"
            )));
        }
        if (&server.paths.data, &server.paths.config) != (&primary.data, &primary.config) {
            let (own, theirs) = (server.paths.config.display(), (primary.data.display(), primary.config.display()));
            return Err(refuse(format!(
                "all nodes need the same paths, but {data} and {own} are {} and {} on {host}",
                theirs.0, theirs.1
            )));
        }
        let Some(stream) = self.stream()? else {
            return Err(refuse(format!("the standby in {data} does not stream; its log says why")));
        };
        if !self.is_served(&stream.name, None)? {
            let upstream = server.query("SELECT sender_host FROM pg_stat_wal_receiver")?;
            return Err(refuse(format!("the standby in {data} streams from {upstream}, which is not {host} itself")));
        }
        Ok(stream)
    }

    /// A receiver that has diverged stays connected, but does not stream.
    fn stream(&self) -> Result<Option<Stream>, Error> {
        let received = self.server.query("SELECT conninfo FROM pg_stat_wal_receiver WHERE status = 'streaming'")?;
        let Some(received) = received.parse::<Conninfo>().ok().filter(|_| !received.is_empty()) else {
            return Ok(None);
        };
        let name = received.get("application_name").or(received.get("fallback_application_name")).unwrap_or_default();
        let [conninfo, slot] = UPSTREAM.map(|setting| self.server.query(&format!("SHOW {setting}")));
        Ok(Some(Stream { conninfo: conninfo?, name: name.to_owned(), slot: slot? }))
    }

    /// Whether the primary sends to a standby of this name and role on this machine. By default all have the same name.
    fn is_served(&self, name: &str, role: Option<&str>) -> Result<bool, Error> {
        let of_role = role.map(|role| format!("AND usename = {}", quoted(role))).unwrap_or_default();
        let sql = format!(
            "SELECT host(client_addr) FROM pg_stat_replication \
             WHERE application_name = {} AND flush_lsn IS NOT NULL {of_role}",
            quoted(name)
        );
        Ok(self.source.query(&sql)?.lines().any(|client| client.parse().is_ok_and(address::is_local)))
    }

    /// PostgreSQL reconnects only once it has replayed the WAL that it has, and confirms no commit until then.
    fn check_replay(&self) -> Result<(), Error> {
        let holds = |condition: &str| Ok::<_, Error>(self.server.query(&format!("SELECT {condition}"))? == "t");
        let why = if holds("pg_is_wal_replay_paused()")? {
            "its replay is paused; run SELECT pg_wal_replay_resume()"
        } else if holds("current_setting('recovery_min_apply_delay') <> '0'")? {
            "it has a recovery_min_apply_delay; set that to 0 until create has ended"
        } else if !self.replays_in_time()? {
            "it has much WAL to replay; try again when it has caught up"
        } else {
            return Ok(());
        };
        Err(refused(format!("the standby would not reconnect in time, because {why}")))
    }

    fn replays_in_time(&self) -> Result<bool, Error> {
        let received = quoted(&self.server.query("SELECT coalesce(pg_last_wal_receive_lsn(), '0/0')")?);
        // The WAL may end within a record, which is not replayed before its rest has come.
        let sql = format!(
            "SELECT pg_last_wal_replay_lsn() >= {received} OR EXISTS (SELECT FROM pg_stat_activity \
             WHERE backend_type = 'startup' AND wait_event = 'RecoveryWalStream')"
        );
        Ok(wait_for(REPLAYING, || Ok(self.server.query(&sql)? == "t")))
    }

    fn check_commits(&self, stream: &Stream) -> Result<(), Error> {
        let (text, node) = (self.source.query("SHOW synchronous_standby_names")?, self.machine.name.as_str());
        match OwnSetting::parse(text.trim()) {
            Some(setting) if setting.admits(&stream.name) && !setting.admits(node) => Err(refused(format!(
                "commits on {} wait for this standby as {}, and would not accept it as {node}; there, set synchronous_standby_names = {}",
                self.source.login.host,
                stream.name,
                quoted(&OwnSetting::extended(text.trim(), &[node.to_owned()]))
            ))),
            Some(_) | None => Ok(()),
        }
    }

    /// The primary's rules for the role. All others stay this node's own.
    fn rules(&self) -> Result<String, Error> {
        let (beginnings, mut rules) = (own_beginnings(self.source.login.role), String::new());
        for (_, content) in self.source.files()? {
            let text = String::from_utf8_lossy(&content);
            rules.extend(text.split_inclusive('\n').filter(|line| beginnings.iter().any(|it| line.starts_with(it))));
        }
        Ok(rules)
    }

    /// Before `create` nobody has the virtual address, so the primary is named. The agent names each later one.
    fn conninfo_for_now(&self) -> Conninfo {
        let Login { host, port, .. } = self.source.login;
        let mut places = (self.conninfo.get("host").unwrap_or(host), port).to_socket_addrs().into_iter().flatten();
        let answers = places.any(|place| TcpStream::connect_timeout(&place, Duration::from_secs(1)).is_ok());
        if answers { self.conninfo.clone() } else { self.conninfo.with("host", host) }
    }

    /// Commits that depend on this standby wait while it reconnects, so they never have fewer copies.
    fn switch(
        &self,
        runner: &Runner,
        before: &Stream,
        rules: &str,
        certificate: Option<&Certificate>,
        conninfo: &Conninfo,
    ) -> Result<(), Error> {
        let (Adoption { machine, source, server, .. }, Login { host, role, .. }) = (self, self.source.login);
        let slots = [copying_slot(&machine.name), joining_slot(&machine.name)];
        let (slot, former) = (&slots[0], quoted(&before.slot));
        // A new slot begins at the last checkpoint, which a standby that lags has not reached.
        let retain = match before.slot.is_empty() {
            true => format!("{}SELECT pg_create_physical_replication_slot('{slot}', true);\n", dropping(&slots)),
            false => format!("{}SELECT pg_copy_physical_replication_slot({former}, '{slot}');\n", dropping(&slots)),
        };
        runner.run(&format!("have {host} retain WAL in the slot {slot}"), source.psql().input(&retain))?;
        first::remove_settings(runner, server, &UPSTREAM)?;
        first::configure(runner, server, (role, rules), certificate, conninfo)?;
        runner.run("reload the server", server.psql().args(["-c", "SELECT pg_reload_conf()"]))?;
        let streams = runner.wait(&format!("it streams as {role}"), soon().remaining(), || {
            let is_through = self.is_served(machine.name.as_str(), Some(role))?
                && self.stream()?.is_some_and(|it| it.slot.is_empty());
            Ok((!is_through).then(|| format!("the standby does not stream from {host} as {role}")))
        });
        if let Err(error) = streams {
            let back = |conninfo: &str| {
                let (conninfo, slot) = (quoted(conninfo), quoted(&before.slot));
                format!(
                    "ALTER SYSTEM SET primary_conninfo = {conninfo};\nALTER SYSTEM SET primary_slot_name = {slot};\nSELECT pg_reload_conf();\n"
                )
            };
            runner.run(
                "let it stream as before",
                silent_psql(server).args(["-f", "-"]).secret_input(Some(&before.conninfo), back),
            )?;
            runner.run(&format!("drop the slot {slot}"), source.psql().input(&dropping(&slots)))?;
            return Err(Exit::Attention.because(error.message));
        }
        if before.slot.is_empty() {
            return Ok(());
        }
        let former = dropping(std::slice::from_ref(&before.slot));
        runner.run(&format!("drop its former slot {}", before.slot), source.psql().input(&former))
    }
}
