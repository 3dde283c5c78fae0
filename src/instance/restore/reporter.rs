//! How much of a backup has arrived.

use std::time::Duration;

use super::files::on_disk;
use crate::instance::Instance;
use crate::instance::directories::staging::Staging;
use crate::sys::Deadline;
use crate::types::size;

/// Tells now and then how much of the backup is there.
pub(super) struct Reporter<'a> {
    say: &'a dyn Fn(&str),
    next: Deadline,
}

impl<'a> Reporter<'a> {
    const BETWEEN_REPORTS: Duration = Duration::from_secs(10);

    pub(super) fn begin(say: &'a dyn Fn(&str)) -> Self {
        say("restoring the backup");
        Reporter { say, next: Deadline::after(Self::BETWEEN_REPORTS) }
    }

    pub(super) fn report_if_due(&mut self, instance: &Instance, staging: Staging) {
        if self.next.has_passed() {
            let bytes = on_disk(instance, move |_| Ok(staging.size())).unwrap_or_default();
            (self.say)(&format!("restoring the backup: {}", size(bytes)));
            self.next = Deadline::after(Self::BETWEEN_REPORTS);
        }
    }
}
