//! The first node: its server, new or adopted, is made ready to be copied. It goes on serving.

use std::net::IpAddr;
use std::path::PathBuf;

use super::adoption::{self, Found};
use super::duties::{self, Duties};
use super::files;
use super::machine::{self, Machine};
use super::manager::Manager;
use super::runner::{Call, Runner, soon};
use super::server::{NODE_FILE, Server, restart_around, silent_psql};
use super::tls::{self, Certificate, Identity};
use super::units;
use crate::instance::files::control;
use crate::instance::installation;
use crate::instance::prepared::{filled_tls_directory, tls_directory};
use crate::operator::error::{Error, refused};
use crate::policy::overview::commits::OwnSetting;
use crate::policy::overview::definition::Pairs;
use crate::policy::report::secrets::is_command;
use crate::policy::setup::admission::{Admission, Request, admit, own_beginnings};
use crate::policy::setup::configuration::{
    Encryption, conninfo, last_includes, reads_shared_settings_last, setting_line, unmet, without_lines,
};
use crate::sys::Program;
use crate::types::{Conninfo, quoted};

const CONNINFO: &str = "primary_conninfo";
const NAMES: &str = "synchronous_standby_names";
/// The name and the address of each physical standby.
const STANDBYS: &str = "SELECT application_name, host(client_addr) FROM pg_stat_replication JOIN pg_stat_activity \
    USING (pid, application_name, client_addr) WHERE datname IS NULL AND replay_lsn IS NOT NULL";
const INCLUDE: &str = "include_dir = 'conf.d'\n";

pub(super) struct Wish<'a> {
    /// `None` for a cluster without a virtual address.
    pub(super) address: Option<IpAddr>,
    pub(super) networks: &'a [String],
    pub(super) role: &'a str,
    pub(super) password: &'a str,
    pub(super) identity: Option<&'a Identity>,
    /// Whether a server without TLS is to stay so.
    pub(super) plain_text: bool,
}

/// Returns what the standbys will demand of it.
pub(super) fn prepare(
    runner: &Runner,
    machine: &Machine,
    server: &Server,
    wish: &Wish<'_>,
) -> Result<Encryption, Error> {
    check(machine, server, wish)?;
    let (was_running, manager) = (server.runs(), Manager::paused(server)?);
    runner.writes_in(&server.paths.data);
    if !server.paths.exists() {
        runner.run("create a database", initdb(server))?;
        machine::restore_labels(runner, &server.paths.data)?;
    }
    if !was_running {
        server.start(runner)?;
    }
    let found =
        if was_running || !runner.is_dry() { Found::asked(server, wish.role)? } else { Found::in_files(server)? };
    let (admission, encryption) = plan_access(machine, server, wish, &found)?;
    let duties = if was_running { Duties::of(server, manager.as_ref(), &machine.name)? } else { Duties::default() };
    duties.show(runner);
    let mut at_start = found.needs_restart();
    // They are in use as they are, and must have some of these values before their primary.
    if was_running && !server.query(STANDBYS)?.is_empty() {
        warn_of_pending(runner, &std::mem::take(&mut at_start));
    }
    let mut widenings = found.widenings(&admission, wish.role, wish.networks);
    let signs_own = encryption == Encryption::Required && found.value("ssl") != "on";
    if signs_own && server.paths.has_user_data() {
        widenings.push("ssl becomes on, so clients that prefer TLS use it, and hostssl rules apply".to_owned());
    }
    confirm_changes(runner, server, &widenings, if was_running { &at_start } else { &[] })?;
    let adds_checksums = manager.is_none() && !found.has_role && may_get_checksums(server)?;
    if let Some(manager) = &manager {
        manager.stop(runner)?;
    }

    machine.prepare(runner)?;
    // The rules that are loaded may admit the role in plain text, or from anywhere, until the reload.
    runner.in_one_piece(|| {
        let port = server.socket().1;
        if let Some(identity) = wish.identity {
            identity.install(runner, server, port)?;
        }
        let certificate = match encryption {
            Encryption::Verified { .. } => Some(tls::given_certificate(server, port)),
            Encryption::Required if signs_own => Some(tls::sign_own(runner, server, &machine.name, port)?),
            Encryption::Required | Encryption::Optional => None,
        };
        // Without an address the agent names each primary in turn, and this node is the first.
        let host = wish.address.map_or(machine.name.to_string(), |address| address.to_string());
        let conninfo = conninfo(&host, port, wish.role, &machine.name).map_err(refused)?;
        if was_running {
            remove_settings(runner, server, &["primary_slot_name"])?;
            admit_new_names(runner, server)?;
        }
        configure(
            runner,
            server,
            (wish.role, &admission.lines),
            certificate.as_ref(),
            &encryption.added_to(&conninfo),
        )?;
        add_settings(runner, server, &duties.settings(server)?)?;
        put_into_effect(runner, server, adds_checksums, !at_start.is_empty())?;
        create_role(runner, server, wish, found.has_role)
    })?;
    Ok(encryption)
}

