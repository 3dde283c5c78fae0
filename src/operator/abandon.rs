//! `pgbaton abandon`: an administrator gives up the rejoin of an instance.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::json;

use super::error::{Exit, Outcome};
use super::invocation::Invocation;
use super::one_at_a_time;
use super::one_at_a_time::Repeated;
use super::output::Tone;
use super::turn::Reach;
use crate::instance::Instance;
use crate::instance::files::layout::marker_path;
use crate::ocf::{Environment, Request};
use crate::sys::{Deadline, Owner};
use crate::types::Failure;

/// Abandon an unfinished rewind or re-clone; no data is destroyed
///
/// Run the command as root or as the owner of the data directory. See pgbaton-rejoin(7).
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  pgbaton abandon /var/lib/postgresql/17/main")]
pub struct Arguments {
    /// The data directory; the resource must be stopped on this node
    data: PathBuf,
}

/// It is run as root or as the instance's system user.
pub(super) fn run(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    one_at_a_time::run_within(Reach::Nothing, invocation, Repeated::IsDone, || {
        invocation.begin_unasked()?;
        let was_begun = marker_path(&arguments.data).symlink_metadata().is_ok();
        let outcome = abandon(&arguments.data)?;
        invocation.out.print(Tone::Plain, &outcome);
        invocation.json("abandon", json!({"outcome": outcome, "changed": was_begun}));
        Ok(Exit::Done)
    })
}

/// Abandons the rejoin of a half rewound or cloned instance and describes the resulting state. Nothing is destroyed.
fn abandon(data: &Path) -> Result<String, Failure> {
    let unknown = || {
        let data = data.display();
        Failure::generic(format!(
            "{data} is missing, owned by root, or behind another user's link; specify a data directory"
        ))
    };
    // The marker is next to the configured path, which may be a link, possibly a dangling one.
    let owner = owner_of_rejoin(data)?.ok_or_else(unknown)?;
    let parent = data.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let data = match data.file_name() {
        Some(name) => parent.canonicalize().map(|parent| parent.join(name)),
        None => data.canonicalize(),
    };
    let data = data.map_err(|_| unknown())?;
    let environment = Environment::from([
        ("OCF_RESOURCE_INSTANCE", "abandon"),
        ("OCF_RESKEY_pgdata", data.to_str().ok_or_else(unknown)?),
        ("OCF_RESKEY_system_user", owner.name()),
    ]);
    let request = Request::read(&environment).map_err(Failure::of)?;
    crate::instance::rejoin::abandon::abandon_rejoin(
        &Instance::new(&request.parameters, &request.resource),
        Deadline::after(Duration::from_secs(60)),
    )
}

/// The user that owns the directory or its marker. Creating a marker must not give access to another user's directory.
fn owner_of_rejoin(data: &Path) -> Result<Option<Owner>, Failure> {
    let marker = marker_path(data);
    match (Owner::of_path(data), Owner::of_path(&marker)) {
        (Some(owner), Some(other)) if owner.uid() != other.uid() => Err(Failure::generic(format!(
            "{} belongs to {}, but {} to {}; remove the one that is not yours",
            data.display(),
            owner.name(),
            marker.display(),
            other.name()
        ))),
        (owner, marker) => Ok(owner.or(marker)),
    }
}
