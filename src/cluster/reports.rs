//! What the nodes report for the administrator's commands.
//!
//! # The instance
//!
//! What a node tells about its instance: the private attribute `pgbaton-<resource>-about`.
//!
//! The text is a list of fields, `agent=0.1.0|version=15.8|pending=max_connections:100:200 shared_buffers`. Empty fields
//! are left out, and unknown ones are ignored.
//!
//! # The reason for a state
//!
//! The private attribute `pgbaton-<resource>-reason`: `<state>|<reason>`. It holds only while the node shows that state, so
//! it is never removed. In the public attribute, each change of the reason would start a transition.
//!
//! # Replication lag
//!
//! The primary's private attribute `pgbaton-<resource>-lag`: `<node> <behind> <unreplayed>` for each standby, with
//! commas between them. The numbers are the upper bounds of [`crate::policy::standby::lag`].
//!
//! # Directories kept aside
//!
//! What a node has kept aside: its permanent attribute `pgbaton-<resource>-kept`, which only that node writes.
//!
//! Entries are separated by `;`, newest first, each as `<name> <bytes or -> commits|no-commits`. What an upgrade has kept
//! ends with `whole|linked <major version>`, which earlier releases ignore.

pub(super) mod field;
pub mod next_start;
pub mod unreached;
pub mod warnings;

use std::collections::BTreeMap;

use self::field::plain;
use super::cib::Cib;
use super::formats::{self, free_text};
use super::safety_records::write_permanent;
use super::table::{ABOUT, KEPT, LAG, REASON};
use super::{Cluster, ClusterError, attributes, complete};
use crate::policy::condition::Reasons;
use crate::policy::next_start::NextStart;
use crate::policy::reachability::Reachability;
use crate::policy::standby::lag::Lag;
use crate::sys::Deadline;
use crate::types::{About, HbaReport, KeptAside, KeptVersion, LostCommits, NodeName, Pending, Reply, Timeline};

/// What each node has published. The value of a stopped instance stays until its node leaves the cluster. All texts are
/// printable ASCII.
pub fn read_about(cluster: &Cluster, deadline: Deadline) -> Result<BTreeMap<NodeName, About>, ClusterError> {
    let entries = attributes::texts(cluster, &ABOUT, deadline)?.into_iter().filter_map(|entry| {
        let about = formats::decode_with(cluster, &ABOUT, Some(&entry.node), &entry.value, parse_about)?.ok()?;
        Some((entry.node, about))
    });
    Ok(entries.collect())
}

/// Publishes this node's [`about_text`].
pub fn publish_about(cluster: &Cluster, text: &str, deadline: Deadline) -> Result<(), ClusterError> {
    complete(attributes::begin_setting_text(cluster, &ABOUT, Some(text), None), deadline)
}

/// The states that the nodes have explained, each with its reason.
pub fn read_reasons(cluster: &Cluster, deadline: Deadline) -> Result<Reasons, ClusterError> {
    let entries = attributes::texts(cluster, &REASON, deadline)?.into_iter().filter_map(|entry| {
        let (state, reason) = entry.value.split_once('|')?;
        Some((entry.node, (state.to_owned(), plain(reason))))
    });
    Ok(entries.collect())
}

/// Publishes why this node's instance is in that state.
pub fn publish_reason(cluster: &Cluster, state: &str, reason: &str, deadline: Deadline) -> Result<(), ClusterError> {
    let text = format!("{state}|{}", plain(reason));
    complete(attributes::begin_setting_text(cluster, &REASON, Some(&text), None), deadline)
}