/// Has the server read its new files, with as little as that takes.
fn put_into_effect(runner: &Runner, server: &Server, adds_checksums: bool, needs_restart: bool) -> Result<(), Error> {
    if adds_checksums {
        let enable = server.call("pg_checksums").args(["--enable", "-D"]).arg(&server.paths.data);
        restart_around(server, runner, "enable data checksums", enable)
    } else if needs_restart {
        restart(runner, server)
    } else {
        runner.run("reload the server", server.psql().args(["-c", "SELECT pg_reload_conf()"]))
    }
}

/// `at_start` are the settings for which its clients would lose their connections.
fn confirm_changes(runner: &Runner, server: &Server, widenings: &[String], at_start: &[&str]) -> Result<(), Error> {
    widenings.iter().for_each(|widening| runner.warn(widening));
    let question = match (widenings.is_empty(), at_start.is_empty()) {
        (true, true) => return Ok(()),
        (true, false) => format!("Restart the server, to change {}?", at_start.join(", ")),
        (false, true) => "Open the server so far?".to_owned(),
        (false, false) => format!("Open the server so far, and restart it to change {}?", at_start.join(", ")),
    };
    if server.paths.has_user_data() { runner.confirm(&question) } else { Ok(()) }
}

/// Debian's package makes a database without checksums, and they take no time while it is empty. A copy that exists
/// already would stay without them, and could not be rewound.
fn may_get_checksums(server: &Server) -> Result<bool, Error> {
    const HAS_COPIES: &str = "SELECT EXISTS (TABLE pg_replication_slots) OR EXISTS (TABLE pg_stat_replication)";
    if !server.paths.exists() || server.paths.has_user_data() || !server.instance.program("pg_checksums").exists() {
        return Ok(false);
    }
    let has_checksums = control::read(&server.instance, soon()).map_err(refused)?.checksums;
    Ok(!has_checksums && (!server.runs() || server.query(HAS_COPIES)? == "f"))
}

/// A server that `create` will adopt is spared a second restart for `wal_log_hints`.
fn restart(runner: &Runner, server: &Server) -> Result<(), Error> {
    if server.runs() && server.paths.has_user_data() && !server.is_rewindable()? {
        runner.run("let it be rewound", server.psql().args(["-c", "ALTER SYSTEM SET wal_log_hints = on"]))?;
    }
    server.restart(runner)
}

pub(super) fn warn_of_pending(runner: &Runner, settings: &[&str]) {
    if !settings.is_empty() {
        let settings = settings.join(", ");
        runner.warn(&format!("a restart is pending for {settings}; after create, run pgbaton restart"));
    }
}

/// A standby will stream under its node's name. Commits that wait for it must accept that name before it does.
fn admit_new_names(runner: &Runner, server: &Server) -> Result<(), Error> {
    let text = server.query(&format!("SHOW {NAMES}"))?;
    let Some(setting) = OwnSetting::parse(&text) else { return Ok(()) };
    let mut new = Vec::new();
    for (name, address) in server.query(STANDBYS)?.lines().filter_map(|row| row.rsplit_once('|')) {
        let hosts = Program::new("getent").args(["hosts", address]).run(soon()).unwrap_or_default();
        let hosts = hosts.split_whitespace().skip(1).flat_map(|host| [host, host.split('.').next().unwrap_or(host)]);
        for host in
            hosts.filter(|host| setting.admits(name) && !setting.admits(host) && machine::plain_name(host).is_ok())
        {
            if !new.iter().any(|it| it == host) {
                new.push(host.to_owned());
            }
        }
    }
    if new.is_empty() {
        return Ok(());
    }
    // In its own file: ALTER SYSTEM would override Patroni, should that take over again.
    let file = PathBuf::from(server.query(&format!("SELECT sourcefile FROM pg_settings WHERE name = '{NAMES}'"))?);
    let line = setting_line(NAMES, &OwnSetting::extended(&text, &new));
    server.edit(runner, &file, &line, |before| [&without_lines(before, &[NAMES]), line.as_bytes()].concat())
}

/// Removes these settings from all files but the one that `node prepare` writes. An override would not do: the agent
/// resets them.
pub(super) fn remove_settings(runner: &Runner, server: &Server, names: &[&str]) -> Result<(), Error> {
    let list = names.join("', '");
    let files = server.query(&format!("SELECT DISTINCT sourcefile FROM pg_file_settings WHERE name IN ('{list}')"))?;
    for file in files.lines().map(PathBuf::from).filter(|file| !file.ends_with(NODE_FILE)) {
        server
            .edit(runner, &file, &format!("(without {})", names.join(", ")), |before| without_lines(before, names))?;
    }
    Ok(())
}

