//! `pgbaton settings`: PostgreSQL's settings for all nodes, which are stored in the parameter `settings`.

use serde_json::{Value, json};

use super::context::Context;
use super::error::{Error, Exit, Outcome};
use super::invocation::Invocation;
use super::invocation::wait_for;
use super::one_at_a_time;
use super::one_at_a_time::Repeated;
use super::output::Tone;
use super::{change, editor};
use crate::instance::files::shared_settings;
use crate::instance::process::processes;
use crate::policy::change::cure::Cure;
use crate::policy::change::pending::Effect;
use crate::policy::overview::commits;
use crate::policy::overview::facts::Source;
use crate::survey::overview;
use crate::types::{NodeName, SharedSettings, SyncMode, excerpt, joined, quoted};

/// Show or change PostgreSQL's settings on all nodes
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  pgbaton settings set work_mem=64MB max_connections=200")]
pub struct Arguments {
    /// What to do
    #[arg(default_value = "show")]
    action: Action,
    /// NAME=VALUE for set, NAME for unset
    #[arg(value_name = "SETTING")]
    settings: Vec<String>,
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
    Diff,
    Set,
    Unset,
    Edit,
}

pub(super) fn run(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    if matches!(arguments.action, Action::Set | Action::Unset) == arguments.settings.is_empty() {
        return Err(Exit::Usage.because("set takes NAME=VALUE, unset takes NAME, and the others take nothing"));
    }
    if matches!(arguments.action, Action::Show | Action::Diff) {
        let context = Context::to_look(invocation, invocation.deadline(5))?;
        let show = if arguments.action == Action::Show { show_all } else { show_differences };
        return show(&context, &stored(&context)?).map(|exit| context.shown(exit));
    }
    one_at_a_time::run(invocation, Repeated::RunsAgain, || {
        let context = Context::to_change(invocation)?;
        let wanted = match arguments.action {
            Action::Edit => edit(&context)?,
            _ => changed(&context, arguments)?,
        };
        store(&context, &wanted, arguments.dry_run, arguments.yes)
    })
}

/// The nodes get the canonical form, so that has to keep within the bound too.
fn storable(text: &str) -> Result<SharedSettings, Error> {
    SharedSettings::typed(text).and_then(|wanted| wanted.stored("").parse()).map_err(|why| Exit::Usage.because(why))
}

fn stored(context: &Context) -> Result<SharedSettings, Error> {
    context.definition.parameters().settings.parse().map_err(|why| {
        Exit::Attention
            .because(format!("parameter settings: {why}; correct it with: {} settings edit", context.program()))
    })
}

fn changed(context: &Context, arguments: &Arguments) -> Result<SharedSettings, Error> {
    let (mut settings, mut mistakes) = (stored(context)?, Vec::new());
    for word in &arguments.settings {
        if arguments.action == Action::Set {
            mistakes.extend(settings.set(word).err());
        } else if !SharedSettings::is_name(word) {
            mistakes.push(format!("'{}' is not the name of a setting; unset takes names alone", excerpt(word)));
        } else if !settings.unset(word) {
            context.out.say(&format!("{} is not among the shared settings.", excerpt(word)));
        }
    }
    refuse_mistakes(context, &settings, mistakes)?;
    storable(&settings.to_string())
}

/// PostgreSQL is asked about the `others` too, so that one attempt shows all.
fn refuse_mistakes(context: &Context, others: &SharedSettings, mut mistakes: Vec<String>) -> Result<(), Error> {
    if mistakes.is_empty() {
        return Ok(());
    }
    mistakes.extend(postgresqls_complaint(context, others).map(|why| format!("PostgreSQL says: {why}")));
    Err(Exit::Usage.because(mistakes.join("; ")))
}

type Effects = Vec<(NodeName, Effect)>;

/// Empty unless the cluster runs.
fn effects(context: &Context, settings: &SharedSettings) -> Result<Effects, Error> {
    if context.snapshot.source != Source::Live {
        return Ok(Vec::new());
    }
    let status = context.glance()?.status;
    let (members, abouts) = (status.members.iter(), change::abouts(context)?);
    Ok(members.map(|it| (it.name.clone(), Effect::of(settings, it.role.is_some(), abouts.get(&it.name)))).collect())
}

/// `settings show`.
fn show_all(context: &Context, settings: &SharedSettings) -> Outcome {
    settings.assignments().iter().for_each(|line| context.out.say(line));
    if settings.values().is_empty() {
        context.out.say("No setting is shared.");
    }
    Ok(show_nodes(context, settings, &effects(context, settings)?))
}

