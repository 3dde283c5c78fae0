//! Changes the shared settings, and takes the change back if a node refuses it.

use std::time::Duration;

use super::show::{self, Effects};
use crate::cluster::parameter::Change;
use crate::instance::files::shared_settings;
use crate::instance::process::processes;
use crate::operator::change;
use crate::operator::context::Context;
use crate::operator::error::{Error, Exit, Outcome};
use crate::operator::output::{Tone, confirm};
use crate::policy::change::effect::Effect;
use crate::survey::overview;
use crate::types::{SharedSettings, SyncMode};

/// A node that gets no `reload-agent` answers with its next monitor.
const ANSWERS: Duration = Duration::from_secs(45);

pub(super) fn store(context: &Context, wanted: &SharedSettings, is_dry_run: bool, yes: bool) -> Outcome {
    let (old, new) = (context.definition.parameters().settings, wanted.to_string());
    let before = old.parse::<SharedSettings>();
    if before.as_ref() == Ok(wanted) {
        context.out.say("These settings are stored already.");
        return Ok(show::nodes(context, wanted, &show::effects(context, wanted)?));
    }
    if wanted.weaken_commits() && context.definition.parameters().sync() != Ok(SyncMode::Off) {
        return Err(Exit::Refused.because(
            "with this synchronous_commit a failover could lose commits despite sync; use on or remote_apply",
        ));
    }
    check_here(context, wanted)?;
    plan(context, &old, &new)?;
    print_difference(context, &before.clone().unwrap_or_default(), wanted);
    change::warn_of_dependents(context);
    warn_of_commits(context, &before.clone().unwrap_or_default(), wanted);
    if is_dry_run {
        context.out.say("Pacemaker would restart no server. Nothing was changed.");
        return Ok(show::nodes(context, wanted, &Vec::new()));
    }
    confirm(yes, "All running servers will read these settings.", "yes")?;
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
    let exit = show::nodes(context, wanted, &effects);
    Ok(if have_all_answered(&effects) { exit } else { Exit::UnderWay })
}

fn warn_of_commits(context: &Context, before: &SharedSettings, wanted: &SharedSettings) {
    let [was_shared, is_shared] = [before, wanted].map(|it| it.values().contains_key("synchronous_commit"));
    if was_shared && !is_shared && context.definition.parameters().sync() != Ok(SyncMode::Off) {
        let text = "each node's own synchronous_commit applies again; sync needs on or remote_apply";
        context.out.labelled(Tone::Warning, "warn  ", text);
    }
}

/// Most mistakes are found by this node's PostgreSQL, if it has one, before any node sees them.
fn check_here(context: &Context, wanted: &SharedSettings) -> Result<(), Error> {
    let instance = overview::instance(context.snapshot.source, &context.definition).ok().filter(processes::is_running);
    let checked = instance.map_or(Ok(()), |it| shared_settings::check(&it, wanted, context.options.deadline(5)));
    checked.map_err(|why| Exit::Refused.because(format!("nothing was changed, because PostgreSQL says: {why}")))
}

/// The change from the text `old` to `new`, if it is safe now.
fn plan(context: &Context, old: &str, new: &str) -> Result<Change, Error> {
    let fresh = change::settled(context)?;
    if fresh.definition.parameters().settings != old {
        return Err(Exit::Refused.because("somebody has changed the settings meanwhile; look at them and try again"));
    }
    let change = Change::of_parameter(&fresh.snapshot.cib, &fresh.definition.resource, "settings", new);
    change::check(&fresh, &change, None).map(|()| change)
}

fn replace(context: &Context, old: &str, new: &SharedSettings) -> Result<Effects, Error> {
    plan(context, old, &new.to_string())?.write(context.options.deadline(5))?;
    let effects = || show::effects(&context.again()?, new);
    change::wait_for(ANSWERS, || Ok(have_all_answered(&effects()?)));
    // The next command must find the primary promoted again.
    let _ = change::settled(context);
    effects()
}

fn have_all_answered(effects: &Effects) -> bool {
    effects.iter().all(|(_, effect)| *effect != Effect::Unconfirmed)
}

fn print_difference(context: &Context, old: &SharedSettings, new: &SharedSettings) {
    let (old, new) = (old.assignments(), new.assignments());
    for (sign, these, others) in [("- ", &old, &new), ("+ ", &new, &old)] {
        these
            .iter()
            .filter(|line| !others.contains(line))
            .for_each(|line| context.out.labelled(Tone::Plain, sign, line));
    }
}
