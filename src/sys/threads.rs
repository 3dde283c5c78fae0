//! Work on another thread: under a time limit, because it may block in the kernel, or beside other work.

use std::io;
use std::sync::mpsc::{self, Receiver};

use super::clock::Deadline;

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
    pub fn failure(&self) -> Option<io::Error> {
        self.0.as_ref().err().map(|error| error.kind().into())
    }

    /// The result, if it is there already. It is given only once.
    pub fn poll(&self) -> Option<T> {
        self.0.as_ref().ok()?.try_recv().ok()
    }

    /// Like [`Self::wait`], but a result that comes later can still be had.
    pub fn poll_until(&self, deadline: Deadline) -> Option<T> {
        self.0.as_ref().ok()?.recv_timeout(deadline.remaining()).ok()
    }

    /// The result, if there is one at the deadline.
    pub fn wait(self, deadline: Deadline) -> Option<T> {
        self.poll_until(deadline)
    }
}

/// Runs `work` in a thread, which is left behind if it has no result at the deadline.
pub fn in_time<T: Send + 'static>(deadline: Deadline, work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    Background::begin(work).wait(deadline)
}

/// Runs `work` for all items at once, and returns the results in their order.
pub fn each_concurrently<T: Sync, R: Send>(items: &[T], work: impl Fn(&T) -> R + Sync) -> Vec<R> {
    std::thread::scope(|scope| {
        let threads: Vec<_> = items.iter().map(|item| scope.spawn(|| work(item))).collect();
        threads.into_iter().map(|it| it.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))).collect()
    })
}

/// Runs `beside` on another thread and `here` on this one, and returns when both have.
pub fn concurrently<A: Send, B>(beside: impl FnOnce() -> A + Send, here: impl FnOnce() -> B) -> (A, B) {
    std::thread::scope(|scope| {
        let beside = scope.spawn(beside);
        let here = here();
        (beside.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)), here)
    })
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;
    use std::time::Duration;

    use super::*;

    #[test]
    fn each_can_wait_for_the_other() {
        let ((to_beside, at_beside), (to_here, at_here)) = (channel(), channel());
        let time_limit = Duration::from_secs(60);
        let beside = move || to_here.send(1).ok().and_then(|()| at_beside.recv_timeout(time_limit).ok());
        let here = || to_beside.send(2).ok().and_then(|()| at_here.recv_timeout(time_limit).ok());
        assert_eq!(concurrently(beside, here), (Some(2), Some(1)));
    }
}
