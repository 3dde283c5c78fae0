//! A time limit for work that may block in the kernel.

use std::any::Any;
use std::sync::mpsc;

use super::Deadline;

type Made = Box<dyn Any + Send>;

/// Runs `work` in a thread, which is left behind if it has no result at the deadline.
pub fn in_time<T: Send + 'static>(deadline: Deadline, work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    made(deadline, Box::new(move || Box::new(work())))?.downcast().ok().map(|made| *made)
}

/// Not generic, so that the code for the thread and its channel is in the binary only once.
fn made(deadline: Deadline, work: Box<dyn FnOnce() -> Made + Send>) -> Option<Made> {
    let (sender, done) = mpsc::channel();
    std::thread::Builder::new().spawn(move || drop(sender.send(work()))).ok()?;
    done.recv_timeout(deadline.remaining()).ok()
}
