//! A time limit for work that may block in the kernel.

use std::io;
use std::sync::mpsc::{self, Receiver};

use super::deadline::Deadline;

/// Work in a thread, which is left behind if nobody waits for it any more.
#[derive(Debug)]
pub struct Background<T>(io::Result<Receiver<T>>);

impl<T: Send + 'static> Background<T> {
    /// Starts the work.
    pub fn begin(work: impl FnOnce() -> T + Send + 'static) -> Self {
        let (sender, done) = mpsc::channel();
        Background(std::thread::Builder::new().spawn(move || drop(sender.send(work()))).map(|_| done))
    }

    /// Why there is no thread, as when memory is short.
    #[must_use]
    pub fn failure(&self) -> Option<io::Error> {
        self.0.as_ref().err().map(|error| error.kind().into())
    }

    /// The result, if there is one at the deadline.
    #[must_use]
    pub fn wait(self, deadline: Deadline) -> Option<T> {
        self.0.ok()?.recv_timeout(deadline.remaining()).ok()
    }
}

/// Runs `work` in a thread, which is left behind if it has no result at the deadline.
pub fn in_time<T: Send + 'static>(deadline: Deadline, work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    Background::begin(work).wait(deadline)
}
