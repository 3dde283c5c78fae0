//! `pg_upgrade`: the rehearsal beside each node's running server, and the real one on the primary's node.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::bundle;
use super::database;
use super::marker::{Upgrade, as_owner, with_layout};
use super::prepare::{self, Tried};
use super::programs::{OnInterrupt, PORT, Programs, for_pg_ctl, log_file};
use crate::instance::archive::unarchived;
use crate::instance::directories::paths::is_there;
use crate::instance::directories::{outside, own_files, tree};
use crate::instance::files::io::remove_file;
use crate::instance::files::{control, layout};
use crate::instance::process::{launch, processes};
use crate::instance::{ControlData, Instance};
use crate::policy::upgrade::output::{self, Report};
use crate::policy::upgrade::plan::{Layout, Method, Plan};
use crate::policy::upgrade::progress::Phase;
use crate::policy::upgrade::room;
use crate::sys::{Deadline, Program, open_log_file, sync_filesystem_of};
use crate::types::SystemId;

/// The script that `pg_upgrade` writes if extensions have newer versions.
pub(super) const EXTENSIONS: &str = "update_extensions.sql";

/// An administrator watches, and can interrupt.
fn unlimited() -> Deadline {
    Deadline::after(Duration::from_hours(168))
}

/// The two data directories of one run.
struct Run<'a> {
    programs: &'a Programs<'a>,
    plan: &'a Plan,
    install_user: &'a str,
    old: &'a Path,
    new: &'a Path,
}

impl Run<'_> {
    /// Returns what it has printed.
    fn pg_upgrade(&self, more: &[&str]) -> Result<String, String> {
        let Run { programs, plan, .. } = self;
        let mut of_new = programs.settings_for_logins(&plan.new, self.new);
        of_new.push("archive_mode=off".to_owned());
        let of_old = for_pg_ctl(&programs.settings_for_logins(&plan.old, self.old))?;
        let jobs = std::thread::available_parallelism().map_or(1, usize::from).to_string();
        let program = Programs::program(&programs.new, "pg_upgrade")?
            .args(["--link", "--jobs", &jobs, "--username", self.install_user])
            .args([Path::new("-b"), &plan.old.bindir, Path::new("-B"), &plan.new.bindir])
            .args([Path::new("-d"), self.old, Path::new("-D"), self.new])
            .args(["-o", &of_old, "-O", &for_pg_ctl(&of_new)?, "--new-port", PORT])
            .args(more);
        programs.admit_logins()?;
        let ended = programs.run_to_end(&program, None)?;
        if ended.has_succeeded {
            return Ok(ended.output);
        }
        Err(programs.failure(&program, &output::failure(&ended.output, &self.keep_reports())))
    }

    /// Copies the files that it names into the log, since their directories are about to be removed.
    fn keep_reports(&self) -> Vec<Report> {
        let (work, output) = (self.programs.work.clone(), self.new.join("pg_upgrade_output.d"));
        let collect = move || {
            let mut files: Vec<_> = layout::entries(&work).iter().map(|name| work.join(name)).collect();
            files.extend(tree::walk(&output, tree::Follow::Data).iter().map(|(name, _)| output.join(name)));
            files.retain(|path| path.extension().is_some_and(|it| it == "txt" || it == "log"));
            Ok(files.iter().filter_map(|path| read_report(path).ok()).collect::<Vec<_>>())
        };
        let reports = as_owner(&self.programs.old, collect).unwrap_or_default();
        if let Ok(mut log) = open_log_file(&log_file(&self.programs.old)) {
            let _ = reports.iter().try_for_each(|Report { name, text }| writeln!(log, "\n== {name}\n{text}"));
        }
        reports
    }
}

/// A log names its database at the beginning, and its error at the end.
fn read_report(path: &Path) -> io::Result<Report> {
    const OF_LOG: u64 = 4096;
    const OF_LIST: u64 = 1 << 20;
    let (mut file, mut bytes) = (File::open(path)?, Vec::new());
    let (is_log, length) = (path.extension().is_some_and(|it| it == "log"), file.metadata()?.len());
    (&file).take(if is_log { OF_LOG } else { OF_LIST }).read_to_end(&mut bytes)?;
    if is_log && length > OF_LOG {
        // The statement that has failed follows the error, and may be long.
        file.seek(SeekFrom::Start(OF_LOG.max(length.saturating_sub(16 * OF_LOG))))?;
        file.take(16 * OF_LOG).read_to_end(&mut bytes)?;
    }
    let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    Ok(Report { name, text: String::from_utf8_lossy_owned(bytes) })
}

/// Has `pg_upgrade` check the running primary, and returns its warnings.
pub fn check(instance: &Instance, tried: &Tried) -> Result<Vec<String>, String> {
    let Tried { upgrade, database, .. } = tried;
    let (programs, plan) = (&Programs::of(instance, upgrade, unlimited()), &upgrade.plan);
    let run = Run { programs, plan, install_user: &database.install_user, old: &upgrade.home, new: plan.new.data() };
    // Otherwise it removes the lists that its warnings name.
    let said = run.pg_upgrade(&["--check", "--retain", "--old-port", &database::port(instance)?.to_string()])?;
    Ok(output::warnings(&said, &run.keep_reports()))
}

