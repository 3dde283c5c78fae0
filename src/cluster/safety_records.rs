//! The safety records, which outlive every agent, every node and a restart of the whole cluster: the record of the last
//! primary, and the permanent node attributes. Elections depend on them. One call reads them all.
//!
//! | attribute of a node | text | meaning |
//! |---|---|---|
//! | `pgbaton-<resource>-left` | `1 <timeline> <lsn> <time> [<system identifier>]` | final position: the node was stopped, and has the WAL record that begins there |
//! | the same | `2 <timeline> <lsn> <time> <system identifier> <lsn>` | the same of a primary, whose synchronous standbys had confirmed its WAL up to the second LSN |
//! | the same | `3`, the same, and `<timeline>` | with the timeline of that LSN; without it, a reader demands no less WAL of a candidate |
//! | the same | `1 <timeline> <lsn> given-up` | an administrator has given up the node's WAL up to there |
//! | `pgbaton-<resource>-lacks` | `1 <timeline or -> <lsn or -> <time> <why>` | disqualification: the node lacks what was written after that position |
//!
//! The record's property set may also hold `pgbaton-<resource>-announced`, as `1 <timeline>`. A promotion writes it when neither
//! its own file nor another node could store the number of the timeline that it was about to create. A primary removes it once
//! the record has that timeline or a later one.
//!
//! Permanent attributes are part of the configuration, so every change starts a new transition. They are therefore written and
//! removed rarely, and never between a demotion and the promotion that follows it.
//!
//! The leading number is a revision: a later one may only append words, so any number is accepted. [`super::formats`] has the
//! rules for texts that cannot be read. An agent from before `given-up` reads that word as a time and keeps waiting for the node;
//! the command that it names, which removes the attribute, still works for it.

use super::table::{ANNOUNCED, Announced, Codec, DISQUALIFICATION, FINAL_POSITION, RANK, RECORD, Row};
use super::{Cluster, ClusterError, ballots, formats, record, sync_record};
use crate::policy::election::candidacy::Disqualification;
use crate::policy::election::records::Records;
use crate::policy::election::words::Commands;
use crate::policy::sync::rollback::Found;
use crate::sys::{Deadline, Program, Running, now};
use crate::types::xml_document;
use crate::types::{Moment, NodeName, Position, Recorded, Stored, SystemId, is_true};

/// Stands in place of the time in a final position that was given up.
const GIVEN_UP: &str = "given-up";

/// What defines a remote node, and a guest node. Neither has a `node` element until it gets a permanent attribute.
const REMOTE: &str = "/cib/configuration/resources//*[@provider='pacemaker' and @type='remote' or @name='remote-node']";

/// Reads the record and the permanent attributes. It is no error if there are none.
pub fn read(cluster: &Cluster, deadline: Deadline) -> Result<Records, ClusterError> {
    read_with_copy(cluster, deadline).map(|(records, _)| records)
}

/// Like `read`, with what was found of the record of synchronous commits.
pub fn read_with_copy(cluster: &Cluster, deadline: Deadline) -> Result<(Records, Found), ClusterError> {
    let (record, announced) = (record::record_name(cluster), record::announced_name(cluster));
    let names = format!("@name='{record}' or @name='{announced}' or @name='{}'", sync_record::name(cluster));
    let path = format!(
        "/cib/configuration/nodes|/cib/configuration/crm_config//nvpair[{names}]|{REMOTE}|{}",
        sync_record::EPOCHS_AND_COPIES
    );
    let text = super::query_cib(&path, deadline)?;
    read_records(cluster, &text, || sync_record::admin_epoch(deadline))
}

