//! Space in `/run` that is kept for the moment when a full `/run` would prevent a start or a promotion.
//!
//! The server needs a page there for its socket's lock file, and `pgbaton health` one for the primary's mark. Debian's
//! `send_arp` announces no address unless it can write its process id, and clients then wait for their ARP caches.

use std::fs;
use std::path::PathBuf;

use crate::agent::context::Context;
use crate::instance::files::volume::free_space;
use crate::sys::write_new;

/// Four pages of the largest size.
const SIZE: u32 = 256 << 10;

fn path(cx: &Context) -> PathBuf {
    cx.request.run_directory.join(format!("pgbaton-{}.reserve", cx.request.resource))
}

/// Takes the space, unless it is taken or scarce: the first monitor after a promotion runs beside the address's start.
pub fn keep(cx: &Context) {
    let path = path(cx);
    if !path.exists() && free_space(&cx.request.run_directory).is_ok_and(|free| free >= 4 * u64::from(SIZE)) {
        // `low-space` tells of a volume that has filled up meanwhile.
        let _ = write_new(&path, 0o600, &vec![0; SIZE as usize]);
    }
}

pub fn give_up_if_full(cx: &Context) {
    let is_full = free_space(&cx.request.run_directory).is_ok_and(|free| free < u64::from(SIZE));
    if is_full && fs::remove_file(path(cx)).is_ok() {
        log::warn!("{} is full; using the space that was kept for that", cx.request.run_directory.display());
    }
}
