//! A server that runs and looks healthy, but does no work or would not survive a restart.

use crate::agent::context::Context;
use crate::agent::timer::Timer;
use crate::instance::process::progress;
use crate::instance::server::login;
use crate::policy::lifecycle::monitor::{Answer, suspension, without_fork};
use crate::sys::ms_since_boot;
use crate::types::{Failure, Role};

/// Fails a standby whose WAL receiver or startup process is suspended: it looks healthy but makes no progress.
pub fn fail_when_suspended(cx: &Context) -> Result<(), Failure> {
    let found = progress::suspended_follower(cx.instance());
    let now = ms_since_boot();
    let before = cx.notes.load();
    let judged = found.map(|(pid, title)| (pid, title, suspension(pid, before.server.suspended, now)));
    let suspended = judged.as_ref().map(|(pid, _, (since, _))| (*pid, *since));
    cx.notes.change(|notes| notes.server.suspended = suspended);
    let Some((pid, title, (_, true))) = judged else { return Ok(()) };
    Err(Failure::generic(format!(
        "process {pid} ({title}) is suspended by a signal or a debugger, so this standby makes no progress; it \
         must be restarted"
    )))
}

/// Fails a server that has admitted nobody for long, because it cannot fork. A restart frees its memory and processes.
pub fn fail_when_unable_to_fork(cx: &Context, role: Role, refused: Option<&str>) -> Result<(), Failure> {
    let fails_now = refused.is_some() && login::cannot_fork(cx.instance());
    let since = fails_now.then(|| cx.notes.load().server.cannot_fork_since.unwrap_or_else(Timer::now));
    cx.notes.change(|notes| notes.server.cannot_fork_since = since);
    let (Some(since), Some(why)) = (since, refused) else { return Ok(()) };
    match without_fork(role, since.elapsed(), progress::newest_login(cx.instance()), why) {
        Answer::Failed(code, why) => {
            cx.notes.change(|notes| notes.server.cannot_fork_since = None);
            Err(Failure::new(code, why))
        }
        Answer::Running(_) | Answer::RunningWithWarning(..) | Answer::NotRunning | Answer::LookAgain(_) => Ok(()),
    }
}

/// Warns if the data directory was renamed: the server keeps running, but would not survive a restart.
pub fn warn_of_renamed(cx: &Context) {
    let data = cx.instance().data_directory();
    if !data.exists() {
        let data = data.display();
        log::warn!(
            "{data} no longer exists, but its server is still running; rename the directory back before the \
             server is stopped"
        );
    }
}
