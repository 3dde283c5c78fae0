//! `pgbaton hba`: one `pg_hba.conf` for all nodes, which is stored in the parameter `hba`.

use std::fs::File;
use std::io::{self, Read};

use serde_json::{Value, json};

use super::context::Context;
use super::error::{Error, Exit, Outcome};
use super::invocation::Invocation;
use super::invocation::wait_for;
use super::one_at_a_time;
use super::one_at_a_time::Repeated;
use super::output::Tone;
use super::{change, editor};
use crate::cluster::reports;
use crate::instance::files::settings;
use crate::instance::files::shared_hba::{HbaFiles, rules_in};
use crate::instance::peer::{PHYSICAL, SQL};
use crate::policy::change::hba::{for_clients_only_in, unreachable};
use crate::policy::login::line_admitting_itself;
use crate::policy::overview::facts::Source;
use crate::survey::node::Node;
use crate::survey::{self, overview};
use crate::types::{Follow, HbaReport, NodeName, Rejoin, SharedHba, excerpt, for_shell, hba, stable_hash};

/// Show or change pg_hba.conf on all nodes
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  pgbaton hba add 'host shop app 198.51.100.0/24 scram-sha-256'")]
pub struct Arguments {
    /// What to do
    #[arg(default_value = "show")]
    action: Action,
    /// The rules for add and remove; for set, a file name or - for stdin
    #[arg(value_name = "RULE")]
    words: Vec<String>,
    /// Add the rules before the existing rules, not after them
    #[arg(long)]
    first: bool,
    /// Check a change and show it, but do not make it
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Action {
    Show,
    Add,
    Remove,
    Edit,
    Set,
    Unset,
}

pub(super) fn run(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    let fits = match arguments.action {
        Action::Add | Action::Remove => {
            !arguments.words.is_empty() && arguments.words.iter().all(|it| it.contains([' ', '\t']))
        }
        Action::Set => arguments.words.len() == 1,
        Action::Show | Action::Edit | Action::Unset => arguments.words.is_empty(),
    };
    if !fits {
        return Err(
            Exit::Usage.because("add and remove take rules, each in quotes; set takes a file, the others nothing")
        );
    }
    if arguments.action == Action::Show {
        let context = Context::to_look(invocation, invocation.deadline(5))?;
        let shared = stored(&context)?;
        shared.0.iter().for_each(|line| context.out.print(Tone::Plain, line));
        return Ok(context.shown(show_nodes(&context, &shared, &states(&context)?)));
    }
    one_at_a_time::run(invocation, Repeated::RunsAgain, || replace(invocation, arguments))
}

fn replace(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    let context = Context::to_change(invocation)?;
    let files = local_files(&context)?;
    let present = match stored(&context) {
        Ok(shared) if !shared.0.is_empty() => shared,
        _ if !matches!(arguments.action, Action::Set | Action::Unset) => same_as_primary(&context, files.rules())?,
        _ => files.rules(),
    };
    if arguments.action == Action::Remove {
        let (known, absent): (Vec<_>, Vec<_>) = given(arguments).into_iter().partition(|it| present.0.contains(it));
        absent.iter().for_each(|line| context.out.say(&format!("There is no rule '{}'.", excerpt(line))));
        if known.is_empty() {
            return Ok(show_nodes(&context, &stored(&context)?, &states(&context)?));
        }
    }
    let wanted = if arguments.action == Action::Edit {
        edit(&context, &files, &present)?
    } else {
        changed(present.clone(), arguments).map_err(|why| Exit::Usage.because(why))?
    };
    if stored(&context).as_ref() == Ok(&wanted) {
        context.out.say("That is stored already.");
        // The command that stored it may have been killed before it tried them.
        await_answers(&context);
        let failure =
            connections(&context)?.into_iter().find_map(|(what, why)| Some(format!("{what} fails: {}", why?)));
        failure.iter().for_each(|text| context.out.labelled(Tone::Warning, "warn  ", text));
        let exit = show_nodes(&context, &wanted, &states(&context.again()?)?);
        return Ok(if failure.is_some() { Exit::Attention } else { exit });
    }
    let next = files.due(&wanted).map_or_else(|| files.rules(), |content| rules_in(&content));
    print_difference(&context, &present.without_secrets(), &next.without_secrets());
    check_rules(&context, &files, &next, wanted.0.is_empty())?;
    check_nodes(&context, &files, &next)?;
    warn_of_unreachable(&context, &present, &next);
    warn_of_other_site(&context, &next);
    store(&context, &wanted, arguments)
}

/// The editor opens again after a mistake, so that no work is lost.
fn edit(context: &Context, files: &HbaFiles, present: &SharedHba) -> Result<SharedHba, Error> {
    editor::edit_until_accepted(
        &context.invocation,
        "pg_hba.conf",
        &format!("{HEAD}\n{}", present.text()),
        Exit::Usage,
        |text| {
            let rules = storable(SharedHba::of_file(text)).map_err(|why| Exit::Usage.because(why))?;
            if rules != *present {
                check_rules(context, files, &rules, false)?;
            }
            Ok(rules)
        },
    )
}

fn warn_of_unreachable(context: &Context, present: &SharedHba, next: &SharedHba) {
    let known = unreachable(present);
    for (line, earlier) in unreachable(next).into_iter().filter(|pair| !known.contains(pair)) {
        let text = format!("'{line}' can never match, because '{earlier}' comes before it; add it with --first");
        context.out.labelled(Tone::Warning, "warn  ", &text);
    }
}

/// Each site has its own parameter.
fn warn_of_other_site(context: &Context, next: &SharedHba) {
    if !context.definition.parameters().has_other_site() {
        return;
    }
    let warn = |text: &str| context.out.labelled(Tone::Warning, "warn  ", text);
    match survey::site::other_sites_hba(&context.snapshot, &context.definition, context.deadline(5)) {
        Err(why) => warn(&format!("this reaches only this site, and the other's rules cannot be read: {why}")),
        Ok(theirs) => {
            let (lacks, has) = (for_clients_only_in(next, &theirs), for_clients_only_in(&theirs, next));
            lacks.iter().for_each(|line| warn(&format!("the other site lacks '{line}'; add it there too")));
            has.iter().for_each(|line| warn(&format!("only the other site has '{line}'")));
        }
    }
}

fn stored(context: &Context) -> Result<SharedHba, Error> {
    SharedHba::of_parameter(&context.definition.parameters().hba).map_err(|why| {
        Exit::Attention.because(format!("parameter hba: {why}; replace it with: {} hba edit", context.program()))
    })
}

fn local_files(context: &Context) -> Result<HbaFiles, Error> {
    let deadline = context.deadline(5);
    let elsewhere = |why: &str| Exit::Refused.because(format!("{why}; use a node with a working instance"));
    let instance =
        overview::instance(context.snapshot.source, &context.definition).map_err(|it| elsewhere(it.why()))?;
    let found = settings::read(&instance, &["hba_file"], deadline).map_err(|error| elsewhere(&error.to_string()))?;
    HbaFiles::read(&instance, found.into_values().collect::<String>().as_ref(), deadline).map_err(|why| elsewhere(&why))
}

/// A rule that only the primary has would be lost without anybody having seen it.
fn same_as_primary(context: &Context, own: SharedHba) -> Result<SharedHba, Error> {
    let (view, reports) = (context.glance()?, reports::read_hba(&context.cluster, context.deadline(5))?);
    let primary = view.leader().map(|primary| &primary.name).filter(|name| view.here.as_ref() != Some(name));
    match primary.filter(|name| reports.get(name).is_some_and(|report| report.file != Some(own.fingerprint()))) {
        Some(name) => {
            Err(Exit::Refused.because(format!("the primary {name} has other rules; run this there, or use set")))
        }
        None => Ok(own),
    }
}

fn print_difference(context: &Context, old: &[String], new: &[String]) {
    change::print_difference(context, old, new);
    if !old.iter().filter(|line| new.contains(line)).eq(new.iter().filter(|line| old.contains(line))) {
        context.out.say("The order changes to:");
        new.iter().for_each(|line| context.out.labelled(Tone::Plain, "  ", line));
    }
}

const HEAD: &str = "# pg_hba.conf for all nodes. The first rule that matches decides. Comments are not kept.";

fn given(arguments: &Arguments) -> Vec<String> {
    SharedHba::of_file(&arguments.words.join("\n")).0
}

fn changed(mut rules: SharedHba, arguments: &Arguments) -> Result<SharedHba, String> {
    let given = given(arguments);
    match arguments.action {
        Action::Show | Action::Edit | Action::Unset => return Ok(SharedHba::default()),
        Action::Add if arguments.first => {
            rules.0.retain(|line| !given.contains(line));
            rules.0.splice(..0, given);
        }
        Action::Add => rules.0.extend(given.into_iter().filter(|line| !rules.0.contains(line)).collect::<Vec<_>>()),
        Action::Remove => rules.0.retain(|line| !given.contains(line)),
        Action::Set => {
            let name = arguments.words.concat();
            rules = rules_in(&read(&name).map_err(|error| format!("cannot read {name}: {error}"))?);
        }
    }
    storable(rules)
}

fn storable(rules: SharedHba) -> Result<SharedHba, String> {
    match SharedHba::of_parameter(&rules.stored())? {
        _ if rules.0.is_empty() => {
            Err("no rule is left; pgbaton hba unset gives each node its own file back".to_owned())
        }
        _ if rules.text().contains(char::REPLACEMENT_CHARACTER) => Err("a rule is not in UTF-8; convert it".to_owned()),
        read if read != rules => Err("a rule has a ; outside of quotes, or an unclosed quote".to_owned()),
        read => Ok(read),
    }
}

fn read(name: &str) -> io::Result<Vec<u8>> {
    let source: Box<dyn Read> = if name == "-" { Box::new(io::stdin()) } else { Box::new(File::open(name)?) };
    let (mut source, mut content) = (source.take(1 << 20), Vec::new());
    source.read_to_end(&mut content)?;
    if source.limit() == 0 { Err(io::Error::other("it has 1 MB or more")) } else { Ok(content) }
}

/// Most mistakes are found here, before any server sees them. A node's own file need not admit that node.
fn check_rules(context: &Context, files: &HbaFiles, next: &SharedHba, is_own: bool) -> Result<(), Error> {
    let (view, parameters, deadline) = (context.glance()?, context.definition.parameters(), context.deadline(10));
    let node = Node::new(&context.definition.resource, &parameters, view.here.clone(), deadline);
    let required = view.status.members.iter().filter(|it| !is_own && view.is_expected(it)).map(|it| it.name.clone());
    survey::hba::check(&node, files, next, &required.collect::<Vec<_>>(), deadline).map_err(refused)
}

fn refused(why: String) -> Error {
    Exit::Refused.because(format!("{why}; nothing was changed"))
}

/// Refuses while an agent would not take the rules, and warns of what they do to the nodes.
fn check_nodes(context: &Context, files: &HbaFiles, next: &SharedHba) -> Result<(), Error> {
    let (view, parameters, deadline) = (context.glance()?, context.definition.parameters(), context.deadline(10));
    let warn = |text: String| context.out.labelled(Tone::Warning, "warn  ", &text);
    let node = Node::new(&context.definition.resource, &parameters, view.here.clone(), deadline);
    // The rules for other roles, such as a backup tool's, neither admit a standby nor reject it.
    let conninfo = survey::requirements::conninfo(&node).ok();
    let line = line_admitting_itself(&hba::rules(&next.text()), conninfo.as_ref().and_then(|it| it.get("user")), None);
    if let Some(line) = line.filter(|_| parameters.follow() == Ok(Follow::Conninfo)) {
        warn(format!(
            "rule {line} may let a node stream from itself; put 'host replication all samehost reject' first"
        ));
    }
    let reports = reports::read_hba(&context.cluster, deadline)?;
    for name in view.status.members.iter().filter(|member| member.holds_its_port()).map(|member| &member.name) {
        let silent =
            || refused(format!("the agent on {name} has not reported yet; wait a minute, or upgrade pgbaton there"));
        if reports.get(name).ok_or_else(silent)?.file != Some(files.rules().fingerprint()) {
            warn(format!("{name} has other rules than this node, and they are replaced too"));
        }
    }
    Ok(())
}

fn store(context: &Context, wanted: &SharedHba, arguments: &Arguments) -> Outcome {
    let (old, new) = (context.definition.parameters().hba, wanted.stored());
    change::check_parameter(context, "hba", &old, &new)?;
    change::warn_of_dependents(context);
    if connections(context)?.iter().all(|(_, failure)| failure.is_some()) {
        context.out.labelled(Tone::Warning, "warn  ", "no other server answers, so replication's login is not tried");
    }
    if arguments.dry_run {
        context.out.command(
            "would: ",
            &format!("pcs resource update {} hba={}", context.definition.resource, for_shell(&new)),
        );
        return Ok(show_nodes(context, wanted, &[]));
    }
    context.invocation.begin(arguments.yes, "pg_hba.conf will be replaced on all nodes.", "yes")?;
    let before = connections(context)?;
    let change = change::prepare(context, "hba", &old, &new)?;
    change.write(context.deadline(5))?;
    let states = try_out(context, &before).map_err(|why| {
        let written = change::prepare(context, "hba", &new, &old).and_then(|it| Ok(it.write(context.deadline(5))?));
        match written.and_then(|()| await_acceptance(context)) {
            Ok(_) => Exit::Refused.because(format!("{why}; the change was taken back")),
            Err(error) => Exit::Attention.because(format!("{why}; the change could not be taken back: {error}")),
        }
    })?;
    let exit = show_nodes(context, wanted, &states);
    Ok(if have_all_answered(&states) { exit } else { Exit::UnderWay })
}

/// Tries the connections that this node needs as a standby, and tells why each fails. A stream outlasts a reload, so
/// nothing is lost while that is found out.
fn connections(context: &Context) -> Result<Vec<(String, Option<String>)>, Error> {
    let view = context.glance()?;
    let others = view.status.members.iter().filter(|it| it.holds_its_port() && view.here.as_ref() != Some(&it.name));
    let (others, rewinds) = (Vec::from_iter(others), context.definition.parameters().rejoin() != Ok(Rejoin::None));
    let attempt = |(what, kind)| {
        let (way, deadline) = (overview::Way::AsStandby(kind), context.deadline(5));
        let answers = overview::ask_by(way, &view, &others, &["SHOW port".to_owned()], deadline).into_iter();
        answers.map(move |(node, answer)| (format!("{what} from {node}"), answer.err().map(|it| it.why().to_owned())))
    };
    Ok([("streaming", PHYSICAL)].into_iter().chain(rewinds.then_some(("a rewind", SQL))).flat_map(attempt).collect())
}

/// Fails if a node refuses the stored rules, or a connection that worked `before` no longer does.
fn try_out(context: &Context, before: &[(String, Option<String>)]) -> Result<Vec<(NodeName, State)>, Error> {
    let states = await_acceptance(context)?;
    let mut after = connections(context)?.into_iter().filter(|(what, _)| before.contains(&(what.clone(), None)));
    let failure = after.find_map(|(what, why)| Some(format!("{what} would fail: {}", why?)));
    failure.map_or(Ok(states), |why| Err(Exit::Refused.because(why)))
}

fn await_answers(context: &Context) {
    wait_for(change::ANSWERS, || Ok(have_all_answered(&states(&context.again()?)?)));
    // The next command must find the primary promoted again.
    let _ = change::settled(context);
}

fn await_acceptance(context: &Context) -> Result<Vec<(NodeName, State)>, Error> {
    await_answers(context);
    let states = states(&context.again()?)?;
    let refusal = states.iter().find_map(|(node, state)| Some(format!("{node} refuses: {}", state.refusal()?)));
    refusal.map_or(Ok(states), |why| Err(Exit::Refused.because(why)))
}

/// What a node has made of the stored rules.
enum State {
    Stopped,
    Unconfirmed,
    Reported(HbaReport),
}

impl State {
    fn refusal(&self) -> Option<&str> {
        if let State::Reported(report) = self { report.refusal.as_deref() } else { None }
    }
}

/// Empty unless the cluster runs.
fn states(context: &Context) -> Result<Vec<(NodeName, State)>, Error> {
    if context.snapshot.source != Source::Live {
        return Ok(Vec::new());
    }
    let parameter = stable_hash(&context.definition.parameters().hba);
    let mut reports = reports::read_hba(&context.cluster, context.deadline(5))?;
    let states = context.glance()?.status.members.into_iter().map(|member| {
        let report = reports.remove(&member.name).filter(|report| report.parameter == parameter);
        (member.name, member.role.map_or(State::Stopped, |_| report.map_or(State::Unconfirmed, State::Reported)))
    });
    Ok(states.collect())
}

fn have_all_answered(states: &[(NodeName, State)]) -> bool {
    !states.iter().any(|(_, state)| matches!(state, State::Unconfirmed))
}

/// The lines are comments, so that the whole output of `hba show` is a `pg_hba.conf`.
fn show_nodes(context: &Context, shared: &SharedHba, states: &[(NodeName, State)]) -> Exit {
    let show = |(node, state): &(NodeName, State)| {
        let (word, more) = match (state, state.refusal()) {
            (State::Stopped, _) => ("stopped", "; its next start applies them".to_owned()),
            (State::Unconfirmed, _) => {
                ("unconfirmed", "; the next monitor that finds its server applies them".to_owned())
            }
            (State::Reported(_), Some(why)) => ("refused", format!(": {why}")),
            (State::Reported(_), None) if shared.0.is_empty() => ("own", " file; no rules are shared".to_owned()),
            (State::Reported(_), None) => ("applied", String::new()),
        };
        context.out.print(Tone::Plain, &format!("# {node}: {word}{more}"));
        json!({"node": node.as_str(), "state": word, "refusal": state.refusal()})
    };
    context.json("hba", json!({"rules": shared.0, "nodes": states.iter().map(show).collect::<Value>()}));
    let is_well = have_all_answered(states) && states.iter().all(|(_, state)| state.refusal().is_none());
    if is_well { Exit::Done } else { Exit::Attention }
}
