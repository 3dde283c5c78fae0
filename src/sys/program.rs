//! Running other programs, never through a shell: with a bound, or detached to outlive the action.
//!
//! Whatever the instance's system user may have written or chosen, such as a program in `bindir`, is [`Program::owned_by`]
//! that user; `tests/sources` checks that. [`Program::command`], which every start goes through, then keeps it from root's
//! rights, environment and terminal.

use std::ffi::{OsStr, OsString};
use std::io::{self, BufRead, BufReader};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use super::before_exec::{detach, set_alarm, withhold_files};
use super::captured::Captured;
use super::clock::Deadline;
use super::debug::{self, Timing};
use super::identity::Owner;
use super::server_log;
use super::terminal::{may_have_terminal, withhold_terminals};
use super::threads::Background;
use crate::secret_names::HIDDEN;

/// A program to run, with its arguments.
#[derive(Clone, Debug)]
pub struct Program {
    path: PathBuf,
    arguments: Vec<OsString>,
    owner: Option<Owner>,
    variables: Vec<(String, String)>,
    inherits_files: bool,
    alarm: Option<Duration>,
}

/// A program's output and exit status.
#[derive(Clone, Debug)]
pub struct Output {
    /// How it ended.
    pub status: ExitStatus,
    /// Its standard output.
    pub stdout: String,
    /// Its standard error.
    pub stderr: String,
}

/// Why there is no output to look at.
#[derive(Debug, thiserror::Error)]
pub enum ProgramError {
    /// The program is not there or cannot be executed.
    #[error("cannot run {program}: {cause}")]
    Start {
        /// The program.
        program: String,
        /// The error from the system.
        cause: io::Error,
    },
    /// It did not end in time and was killed.
    #[error("{0} did not answer in time and was killed")]
    Timeout(String),
    /// It ended with a failure.
    #[error("{message}; {program} failed ({status})")]
    Failed {
        /// The program.
        program: String,
        /// How it ended.
        status: ExitStatus,
        /// The cause, from what it wrote to stderr.
        message: String,
    },
}

impl Program {
    /// The program at `path`; a bare name is looked up in the agent's `PATH`.
    pub fn new(path: impl AsRef<Path>) -> Self {
        Program {
            path: path.as_ref().to_owned(),
            arguments: Vec::new(),
            owner: None,
            variables: Vec::new(),
            inherits_files: true,
            alarm: None,
        }
    }

    /// A program in the caller's `PATH` whose name comes from outside. Any directory in the name is dropped.
    pub fn in_path(name: &str) -> Self {
        Program::new(Path::new(name).file_name().unwrap_or_default())
    }

    /// This executable. It writes the debug log if this process was asked to.
    pub fn itself() -> io::Result<Self> {
        let program = Program::new(std::env::current_exe()?);
        Ok(if debug::is_asked_for() { program.variable(debug::VARIABLE, "1") } else { program })
    }

    /// Adds an argument.
    pub fn arg(mut self, argument: impl AsRef<OsStr>) -> Self {
        self.arguments.push(argument.as_ref().to_owned());
        self
    }

    /// Adds arguments.
    pub fn args<A: AsRef<OsStr>>(mut self, arguments: impl IntoIterator<Item = A>) -> Self {
        self.arguments.extend(arguments.into_iter().map(|a| a.as_ref().to_owned()));
        self
    }

    /// Runs it as the instance's owner, with a clean environment and without the caller's terminal.
    pub fn owned_by(mut self, owner: &Owner) -> Self {
        self.owner = Some(owner.clone());
        self
    }

    /// Gives it a session of its own, and has the kernel send it `SIGALRM` after this time, even if this process is gone
    /// by then. At a deadline, all of its process group is killed.
    pub fn with_alarm(self, after: Duration) -> Self {
        Program { alarm: Some(after), ..self }
    }

    /// Passes on no open file but the standard streams.
    pub(super) fn without_open_files(self) -> Self {
        Program { inherits_files: false, ..self }
    }

    pub(super) fn is_owned(&self) -> bool {
        self.owner.is_some()
    }

    /// Adds a variable to its environment, where nobody but the owner and root can read it.
    pub fn variable(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.variables.push((name.into(), value.into()));
        self
    }

