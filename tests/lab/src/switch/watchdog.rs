//! The nodes' watchdogs. They run outside of the nodes, as hardware does, so they also reset one that is frozen.
//!
//! A node's `/dev/watchdog` is a named pipe. Any byte arms and feeds the watchdog, and `V` disarms it, as in Linux.
//! `node/sbd.c` adds `R` for a reboot, `O` for switching off, and 128 plus the seconds of a new timeout.

use std::fs::File;
use std::io::Read;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use super::power::Board;
use super::serve::log;
use crate::error::{Doing, Result};
use crate::paths;

const NEW_TIMEOUT: u8 = 128;
/// That of `softdog`.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) fn start(board: &Arc<Board>, node: &str) -> Result<()> {
    let path = paths::watchdog(node);
    // Also for writing, so that it never reads as ended.
    let mut pipe = File::options().read(true).write(true).open(&path).doing(|| format!("open {}", path.display()))?;
    let (sender, bytes) = mpsc::channel();
    thread::spawn(move || {
        let mut byte = [0];
        while pipe.read_exact(&mut byte).is_ok() && sender.send(byte[0]).is_ok() {}
    });
    let (board, node) = (Arc::clone(board), node.to_owned());
    thread::spawn(move || watch(&board, &node, &bytes));
    Ok(())
}

fn watch(board: &Arc<Board>, node: &str, bytes: &Receiver<u8>) {
    let mut timeout = DEFAULT_TIMEOUT;
    // A loss of power disarms it too.
    let mut armed_in_boot = None;
    loop {
        let (cause, result) = match bytes.recv_timeout(timeout) {
            Ok(b'R') => ("reboot", board.reset(node)),
            Ok(b'O') => ("power-off", board.off(node)),
            Ok(byte) => {
                armed_in_boot = board.pid(node).ok().filter(|_| byte != b'V');
                if byte > NEW_TIMEOUT {
                    timeout = Duration::from_secs((byte - NEW_TIMEOUT).into());
                }
                continue;
            }
            Err(RecvTimeoutError::Timeout) if armed_in_boot.is_some() && armed_in_boot == board.pid(node).ok() => {
                ("watchdog", board.reset(node))
            }
            Err(RecvTimeoutError::Timeout) => continue,
            Err(RecvTimeoutError::Disconnected) => return,
        };
        armed_in_boot = None;
        log(&format!("sbd-{cause} {node}: {}", result.unwrap_or_else(|error| format!("error {error}"))));
    }
}