/// What is on record, with the record of synchronous commits that binds an election.
pub(super) fn read_records(
    cluster: &Cluster,
    xml: &str,
    admin_epoch: impl FnOnce() -> Result<u32, ClusterError>,
) -> Result<(Records, Found), ClusterError> {
    let mut found = Found::default();
    let mut records = parse(cluster, xml, &mut found)?;
    found.recorded = records.sync_record.clone();
    found.nodes = records.nodes.iter().chain(&records.remote).cloned().collect();
    if !found.is_intact()
        && let Some((system, sync_record)) = found.replacement(admin_epoch()?)
    {
        records.sync_record = Recorded::Present(system, sync_record);
    }
    Ok((records, found))
}

fn parse(cluster: &Cluster, xml: &str, found: &mut Found) -> Result<Records, ClusterError> {
    let document = xml_document(xml).map_err(|_| ClusterError::Output("cibadmin --query"))?;
    let mut records = Records::default();
    for pair in document.descendants().filter(|element| element.has_tag_name("nvpair")) {
        let (name, value) = (pair.attribute("name").unwrap_or_default(), pair.attribute("value").unwrap_or_default());
        if name == record::record_name(cluster) {
            records.record = read_entry(cluster, &mut records, Stored::Record, (&RECORD, None), value, Codec::parse);
        } else if name == record::announced_name(cluster) {
            let announced =
                read_entry(cluster, &mut records, Stored::Announced, (&ANNOUNCED, None), value, Codec::parse);
            records.announced = announced.map(|Announced(timeline)| timeline);
        }
        sync_record::enter_epoch_or_copy(cluster, name, value, found);
        let holder = pair.ancestors().find(|element| element.has_tag_name("node"));
        if holder.is_none() && name == sync_record::name(cluster) {
            records.sync_record = sync_record::parse(value);
        }
        let Some(node) = holder.and_then(|node| node.attribute("uname")?.parse::<NodeName>().ok()) else { continue };
        if name == left_name(cluster) {
            match read_entry(
                cluster,
                &mut records,
                Stored::FinalPosition(node.clone()),
                (&FINAL_POSITION, Some(&node)),
                value,
                position,
            ) {
                Some(at) if value.split_whitespace().nth(3) == Some(GIVEN_UP) => {
                    records.given_up.insert(node, at);
                }
                Some(at) => {
                    let system = value.split_whitespace().nth(4).and_then(|word| word.parse().ok());
                    records.confirmed.extend(confirmed(value, at).map(|confirmed| (node.clone(), confirmed)));
                    records.final_positions.push((node, at, system));
                }
                None => {}
            }
        } else if name == disqualification_name(cluster) && !value.trim().is_empty() {
            records.disqualifications.insert(node, disqualification(value));
        } else if name == RANK.name(&cluster.resource) {
            let rank = formats::decode_with(cluster, &RANK, Some(&node), value.trim(), sync_record::parse_rank);
            records.ranks.extend(rank.and_then(Result::ok).map(|rank| (node, rank)));
        } else if name == "maintenance" && is_true(value) {
            records.in_maintenance.push(node);
        }
    }
    // Remote and guest nodes do not count for quorum; they have a type of their own.
    let members = document.descendants().filter(|element| element.has_tag_name("node"));
    let members = members.filter(|node| node.attribute("type").is_none_or(|kind| kind == "member" || kind == "normal"));
    records.nodes = members.filter_map(|node| node.attribute("uname")?.parse().ok()).collect();
    records.remote = document.descendants().filter_map(|element| remote_node(element)?.parse().ok()).collect();
    Ok(records)
}

fn remote_node<'a>(element: roxmltree::Node<'a, '_>) -> Option<&'a str> {
    match element.tag_name().name() {
        "primitive" if element.attribute("type") == Some("remote") => element.attribute("id"),
        "nvpair" if element.attribute("name") == Some("remote-node") => element.attribute("value"),
        _ => None,
    }
}

/// Starts recording the final position of a stopped node, with its database's system identifier and the position
/// that its standbys had confirmed. `None` removes it.
pub fn begin_writing_final_position(
    cluster: &Cluster,
    node: &NodeName,
    left: Option<(Position, Option<SystemId>, Option<Position>)>,
) -> Result<Running, ClusterError> {
    let value = left.map(|(at, system, confirmed)| final_position_text(at, system, confirmed));
    write_permanent(&left_name(cluster), node, value.as_deref())
}

