//! The nodes' zones, as a primary or a candidate knows them. Without `sync_zone` nothing is asked.

use std::time::Duration;

use crate::agent::context::Context;
use crate::cluster::zones;
use crate::policy::sync::sending::has_lasted;
use crate::policy::sync::zones::Zones;
use crate::survey::node::ONE_LOOK;
use crate::sys::ms_since_boot;

/// The record is true whatever the zones are, so those in the notes will do for a while.
const TRUSTED: Duration = Duration::from_secs(10);

/// Brings the zones in the notes up to date, and returns them. If they were never read, no node counts as being in
/// another zone.
pub(super) fn refresh(cx: &Context) -> Option<Zones> {
    refresh_with_time(cx).map(|(zones, _)| zones)
}

/// Like `refresh`, with when they were read.
pub(super) fn refresh_with_time(cx: &Context) -> Option<(Zones, u64)> {
    let (attribute, now) = (cx.request.parameters.sync_zone.as_str(), ms_since_boot());
    let noted = match cx.notes.load().sync.memory.zones.filter(|(zones, _)| zones.attribute() == attribute) {
        _ if attribute.is_empty() => None,
        Some((zones, read)) if !has_lasted(read, TRUSTED, now) => Some((zones, read)),
        before => match zones::read(attribute, cx.deadline().at_most(ONE_LOOK)) {
            Ok(zones) => Some((zones, now)),
            Err(error) => {
                log::warn!("cannot read the nodes' zones: {error}");
                before.or_else(|| Some((Zones::new(attribute, []), 0)))
            }
        },
    };
    cx.notes.change(|notes| notes.sync.memory.zones.clone_from(&noted));
    noted
}
