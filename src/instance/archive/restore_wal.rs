//! pgbaton as a standby's `restore_command`, by the rule of [`crate::policy::archive::delivery`].
//!
//! The server runs it in the data directory, as its own user, and logs what it prints. The configured command puts its
//! file into `pg_wal`, with [`PREFIX`] before the name, and its shell adds a file with the exit status. That shell holds a
//! lock on the directory as long as it runs.

use std::fs::{self, File, TryLockError};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::process::Child;
use std::time::{Duration, Instant};

use super::commands::UNTIL_ALARM;
use crate::instance::Instance;
use crate::instance::files::io::{read_up_to, remove_file};
use crate::instance::files::{as_owner, config_files};
use crate::instance::process::progress;
use crate::instance::wal::content;
use crate::instance::wal::history_files::{is_placeholder, number_of};
use crate::instance::wal::segments::file_names;
use crate::policy::archive::command::restore_command_since;
use crate::policy::archive::delivery::{
    Configured, Defect, FRESH, LONGEST, checked_command, defect_of_history, defect_of_segment, is_late,
};
use crate::sys::{Deadline, Pace, Program};
use crate::types::{SystemId, Timeline, start_option};

const SETTING: &str = "restore_command";
const PG_WAL: &str = "pg_wal";

/// Like the name of the server's own temporary file, so that a rewind of any release takes it for one.
const PREFIX: &str = "RECOVERYXLOG.";
const LONGEST_HISTORY: u64 = 16 << 20;

/// The option that has a standby ask its archive through pgbaton. A server without a `restore_command` gets it too,
/// because a reload can set one.
pub fn option(instance: &Instance) -> Vec<String> {
    let (given, file) = (start_option(&instance.parameters.start_opts, SETTING), instance.parameters.config_file());
    let configured = match given.as_deref() {
        Some("") => return Vec::new(),
        Some(command) => Configured::Given(command),
        None => Configured::InFiles(&file),
    };
    let Ok(program) = std::env::current_exe() else { return Vec::new() };
    // An upgrade of the package may have replaced the file during this action (proc_pid_exe(5)).
    let program = program.to_string_lossy();
    vec!["-c".to_owned(), format!("{SETTING}={}", checked_command(program.trim_suffix(" (deleted)"), configured))]
}

/// The command that [`run`] would run now; empty if there is none.
pub fn configured(instance: &Instance, deadline: Deadline) -> Option<String> {
    let (file, data) = (instance.parameters.config_file(), instance.data_directory().to_owned());
    let read = move || Ok(config_files::last_value(&file, &data, SETTING).unwrap_or_default());
    start_option(&instance.parameters.start_opts, SETTING).or_else(|| as_owner::run(instance, read, deadline).ok())
}

/// Takes the arguments of [`checked_command`], and returns whether the server has got its file.
pub fn run(arguments: &[String]) -> bool {
    let [kind, place, name, path, oldest_needed] = arguments else { return false };
    let own = Path::new(PG_WAL).join(name);
    // A timeline's history never changes, and the server reads its own file if it gets none.
    if number_of(name).is_some() && own.exists() && !is_placeholder(&own) {
        return false;
    }
    let command = match kind.as_str() {
        "--command" => place.clone(),
        _ => config_files::last_value(Path::new(place), Path::new("."), SETTING).unwrap_or_default(),
    };
    if command.is_empty() {
        return false;
    }
    let request = Request { name, own, delivered: Path::new(PG_WAL).join(format!("{PREFIX}{name}")) };
    request.serve(&command, oldest_needed, Path::new(path)).unwrap_or_else(|error| {
        eprintln!("pgbaton: going on without {name} from the archive: {error}");
        false
    })
}

struct Request<'a> {
    name: &'a str,
    own: PathBuf,
    delivered: PathBuf,
}