    /// The command with its privileges. Its standard streams lead nowhere until they are set.
    pub fn command(&self) -> Command {
        if log::log_enabled!(log::Level::Debug) {
            log::debug!("starting {}", self.described());
        }
        let mut command = Command::new(&self.path);
        command.args(&self.arguments).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        match &self.owner {
            Some(owner) => {
                owner.applied_to(&mut command);
                withhold_terminals();
                // In root's session it could open the terminal, and read from it or type into it (`TIOCSTI`). Without a
                // terminal it stays in the process group, so that it ends with an action that Pacemaker kills.
                if may_have_terminal() {
                    detach(&mut command, None);
                }
            }
            // Pacemaker's tools ignore the locale, and without `CHARSET` GLib refuses arguments beyond ASCII.
            None => {
                forget_request(with_sbin(&mut command).envs([("LC_ALL", "C"), ("CHARSET", "UTF-8")]).current_dir("/"));
            }
        }
        if !self.inherits_files {
            withhold_files(&mut command);
        }
        if let Some(after) = self.alarm {
            set_alarm(detach(&mut command, None), after);
        }
        command.envs(self.variables.iter().map(|(name, value)| (name, value)));
        command
    }

    /// The command with this process's environment, directory and streams, for a program that its caller has configured.
    pub fn as_child(&self) -> Command {
        let mut command = Command::new(&self.path);
        command.args(&self.arguments);
        if let Some(after) = self.alarm {
            set_alarm(detach(&mut command, None), after);
        }
        command
    }

    /// Starts the program without waiting for its end.
    pub fn spawn(&self) -> Result<Running, ProgramError> {
        self.watched(self.command().stdout(Stdio::piped()).stderr(Stdio::piped()), collect)
    }

    /// Like `spawn`, for a program that reads its standard input. That ends when the stream is dropped, or this process
    /// ends.
    pub fn spawn_with_input(&self) -> Result<(Running, UnixStream), ProgramError> {
        let (ours, its) = UnixStream::pair().map_err(|cause| self.not_started(cause))?;
        let mut command = self.command();
        command.stdin(OwnedFd::from(its)).stdout(Stdio::piped()).stderr(Stdio::piped());
        Ok((self.watched(&mut command, collect)?, ours))
    }

    /// Runs the program to its end, whatever its exit status.
    pub fn output(&self, deadline: Deadline) -> Result<Output, ProgramError> {
        self.spawn()?.wait(deadline)
    }

    /// Like [`Program::run`], for a program whose children may outlive it. They would keep a pipe open, so the output
    /// goes to files in memory.
    pub fn run_leaving_children(&self, deadline: Deadline) -> Result<String, ProgramError> {
        let mut command = self.command();
        let captured = Captured::of(&mut command).map_err(|cause| self.not_started(cause))?;
        let collect = move |mut child: Child| {
            let status = child.wait()?;
            let [stdout, stderr] = captured.texts()?;
            Ok(Output { status, stdout, stderr })
        };
        self.watched(&mut command, collect)?.finish(deadline)
    }

    /// Runs the program to its end, or kills it as soon as its standard error contains these words. Its standard output
    /// is discarded.
    pub fn output_until(&self, words: &'static str, deadline: Deadline) -> Result<Output, ProgramError> {
        let collect = move |child| collect_until(child, words);
        self.watched(self.command().stderr(Stdio::piped()), collect)?.wait(deadline)
    }

    /// Runs the program and returns its standard output.
    pub fn run(&self, deadline: Deadline) -> Result<String, ProgramError> {
        self.spawn()?.finish(deadline)
    }

    /// Runs the program to its end, whatever its exit status, and returns the last line it printed. Suits output of any
    /// length.
    pub fn last_line(&self, deadline: Deadline) -> Result<String, ProgramError> {
        let output = self.watched(self.command().stdout(Stdio::piped()), collect_last_line)?.wait(deadline)?;
        Ok(output.stdout)
    }

    /// `collect` reads the program's output, then reaps it.
    fn watched(
        &self,
        command: &mut Command,
        collect: impl FnOnce(Child) -> io::Result<Output> + Send + 'static,
    ) -> Result<Running, ProgramError> {
        let timing = self.timing();
        let child = command.spawn().map_err(|cause| self.not_started(cause))?;
        let (pid, is_group) = (child.id(), self.alarm.is_some());
        let has_script = self.script_begins().is_some();
        // The end is logged when it comes, which may be long before the caller waits for it.
        let end = Background::begin(move || collect(child).inspect(|output| timing.end(|| ending(output, has_script))));
        if end.failure().is_some() {
            kill(pid, is_group);
        }
        Ok(Running { program: self.to_string(), pid, is_group, end })
    }

