//! `pgbaton upgrade --rollback` after the commit: stop all instances, and write the old paths and records again. Each
//! node puts its old data back at its next start. [`crate::policy::upgrade::rollback`] says when that is allowed.

use super::run::{Run, Times};
use super::{nodes, outage, outline};
use crate::cluster::held::{await_on_disk, sweep};
use crate::cluster::upgrade::{self as in_cib, Commit};
use crate::cluster::{ballots, reports};
use crate::instance::upgrade::{plans, rollback};
use crate::operator::error::{Error, Exit, Outcome, refused};
use crate::operator::invocation::wait_for;
use crate::operator::output::Tone;
use crate::operator::{change, held};
use crate::policy::findings::gate::Operation;
use crate::policy::overview::pacemaker::{Member, Presence};
use crate::policy::upgrade::checks::KEEPS_LOGICAL_REPLICATION;
use crate::policy::upgrade::plan::{Layout, Plan};
use crate::policy::upgrade::progress::{self, Stage, Unfinished};
use crate::policy::upgrade::rollback::{self as rules, Loss, Refusal, RollbackFacts, WayBack};
use crate::survey::overview;
use crate::types::{KeptVersion, Moment, NodeName, Record, Role, Timeline};

pub(super) fn run(run: &Run<'_>) -> Outcome {
    let Some(way_back) = &run.way_back else {
        return Err(refused(
            "no upgrade is on record that could be rolled back; see \"The way back\" in pgbaton-upgrades(7)",
        ));
    };
    if !way_back.is_rolled_back {
        write_old_paths(run, way_back)?;
    } else if run.stage() == Some(Stage::RollingBack) && is_held(run) {
        run.context.invocation.begin_unasked()?;
    } else {
        // Somebody may have enabled the resource after the command was killed.
        if run.stage() == Some(Stage::RollingBack) {
            in_cib::end(&run.context.cluster, run.context.deadline(10))?;
        }
        run.context.out.say(&format!("the upgrade to PostgreSQL {} is rolled back already", way_back.to));
        return Ok(run.done("none", Times::default()));
    }
    start(&run.again()?, way_back)?;
    nodes::cancel_on_others(&run.again()?);
    run.context.out.say(&format!(
        "PostgreSQL {} runs again. Nodes without its whole data are cloned; see {} status.",
        way_back.from,
        run.context.program()
    ));
    Ok(run.done("rolled-back", Times::default()))
}

