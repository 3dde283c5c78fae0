//! The promotion history: the property `pgbaton-<resource>-ledger`, beside the record. It is only shown to people, so
//! unlike the [safety records](super::safety_records) it may be deleted.
//!
//! Entries are separated by `;`, newest first, each as
//! `<timeline> <node> <time> <how> <fork> <previous primary> <ms without a primary> <who> <why>`, with `-` for what is
//! unknown. Only the promoted node writes it, in one change with the record, so it starts no transition of its own. It
//! writes it once more if the address was slow to follow.
//!
//! # The reason for a promotion
//!
//! What the next primary is told for its entry in the promotion history, in two private attributes.
//!
//! | attribute | text | meaning |
//! |---|---|---|
//! | `pgbaton-<resource>-handover` | `<timeline> <ms since the epoch>` | this timeline's primary still served when its demotion was due |
//! | `pgbaton-<resource>-intent` | `<timeline> <until> <who> [<why>]` | a person has asked this timeline's primary to hand over |
//!
//! Both are set on the successor, since the old primary's node may be leaving. After a promotion they need no removal:
//! they name a timeline that is over.

use std::time::Duration;

use roxmltree::Node;

use super::cib::Cib;
use super::formats::{from_stored_words, stored_words};
use super::record::{property_words, property_xml, record_name, set_name, write_properties};
pub use super::table::Promotions;
use super::table::{ACTIVATION, Codec, Decoded, HANDOVER, Handover, INTENT, LEDGER};
use super::{Cluster, ClusterError, address, attributes, complete};
use crate::policy::overview::definition::Definition;
use crate::policy::site::readiness::TicketRequest;
use crate::policy::succession::Causes;
use crate::sys::Deadline;
use crate::types::xml_document;
use crate::types::{Intent, NodeName, Promotion, Record, Succession, Timeline, Versioned, is_true};

/// The oldest entries are dropped beyond these bounds: every node gets the whole value with each change.
const MAX_ENTRIES: usize = 40;
const MAX_BYTES: usize = 4800;

/// What a new entry needs from the cluster configuration.
#[derive(Debug)]
pub struct Found {
    /// The promotion history so far.
    pub promotions: Versioned<Promotions>,
    /// What has become of the previous primary.
    pub causes: Causes,
    /// The ids of the record and the promotion history. A restored configuration may have others than `crm_attribute` gives, and a
    /// change under the wrong id would add a second record.
    ids: [Option<String>; 2],
}

/// The property's name.
pub fn name(cluster: &Cluster) -> String {
    LEDGER.name(&cluster.resource)
}

/// The command by which an administrator removes the promotion history.
pub fn remove_command(cluster: &Cluster) -> String {
    format!("{} --delete", property_words(cluster, &name(cluster)).join(" "))
}

/// Reads the property's value. What it returns is safe to print.
pub fn parse(text: &str) -> Versioned<Promotions> {
    match LEDGER.decode(text) {
        Decoded::Value(promotions) => Ok(promotions),
        Decoded::Newer(newer) => Err(newer),
        Decoded::Unreadable | Decoded::Missing => Ok(Promotions::default()),
    }
}

impl Codec for Promotions {
    fn parse(text: &str) -> Option<Self> {
        let texts = || text.split(';').map(str::trim).filter(|text| !text.is_empty());
        let entries: Vec<_> = texts().filter_map(parse_entry).collect();
        Some(Promotions { damaged: texts().count() - entries.len(), entries })
    }

    fn print(&self) -> String {
        self.entries.split_first().map(|(newest, earlier)| history_text(newest, earlier)).unwrap_or_default()
    }
}

fn parse_entry(text: &str) -> Option<Promotion> {
    let words: Vec<_> = text.splitn(9, ' ').collect();
    let [timeline, node, at, how, fork, previous, without, who, why] = words[..] else { return None };
    let known = |text: &str| (text != "-").then(|| from_stored_words(text));
    Some(Promotion {
        timeline: timeline.parse().ok()?,
        node: node.parse().ok()?,
        at: at.parse().ok()?,
        how: Succession::ALL.into_iter().find(|known| known.words() == how.replace('-', " "))?,
        fork: fork.parse().ok()?,
        previous: previous.parse().ok(),
        without: without.parse().ok().map(Duration::from_millis),
        who: known(who),
        why: known(why),
    })
}