    pub fn not_started(&self, cause: io::Error) -> ProgramError {
        log::debug!("cannot start {self}: {cause}");
        ProgramError::Start { program: self.to_string(), cause }
    }

    /// For a caller of [`Program::command`], to log the end of the program.
    pub fn timing(&self) -> Timing {
        Timing::begin(|| self.described())
    }

    /// The command line for the debug log, without the environment and without what a shell is to run.
    fn described(&self) -> String {
        let shown = &self.arguments[..self.script_begins().unwrap_or(self.arguments.len())];
        let mut words = vec![format!("{:?}", self.path)];
        words.extend(shown.iter().map(|argument| format!("{argument:?}")));
        if shown.len() < self.arguments.len() {
            words.push(HIDDEN.to_owned());
        }
        let user = self.owner.as_ref().map(|owner| format!(" as {}", owner.name())).unwrap_or_default();
        format!("program{user} {}", words.join(" "))
    }

    /// The number of arguments before those of a shell, if this is one or runs one. An administrator's command may have a
    /// password anywhere.
    fn script_begins(&self) -> Option<usize> {
        let mut words = std::iter::once(self.path.as_path()).chain(self.arguments.iter().map(Path::new));
        words.position(|word| word.ends_with("sh"))
    }
}

impl std::fmt::Display for Program {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.path.display())
    }
}

/// A program that was started.
#[derive(Debug)]
pub struct Running {
    program: String,
    pid: u32,
    is_group: bool,
    end: Background<io::Result<Output>>,
}

impl Running {
    /// Waits for the end of the program.
    ///
    /// Fails when it has not ended at the deadline; it is killed then.
    pub fn wait(self, deadline: Deadline) -> Result<Output, ProgramError> {
        match self.end.failure().map(Err).or_else(|| self.end.wait(deadline)) {
            Some(Ok(output)) => Ok(output),
            Some(Err(cause)) => Err(ProgramError::Start { program: self.program, cause }),
            None => {
                log::debug!("killing {}, which has not ended in time", self.program);
                kill(self.pid, self.is_group);
                Err(ProgramError::Timeout(self.program))
            }
        }
    }

    /// Like [`Running::wait`], but a program that has not ended at the deadline goes on, and is given back.
    pub fn wait_or_keep(self, deadline: Deadline) -> Result<io::Result<Output>, Self> {
        self.end.poll_until(deadline).ok_or(self)
    }

    /// Waits for the end of the program and returns its standard output.
    pub fn finish(self, deadline: Deadline) -> Result<String, ProgramError> {
        let program = self.program.clone();
        let output = self.wait(deadline)?;
        if output.status.success() { Ok(output.stdout) } else { Err(output.failure_of(program)) }
    }
}

impl Output {
    /// The error of a program that has not succeeded.
    pub fn failure_of(&self, program: String) -> ProgramError {
        ProgramError::Failed { program, status: self.status, message: cause(&self.stderr) }
    }
}

/// Pacemaker's tools are in `/usr/sbin`, which the `PATH` of cron and of ordinary users lacks.
fn with_sbin(command: &mut Command) -> &mut Command {
    let path = std::env::var("PATH").ok().filter(|path| !path.is_empty()).unwrap_or_else(|| "/usr/bin".to_owned());
    if path.split(':').any(|it| it == "/usr/sbin") { command } else { command.env("PATH", path + ":/usr/sbin") }
}

/// Removes the resource's variables. The cluster's tools take `OCF_RESKEY_CRM_meta_on_node` as the target node even
/// when asked for all nodes (`attrd_updater -Q -A` of 2.1.5 then prints only one). Also removes the passwords that were
/// given to this command: a program that needs one gets it as input.
fn forget_request(command: &mut Command) {
    let names = std::env::vars_os().map(|(name, _)| name);
    let is_ours =
        |name: &str| name.starts_with("OCF_RESKEY_") || (name.starts_with("PGBATON_") && name.ends_with("_PASSWORD"));
    for name in names.filter(|name| is_ours(&name.to_string_lossy())) {
        command.env_remove(name);
    }
}

