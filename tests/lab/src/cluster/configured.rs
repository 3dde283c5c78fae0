//! What an example has configured, kept for the next lab of the same kind: its calls of `pcs` are two thirds of a build.

use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::PathBuf;

use roxmltree::{Document, Node};

use super::node_shell::check_on;
use crate::error::{Doing, Result, unexpected};
use crate::node::disk;
use crate::paths;
use crate::plan::Plan;

/// The place for the outcome of one script with its settings, root, package and lab program. When any of them changes,
/// the script runs again.
#[derive(Debug)]
pub(super) struct Configured(PathBuf);

impl Configured {
    pub(super) fn by(plan: &Plan, script: &str, settings: &[String]) -> Result<Self> {
        let mut hasher = DefaultHasher::new();
        (script, settings, &plan.agent, plan.bindir()).hash(&mut hasher);
        let system = [paths::image(&plan.suite).join("var/lib/dpkg/status"), paths::SELF.into()];
        for file in plan.install.iter().chain(&system) {
            fs::read(file).doing(|| format!("read {}", file.display()))?.hash(&mut hasher);
        }
        Ok(Self(paths::lab().join(format!("configured/{:016x}.xml", hasher.finish()))))
    }

    /// Loads what was kept, in one change as the examples do. If there is nothing, runs the script and keeps its outcome.
    pub(super) fn load_or(&self, node: &str, run: impl FnOnce() -> Result<()>) -> Result<()> {
        if let Some(kept) = fs::read_to_string(&self.0).ok().filter(|kept| Document::parse(kept).is_ok()) {
            return check_on(node, &["cibadmin", "--modify", "--scope", "configuration", "--xml-text", &kept])
                .map(drop);
        }
        run()?;
        disk::write(
            &self.0,
            &administrators_part(&check_on(node, &["cibadmin", "--query", "--scope", "configuration"])?)?,
        )
    }
}

/// The configuration without what the agent may have written already: the nodes' attributes, and its own set of
/// properties. `have-watchdog` is left out too, since the DC sets it by whether `sbd` runs in that lab.
fn administrators_part(xml: &str) -> Result<String> {
    let Ok(document) = Document::parse(xml) else { return unexpected(format!("cibadmin printed no XML: '{xml}'")) };
    let is_written = |part: &Node<'_, '_>| match part.tag_name().name() {
        "cluster_property_set" => part.attribute("id") != Some("cib-bootstrap-options"),
        "nvpair" => part.attribute("name") == Some("have-watchdog"),
        name => name == "nodes",
    };
    Ok(document
        .descendants()
        .filter(is_written)
        .fold(xml.to_owned(), |rest, part| rest.replace(&xml[part.range()], "")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_lab_inherits_the_record_of_another() {
        let with = |record: &str, nodes: &str| {
            let options = "<cluster_property_set id='cib-bootstrap-options'/>";
            format!("<configuration><crm_config>{options}{record}</crm_config>{nodes}<resources/></configuration>")
        };
        let whole =
            with("<cluster_property_set id='pgbaton-pgsql'><nvpair/></cluster_property_set>", "<nodes><node/></nodes>");
        assert_eq!(administrators_part(&whole).unwrap(), with("", ""));
    }

    #[test]
    fn no_lab_inherits_whether_another_has_watchdogs() {
        let with =
            |pairs: &str| format!("<cluster_property_set id='cib-bootstrap-options'>{pairs}</cluster_property_set>");
        let own = "<nvpair name='stonith-enabled' value='true'/>";
        let whole = with(&format!("<nvpair name='have-watchdog' value='false'/>{own}"));
        assert_eq!(administrators_part(&whole).unwrap(), with(own));
    }
}
