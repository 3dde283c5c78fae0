//! The plan, and what each node does with it while clients work.

use std::time::Duration;

use super::run::Run;
use super::worker::STEP;
use crate::cluster::upgrade as in_cib;
use crate::instance::files::data_directory;
use crate::instance::upgrade::marker::Upgrade;
use crate::instance::upgrade::{pg_upgrade, plans, prepare};
use crate::operator::change;
use crate::operator::error::{Error, Exit, refused};
use crate::policy::findings::gate::{self, Operation};
use crate::policy::overview::pacemaker::{Member, Presence};
use crate::policy::upgrade::checks;
use crate::policy::upgrade::linking;
use crate::policy::upgrade::plan::{Layout, Method, Plan};
use crate::survey::findings;
use crate::sys::now;
use crate::types::{NodeName, SharedSettings, Task, UpgradeStep, joined, stable_hash};

pub(super) fn present_version(run: &Run<'_>) -> Result<u32, Error> {
    data_directory::major_version(&run.instance)
        .ok_or_else(|| refused("this node has no database; run the command on the primary's node"))
}

/// Refuses unless all nodes run their instances, and this one has the primary.
pub(super) fn permit(run: &Run<'_>) -> Result<(), Error> {
    let mut facts = findings::from_cib(&run.context.snapshot.cib, run.overview.clone(), run.context.program());
    facts.reachability = findings::reachability(&run.overview, run.context.deadline(5));
    gate::permit(&run.context.judge(&facts), &run.overview, Operation::Upgrade(&run.node)).map_err(refused)?;
    let (records, abouts) = (&run.overview.records, change::abouts(&run.context)?);
    for Member { name, .. } in run.left_out() {
        let has_served = abouts.get(name).is_some_and(|about| about.version.is_some());
        if has_served || records.has_final_position(name) || records.disqualifications.contains_key(name) {
            return Err(refused(format!(
                "{name} has the old database, which would stay startable, but may run no instance; let it run one, or \
                 remove the node"
            )));
        }
    }
    match run.overview.status.promoted() {
        _ if run.is_standby_site() => Ok(()),
        Some(primary) if primary.name == run.node => Ok(()),
        Some(primary) => Err(refused(format!("{} is the primary; run the command there", primary.name))),
        None => Err(refused(format!("there is no primary; see {} explain", run.context.program()))),
    }
}

/// The paths and settings that the arguments ask for.
fn asked_for(run: &Run<'_>, from: u32, to: u32) -> Result<Plan, Error> {
    let arguments = run.arguments;
    let old = Layout::of(from, &run.context.definition.parameters());
    let bindir = prepare::find_programs(&run.instance, to, arguments.bindir.as_deref()).map_err(refused)?;
    let data = arguments.pgdata.clone().unwrap_or_else(|| prepare::default_directory(&old, to));
    let mut plan = Plan::new(old, to, bindir, data);
    if !arguments.set.is_empty() {
        let mut given = SharedSettings::default();
        let mut all: SharedSettings = plan.new.settings.parse().map_err(refused)?;
        for assignment in &arguments.set {
            given.set(assignment).and_then(|()| all.set(assignment)).map_err(|why| Exit::Usage.because(why))?;
        }
        plan.new.settings = all.stored(&plan.old.settings);
        plan.given = given.values().clone().into_iter().collect();
    }
    Ok(plan)
}

/// Refuses a marker whose plan is not root's. 0.2.0 has stored no copy, so then the arguments have to ask for the same.
pub(super) fn verify(run: &Run<'_>, upgrade: &Upgrade) -> Result<(), Error> {
    let (plan, file) = (&upgrade.plan, upgrade.file());
    let (is_roots, cure) = match plans::stored(plan.id).map_err(refused)? {
        Some(stored) => (stored == *plan, "find out who has changed it, and remove it if no upgrade has run"),
        None => {
            let asked = asked_for(run, plan.old.major, plan.new.major)?;
            (asked.new == plan.new, "give the --set, --bindir and --pgdata of that upgrade again")
        }
    };
    if is_roots {
        return Ok(());
    }
    Err(refused(format!("{} has a plan that is not known to be root's; {cure}", file.display())))
}