/// How a program has ended, for the debug log. A shell's complaint may repeat its command.
fn ending(output: &Output, has_script: bool) -> String {
    if output.status.success() || has_script {
        return output.status.to_string();
    }
    format!("{} {:?}", output.status, cause(&output.stderr))
}

/// Reads both pipes to their end, then reaps the child.
fn collect(child: Child) -> io::Result<Output> {
    let std::process::Output { status, stdout, stderr } = child.wait_with_output()?;
    let [stdout, stderr] = [stdout, stderr].map(String::from_utf8_lossy_owned);
    Ok(Output { status, stdout, stderr })
}

/// Reads standard error to its end, or kills the child when these words appear, then reaps it.
fn collect_until(mut child: Child, words: &str) -> io::Result<Output> {
    let mut stderr = String::new();
    let lines = child.stderr.take().into_iter().flat_map(|pipe| BufReader::new(pipe).split(b'\n'));
    for line in lines.map_while(Result::ok) {
        stderr.push_str(&String::from_utf8_lossy(&line));
        stderr.push('\n');
        if stderr.contains(words) {
            child.kill()?;
            break;
        }
    }
    Ok(Output { status: child.wait()?, stdout: String::new(), stderr })
}

/// Reads standard output to its end and keeps the last line, then reaps the child.
fn collect_last_line(mut child: Child) -> io::Result<Output> {
    let lines = child.stdout.take().into_iter().flat_map(|pipe| BufReader::new(pipe).lines().map_while(Result::ok));
    let last = lines.filter(|line| !line.trim().is_empty()).last();
    Ok(Output { status: child.wait()?, stdout: last.unwrap_or_default(), stderr: String::new() })
}

/// The child is reaped only after its end was received, so until then its id cannot be another's.
fn kill(pid: u32, is_group: bool) {
    if let Ok(pid) = i32::try_from(pid) {
        let pid = if is_group { -pid } else { pid };
        let _ = nix::sys::signal::kill(nix::unistd::Pid::from_raw(pid), nix::sys::signal::Signal::SIGKILL);
    }
}

/// PostgreSQL's programs and pgBackRest follow an error with details and hints. Others end with it.
fn cause(stderr: &str) -> String {
    server_log::failure(stderr).unwrap_or_else(|| {
        // getopt(3) names the server by its whole path.
        let is_of_server = |line: &str| line.starts_with("postgres: ") || line.contains("/postgres: ");
        let is_error = |line: &&str| line.contains(": error: ") || line.contains("ERROR: ") || is_of_server(line);
        let error = stderr.lines().find(is_error);
        // PostgreSQL 19 complains of an option without its own name, and then refers to its help.
        let says_something = |line: &&str| !line.trim().is_empty() && !line.ends_with("--help\" for more information.");
        let line = error.or_else(|| stderr.lines().rfind(says_something));
        line.unwrap_or("no message").trim().chars().take(300).collect()
    })
}