/// What [`configure`] needs.
pub(super) fn check_files(server: &Server) -> Result<(), Error> {
    // A configuration with an error would keep the server from starting again.
    server.settings(&["port"])?;
    if !includes_conf_d(server)? && server.conf_d().read_dir().is_ok_and(|mut it| it.next().is_some()) {
        let directory = server.conf_d();
        return Err(refused(format!("postgresql.conf does not include {}; include or rename it", directory.display())));
    }
    Ok(())
}

fn check(machine: &Machine, server: &Server, wish: &Wish<'_>) -> Result<(), Error> {
    let (paths, data) = (&server.paths, server.paths.data.display());
    server.check_unmanaged()?;
    server.check_fit()?;
    units::check(server)?;
    if server.is_standby() {
        return Err(refused(format!("{data} is in recovery; use --address on the primary, and --from here")));
    }
    if !paths.exists() && (paths.config.exists() || paths.data.read_dir().is_ok_and(|mut it| it.next().is_some())) {
        return Err(refused(format!("{data} is neither a database nor new; mount it, or name another with --pgdata")));
    }
    check_files(server)?;
    if let Some(identity) = wish.identity {
        identity.check_names(&machine.name, wish.address, paths.major)?;
    }
    wish.address.map_or(Ok(()), duties::check_address_is_ours)?;
    wish.address.map_or(Ok(()), |address| machine::check_address(address, server.socket().1))
}

/// A second run without the certificate goes on verifying.
fn plan_access(
    machine: &Machine,
    server: &Server,
    wish: &Wish<'_>,
    found: &Found,
) -> Result<(Admission, Encryption), Error> {
    let (home, port) = (server.owner.home(), server.socket().1);
    let directory = match wish.identity {
        Some(_) => Some(tls_directory(home, port).display().to_string()),
        None => filled_tls_directory(home, port).filter(|it| found.value("ssl_cert_file").starts_with(it.as_str())),
    };
    let has_tls = directory.is_some() || found.value("ssl") == "on" || !wish.plain_text;
    if has_tls && server.runs() && server.query("SHOW ssl_library")?.is_empty() {
        return Err(refused("this PostgreSQL was built without TLS; install another build, or give --plain-text"));
    }
    let request = Request { role: wish.role, networks: wish.networks, host: &machine.names(), has_tls };
    let admission = admit(&found.rules, &request);
    let encryption = match (directory, admission.certificate) {
        (Some(directory), line) => Encryption::Verified { directory, is_mutual: line.is_some() },
        (None, Some(line)) => {
            return Err(refused(format!(
                "line {line} of pg_hba.conf demands a client certificate, so the nodes need one too; give --tls-cert, \
                 --tls-key and --tls-ca"
            )));
        }
        (None, None) if has_tls => Encryption::Required,
        (None, None) => Encryption::Optional,
    };
    if let Some(identity) = wish.identity.filter(|_| admission.certificate.is_some()) {
        identity.check_as_client()?;
    }
    Ok((admission, encryption))
}

fn create_role(runner: &Runner, server: &Server, wish: &Wish<'_>, exists: bool) -> Result<(), Error> {
    if !exists {
        let create = server.psql().arg(format!("-vrole={}", wish.role)).input(include_str!("role.sql"));
        runner.run("create the replication role", create)?;
    }
    // The server gets only the verifier. That too would let its reader pose as the server, or guess the password.
    let set = ["-c", "SET password_encryption = 'scram-sha-256'", "-c", &format!(r"\password {}", wish.role)];
    let set = silent_psql(server).args(set).secret_input(Some(wish.password), |it| format!("{it}\n{it}\n"));
    runner.run("set the password of the replication role", set)?;
    server.store_password(runner, server.socket().1, wish.role, wish.password)
}

fn includes_conf_d(server: &Server) -> Result<bool, Error> {
    if !server.paths.exists() {
        return Ok(server.paths.debian_name().is_some());
    }
    let mut text = installation::read(&server.instance, &server.paths.config).map_err(refused)?;
    // Patroni gives the administrator's file that name, and includes it.
    const BASE: &str = "postgresql.base.conf";
    if String::from_utf8_lossy(&text).lines().any(|line| line.starts_with("include ") && line.contains(BASE)) {
        text.extend(installation::read(&server.instance, &server.paths.config.with_file_name(BASE)).map_err(refused)?);
    }
    let text = String::from_utf8_lossy(&text);
    let mut included =
        text.lines().filter_map(|line| line.trim_start().strip_prefix("include_dir")?.split('\'').nth(1));
    Ok(included.any(|directory| server.paths.config.with_file_name(directory) == server.conf_d()))
}

