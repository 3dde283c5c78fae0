//! The [kind](ReasonKind) of the last reason that a node has given: its attribute `pgbaton_reason_kind-<resource>`.
//!
//! The text is `<word> <checksum>`. The checksum is that of the reason's beginning, so the word holds for that reason
//! alone and never has to be removed: a healthy node writes nothing. The attribute is in the CIB, as exit reasons are,
//! because some commands read nothing else.

use super::cib::Cib;
use super::table::{KindOfReason, REASON_KIND};
use super::{Cluster, ClusterError, attributes, complete, formats};
use crate::policy::overview::pacemaker::FailedAction;
use crate::sys::Deadline;
use crate::types::{Reason, ReasonKind};

/// The bytes of an exit reason that every version of Pacemaker keeps.
const KEPT: usize = 128;

/// The letters and digits of those that count. A replaced character may shift the end of what is kept.
const BEGINNING: usize = 64;

/// Only letters and digits count, because quotes and other characters are replaced on the way to the reader.
fn checksum(reason: &str) -> u32 {
    let beginning: Vec<u8> = reason.bytes().take(KEPT).filter(u8::is_ascii_alphanumeric).take(BEGINNING).collect();
    crc32c::crc32c(&beginning)
}

/// Publishes the kind of a reason that this node is about to give.
pub fn publish(cluster: &Cluster, reason: &Reason, deadline: Deadline) -> Result<(), ClusterError> {
    let value = KindOfReason { kind: reason.kind, checksum: checksum(&reason.text) };
    complete(attributes::begin_setting(cluster, &REASON_KIND, Some(&value), None), deadline)
}

fn published(cluster: &Cluster, cib: &Cib, node: &str, reason: &str) -> Option<ReasonKind> {
    let text = cib.transient_attribute(node, &REASON_KIND.name(&cluster.resource))?;
    let value = formats::decode_current(cluster, &REASON_KIND, None, &text)?;
    (value.checksum == checksum(reason)).then_some(value.kind)
}

/// The kind of each failure. Without a CIB only the exit reasons are known.
pub fn of_failures(cluster: &Cluster, cib: Option<&Cib>, failures: &[FailedAction]) -> Vec<(FailedAction, ReasonKind)> {
    failures.iter().map(|failure| (failure.clone(), of_failure(cluster, cib, failure))).collect()
}

fn of_failure(cluster: &Cluster, cib: Option<&Cib>, failure: &FailedAction) -> ReasonKind {
    let FailedAction { node, reason, .. } = failure;
    let given = || published(cluster, cib?, node, reason);
    ReasonKind::of_failed_write(reason).or_else(given).unwrap_or(ReasonKind::Other)
}

/// The kind of the reason that a node gives for a clone that keeps failing.
pub fn of_failing_clone(cluster: &Cluster, cib: &Cib, node: &str, reason: &str) -> ReasonKind {
    published(cluster, cib, node, reason).unwrap_or(ReasonKind::Other)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::table::Codec;
    use crate::ocf::exit_reason;
    use crate::types::Failure;

    /// The kind of a failed start with this exit reason, if the node's last word was for `given`.
    fn kind(word: ReasonKind, given: &str, reason: &str) -> ReasonKind {
        let value = KindOfReason { kind: word, checksum: checksum(given) }.print();
        let cib = Cib::parse(&format!(
            r#"<cib><configuration/><status><node_state uname="srv2"><transient_attributes><instance_attributes>
               <nvpair name="pgbaton_reason_kind-pgsql" value="{value}"/>
               </instance_attributes></transient_attributes></node_state></status></cib>"#
        ));
        let [resource, action, node, reason, call] = ["pgsql", "start", "srv2", reason, "1"].map(str::to_owned);
        let failure = FailedAction { resource, action, node, reason, call, is_degraded: false };
        of_failure(&Cluster::new("pgsql"), Some(&cib.unwrap()), &failure)
    }

    #[test]
    fn the_word_decides_whatever_the_sentence_says() {
        let sentence = "/srv/reinit/data has a recovery.signal";
        assert_eq!(kind(ReasonKind::Other, sentence, sentence), ReasonKind::Other);
    }

    #[test]
    fn the_word_holds_however_much_of_the_reason_pacemaker_keeps() {
        for cause in ["it is 'short'".to_owned(), "this is a long cause ".repeat(9)] {
            let given = exit_reason(&Failure::generic(format!("{cause}; {}", "a long cure ".repeat(12))));
            for kept in [&given[..128], &given] {
                assert_eq!(kind(ReasonKind::Incomplete, &given, kept.trim_end()), ReasonKind::Incomplete, "{kept}");
            }
        }
    }

    #[test]
    fn the_word_for_an_earlier_failure_does_not_count() {
        let earlier = "this instance cannot follow srv1: it has diverged";
        assert_eq!(kind(ReasonKind::Diverged, earlier, "Resource agent did not complete within 1m"), ReasonKind::Other);
    }

    #[test]
    fn a_full_volume_outranks_the_word() {
        let sentence = "it is half rewound, and that cannot be finished: No space left on device";
        assert_eq!(kind(ReasonKind::Incomplete, sentence, sentence), ReasonKind::VolumeFull);
    }
}
