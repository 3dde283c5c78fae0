//! `pgbaton metrics`: what this node knows, in Prometheus' text format. What is unknown is left out, and never zero.

mod sample;
mod warnings;

use std::fs::{self, File, Permissions};
use std::io::{self, Read};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use nix::fcntl::OFlag;
use serde_json::{Value, json};

use super::context::Context;
use super::error::{Error, Exit, Outcome};
use super::output::Tone;
use super::site;
use crate::cluster::{corosync, reports, zones};
use crate::instance::{Following, Instance, Receiver, Sending};
use crate::operator::invocation::Invocation;
use crate::policy::standby::lag::ReplayLags;
use crate::survey::monitoring::{Readings, metrics};
use crate::survey::snapshot::is_root;
use crate::sys::{now, replace_atomically, write_new};
use crate::types::{Lsn, NodeName, Role};
use sample::{Sample, exposition};

/// Print this node's metrics for Prometheus
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  pgbaton metrics --write /var/lib/prometheus/node-exporter/pgbaton.prom")]
pub struct Arguments {
    /// Replace this file atomically, for node_exporter's textfile collector
    #[arg(long, value_name = "FILE")]
    write: Option<PathBuf>,
}

/// After a failure the file is empty: old values would show a primary that may be none.
pub(super) fn run(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    if invocation.options.cib.is_some() {
        return Err(Exit::Usage.because("metrics are those of this node's server; leave out --cib"));
    }
    if !is_root() {
        return Err(Exit::Forbidden.because("only root can ask both the cluster and the server; use sudo"));
    }
    let collected = collect(invocation, arguments.write.as_deref());
    let text = collected.as_ref().map(|(context, all)| exposition(&context.definition.resource, all));
    let text = text.unwrap_or_default();
    if let Some(file) = &arguments.write {
        let failed = |error| format!("cannot write {}: {error}; correct --write", file.display());
        replace(file, &text).map_err(|error| Exit::Attention.because(failed(error)))?;
    }
    let (context, samples) = collected?;
    if arguments.write.is_none() && !invocation.options.json {
        context.out.print(Tone::Plain, text.trim_end());
    }
    context.json("metrics", json!({"metrics": samples.iter().map(sample::json).collect::<Value>()}));
    Ok(Exit::Done)
}

fn collect(invocation: &Invocation, file: Option<&Path>) -> Result<(Context, Vec<Sample>), Error> {
    let context = Context::to_look(invocation, invocation.deadline(3))?;
    let instance = Instance::new(&context.definition.parameters(), &context.definition.resource);
    let before = file.and_then(|file| written_before(file).ok()).unwrap_or_default();
    // These first, since they may take seconds, and the role must be fresh.
    let of_warnings = warnings::still_valid(&before, &context.definition.resource, now().into())
        .unwrap_or_else(|| warnings::compute(&context, instance.clone()));
    let (readings, lags) = metrics(instance, invocation.deadline(3));
    let mut samples = of_this_node(&readings, kept_bytes(&context));
    let of_site = site::report::gauges(&context).into_iter();
    samples.extend(of_site.map(|(name, help, value)| Sample { name, help, labels: Vec::new(), value }));
    if let Some(sending) = &readings.sending {
        let nodes = context.snapshot.cib.node_attributes().into_iter().filter_map(|(name, _)| name.parse().ok());
        let nodes = nodes.chain(context.definition.parameters().has_other_site().then(NodeName::other_site));
        samples.append(&mut of_standbys(sending, &lags, &nodes.collect::<Vec<_>>()));
        samples.extend(of_zones(&context));
    }
    samples.extend(of_quorum_device(&context));
    samples.extend(of_warnings);
    Ok((context, samples))
}

fn of_quorum_device(context: &Context) -> Option<Sample> {
    corosync::quorum_device()?;
    let votes = corosync::votes(context.snapshot.here.as_ref()?, context.deadline(3))?;
    Some(Sample {
        name: "quorum_device_votes",
        help: "Whether the quorum device gives its vote to all nodes.",
        labels: Vec::new(),
        value: votes.has_vote_of_device().into(),
    })
}

fn of_zones(context: &Context) -> Option<Sample> {
    let (cib, primary) = (&context.snapshot.cib, context.snapshot.here.as_ref()?);
    let zones = zones::in_use(cib, &context.definition.parameters())?;
    let value = zones.protect(primary, cib.records(&context.cluster).ok()?.sync_record.present()).into();
    Some(Sample {
        name: "zone_protected",
        help: "Whether another zone has every acknowledged commit.",
        labels: Vec::new(),
        value,
    })
}

