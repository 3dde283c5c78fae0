//! `pgbaton kept`: the directories that rewinds and clones have kept aside.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Value, json};

use super::context::Context;
use super::error::{Error, Exit, Outcome};
use super::invocation::Invocation;
use super::layout::paragraph;
use super::one_at_a_time;
use super::one_at_a_time::Repeated;
use super::output::Tone;
use super::turn::Reach;
use crate::cluster::reports;
use crate::instance::Instance;
use crate::instance::rejoin::inventory::{self, Item};
use crate::instance::upgrade::marker::awaits_database;
use crate::policy::overview::facts::Source;
use crate::policy::overview::pacemaker::Presence;
use crate::policy::upgrade::progress::serving;
use crate::survey::snapshot::is_root;
use crate::sys::Deadline;
use crate::types::{KeptAside, KeptVersion, LostCommits, NodeName, as_user, listed, size};

/// How long a removal may take.
const REMOVAL: Duration = Duration::from_secs(3600);

/// List, show or remove the WAL and data saved by rewinds, re-clones and upgrades
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  pgbaton kept list")]
pub struct Arguments {
    #[command(subcommand)]
    action: Option<Action>,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// List the saved directories of all nodes (the default)
    #[command(after_help = "Example:\n  pgbaton kept list")]
    List,
    /// Show what a saved directory on this node holds, and how to read it
    #[command(after_help = "Example:\n  pgbaton kept show 20261121T224002Z-7-4F-3000148")]
    Show {
        /// The directory's path, or its name in pgbaton kept list [default: the newest]
        path: Option<PathBuf>,
    },
    /// Delete a saved directory on this node for good
    #[command(after_help = "Example:\n  pgbaton kept remove 20261121T224002Z-7-4F-3000148")]
    Remove {
        /// The directory's path, or its name in pgbaton kept list
        path: PathBuf,
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
}

/// None of it needs quorum or a running cluster: a full disk may be why there is none.
pub(super) fn run(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    let context = Context::to_look(invocation, invocation.deadline(3))?;
    match &arguments.action {
        None | Some(Action::List) => Ok(context.shown(list(&context))),
        Some(Action::Show { path }) => show(&context, path.as_deref()),
        Some(Action::Remove { path, yes }) => {
            one_at_a_time::run_within(Reach::Nothing, invocation, Repeated::IsDone, || remove(&context, path, *yes))
        }
    }
}

fn list(context: &Context) -> Exit {
    let mut lists = reports::read_kept(&context.cluster, &context.snapshot.cib);
    if let (Some(here), Ok(own)) = (&context.snapshot.here, summaries(context)) {
        lists.retain(|(node, _)| node != here);
        lists.insert(0, (here.clone(), Some(own)));
    }
    let all = || lists.iter().flat_map(|(node, list)| list.iter().flatten().map(move |kept| (node, kept)));
    let unreadable: Vec<_> = lists.iter().filter(|(_, list)| list.is_none()).map(|(node, _)| node).collect();
    let rows: Vec<_> = all().map(|(node, entry)| row(node, entry)).collect();
    if context.out.is_json {
        let kept: Value = all().map(|(node, kept)| json(Some(node), kept)).collect();
        let unreadable: Value = unreadable.iter().map(|node| node.as_str()).collect();
        context.json("kept", json!({"kept": kept, "unreadable": unreadable}));
    } else if !rows.is_empty() {
        context.out.table("", &["NODE", "NAME", ">SIZE", "HOLDS", "LOST COMMITS"], &rows);
        if all().any(|(_, kept)| is_whole(kept.version)) && !has_primary(context) {
            context.out.labelled(Tone::Warning, "! ", "no primary runs, so a whole directory may be the last copy");
        }
        context.out.command("\nFor more, on that node: ", &format!("{} kept show NAME", context.program()));
    } else if unreadable.is_empty() {
        context.out.say("No node reports any saved WAL or data directory.");
    }
    if unreadable.is_empty() {
        return Exit::Done;
    }
    let nodes = listed(unreadable, ", ");
    context.out.labelled(Tone::Warning, "! ", &format!("the list of {nodes} cannot be read; run this there as root"));
    Exit::Attention
}

fn row(node: &NodeName, kept: &KeptAside) -> Vec<String> {
    let holds = match (kept.version, kept.fork()) {
        (Some(KeptVersion { major, is_linked: false }), _) => format!("PostgreSQL {major}, whole"),
        (Some(KeptVersion { major, is_linked: true }), _) => format!("PostgreSQL {major}, linked: never start"),
        (None, Some(fork)) => format!("WAL beyond {}", fork.end),
        (None, None) => "data directory".to_owned(),
    };
    vec![node.to_string(), kept.name.clone(), size_of(kept), holds, commits_of(kept)]
}

fn commits_of(kept: &KeptAside) -> String {
    match kept.commits {
        LostCommits::None => "none".to_owned(),
        LostCommits::Unacknowledged(count) => format!("{count}, not acknowledged"),
        LostCommits::MaybeAcknowledged(count) => count.to_string(),
        LostCommits::Unknown => "possibly".to_owned(),
    }
}

fn size_of(kept: &KeptAside) -> String {
    kept.bytes.map_or_else(|| "?".to_owned(), size)
}

fn json(node: Option<&NodeName>, kept: &KeptAside) -> Value {
    json!({
        "node": node.map(ToString::to_string),
        "name": kept.name.as_str(),
        "since": kept.since().map(|it| it.to_string()),
        "bytes": kept.bytes,
        "timeline": kept.fork().map(|fork| fork.timeline.0),
        "fork": kept.fork().map(|fork| fork.end.to_string()),
        "commits": kept.commits.count(),
        "may_hold_lost_commits": kept.commits.may_exist(),
        "may_hold_acknowledged_commits": kept.commits.may_be_acknowledged(),
        "version": kept.version.map(|version| version.major),
        "linked": kept.version.is_some_and(|version| version.is_linked),
    })
}

fn show(context: &Context, path: Option<&Path>) -> Outcome {
    let (item, out) = (find(context, path)?, context.out);
    let (path, waldump) = (item.path().display().to_string(), waldump(context, &item));
    if out.is_json {
        let mut all = json(context.snapshot.here.as_ref(), &item.summary);
        (all["path"], all["pg_waldump"], all["readme"]) = (path.into(), waldump.into(), item.readme.into());
        context.json("kept-show", all);
        return Ok(Exit::Done);
    }
    out.labelled(Tone::Plain, "path  ", &path);
    out.labelled(Tone::Plain, "size  ", &size_of(&item.summary));
    if let Some((fork, waldump)) = item.summary.fork().zip(waldump) {
        out.labelled(Tone::Plain, "fork  ", &format!("{} on timeline {}", fork.end, fork.timeline));
        out.command("read  ", &waldump);
    }
    out.print(Tone::Plain, "\nIts README.txt, which the database's system user can change:");
    for line in item.readme.lines().skip(3) {
        out.print(Tone::Plain, &paragraph("# ", &without_sizes(line)).replace("\n ", "\n#"));
    }
    Ok(Exit::Done)
}

/// Cuts a line of `pg_waldump --stats`, which is 130 columns wide, after the number of records.
fn without_sizes(line: &str) -> String {
    let is_statistics = ["Type  ", "Transaction/", "Heap"].iter().any(|begin| line.starts_with(begin));
    line.split_once(" (").filter(|_| is_statistics).map_or(line, |(counted, _)| counted).trim_end().to_owned()
}

/// The files are the system user's, so root is not told to parse them.
fn waldump(context: &Context, item: &Item) -> Option<String> {
    let (fork, parameters) = (item.summary.fork()?, context.definition.parameters());
    let [program, wal] =
        [parameters.bindir.join("pg_waldump"), item.path().join("pg_wal")].map(|path| path.display().to_string());
    let (timeline, begin) = (fork.timeline.to_string(), fork.end.to_string());
    Some(as_user(&parameters.system_user, &[program.as_str(), "-p", &wal, "-t", &timeline, "-s", &begin]))
}

fn remove(context: &Context, path: &Path, yes: bool) -> Outcome {
    let instance = local(context)?;
    if is_gone(context, path)? {
        context.out.say(&format!("There is no saved directory '{}'.", path.display()));
        context.json("kept-remove", json!({"path": path.display().to_string(), "bytes": 0}));
        return Ok(Exit::Done);
    }
    let item = find(context, Some(path))?;
    let (path, size) = (item.path().display().to_string(), size_of(&item.summary));
    let refuse_if_needed =
        || match inventory::need_for(&instance, &item).or_else(|| need_as_last_copy(context, &instance, &item)) {
            Some(why) => Err(Exit::Refused.because(format!("{path} was not removed: {why}"))),
            None => Ok(()),
        };
    refuse_if_needed()?;
    let risk = match item.summary.version {
        _ if item.summary.commits.may_exist() => match item.summary.commits.count() {
            Some(count) => format!(" It holds the only copy of some commits: {count}."),
            None => " It may hold the only copy of some commits.".to_owned(),
        },
        Some(KeptVersion { major, is_linked: false }) => format!(" It may be the last way back to PostgreSQL {major}."),
        Some(KeptVersion { is_linked: true, .. }) | None => String::new(),
    };
    let all = item.outside.iter().fold(path.clone(), |all, place| format!("{all} and {}", place.display()));
    context.invocation.begin(yes, &format!("Remove {all} ({size}) for good?{risk}"), "yes")?;
    refuse_if_needed()?;
    inventory::remove(&instance, &item, Deadline::after(REMOVAL))
        .map_err(|error| Exit::Attention.because(format!("cannot remove all of {path}: {error}; see what is left")))?;
    context.out.say(&format!("Removed {all} ({size})."));
    if publish(context).is_none() {
        context.out.say("Other nodes list it until the instance here runs in the cluster again.");
    }
    context.json("kept-remove", json!({"path": path, "bytes": item.summary.bytes}));
    Ok(Exit::Done)
}

fn is_whole(version: Option<KeptVersion>) -> bool {
    version.is_some_and(|version| !version.is_linked)
}

/// At a standby site, a node that follows the other site shows that there is one.
fn has_primary(context: &Context) -> bool {
    let Ok(overview) = context.again().and_then(|now| now.glance()) else { return false };
    let is_online =
        |node: &NodeName| overview.status.member(node.as_str()).is_some_and(|it| it.presence == Presence::Online);
    overview.has_status() && serving(&overview.status).is_some_and(is_online)
}

/// Until this node has the new version's database, only a primary shows that another copy exists.
fn need_as_last_copy(context: &Context, instance: &Instance, item: &Item) -> Option<String> {
    let may_be_last =
        is_whole(item.summary.version) && awaits_database(instance.data_directory()) && !has_primary(context);
    may_be_last.then(|| {
        let program = context.program();
        format!("it may be the last copy of the database, since this node has none and no primary runs; see {program} status")
    })
}

/// Does what the next monitor would, since none may run here. A change without quorum could outrank the majority's.
fn publish(context: &Context) -> Option<()> {
    let (list, now) = (summaries(context).ok()?, Context::to_change(&context.invocation).ok()?);
    reports::publish_kept(&now.cluster, now.snapshot.here.as_ref()?, &list, now.deadline(5)).ok()
}

fn local(context: &Context) -> Result<Instance, Error> {
    if context.snapshot.source == Source::File {
        return Err(Exit::Usage.because("a saved CIB has only the list; leave out --cib to reach this node's files"));
    }
    if !is_root() {
        return Err(Exit::Forbidden.because("only root may open kept directories; use sudo"));
    }
    Ok(Instance::new(&context.definition.parameters(), &context.definition.resource))
}

fn items(context: &Context) -> Result<Vec<Item>, Error> {
    inventory::list(&local(context)?, context.deadline(3))
        .map_err(|error| Exit::CannotTell.because(format!("cannot look beside the data directory: {error}")))
}

fn summaries(context: &Context) -> Result<Vec<KeptAside>, Error> {
    Ok(items(context)?.into_iter().map(|item| item.summary).collect())
}

fn is_meant(item: &Item, path: &Path) -> bool {
    item.path().ends_with(path) || path == Path::new(&item.summary.name)
}

/// Whether it is neither on this machine nor in another node's list.
fn is_gone(context: &Context, path: &Path) -> Result<bool, Error> {
    let lists = reports::read_kept(&context.cluster, &context.snapshot.cib);
    let of_others = lists.iter().filter(|(node, _)| Some(node) != context.snapshot.here.as_ref());
    let is_elsewhere = of_others.flat_map(|(_, list)| list.iter().flatten()).any(|kept| path.ends_with(&kept.name));
    Ok(!is_elsewhere && !path.exists() && !items(context)?.iter().any(|item| is_meant(item, path)))
}

/// Only what the agent has made can be found, whatever path is given.
fn find(context: &Context, wanted: Option<&Path>) -> Result<Item, Error> {
    items(context)?.into_iter().find(|item| wanted.is_none_or(|path| is_meant(item, path))).ok_or_else(|| {
        let named = wanted.map(|path| format!(" as '{}'", path.display())).unwrap_or_default();
        let cure = format!("{} kept list shows the names, and the node to run this on", context.program());
        Exit::Attention.because(format!("nothing is saved on this node{named}; {cure}"))
    })
}
