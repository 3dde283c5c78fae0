//! A database of `LAB_MEGABYTES` becomes a cluster, and is cloned, failed over, rewound, cloned in place and upgraded.
//! What each step takes is remarked; only the data is judged.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{fs, thread};

use super::Verdict;
use super::readme_from_bare_machines::PASSWORDS;
use super::setup::{FENCE, install_packages};
use super::versions::major::{MIDDLE, renew_clients_table};
use super::versions::upgrades::install_everywhere;
use crate::error::{Result, unexpected};
use crate::harness::Lab;
use crate::harness::sites::demand;
use crate::node::power_cut::Disks;

const MEGABYTES: u64 = 1000;
/// Written before the standbys are waited for, so that they never lack more WAL than their slots hold.
const AT_ONCE: u64 = 100;
/// A row takes about 1 kB.
const ROWS_OF_A_MEGABYTE: u64 = 900;
/// For any step, at any size.
const LIMIT: Duration = Duration::from_secs(3600);
const BETWEEN_LOOKS: Duration = Duration::from_millis(100);

/// What a step has taken.
#[derive(Default)]
struct Cost {
    time: Duration,
    /// From when the node's staging directory appears until the copy is in place.
    copy: Duration,
    /// Of the largest of the agent's processes and commands on any node.
    peak_kilobytes: u64,
}

/// A single server is copied to two bare machines, and adopted.
pub(super) fn create_with_a_large_database(lab: &Lab) -> Verdict {
    install_packages(lab, "postgresql pacemaker pcs resource-agents")?;
    let step = |node, line: &str| measure(lab, node, || type_patiently(lab, node, &format!("{PASSWORDS}\n{line}")));
    let rows = fill(lab, "srv1", || Ok(()))?;
    remark(lab, "node prepare --address", &step("srv1", "pgbaton node prepare --address 192.0.2.100 --yes")?, "");
    for node in ["srv2", "srv3"] {
        lab.flush_disks();
        let cost = step(node, "pgbaton node prepare --from srv1 --yes")?;
        let bare = bare_copy(lab, node, "srv1", "host=srv1 user=replicator")?;
        remark(lab, "node prepare --from", &cost, &ratio(cost.time, bare));
    }
    remark(lab, "create", &step("srv1", &format!("pgbaton create srv1 srv2 srv3 --yes {FENCE}"))?, "");
    lab.wait_for_full_strength()?;
    assert_all_have(lab, rows)?;
    lab.assert_no_failures()
}

pub(super) fn life_of_a_large_database(lab: &Lab) -> Verdict {
    renew_clients_table(lab)?;
    let rows = fill(lab, &lab.primary()?, || lab.wait_until_all_caught_up())?;

    let standby = lab.a_standby()?;
    reinit(lab, &standby, "")?;
    // The machine's disk is spared a fourth copy.
    let data = lab.plan.pgdata().display().to_string();
    type_patiently(lab, &standby, &format!("pgbaton kept remove --yes {data}.kept-*"))?;
    trim(lab, &standby)?;
    assert_all_have(lab, rows)?;

    let old = fail_over_and_rewind(lab)?;
    assert_all_have(lab, rows)?;

    reinit(lab, &old, " --discard")?;
    trim(lab, &old)?;
    assert_all_have(lab, rows)?;
    lab.assert_no_failures()?;

    install_everywhere(lab, MIDDLE)?;
    let primary = lab.primary()?;
    let cost = measure(lab, &primary, || {
        type_patiently(lab, &primary, "pgbaton upgrade --to 17 --wait 1h --yes")?;
        lab.wait_for_full_strength_within(LIMIT)
    })?;
    remark(lab, "upgrade, until all nodes stream", &cost, "");
    assert_all_have(lab, rows)
}