fn entry_text(entry: &Promotion) -> String {
    let Promotion { timeline, node, at, fork, .. } = entry;
    let how = entry.how.words().replace(' ', "-");
    let optional = [
        entry.previous.as_ref().map(ToString::to_string),
        entry.without.map(|span| span.as_millis().to_string()),
        entry.who.as_deref().map(|who| stored_words(who).replace(' ', "_")),
        entry.why.as_deref().map(stored_words),
    ];
    let optional = optional.map(|text| text.filter(|text| !text.is_empty()).unwrap_or_else(|| "-".to_owned()));
    format!("{timeline} {node} {at} {how} {fork} {}", optional.join(" "))
}

fn history_text(newest: &Promotion, earlier: &[Promotion]) -> String {
    let mut text = entry_text(newest);
    for entry in earlier.iter().take(MAX_ENTRIES - 1).map(|entry| format!("; {}", entry_text(entry))) {
        if text.len() + entry.len() > MAX_BYTES {
            break;
        }
        text.push_str(&entry);
    }
    text
}

/// Reads the promotion history, and what may have moved the primary from one node to the other.
pub fn read(cluster: &Cluster, from: &NodeName, to: &NodeName, deadline: Deadline) -> Result<Found, ClusterError> {
    let (resource, set) = (&cluster.resource, set_name(cluster));
    let clone = format!("//clone[primitive/@id='{resource}']/@id");
    let path = format!(
        "/cib/configuration/nodes|//cluster_property_set[@id='{set}']|//node_state[@uname='{from}']\
         |//rsc_location[@rsc={clone} or @rsc=//rsc_colocation[@with-rsc={clone}]/@rsc]"
    );
    let xml = super::query_cib(&path, deadline)?;
    let document = xml_document(&xml).map_err(|_| ClusterError::Output("cibadmin --query"))?;
    let root = document.root();
    let [record, history] = [record_name(cluster), name(cluster)].map(|name| find(root, "name", &name));
    Ok(Found {
        promotions: parse(history.and_then(|pair| pair.attribute("value")).unwrap_or_default()),
        causes: Causes { moved_by: moved_by(root, from, to), failure: failure(root, resource, from) },
        ids: [record, history].map(|pair| pair?.attribute("id").map(str::to_owned)),
    })
}

fn find<'a>(below: Node<'a, 'a>, attribute: &str, value: &str) -> Option<Node<'a, 'a>> {
    below.descendants().find(|element| element.attribute(attribute) == Some(value))
}

fn moved_by(root: Node, from: &NodeName, to: &NodeName) -> Option<String> {
    for node in root.descendants().filter(|element| element.attribute("uname") == Some(from.as_str())) {
        let value = |name| find(node, "name", name)?.attribute("value");
        if value("standby").is_some_and(is_true) {
            return Some(format!("{from} in standby mode"));
        }
        if value("shutdown").is_some_and(|time| time != "0") || node.attribute("expected") == Some("down") {
            return Some(format!("{from} shut down"));
        }
    }
    root.descendants().filter(|element| element.has_tag_name("rsc_location")).find_map(|location| {
        // With a lifetime, the node is named in a rule.
        let names = |node: &NodeName| ["node", "value"].iter().any(|key| find(location, key, node.as_str()).is_some());
        let id = location.attribute("id")?;
        let moves = (id.starts_with("cli-prefer-") && names(to)) || (id.starts_with("cli-ban-") && names(from));
        (moves && from != to).then(|| id.to_owned())
    })
}

/// Fencing wipes a node's results, so a lost node has none.
fn failure(root: Node, resource: &str, node: &NodeName) -> Option<String> {
    let result = find(root, "id", &format!("{resource}_last_failure_0"))?;
    let action = result.attribute("operation")?;
    match (result.attribute("rc-code")?, result.attribute("exit-reason").unwrap_or_default().trim_end()) {
        // A probe that found the instance running, or a degraded monitor.
        ("0" | "8" | "190" | "191", _) => None,
        ("7", _) => Some(format!("server down on {node}")),
        (_, "") => Some(format!("{action} failed on {node}")),
        (_, reason) => Some(format!("{action} failed on {node}: {reason}")),
    }
}

