//! Every further node: a base backup of the primary, with its configuration.
//!
//! The copy gets the data directory's name last, so a directory of that name is complete. What was there is set aside
//! before the slot is made, so a slot on the source and a standby here mean that the slot has that standby's WAL. The
//! slot gets the name that `create` and `node add` look for only then.

use std::net::{IpAddr, TcpListener};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::fetching::{Backup, Fetching};
use super::files;
use super::machine::{self, Machine};
use super::manager::Manager;
use super::mount_point::{self, UNFINISHED, contents, is_fixed};
use super::runner::{Call, Runner, soon};
use super::running_standby::Adoption;
use super::server::{NODE_FILE, Server};
use super::site;
use super::source::{Description, Login, Source, dropping, finishing};
use super::tls::{self, Identity};
use super::units;
use crate::instance::archive::status::COPY_LABEL;
use crate::instance::files::control;
use crate::instance::files::layout::{entries, is_name};
use crate::instance::installation::{self, Paths};
use crate::instance::prepared::{self_signed_files, tls_directory};
use crate::operator::error::{Error, refused};
use crate::policy::setup::configuration::{SLOT_BOUND, copying_slot, joining_slot, setting_line, without_lines};
use crate::sys::now;
use crate::types::{Conninfo, size};

/// The agent's files next to a data directory, which must not be taken for those of the new one.
const BESIDE: [&str; 5] = [".timeline", ".rejoin", ".catchup", ".restore", ".restored"];
const ASIDE: &str = ".before-pgbaton";

#[derive(Clone, Copy)]
pub(super) struct Wish<'a> {
    pub(super) waldir: Option<&'a Path>,
    pub(super) identity: Option<&'a Identity>,
    /// On the first node of a second site: that site's address.
    pub(super) site_address: Option<IpAddr>,
    pub(super) fetching: &'a Fetching,
}

struct Plan<'a> {
    runner: &'a Runner,
    source: &'a Source<'a>,
    primary: Description,
    server: Server,
    /// While the copy is made, and afterwards.
    slots: [String; 2],
    conninfo: Conninfo,
    wish: Wish<'a>,
}

pub(super) fn prepare(
    runner: &Runner,
    machine: &Machine,
    source: &Source<'_>,
    installed: &[Paths],
    wish: Wish<'_>,
) -> Result<(), Error> {
    let (primary, Login { host, port, role, password }) = (source.describe()?, source.login);
    let conninfo = own_conninfo(machine, &primary, host, wish)?;
    let paths = installation::with_programs(installed, Some(primary.major), &primary.data, &primary.config);
    let (server, slots) =
        (Server::at(paths.map_err(refused)?)?, [copying_slot, joining_slot].map(|of| of(&machine.name)));
    let copy = Plan { runner, source, primary, server, slots, conninfo, wish };
    // The package's instance may have the same configuration file, and its data elsewhere.
    let known = installation::instances(installed)
        .into_iter()
        .find(|it| it.config == copy.primary.config || it.data == copy.primary.data);
    let old = Server::at(known.unwrap_or_else(|| copy.server.paths.clone()))?;
    if wish.site_address.is_none() && old.is_standby() && old.runs() {
        // A configuration outside the data directory stays its own, with the files that it names.
        let keeps_configuration = !copy.primary.config.starts_with(&copy.primary.data);
        copy.check_tls(machine, keeps_configuration)?;
        let Plan { primary, conninfo, .. } = &copy;
        return Adoption { machine, source, primary, server: &old, conninfo, identity: wish.identity }
            .carry_out(runner);
    }
    let is_done = copy.is_done();
    copy.check(&old, is_done)?;
    copy.check_tls(machine, false)?;
    let files = if copy.primary.offers_files { source.files()? } else { Vec::new() };
    if !is_done {
        copy.check_room()?;
        wish.fetching.check(source, &copy.primary, &copy.server)?;
        if !copy.primary.bounds_slots {
            runner.warn(&format!("{host} has no {SLOT_BOUND}, so it retains all WAL until this node has joined"));
        }
        if let Some(used) = [&old, &copy.server].iter().find(|it| it.paths.has_user_data()) {
            runner
                .confirm(&format!("{} has data. Stop it, set it aside, and copy {host}?", used.paths.data.display()))?;
        }
    }

    copy.outside().chain([copy.primary.data.as_path()]).for_each(|place| runner.writes_in(place));
    machine.prepare(runner)?;
    units::retire(&old, runner)?;
    if old.paths != copy.server.paths {
        units::retire(&copy.server, runner)?;
    }
    copy.server.store_password(runner, port, role, password.unwrap_or_default())?;
    wish.identity.map_or(Ok(()), |identity| identity.install(runner, &copy.server, port))?;
    if copy.primary.is_self_signed() {
        tls::sign_own(runner, &copy.server, &machine.name, port)?;
    }
    copy.install(files)?;
    if !is_done {
        copy.take()?;
    }
    runner.in_one_piece(|| copy.finish(is_done))
}

