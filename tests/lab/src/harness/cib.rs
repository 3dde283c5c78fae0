//! What the agent keeps in the cluster's configuration, above all the record of synchronous commits.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::fs;
use std::path::PathBuf;

use roxmltree::Document;

use super::lab::Lab;
use crate::cluster::state::RESOURCE;
use crate::error::{Doing, Result, unexpected};
use crate::paths;
use crate::profile::Profile;

const SYNC: &str = "pgbaton-pgsql-sync";
const SYNC_TOOL: [&str; 7] = ["crm_attribute", "--type", "crm_config", "--set-name", "pgbaton-pgsql", "--name", SYNC];

/// The record: each acknowledged commit is on so many of these nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Record {
    pub copies: usize,
    pub nodes: BTreeSet<String>,
}

/// One look at the configuration.
#[derive(Debug, Clone)]
pub(crate) struct Cib {
    /// Counts the changes.
    pub epoch: u64,
    /// The agent's entries by name; that of a node ends with ` of NODE`.
    entries: BTreeMap<String, String>,
    /// The resource's parameters that begin with `sync`, as `name=value`.
    sync_parameters: BTreeSet<String>,
}

impl Record {
    fn parse(text: &str) -> Option<Self> {
        let [_system, copies, nodes] = text.split(' ').collect::<Vec<_>>()[..] else { return None };
        Some(Self { copies: copies.parse().ok()?, nodes: nodes.split(',').map(str::to_owned).collect() })
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.copies, Vec::from_iter(self.nodes.iter().cloned()).join(", "))
    }
}

impl Cib {
    fn parse(xml: &str) -> Result<Self> {
        let Ok(document) = Document::parse(xml) else { return unexpected("the CIB is no XML") };
        let root = document.root_element();
        let Some(epoch) = root.attribute("epoch").and_then(|epoch| epoch.parse().ok()) else {
            return unexpected("the CIB has no epoch");
        };
        let configuration = root.children().filter(|child| child.has_tag_name("configuration"));
        let entries = configuration.flat_map(|section| section.descendants()).filter_map(|pair| {
            let name = pair.attribute("name").filter(|name| name.starts_with("pgbaton-"))?;
            let node = pair.ancestors().find_map(|holder| holder.attribute("uname"));
            let name = node.map_or_else(|| name.to_owned(), |node| format!("{name} of {node}"));
            Some((name, pair.attribute("value")?.to_owned()))
        });
        let resource =
            root.descendants().filter(|it| it.has_tag_name("primitive") && it.attribute("id") == Some(RESOURCE));
        let sync_parameters = resource.flat_map(|it| it.descendants()).filter_map(|pair| {
            let name = pair.attribute("name").filter(|name| name.starts_with("sync"))?;
            Some(format!("{name}={}", pair.attribute("value")?))
        });
        Ok(Self { epoch, entries: entries.collect(), sync_parameters: sync_parameters.collect() })
    }

    /// Whether synchronous commits are configured as that profile has them on these nodes.
    pub(super) fn has_sync_of(&self, profile: &Profile, nodes: &[String]) -> bool {
        let has_rank = |node: &String| self.entries.contains_key(&format!("{SYNC} of {node}"));
        self.sync_parameters == BTreeSet::from_iter(profile.sync_parameters())
            && nodes.iter().all(|node| has_rank(node) == (profile.excluded(nodes) == Some(node)))
    }

    /// The record as it is written, readable or not.
    pub(crate) fn sync_text(&self) -> Option<&str> {
        self.entries.get(SYNC).map(String::as_str)
    }

    pub(crate) fn sync_record(&self) -> Option<Record> {
        self.sync_text().and_then(Record::parse)
    }

    /// The names of the agent's entries that were made, changed or removed since then.
    pub(crate) fn changed_since(&self, before: &Self) -> BTreeSet<String> {
        let names = self.entries.keys().chain(before.entries.keys());
        names.filter(|name| self.entries.get(*name) != before.entries.get(*name)).cloned().collect()
    }
}

impl Lab {
    pub(crate) fn cib(&self) -> Result<Cib> {
        Cib::parse(&self.run_somewhere(&["cibadmin", "--query"])?)
    }

    /// The copy that the node would boot with; it need not have power.
    pub(crate) fn cib_on_disk(&self, node: &str) -> Result<Cib> {
        Cib::parse(&read_on_disk(node)?)
    }

    pub(crate) fn write_sync_record(&self, text: &str) -> Result<()> {
        self.run_somewhere(&[&SYNC_TOOL[..], &["--update", text]].concat()).map(drop)
    }

    /// What the agent's refusals offer to an administrator.
    pub(crate) fn delete_sync_record(&self) -> Result<()> {
        self.run_somewhere(&[&SYNC_TOOL[..], &["--delete"]].concat()).map(drop)
    }

    /// It would keep the cluster from having a primary for the next scenario.
    pub(super) fn remove_damaged_record(&self) -> Result<()> {
        let cib = self.cib()?;
        match cib.sync_text().is_some() && cib.sync_record().is_none() {
            true => self.delete_sync_record(),
            false => Ok(()),
        }
    }

    /// Gives the copy of a node without power another record, and a version by which it wins when the node joins.
    pub(crate) fn plant_sync_record(&self, node: &str, text: &str, epoch: u64) -> Result<()> {
        let (xml, path) = (read_on_disk(node)?, on_disk(node));
        let before = Cib::parse(&xml)?;
        let Some(old) = before.sync_text() else { return unexpected(format!("{node} has no record on its disk")) };
        let xml = xml.replacen(&format!(" epoch=\"{}\"", before.epoch), &format!(" epoch=\"{epoch}\""), 1);
        let xml = xml.replacen(" admin_epoch=\"", &format!(" admin_epoch=\"{epoch}"), 1);
        fs::write(&path, xml.replace(old, text)).doing(|| format!("write {}", path.display()))?;
        // Pacemaker takes a file without a digest, and none with a wrong one.
        let digest = path.with_extension("xml.sig");
        fs::remove_file(&digest).doing(|| format!("remove {}", digest.display()))
    }
}

fn on_disk(node: &str) -> PathBuf {
    paths::upper(node).join("var/lib/pacemaker/cib/cib.xml")
}

fn read_on_disk(node: &str) -> Result<String> {
    let path = on_disk(node);
    fs::read_to_string(&path).doing(|| format!("read {}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cib(record: &str, of_srv2: &str) -> Cib {
        let xml = format!(
            r#"<cib admin_epoch="0" epoch="17"><configuration>
                 <crm_config><nvpair name="{SYNC}" value="{record}"/><nvpair name="dc-deadtime" value="2s"/></crm_config>
                 <nodes><node uname="srv2"><nvpair name="{SYNC}" value="{of_srv2}"/></node></nodes>
               </configuration></cib>"#
        );
        Cib::parse(&xml).unwrap()
    }

    #[test]
    fn the_record_is_told_from_a_nodes_attribute_of_the_same_name() {
        let before = cib("77 2 srv1,srv2", "no");
        assert_eq!((before.epoch, before.sync_record().unwrap().to_string().as_str()), (17, "2 of srv1, srv2"));
        let changed = cib("77 2 srv1,srv2", "1").changed_since(&before);
        assert_eq!(Vec::from_iter(changed), ["pgbaton-pgsql-sync of srv2"]);
    }

    #[test]
    fn a_damaged_record_is_only_a_text() {
        let damaged = cib("two of them", "no");
        assert_eq!((damaged.sync_text(), damaged.sync_record()), (Some("two of them"), None));
    }
}