/// Writes the record, and the promotion history with one more entry, in one change.
///
/// Fails when the promotion history is in a newer format, or the write fails. It may still take effect.
pub fn write_with_record(
    cluster: &Cluster,
    found: &Found,
    entry: &Promotion,
    record: &Record,
    deadline: Deadline,
) -> Result<(), ClusterError> {
    let earlier =
        found.promotions.as_ref().map_err(|why| ClusterError::Unreadable(format!("the promotion history {why}")))?;
    let earlier = &earlier.entries[usize::from(earlier.of(record).is_some())..];
    let promotions = Promotions { entries: [std::slice::from_ref(entry), earlier].concat(), damaged: 0 };
    let [record_id, history_id] = &found.ids;
    let record = property_xml(cluster, record_id.as_deref(), &record_name(cluster), &record.to_string());
    let history = property_xml(cluster, history_id.as_deref(), &name(cluster), &LEDGER.encode(&promotions));
    write_properties(cluster, vec![record, history], deadline)
}

/// When the last of the addresses that follow the primary had started on this node, since the Unix epoch. `None` while
/// one has not. Without a known address, any resource that follows the primary may be one.
pub fn followers_started(cib: &Cib, definition: &Definition, node: &NodeName) -> Option<Duration> {
    let state = cib.root.at("status/node_state").into_iter().find(|state| state.get("uname") == node.as_str())?;
    let (results, mut last) = (state.all("lrm_rsc_op"), Duration::ZERO);
    let addresses: Vec<_> = address::of_primary(cib, definition).into_iter().map(|part| part.id).collect();
    for id in definition.followers.iter().filter(|id| addresses.is_empty() || addresses.contains(id)) {
        // A group has no results of its own.
        if !cib.root.all("primitive").iter().any(|primitive| primitive.get("id") == id) {
            continue;
        }
        let result = results.iter().find(|result| result.get("id") == format!("{id}_last_0"))?;
        if result.get("rc-code") != "0" || result.get("operation") == "stop" {
            return None;
        }
        if result.get("operation") == "start" {
            let number = |name| result.get(name).parse().unwrap_or(0);
            last = last.max(Duration::from_secs(number("last-rc-change")) + Duration::from_millis(number("exec-time")));
        }
    }
    Some(last)
}

/// Tells `successor` that the primary of a timeline is demoted at this time. `None` takes that back.
pub fn announce_handover(
    cluster: &Cluster,
    successor: &NodeName,
    handover: Option<(Timeline, Duration)>,
    deadline: Deadline,
) -> Result<(), ClusterError> {
    let handover = handover.map(|(timeline, at)| Handover { timeline, at });
    complete(attributes::begin_setting(cluster, &HANDOVER, handover.as_ref(), Some(successor)), deadline)
}

/// The handovers that were announced to any node.
pub fn announced_handover(cluster: &Cluster, deadline: Deadline) -> Result<Vec<(Timeline, Duration)>, ClusterError> {
    let handovers = attributes::values(cluster, &HANDOVER, deadline)?;
    Ok(handovers.into_iter().map(|(_, handover)| (handover.timeline, handover.at)).collect())
}

/// Tells `target` who asks for a switchover, and why. `None` takes that back.
pub fn set_intent(
    cluster: &Cluster,
    target: &NodeName,
    intent: Option<&Intent>,
    deadline: Deadline,
) -> Result<(), ClusterError> {
    complete(attributes::begin_setting(cluster, &INTENT, intent, Some(target)), deadline)
}

/// The intents that were left with any node.
pub fn intents(cluster: &Cluster, deadline: Deadline) -> Result<Vec<Intent>, ClusterError> {
    Ok(attributes::values(cluster, &INTENT, deadline)?.into_iter().map(|(_, intent)| intent).collect())
}

/// Tells `target` that an administrator asks for this site's ticket. `None` takes that back.
pub fn set_ticket_request(
    cluster: &Cluster,
    target: &NodeName,
    request: Option<&TicketRequest>,
    deadline: Deadline,
) -> Result<(), ClusterError> {
    complete(attributes::begin_setting(cluster, &ACTIVATION, request, Some(target)), deadline)
}

/// The requests for this site's ticket that were left with any node.
pub fn ticket_requests(cluster: &Cluster, deadline: Deadline) -> Result<Vec<TicketRequest>, ClusterError> {
    Ok(attributes::values(cluster, &ACTIVATION, deadline)?.into_iter().map(|(_, request)| request).collect())
}

