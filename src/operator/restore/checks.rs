//! The target of a restore, and what can be known about it while the cluster still runs.

use std::time::Duration;

use super::arguments::Step;
use super::run::Run;
use crate::instance::restore::{self, State, Wish};
use crate::instance::server_status;
use crate::operator::error::{Error, refused};
use crate::operator::output::Tone;
use crate::operator::time;
use crate::policy::overview::facts::Overview;
use crate::policy::restore::{Target, missed_end};
use crate::survey::overview::ask;
use crate::sys::calendar::{self, ZonedTime};
use crate::sys::now;
use crate::types::{Moment, Rejoin, Timeline, excerpt, quoted, span};

/// Two readings of `10 minutes ago` differ by less, and two zones by more.
const SAME_TIME: Duration = Duration::from_secs(60);

/// A backup's label is no file that every archive gives back, but its segment is.
const ARCHIVER: &str = "select substring(last_archived_wal from '^[0-9A-F]{24}(?=$|.*backup$)') as archived, \
     case when last_failed_time > coalesce(last_archived_time, '-infinity') then last_failed_wal end as failed \
     from pg_stat_archiver";

/// The usual extensions that run jobs by themselves. Reading the setting takes `pg_monitor`.
const SCHEDULERS: &str = "select (regexp_matches(setting, 'pg_cron|pg_partman_bgw|timescaledb', 'g'))[1] as scheduler \
     from pg_settings where name = 'shared_preload_libraries'";

/// The target that the arguments name, if any.
pub(super) fn target(run: &Run<'_>) -> Result<Option<Target>, Error> {
    let Step { time, latest, lsn, name, .. } = &run.arguments.step;
    if let Some(text) = time {
        return Ok(Some(Target::Time(resolve(run, text)?)));
    }
    Ok(lsn.clone().map(Target::Lsn).or(name.clone().map(Target::Name)).or(latest.then_some(Target::Latest)))
}

/// The time with its zone, so that the backup program and the server cannot read it differently.
fn resolve(run: &Run<'_>, text: &str) -> Result<String, Error> {
    if time::has_ambiguous_zone(text) {
        let cure = "give an offset such as +05:30, or a name such as Asia/Kolkata";
        return Err(refused(format!("the zone in '{}' has two meanings; {cure}", excerpt(text))));
    }
    let time = time::earlier(text, None).or_else(|| as_read_by_server(run, text)).ok_or_else(|| {
        if time::is_for_server(text) {
            return refused(format!("no server that runs can read '{}'; give the zone as an offset, like +10", excerpt(text)));
        }
        refused(format!(
            "'{}' is no time; give one like '2026-03-14 09:25:00+01', '2026-03-14 09:25 Europe/Berlin' or '10 minutes ago'",
            excerpt(text)
        ))
    })?;
    let is_waiting = run.holder().is_some() && !run.state.as_ref().is_some_and(State::has_reached_target);
    if is_waiting && time::is_relative(text) {
        let began = run.state.as_ref().map(|state| format!(" to {}", state.wish.target)).unwrap_or_default();
        return Err(refused(format!(
            "a restore{began} is unfinished, and '{text}' now means {}; give the time itself",
            time.text
        )));
    }
    let zone = restore::time_zone(&run.instance).filter(|zone| calendar::zone(zone).is_some());
    let for_server = zone.as_ref().and_then(|zone| time::earlier(text, Some(zone)));
    if let Some((zone, other)) =
        zone.zip(for_server).filter(|(_, it)| it.since_epoch.abs_diff(time.since_epoch) > SAME_TIME)
    {
        return Err(refused(format!(
            "the time has no zone, and this machine's is not the server's ({zone}); give '{}' for the server's, or '{}'",
            other.text, time.text
        )));
    }
    let Some(ago) = now().checked_sub(time.since_epoch) else {
        return Err(refused(format!("{} is in the future; check the time zone, or give --latest", time.text)));
    };
    let utc = Moment::from(time.since_epoch).plain();
    run.context.out.say(&format!("The target is {}: {utc} UTC, {} ago.", time.text, span(ago)));
    Ok(time.text)
}

/// PostgreSQL knows far more abbreviations of zones than pgbaton.
fn as_read_by_server(run: &Run<'_>, text: &str) -> Option<ZonedTime> {
    if !time::is_for_server(text) {
        return None;
    }
    let overview = run.context.overview(run.context.deadline(5)).ok()?;
    let member = overview.status.members.iter().find(|member| overview.server(&member.name).is_some())?;
    let query = format!("select extract(epoch from E{}::timestamptz) as seconds", quoted(text));
    let (_, answer) = ask(&overview, &[member], &[query], run.context.deadline(5)).pop()?;
    time::earlier(&format!("@{}", answer.ok()?.text("seconds")?), None)
}