/// The programs run with `LC_ALL=C`, which would give the database no encoding.
fn initdb(server: &Server) -> Call {
    let locale = machine::locale().filter(|it| it.to_lowercase().contains(".utf"));
    let locale = format!("--locale={}", locale.as_deref().unwrap_or("C.UTF-8"));
    let call = match server.paths.debian_name() {
        Some(name) => Call::of("pg_createcluster").args([&locale, &server.paths.major.to_string(), name, "--"]),
        None => server.call("initdb").args([&locale, "-D"]).arg(&server.paths.data),
    };
    call.args(["--data-checksums", "--auth-local=peer", "--auth-host=scram-sha-256"])
}

/// The settings that must change, given the present values.
fn lacking(values: &Pairs, certificate: Option<&Certificate>) -> Vec<(&'static str, String)> {
    let mut lacking: Vec<_> = unmet(values).iter().map(|need| (need.name, need.value.to_owned())).collect();
    if let Some(files) = certificate {
        let [certificate, key] = files.each_ref().map(|file| file.display().to_string());
        let wanted = [("ssl", "on".to_owned()), ("ssl_cert_file", certificate), ("ssl_key_file", key)];
        lacking.extend(wanted.into_iter().filter(|(name, value)| values.get(*name) != Some(value)));
    }
    lacking
}

/// Writes them into the file that all nodes get.
pub(super) fn add_settings(runner: &Runner, server: &Server, settings: &[(&str, String)]) -> Result<(), Error> {
    let lines: String = settings.iter().map(|(name, value)| setting_line(name, value)).collect();
    let replaced: Vec<_> = settings.iter().map(|(name, _)| format!("{name} ")).collect();
    let append = |before: &[u8]| [&without_lines(before, &replaced), lines.as_bytes()].concat();
    // A command for the archive may hold a password.
    let show = |(name, value): &(&str, String)| setting_line(name, if is_command(name) { "..." } else { value });
    let shown: String = settings.iter().map(show).collect();
    server.edit(runner, &server.conf_d().join("pgbaton.conf"), &shown, append)
}

/// Writes the role's `rules`, the settings that are lacking, and `primary_conninfo`. The server is not reloaded.
pub(super) fn configure(
    runner: &Runner,
    server: &Server,
    (role, rules): (&str, &str),
    certificate: Option<&Certificate>,
    conninfo: &Conninfo,
) -> Result<(), Error> {
    let names = [adoption::names(), vec![CONNINFO, "ssl_key_file", "hba_file"]].concat();
    let values = server.settings(&names)?;
    let hba = values.get("hba_file").map_or_else(|| server.paths.config.with_file_name("pg_hba.conf"), PathBuf::from);
    let earlier = own_beginnings(role);
    server.edit(runner, &hba, rules, |before| [rules.as_bytes(), &without_lines(before, &earlier)].concat())?;

    if !includes_conf_d(server)? {
        runner.run("create conf.d", files::make_directory(&server.owner, &server.conf_d()))?;
        server.edit(runner, &server.paths.config, INCLUDE, |before| [before, b"\n", INCLUDE.as_bytes()].concat())?;
    } else if server.paths.exists() && !reads_shared_settings_last(&super::server::read(server, &server.paths.config)?)
    {
        let lines = last_includes();
        let earlier: Vec<_> = lines.lines().collect();
        let append = |before: &[u8]| [&without_lines(before, &earlier), lines.as_bytes()].concat();
        server.edit(runner, &server.paths.config, &lines, append)?;
    }
    add_settings(runner, server, &lacking(&values, certificate))?;
    let [line, shown] = [conninfo, &conninfo.without_secrets()].map(|it| setting_line(CONNINFO, it.expose()));
    let conninfo = conninfo.expose().to_owned();
    server.edit(runner, &server.conf_d().join(NODE_FILE), &shown, |_| line.into_bytes())?;
    if runner.is_dry() {
        return Ok(());
    }

    let values = server.settings(&names)?;
    let own = (values.get(CONNINFO) != Some(&conninfo)).then_some((CONNINFO, conninfo));
    for (name, value) in lacking(&values, certificate).into_iter().chain(own) {
        let statement = |value: &str| format!("ALTER SYSTEM SET {name} = {};\n", quoted(value));
        let alter = silent_psql(server).args(["-f", "-"]);
        let alter = if name == CONNINFO {
            alter.secret_input(Some(&value), statement)
        } else {
            alter.input(&statement(&value))
        };
        runner.run(&format!("override the {name} that is read after conf.d"), alter)?;
    }
    Ok(())
}
