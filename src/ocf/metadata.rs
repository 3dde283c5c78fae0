//! The agent's description of itself: the output of the action `meta-data`.
//!
//! ocf-tester checks the XML against the DTD of OCF 1.0, which knows neither `reloadable` nor `reload-agent`. The
//! document declares both in its own DOCTYPE, which takes precedence. `reload` is not advertised: with it, Pacemaker
//! before 2.1 would read `unique="0"` as "reloadable".

use super::action::{ADVISED, Advised};
use crate::parameters::{Content, Entry, TABLE, Unset};
use crate::types::for_xml;

/// The agent in one line.
pub const SUMMARY: &str = "PostgreSQL primary and standbys, elected by WAL position";

/// The agent in a few sentences, with literal text between backticks.
pub const DESCRIPTION: &str = "Manages PostgreSQL streaming replication as a promotable clone, with automatic \
    failover. No server takes writes when it starts. Before Pacemaker promotes a standby, the nodes compare their WAL \
    positions: a node that lacks WAL which another node has is not promoted. Quorum, fencing, membership and the \
    virtual IP remain with Pacemaker and Corosync. Every server needs `recovery_target_timeline=latest`, \
    `hot_standby=on`, and a `primary_conninfo` whose `application_name` is the name of its node. The parameters shared \
    with PAF (`ocf:heartbeat:pgsqlms`) have the same meanings and, except for `pghost`, the same defaults.";

/// The meta attributes that the clone needs, each with the reason.
pub const CLONE_ATTRIBUTES: [(&str, &str); 3] = [
    ("promotable=true", "Lets Pacemaker promote a standby to primary."),
    ("notify=true", "The nodes report their WAL positions when they are notified of a promotion."),
    ("promoted-max=1", "There is only one primary."),
];

/// What the action `meta-data` prints. It needs no privileges and no other program.
pub fn meta_data() -> String {
    let version = env!("CARGO_PKG_VERSION");
    let attributes = CLONE_ATTRIBUTES.map(|(attribute, _)| attribute).join(" ");
    let texts = texts(&format!("{DESCRIPTION}\n\nThe clone needs the meta attributes `{attributes}`."), SUMMARY);
    let parameters: String = TABLE.iter().map(parameter).collect();
    let actions: String = ADVISED.iter().map(action).collect();
    format!(
        r#"<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd" [
<!ATTLIST action name CDATA #REQUIRED>
<!ATTLIST parameter reloadable (1|0) #IMPLIED>
]>
<resource-agent name="postgresql" version="{version}">
<version>1.1</version>
{texts}
<parameters>
{parameters}</parameters>
<actions>
{actions}</actions>
</resource-agent>
"#
    )
}

fn parameter(entry: &Entry) -> String {
    let (name, unique, texts) = (entry.name, u32::from(entry.unique), texts(entry.long, entry.short));
    let reloadable = u32::from(entry.reloadable);
    let content = match entry.content {
        Content::String => "string",
        Content::Integer => "integer",
    };
    let default = match entry.default {
        Unset::Value(value) | Unset::Usually(value) => for_xml(value),
        Unset::Empty | Unset::SameAs(_) => String::new(),
    };
    format!(
        r#"<parameter name="{name}" unique="{unique}" required="0" reloadable="{reloadable}">
{texts}
<content type="{content}" default="{default}"/>
</parameter>
"#
    )
}

fn action(advised: &Advised) -> String {
    let Advised { action, timeout, recurring } = advised;
    let recurring = recurring.map(|(role, interval)| format!(r#" depth="0" interval="{interval}s" role="{role}""#));
    format!("<action name=\"{action}\" timeout=\"{timeout}s\"{}/>\n", recurring.unwrap_or_default())
}

fn texts(long: &str, short: &str) -> String {
    let (long, short) = (for_xml(long), for_xml(short));
    format!("<longdesc lang=\"en\">{long}</longdesc>\n<shortdesc lang=\"en\">{short}</shortdesc>")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The values of an attribute in all elements with this tag. The tests of the packaging check the schemas.
    fn values(xml: &str, tag: &str, attribute: &str) -> Vec<String> {
        let options = roxmltree::ParsingOptions { allow_dtd: true, ..Default::default() };
        let document = roxmltree::Document::parse_with_options(xml, options).unwrap();
        let elements = document.descendants().filter(|node| node.has_tag_name(tag));
        elements.map(|node| node.attribute(attribute).unwrap().to_owned()).collect()
    }

    #[test]
    fn a_parameter_has_the_type_and_the_default_of_its_entry() {
        let xml = meta_data();
        let columns = [("parameter", "name"), ("parameter", "unique"), ("content", "type"), ("content", "default")];
        let columns = columns.map(|(tag, attribute)| values(&xml, tag, attribute));
        let rows: Vec<_> = (0..TABLE.len()).map(|row| columns.each_ref().map(|column| column[row].as_str())).collect();
        for row in [
            ["pgdata", "1", "string", "/var/lib/pgsql/data"],
            ["pgport", "0", "integer", "5432"],
            ["pguser", "0", "string", ""],
        ] {
            assert!(rows.contains(&row), "{row:?} is not in {rows:?}");
        }
    }

    #[test]
    fn markup_in_an_entry_is_for_xml() {
        let text = "<a> & \"b\"";
        let xml = parameter(&Entry { default: Unset::Value(text), short: text, long: text, ..TABLE[0] });
        assert_eq!(values(&xml, "content", "default"), [text]);
    }

    /// pcs would copy any other action into the configuration, and `reload` would change the meaning of `unique`.
    #[test]
    fn nothing_but_operations_is_listed() {
        let mut actions = values(&meta_data(), "action", "name");
        actions.sort_unstable();
        actions.dedup();
        let expected =
            ["demote", "meta-data", "monitor", "notify", "promote", "reload-agent", "start", "stop", "validate-all"];
        assert_eq!(actions, expected);
    }
}
