//! Starting the server process, and clearing what would keep it from starting.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, fchown, symlink};
use std::path::{Path, PathBuf};
use std::process::{Child, ExitStatus};
use std::time::Duration;

use super::{environment, left_behind, processes};
use crate::instance::Instance;
use crate::instance::files::io::read_small;
use crate::instance::files::signal_file::{SignalFileError, in_data_directory};
use crate::instance::files::{as_owner, data_directory, layout, pidfile, settings};
use crate::policy::settings::without_targets;
use crate::sys::{
    Background, Deadline, IdentityError, Owner, Program, ProgramError, cut_log_file, detach, oom, open_log_file,
    server_log,
};

/// `pg_rewind` needs this unless data checksums are on, which cost as much WAL. `start_opts` come later and override
/// it.
pub(in crate::instance) const REWINDABLE: [&str; 2] = ["-c", "wal_log_hints=on"];

/// The time and size limits for reading the end of the logging collector's file.
const READING: Duration = Duration::from_secs(1);
const LAST_BYTES: u64 = 64 << 10;

/// Why the server was not started.
#[derive(Debug, thiserror::Error)]
pub enum LaunchError {
    /// The instance's system user is unknown.
    #[error(transparent)]
    Owner(#[from] IdentityError),
    /// `start_opts` cannot be split into words.
    #[error("parameter start_opts has an unclosed quote; close it")]
    Options,
    /// The log file cannot be opened.
    #[error("cannot open {file}: {cause}")]
    Log {
        /// The file.
        file: String,
        /// The error from the system.
        cause: io::Error,
    },
    /// The program cannot be executed.
    #[error(transparent)]
    Program(#[from] ProgramError),
}

/// A server that was started by this action.
#[derive(Debug)]
pub struct Launched {
    child: Child,
    log: File,
    log_begin: u64,
    /// The previous server's logging collector file, and its length.
    collected: Option<(String, u64)>,
}

impl Launched {
    /// The exit status of the postmaster, if it has exited.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().ok().flatten()
    }

    /// The last megabyte of what the server wrote before its logging collector took over.
    pub(in crate::instance) fn words(&self) -> String {
        let (mut text, length) = (Vec::new(), self.log.metadata().map_or(0, |file| file.len()));
        let _ = (&self.log).seek(SeekFrom::Start(self.log_begin.max(length.saturating_sub(1 << 20))));
        let _ = (&self.log).take(1 << 20).read_to_end(&mut text);
        String::from_utf8_lossy_owned(text)
    }
}

/// The logging collector's current file and its length. Each line of `current_logfiles` has a destination and a path; a
/// starting server removes the file.
fn collector_file(data: &Path) -> io::Result<(String, u64)> {
    let files = read_small(&data.join("current_logfiles"))?;
    let of = |format: &str| files.lines().find_map(|line| line.strip_prefix(format)?.strip_prefix(' '));
    let name = ["stderr", "csvlog", "jsonlog"].into_iter().find_map(of).ok_or(io::ErrorKind::NotFound)?;
    Ok((name.to_owned(), fs::metadata(data.join(name))?.len()))
}

/// The end of what the logging collector has written since `before`. It may be appending to the previous server's file.
fn collected(data: &Path, before: Option<(String, u64)>) -> io::Result<String> {
    let (name, length) = collector_file(data)?;
    let begin = before.filter(|(old, _)| *old == name).map_or(0, |(_, begin)| begin);
    let mut file = File::open(data.join(name))?;
    file.seek(SeekFrom::Start(begin.max(length.saturating_sub(LAST_BYTES))))?;
    let mut text = Vec::new();
    file.take(LAST_BYTES).read_to_end(&mut text)?;
    Ok(String::from_utf8_lossy_owned(text))
}

/// Before version 15, recovery fails without the statistics directory (`pgstat_reset_all`). In Debian's layout that is
/// below `/run` and gone after a reboot.
pub(in crate::instance) fn make_statistics_directory(instance: &Instance) {
    if data_directory::major_version(instance).is_none_or(|major| major >= 15) {
        return;
    }
    let name = settings::read_one(instance, "stats_temp_directory", Deadline::after(READING));
    let path = instance.data_directory().join(name.as_deref().unwrap_or("pg_stat_tmp"));
    let shown = path.display().to_string();
    let make = move || DirBuilder::new().recursive(true).mode(0o700).create(&path);
    let made = as_owner::run(instance, make, Deadline::after(READING));
    made.unwrap_or_else(|error| log::warn!("cannot create the statistics directory {shown}: {error}"));
}

/// Starts the postmaster in its own session, so that it outlives the agent's process group, and returns at once.
/// `options` override the configured ones. Its output goes to [`Instance::log_file`], in a directory of root's.
pub fn spawn(instance: &Instance, options: &[String]) -> Result<Launched, LaunchError> {
    let owner = instance.owner()?;
    make_statistics_directory(instance);
    let configured = settings::split_words(&instance.parameters.start_opts).ok_or(LaunchError::Options)?;
    let io = |cause| log_error(instance, cause);
    let log = open_log_file(&instance.log_file).map_err(io)?;
    let _ = let_read(&log, &owner);
    let log_begin = log.metadata().map_err(io)?.len();
    let data = instance.data_directory().to_owned();
    let collected = as_owner::run(instance, move || collector_file(&data), Deadline::after(READING)).ok();
    let program = oom::expose_children(Program::new(instance.program("postgres")).owned_by(&owner));
    let program =
        program.arg("-D").arg(&instance.parameters.pgdata).args(REWINDABLE).args(configured).args(without_targets());
    let program = left_behind::marked(instance, environment::as_server(instance, program.args(options)));
    let mut command = program.command();
    command.stdout(for_appending(&log).map_err(io)?).stderr(for_appending(&log).map_err(io)?);
    // A server is recognized by its working directory. It changes there itself only some milliseconds later; a `stop`
    // right after a killed `start` would miss it until then.
    detach(&mut command, Some(instance.data_directory()));
    let child = command.spawn().map_err(|cause| program.not_started(cause))?;
    oom::protect(child.id());
    tell_debian_of_log(instance);
    Ok(Launched { child, log, log_begin, collected })
}

/// The user has it open through the server anyway. A group other than root's is the administrator's choice.
fn let_read(log: &File, owner: &Owner) -> io::Result<()> {
    let found = log.metadata()?;
    if found.nlink() > 1 {
        return Ok(());
    }
    fchown(log, Some(owner.uid()), (found.gid() == 0).then(|| owner.gid()))
}

/// `pg_lsclusters` takes the log's name from a link, and would otherwise name a file that nobody writes any more.
fn tell_debian_of_log(instance: &Instance) {
    const DEBIAN: &str = "/etc/postgresql";
    let (link, log) = (instance.parameters.config_file().with_file_name("log"), instance.log_file.clone());
    let Ok(name) = link.strip_prefix(DEBIAN).map(|below| PathBuf::from_iter(below.iter().skip(1))) else { return };
    let work = move || {
        // `pg_dropcluster` of the version before an upgrade would remove the file that its link leads to.
        for other in layout::entries(Path::new(DEBIAN)).iter().map(|major| Path::new(DEBIAN).join(major).join(&name)) {
            if other != link && fs::read_link(&other).is_ok_and(|target| target == log) {
                fs::remove_file(other)?;
            }
        }
        // `pg_ctlcluster` would start no server with a log that it cannot write.
        File::options().append(true).open(&log)?;
        symlink(log, link)
    };
    let _ = as_owner::run(instance, work, Deadline::after(READING));
}

/// Starts this executable as the instance's system user, with the resource's parameters. It outlives the action.
/// Unless one of the further `variables` is the parameter `pguser`, it logs in by that user's name.
pub(in crate::instance) fn spawn_itself(
    instance: &Instance,
    resource: &str,
    arguments: &[&str],
    variables: &[(&str, &str)],
) -> Result<(), LaunchError> {
    let owner = instance.owner()?;
    let log = open_log(instance).map_err(|cause| log_error(instance, cause))?;
    let itself = Program::itself().map_err(|cause| log_error(instance, cause))?;
    let program = itself.owned_by(&owner).args(arguments).variable("OCF_RESOURCE_INSTANCE", resource);
    let parameters = instance.parameters.variables();
    let program = parameters.into_iter().fold(program, |program, (name, value)| program.variable(name, value));
    let mut command = program.command();
    command.envs(variables.iter().copied());
    command.stdout(log.try_clone().map_err(|cause| log_error(instance, cause))?).stderr(log);
    detach(&mut command, None);
    let mut child = command.spawn().map_err(|cause| program.not_started(cause))?;
    // Reaped if it ends before this action does; init reaps it otherwise.
    Background::begin(move || child.wait());
    Ok(())
}

/// Why a server has exited, from whichever log has it.
pub fn last_words(instance: &Instance, server: &Launched) -> String {
    let own = server.words();
    let (data, before) = (instance.data_directory().to_owned(), server.collected.clone());
    let collected =
        || as_owner::run(instance, move || collected(&data, before), Deadline::after(READING)).unwrap_or_default();
    server_log::failure_of_server(&own).unwrap_or_else(|| {
        let all = format!("{own}\n{}", collected());
        let cause = server_log::failure_of_server(&all).or_else(|| server_log::last_sign(&all));
        cause.unwrap_or("it logged no cause".to_owned())
    })
}

/// Why the running standby's WAL receiver has ended last, from whichever log the server writes.
pub fn receivers_last_words(instance: &Instance, deadline: Deadline) -> Option<String> {
    server_log::receivers_failure(&end_of_log(instance, deadline)?)
}

/// Why a server that is down has exited, if it has said so.
pub fn cause_of_exit(instance: &Instance, deadline: Deadline) -> Option<String> {
    server_log::cause_of_exit(&end_of_log(instance, deadline)?)
}

fn end_of_log(instance: &Instance, deadline: Deadline) -> Option<String> {
    let data = instance.data_directory().to_owned();
    let own = || {
        let mut log = open_log_file(&instance.log_file)?;
        log.seek(SeekFrom::Start(log.metadata()?.len().saturating_sub(LAST_BYTES)))?;
        let mut text = Vec::new();
        log.take(LAST_BYTES).read_to_end(&mut text)?;
        io::Result::Ok(String::from_utf8_lossy_owned(text))
    };
    let log = as_owner::run(instance, move || collected(&data, None), deadline.at_most(READING));
    log.ok().or_else(|| own().ok())
}

pub(in crate::instance) fn log_error(instance: &Instance, cause: io::Error) -> LaunchError {
    LaunchError::Log { file: instance.log_file.display().to_string(), cause }
}

/// Truncates the server's output file when it is large. The instance's system user has it open and may write any
/// amount.
pub fn cut_log(instance: &Instance) {
    let _ = cut_log_file(&instance.log_file);
}

/// The log, as the output of another program.
pub(in crate::instance) fn open_log(instance: &Instance) -> io::Result<File> {
    for_appending(&open_log_file(&instance.log_file)?)
}

/// The same file, open for appending only. SELinux lets a daemon append to a log that it has inherited, but replaces a
/// descriptor that also allows reading with `/dev/null`.
fn for_appending(log: &File) -> io::Result<File> {
    File::options().append(true).open(format!("/proc/self/fd/{}", log.as_raw_fd()))
}

/// Removes the `postmaster.pid` of a server that is gone; the caller has found no server process. PostgreSQL overwrites
/// a file whose process is gone, but refuses to start when the same user has a process with that id (`CreateLockFile`).
/// That may be another program after a reboot, a thread of the agent, or a postmaster that was killed and not yet
/// reaped. It also refuses a file without a process id, which a loss of power can leave.
pub fn remove_stale_pid_file(instance: &Instance, deadline: Deadline) -> Result<(), SignalFileError> {
    if pidfile::read(instance).is_none() || processes::is_running(instance) {
        return Ok(());
    }
    log::info!("removing postmaster.pid: no server runs in {}", instance.data_directory().display());
    let socket_lock = stale_socket_lock(instance);
    let remove = |directory: &Path| {
        socket_lock.map_or(Ok(()), fs::remove_file)?;
        fs::remove_file(directory.join("postmaster.pid"))
    };
    in_data_directory(instance, "postmaster.pid", remove, deadline)
}

/// The dead server's socket lock file, recognized by this data directory in line 2.
fn stale_socket_lock(instance: &Instance) -> Option<PathBuf> {
    let file = pidfile::read(instance)?;
    let lock = file.socket_directory?.join(format!(".s.PGSQL.{}.lock", file.port?));
    let text = read_small(&lock).ok()?;
    let ours = text.lines().nth(1).is_some_and(|line| Path::new(line) == instance.data_directory());
    ours.then_some(lock)
}
