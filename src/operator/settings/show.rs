//! The shared settings, and what each node has made of them.

use serde_json::{Value, json};

use crate::cluster::scheduler;
use crate::operator::change;
use crate::operator::context::Context;
use crate::operator::error::{Error, Exit, Outcome};
use crate::operator::output::Tone;
use crate::policy::change::effect::Effect;
use crate::policy::overview::facts::Source;
use crate::survey::overview;
use crate::types::{NodeName, SharedSettings};

pub(super) type Effects = Vec<(NodeName, Effect)>;

/// Empty unless the cluster runs.
pub(super) fn effects(context: &Context, settings: &SharedSettings) -> Result<Effects, Error> {
    if context.snapshot.source != Source::Live {
        return Ok(Vec::new());
    }
    let status = scheduler::status(&context.snapshot.cib, &context.definition, context.options.deadline(5))?;
    let (members, abouts) = (status.members.iter(), change::abouts(context)?);
    Ok(members.map(|it| (it.name.clone(), Effect::of(settings, it.role.is_some(), abouts.get(&it.name)))).collect())
}

/// `settings show`.
pub(super) fn all(context: &Context, settings: &SharedSettings) -> Outcome {
    settings.assignments().iter().for_each(|line| context.out.say(line));
    if settings.values().is_empty() {
        context.out.say("No setting is shared.");
    }
    Ok(nodes(context, settings, &effects(context, settings)?))
}

/// Prints a line for each node, and the JSON object. A pending restart is no reason for the exit code 1.
pub(super) fn nodes(context: &Context, settings: &SharedSettings, effects: &Effects) -> Exit {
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
        context.out.command("next: ", &format!("{} restart --pending", context.program()));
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
pub(super) fn differences(context: &Context, settings: &SharedSettings) -> Outcome {
    if context.snapshot.source != Source::Live {
        return Err(context
            .shown(Exit::CannotTell)
            .because("only a running cluster tells what is in effect; use settings show"));
    }
    let deadline = context.options.deadline(5);
    let view = overview::without_servers(&context.snapshot, &context.definition, deadline)?;
    let running: Vec<_> = view.status.members.iter().filter(|member| member.role.is_some()).collect();
    let statements: Vec<_> = settings.values().keys().map(|name| format!("SHOW \"{name}\"")).collect();
    let answers =
        if statements.is_empty() { Vec::new() } else { overview::ask(&view, &running, &statements, deadline) };
    let (effects, mut rows, mut objects) = (effects(context, settings)?, Vec::new(), Vec::new());
    for (name, value) in settings.values() {
        for (node, why) in effects.iter().filter_map(|(node, effect)| Some((node, effect.deviation(name)?))) {
            let has = answers.iter().find(|(asked, _)| asked == node).and_then(|(_, it)| it.as_ref().ok()?.text(name));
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
    Ok(Exit::Attention)
}
