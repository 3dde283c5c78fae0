//! Tells the other nodes what this node's configuration files would bring about. Nothing here fails a monitor.

use std::time::Duration;

use super::about;
use crate::agent::context::Context;
use crate::agent::timer::Timer;
use crate::cluster::reports::next_start::fields;
use crate::instance::Session;
use crate::instance::process::processes;
use crate::instance::server::loaded;
use crate::policy::next_start::{LIBRARY_PATH, names};
use crate::survey::next_start::examine_all;
use crate::survey::node::ONE_LOOK;
use crate::types::stable_hash;

/// How long to wait after an examination that has run out of time.
const AFTER_TIMEOUT: Duration = Duration::from_secs(60);

/// How often the files are examined all the same: nodes come and go, and their names may get other addresses.
const BETWEEN_EXAMINATIONS: Duration = Duration::from_secs(600);

/// Asks the server `every` so often whether its files have changed. The examination runs a dozen programs, so it is
/// repeated only after a change.
pub fn examine(cx: &Context, session: Option<&Session>, every: Duration) {
    let (all, now) = (cx.notes.load(), Timer::now());
    let mut notes = all.next_start;
    if !notes.question_due.is_due() {
        return;
    }
    notes.question_due = now.plus(every);
    let deadline = cx.deadline().at_most((2 * ONE_LOOK).min(cx.deadline().remaining() / 4));
    let watched = [names(), vec![LIBRARY_PATH]].concat();
    // Where the agent may not see the files' settings, a reload is the sign of a change.
    let of_settings =
        session.map(|it| loaded::digest_of_files(it, &watched, deadline).unwrap_or(it.loaded_at().to_owned()));
    let libraries = processes::libraries(cx.instance());
    let digest = stable_hash(&format!("{of_settings:?} {libraries:?} {:?}", all.hba.changed_at));
    // A mistake may be mended in a way that the digest misses, and it forbids restarts for as long as it is told.
    let is_due = notes.digest != Some(digest) || notes.examination_due.is_due() || notes.has_mistake;
    let found = if is_due { examine_all(&cx.node, session, deadline) } else { None };
    if let Some(found) = &found {
        log::debug!("verdict on the next start: {found:?}");
        notes.fields = fields(found);
        notes.has_mistake = found.mistake.is_some();
        notes.digest = Some(digest);
        notes.examination_due = now.plus(BETWEEN_EXAMINATIONS);
    } else if notes.digest != Some(digest) {
        // The node may have been busy for a moment, as after a start, and commands go by the old report meanwhile.
        (notes.digest, notes.examination_due) = (Some(digest), now);
    } else if is_due {
        // What was too slow again, as with a dead name server, must not slow every monitor down.
        notes.question_due = now.plus(AFTER_TIMEOUT);
    }
    cx.notes.change(|all| all.next_start = notes);
    if found.is_some() {
        about::note(cx, about::noted(cx));
        about::publish(cx);
    }
}