/// As the agent has published it: counting would read whole data directories each time.
fn kept_bytes(context: &Context) -> Option<u64> {
    let here = context.snapshot.here.as_ref()?;
    let own = reports::read_kept(&context.cluster, &context.snapshot.cib).into_iter().find(|(node, _)| node == here);
    own.map_or(Some(0), |(_, all)| all?.iter().try_fold(0_u64, |sum, kept| sum.checked_add(kept.bytes?)))
}

fn of_this_node(readings: &Readings, kept_bytes: Option<u64>) -> Vec<Sample> {
    let following = readings.following.as_ref();
    let timeline = readings.sending.as_ref().map(|it| it.timeline).or_else(|| following?.timeline);
    let plain = [
        ("up", "Whether the server runs and answers.", Some(readings.role.is_some().into())),
        ("timeline", "The timeline that is written or received.", timeline.map(|it| it.0.into())),
        ("streaming", "Whether this standby receives WAL.", following.map(|it| (it.streams && !it.from_itself).into())),
        ("replay_paused", "Whether this standby's replay is paused.", following.map(|it| it.paused.into())),
        ("lag_bytes", "WAL of its upstream that this standby has not replayed.", following.and_then(Following::lag)),
        ("pending_restart", "The number of settings that wait for a restart.", readings.pending_restart),
        ("kept_bytes", "The size of the saved WAL and data directories on this node.", kept_bytes),
    ];
    let roles = [Role::Primary, Role::Standby].map(|role| Sample {
        name: "role",
        help: "Whether the server runs in this role.",
        labels: vec![("role", role.to_string())],
        value: (readings.role == Some(role)).into(),
    });
    let known =
        |(name, help, value): (_, _, Option<u64>)| Some(Sample { name, help, labels: Vec::new(), value: value? });
    plain.into_iter().filter_map(known).chain(roles.into_iter().filter(|_| readings.role.is_some())).collect()
}

/// A receiver chooses its own name, so only those of nodes count, and of two with one name the one further behind.
fn of_standbys(sending: &Sending, lags: &ReplayLags, nodes: &[NodeName]) -> Vec<Sample> {
    let mut samples = Vec::new();
    let mut add = |name, help, position: fn(&Receiver) -> Option<Lsn>| {
        for node in nodes {
            let reached = sending.receivers.iter().filter(|it| it.is_streaming_to(node)).filter_map(position).min();
            let labels = vec![("standby", node.to_string())];
            samples.extend(reached.map(|lsn| Sample { name, help, labels, value: sending.end.bytes_beyond(lsn) }));
        }
    };
    add("standby_flush_behind_bytes", "WAL that a connected standby has not flushed.", |it| it.flushed);
    add("standby_replay_behind_bytes", "WAL that a connected standby has not replayed.", |it| it.replayed);
    for node in nodes {
        samples.extend(lags.of(node).map(|lag| Sample {
            name: "standby_replay_lag_seconds",
            help: "The age of the WAL that a connected standby is replaying.",
            labels: vec![("standby", node.to_string())],
            value: lag.as_secs(),
        }));
    }
    samples
}

/// What the last run has written. A link or a pipe in its place is not read.
fn written_before(path: &Path) -> io::Result<String> {
    let flags = OFlag::O_NOFOLLOW | OFlag::O_NONBLOCK;
    let file = File::options().read(true).custom_flags(flags.bits()).open(path)?;
    let found = file.metadata()?;
    if !found.is_file() || found.uid() != 0 {
        return Err(io::ErrorKind::InvalidInput.into());
    }
    io::read_to_string(file.take(1 << 20))
}

/// The directory is usually the exporter's, so no link in it is followed. The exporter reads only `*.prom`.
fn replace(path: &Path, text: &str) -> io::Result<()> {
    if fs::symlink_metadata(path).is_ok_and(|found| !found.is_file()) {
        return Err(io::Error::other("it is not a plain file"));
    }
    let temporary = path.with_extension(format!("{}.new", std::process::id()));
    // The exporter must be able to read it, whatever the umask.
    let write = |new: &Path| write_new(new, 0o644, text.as_bytes())?.set_permissions(Permissions::from_mode(0o644));
    replace_atomically(path, &temporary, write).inspect_err(|_| drop(fs::remove_file(&temporary)))
}