/// The attribute's value.
pub fn about_text(about: &About) -> String {
    let sizes = about.sizes.iter().map(|(name, value)| format!("{name}:{value}"));
    let pending = about.pending.iter().map(|Pending { name, values }| match values {
        Some((running, configured)) => format!("{name}:{running}:{configured}"),
        None => name.clone(),
    });
    let reply = about.reply.as_ref().map(|(id, reply)| match reply {
        Reply::Done => format!("{id} done"),
        Reply::Refused(why) => format!("{id} refused {why}"),
        Reply::Failed(why) => format!("{id} failed {why}"),
        Reply::Untimely(clock) => format!("{id} untimely {clock}"),
    });
    let fields = [
        ("version", about.version.clone()),
        ("timeline", about.timeline.map(|timeline| timeline.to_string())),
        ("sizes", Some(sizes.collect::<Vec<_>>().join(" "))),
        ("pending", Some(pending.collect::<Vec<_>>().join(" "))),
        ("settings", about.settings.map(|digest| digest.to_string())),
        ("refusal", about.refusal.clone()),
        ("overridden", Some(about.overridden.join(" "))),
        ("reply", reply),
    ];
    fields.iter().fold(format!("agent={}", about.agent), |text, (key, value)| match value.as_deref() {
        None | Some("") => text,
        Some(value) => format!("{text}|{key}={}", plain(value)),
    })
}

/// Reads the attribute's value.
pub fn parse_about(text: &str) -> Option<About> {
    let field = |key: &str| text.split('|').find_map(|field| field.strip_prefix(key)?.strip_prefix('=')).map(plain);
    let size = |word: &str| word.split_once(':').map(|(name, value)| (name.to_owned(), value.to_owned()));
    Some(About {
        agent: field("agent").filter(|_| text.starts_with("agent="))?,
        version: field("version"),
        timeline: field("timeline").and_then(|number| number.parse().ok()).map(Timeline),
        sizes: field("sizes").unwrap_or_default().split(' ').filter_map(size).collect(),
        pending: field("pending").unwrap_or_default().split_whitespace().map(parse_pending).collect(),
        settings: field("settings").and_then(|digest| digest.parse().ok()),
        refusal: field("refusal"),
        overridden: field("overridden").unwrap_or_default().split_whitespace().map(str::to_owned).collect(),
        reply: field("reply").as_deref().and_then(parse_reply),
    })
}

/// Adds the field about `pg_hba.conf` to an [`about_text`].
pub fn with_hba(about: String, report: &str) -> String {
    if report.is_empty() { about } else { format!("{about}|hba={}", plain(report)) }
}

/// That field of each node that has it.
pub fn read_hba(cluster: &Cluster, deadline: Deadline) -> Result<BTreeMap<NodeName, HbaReport>, ClusterError> {
    let all = read_about_files(cluster, deadline)?.into_iter();
    Ok(all.filter_map(|(node, (hba, _))| Some((node, hba?))).collect())
}

/// Adds the field by which a drill knows that the machine was reset.
pub fn with_boot(about: String, id: &str) -> String {
    if id.is_empty() { about } else { format!("{about}|boot={}", plain(id)) }
}

/// That field of an [`about_text`].
pub fn parse_boot(about: &str) -> Option<String> {
    about.split('|').find_map(|field| field.strip_prefix("boot=")).map(plain)
}

/// That field of each node that has it.
pub fn read_boots(cluster: &Cluster, deadline: Deadline) -> Result<BTreeMap<NodeName, String>, ClusterError> {
    let entries = attributes::texts(cluster, &ABOUT, deadline)?.into_iter();
    Ok(entries.filter_map(|entry| Some((entry.node, parse_boot(&entry.value)?))).collect())
}

/// What each node tells about its files: that field, and those of [`next_start`].
pub fn read_about_files(
    cluster: &Cluster,
    deadline: Deadline,
) -> Result<BTreeMap<NodeName, (Option<HbaReport>, NextStart)>, ClusterError> {
    let hba = |text: &str| HbaReport::parse(&plain(text.split('|').find_map(|field| field.strip_prefix("hba="))?));
    let entries = attributes::texts(cluster, &ABOUT, deadline)?.into_iter();
    Ok(entries.map(|entry| (entry.node, (hba(&entry.value), next_start::parse(&entry.value)))).collect())
}

