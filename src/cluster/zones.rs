//! The nodes' zones: the permanent node attribute that the parameter `sync_zone` names.

use super::cib::Cib;
use super::{ClusterError, bounded};
use crate::parameters::Parameters;
use crate::policy::sync::zones::Zones;
use crate::sys::{Deadline, Program};
use crate::types::SyncMode;

/// The zones in this CIB, if these parameters use any.
pub(crate) fn in_use(cib: &Cib, parameters: &Parameters) -> Option<Zones> {
    (matches!(parameters.sync(), Ok(None | Some(SyncMode::On | SyncMode::Strict))) && !parameters.sync_zone.is_empty())
        .then(|| of(cib, &parameters.sync_zone))
}

/// Asks the cluster, for no more of the CIB than its nodes.
pub(crate) fn read(attribute: &str, deadline: Deadline) -> Result<Zones, ClusterError> {
    let query = Program::new("cibadmin").args(["--query", "--xpath", "/cib/configuration/nodes"]);
    let xml = query.run(bounded(deadline))?;
    let cib = || {
        let nodes = roxmltree::Document::parse(&xml).ok()?.descendants().find(|it| it.has_tag_name("nodes"))?.range();
        Cib::parse(&format!("<cib><configuration>{}</configuration></cib>", xml.get(nodes)?))
    };
    cib().map(|cib| of(&cib, attribute)).ok_or(ClusterError::Output("cibadmin --query"))
}

fn of(cib: &Cib, attribute: &str) -> Zones {
    let nodes = cib.node_attributes().into_iter();
    Zones::new(attribute, nodes.filter_map(|(node, mut pairs)| Some((node.parse().ok()?, pairs.remove(attribute)?))))
}