fn write_old_paths(run: &Run<'_>, way_back: &WayBack) -> Result<(), Error> {
    let (plan, record) = (stored_plan(run, way_back)?, old_record(way_back)?);
    run.context.permit(&run.overview, Operation::StopAll).map_err(refused)?;
    let found = facts(run, way_back, &plan)?;
    let has_to_ask = !found.has_whole_old_data && found.last_primary == found.here && rules::loss(&found).is_ok();
    let is_repeated = run.stage() == Some(Stage::RollingBack);
    let voucher = match (has_to_ask, is_repeated && is_held(run)) {
        (false, _) => None,
        (true, false) => nodes::find_old_data(run, &plan),
        // The first run has asked before it stopped the instances, which cannot answer now.
        (true, true) => found.others_with_old_data.first().copied().cloned(),
    };
    if let Err(elsewhere @ Refusal::KnownTo(_)) = rules::loss(&found) {
        return Err(refused(elsewhere));
    }
    let judge = |now: &Run<'_>| {
        rollback::refuse_unmovable(&now.instance)
            .map_err(|why| refused(format!("the new version's data could not be saved: {why}")))?;
        let mut facts = facts(now, way_back, &plan)?;
        facts.has_whole_old_data |= voucher.as_ref().is_some_and(|node| is_online(now, node));
        rules::judge(&facts).map_err(refused)
    };
    let loss = match judge(run) {
        Ok(loss) => loss,
        Err(why) if is_repeated => return Err(go_on_with_new_version(run, run, &why)),
        Err(why) => return Err(why),
    };
    if loss == Loss::AllSinceCommit {
        // An election may be about to promote a standby of the new version.
        change::settled(&run.context)?;
    }
    let present = Layout::of(plan.new.major, &run.context.definition.parameters());
    let back = Plan { old: present, new: plan.old.clone(), ..plan.clone() };
    outline::show_plan(run, &back);
    show_consequences(run, way_back, &plan, loss);
    let question = format!("Stop the database on all nodes, and go back to PostgreSQL {}?", way_back.from);
    run.context.invocation.begin(run.arguments.yes, &question, run.node.as_str())?;

    // The answer may have taken long, and the new version takes writes until it has stopped.
    let refuse_more_loss = |now: &Run<'_>| match judge(now)? {
        found if found <= loss => Ok(()),
        _ => Err(refused("the new version's primary was lost meanwhile, so more would be given up; try again")),
    };
    let upgrade = Unfinished { node: run.node.clone(), to: way_back.to, stage: Stage::RollingBack };
    let now = run.again()?;
    refuse_more_loss(&now)?;
    let stopped = stop_all(&now, &upgrade)?;
    refuse_more_loss(&stopped).map_err(|why| go_on_with_new_version(run, &stopped, &why))?;

    let way_back = Some(WayBack { is_rolled_back: true, ..way_back.clone() });
    let commit = Commit { plan: &back, upgrade: &upgrade, record: &record, is_synchronous: false, way_back };
    let context = &stopped.context;
    in_cib::commit(&context.cluster, &context.snapshot.cib, &commit, context.deadline(10)).map_err(unfinished)?;
    context.out.step("rolled back: the resource has the old paths and records again");
    Ok(())
}

fn unfinished(why: impl std::fmt::Display) -> Error {
    Exit::Attention.because(format!("{why}; the rollback is unfinished: repeat the command"))
}

fn stored_plan(run: &Run<'_>, way_back: &WayBack) -> Result<Plan, Error> {
    let Some(plan) = plans::stored(way_back.plan).map_err(refused)? else {
        return Err(refused("this node has not taken part in the upgrade; run the command on another"));
    };
    if run.instance.data_directory() != plan.new.data() {
        return Err(refused(format!(
            "the resource no longer has the upgrade's data directory, {}",
            plan.new.data().display()
        )));
    }
    Ok(plan)
}

fn old_record(way_back: &WayBack) -> Result<Record, Error> {
    way_back.record.parse().map_err(|()| refused("the old version's record is damaged in the CIB"))
}

fn is_online(run: &Run<'_>, node: &NodeName) -> bool {
    run.overview.status.member(node.as_str()).is_some_and(|member| member.presence == Presence::Online)
}

fn is_held(run: &Run<'_>) -> bool {
    in_cib::is_held(&run.context.cluster, &run.context.snapshot.cib)
}

fn facts<'a>(run: &'a Run<'_>, way_back: &WayBack, plan: &Plan) -> Result<RollbackFacts<'a>, Error> {
    let (status, records) = (&run.overview.status, &run.overview.records);
    let record = records.record.as_ref().ok_or_else(|| refused("the new version's record is missing in the CIB"))?;
    let promoted = status.members.iter().find(|it| it.role == Some(Role::Primary));
    let last_primary = promoted.map_or(&record.primary, |member| &member.name);
    let stopped_on = records.final_positions.iter().filter(|it| records.counts(it, None)).map(|(_, at, _)| at.timeline);
    let timelines = stopped_on.chain(records.highest_timeline()).chain(promoted.map(|_| Timeline(2)));

    let old_data = rollback::whole_old_data(plan).map_err(refused)?;
    // Any start with the new paths would have renamed it.
    let is_in_place = old_data.is_some() && plan.old.data().is_dir();
    let timeline = timelines.max().unwrap_or(Timeline(1));
    let has_never_run = run.stage() == Some(Stage::Committed) && is_held(run) && is_in_place && timeline == Timeline(1);
    // A standby links only from a primary.
    let unlinked = if timeline == Timeline(1) { plan.linker.as_deref() } else { None };
    Ok(RollbackFacts {
        here: &run.node,
        was_released: !has_never_run,
        last_primary,
        is_last_primary_present: rules::may_have_database(status, last_primary),
        timeline,
        has_unlogged: way_back.has_unlogged,
        serving: progress::serving(status),
        new_data_here: rollback::new_data(&run.instance, run.context.deadline(60)),
        are_writes_given_up: run.arguments.give_up_writes,
        has_whole_old_data: old_data.is_some(),
        others_with_old_data: others_with_old_data(run, way_back, unlinked),
    })
}

