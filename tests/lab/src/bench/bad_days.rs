//! Switchovers and lost nodes on bad days. All contenders get the same settings, the same trouble and the same client.

use std::fmt;
use std::thread;
use std::time::{Duration, UNIX_EPOCH};

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use super::client::Span;
use super::series::{Outcome, Series};
use super::stage::{Stage, best_standby};
use super::{outage, patroni};
use crate::error::{Result, unexpected};
use crate::harness::Lab;
use crate::harness::machine::Machine;
use crate::plan::VIP;
use crate::wait;

pub(super) const MAX_CONNECTIONS: usize = CONNECTIONS + 100;
const CONNECTIONS: usize = 2000;
const BACKLOG: usize = 30;
/// 2 GB, with one row on each.
const DIRTY_PAGES: usize = 262_144;
const LOAD_TIME: Duration = Duration::from_secs(5);
const LIMIT: Duration = Duration::from_secs(180);

/// While this file exists, the archive takes a second for each segment.
const SLOW_ARCHIVE: &str = "/tmp/slow-archive";
const SAMPLES: &str = "/tmp/replay-samples";
/// Less than this is replayed at once.
const OUTSTANDING_BYTES: u64 = 1 << 20;

/// No checkpoint runs but those that are asked for, and the buffers have room for the dirty pages.
pub(super) fn settings() -> String {
    format!(
        "shared_buffers = 2560MB\nmax_connections = {MAX_CONNECTIONS}\nmax_wal_size = 8GB\ncheckpoint_timeout = 1h\n\
         bgwriter_lru_maxpages = 0\narchive_mode = on\narchive_command = 'test ! -e {SLOW_ARCHIVE} || sleep 1'"
    )
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Day {
    /// Only the settings of the bad days.
    Idle,
    Backlog,
    HeldStandby,
    Connections,
    DirtyBuffers,
    BulkLoad,
    LossWithConnections,
    LossInBulkLoad,
}

impl Day {
    pub(super) fn title(self) -> &'static str {
        match self {
            Self::Idle => "switchover, idle with these settings",
            Self::Backlog => "switchover, 30 segments of backlog",
            Self::HeldStandby => "switchover to a standby that a query holds up",
            Self::Connections => "switchover, 2000 connections",
            Self::DirtyBuffers => "switchover, 2 GB of dirty buffers",
            Self::BulkLoad => "switchover in a bulk load",
            Self::LossWithConnections => "lost node, 2000 connections",
            Self::LossInBulkLoad => "lost node in a bulk load",
        }
    }

    pub(super) fn loses_node(self) -> bool {
        matches!(self, Self::LossWithConnections | Self::LossInBulkLoad)
    }
}

/// The rounds of one day, in milliseconds.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Rounds {
    pub(super) outage: Series,
    pub(super) after_fencing: Series,
    /// The part of the outage, or of that after fencing, in which the successor replayed what it had received before.
    pub(super) replay: Series,
}

impl Rounds {
    pub(super) fn add(&mut self, outcome: &Outcome, replay_ms: f64) {
        self.outage.values.push(outcome.whole);
        self.after_fencing.values.extend(outcome.part);
        self.replay.values.push(replay_ms);
    }

    /// The median of what the agent answers for.
    pub(super) fn without_replay(&self) -> Option<f64> {
        let whole = if self.after_fencing.values.is_empty() { &self.outage } else { &self.after_fencing };
        Series::of(whole.values.iter().zip(&self.replay.values).map(|(whole, replay)| whole - replay).collect())
            .median()
    }
}

/// The cells of a row in Markdown.
impl fmt::Display for Rounds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} | {} | {}", self.outage, self.after_fencing, self.replay)
    }
}

