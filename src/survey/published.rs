//! What the agents have published beside the CIB, for the administrator's commands.

use super::snapshot::Snapshot;
use crate::cluster::{Cluster, ClusterError, about, ballots, lag, promotions, reserved};
use crate::policy::overview::facts::{Published, Source};
use crate::sys::{Deadline, concurrently};

/// Reads it. Private attributes exist only in a running cluster.
#[must_use]
pub fn gather(snapshot: &Snapshot, resource: &str, deadline: Deadline) -> Published {
    let (cluster, cib) = (&Cluster::new(resource), &snapshot.cib);
    let record = cib.durable(cluster).ok().and_then(|durable| durable.record);
    let ledger = cib.property(&promotions::name(cluster)).and_then(|text| promotions::parse(&text).ok());
    let private = match snapshot.source {
        Source::Live => private(cluster, deadline).map_err(|error| error.to_string()),
        Source::Disk | Source::File => Err("private attributes are not in a CIB".to_owned()),
    };
    Published {
        promotion: ledger.zip(record).and_then(|(ledger, record)| ledger.of(&record).cloned()),
        damaged: cluster.remarks().all(),
        ..private.unwrap_or_else(|why| Published { unread: Some(why), ..Published::default() })
    }
}

fn private(cluster: &Cluster, deadline: Deadline) -> Result<Published, ClusterError> {
    let of_election = || (ballots::read_all(cluster, deadline), reserved::by_node(cluster, deadline));
    let of_instances = || (about::read_all(cluster, deadline), lag::read_all(cluster, deadline));
    let ((ballots, witnessed), (about, lags)) = concurrently(of_election, of_instances);
    Ok(Published { ballots: ballots?, witnessed: witnessed?, about: about?, lags: lags?, ..Published::default() })
}
