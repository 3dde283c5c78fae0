//! The agent's work in processes that outlast an action. `src/main.rs` dispatches them.

use super::context::{Context, start_log};
use super::steps::clients::waking;
use crate::instance::rejoin::worker;
use crate::instance::{Instance, archive, reconnection};
use crate::ocf::{Environment, Request};
use crate::policy::rejoin::discard::Disposal;
use crate::types::Failure;

/// Runs the rewind or clone described by the marker, or has the WAL that is set aside archived.
pub fn rejoin(environment: &Environment, ticket: u64) -> Result<(), Failure> {
    let request = Request::read(environment).map_err(|e| Failure::generic(format!("OCF_RESOURCE_INSTANCE: {e}")))?;
    start_log(&request, "rejoin");
    if let Some(orders) = environment.get(archive::worker::ORDERS) {
        archive::worker::work(&Instance::new(&request.parameters, &request.resource), orders);
        return Ok(());
    }
    let discards = environment.get(worker::DISCARD) == Some(ticket.to_string().as_str());
    let wish = if discards { Disposal::Discard } else { Disposal::KeepAside };
    worker::work(&request.parameters, &request.resource, ticket, wish)
}

/// Has a standby connect to the primary of this new timeline. This is a separate process, which a notification starts.
pub fn reconnect(environment: &Environment, timeline: &str) {
    let (Ok(request), Ok(timeline)) = (Request::read(environment), timeline.parse()) else { return };
    start_log(&request, "reconnect");
    let instance = Instance::new(&request.parameters, &request.resource);
    if let Err(error) = reconnection::work(&instance, timeline) {
        log::info!("leaving it to the server to connect to the new primary: {error}");
    }
}

/// Wakes the clients of the last primary. This is a separate process, which a promotion starts.
pub fn wake_clients(environment: &Environment) {
    let Ok(request) = Request::read(environment) else { return };
    start_log(&request, "wake-clients");
    if let Err(failure) = waking::work(&Context::new(request)) {
        log::warn!("{failure}; clients of the last primary may wait until their own timeouts");
    }
}