fn confirmed(text: &str, left: Position) -> Option<Position> {
    let mut words = text.split_whitespace().skip(5);
    let end = words.next()?.parse().ok()?;
    Some(Position { end, timeline: words.next().map_or(Some(left.timeline), |word| word.parse().ok())? })
}

fn final_position_text(at: Position, system: Option<SystemId>, confirmed: Option<Position>) -> String {
    let common = format!("{} {} {}", at.timeline, at.end, Moment::from(now()).compact());
    match (system, confirmed) {
        (Some(system), Some(confirmed)) => format!("3 {common} {system} {} {}", confirmed.end, confirmed.timeline),
        (Some(system), None) => format!("1 {common} {system}"),
        (None, _) => format!("1 {common}"),
    }
}

/// The command by which an administrator gives up a stopped node's WAL up to its final position. Removing the attribute
/// would not be enough: the node's next failed start would write it again.
pub fn give_up_command(cluster: &Cluster, node: &NodeName, left: Position) -> String {
    format!(
        "crm_attribute --type nodes --node {node} --name {} --update \"{}\"",
        left_name(cluster),
        given_up_text(left)
    )
}

pub(super) fn given_up_text(Position { timeline, end }: Position) -> String {
    format!("1 {timeline} {end} {GIVEN_UP}")
}

/// Starts disqualifying a node from promotion. `None` reinstates it.
pub fn begin_writing_disqualification(
    cluster: &Cluster,
    node: &NodeName,
    disqualification: Option<&Disqualification>,
) -> Result<Running, ClusterError> {
    let value = disqualification.map(|Disqualification { from, since, why }| match from {
        Some(at) => format!("1 {} {} {since} {why}", at.timeline, at.end),
        None => format!("1 - - {since} {why}"),
    });
    write_permanent(&disqualification_name(cluster), node, value.as_deref())
}

/// The command by which an administrator reinstates a node, giving up the WAL that it lacks.
pub fn reinstate_command(cluster: &Cluster, node: &NodeName) -> String {
    removal(&disqualification_name(cluster), node)
}

/// The command that removes an entry.
pub fn remove_command(cluster: &Cluster, entry: &Stored) -> String {
    match entry {
        Stored::Record => record::remove_command(cluster),
        Stored::Announced => record::remove_announced_command(cluster),
        Stored::SyncRecord => sync_record::remove_command(cluster),
        Stored::FinalPosition(node) => removal(&left_name(cluster), node),
        Stored::Ballot(node) => formats::remove_command(&ballots::name(cluster), node),
    }
}

fn removal(name: &str, node: &NodeName) -> String {
    format!("crm_attribute --type nodes --node {node} --name {name} --delete")
}

pub(super) fn write_permanent(name: &str, node: &NodeName, value: Option<&str>) -> Result<Running, ClusterError> {
    let tool = Program::new("crm_attribute").args(["--type", "nodes", "--node", node.as_str(), "--name", name]);
    let tool = match value {
        Some(value) => tool.args(["--update", value]),
        None => tool.arg("--delete"),
    };
    Ok(tool.spawn()?)
}

pub(super) fn disqualification_name(cluster: &Cluster) -> String {
    DISQUALIFICATION.name(&cluster.resource)
}

pub(super) fn left_name(cluster: &Cluster) -> String {
    FINAL_POSITION.name(&cluster.resource)
}

/// A newer value is entered in `records`.
fn read_entry<T>(
    cluster: &Cluster,
    records: &mut Records,
    entry: Stored,
    (row, node): (&Row, Option<&NodeName>),
    value: &str,
    parse: fn(&str) -> Option<T>,
) -> Option<T> {
    formats::decode_with(cluster, row, node, value.trim(), parse)?
        .map_err(|why| records.unreadable.push((entry, why)))
        .ok()
}

