//! The nodes' zones: the permanent node attribute that the parameter `sync_zone` names.

use super::ClusterError;
use super::cib::Cib;
use crate::parameters::Parameters;
use crate::policy::sync::zones::Zones;
use crate::sys::Deadline;
use crate::types::Element;
use crate::types::SyncMode;

/// The zones in this CIB, if these parameters use any.
pub fn in_use(cib: &Cib, parameters: &Parameters) -> Option<Zones> {
    (matches!(parameters.sync(), Ok(None | Some(SyncMode::On | SyncMode::Strict))) && !parameters.sync_zone.is_empty())
        .then(|| of(cib, &parameters.sync_zone))
}

/// Asks the cluster, for no more of the CIB than its nodes.
pub fn read(attribute: &str, deadline: Deadline) -> Result<Zones, ClusterError> {
    let found = Element::parse(&super::query_cib("/cib/configuration/nodes", deadline)?);
    let nodes = found.and_then(|root| root.all("nodes").first().copied().cloned());
    let nodes = nodes.ok_or(ClusterError::Output("cibadmin --query"))?;
    Ok(of(&Cib { root: Element::new("cib", &[]).with(Element::new("configuration", &[]).with(nodes)) }, attribute))
}

fn of(cib: &Cib, attribute: &str) -> Zones {
    let nodes = cib.node_attributes().into_iter();
    Zones::new(attribute, nodes.filter_map(|(node, mut pairs)| Some((node.parse().ok()?, pairs.remove(attribute)?))))
}