/// Has `pg_upgrade` upgrade a copy of the running server's schema, which its check does not restore. Returns how long
/// that took.
pub fn rehearse(instance: &Instance, tried: &Tried) -> Result<Duration, String> {
    require_room(tried)?;
    upgrade_copy(instance, tried, &dump_schema(instance, tried)?)
}

/// Like `rehearse`, on a standby, where recovery may cancel the dump. Returns a caution if there was no rehearsal.
pub fn rehearse_on_standby(instance: &Instance, tried: &Tried) -> Result<Option<String>, String> {
    let dump = || dump_schema(instance, tried);
    let schema = if tried.database.is_delayed {
        Err("its replay is delayed".to_owned())
    } else {
        require_room(tried).and_then(|()| dump().or_else(|_| dump()))
    };
    match schema {
        Ok(schema) => upgrade_copy(instance, tried, &schema).map(|_| None),
        Err(why) => Ok(Some(format!("the schema's dictionaries and locales were not tried: {why}"))),
    }
}

fn require_room(tried: &Tried) -> Result<(), String> {
    prepare::require_room(&tried.upgrade, "the rehearsal", room::of_rehearsal(&tried.database))
}

fn dump_schema(instance: &Instance, tried: &Tried) -> Result<PathBuf, String> {
    let programs = Programs::of(instance, &tried.upgrade, unlimited());
    let schema = programs.work.join("schema.sql");
    let dump = database::as_client(instance, Programs::program(instance, "pg_dumpall")?)?;
    let dump = dump.args(["--schema-only", "--no-tablespaces", "--no-subscriptions", "--no-role-passwords"]);
    programs.run(&dump.args(["--lock-wait-timeout=60000", "--no-sync", "--file"]).arg(&schema)).map(|()| schema)
}

fn upgrade_copy(instance: &Instance, tried: &Tried, schema: &Path) -> Result<Duration, String> {
    let Tried { upgrade, database, .. } = tried;
    let (programs, plan) = (&Programs::of(instance, upgrade, unlimited()), &upgrade.plan);
    let old = make_scratch(programs, tried, &plan.old, "old")?;
    let new = make_scratch(programs, tried, &plan.new, "new")?;
    let mut settings = programs.settings_for_logins(&plan.old, old.data_directory());
    // The server writes into the same file as `psql`, whose errors are read.
    settings.extend(["archive_mode=off", "fsync=off", "log_min_messages=fatal", "lc_messages=C"].map(str::to_owned));
    settings.extend(["log_statement=none", "log_min_duration_statement=-1"].map(str::to_owned));
    programs.admit_logins()?;
    // The dump also creates the role that is there already, so errors do not end it.
    let psql = programs.client(&old, "psql", database)?.args(["-Xq", "--dbname=template1", "--set=VERBOSITY=verbose"]);
    let psql = psql.args(["--output=/dev/null", "--file"]).arg(schema);
    programs.while_running(&old, &settings, || load_schema(programs, &psql))?;
    let work = programs.work.clone();
    as_owner(instance, move || sync_filesystem_of(&work))?;

    let end = bundle::end_of(&control::read(&old, unlimited()).map_err(|error| error.to_string())?);
    let (from, to, major) = (old.data_directory().to_owned(), new.data_directory().to_owned(), plan.old.major);

    let began = Instant::now();
    let before = as_owner(instance, move || bundle::Before::of(&from, major, end))?;
    let install_user = &database.install_user;
    let run = Run { programs, plan, install_user, old: old.data_directory(), new: new.data_directory() };
    run.pg_upgrade(&["--old-port", PORT])?;
    // Clients wait for this too, and it grows with the number of databases.
    if plan.linker.is_some() && upgrade.method == Method::Upgrade {
        as_owner(instance, move || bundle::write(&before, &to))?;
    }
    Ok(began.elapsed())
}

/// An object whose file or locale the old version lacks on this node would be left out of the rehearsal.
fn load_schema(programs: &Programs, psql: &Program) -> Result<(), String> {
    let ended = programs.run_to_end(psql, None)?;
    if let Some(error) = output::missing_file(&ended.output) {
        return Err(format!("{error}; provide that for both versions, on all nodes"));
    }
    if ended.has_succeeded { Ok(()) } else { Err(programs.failure(psql, "the copy of the schema cannot be loaded")) }
}

