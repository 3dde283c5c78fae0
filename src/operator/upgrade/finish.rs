//! What is left once clients work again.

use std::time::Duration;

use super::run::Run;
use crate::cluster::upgrade as in_cib;
use crate::instance::upgrade::marker::Upgrade;
use crate::instance::upgrade::{database, pg_upgrade};
use crate::operator::error::{Error, Exit};
use crate::operator::invocation::wait_for;
use crate::policy::upgrade::plan::Method;
use crate::policy::upgrade::progress::Phase;
use crate::types::{NodeName, PSQL_OPTIONS, as_user, joined};

/// How long the primary keeps its files for the standby that links. One that comes later is cloned.
const LINKING: Duration = Duration::from_secs(120);

/// `run` has the new paths.
pub(super) fn finish(run: &Run<'_>, to: u32) -> Result<(), Error> {
    // This may take hours, and a standby that fails meanwhile needs other commands.
    run.context.invocation.give_up_turn();
    let (context, out) = (&run.context, run.context.out);
    let away = run.unfinished.as_ref().map(|it| &it.node).filter(|node| **node != run.node && !run.is_standby_site());
    if let Some(upgrade) = upgraded_here(run)? {
        look_after_database(run, to);
        if let Some(linker) = upgrade.plan.linker.as_deref() {
            let is_over =
                || Ok(context.invocation.is_given_up() || !lacking(run)?.iter().any(|node| node.as_str() == linker));
            wait_for(LINKING, is_over);
        }
        clean_up(run)?;
    } else if let Some(node) = away {
        ask_for_statistics(run, &format!("{node} is away"), to);
        out.say(&format!("When {node} is back, repeat this command there, to remove what the upgrade has left."));
    }
    in_cib::end(&context.cluster, context.deadline(10))?;
    if !context.definition.parameters().clone_command.trim().is_empty() {
        out.say("Check that clone_command fetches the new version's backups.");
    }
    out.say(&format!(
        "Take a new backup. The old data stays until you remove it; see {} kept list.",
        context.program()
    ));
    await_standbys(run)
}

fn upgraded_here(run: &Run<'_>) -> Result<Option<Upgrade>, Error> {
    let upgrade = Upgrade::to_directory(run.instance.data_directory()).map_err(|why| Exit::Attention.because(why))?;
    Ok(upgrade.filter(|upgrade| upgrade.method == Method::Upgrade && upgrade.phase == Phase::SetAside))
}

/// Removes what the node of `pg_upgrade` has kept for the rest of the upgrade, if this is that node.
pub(super) fn clean_up(run: &Run<'_>) -> Result<(), Error> {
    let Some(upgrade) = upgraded_here(run)? else { return Ok(()) };
    if let Some(script) = pg_upgrade::clean_up(&run.instance, upgrade).map_err(|why| Exit::Attention.because(why))? {
        run.context.out.say("Some extensions have new versions. To update them, run on the primary:");
        let script = script.display().to_string();
        run.context.out.command("  ", &client(run, "psql", &[&PSQL_OPTIONS[..], &["-f", &script]].concat()));
    }
    Ok(())
}

/// Neither step is worth leaving the upgrade unfinished for.
fn look_after_database(run: &Run<'_>, to: u32) {
    if run.overview.status.promoted().is_none_or(|primary| primary.name != run.node) {
        return ask_for_statistics(run, "this node is not the primary", to);
    }
    if let Err(error) = database::grant_new_rights(&run.instance, run.context.deadline(30)) {
        run.warn(&format!("the replication role lacks the new version's rights: {error}; see pgbaton-rejoin(7)"));
    }
    run.context.out.step("gathering statistics; until then queries may be slow");
    if let Err(why) = database::gather_statistics(&run.instance, to, &|| run.context.invocation.answer_interrupt()) {
        ask_for_statistics(run, &why, to);
    }
}

fn ask_for_statistics(run: &Run<'_>, why: &str, to: u32) {
    run.warn(&format!(
        "the planner lacks statistics, since {why}; ANALYZE each partitioned table, and run on the primary:"
    ));
    for arguments in database::statistics_steps(to) {
        run.context.out.command("  ", &client(run, "vacuumdb", arguments));
    }
}

/// One of PostgreSQL's clients as root would type it, for this instance and no other on the node.
fn client(run: &Run<'_>, program: &str, arguments: &[&str]) -> String {
    let mut words = vec![run.instance.program(program).display().to_string()];
    words.extend(database::connection_options(&run.instance).unwrap_or_default());
    words.extend(arguments.iter().map(|word| (*word).to_owned()));
    as_user(&run.context.definition.parameters().system_user, &words)
}

/// The nodes that are meant to have a standby that streams, and have none.
fn lacking(run: &Run<'_>) -> Result<Vec<NodeName>, Error> {
    let overview = run.context.again()?.glance()?;
    let primary = overview.status.promoted();
    let standbys = overview.status.members.iter().filter(|it| Some(*it) != primary && overview.is_expected(it));
    let lacking = standbys.filter(|it| !it.instance_state().is_some_and(|state| state.is_streaming()));
    Ok(lacking.map(|member| member.name.clone()).collect())
}

fn await_standbys(run: &Run<'_>) -> Result<(), Error> {
    let mut left = Vec::new();
    let has_ended = run.context.invocation.follow(run.arguments.wait, || {
        let now = lacking(run)?;
        if now != left && !now.is_empty() {
            run.context.out.step(&format!("waiting for {} to stream", joined(&now, ", ")));
        }
        left = now;
        let context = run.context.again()?;
        let findings = context.findings(&context.glance()?);
        let hindrances: Option<Vec<_>> = left.iter().map(|node| findings.hindrance(node)).collect();
        hindrances.iter().flatten().for_each(|why| run.context.out.step(&format!("not waiting: {why}")));
        Ok(hindrances.is_some())
    });
    if has_ended && left.is_empty() {
        return Ok(());
    }
    Err(Exit::UnderWay.because(format!(
        "the upgrade is done, and {} will stream once the new data is there; see {} status",
        joined(&left, ", "),
        run.context.program()
    )))
}