/// A node publishes its list only once it streams, so one that lacks the new database should still have the old.
fn others_with_old_data<'a>(run: &'a Run<'_>, way_back: &WayBack, unlinked: Option<&str>) -> Vec<&'a NodeName> {
    let lists = reports::read_kept(&run.context.cluster, &run.context.snapshot.cib);
    let whole = Some(KeptVersion { major: way_back.from, is_linked: false });
    let lists_it = |node: &NodeName| {
        lists.iter().any(|(of, list)| of == node && list.iter().flatten().any(|kept| kept.version == whole))
    };
    let has_it = |member: &&Member| {
        let has_new_data = member.role.is_some() && member.instance_state().is_some_and(|it| it.is_streaming());
        let was_to_keep =
            way_back.whole_on.contains(&member.name.to_string()) || unlinked == Some(member.name.as_str());
        member.presence == Presence::Online && (lists_it(&member.name) || (was_to_keep && !has_new_data))
    };
    run.others().filter(has_it).map(|member| &member.name).collect()
}

fn show_consequences(run: &Run<'_>, way_back: &WayBack, plan: &Plan, loss: Loss) {
    let (out, to) = (run.context.out, way_back.to);
    let say = |text: &str| out.labelled(Tone::Plain, "plan  ", text);
    let has_primary = run.overview.status.promoted().is_some();
    let advice = if has_primary { "" } else { "; if its last primary can be started, do that instead" };
    match loss {
        Loss::Nothing => say(&format!("PostgreSQL {to} has acknowledged no write, so nothing of it is given up")),
        Loss::AllSinceCommit => run.warn(&format!(
            "this gives up whatever PostgreSQL {to} has acknowledged since {} UTC{advice}",
            Moment(way_back.at).plain()
        )),
    }
    if loss == Loss::AllSinceCommit {
        warn_of_subscriptions(run, way_back);
        if way_back.has_unlogged {
            run.warn("this empties the unlogged tables, which no standby has; dump them first if you need their rows");
        }
    }
    say(&format!("each node saves its data of PostgreSQL {to}, and takes its old data back or is cloned"));
    let has_copy = |it: &&Member| it.role.is_some() && !rules::is_empty(it);
    if let Some(Member { name, .. }) = run.overview.status.members.iter().find(has_copy)
        && loss == Loss::AllSinceCommit
        && !has_primary
    {
        let program = run.context.program();
        run.warn(&format!("{name} has a copy of the new database; to go on with that, see {program} explain"));
    }
    let directory = rollback::whole_old_data(plan).ok().flatten();
    let own = directory.and_then(|it| rollback::end_of(&run.instance, plan, &it, run.context.deadline(60)));
    match (own, in_cib::old_end(way_back)) {
        (Some(own), Some(wanted)) if own < wanted => run.warn(&format!(
            "this node's old data ends at {}, and the primary had reached {}; unless another node has the rest, the \
             election waits until you accept that loss",
            own.end, wanted.end
        )),
        (Some(_), None) => {
            run.warn("the old primary was not shut down cleanly; without sync, its last commits may be lost")
        }
        (Some(_), Some(_)) | (None, _) => {}
    }
    if run.context.definition.parameters().has_other_site() {
        run.warn("the two sites must have the same version; roll back there too, if it is upgraded");
    }
}

