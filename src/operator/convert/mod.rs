//! `pgbaton convert`: prints the script that hands a running resource of another agent over. It changes nothing.

mod resource;
mod script;

use serde_json::{Value, json};

use super::error::{Error, Exit, Outcome};
use super::options::Options;
use super::output::{Output, Tone};
use crate::cluster::scheduler;
use crate::policy::overview::facts::Source;
use crate::policy::overview::pacemaker::Presence;
use crate::survey::snapshot::{Snapshot, Unavailable};
use crate::types::NodeName;
use resource::Resource;

/// Print a script that moves a resource from PAF or ocf:heartbeat:pgsql to pgbaton
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  pgbaton convert pgsqld > convert.sh")]
pub struct Arguments {
    /// The resource, if there are several
    #[arg(value_name = "RESOURCE")]
    name: Option<String>,
}

pub(super) fn run(options: &Options, arguments: &Arguments) -> Outcome {
    let snapshot = Snapshot::take(options.cib.as_deref(), options.deadline(5))?;
    let named = arguments.name.clone().or_else(|| options.named_resource());
    let resource = Resource::find(&snapshot.cib, named.as_deref())?;
    let running = running(&snapshot, &resource, options)?;
    let (out, script) = (Output::new(options), script::of(&resource, running.as_deref()));
    if !out.is_json {
        out.print(Tone::Plain, script.trim_end());
    }
    let parameters: Value = resource.parameters.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
    let fields = json!({
        "seen_from": snapshot.here.as_ref().map(ToString::to_string),
        "resource": resource.definition.resource.as_str(),
        "parameters": parameters,
        "script": script,
    });
    out.json("convert", fields);
    Ok(Exit::Done)
}

/// The nodes whose instances have to be found again; `None` for a saved CIB.
fn running(snapshot: &Snapshot, resource: &Resource<'_>, options: &Options) -> Result<Option<Vec<NodeName>>, Error> {
    let members = match snapshot.source {
        Source::Live => scheduler::status(&snapshot.cib, &resource.definition, options.deadline(5))?.members,
        Source::Disk => return Err(Unavailable::Down.into()),
        Source::File => return Ok(None),
    };
    match members.iter().find(|member| member.presence != Presence::Online) {
        Some(away) => Err(Exit::Refused.because(format!("{} is not online; bring it back first", away.name))),
        None => Ok(Some(members.iter().filter(|it| it.role.is_some()).map(|it| it.name.clone()).collect())),
    }
}