/// Prints a line for each node, and the JSON object. A pending restart is no reason for the exit code 1.
fn show_nodes(context: &Context, settings: &SharedSettings, effects: &Effects) -> Exit {
    let is_overridden =
        |(_, it): &(_, Effect)| matches!(it, Effect::Applied { overridden, .. } if !overridden.is_empty());
    let (mut exit, mut is_pending, mut objects) = (Exit::Done, false, Vec::new());
    for (node, effect) in effects {
        let (pending, overridden, refusal): (&[String], &[String], _) = match effect {
            Effect::Applied { pending, overridden } => (pending, overridden, None),
            Effect::Refused(why) => (&[], &[], Some(why.as_str())),
            Effect::Stopped | Effect::Unconfirmed => (&[], &[], None),
        };
        let is_well = overridden.is_empty() && matches!(effect, Effect::Applied { .. } | Effect::Stopped);
        context.out.labelled(
            if is_well { Tone::Plain } else { Tone::Warning },
            &format!("  {node}: "),
            &in_words(effect),
        );
        (exit, is_pending) = (if is_well { exit } else { Exit::Attention }, is_pending || !pending.is_empty());
        objects.push(json!({
            "node": node.as_str(),
            "state": effect.word(),
            "refusal": refusal,
            "pending_restart": pending,
            "overridden": overridden,
        }));
    }
    if is_pending {
        let cure = change::cure_of_pending(context).ok().flatten().unwrap_or(Cure::Restart);
        change::print_cure(context, &cure);
    }
    if effects.iter().any(is_overridden) {
        context.out.command("To see what overrides them: ", &format!("{} settings diff", context.program()));
    }
    let values = settings.values();
    context.json("settings", json!({"settings": values, "nodes": objects}));
    exit
}

fn in_words(effect: &Effect) -> String {
    let list = |what: &str, names: &[String]| {
        if names.is_empty() { String::new() } else { format!("; {what}: {}", names.join(", ")) }
    };
    match effect {
        Effect::Stopped => "stopped; its next start applies them".to_owned(),
        Effect::Unconfirmed => "unconfirmed; the next monitor that finds its server running applies them".to_owned(),
        Effect::Refused(why) => format!("refused: {why}"),
        Effect::Applied { pending, overridden } => {
            let overridden = list("overridden by ALTER SYSTEM, a later line or start_opts", overridden);
            format!("applied{}{overridden}", list("waiting for a restart", pending))
        }
    }
}

/// `settings diff`: where a shared setting is not in effect, and what is instead.
fn show_differences(context: &Context, settings: &SharedSettings) -> Outcome {
    if context.snapshot.source != Source::Live {
        return Err(context
            .shown(Exit::CannotTell)
            .because("only a running cluster tells what is in effect; use settings show"));
    }
    let deadline = context.deadline(5);
    let view = overview::without_servers(&context.snapshot, &context.definition, deadline)?;
    let running: Vec<_> = view.status.members.iter().filter(|member| member.role.is_some()).collect();
    let mut statements: Vec<_> = settings.values().keys().map(|name| format!("SHOW \"{name}\"")).collect();
    statements.extend(settings.values().keys().enumerate().map(|(number, name)| {
        format!(
            "select coalesce(sourcefile || ':' || sourceline, source) as source_{number} from pg_settings \
             where lower(name) = {}",
            quoted(name)
        )
    }));
    let answers =
        if statements.is_empty() { Vec::new() } else { overview::ask(&view, &running, &statements, deadline) };
    let (effects, mut rows, mut objects) = (effects(context, settings)?, Vec::new(), Vec::new());
    let mut sources = Vec::new();
    for (number, (name, value)) in settings.values().iter().enumerate() {
        for (node, why) in effects.iter().filter_map(|(node, effect)| Some((node, effect.deviation(name)?))) {
            let answer = answers.iter().find(|(asked, _)| asked == node).and_then(|(_, it)| it.as_ref().ok());
            let source = answer.and_then(|it| it.text(&format!("source_{number}")));
            // This session has its own timeouts, which say nothing about the server's.
            let has = answer.and_then(|it| it.text(name)).filter(|_| source != Some("client"));
            let is_overridden = effects.iter().any(|(of, effect)| of == node && effect.overrides(name));
            if let Some(source) = source.filter(|_| is_overridden) {
                sources.push(format!("{node} takes {name} from {source}"));
            }
            let cells = [Some(name.as_str()), Some(value), Some(node.as_str()), has, Some(why)];
            rows.push(cells.map(|cell| cell.unwrap_or("?").to_owned()).to_vec());
            objects.push(Value::from_iter(["name", "shared", "node", "running", "why"].into_iter().zip(cells)));
        }
    }
    context.json("settings-diff", json!({"differences": objects}));
    if rows.is_empty() {
        context.out.say("All shared settings are in effect on all running servers.");
        return Ok(Exit::Done);
    }
    context.out.table("", &["SETTING", "SHARED", "NODE", "RUNNING", "WHY"], &rows);
    sources.iter().for_each(|source| context.out.say(source));
    if !sources.is_empty() {
        context.out.say(&format!(
            "Remove it there, by ALTER SYSTEM RESET if the file is postgresql.auto.conf, and run {0} reload. \
             For a file of Patroni's, {0} doctor on that node has the cure.",
            context.program()
        ));
    }
    Ok(Exit::Attention)
}

