//! Ends the WAL senders whose connections are dead, so that their standbys get their slots again.

use std::time::Duration;

use crate::agent::context::Context;
use crate::instance::process::{connections, processes, procfs};
use crate::instance::server::connect;
use crate::instance::server::slots::{self, SlotSender};
use crate::instance::{Session, address};
use crate::policy::slots::senders::{Death, death};
use crate::survey::node::ONE_LOOK;
use crate::sys::Pace;
use crate::types::SlotName;

/// How long a terminated sender may take to exit.
const EXITING: Duration = Duration::from_millis(500);

/// For a standby. If a demoted primary had to run before its virtual address had left, standbys connected to it. Their
/// senders have nothing left to send, and each keeps a core busy once the timeline has ended (seen with 15).
pub fn end_all_dead(cx: &Context, session: &Session) {
    end_dead(cx, session, examine);
}

/// For the primary's monitor, which spares itself the kernel's list while the standbys reply.
pub(super) fn end_unanswered_dead(cx: &Context, session: &Session) {
    end_dead(cx, session, |sender| if sender.is_unanswered { examine(sender) } else { None });
}

/// For the primary, before other nodes start. While it is idle it sends nothing that a rebooted node could reset, so
/// the kernel does not know that the connection is dead.
pub fn end_those_of_starting_nodes(cx: &Context) {
    let starting: Vec<_> = cx.request.notification.start.iter().map(SlotName::of).collect();
    if let Ok(session) = connect::connect(cx.instance(), cx.deadline().at_most(ONE_LOOK)) {
        end_dead(cx, &session, |sender| starting.contains(&sender.slot).then_some(Death::StandbyStopped));
    }
}

fn end_dead(cx: &Context, session: &Session, cause_of_death: impl Fn(&SlotSender) -> Option<Death>) {
    let deadline = cx.deadline().at_most(ONE_LOOK);
    let mut dead = Vec::new();
    for sender in slots::senders(session, deadline).unwrap_or_default() {
        if let Some(why) = cause_of_death(&sender) {
            log::info!("terminating the WAL sender that holds the slot {}, process {}: {why}", sender.slot, sender.pid);
            dead.push(sender.pid);
        }
    }
    // After the first signal, a sender may block while it sends its last message.
    let (mut pace, time_limit) = (Pace::up_to(Duration::from_millis(50)), cx.deadline().at_most(EXITING));
    while !dead.is_empty() {
        dead.iter().for_each(|pid| processes::terminate(cx.instance(), *pid));
        if !pace.step(time_limit) {
            return;
        }
        dead.retain(|pid| !procfs::is_gone(*pid));
    }
}

fn examine(sender: &SlotSender) -> Option<Death> {
    let connection = connections::find(sender.client, sender.port)?;
    death(&connection, address::is_here(connection.local.ip()))
}
