//! Tells the cluster what this node has kept aside.

use crate::agent::context::Context;
use crate::agent::notes::Notebook;
use crate::cluster::kept;
use crate::instance::rejoin::inventory;
use crate::survey::node::{Node, ONE_LOOK};
use crate::types::Failure;

/// Keeps the attribute `-kept` up to date.
pub(crate) struct Listing<'a> {
    node: &'a Node,
    notes: &'a Notebook,
}

impl<'a> Listing<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self { node: &context.node, notes: &context.notes }
    }

    /// Publishes the list if a directory has come or gone, by whoever's hand. That starts a transition, so it is for a
    /// primary or a standby that streams, and not for a node in an election.
    pub(crate) fn update(&self) {
        let found = inventory::fingerprint(&self.node.instance);
        let notes = self.notes.load();
        if found == notes.kept_listed && !notes.kept_in_doubt {
            return;
        }
        match self.publish() {
            Ok(()) => self.notes.change(|notes| (notes.kept_listed, notes.kept_in_doubt) = (found, false)),
            Err(failure) => self.notes.warn_once(&format!("cannot tell the cluster what is kept aside: {failure}")),
        }
    }

    fn publish(&self) -> Result<(), Failure> {
        let Node { instance, cluster, deadline, .. } = self.node;
        let items = inventory::list(instance, deadline.at_most(ONE_LOOK)).map_err(Failure::of)?;
        let list: Vec<_> = items.into_iter().map(|item| item.summary).collect();
        kept::publish(cluster, &self.node.name()?, &list, deadline.at_most(ONE_LOOK)).map_err(Failure::of)
    }
}
