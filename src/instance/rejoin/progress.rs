//! How the worker tells the agent of a clone's progress: the percentage in the marker, and the rest in
//! `<datadir>.rejoin.progress`.
//!
//! That is one line, `1 <ticket> <bytes done> <bytes in all> <bytes per second>`. It changes every second and decides
//! nothing, so it is not synced.

use std::path::{Path, PathBuf};

use super::marker::Marker;
use crate::instance::Instance;
use crate::instance::files::io::{beside, read_small, remove_file};
use crate::policy::rejoin::speed::{Copied, Meter, Speed};
use crate::sys::{replace_atomically, since_boot, write_new};

fn path(data: &Path) -> PathBuf {
    beside(data, ".rejoin.progress")
}

/// Records one copy. The file goes with this.
pub(super) struct Recorder<'a> {
    data: &'a Path,
    meter: Option<Meter>,
}

impl<'a> Recorder<'a> {
    pub(super) fn of(data: &'a Path) -> Self {
        Recorder { data, meter: None }
    }

    /// The marker gets steps of five percent. A failure to record them does not stop the copy.
    pub(super) fn note(&mut self, marker: &mut Marker, copied: Copied) {
        let now = since_boot();
        let Speed { rate, .. } = self.meter.get_or_insert(Meter::begin(now, copied.done)).speed(now, copied);
        let line = format!("1 {} {} {} {rate}\n", marker.ticket, copied.done, copied.total);
        let temporary = beside(&path(self.data), ".new");
        let _ = replace_atomically(&path(self.data), &temporary, |new| write_new(new, 0o600, line.as_bytes()));
        let step = copied.percent().map(|percent| percent - percent % 5);
        if step.is_some() && marker.percent != step {
            marker.percent = step;
            let _ = marker.write(self.data);
        }
    }
}

impl Drop for Recorder<'_> {
    fn drop(&mut self) {
        let _ = remove_file(&path(self.data));
    }
}

/// What the worker with this ticket has recorded last.
pub fn speed(instance: &Instance, ticket: u64) -> Option<Speed> {
    let text = read_small(&path(instance.data_directory())).ok()?;
    let numbers: Option<Vec<u64>> = text.split_whitespace().map(|word| word.parse().ok()).collect();
    let [1, of, done, total, rate] = numbers?[..] else { return None };
    (of == ticket).then_some(Speed { copied: Copied { done, total }, rate })
}
