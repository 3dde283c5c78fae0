//! The first start after the rollback of a major upgrade. A node that was away learns of it only then.

use crate::cluster::cib::Cib;
use crate::cluster::{Cluster, upgrade};
use crate::instance::Instance;
use crate::instance::upgrade::rollback;
use crate::ocf::Request;
use crate::sys::Deadline;
use crate::types::Failure;

/// It comes before all else in a start, which goes by whether the node has a database.
pub fn put_old_data_back(request: &Request) -> Result<(), Failure> {
    let deadline = Deadline::after(request.meta.timeout / 2);
    let is_rolled_back = |plan: u64| {
        let cib = if request.in_cluster() { Cib::query(deadline).ok() } else { None };
        let way_back = cib.and_then(|cib| upgrade::way_back(&Cluster::new(&request.resource), &cib));
        way_back.is_some_and(|way_back| way_back.plan == plan && way_back.is_rolled_back)
    };
    let instance = Instance::new(&request.parameters, &request.resource);
    rollback::before_start(&instance, is_rolled_back, deadline).map_err(Failure::generic)
}
