//! Administrators who type pgbaton's commands: in a row without waiting for full strength, two at once, or beside a fault.

mod advice;
pub(super) mod draw;
mod picture;
pub(super) mod record;
mod typing;

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use super::Clock;
use crate::error::{Result, unexpected};
use crate::harness::Lab;
use draw::Administrator;
use record::Session;

/// Has them type their commands, and then follows `status` until it finds nothing. `status` is watched all the while.
/// `beside` runs at the same time as the commands, and `delay` is what each move of the address takes.
pub(super) fn play<T: Send>(
    lab: &Lab,
    clock: Clock,
    (administrators, delay): (&[Administrator], Duration),
    beside: impl FnOnce() -> Result<T> + Send,
) -> Result<(Session, T)> {
    if administrators.is_empty() {
        return Ok((Session::default(), beside()?));
    }
    let has_ended = AtomicBool::new(false);
    thread::scope(|scope| {
        let watcher = scope.spawn(|| advice::watch(lab, clock, &has_ended));
        let typing: Vec<_> =
            administrators.iter().enumerate().map(|it| scope.spawn(move || typing::work(lab, clock, it))).collect();
        let result = beside();
        let typed: Vec<_> = typing.into_iter().map(|thread| thread.join()).collect();
        // The advice cleans them up.
        let failures = lab.state().unwrap_or_default().failures;
        let (followed, unresolved) = advice::follow(lab, delay);
        has_ended.store(true, Ordering::Relaxed);
        match (typed.into_iter().collect::<thread::Result<Vec<_>>>(), watcher.join()) {
            (Ok(typed), Ok(statuses)) => {
                let mut typed = typed.concat();
                typed.sort_by_key(|command| command.began);
                Ok((Session { typed, statuses, failures, followed, unresolved }, result?))
            }
            _ => unexpected("an administrator has panicked"),
        }
    })
}