pub(super) fn plan(run: &Run<'_>, to: u32) -> Result<Plan, Error> {
    let (arguments, context) = (run.arguments, &run.context);
    let mut plan = Plan { id: new_id(run), ..asked_for(run, present_version(run)?, to)? };
    if let Some(name) = in_cib::unchangeable(&context.cluster, &context.snapshot.cib, &plan) {
        return Err(refused(format!("parameter {name} comes from a template or by an id-ref; set it on the resource")));
    }
    if !run.is_standby_site() {
        plan.primary = Some(run.node.to_string());
        if !arguments.no_link {
            let overview = context.overview(context.deadline(5))?;
            plan.linker = linking::best_standby(&overview).map(NodeName::to_string);
        }
    }
    Ok(plan)
}

/// Has the other nodes take a step, all at once. Returns what they have to remark. A refusal names all that refuse.
fn ask_others(run: &Run<'_>, plan: &Plan, step: UpgradeStep, done: &str) -> Result<Vec<String>, Error> {
    let context = &run.context;
    in_cib::publish_plan(&context.cluster, plan, context.deadline(5))?;
    let ask = |member: &Member| {
        context.invocation.refuse_if_interrupted()?;
        change::order(context, &member.name, Task::Upgrade(step, plan.id), change::ANSWERS)
    };
    let heard = run.others().try_for_each(ask).and_then(|()| hear_others(run, step, plan.id, done));
    let _ = in_cib::end(&context.cluster, context.deadline(5));
    heard
}

fn hear_others(run: &Run<'_>, step: UpgradeStep, id: u64, done: &str) -> Result<Vec<String>, Error> {
    let (mut remarks, mut refusals) = (Vec::new(), Vec::new());
    for Member { name, .. } in run.others() {
        match await_answer(run, name, step, id) {
            Ok(remark) => {
                run.context.out.step(&format!("{name} {done}"));
                remarks.extend(remark.map(|remark| format!("on {name}, {remark}")));
            }
            Err(error) => refusals.push(error.message),
        }
        run.context.invocation.refuse_if_interrupted()?;
    }
    if refusals.is_empty() { Ok(remarks) } else { Err(refused(joined(refusals, "; "))) }
}

fn await_answer(run: &Run<'_>, node: &NodeName, step: UpgradeStep, id: u64) -> Result<Option<String>, Error> {
    let mut outcome = None;
    // A rehearsal takes as long as the schema is large.
    let time_limit = if step == UpgradeStep::Check { run.time_limit().remaining() } else { STEP };
    run.context.invocation.follow(time_limit, || {
        let answers = in_cib::answers(&run.context.cluster, run.context.deadline(5))?;
        outcome =
            answers.into_iter().find(|(of, it)| of == node && (it.id, it.step) == (id, step)).map(|it| it.1.outcome);
        Ok(outcome.is_some() || is_gone(run, node)?)
    });
    match outcome {
        Some(outcome) => outcome.map_err(|why| refused(format!("{node} refuses: {why}"))),
        None => run
            .context
            .invocation
            .refuse_if_interrupted()
            .and(Err(refused(format!("{node} has not answered; see its log")))),
    }
}

fn is_gone(run: &Run<'_>, node: &NodeName) -> Result<bool, Error> {
    let status = run.context.again()?.glance()?.status;
    Ok(status.member(node.as_str()).is_none_or(|member| member.presence != Presence::Online))
}

fn new_id(run: &Run<'_>) -> u64 {
    stable_hash(&format!("{} {}", run.node, now().as_nanos()))
}

/// What the check of all nodes has found.
pub(super) struct Checked {
    /// How long `pg_upgrade` has taken with a copy of the schema. A standby site does not run it.
    pub(super) rehearsal: Option<Duration>,
    pub(super) cautions: Vec<String>,
}