/// One round, and its milliseconds of replay. `phase` is that of [`patroni::node_loss`].
pub(super) fn round(stage: &mut Stage, day: Day, phase: f64) -> Result<(Outcome, f64)> {
    let (lab, is_patroni) = (stage.lab()?, stage.contender.is_patroni());
    let primary = patroni::primary(&lab)?;
    let standbys: Vec<_> = lab.nodes().into_iter().filter(|node| *node != primary).collect();
    forget_round_before(&lab, &primary, &standbys)?;
    stage.rest();
    let target = if is_patroni { standbys[0].clone() } else { best_standby(&lab)? };
    standbys.iter().try_for_each(|standby| sample_replay(&lab, standby))?;
    let host = if is_patroni { lab.plan.node(&primary)?.address.clone() } else { VIP.to_owned() };
    let connections = make_trouble(&lab, day, (&primary, &host), &target)?;

    let outcome = match (day.loses_node(), is_patroni) {
        (false, false) => outage::switchover_to(stage, &lab, &target),
        (false, true) => patroni::switchover(&lab),
        (true, false) => outage::lose_primary(stage, &lab),
        (true, true) => patroni::node_loss(&lab, phase),
    }?;

    drop(connections);
    let samples = lab.run(&patroni::primary(&lab)?, &["cat", SAMPLES])?;
    let replay_ms = outcome.span.map_or(0.0, |span| replay_ms(&samples, span));
    Ok((outcome, replay_ms))
}

/// Each round begins after a checkpoint on all nodes, with an empty archiver.
fn forget_round_before(lab: &Lab, primary: &str, standbys: &[String]) -> Result<()> {
    for node in lab.nodes() {
        lab.run(&node, &["bash", "-c", &format!("rm -f {SLOW_ARCHIVE}; pkill -x psql; true")])?;
    }
    let end_queries =
        "select count(pg_terminate_backend(pid)) from pg_stat_activity where application_name = 'trouble'";
    lab.nodes().iter().try_for_each(|node| lab.sql(node, end_queries).map(drop))?;
    lab.sql_within(primary, "drop table if exists lab.trouble; checkpoint", LIMIT)?;
    let end = lab.sql(primary, "select pg_current_wal_flush_lsn()")?;
    for standby in standbys {
        let has_replayed = format!("select pg_last_wal_replay_lsn() >= '{end}'");
        wait::until_true("replay on the standbys", LIMIT, || Ok(lab.sql(standby, &has_replayed)? == "t"))?;
        lab.sql_within(standby, "checkpoint", LIMIT)?;
    }
    wait::until_true("an empty archiver", LIMIT, || Ok(backlog(lab, primary)? == 0))?;
    nix::unistd::sync();
    Ok(())
}

fn backlog(lab: &Lab, primary: &str) -> Result<usize> {
    let count = lab.sql(primary, "select count(*) from pg_ls_archive_statusdir() where name like '%.ready'")?;
    count.parse().or_else(|_| unexpected(format!("'{count}' is no count")))
}

/// Clients reach the primary at `host`. The machine has the connections, if there are any.
fn make_trouble(lab: &Lab, day: Day, (primary, host): (&str, &str), target: &str) -> Result<Option<Machine>> {
    match day {
        Day::Idle => {}
        Day::Backlog => {
            lab.nodes().iter().try_for_each(|node| lab.run(node, &["touch", SLOW_ARCHIVE]).map(drop))?;
            // Two more are archived until the switchover begins.
            while backlog(lab, primary)? < BACKLOG + 2 {
                lab.sql(primary, "select pg_logical_emit_message(false, '', 'x'), pg_switch_wal()")?;
            }
        }
        Day::HeldStandby => hold_up(lab, primary, target)?,
        Day::Connections | Day::LossWithConnections => {
            let machine = lab.idle_connections_to(primary, host, CONNECTIONS)?;
            // The agent lists connections for waking only every few seconds.
            thread::sleep(2 * LOAD_TIME);
            return Ok(Some(machine));
        }
        Day::DirtyBuffers => make_dirty(lab, primary)?,
        Day::BulkLoad | Day::LossInBulkLoad => {
            lab.sql(primary, "create table lab.trouble (n bigint, filler text)")?;
            in_background(
                lab,
                primary,
                "insert into lab.trouble select generate_series(1, 1e9), repeat('x', 100);",
                "/dev/null",
            )?;
            thread::sleep(LOAD_TIME);
        }
    }
    Ok(None)
}