/// The field of [`unreached`] of each node that has it.
pub fn read_reachability(cluster: &Cluster, deadline: Deadline) -> Result<Reachability, ClusterError> {
    let entries = attributes::texts(cluster, &ABOUT, deadline)?.into_iter();
    let all = entries.map(|entry| (entry.node, unreached::parse(&entry.value)));
    Ok(Reachability(all.filter(|(_, failures)| !failures.is_empty()).collect()))
}

fn parse_pending(word: &str) -> Pending {
    let (name, values) = word.split_once(':').unwrap_or((word, ""));
    let values = values.split_once(':').and_then(|(running, next)| running.parse().ok().zip(next.parse().ok()));
    Pending { name: name.to_owned(), values }
}

fn parse_reply(text: &str) -> Option<(u64, Reply)> {
    let (id, rest) = text.split_once(' ')?;
    let reply = match rest.split_once(' ').unwrap_or((rest, "")) {
        ("done", _) => Reply::Done,
        ("refused", why) => Reply::Refused(why.to_owned()),
        ("failed", why) => Reply::Failed(why.to_owned()),
        ("untimely", clock) => Reply::Untimely(clock.parse().ok()?),
        _ => return None,
    };
    Some((id.parse().ok()?, reply))
}

/// The attribute's value.
pub fn lag_text(lags: &[Lag]) -> String {
    let entry = |Lag { node, behind, unreplayed }: &Lag| format!("{node} {behind} {unreplayed}");
    lags.iter().map(entry).collect::<Vec<_>>().join(",")
}

/// Reads the attribute's value; empty unless all of it can be read.
pub fn parse_lag(text: &str) -> Vec<Lag> {
    let entry = |text: &str| {
        let [node, behind, unreplayed] = text.split(' ').collect::<Vec<_>>()[..] else { return None };
        Some(Lag { node: node.parse().ok()?, behind: behind.parse().ok()?, unreplayed: unreplayed.parse().ok()? })
    };
    text.split(',').map(entry).collect::<Option<_>>().unwrap_or_default()
}

/// Publishes this primary's [`lag_text`].
pub fn publish_lag(cluster: &Cluster, text: &str, deadline: Deadline) -> Result<(), ClusterError> {
    let value = Some(text).filter(|text| !text.is_empty());
    complete(attributes::begin_setting_text(cluster, &LAG, value, None), deadline)
}

/// What each node has published. A demotion leaves the attribute, so only the primary's means anything.
pub fn read_lag(cluster: &Cluster, deadline: Deadline) -> Result<Vec<(NodeName, Vec<Lag>)>, ClusterError> {
    Ok(attributes::texts(cluster, &LAG, deadline)?
        .into_iter()
        .map(|entry| (entry.node, parse_lag(&entry.value)))
        .collect())
}

/// There are usually far fewer, but nothing bounds those that only a person removes.
const MAX_KEPT: usize = 20;

/// Replaces a node's list. An unchanged one starts no transition.
pub fn publish_kept(
    cluster: &Cluster,
    node: &NodeName,
    kept: &[KeptAside],
    deadline: Deadline,
) -> Result<(), ClusterError> {
    let text = (!kept.is_empty()).then(|| kept_text(kept));
    complete(write_permanent(&kept_attribute(cluster), node, text.as_deref()), deadline)
}

/// The lists of the nodes that have one, present or not; `None` for one that is damaged or in a newer format.
pub fn read_kept(cluster: &Cluster, cib: &Cib) -> Vec<(NodeName, Option<Vec<KeptAside>>)> {
    let (name, nodes) = (kept_attribute(cluster), cib.node_attributes().into_iter());
    nodes.filter_map(|(node, attributes)| Some((node.parse().ok()?, parse_kept(attributes.get(&name)?)))).collect()
}

fn kept_attribute(cluster: &Cluster) -> String {
    KEPT.name(&cluster.resource)
}