/// The text of an intent without a reason.
impl Codec for TicketRequest {
    fn print(&self) -> String {
        Intent { leaving: self.leaving, until: self.until, who: self.who.clone(), why: None }.print()
    }

    fn parse(text: &str) -> Option<Self> {
        let Intent { leaving, until, who, .. } = Intent::parse(text)?;
        Some(TicketRequest { leaving, until, who })
    }
}

impl Codec for Intent {
    fn print(&self) -> String {
        let Intent { leaving, until, who, why } = self;
        let (who, why) = (stored_words(who).replace(' ', "_"), stored_words(why.as_deref().unwrap_or_default()));
        format!("{leaving} {until} {who} {why}").trim_end().to_owned()
    }

    fn parse(text: &str) -> Option<Intent> {
        let mut words = text.splitn(4, ' ');
        Some(Intent {
            leaving: words.next()?.parse().ok()?,
            until: words.next()?.parse().ok()?,
            who: from_stored_words(words.next()?),
            why: words.next().map(from_stored_words),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Newer;

    const HISTORY: &str = "9 srv2 2026-11-24T03:12:11Z switchover 5A/1F2C3058 srv1 800 root@srv3 kernel update; \
                          7 srv1 2026-10-02T08:00:41Z cold-start 31/9A000028 - - - -";

    #[test]
    fn a_history_is_written_as_it_was_read() {
        let entries = parse(HISTORY).unwrap().entries;
        assert_eq!((entries[0].why.as_deref(), entries[1].why.as_deref()), (Some("kernel update"), None));
        assert_eq!(history_text(&entries[0], &entries[1..]), HISTORY);
    }

    #[test]
    fn damage_costs_only_its_own_entry() {
        let read = parse(&format!("10 srv; {HISTORY};")).unwrap();
        assert_eq!((read.entries.len(), read.damaged), (2, 1));
        assert_eq!(parse(&format!("v2 {HISTORY}")), Err(Newer(2)));
        assert_eq!(parse(""), Ok(Promotions::default()));
    }

    #[test]
    fn no_reason_forges_an_entry_or_outgrows_the_bounds() {
        let short = parse(HISTORY).unwrap().entries.remove(1);
        let hostile = Promotion { why: Some(format!("\x1b\"\n; {}", HISTORY.repeat(99))), ..short.clone() };
        assert_eq!(parse(&history_text(&hostile, &[])).unwrap().entries.len(), 1);
        let text = history_text(&hostile, &vec![hostile.clone(); 50]);
        assert!(text.len() <= MAX_BYTES && !text.contains(['\x1b', '"', '\n']), "{text}");
        assert_eq!(parse(&history_text(&hostile, &vec![short; 50])).unwrap().entries.len(), MAX_ENTRIES);
    }

    #[test]
    fn causes_are_those_of_the_two_nodes() {
        let (from, to) = ("a".parse().unwrap(), "b".parse().unwrap());
        for (xml, cause) in [
            (r#"<node uname="a"><nvpair name="standby" value="on"/></node>"#, Some("a in standby mode")),
            (r#"<node uname="c"><nvpair name="standby" value="on"/></node>"#, None),
            (r#"<node_state uname="a" expected="down"/>"#, Some("a shut down")),
            (r#"<rsc_location id="cli-prefer-x"><expression value="b"/></rsc_location>"#, Some("cli-prefer-x")),
            (r#"<rsc_location id="cli-ban-x-on-c" node="c"/>"#, None),
            (r#"<op id="pg_last_failure_0" operation="monitor" rc-code="7"/>"#, Some("server down on a")),
            (r#"<op id="pg_last_failure_0" operation="monitor" rc-code="191"/>"#, None),
        ] {
            let document = xml_document(xml).unwrap();
            let found = moved_by(document.root(), &from, &to).or(failure(document.root(), "pg", &from));
            assert_eq!(found.as_deref(), cause, "{xml}");
        }
    }

    #[test]
    fn an_intent_is_written_as_it_was_read() {
        for text in ["8 2026-11-24T03:22:09Z root@srv3 kernel update", "8 2026-11-24T03:22:09Z root@srv3"] {
            assert_eq!(Intent::parse(text).unwrap().print(), text);
            assert_eq!(Intent::parse(&format!("v2 {text}")), None);
        }
    }
}