/// Replay waits for `max_standby_streaming_delay`, 30 s by default, before it ends a query that has the lock it needs.
fn hold_up(lab: &Lab, primary: &str, standby: &str) -> Result<()> {
    lab.sql(primary, "create table lab.trouble as select 1 as n")?;
    wait::until_true("the table on the standby", LIMIT, || Ok(lab.sql(standby, "table lab.trouble").is_ok()))?;
    in_background(lab, standby, "select pg_sleep(600) from lab.trouble;", "/dev/null")?;
    let waits = |condition: &str| {
        let count = format!("select count(*) from pg_stat_activity where {condition}");
        wait::until_true(condition, LIMIT, || Ok(lab.sql(standby, &count)? != "0"))
    };
    waits("wait_event = 'PgSleep'")?;
    lab.sql(primary, "truncate lab.trouble")?;
    waits("backend_type = 'startup' and wait_event_type = 'Lock'")
}

/// Unlike `COPY`, an `INSERT` leaves all its pages in the buffers.
fn make_dirty(lab: &Lab, primary: &str) -> Result<()> {
    let fill = format!(
        "create extension if not exists pg_buffercache; create table lab.trouble (filler text) with (fillfactor = 10); \
         insert into lab.trouble select repeat('x', 500) from generate_series(1, {DIRTY_PAGES})"
    );
    lab.sql_within(primary, &fill, LIMIT)?;
    let has_replayed = "select bool_and(replay_lsn = pg_current_wal_flush_lsn()) from pg_stat_replication";
    wait::until_true("replay on the standbys", LIMIT, || Ok(lab.sql(primary, has_replayed)? == "t"))?;
    let dirty = lab.sql(primary, "select count(*) from pg_buffercache where isdirty")?;
    if dirty.parse().is_ok_and(|dirty: usize| dirty >= DIRTY_PAGES) {
        return Ok(());
    }
    unexpected(format!("only {dirty} buffers are dirty"))
}

fn in_background(lab: &Lab, node: &str, sql: &str, output: &str) -> Result<()> {
    let script = r#"cd /; setsid runuser -u postgres -- env PGAPPNAME=trouble psql -XAtq <<<"$0" >"$1" 2>&1 &"#;
    lab.run(node, &["bash", "-c", script, sql, output]).map(drop)
}

fn sample_replay(lab: &Lab, standby: &str) -> Result<()> {
    let positions = "select extract(epoch from clock_timestamp()), pg_last_wal_receive_lsn() - '0/0', \
                     pg_last_wal_replay_lsn() - '0/0' \\watch 0.05";
    in_background(lab, standby, positions, SAMPLES)
}

/// The time within the span in which replay advanced, and still had WAL left. A standby that is held up does not advance.
fn replay_ms(samples: &str, span: Span) -> f64 {
    let sample = |line: &str| {
        let mut fields = line.split('|');
        let at = UNIX_EPOCH + Duration::from_secs_f64(fields.next()?.parse().ok()?);
        Some((at, fields.next()?.parse::<u64>().ok()?, fields.next()?.parse::<u64>().ok()?))
    };
    let samples: Vec<_> = samples.lines().filter_map(sample).collect();
    let mut total = 0.0;
    for pair in samples.windows(2) {
        let ((begin, _, before), (end, received, replayed)) = (pair[0], pair[1]);
        if replayed > before && received > replayed + OUTSTANDING_BYTES {
            total += Span { begin: begin.max(span.begin), end: end.min(span.end) }.ms().unwrap_or(0.0);
        }
    }
    total
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replay_counts_while_it_advances_within_the_outage() {
        let at = |seconds| UNIX_EPOCH + Duration::from_secs(seconds);
        let samples = "10|9000000|1\n12|9000000|2\n13|9000000|2\n14|9000000|3\n15|9000000|9000000\n16||\n";
        assert_eq!(replay_ms(samples, Span { begin: at(11), end: at(20) }).round(), 2000.0);
    }
}