/// Starts this executable as a process that outlives this one.
pub fn start_own_command(arguments: &[&str]) -> io::Result<()> {
    detach(&mut Program::itself()?.args(arguments).command(), None).spawn().map(drop)
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use nix::sys::resource::{Resource, getrlimit};

    use super::*;

    fn soon() -> Deadline {
        Deadline::after(Duration::from_secs(50))
    }

    #[test]
    fn output_and_failure_are_told_apart() {
        assert_eq!(Program::new("echo").arg("$(id)").run(soon()).unwrap(), "$(id)\n");
        let error = Program::new("ls").arg("/does/not/exist").run(soon()).unwrap_err();
        assert!(error.to_string().contains("No such file"), "{error}");
        assert!(matches!(Program::new("/does/not/exist").run(soon()), Err(ProgramError::Start { .. })));
    }

    #[test]
    fn the_cause_of_pgbackrests_failure_is_its_error() {
        let error = "ERROR: [055]: unable to load info file '/repo/backup/main/backup.info'";
        let said = format!("WARN: repo1 is slow\n{error}\n       HINT: has a stanza-create been performed?\n");
        assert_eq!(cause(&said), error);
    }

    #[test]
    fn a_child_that_outlives_a_program_is_not_waited_for() {
        let script = Program::new("sh").args(["-c", "echo delivered; sleep 30 &"]);
        assert_eq!(script.run_leaving_children(Deadline::after(Duration::from_secs(20))).unwrap(), "delivered\n");
        let failed = Program::new("sh").args(["-c", "echo no such file >&2; exit 1"]).run_leaving_children(soon());
        assert!(failed.unwrap_err().to_string().starts_with("no such file"));
    }

    #[test]
    fn a_program_that_hangs_is_ended_in_time() {
        let begin = Instant::now();
        let end = Program::new("sleep").arg("60").output(Deadline::after(Duration::from_millis(50)));
        assert!(matches!(end, Err(ProgramError::Timeout(_))));
        assert!(begin.elapsed() < Duration::from_secs(30));
    }

    #[test]
    fn a_program_is_ended_when_it_has_said_what_is_looked_for() {
        let said = |script: &str| Program::new("sh").args(["-c", script]).output_until("at ", soon()).unwrap();
        let ended = said("echo first >&2; echo fork at 5 >&2; exec sleep 60");
        assert_eq!((ended.stderr.as_str(), ended.status.code()), ("first\nfork at 5\n", None));
        let other = said("echo first >&2; echo second; exit 3");
        assert_eq!((other.stderr.as_str(), other.status.code()), ("first\n", Some(3)));
        let hung = Program::new("sleep").arg("60").output_until("at ", Deadline::after(Duration::from_millis(50)));
        assert!(matches!(hung, Err(ProgramError::Timeout(_))));
    }

    #[test]
    fn the_last_line_of_much_output() {
        let script = "i=0; while [ $i -lt 3000 ]; do echo line $i; i=$((i+1)); done; echo; exit 1";
        assert_eq!(Program::new("sh").args(["-c", script]).last_line(soon()).unwrap(), "line 2999");
        assert_eq!(Program::new("true").last_line(soon()).unwrap(), "");
        let hung = Program::new("sleep").arg("60").last_line(Deadline::after(Duration::from_millis(50)));
        assert!(matches!(hung, Err(ProgramError::Timeout(_))));
    }

    #[test]
    fn a_variable_is_given_to_the_program() {
        assert_eq!(Program::new("sh").args(["-c", "echo $PGX"]).variable("PGX", "a b").run(soon()).unwrap(), "a b\n");
    }

    #[test]
    fn the_debug_log_shows_neither_the_environment_nor_the_command_of_a_shell() {
        let psql = Program::new("psql").args(["-c", "select 1"]).variable("PGPASSWORD", "hunter2");
        assert_eq!(psql.described(), r#"program "psql" "-c" "select 1""#);
        assert_eq!(Program::new("sh").args(["-c", "fetch hunter2"]).described(), r#"program "sh" ********"#);
        let bounded = Program::new("timeout").args(["10", "/bin/sh", "-c", "eval $0", "fetch hunter2"]);
        assert_eq!(bounded.described(), r#"program "timeout" "10" "/bin/sh" ********"#);
    }

    #[test]
    fn much_output_on_both_pipes_does_not_block() {
        let script = "i=0; while [ $i -lt 3000 ]; do echo 0123456789012345678901234567890123456789; \
                      echo 0123456789012345678901234567890123456789 >&2; i=$((i+1)); done";
        let output = Program::new("sh").args(["-c", script]).output(soon()).unwrap();
        assert_eq!((output.stdout.lines().count(), output.stderr.lines().count()), (3000, 3000));
    }

    #[test]
    fn a_detached_process_has_a_session_and_a_directory_of_its_own() {
        let mut command = Command::new("sh");
        command
            .args(["-c", "echo $(pwd) $$ $(cut -d' ' -f6 /proc/self/stat) $(umask) $(ulimit -S -c) $(ulimit -H -c)"]);
        let output = detach(&mut command, Some(Path::new("/proc"))).output().unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        let words: Vec<_> = text.split_whitespace().collect();
        assert_eq!((words[0], words[1], words[3], words[4]), ("/proc", words[2], "0077", "0"));
        let (_, most) = getrlimit(Resource::RLIMIT_CORE).unwrap();
        assert!(most == 0 || words[5] != "0", "a debugging session may raise it: {text}");
    }
}
