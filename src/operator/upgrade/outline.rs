//! What the administrator is told before the question.

use super::nodes::Checked;
use super::run::Run;
use crate::operator::error::Error;
use crate::operator::output::Tone;
use crate::operator::pgbouncer::plan::{PausePlan, Pausing};
use crate::policy::overview::pacemaker::Member;
use crate::policy::upgrade::checks::{expected_outage, pause_needed};
use crate::policy::upgrade::plan::{Method, Plan};
use crate::types::{SyncMode, joined, span};

pub(super) fn show_plan(run: &Run<'_>, plan: &Plan) {
    let (out, Plan { old, new, .. }) = (run.context.out, plan);
    out.say(&format!("PostgreSQL {} to {}:", old.major, new.major));
    for (name, value) in plan.changes() {
        out.labelled(Tone::Plain, "  ", &format!("{name}={value}"));
    }
}

/// Returns whether PgBouncer is to be paused.
pub(super) fn show_consequences(run: &Run<'_>, plan: &Plan, checked: &Checked) -> Result<Pausing, Error> {
    let (context, parameters) = (&run.context, run.context.definition.parameters());
    let say = |text: &str| context.out.labelled(Tone::Plain, "plan  ", text);
    checked.cautions.iter().for_each(|caution| run.warn(caution));
    for Member { name, .. } in run.left_out() {
        run.warn(&format!(
            "{name} runs no instance, and is left out; if it has the old data directory, move that away"
        ));
    }
    let Some(rehearsal) = checked.rehearsal else {
        say("each node here saves its old data, and is re-cloned from the other site");
        return Ok(Pausing::No);
    };
    let outage = span(expected_outage(rehearsal));
    say(&format!("the database is down for about {outage}; in the rehearsal pg_upgrade took {}", span(rehearsal)));
    if let Some(linker) = &plan.linker {
        say(&format!("{linker} links its own files, or is cloned in any doubt"));
    }
    let cloned: Vec<_> = run.others().filter(|it| plan.method(&it.name) == Method::Clone).collect();
    if !cloned.is_empty() {
        say(&format!("{} will be cloned, and the old data saved", joined(cloned.iter().map(|it| &it.name), ", ")));
    }
    if !cloned.iter().any(|it| it.instance_state().is_some_and(|state| state.is_streaming())) {
        run.warn("no node keeps the old database whole and up to date; take a backup first, or give --no-link");
    }
    let commits = if parameters.sync() == Ok(Some(SyncMode::Strict)) { ", and commits wait" } else { "" };
    run.warn(&format!("until a standby streams again there is no failover{commits}"));
    if parameters.has_other_site() {
        run.warn("the other site stops following, and has only the old data until you upgrade it too");
    }

    let (needed, longest) = (pause_needed(rehearsal), parameters.pgbouncer_timeout().unwrap_or_default());
    if run.arguments.no_pause {
        return Ok(Pausing::No);
    }
    if parameters.has_pgbouncer() && needed > longest {
        run.warn(&format!(
            "PgBouncer will not hold its clients, since a pause ends after {}; to have it do so, set pgbouncer_timeout={} \
             and a longer query_wait_timeout",
            span(longest),
            needed.as_secs() + needed.as_secs() / 2
        ));
        return Ok(Pausing::No);
    }
    // Transactions that are long now may be over by the time of the pause.
    PausePlan::make(context, &run.overview, Pausing::Later)?.present(context);
    Ok(Pausing::Now)
}
