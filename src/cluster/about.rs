//! What a node tells about its instance: the private attribute `pgbaton-<resource>-about`.
//!
//! The text is a list of fields, `agent=0.1.0|version=15.8|pending=max_connections:100:200 shared_buffers`. Empty fields
//! are left out, and unknown ones are ignored.

use std::collections::BTreeMap;

use super::{Cluster, ClusterError, attributes, complete, formats};
use crate::sys::Deadline;
use crate::types::{About, NodeName, Pending, Reply, Timeline};

/// The most characters of one field.
const LONGEST: usize = 4000;

/// What each node has published. The value of a stopped instance stays until its node leaves the cluster. All texts are
/// printable ASCII.
///
/// # Errors
/// When the attribute daemon does not answer.
pub fn read_all(cluster: &Cluster, deadline: Deadline) -> Result<BTreeMap<NodeName, About>, ClusterError> {
    let name = name(cluster);
    let entries = attributes::read(&name, deadline)?.into_iter().filter_map(|entry| {
        let about = formats::read_current(cluster, &name, Some(&entry.node), &entry.value, parse)?;
        Some((entry.node, about))
    });
    Ok(entries.collect())
}

/// Publishes this node's [`text`].
///
/// # Errors
/// When the attribute daemon does not answer.
pub fn publish(cluster: &Cluster, text: &str, deadline: Deadline) -> Result<(), ClusterError> {
    complete(attributes::begin_writing(cluster, &name(cluster), Some(text), None, true), deadline)
}

fn name(cluster: &Cluster) -> String {
    format!("pgbaton-{}-about", cluster.resource)
}

/// The attribute's value.
#[must_use]
pub fn text(about: &About) -> String {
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
#[must_use]
pub fn parse(text: &str) -> Option<About> {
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

/// A field may quote the server, which must not be able to end the field, the value or the line.
fn plain(text: &str) -> String {
    let harmless = |c| match c {
        '"' => '\'',
        '|' => ';',
        ' '..='~' => c,
        _ => '?',
    };
    text.chars().take(LONGEST).map(harmless).collect()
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
            assert_eq!(text(&parse(&written).unwrap()), written);
        }
        assert_eq!(parse(all).unwrap().pending[0], Pending { name: "a".to_owned(), values: Some((1, 2)) });
    }

    #[test]
    fn a_new_field_is_ignored_and_a_new_format_is_not_read() {
        assert_eq!(parse("agent=|timelines=4"), Some(About::default()));
        assert_eq!(parse("v2 x|agent=1"), None);
    }

    #[test]
    fn a_reason_cannot_forge_a_field() {
        let about = About { refusal: Some("\"\n\x1b|reply=5 done".to_owned()), ..About::default() };
        assert_eq!(text(&about), "agent=|refusal='??;reply=5 done");
    }
}