/// The source's `primary_conninfo`, for this node.
fn own_conninfo(machine: &Machine, primary: &Description, host: &str, wish: Wish<'_>) -> Result<Conninfo, Error> {
    let conninfo = primary.conninfo.parse::<Conninfo>().ok().filter(|it| !it.expose().trim().is_empty());
    let conninfo =
        conninfo.ok_or_else(|| refused(format!("{host} has no primary_conninfo; prepare it with --address")))?;
    if primary.is_this_machine || conninfo.get("application_name") == Some(machine.name.as_str()) {
        return Err(refused(format!("{host} is this machine, or has its name; use --from on the other nodes")));
    }
    let is_standby_leader = primary.is_standby_leader();
    let conninfo = conninfo.with("application_name", machine.name.as_str());
    Ok(match (wish.site_address, primary.site_address.filter(|_| primary.is_standby)) {
        (Some(_), _) => conninfo.with("host", host),
        (None, Some(address)) => conninfo.with("host", &address.to_string()),
        (None, None) if is_standby_leader => conninfo.with("host", host).without(&["hostaddr"]),
        (None, None) => conninfo,
    })
}

fn suffixed(path: &Path, suffix: &str) -> PathBuf {
    format!("{}{suffix}", path.display()).into()
}

impl Plan<'_> {
    fn check(&self, old: &Server, is_done: bool) -> Result<(), Error> {
        let (Login { host, port, .. }, Description { data, config, .. }) = (self.source.login, &self.primary);
        old.check_unmanaged()?;
        Manager::check_absent(old)?;
        self.server.check_unmanaged()?;
        self.server.check_fit()?;
        self.wish.site_address.map_or(Ok(()), |address| machine::check_address(address, port))?;
        let has_configuration = || {
            self.primary.offers_files
                || config.starts_with(data)
                || self.primary.conninfo_file.iter().chain([config]).all(|it| it.starts_with(data) || it.exists())
        };
        let leads_this_site = (self.primary.site_address.is_some() || self.primary.is_standby_leader())
            && self.wish.site_address.is_none();
        let was_started_here = is_done && self.wish.site_address.is_some();
        Err(refused(if self.primary.is_standby && !leads_this_site {
            format!("{host} is a standby; name the primary, or its virtual IP")
        } else if self.primary.is_synchronous && old.is_standby() && old.runs() && !was_started_here {
            format!("commits on {host} may wait for the standby here; make sure that they do not, and stop it first")
        } else if !has_configuration() {
            format!("{host} was set up by hand, and cannot send {}; copy that directory here first", config.display())
        } else if !old.runs() && TcpListener::bind(("0.0.0.0", port)).is_err() {
            format!("port {port} is in use here; stop and disable the server that has it")
        } else {
            return Ok(());
        }))
    }

    /// A file that the server cannot use would show only when the primary has stopped.
    fn check_tls(&self, machine: &Machine, keeps_configuration: bool) -> Result<(), Error> {
        let (Login { host, port, .. }, Description { data, tls_files, major, .. }) = (self.source.login, &self.primary);
        let directory = tls_directory(self.server.owner.home(), port);
        if let Some(identity) = self.wish.identity {
            if self.primary.is_self_signed() || !tls_files.iter().any(|file| file.starts_with(&directory)) {
                return Err(refused(format!("{host} was prepared without --tls-cert; see pgbaton-tls(7)")));
            }
            let address = self.wish.site_address.or_else(|| self.conninfo.get("host")?.parse().ok());
            identity.check_names(&machine.name, address, *major)?;
        }
        let of_conninfo = ["sslrootcert", "sslcert", "sslkey"].iter().filter_map(|key| self.conninfo.get(key));
        let of_server = if keeps_configuration { &[] } else { &tls_files[..] };
        let files = of_server.iter().map(PathBuf::as_path).chain(of_conninfo.map(Path::new));
        let is_made_here = |file: &Path| self_signed_files(self.server.owner.home(), port).iter().any(|it| it == file);
        for file in files.filter(|it| it.is_absolute() && !it.starts_with(data) && !is_made_here(it)) {
            let problem = match file.metadata() {
                _ if file.starts_with(&directory) && self.wish.identity.is_some() => continue,
                Err(_) if file.starts_with(&directory) => "is missing here; give --tls-cert, --tls-key and --tls-ca",
                Err(_) => "is missing here; install this node's own",
                Ok(_) if !self.server.may(nix::unistd::AccessFlags::R_OK, file) => {
                    "postgres cannot read here; correct its permissions"
                }
                Ok(found)
                    if file == self.primary.key && found.mode() & if found.uid() == 0 { 0o037 } else { 0o077 } != 0 =>
                {
                    "others can read here, so that the server would refuse it; correct its permissions"
                }
                Ok(_) => continue,
            };
            return Err(refused(format!("{host} uses {}, which {problem}", file.display())));
        }
        Ok(())
    }

    fn is_done(&self) -> bool {
        let is_same = || {
            control::read(&self.server.instance, soon()).is_ok_and(|it| it.system.to_string() == self.primary.system)
        };
        self.slots.iter().any(|slot| self.primary.slots.contains(slot)) && self.server.is_standby() && is_same()
    }

    fn unfinished(&self) -> PathBuf {
        let data = &self.primary.data;
        if is_fixed(data) { data.join(UNFINISHED) } else { suffixed(data, UNFINISHED) }
    }

    /// The directories that the copy fills besides the data directory.
    fn outside(&self) -> impl Iterator<Item = &Path> {
        self.primary.tablespaces.iter().map(PathBuf::as_path).chain(self.wish.waldir)
    }

    /// What an interrupted copy has left in them. They were empty when it began.
    fn leftovers(&self) -> Vec<PathBuf> {
        let unfinished = self.unfinished();
        if !unfinished.exists() || self.server.paths.exists() {
            return Vec::new();
        }
        let below = |directory: &Path| entries(directory).iter().map(|name| directory.join(name)).collect::<Vec<_>>();
        let own = format!("PG_{}_", self.primary.major);
        let is_own = |path: &PathBuf| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(&own));
        let mut leftovers: Vec<_> = self.primary.tablespaces.iter().flat_map(|it| below(it)).filter(is_own).collect();
        let is_staged = |path: &PathBuf| path.file_name().is_some_and(|name| is_name(&name.to_string_lossy()));
        leftovers.extend(self.outside().flat_map(below).filter(is_staged));
        let wal = unfinished.join("pg_wal").read_link().ok();
        leftovers.extend(self.wish.waldir.filter(|it| wal.as_deref() == Some(it)).map(below).unwrap_or_default());
        leftovers
    }

    fn check_room(&self) -> Result<(), Error> {
        let Description { data, bytes, .. } = &self.primary;
        if is_fixed(data) && !data.metadata().is_ok_and(|found| found.uid() == self.server.owner.uid()) {
            let data = data.display();
            return Err(refused(format!("{data} is a mount point or a link, and is not postgres's own; chown it")));
        }
        for directory in self.outside() {
            if let Some(parent) = self.server.unwritable(directory) {
                let (directory, parent) = (directory.display(), parent.display());
                return Err(refused(format!(
                    "the copy needs {directory}, and postgres cannot write in {parent}; create it for that user"
                )));
            }
        }
        let leftovers = self.leftovers();
        let is_used = |directory: &&Path| entries(directory).iter().any(|it| !leftovers.contains(&directory.join(it)));
        if let Some(used) = self.outside().find(is_used) {
            return Err(refused(format!(
                "{} is not empty, and the copy needs it; move its contents away",
                used.display()
            )));
        }
        let released = if is_fixed(data) { mount_point::check_room_above(data)? } else { 0 };
        let volume = data.ancestors().find_map(|it| nix::sys::statvfs::statvfs(it).ok());
        // An unfinished copy gives its space back.
        let free = volume.map(|it| it.blocks_available() * it.fragment_size() + released);
        match free.filter(|_| !self.unfinished().exists()) {
            Some(free) if free < *bytes => {
                Err(refused(format!("the copy needs {}, and {} has {} free", size(*bytes), data.display(), size(free))))
            }
            _ => Ok(()),
        }
    }

    fn as_owner(&self, program: &str) -> Call {
        Call::by(&self.server.owner, program)
    }

    /// Installs the configuration files that a base backup lacks.
    fn install(&self, files: Vec<(PathBuf, Vec<u8>)>) -> Result<(), Error> {
        let (Description { data, config, offers_files, .. }, host) = (&self.primary, self.source.login.host);
        if !offers_files && !config.starts_with(data) {
            self.runner.warn(&format!(
                "{host} cannot send its configuration; make this node's the same, pg_hba.conf included"
            ));
        }
        for (path, content) in
            files.into_iter().filter(|(path, _)| !path.starts_with(data) && !path.ends_with(NODE_FILE))
        {
            let (own, aside) =
                (installation::read(&self.server.instance, &path).map_err(refused)?, suffixed(&path, ASIDE));
            if !own.is_empty() && own != content && !aside.exists() {
                self.server.write(self.runner, (&aside, 0o600), "(this node's own)", own)?;
            }
            self.server.edit(self.runner, &path, &format!("(as on {host})"), |_| content)?;
        }
        Ok(())
    }

    fn take(&self) -> Result<(), Error> {
        let (Plan { runner, source, slots, .. }, data, unfinished) = (self, &self.primary.data, self.unfinished());
        let ([slot, _], host) = (slots, source.login.host);
        // The `pg_basebackup` of a command that was killed may still run.
        let name = format!("pgbaton {slot}").chars().take(63).collect::<String>();
        let release = format!(
            "SELECT pg_terminate_backend(pid), pg_sleep(1) FROM pg_stat_replication\n    WHERE application_name = '{name}';\n{}",
            dropping(slots)
        );
        runner.run(&format!("have {host} forget any earlier copy"), source.psql().input(&release))?;
        if unfinished.exists() {
            // Whatever lies beside it in a data directory has been moved out of it, unless that is a whole instance.
            let is_half_moved = unfinished.starts_with(data) && !self.server.paths.exists();
            let moved = if is_half_moved { contents(data) } else { Vec::new() };
            // The standard library's removal would descend into a mounted volume, and no interrupt would end it.
            let remove = self.as_owner("rm").args(["-rf", "--one-file-system"]).args(self.leftovers());
            let remove = remove.args(moved).arg(&unfinished);
            runner.run("remove an unfinished copy", remove)?;
        }
        let aside = suffixed(data, &format!("{ASIDE}-{}", now().as_secs()));
        if is_fixed(data) {
            mount_point::empty(runner, &self.server, &aside)?;
        }
        let whole = if is_fixed(data) { None } else { Some(&"") };
        for suffix in whole.into_iter().chain(&BESIDE).filter(|suffix| suffixed(data, suffix).exists()) {
            let (from, to) = (suffixed(data, suffix), suffixed(&aside, suffix));
            runner.run(
                &format!("keep what is there as {}", to.display()),
                files::rename_by(&self.server.owner, &from, &to),
            )?;
        }
        let retain = format!("SELECT pg_create_physical_replication_slot('{slot}', true);\n");
        runner.run(&format!("have {host} retain WAL in the slot {slot}"), source.psql().input(&retain))?;
        let session = source.encryption.added_to(&format!("application_name='{name}'").parse().map_err(refused)?);
        let backup = self.server.call("pg_basebackup").args(source.options()).args(["-d", session.expose()]);
        let backup =
            backup.args(["--checkpoint=fast", "--progress", "--no-manifest", "--slot", slot, "-D"]).arg(&unfinished);
        let backup = backup.args(["--label", COPY_LABEL]);
        let backup = backup.args(self.wish.waldir.map(|it| format!("--waldir={}", it.display())));
        let backup = backup.args(self.wish.fetching.transfer().options());
        let instead = Backup { runner, source, primary: &self.primary, server: &self.server, waldir: self.wish.waldir };
        let copied = match self.wish.fetching.command() {
            Some(command) => instead.restore(command, &unfinished),
            None => runner.run(&format!("copy {host}"), backup.with_progress()),
        };
        if copied.is_err() {
            let dropped =
                runner.in_one_piece(|| runner.run(&format!("drop the slot {slot}"), source.psql().input(&release)));
            dropped.unwrap_or_else(|error| runner.warn(&error.message));
        }
        copied
    }

    fn finish(&self, is_in_place: bool) -> Result<(), Error> {
        let (Plan { runner, source, server, slots: [copying, joining], .. }, data) = (self, &self.primary.data);
        if is_in_place {
            self.make_standby(data)?;
        } else {
            self.make_standby(&self.unfinished())?;
            if !is_fixed(data) {
                runner.run("put the copy in place", files::rename_by(&self.server.owner, &self.unfinished(), data))?;
            }
        }
        if is_fixed(data) && (!is_in_place || self.unfinished().exists()) {
            mount_point::fill(runner, server, &self.unfinished())?;
        }
        self.outside().chain([data.as_path()]).try_for_each(|directory| machine::restore_labels(runner, directory))?;
        let rename = finishing(copying, joining);
        runner.run(&format!("tell {} that the copy is finished", source.login.host), source.psql().input(&rename))?;
        // It feeds the other copies of its site.
        if self.wish.site_address.is_some() { site::start_leading(runner, server) } else { Ok(()) }
    }

    /// Replaces what names the source's node.
    fn make_standby(&self, directory: &Path) -> Result<(), Error> {
        let Plan { runner, server, primary, conninfo, .. } = self;
        let [line, shown] =
            [conninfo, &conninfo.without_secrets()].map(|it| setting_line("primary_conninfo", it.expose()));
        let file = server.conf_d().join(NODE_FILE);
        let file = file.strip_prefix(&primary.data).map_or(file.clone(), |inside| directory.join(inside));
        let leading = self.wish.site_address.map(|it| site::leading_lines(it, &self.slots[1])).unwrap_or_default();
        server.edit(runner, &file, &format!("{shown}{leading}"), |_| format!("{line}{leading}").into_bytes())?;
        let file_counts = primary.conninfo_file.as_ref().is_some_and(|it| it.ends_with(NODE_FILE));
        let (line, shown) = if file_counts { ("", "") } else { (line.as_str(), shown.as_str()) };
        let new = |before: &[u8]| {
            [&without_lines(before, &["primary_conninfo", "primary_slot_name"]), line.as_bytes()].concat()
        };
        server.edit(
            runner,
            &directory.join("postgresql.auto.conf"),
            &format!("(without primary_slot_name)\n{shown}"),
            new,
        )?;
        server.edit(runner, &directory.join("standby.signal"), "", |_| Vec::new())
    }
}
