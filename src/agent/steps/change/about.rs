//! Keeps the attribute `-about` up to date. The notes have its text, so it is written only when it changes.

use crate::agent::context::Context;
use crate::agent::notes::{Notebook, Notes};
use crate::cluster::{Cluster, about};
use crate::policy::change::pending::UPGRADE;
use crate::survey::node::ONE_LOOK;
use crate::sys::Deadline;
use crate::types::{About, Timeline};

const AGENT: &str = env!("CARGO_PKG_VERSION");

/// Tells the operator's commands about this instance.
pub(crate) struct Bulletin<'a> {
    cluster: &'a Cluster,
    notes: &'a Notebook,
    deadline: Deadline,
}

impl<'a> Bulletin<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self { cluster: &context.node.cluster, notes: &context.notes, deadline: context.node.deadline }
    }

    /// Whether this version of the agent has published it, with these facts.
    pub(crate) fn is_up_to_date(notes: &Notes, timeline: Option<Timeline>, is_upgraded: bool) -> bool {
        let about = about::parse(&notes.about).unwrap_or_default();
        let tells_upgrade = about.pending.iter().any(|it| it.name == UPGRADE);
        notes.about_published && about.timeline == timeline && about.agent == AGENT && tells_upgrade == is_upgraded
    }

    /// What is published, or is about to be.
    pub(crate) fn noted(&self) -> About {
        about::parse(&self.notes.load().about).unwrap_or_default()
    }

    /// Notes what the next [`Self::publish`] tells.
    pub(crate) fn note(&self, about: About) {
        let text = about::text(&About { agent: AGENT.to_owned(), ..about });
        self.notes.change(|notes| {
            notes.about_published &= notes.about == text;
            notes.about = text;
        });
    }

    /// Writes the attribute unless it is up to date. After a failure the next monitor tries again.
    pub(crate) fn publish(&self) {
        let notes = self.notes.load();
        let is_due = !notes.about_published && !notes.about.is_empty();
        if is_due && about::publish(self.cluster, &notes.about, self.deadline.at_most(ONE_LOOK)).is_ok() {
            self.notes.change(|notes| notes.about_published = true);
        }
    }
}