/// A publisher skips what a subscriber has confirmed once, and only logs that (`CreateDecodingContext` in logical.c).
fn warn_of_subscriptions(run: &Run<'_>, way_back: &WayBack) {
    const CURE: &str = "never get the rows that are given up; copy their tables anew, see \"Subscriptions\" in \
                        pgbaton-upgrades(7)";
    let fate = if way_back.from < KEEPS_LOGICAL_REPLICATION { "are gone" } else { "go on by themselves" };
    let running: Vec<_> = run.overview.status.members.iter().filter(|member| member.holds_its_port()).collect();
    let sql = "select string_agg(subname, ', ' order by subname) as names, count(subname) from pg_subscription";
    let answers = overview::ask(&run.overview, &running, &[sql.to_owned()], run.context.deadline(5));
    let answer = answers.into_iter().filter_map(|(_, answer)| answer.ok()).find(|it| it.text("count").is_some());
    match answer.as_ref().map(|answer| answer.text("names").unwrap_or_default()) {
        Some("") => {}
        Some(names) => run.warn(&format!("the subscriptions {names} {fate}, and {CURE}")),
        None => run.warn(&format!("if the database has subscriptions, they {fate}, and {CURE}")),
    }
}

/// Returns the cluster once no instance runs.
fn stop_all<'a>(run: &Run<'a>, upgrade: &Unfinished) -> Result<Run<'a>, Error> {
    // It keeps its stage if the upgrade still holds it, which shows that the new version has never run.
    if !is_held(run) {
        run.context.out.step("having Pacemaker stop all instances");
        in_cib::hold(&run.context.cluster, upgrade, run.context.deadline(10)).map_err(unfinished)?;
    }
    wait_for(run.arguments.wait, || Ok(run.again()?.is_stopped() || run.context.invocation.is_given_up()));
    let stopped = run.again().map_err(unfinished)?;
    if stopped.is_stopped() {
        Ok(stopped)
    } else {
        Err(unfinished("not all instances have stopped; see pgbaton status"))
    }
}

/// Lets the new version start again, with the state that it had `before`. Returns the command's error.
fn go_on_with_new_version(before: &Run<'_>, stopped: &Run<'_>, why: &Error) -> Error {
    let (cluster, deadline) = (&stopped.context.cluster, || stopped.context.deadline(10));
    let release = || match before.unfinished.as_ref().filter(|it| it.stage == Stage::Committed) {
        Some(upgrade) => in_cib::hold(cluster, upgrade, deadline()).and_then(|()| in_cib::release(cluster, deadline())),
        None => in_cib::end(cluster, deadline()),
    };
    let started = stopped
        .context
        .invocation
        .begin_unasked()
        .and_then(|()| held::start_all(&stopped.context, &stopped.overview, release, stopped.arguments.wait));
    match started {
        Ok(_) => Exit::Attention.because(format!("nothing was rolled back: {why}")),
        Err(error) => unfinished(error),
    }
}

/// `run` has the old paths.
fn start(run: &Run<'_>, way_back: &WayBack) -> Result<(), Error> {
    let (cluster, deadline) = (&run.context.cluster, || run.context.deadline(10));
    // The starts set the new directories aside, which a CIB with the new paths could not go back on.
    if !await_on_disk(&way_back.record) {
        return Err(unfinished("Pacemaker has not written the CIB to this node's disk"));
    }
    sweep(cluster, deadline()).map_err(unfinished)?;
    // A node that is left empty would put its ballot of the new version on record, in the place of the old position.
    let online = run.overview.status.members.iter().filter(|it| it.presence == Presence::Online);
    ballots::discard(cluster, &Vec::from_iter(online.map(|it| it.name.clone())), deadline()).map_err(unfinished)?;
    in_cib::restore_guard_of_commits(cluster, way_back, &old_record(way_back)?.primary, deadline())
        .map_err(unfinished)?;
    outage::start_other_version(run, || in_cib::end(cluster, deadline()))?.or_under_way("the upgrade is rolled back")
}
