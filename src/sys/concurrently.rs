//! Two things at once, where one waits for a program or a disk while the other can work.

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
        let patience = Duration::from_secs(60);
        let beside = move || to_here.send(1).ok().and_then(|()| at_beside.recv_timeout(patience).ok());
        let here = || to_beside.send(2).ok().and_then(|()| at_here.recv_timeout(patience).ok());
        assert_eq!(concurrently(beside, here), (Some(2), Some(1)));
    }
}