/// Gives back the number of rows. They are frozen, so that no vacuum rewrites them during a later step.
fn fill(lab: &Lab, primary: &str, await_standbys: impl Fn() -> Verdict) -> Result<u64> {
    let megabytes = match std::env::var("LAB_MEGABYTES") {
        Ok(text) => text.parse().or_else(|_| unexpected(format!("LAB_MEGABYTES is '{text}'; give a number")))?,
        Err(_) => MEGABYTES,
    };
    let rows = megabytes * ROWS_OF_A_MEGABYTE;
    lab.sql(primary, "create table bulk (n bigint, filler text)")?;
    let mut done = 0;
    while done < rows {
        let last = rows.min(done + AT_ONCE * ROWS_OF_A_MEGABYTE);
        let more = format!("select n, repeat(md5(n::text), 31) from generate_series({done} + 1, {last}) n");
        lab.sql_within(primary, &format!("insert into bulk {more}"), LIMIT)?;
        lab.sql_within(primary, "vacuum (freeze) bulk", LIMIT)?;
        await_standbys()?;
        done = last;
    }
    lab.remark(format!("\n{}", lab.sql(primary, "select pg_size_pretty(pg_database_size('postgres'))")?));
    lab.sql_within(primary, "checkpoint", LIMIT).map(|_| rows)
}

fn assert_all_have(lab: &Lab, rows: u64) -> Verdict {
    lab.wait_until_all_caught_up()?;
    let ask = "select count(*), coalesce(sum(n), 0) from bulk where filler = repeat(md5(n::text), 31)";
    let wanted = format!("{rows}|{}", rows * (rows + 1) / 2);
    for node in lab.nodes() {
        let found = lab.sql_within(&node, ask, LIMIT)?;
        demand(found == wanted, format!("the count and the sum of the rows on {node} are {found}, not {wanted}"))?;
    }
    Ok(())
}

/// Right after a bare `pg_basebackup` between the same two nodes.
fn reinit(lab: &Lab, node: &str, option: &str) -> Verdict {
    lab.wait_for_words(node, "streaming")?;
    let primary = lab.primary()?;
    let bare = bare_copy(lab, node, &primary, &lab.sql(node, "show primary_conninfo")?)?;
    let cost = measure(lab, node, || type_patiently(lab, &primary, &format!("pgbaton reinit {node}{option} --yes")))?;
    remark(lab, &format!("reinit{option}"), &cost, &ratio(cost.copy, bare));
    lab.wait_for_full_strength_within(LIMIT)
}

fn ratio(copy: Duration, bare: Duration) -> String {
    let (copy, bare) = (copy.as_secs_f64(), bare.as_secs_f64());
    format!("; copy {copy:.1} s, {:.2} of a bare pg_basebackup ({bare:.1} s)", copy / bare)
}

/// A sparse image keeps the blocks of removed files, which would fill the machine's disk.
fn trim(lab: &Lab, node: &str) -> Verdict {
    let volume = lab.plan.volume().display().to_string();
    type_patiently(lab, node, &format!("sync -f {volume}"))?;
    if lab.plan.disks == Disks::Directories {
        return Ok(());
    }
    type_patiently(lab, node, &format!("fstrim {volume}"))
}

fn bare_copy(lab: &Lab, node: &str, primary: &str, conninfo: &str) -> Result<Duration> {
    // Under the node's name it would pass for its standby.
    let source = format!("{conninfo} application_name=bare");
    let program = lab.plan.bindir().join("pg_basebackup").display().to_string();
    let target = lab.plan.pgdata().with_file_name("bare").display().to_string();
    // Neither this copy nor the agent's is to pay for what was written before.
    lab.sql_within(primary, "checkpoint", LIMIT)?;
    lab.flush_disks();
    let begin = Instant::now();
    let copy = ["runuser", "-u", "postgres", "--", &program, "-w", "-d", &source, "-D", &target, "--checkpoint=fast"];
    let output = lab.try_run(node, &copy, LIMIT)?;
    let time = begin.elapsed();
    demand(output.code == 0, format!("pg_basebackup on {node} ended with {}: {}", output.code, output.stderr))?;
    type_patiently(lab, node, &format!("rm -r {target}"))?;
    trim(lab, node).map(|()| time)
}