/// Has every node try the new version out, and rehearses. It leaves nothing.
pub(super) fn check(run: &Run<'_>, plan: &Plan) -> Result<Checked, Error> {
    let checked = check_all(run, plan);
    let removed = prepare::cancel_if_untouched(&run.instance, run.time_limit());
    let checked = checked?;
    removed.map(|()| checked).map_err(|why| Exit::Attention.because(why))
}

fn check_all(run: &Run<'_>, plan: &Plan) -> Result<Checked, Error> {
    let (is_primary, out) = (plan.method(&run.node) == Method::Upgrade, run.context.out);
    let here = |why| refused(format!("{} refuses: {why}", run.node));
    let tried = prepare::try_out(&run.instance, plan, plan.method(&run.node), run.time_limit()).map_err(here)?;
    let mut cautions = checks::cautions(&tried.database, plan);
    cautions.extend(checks::of_unknown_settings(&tried.unknown, plan));
    if !prepare::has_room_for_copy(&run.instance, &tried.upgrade) {
        cautions.push(format!(
            "{} has no room for a second copy of the data; on a node like it, a clone waits until you remove the old data",
            run.node
        ));
    }
    if is_primary {
        let warnings = pg_upgrade::check(&run.instance, &tried).map_err(refused)?;
        cautions.extend(warnings.iter().map(|warning| format!("pg_upgrade warns: {warning}")));
        out.step("pg_upgrade --check has passed");
    }
    out.step("rehearsing with a copy of the schema, on each node");
    let mut rehearsal = None;
    if is_primary {
        rehearsal = Some(pg_upgrade::rehearse(&run.instance, &tried).map_err(here)?);
    } else {
        cautions.extend(pg_upgrade::rehearse_on_standby(&run.instance, &tried).map_err(here)?);
    }
    let works = format!("can run PostgreSQL {}", plan.new.major);
    out.step(&format!("{} {works}", run.node));
    let mut remarks = ask_others(run, plan, UpgradeStep::Check, &works)?;
    remarks.retain(|remark| !cautions.iter().any(|own| remark.split_once(", ").is_some_and(|(_, its)| its == own)));
    cautions.extend(remarks);
    Ok(Checked { rehearsal, cautions })
}

/// Has every node make ready for the new paths. Returns this node's marker.
pub(super) fn prepare(run: &Run<'_>, plan: &Plan) -> Result<Upgrade, Error> {
    ask_others(run, plan, UpgradeStep::Prepare, "is ready")?;
    let ready = prepare::make_ready(&run.instance, plan, plan.method(&run.node), run.time_limit());
    ready.map_err(|why| refused(format!("{} refuses: {why}", run.node)))
}

/// Another node that has all of the old data of this plan, and will keep it.
pub(super) fn find_old_data(run: &Run<'_>, plan: &Plan) -> Option<NodeName> {
    let may_link = |member: &Member| {
        plan.method(&member.name) == Method::Link && !member.instance_state().is_some_and(|state| state.is_streaming())
    };
    let mut refusals = Vec::new();
    for member in run.others().filter(|member| member.role.is_some() && !may_link(member)) {
        match ask_without_plan(run, &member.name, UpgradeStep::Vouch) {
            Ok(()) => return Some(member.name.clone()),
            Err(refusal) => refusals.push(refusal),
        }
    }
    refusals.iter().for_each(|refusal| run.warn(&refusal.message));
    None
}

/// The ID only tells the answer from earlier ones.
fn ask_without_plan(run: &Run<'_>, node: &NodeName, step: UpgradeStep) -> Result<(), Error> {
    let id = new_id(run);
    change::order(&run.context, node, Task::Upgrade(step, id), change::ANSWERS)?;
    await_answer(run, node, step, id).map(drop)
}

/// Has the other nodes remove what they have prepared. What stays does no harm, and the next upgrade replaces it.
pub(super) fn cancel_on_others(run: &Run<'_>) {
    for member in run.others().filter(|member| member.role.is_some()) {
        if let Err(error) = ask_without_plan(run, &member.name, UpgradeStep::Cancel) {
            run.warn(&format!("{error}; to remove the new configuration on {}, cancel again", member.name));
        }
    }
}
