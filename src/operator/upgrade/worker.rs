//! `pgbaton upgrade-node`: the process that takes a standby's step, which its agent has been asked for.

use std::ffi::OsString;
use std::time::Duration;

use clap::Parser;

use crate::cluster::upgrade::{self as in_cib, Answer};
use crate::instance::Instance;
use crate::instance::upgrade::{pg_upgrade, plans, prepare, rollback};
use crate::operator::command_line::CommandLine;
use crate::operator::context::Context;
use crate::operator::error::{Exit, Outcome};
use crate::operator::invocation::Invocation;
use crate::operator::options::Options;
use crate::operator::turn;
use crate::policy::upgrade::checks;
use crate::sys::{Deadline, Pace, flush_log, start_log};
use crate::types::{LogFormat, UpgradeStep};

/// How long a step may take, besides its rehearsal.
pub(super) const STEP: Duration = Duration::from_secs(600);

#[derive(Debug, Parser)]
struct Arguments {
    #[command(flatten)]
    options: Options,
    #[arg(value_parser = |word: &str| UpgradeStep::parse(word).ok_or("no such step"))]
    step: UpgradeStep,
    id: u64,
}

/// Nobody reads its output, so it logs.
pub(in crate::operator) fn work(words: &[OsString]) -> Outcome {
    let usage = |_| Exit::Usage.because("the agent runs this for pgbaton upgrade; see pgbaton-upgrades(7)");
    let Arguments { options, step, id } = Arguments::try_parse_from(words).map_err(usage)?;
    let invocation = &Invocation::new(options, CommandLine::default());
    let context = Context::to_change(invocation)?;
    let resource = context.definition.resource.as_str();
    let fields = [("resource", resource), ("action", "upgrade")];
    let is_json = context.definition.parameters().log_format() == Ok(LogFormat::Json);
    start_log(&format!("pgbaton({resource})"), is_json.then_some(&fields));
    let outcome = take(&context, step, id);
    if let Err(why) = &outcome {
        log::warn!("refusing the upgrade: {why}");
    }
    flush_log();
    in_cib::publish_answer(&context.cluster, &Answer { id, step, outcome }, invocation.deadline(10))?;
    Ok(Exit::Done)
}

/// Returns what the administrator should know about this node.
fn take(context: &Context, step: UpgradeStep, id: u64) -> Result<Option<String>, String> {
    let (resource, deadline) = (&context.definition.resource, Deadline::after(STEP));
    // The worker of a command that was killed may still be at it.
    let mut pace = Pace::up_to(Duration::from_millis(200));
    let _alone = loop {
        match turn::lock_upgrade(resource) {
            Ok(alone) => break alone,
            Err(error) if !pace.step(deadline) => return Err(error.message),
            Err(_) => {}
        }
    };
    let instance = &Instance::new(&context.definition.parameters(), resource);
    if step == UpgradeStep::Cancel {
        return prepare::cancel_if_untouched(instance, deadline).map(|()| None);
    }
    if step == UpgradeStep::Vouch {
        return vouch(context, instance).map(|()| None);
    }
    let plan =
        in_cib::plan(&context.cluster, id, context.invocation.deadline(10)).map_err(|error| error.to_string())?;
    let plan = plan.ok_or("its command has ended")?;
    let method = plan.method(context.snapshot.here.as_ref().ok_or("Pacemaker does not tell this node's name")?);
    if step == UpgradeStep::Prepare {
        return prepare::make_ready(instance, &plan, method, deadline).map(|_| None);
    }
    let checked = prepare::try_out(instance, &plan, method, deadline).and_then(|tried| {
        let mut remarks = Vec::from_iter(pg_upgrade::rehearse_on_standby(instance, &tried)?);
        remarks.extend(checks::of_unknown_settings(&tried.unknown, &plan));
        Ok((!remarks.is_empty()).then(|| remarks.join("; ")))
    });
    let removed = prepare::cancel_if_untouched(instance, Deadline::after(STEP));
    checked.and_then(|remark| removed.map(|()| remark))
}

fn vouch(context: &Context, instance: &Instance) -> Result<(), String> {
    let way_back = in_cib::way_back(&context.cluster, &context.snapshot.cib).ok_or("no upgrade is on record")?;
    let plan = plans::stored(way_back.plan)?.ok_or("it has not taken part in the upgrade")?;
    let directory = rollback::whole_old_data(&plan)?.ok_or("it lacks the whole old data")?;
    let wanted = in_cib::old_end(&way_back);
    let own = rollback::end_of(instance, &plan, &directory, Deadline::after(STEP));
    if wanted.is_some() && own >= wanted {
        Ok(())
    } else {
        Err("its old data is not known to have all commits".to_owned())
    }
}