fn kept_text(kept: &[KeptAside]) -> String {
    let entry = |kept: &KeptAside| {
        let bytes = kept.bytes.map_or_else(|| "-".to_owned(), |bytes| bytes.to_string());
        // 0.5.0 takes any word but the first for "commits".
        let commits = match kept.commits {
            LostCommits::None => "no-commits".to_owned(),
            LostCommits::Unacknowledged(count) => format!("unacknowledged={count}"),
            LostCommits::MaybeAcknowledged(count) => format!("commits={count}"),
            LostCommits::Unknown => "commits".to_owned(),
        };
        let version = match kept.version {
            Some(KeptVersion { major, is_linked: true }) => format!(" linked {major}"),
            Some(KeptVersion { major, is_linked: false }) => format!(" whole {major}"),
            None => String::new(),
        };
        format!("{} {bytes} {commits}{version}", free_text(&kept.name).replace(' ', "?"))
    };
    kept.iter().take(MAX_KEPT).map(entry).collect::<Vec<_>>().join("; ")
}

fn parse_commits(word: &str) -> LostCommits {
    match word.split_once('=').map(|(kind, count)| (kind, count.parse())) {
        Some(("unacknowledged", Ok(count))) => LostCommits::Unacknowledged(count),
        Some(("commits", Ok(count))) => LostCommits::MaybeAcknowledged(count),
        None if word == "no-commits" => LostCommits::None,
        Some(_) | None => LostCommits::Unknown,
    }
}

fn parse_kept(text: &str) -> Option<Vec<KeptAside>> {
    let entry = |text: &str| {
        let mut words = text.split_whitespace();
        let (name, bytes) = (free_text(words.next()?), words.next()?.parse().ok());
        let commits = parse_commits(words.next()?);
        let version = match (words.next(), words.next().and_then(|major| major.parse().ok())) {
            (Some(kind @ ("whole" | "linked")), Some(major)) => {
                Some(KeptVersion { major, is_linked: kind == "linked" })
            }
            _ => None,
        };
        Some(KeptAside { name, bytes, commits, version })
    };
    formats::newer_version(text).is_none().then(|| text.split(';').map(entry).collect())?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_is_read_as_it_is_written() {
        let all =
            "agent=1|version=15.8|timeline=3|sizes=a:1|pending=a:1:2 b|settings=7|refusal=x = 1 is bad|overridden=c d";
        for reply in ["", "|reply=5 done", "|reply=5 refused a b", "|reply=5 failed a b", "|reply=5 untimely 9"] {
            let written = format!("{all}{reply}");
            assert_eq!(about_text(&parse_about(&written).unwrap()), written);
        }
        assert_eq!(parse_about(all).unwrap().pending[0], Pending { name: "a".to_owned(), values: Some((1, 2)) });
    }

    #[test]
    fn a_new_field_is_ignored_and_a_new_format_is_not_read() {
        assert_eq!(parse_about("agent=|timelines=4"), Some(About::default()));
        assert_eq!(parse_about("v2 x|agent=1"), None);
    }

    #[test]
    fn a_reason_cannot_forge_a_field() {
        let about = About { refusal: Some("\"\n\x1b|reply=5 done".to_owned()), ..About::default() };
        assert_eq!(about_text(&about), "agent=|refusal='??;reply=5 done");
    }

    #[test]
    fn a_list_is_written_as_it_was_read() {
        let list = "20261121T224002Z-7-4F-3000148 16777216 commits; 20261002T080041Z-3-0-0 - no-commits; \
                    20261003T080041Z-3-0-0 7 no-commits whole 15; 20261004T080041Z-3-0-0 7 no-commits linked 15; \
                    20261005T080041Z-3-0-1 7 commits=95; 20261006T080041Z-3-0-1 7 unacknowledged=2";
        let kept = parse_kept(list).unwrap();
        assert_eq!(kept_text(&kept), list);
        assert_eq!(kept[3].version, Some(KeptVersion { major: 15, is_linked: true }));
        assert_eq!(kept[0].since().unwrap().plain(), "2026-11-21 22:40:02");
        assert_eq!((kept[0].fork().unwrap().end, kept[1].fork()), ("4F/3000148".parse().unwrap(), None));
        assert_eq!((parse_kept("a typo"), parse_kept(&format!("v2 {list}"))), (None, None));
    }
}