fn store(context: &Context, wanted: &SharedSettings, is_dry_run: bool, yes: bool) -> Outcome {
    if context.definition.parameters().has_other_site() {
        context.out.say("This reaches only this site. Raise limits such as max_connections at the standby site first.");
    }
    let old = context.definition.parameters().settings;
    let new = wanted.stored(&old);
    let before = old.parse::<SharedSettings>();
    if SharedSettings::typed(&old).as_ref() == Ok(wanted) {
        context.out.say("These settings are stored already.");
        // The command that stored them may have been killed before the nodes answered.
        return Ok(show_nodes(context, wanted, &await_effects(context, wanted)?));
    }
    let has_sync = commits::mode(&context.glance()?) != Ok(SyncMode::Off);
    // A weak value from before sync was switched on must not stand in the way of other settings.
    if has_sync && wanted.weaken_commits() && !before.as_ref().is_ok_and(SharedSettings::weaken_commits) {
        return Err(Exit::Refused.because(
            "with this synchronous_commit a failover could lose commits despite sync; use on or remote_apply, or set \
             the resource's parameter sync=off first",
        ));
    }
    check_here(context, wanted)?;
    change::check_parameter(context, "settings", &old, &new)?;
    change::print_difference(context, &before.clone().unwrap_or_default().assignments(), &wanted.assignments());
    change::warn_of_dependents(context);
    if has_sync {
        warn_of_commits(context, &before.clone().unwrap_or_default(), wanted);
    }
    if is_dry_run {
        context.out.say("Pacemaker would restart no server. Nothing was changed.");
        return Ok(show_nodes(context, wanted, &Vec::new()));
    }
    context.invocation.begin(yes, "All running servers will read these settings.", "yes")?;
    let effects = replace(context, &old, wanted)?;
    let refusal = effects.iter().find_map(|(node, effect)| match effect {
        Effect::Refused(why) => Some(format!("{node} refuses: {why}")),
        _ => None,
    });
    if let (Some(refusal), Ok(before)) = (refusal, before) {
        return Err(match replace(context, &new, &before) {
            Ok(_) => Exit::Refused.because(format!("the change was taken back, because {refusal}")),
            Err(error) => Exit::Attention.because(format!("{refusal}; the change could not be taken back: {error}")),
        });
    }
    let exit = show_nodes(context, wanted, &effects);
    Ok(if have_all_answered(&effects) { exit } else { Exit::UnderWay })
}

fn warn_of_commits(context: &Context, before: &SharedSettings, wanted: &SharedSettings) {
    let [was_shared, is_shared] = [before, wanted].map(|it| it.values().contains_key("synchronous_commit"));
    if was_shared && !is_shared {
        let text = "each node's own synchronous_commit applies again; sync needs on or remote_apply";
        context.out.labelled(Tone::Warning, "warn  ", text);
    }
}

fn check_here(context: &Context, wanted: &SharedSettings) -> Result<(), Error> {
    match postgresqls_complaint(context, wanted) {
        Some(why) => Err(Exit::Refused.because(format!("nothing was changed, because PostgreSQL says: {why}"))),
        None => Ok(()),
    }
}

/// Most mistakes are found by this node's PostgreSQL, if it has one, before any node sees them.
fn postgresqls_complaint(context: &Context, wanted: &SharedSettings) -> Option<String> {
    let instance =
        overview::instance(context.snapshot.source, &context.definition).ok().filter(processes::is_running)?;
    let first = shared_settings::check(&instance, wanted, context.deadline(5)).err()?;
    // It ends at the first mistake.
    let each = wanted.each().filter_map(|one| shared_settings::check(&instance, &one, context.deadline(5)).err());
    Some(joined(each, "; ")).filter(|all| !all.is_empty()).or(Some(first))
}

fn replace(context: &Context, old: &str, new: &SharedSettings) -> Result<Effects, Error> {
    change::prepare(context, "settings", old, &new.stored(old))?.write(context.deadline(5))?;
    await_effects(context, new)
}

fn await_effects(context: &Context, new: &SharedSettings) -> Result<Effects, Error> {
    let effects = || effects(&context.again()?, new);
    wait_for(change::ANSWERS, || Ok(have_all_answered(&effects()?)));
    // The next command must find the primary promoted again.
    let _ = change::settled(context);
    effects()
}

fn have_all_answered(effects: &Effects) -> bool {
    effects.iter().all(|(_, effect)| *effect != Effect::Unconfirmed)
}

const HEAD: &str = "# One name = value on each line. Comments are not kept.";

/// The settings as the user leaves them. A stored text that is malformed is offered as it is.
fn edit(context: &Context) -> Result<SharedSettings, Error> {
    let stored = context.definition.parameters().settings;
    let lines = stored.parse().map_or(stored.clone(), |it: SharedSettings| it.assignments().join("\n"));
    editor::edit_until_accepted(
        &context.invocation,
        "settings.conf",
        &format!("{HEAD}\n{lines}\n"),
        Exit::Attention,
        |text| {
            let lines: Vec<_> = text.lines().filter(|line| !line.trim_start().starts_with('#')).collect();
            let (typed, mistakes) = SharedSettings::with_mistakes(&lines.join("\n"));
            refuse_mistakes(context, &typed, mistakes)?;
            let wanted = storable(&lines.join("\n"))?;
            check_here(context, &wanted).map(|()| wanted)
        },
    )
}