/// `<revision> <timeline> <lsn>`; the rest is ignored.
pub(super) fn position(text: &str) -> Option<Position> {
    let mut words = text.split_whitespace();
    words.next()?.parse::<u32>().ok()?;
    Some(Position { timeline: words.next()?.parse().ok()?, end: words.next()?.parse().ok()? })
}

/// `<revision> <timeline> <lsn> <time> <why>`. Any other text disqualifies, too, and is quoted as the reason.
fn disqualification(text: &str) -> Disqualification {
    let words: Vec<_> = text.trim().splitn(5, ' ').collect();
    let word = |number: usize| words.get(number).copied().filter(|word| !word.is_empty());
    Disqualification {
        from: position(text),
        since: word(3).unwrap_or("an unknown time").to_owned(),
        why: word(4).map_or_else(|| format!("'{text}'"), str::to_owned),
    }
}

/// What `pgbaton accept-loss` does, by Pacemaker's own tools.
impl Commands for Cluster {
    fn give_up(&self, node: &NodeName, until: Position) -> String {
        give_up_command(self, node, until)
    }

    fn reinstate(&self, node: &NodeName) -> String {
        reinstate_command(self, node)
    }

    fn remove(&self, entry: &Stored) -> String {
        remove_command(self, entry)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::types::{Lsn, Newer, Timeline};

    /// From Pacemaker 2.1.5, in the order of its answer.
    const ANSWER: &str = r#"<xpath-query>
  <nvpair id="pgbaton-pgsql-pgbaton-pgsql-record" name="pgbaton-pgsql-record" value="741 srv1 1@0/0"/>
  <nodes>
    <node id="1" uname="srv1"/>
    <node id="2" uname="srv2">
      <instance_attributes id="nodes-2">
        <nvpair id="nodes-2-pgbaton-pgsql-left" name="pgbaton-pgsql-left" value="1 3 0/5000000 20261124T080000Z"/>
        <nvpair id="nodes-2-pgbaton-pgsql-lacks" name="pgbaton-pgsql-lacks" value="1 3 0/4000000 20261124T070000Z it was away"/>
        <nvpair id="nodes-2-pgbaton-pgsql2-left" name="pgbaton-pgsql2-left" value="1 9 0/9000000 20261124T080000Z"/>
      </instance_attributes>
    </node>
    <node id="remote1" uname="remote1" type="remote"/>
  </nodes>
  <primitive id="remote1" class="ocf" provider="pacemaker" type="remote"/>
  <nvpair id="vm-remote-node" name="remote-node" value="guest1"/>
</xpath-query>"#;

    fn records(xml: &str) -> Result<Records, ClusterError> {
        read_records(&Cluster::new("pgsql"), xml, || Ok(9)).map(|(records, _)| records)
    }

    #[test]
    fn a_record_of_synchronous_commits_that_was_replaced_does_not_bind() {
        for (others, binding) in [
            ("", "2 of a, b"),
            ("pgsql-sync-epoch=9", "2 of a, b"),
            ("pgsql-sync-epoch=8", "1 of a, b, c"),
            ("pgsql-sync-epoch=8;other-sync-epoch=9", "2 of a, b"),
            ("pgsql-sync-epoch=8;pgsql-sync-copy=9 741 1 a", "1 of a"),
            ("pgsql-sync-copy=8 741 1 a;other-sync-copy=9 5 1 c", "1 of a"),
            ("pgsql-sync-copy=8 741 1 a", "1 of a, b, c"),
            ("other-sync-copy=9 5 1 c", "2 of a, b"),
        ] {
            let pairs = others.split_terminator(';').chain(["pgsql-sync=741 2 a,b"]);
            let pairs = pairs.map(|pair| format!("<nvpair name='pgbaton-{}'/>", pair.replace('=', "' value='")));
            let xml = format!("<all><node uname='b'/><node uname='c'/>{}</all>", pairs.collect::<Vec<_>>().concat());
            assert_eq!(records(&xml).unwrap().sync_record.present().unwrap().to_string(), binding, "{others}");
        }
    }

    #[test]
    fn what_version_2_1_answers() {
        let records = records(ANSWER).unwrap();
        assert_eq!(records.record.unwrap().to_string(), "741 srv1 1@0/0");
        let at = Position { timeline: Timeline(3), end: Lsn(0x500_0000) };
        assert_eq!(records.final_positions, [("srv2".parse().unwrap(), at, None)]);
        assert_eq!(records.disqualifications.len(), 1);
        let words = "it lacks what was written after 0/4000000 on timeline 3, since 20261124T070000Z: it was away";
        assert_eq!(records.disqualifications[&"srv2".parse().unwrap()].to_string(), words);
        assert_eq!(records.nodes.iter().map(NodeName::as_str).collect::<Vec<_>>(), ["srv1", "srv2"]);
        assert_eq!(records.remote.iter().map(NodeName::as_str).collect::<Vec<_>>(), ["remote1", "guest1"]);
    }

    #[test]
    fn what_a_person_gave_up_binds_nobody() {
        let node = "srv2".parse().unwrap();
        let read = |value: &str| {
            let pair = format!("<nvpair name='pgbaton-pgsql-left' value='{value}'/>");
            records(&format!("<nodes><node uname='srv2'>{pair}</node></nodes>")).unwrap()
        };
        let at = Position { timeline: Timeline(3), end: Lsn(0x500_0000) };
        let command = give_up_command(&Cluster::new("pgsql"), &node, at);
        let value = command.split('"').nth(1).unwrap();
        let given_up = read(value);
        assert_eq!((given_up.final_positions.len(), given_up.given_up.get(&node)), (0, Some(&at)), "{command}");
        assert!(given_up.has_final_position(&node) && given_up.is_given_up(&node, at));
        for (value, binds) in [
            ("1 3 0/5000000", 1),
            ("1 3 0/5000000 20261124T080000Z given-up", 1),
            ("2 3 0/5000000 given-up by x", 0),
            ("given-up", 0),
        ] {
            assert_eq!(read(value).final_positions.len(), binds, "{value}");
        }
        // What versions before this word make of it.
        assert_eq!(position(value), Some(at));
    }

    #[test]
    fn a_confirmed_position_is_kept_only_with_its_database() {
        let on = |timeline, end| Position { timeline: Timeline(timeline), end: Lsn(end) };
        assert_eq!(confirmed("2 3 0/9 noon 7 0/5", on(3, 9)), Some(on(3, 5)));
        for (system, confirmed, is_kept) in
            [(Some(SystemId(7)), on(3, 5), true), (Some(SystemId(7)), on(2, 5), true), (None, on(3, 5), false)]
        {
            let value = final_position_text(on(3, 9), system, Some(confirmed));
            let pair = format!("<nvpair name='pgbaton-pgsql-left' value='{value}'/>");
            let read = records(&format!("<nodes><node uname='srv2'>{pair}</node></nodes>")).unwrap();
            assert_eq!(read.final_positions, [("srv2".parse().unwrap(), on(3, 9), system)]);
            assert_eq!(read.confirmed.values().next(), is_kept.then_some(&confirmed), "{value}");
        }
    }

    #[test]
    fn what_is_left_of_another_database_binds_nobody() {
        for (text, record, own, binds) in [
            ("1 3 0/5 20261124T080000Z 7", "", Some(7), true),
            ("1 3 0/5 20261124T080000Z 7", "7 srv1 1@0/0", Some(8), false),
            ("1 3 0/5 20261124T080000Z 7", "7 srv1 1@0/0", None, true),
            ("1 3 0/5 20261124T080000Z 7", "8 srv1 1@0/0", None, false),
            ("1 3 0/5 20261124T080000Z 7", "", None, false),
            ("1 3 0/5 20261124T080000Z", "", Some(8), true),
        ] {
            let record = format!("<nvpair name='pgbaton-pgsql-record' value='{record}'/>");
            let left = format!("<node uname='srv2'><nvpair name='pgbaton-pgsql-left' value='{text}'/></node>");
            let records = records(&format!("<xpath-query>{record}<nodes>{left}</nodes></xpath-query>")).unwrap();
            assert_eq!(
                records.is_of_this(records.final_positions[0].2, own.map(SystemId)),
                binds,
                "{text} {record} {own:?}"
            );
        }
    }

    #[test]
    fn what_was_announced_is_beside_the_record() {
        let announced = |text: &str| {
            let name = "pgbaton-pgsql-announced";
            records(&format!("<xpath-query><nvpair name='{name}' value='{text}'/></xpath-query>")).unwrap().announced
        };
        assert_eq!(
            (announced("1 4"), announced("2 5 more"), announced("4")),
            (Some(Timeline(4)), Some(Timeline(5)), None)
        );
    }

    #[test]
    fn what_was_announced_is_superfluous_when_the_record_has_it() {
        for (announced, record, expected) in [
            (Some(2), Some("7 srv1 1@0/0"), false),
            (Some(2), Some("7 srv1 1@0/0 2@0/5"), true),
            (Some(2), Some("7 srv1 1@0/0 3@0/5"), true),
            (Some(2), None, false),
            (None, Some("7 srv1 1@0/0"), false),
            (None, None, false),
        ] {
            let record = record.map(|text| text.parse().unwrap());
            let records = Records { record, announced: announced.map(Timeline), ..Records::default() };
            assert_eq!(records.announced_is_on_record(), expected, "{records:?}");
        }
    }

    #[test]
    fn what_is_newer_is_named_and_what_is_malformed_is_ignored() {
        let final_position = Stored::FinalPosition("srv2".parse().unwrap());
        for (name, entry) in [("record", Stored::Record), ("announced", Stored::Announced), ("left", final_position)] {
            for (value, why) in [("v3 1 3 0/5", Some(Newer(3))), ("x", None), (" ", None)] {
                let pair = format!("<nvpair name='pgbaton-pgsql-{name}' value='{value}'/>");
                let records = records(&format!("<node uname='srv2'>{pair}</node>")).unwrap();
                assert_eq!(records.unreadable, Vec::from_iter(why.map(|why| (entry.clone(), why))), "{pair}");
            }
        }
    }

    #[test]
    fn without_a_record_the_answer_is_the_nodes_alone() {
        let records = records(r#"<nodes><node id="1" uname="srv1"/></nodes>"#).unwrap();
        assert_eq!((records.record, records.final_positions.len(), records.nodes.len()), (None, 0, 1));
    }

    #[test]
    fn a_later_version_may_say_more() {
        let at = Some(Position { timeline: Timeline(3), end: Lsn(5) });
        for text in ["1 3 0/5", "1 3 0/5 20261124T080000Z", "2 3 0/5 whatever follows"] {
            assert_eq!(position(text), at, "{text}");
        }
        for text in ["", "1", "1 3", "x 3 0/5", "1 0 0/5", "1 3 5"] {
            assert_eq!(position(text), None, "{text}");
        }
    }

    #[test]
    fn who_lacks_something_that_cannot_be_read_lacks_something() {
        let unknown = disqualification("1 - - 20261124T070000Z it came back alone");
        assert_eq!((unknown.from, unknown.why.as_str()), (None, "it came back alone"));
        for text in ["7", "true", "v2 1 3 0/5", "1 3", "9 x y z", "1 3 0/5"] {
            assert!(!disqualification(text).to_string().is_empty(), "{text}");
        }
    }

    proptest! {
        #![proptest_config(crate::types::seeded())]

        #[test]
        fn nonsense_never_panics(text in ".*|(<nodes>|<node uname='a'>|</node>|</nodes>|<nvpair name='pgbaton-pgsql-left' value='1 '/>)*") {
            let _ = records(&text);
        }
    }
}
