//! Obeys the parameter `request`, by the rules of [`crate::policy::change::orders`].

use super::about::Bulletin;
use super::restart::Restart;
use crate::agent::context::Context;
use crate::agent::notes::Notebook;
use crate::agent::steps::rejoin::requested::RequestedClone;
use crate::ocf::Request;
use crate::policy::change::orders::{REMEMBERED, Verdict, verdict};
use crate::sys::{ms_since_boot, now};
use crate::types::{About, NodeName, Order, Reply, Role, Task};

/// Takes the orders for this node.
pub(crate) struct Requests<'a> {
    request: &'a Request,
    notes: &'a Notebook,
    about: Bulletin<'a>,
    clone: RequestedClone<'a>,
    restart: Restart<'a>,
}

impl<'a> Requests<'a> {
    #[inline(never)]
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            request: &context.request,
            notes: &context.notes,
            about: Bulletin::new(context),
            clone: RequestedClone::new(context),
            restart: Restart::new(context),
        }
    }

    /// Whether [`Self::obey`] has anything to do. A monitor at rest does not even set up the steps.
    pub(crate) fn are_due(context: &Context) -> bool {
        context.request.parameters.request() != Ok(None) || context.notes.load().orders.is_none()
    }

    /// Makes sure that the present order is never obeyed.
    pub(crate) fn pass_over(&self) {
        self.take(false);
    }

    /// Carries out a new order and publishes the reply. Returns whether the server was restarted or is being cloned.
    /// One that is left down is for the monitor to find.
    pub(crate) fn obey(&self) -> bool {
        let is_done = self.take(true).is_some_and(|order| self.carry_out(&order));
        if self.request.parameters.request().is_ok_and(|order| order.is_some()) {
            self.about.publish();
        }
        is_done
    }

    fn carry_out(&self, order: &Order) -> bool {
        log::info!("obeying the request '{order}'");
        let reply = match &order.task {
            Task::Restart => self.restart.run(Role::Standby),
            Task::RestartInPlace => self.restart.run(Role::Primary),
            Task::Clone(source) => self.clone.begin(source.as_ref()),
            Task::Release(standby) => self.release(standby),
        };
        self.reply(order, reply.clone());
        reply == Reply::Done && !matches!(order.task, Task::Release(_))
    }

    /// The next monitors change the setting and the record.
    fn release(&self, standby: &NodeName) -> Reply {
        self.notes.change(|notes| notes.sync.note_leaving(std::slice::from_ref(standby), ms_since_boot()));
        Reply::Done
    }

    /// Notes the order, and returns it if it is to be obeyed.
    fn take(&self, is_steady: bool) -> Option<Order> {
        let noted = self.notes.load().orders;
        if noted.is_none() {
            self.notes.change(|notes| notes.orders = Some(Vec::new()));
        }
        self.admit(self.request.parameters.request().ok()??, noted, is_steady)
    }

    /// For a start that is about to fail: carries out a clone that was ordered for that case, and returns whether it
    /// has begun.
    pub(crate) fn clone_instead_of_failing(&self) -> bool {
        let order = self.clone.left_for_start().and_then(|order| self.admit(order, self.notes.load().orders, true));
        let has_begun = order.is_some_and(|order| {
            log::info!("the instance cannot be started");
            self.carry_out(&order)
        });
        self.about.publish();
        has_begun
    }

    fn admit(&self, order: Order, noted: Option<Vec<u64>>, is_steady: bool) -> Option<Order> {
        (self.request.meta.node.as_ref() == Some(&order.node)).then_some(())?;
        match verdict(&order, noted.as_deref(), is_steady, now().as_secs()) {
            Verdict::Ignore => None,
            Verdict::Obey => self.note(&order).then_some(order),
            Verdict::Decline(reply) => {
                self.note(&order);
                self.reply(&order, reply);
                None
            }
        }
    }

    /// Returns whether the note was written. Without it every monitor would obey again.
    fn note(&self, order: &Order) -> bool {
        self.notes.change(|notes| {
            let noted = notes.orders.get_or_insert_default();
            noted.insert(0, order.id());
            noted.truncate(REMEMBERED);
        });
        self.notes.load().orders.is_some_and(|noted| noted.contains(&order.id()))
    }

    fn reply(&self, order: &Order, reply: Reply) {
        match &reply {
            Reply::Done => {}
            Reply::Refused(why) => log::warn!("refusing the request '{order}': {why}"),
            Reply::Failed(why) => log::warn!("the request '{order}' failed: {why}"),
            Reply::Untimely(now) => log::info!("ignoring the request '{order}': the time here is {now}"),
        }
        self.about.note(About { reply: Some((order.id(), reply)), ..self.about.noted() });
    }
}