/// Gives back the old primary, which had rows of its own.
fn fail_over_and_rewind(lab: &Lab) -> Result<String> {
    let (primary, client) = (lab.primary()?, lab.writing_client()?);
    let before = lab.kept_on(&primary)?;
    let old = lab.lose_primary(&client, |primary| lab.stays_off_after_fencing(primary))?;
    remark(lab, "failover", &measure(lab, &old, || lab.wait_for_another_primary(&old).map(drop))?, "");
    lab.wait_until_idle()?;
    lab.boots_after_fencing(&old)?;
    client.wait_for_rows(50)?;

    let cost = measure(lab, &old, || lab.power_on(&old).and_then(|()| lab.wait_until_streaming(&old, LIMIT)))?;
    remark(lab, "rewind, from boot to streaming", &cost, "");
    lab.wait_for_full_strength_within(LIMIT)?;
    let report = client.stop()?;
    report.assert_no_two_writers()?;
    lab.assert_keeps_what_was_lost(&lab.kept_since(&old, &before)?, &report).map(|()| old)
}

fn type_patiently(lab: &Lab, node: &str, line: &str) -> Verdict {
    let output = lab.try_run(node, &["bash", "-c", line], LIMIT)?;
    demand(
        output.code == 0,
        format!("`{line}` on {node} ended with {}:\n{}{}", output.code, output.stdout, output.stderr),
    )
}

fn remark(lab: &Lab, step: &str, cost: &Cost, more: &str) {
    let (seconds, megabytes) = (cost.time.as_secs_f64(), cost.peak_kilobytes as f64 / 1024.0);
    lab.remark(format!("\n{step}: {seconds:.1} s, agent's peak memory {megabytes:.1} MB{more}"));
}

/// Takes a step, and watches the agent's processes and this node's data directory meanwhile.
fn measure(lab: &Lab, node: &str, step: impl FnOnce() -> Verdict) -> Result<Cost> {
    let is_over = AtomicBool::new(false);
    let watch = || {
        let (mut cost, mut copy_began) = (Cost::default(), None);
        while !is_over.load(Ordering::Relaxed) {
            cost.peak_kilobytes = cost.peak_kilobytes.max(peak_kilobytes());
            if lab.is_being_copied(node) {
                cost.copy = copy_began.get_or_insert_with(Instant::now).elapsed();
            }
            thread::sleep(BETWEEN_LOOKS);
        }
        cost
    };
    thread::scope(|scope| {
        let (watcher, begin) = (scope.spawn(watch), Instant::now());
        let verdict = step();
        let time = begin.elapsed();
        is_over.store(true, Ordering::Relaxed);
        let Ok(cost) = watcher.join() else { return unexpected("a thread panicked") };
        verdict.map(|()| Cost { time, ..cost })
    })
}

/// The highest `VmHWM` among the nodes' processes that run `pgbaton`. An action that is over between two looks is
/// missed; a worker is not.
fn peak_kilobytes() -> u64 {
    let own_namespace = fs::read_link("/proc/self/ns/pid").ok();
    let mut peak = 0;
    for process in fs::read_dir("/proc").into_iter().flatten().flatten().map(|entry| entry.path()) {
        let is_agent = fs::read_link(process.join("exe")).is_ok_and(|program| program.ends_with("pgbaton"));
        if !is_agent || fs::read_link(process.join("ns/pid")).ok() == own_namespace {
            continue;
        }
        let status = fs::read_to_string(process.join("status")).unwrap_or_default();
        let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap_or_default();
        peak = peak.max(line.trim().trim_end_matches(" kB").parse().unwrap_or(0));
    }
    peak
}
