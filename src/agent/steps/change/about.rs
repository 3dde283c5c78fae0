//! Keeps the attribute `-about` up to date. The notes have its text, so it is written only when it changes.

use crate::agent::context::Context;
use crate::agent::notes::Notes;
use crate::cluster::reports;
use crate::policy::change::pending::UPGRADE;
use crate::survey::node::ONE_LOOK;
use crate::types::{About, Timeline, VERSION};

/// Whether this version of the agent has published it, with these facts.
pub fn is_up_to_date(notes: &Notes, timeline: Option<Timeline>, is_upgraded: bool) -> bool {
    let about = reports::parse_about(&notes.about.text).unwrap_or_default();
    let tells_upgrade = about.pending.iter().any(|it| it.name == UPGRADE);
    notes.about.published && about.timeline == timeline && about.agent == VERSION && tells_upgrade == is_upgraded
}

fn boot_id() -> String {
    std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default().trim().to_owned()
}

/// What is published, or is about to be.
pub fn noted(cx: &Context) -> About {
    reports::parse_about(&cx.notes.load().about.text).unwrap_or_default()
}

/// Notes what the next [`publish`] tells.
pub fn note(cx: &Context, about: About) {
    let text = reports::about_text(&About { agent: VERSION.to_owned(), ..about });
    let notes = cx.notes.load();
    let text = reports::with_hba(reports::with_boot(text, &boot_id()), &notes.hba.report) + &notes.next_start.fields;
    let text = text + &reports::unreached::field(notes.reachability.unreached());
    cx.notes.change(|notes| {
        notes.about.published &= notes.about.text == text;
        notes.about.text = text;
    });
}

/// Writes the attribute unless it is up to date. After a failure the next monitor tries again.
pub fn publish(cx: &Context) {
    let notes = cx.notes.load();
    let is_due = !notes.about.published && !notes.about.text.is_empty();
    if is_due && reports::publish_about(cx.cluster(), &notes.about.text, cx.deadline().at_most(ONE_LOOK)).is_ok() {
        cx.notes.change(|notes| notes.about.published = true);
    }
}