impl Request<'_> {
    fn serve(&self, command: &str, oldest_needed: &str, path: &Path) -> io::Result<bool> {
        let lock = File::open(PG_WAL)?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(io::Error::other("an earlier restore_command still runs")),
            Err(TryLockError::Error(error)) => return Err(error),
        }
        remove_stale_results()?;
        if !self.status_file().exists() {
            remove_file(&self.delivered)?;
            await_end(self.begin(command, oldest_needed, lock)?)?;
        }
        let status = fs::read_to_string(self.status_file())?;
        let is_delivered = status.trim() == "0" && self.delivered.exists();
        // The server asks twice for a history file: whether there is one, and then to read it.
        if is_delivered && number_of(self.name).is_some() {
            return self.refuse_if_unsound().and_then(|()| fs::copy(&self.delivered, path)).map(|_| true);
        }
        let handed_over = match status.trim().parse::<u8>() {
            _ if is_delivered => {
                self.refuse_if_unsound().and_then(|()| fs::rename(&self.delivered, path)).map(|()| true)
            }
            // An archive lacks most of the files that it is asked for.
            Ok(..=125) => Ok(false),
            Ok(126..) | Err(_) => Err(io::Error::other(format!("restore_command has exited with {}", status.trim()))),
        };
        remove_file(&self.status_file())?;
        remove_file(&self.delivered)?;
        handed_over
    }

    fn status_file(&self) -> PathBuf {
        self.delivered.with_added_extension("status")
    }

    /// The command gets the server's environment, and has a session of its own, so that it outlasts this request.
    fn begin(&self, command: &str, oldest_needed: &str, lock: File) -> io::Result<Child> {
        let command = restore_command_since(command, &self.delivered.to_string_lossy(), self.name, oldest_needed);
        let script = format!("/bin/sh -c \"$2\"; echo $? >{}", self.status_file().display());
        let shell = Program::new("/bin/sh").args(["-c", UNTIL_ALARM, ".", &script, &command]);
        // Only the outer shell keeps its input: what the command leaves behind must not hold the lock.
        shell.with_alarm(LONGEST).as_child().stdin(lock).spawn()
    }

    fn refuse_if_unsound(&self) -> io::Result<()> {
        match self.defect()? {
            Some(defect) => Err(io::Error::other(format!("{defect}; replace the archive's copy"))),
            None => Ok(()),
        }
    }

    fn defect(&self) -> io::Result<Option<Defect>> {
        if let Some(number) = number_of(self.name) {
            let text = read_up_to(&fs::canonicalize(&self.delivered)?, LONGEST_HISTORY)?;
            return Ok(defect_of_history(Timeline(number), &text));
        }
        // `ControlFileData` begins with the system identifier in every version.
        let mut first_field = [0; 8];
        File::open("global/pg_control")?.read_exact(&mut first_field)?;
        let system = SystemId(u64::from_ne_bytes(first_field));
        let [delivered, own] = [&self.delivered, &self.own].map(|path| content::of(path, self.name, system));
        let begins_alike = own.intact == 0 || content::begin_alike([&self.delivered, &self.own], own.intact)?;
        Ok(defect_of_segment(delivered, own, begins_alike))
    }
}

/// Removes the late results that the server has not asked for again, and what a killed command has left.
fn remove_stale_results() -> io::Result<()> {
    let pg_wal = Path::new(PG_WAL);
    let is_fresh = |name: &str| {
        let status = pg_wal.join(name.trim_suffix(".status")).with_added_extension("status");
        fs::metadata(status).and_then(|file| file.modified()).is_ok_and(|at| at.elapsed().is_ok_and(|age| age < FRESH))
    };
    let mut stale = file_names(pg_wal)?;
    stale.retain(|name| name.starts_with(PREFIX) && !is_fresh(name));
    stale.iter().try_for_each(|name| remove_file(&pg_wal.join(name)))
}

fn await_end(mut shell: Child) -> io::Result<()> {
    let (begin, mut pace) = (Instant::now(), Pace::up_to(Duration::from_millis(2)));
    let mut watch = progress::watch_process(shell.id().cast_signed());
    while shell.try_wait()?.is_none() {
        if is_late(begin.elapsed(), watch.idle_for()) || !pace.step(Deadline::after(LONGEST)) {
            let seconds = begin.elapsed().as_secs();
            return Err(io::Error::other(format!("restore_command has not returned for {seconds} s")));
        }
    }
    Ok(())
}
