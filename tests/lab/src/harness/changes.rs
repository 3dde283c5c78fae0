//! What a scenario changes in the cluster's configuration. What was there before is noted in a file first: it is taken
//! back before the next scenario, whatever became of this one.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::lab::Lab;
use crate::cluster::state::RESOURCE;
use crate::error::{Doing, Error, Result};
use crate::paths;

/// A change of a parameter that is not reloadable stops and starts the instances on all nodes.
const RESTART_LIMIT: Duration = Duration::from_secs(150);
/// The same for `pcs`, in seconds: it says more than a killed program.
const PCS_LIMIT: &str = "120";
/// How Pacemaker 3.0.3 answers the deletion of a parameter that is not set.
const NOT_SET: &str = "105";

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Change {
    kind: Kind,
    name: String,
    /// The value before; empty when there was none.
    before: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
enum Kind {
    /// A property of the cluster.
    Property,
    /// A parameter of the resource.
    Parameter,
    /// A parameter of the named resource, whose change nobody waits for.
    Unawaited(String),
}

impl Lab {
    /// Changes a cluster property for this scenario only.
    pub(crate) fn set_property(&self, name: &str, value: &str) -> Result<()> {
        let query = ["crm_attribute", "--type", "crm_config", "--name", name, "--query", "--quiet"];
        // As with a parameter, below.
        let before = self.run_somewhere(&query).unwrap_or_default().trim().to_owned();
        note(Change { kind: Kind::Property, name: name.to_owned(), before })?;
        self.write_property(name, value)
    }

    /// Changes a parameter of the agent for this scenario only, and waits until Pacemaker has acted on it.
    pub(crate) fn set_parameter(&self, name: &str, value: &str) -> Result<()> {
        self.set_parameters(&[(name, value)])
    }

    /// The same for several at once.
    pub(crate) fn set_parameters(&self, parameters: &[(&str, &str)]) -> Result<()> {
        parameters.iter().try_for_each(|(name, _)| self.take_back_later(name))?;
        self.write_parameters(parameters)
    }

    /// For a parameter of the agent that the scenario is about to change.
    pub(crate) fn take_back_later(&self, name: &str) -> Result<()> {
        note(Change { kind: Kind::Parameter, name: name.to_owned(), before: self.parameter(RESOURCE, name) })
    }

    /// An error says that it is not set; one of another kind will be met again by the change itself.
    pub(crate) fn parameter(&self, resource: &str, name: &str) -> String {
        let query = ["crm_resource", "--resource", resource, "--get-parameter", name];
        self.run_somewhere(&query).unwrap_or_default().trim().to_owned()
    }

    /// Changes a parameter of a resource for this scenario only, and does not wait for what Pacemaker makes of it.
    pub(crate) fn change_parameter(&self, resource: &str, name: &str, value: &str) -> Result<()> {
        note(Change {
            kind: Kind::Unawaited(resource.to_owned()),
            name: name.to_owned(),
            before: self.parameter(resource, name),
        })?;
        self.write_unawaited(resource, name, value)
    }

    /// Whether a parameter of the agent was changed, and that is not taken back yet.
    pub(super) fn has_changed_parameter(&self, name: &str) -> Result<bool> {
        Ok(noted()?.iter().any(|change| change.kind == Kind::Parameter && change.name == name))
    }

    /// Any other change of the configuration, which the scenario takes back itself.
    pub(crate) fn change(&self, command: &[&str]) -> Result<()> {
        self.run_somewhere_within(command, RESTART_LIMIT).map(drop)
    }

    /// Takes back what scenarios have changed, the last change first.
    pub(super) fn take_changes_back(&self) -> Result<()> {
        let mut changes = noted()?;
        while let Some(Change { kind, name, before }) = changes.last().cloned() {
            match kind {
                Kind::Property => self.write_property(&name, &before)?,
                Kind::Parameter => {
                    let taken = self.take_parameters_back(&changes)?;
                    changes.truncate(changes.len() + 1 - taken);
                }
                Kind::Unawaited(resource) => self.write_unawaited(&resource, &name, &before)?,
            }
            changes.pop();
            write(&changes)?;
        }
        Ok(())
    }

    /// Takes the last changes of the agent's parameters back at once, and returns how many they were.
    fn take_parameters_back(&self, changes: &[Change]) -> Result<usize> {
        let last: Vec<_> = changes.iter().rev().take_while(|change| change.kind == Kind::Parameter).collect();
        let first_values: BTreeMap<_, _> = last.iter().map(|change| (&*change.name, &*change.before)).collect();
        if first_values.values().all(|value| value.is_empty()) {
            self.remove_parameters(first_values.into_keys())?;
        } else {
            self.write_parameters(&Vec::from_iter(first_values))?;
        }
        Ok(last.len())
    }

    /// In one change, like pcs, which is slow to start.
    fn remove_parameters<'a>(&self, names: impl Iterator<Item = &'a str>) -> Result<()> {
        let any = names.map(|name| format!("@name='{name}'")).collect::<Vec<_>>().join(" or ");
        let path = format!("//primitive[@id='{RESOURCE}']/instance_attributes/nvpair[{any}]");
        self.change(&["cibadmin", "--delete-all", "--force", "--xpath", &path])?;
        self.change(&["crm_resource", "--wait"])
    }

    /// An empty value means that the property is not set.
    fn write_property(&self, name: &str, value: &str) -> Result<()> {
        let change: &[&str] = if value.is_empty() { &["--delete"] } else { &["--update", value] };
        self.run_somewhere(&[&["crm_attribute", "--type", "crm_config", "--name", name], change].concat()).map(drop)
    }

    fn write_unawaited(&self, resource: &str, name: &str, value: &str) -> Result<()> {
        let (set, delete) = (["--set-parameter", name, "--parameter-value", value], ["--delete-parameter", name]);
        let change: &[&str] = if value.is_empty() { &delete } else { &set };
        match self.run_somewhere(&[&["crm_resource", "--resource", resource], change].concat()) {
            Err(Error::Program { code, .. }) if value.is_empty() && code == NOT_SET => Ok(()),
            result => result.map(drop),
        }
    }

    /// For pcs an empty value means that the parameter is not set.
    pub(crate) fn write_parameters(&self, parameters: &[(&str, &str)]) -> Result<()> {
        let pairs = parameters.iter().map(|(name, value)| format!("{name}={value}"));
        // pcs refuses a parameter that the released agent lacks.
        let force = self.upgrade.is_some().then(|| "--force".to_owned());
        let words: Vec<_> = pairs.chain([format!("--wait={PCS_LIMIT}")]).chain(force).collect();
        let update = ["pcs", "resource", "update", RESOURCE].into_iter().chain(words.iter().map(String::as_str));
        self.run_somewhere_within(&Vec::from_iter(update), RESTART_LIMIT).map(drop)
    }
}

fn note(change: Change) -> Result<()> {
    let mut changes = noted()?;
    changes.push(change);
    write(&changes)
}

fn noted() -> Result<Vec<Change>> {
    match fs::read(path()) {
        Ok(text) => serde_json::from_slice(&text).doing(|| format!("read {}", path().display())),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        Err(source) => Err(Error::Io { what: format!("read {}", path().display()), source }),
    }
}

fn write(changes: &[Change]) -> Result<()> {
    let text = serde_json::to_vec_pretty(changes).doing(|| "write the changes".to_owned())?;
    fs::write(path(), text).doing(|| format!("write {}", path().display()))
}

/// It goes with the lab.
fn path() -> PathBuf {
    paths::run().join("changes.json")
}