/// Refuses a target that the cluster has never reached, and warns of what the other nodes are in for.
pub(super) fn compare_with_cluster(run: &Run<'_>, target: &Target) -> Result<(), Error> {
    let overview = run.context.overview(run.context.deadline(5))?;
    check_timeline(run, &overview)?;
    let end = overview.primary().and_then(|it| overview.server(&it.name)).map(|server| server.position.end);
    if let (Target::Lsn(lsn), Some(end), None) = (target, end, run.arguments.timeline)
        && lsn.parse().ok() > Some(end)
    {
        return Err(refused(format!("the primary's WAL ends at {end}; correct --lsn")));
    }
    check_archive(run, &overview)?;
    warn_of_what_goes_back(run, &overview);
    let parameters = run.context.definition.parameters();
    if parameters.rejoin() != Ok(Rejoin::Clone) {
        warn(run, "without rejoin=clone, other nodes may need pgbaton reinit afterwards");
    }
    if parameters.has_other_site() {
        warn(run, "the other site goes back too, once the restore is accepted; do not activate it meanwhile");
    }
    if let Some(last) = overview.records.record.map(|record| record.primary).filter(|last| *last != run.node) {
        warn(run, &format!("only this node's old data is kept whole, and {last} may have more"));
    }
    Ok(())
}

fn warn_of_what_goes_back(run: &Run<'_>, overview: &Overview) {
    run.context.out.say("Roles and passwords go back too, also those of replication.");
    let statements = [server_status::LOGICAL_SLOTS, SCHEDULERS].map(str::to_owned);
    let asked = ask(overview, &Vec::from_iter(overview.primary()), &statements, run.context.deadline(5)).pop();
    let Some((_, Ok(answer))) = asked else { return };
    let slots = answer.all("logical_slot").join(", ");
    if !slots.is_empty() {
        warn(run, &format!("no backup has these logical slots: {slots}; their consumers must start over"));
    }
    let workers = answer.all("scheduler").join(", ");
    if !workers.is_empty() {
        warn(run, &format!("the background workers of {workers} will run while you check the data"));
    }
}

fn check_timeline(run: &Run<'_>, overview: &Overview) -> Result<(), Error> {
    let Some(wanted) = run.arguments.timeline.map(|number| Timeline(number.get())) else { return Ok(()) };
    if let Some(last) = overview.records.highest_timeline().filter(|last| wanted > *last) {
        return Err(refused(format!("the cluster's last timeline is {last}; correct --timeline")));
    }
    if overview.primary().is_some() && !restore::knows_timeline(&run.instance, wanted) {
        return Err(refused(format!("neither this node nor the archive knows timeline {wanted}; correct --timeline")));
    }
    Ok(())
}

/// Fetches the last segment that the primary has archived.
fn check_archive(run: &Run<'_>, overview: &Overview) -> Result<(), Error> {
    let Some(primary) = overview.primary() else { return Ok(()) };
    let answer = ask(overview, &[primary], &[ARCHIVER.to_owned()], run.context.deadline(5)).pop();
    let Some((node, Ok(answer))) = answer else { return Ok(()) };
    let named = |column| answer.text(column).filter(|name| !name.is_empty());
    if let Some(name) = named("failed").filter(|_| node != run.node) {
        warn(
            run,
            &format!(
                "{node} cannot archive {}; WAL from there on is recovered only by a restore on {node}",
                excerpt(name)
            ),
        );
    }
    let segment = named("archived").filter(|name| name.bytes().all(|byte| byte.is_ascii_hexdigit()));
    match segment.filter(|name| restore::can_fetch(&run.instance, name) == Some(false)) {
        Some(name) => Err(refused(format!(
            "restore_command cannot fetch {name}, which {node} has archived; correct it, or see \"Limits\" in \
             pgbaton-backups(7)"
        ))),
        None => Ok(()),
    }
}

/// PostgreSQL finds a time only if a transaction has ended after it. The shutdown archives this one.
pub(super) fn make_reachable(run: &Run<'_>, target: &Target) {
    let Ok(overview) = run.context.overview(run.context.deadline(5)) else { return };
    if let (Target::Time(_), Some(primary)) = (target, overview.primary()) {
        let commit = ["select set_config('synchronous_commit', 'local', true), txid_current()".to_owned()];
        drop(ask(&overview, &[primary], &commit, run.context.deadline(5)));
    }
}

/// PostgreSQL takes a gap in the archive, or one failure of `restore_command`, for its end.
pub(super) fn warn_of_early_end(run: &Run<'_>, wish: &Wish) {
    let reached = restore::end_of_recovery(&run.instance).filter(|_| wish.target == Target::Latest);
    let Some((timeline, reached)) = wish.timeline.zip(reached) else { return };
    if let Some(end) = missed_end(&run.overview.records, Timeline(timeline), reached) {
        warn(
            run,
            &format!(
                "recovery has ended at {reached}, and the cluster had reached {end}; the archive lacks WAL, or restore_command has failed"
            ),
        );
    }
}

fn warn(run: &Run<'_>, text: &str) {
    run.context.out.labelled(Tone::Warning, "warn  ", text);
}