/// An empty database of this version in the work directory.
fn make_scratch(programs: &Programs, tried: &Tried, layout: &Layout, name: &str) -> Result<Instance, String> {
    let data = programs.work.join(name);
    let scratch = with_layout(&programs.old, &Layout { pgdata: data.clone(), datadir: None, ..layout.clone() });
    programs.initdb(&scratch, &tried.database.initdb_options(layout.major))?;
    // The server reads this file from its data directory, wherever the others are.
    let (from, to) = (layout.data().join("postgresql.auto.conf"), data.join("postgresql.auto.conf"));
    as_owner(&scratch, move || if is_there(&from) { own_files::copy_durably(&from, &to) } else { Ok(()) })?;
    Ok(scratch)
}

/// How many files the stopped server has not archived.
pub fn unarchived_files(instance: &Instance) -> usize {
    unarchived::count(&instance.data_directory().join("pg_wal"))
}

/// Makes the stopped instance as it was before an earlier attempt, and returns its control data. A first Ctrl-C does
/// not end it, and is for `on_interrupt` to answer.
pub fn take_up(instance: &Instance, upgrade: &mut Upgrade, on_interrupt: &dyn Fn()) -> Result<ControlData, String> {
    let mut programs = Programs::of(instance, upgrade, unlimited());
    programs.on_interrupt = OnInterrupt::GoOn(on_interrupt);
    if upgrade.phase == Phase::Upgrading {
        prepare::undo(&programs, upgrade)?;
        prepare::renew(&programs, upgrade)?;
    }
    control::read(&programs.old, unlimited()).map_err(|error| error.to_string())
}

/// Upgrades the stopped instance. `control` is what [`take_up`] has returned.
pub fn run(
    instance: &Instance,
    upgrade: &mut Upgrade,
    control: &ControlData,
    on_interrupt: &dyn Fn(),
) -> Result<(), String> {
    let mut programs = Programs::of(instance, upgrade, unlimited());
    programs.on_interrupt = OnInterrupt::GoOn(on_interrupt);
    if processes::is_running(&programs.old) {
        return Err("a server runs outside of Pacemaker; stop it".to_owned());
    }
    upgrade.timeline = control.timeline.0;
    upgrade.change(instance, |upgrade| {
        // A tablespace may have been created since the check.
        upgrade.outside = outside::find(&upgrade.home).map_err(io::Error::other)?;
        upgrade.phase = Phase::Upgrading;
        upgrade.save()?;
        remove_file(&upgrade.home.join("standby.signal"))
    })?;
    let is_shut_down = control.shutdown_checkpoint().is_some();
    let (home, plan) = (upgrade.home.clone(), upgrade.plan.clone());
    // A power cut can bring the file back even after a clean shutdown. `pg_upgrade` would then start the server to try
    // it, and look for its socket in the default directory.
    launch::remove_stale_pid_file(&programs.old, unlimited()).map_err(|error| error.to_string())?;
    let mut before = None;
    if !is_shut_down {
        // As after a power cut. Recovery without the signal file stays on the timeline.
        programs.run_single(&programs.old, &programs.private_settings(&plan.old, &home), "")?;
    } else if plan.linker.is_some() {
        let (home, major, end) = (home.clone(), plan.old.major, bundle::end_of(control));
        before = Some(as_owner(instance, move || bundle::Before::of(&home, major, end))?);
    }
    let run =
        Run { programs: &programs, plan: &plan, install_user: &upgrade.install_user, old: &home, new: plan.new.data() };
    run.pg_upgrade(&["--old-port", PORT])?;

    // After its own flush `pg_upgrade` starts the new server once more, with fsync off. Without those writes the control
    // file says wal_level=minimal, and the instance cannot start as a standby.
    let new = plan.new.data().to_owned();
    let mut written = vec![new.clone()];
    written.extend(upgrade.new_places().0.into_iter().map(|outside| outside.place));
    as_owner(instance, move || written.iter().try_for_each(|place| sync_filesystem_of(place)))?;
    if let Some(Err(why)) = before.map(|before| as_owner(instance, move || bundle::write(&before, &new))) {
        log::warn!("the standbys will all be cloned: {why}");
    }
    upgrade.enter(instance, Phase::Upgraded)
}

/// The system identifier of the new database.
pub fn new_system(instance: &Instance, upgrade: &Upgrade) -> Result<SystemId, String> {
    let control = control::read(&with_layout(instance, &upgrade.plan.new), unlimited());
    control.map(|control| control.system).map_err(|error| error.to_string())
}

/// Removes what only the upgrade has needed. Returns the script that updates the extensions, if there is one.
pub fn clean_up(instance: &Instance, mut upgrade: Upgrade) -> Result<Option<PathBuf>, String> {
    let script = upgrade.kept.as_ref().map(|kept| kept.join(EXTENSIONS));
    let to = script.clone();
    upgrade.change(instance, move |upgrade| {
        let from = upgrade.work().join(EXTENSIONS);
        if let Some(to) = to.filter(|_| is_there(&from)) {
            own_files::copy_durably(&from, &to)?;
        }
        bundle::remove(upgrade.plan.new.data())?;
        upgrade.end()
    })?;
    Ok(script.filter(|script| fs::symlink_metadata(script).is_ok()))
}
