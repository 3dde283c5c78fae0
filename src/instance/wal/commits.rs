//! Has a client committed anything in the last part of this instance's WAL?
//!
//! A primary without clients commits too: autovacuum writes statistics, and the agent a logical message. Every other
//! transaction counts as a client's, and so does one whose first records may not have been seen.

use std::collections::BTreeSet;

use super::{reach, timelines};
use crate::instance::Instance;
use crate::instance::files::control;
use crate::policy::rejoin::lost_commits::Tally;
use crate::sys::Deadline;
use crate::types::{Lsn, Position, size};

/// The text for all of it is held in memory.
const MOST_BYTES: u64 = 128 << 20;

/// The files of `pg_statistic` and `pg_statistic_ext_data`, with their indexes and TOAST tables.
const STATISTICS: [&str; 8] = ["2619", "2696", "2840", "2841", "3429", "3430", "3431", "3433"];

/// How many transactions clients have committed or prepared from this position on, which is the start of a record.
pub fn of_clients_since(instance: &Instance, since: Position, deadline: Deadline) -> Result<usize, String> {
    let tally = tally_since(instance, since, deadline)?;
    Ok(usize::try_from(tally.commits).unwrap_or(usize::MAX))
}

/// Like `of_clients_since`, and whether one of them has shown not to wait for a standby.
pub fn tally_since(instance: &Instance, since: Position, deadline: Deadline) -> Result<Tally, String> {
    let control = control::read(instance, deadline).map_err(|error| error.to_string())?;
    let Position { timeline, end } = reach::end_by_files(instance, &control, deadline)?.ok_or("there is no WAL")?;
    let fork = timelines::lineage_of(instance, timeline).map_err(|error| error.to_string())?.last().begin;
    if since.timeline != timeline || since.end < fork {
        return Err(format!("it begins before timeline {timeline}"));
    }
    if end.bytes_beyond(since.end) > MOST_BYTES {
        return Err(format!("it has {}", size(end.bytes_beyond(since.end))));
    }
    if end <= since.end {
        return Ok(Tally::default());
    }
    // Earlier records show which transactions had begun by then.
    let begin = Lsn(since.end.segment_at(control.segment_size) * control.segment_size);
    let begin = begin.max(Lsn(since.end.0.saturating_sub(MOST_BYTES))).max(fork);
    let waldump = timelines::waldump(instance, timeline, (begin, Lsn(end.0 - 1)), control.segment_size);
    let waldump = waldump.map_err(|error| error.to_string())?.args(["-e", &end.to_string()]);
    let records = waldump.run(deadline).map_err(|error| error.to_string())?;
    count(&records, since.end).ok_or_else(|| "pg_waldump prints it in an unknown form".to_owned())
}

/// A line of `pg_waldump`.
struct Record<'a> {
    manager: &'a str,
    xid: u32,
    at: Lsn,
    kind: &'a str,
    description: &'a str,
}

impl<'a> Record<'a> {
    fn parse(line: &'a str) -> Option<Self> {
        let description = line.split_once("desc: ")?.1;
        Some(Record {
            manager: word_after(line, "rmgr:")?,
            xid: word_after(line, "tx:")?.parse().ok()?,
            at: word_after(line, "lsn:")?.parse().ok()?,
            kind: word_after(line, "desc:")?,
            description,
        })
    }

    /// Whether `VACUUM` or `ANALYZE` may have written it.
    fn is_upkeep(&self) -> bool {
        let is_of_statistics = |block: &str| {
            let file = word_after(block, "rel").and_then(|path| path.rsplit('/').next());
            file.is_some_and(|file| STATISTICS.contains(&file))
        };
        let blocks: Vec<_> = self.description.split("blkref #").skip(1).collect();
        match (self.manager, self.kind) {
            ("XLOG" | "Standby", _) | ("Transaction", "INVALIDATION") | ("Storage", "TRUNCATE") => true,
            ("Heap", "INPLACE") | ("Heap2", "NEW_CID" | "CLEAN" | "VISIBLE") => true,
            ("Heap2", kind) if kind.starts_with("PRUNE") => true,
            _ => !blocks.is_empty() && blocks.into_iter().all(is_of_statistics),
        }
    }
}

fn word_after<'a>(text: &'a str, label: &str) -> Option<&'a str> {
    text.split_once(label)?.1.trim_start().split([' ', ',', ';', ':']).next()
}

/// A commit that waits for a standby is among the running transactions, although its record is written
/// (`CommitTransaction` in xact.c). `running` is like `... oldestRunningXid 740; 2 xacts: 741 740`.
fn are_all_running(committed: &BTreeSet<u32>, running: &str) -> bool {
    let listed = running.split_once(" xacts: ").map_or("", |(_, list)| list.split(';').next().unwrap_or(list));
    committed.is_subset(&listed.split_whitespace().filter_map(|xid| xid.parse().ok()).collect())
}

fn count(records: &str, since: Lsn) -> Option<Tally> {
    let (mut writers, mut agents) = (BTreeSet::new(), BTreeSet::new());
    // Transactions from this ID on have begun after the first record.
    let mut first_new: Option<u32> = None;
    let (mut tally, mut committed) = (Tally::default(), BTreeSet::new());
    let (mut has_arrived, mut was_restarted) = (false, false);
    for line in records.lines().filter(|line| line.starts_with("rmgr:")) {
        let record = Record::parse(line)?;
        has_arrived = record.at >= since;
        // A subscription's catalog may have changed since, so it does not tell whether this one waited.
        let is_of_subscription = record.manager == "Transaction" && record.description.contains("origin: node");
        tally.has_one_that_returned |= has_arrived && is_of_subscription;
        match (record.manager, record.kind) {
            ("Standby", "RUNNING_XACTS") => {
                first_new = first_new.or(Some(word_after(record.description, "nextXid")?.parse().ok()?));
                tally.has_one_that_returned |= !are_all_running(&committed, record.description);
            }
            ("XLOG", "CHECKPOINT_SHUTDOWN") => was_restarted |= has_arrived,
            ("LogicalMessage", _) if record.description.contains("prefix \"pgbaton\"") => _ = agents.insert(record.xid),
            ("Transaction", "COMMIT") => {
                let is_new = first_new.is_some_and(|first| record.xid.wrapping_sub(first) < 1 << 31);
                let is_seen_whole =
                    (is_new || agents.contains(&record.xid)) && !record.description.contains("subxacts");
                if has_arrived && (writers.contains(&record.xid) || !is_seen_whole) {
                    committed.insert(record.xid);
                    tally.commits += 1;
                    tally.has_one_that_returned |= was_restarted;
                }
            }
            ("Transaction", "PREPARE" | "COMMIT_PREPARED" | "ABORT_PREPARED") if has_arrived => {
                tally.commits += 1;
                tally.has_one_that_returned |= was_restarted;
            }
            _ if record.is_upkeep() => {}
            _ => _ = writers.insert(record.xid),
        }
    }
    has_arrived.then_some(tally)
}

#[cfg(test)]
mod tests {
    use super::*;

    const RUNNING: (&str, u32, &str) = ("Standby", 0, "RUNNING_XACTS nextXid 740 latestCompletedXid 738");
    const ROW: &str = "INSERT off 2 flags 0x00, blkref #0: rel 1663/5/16390 blk 0";
    const STATISTIC: &str = "INSERT off 9 flags 0x00, blkref #0: rel 1663/5/2619 blk 18 FPW";
    const COMMIT: &str = "COMMIT 2027-01-02 10:00:00.000000 UTC";

    /// Only the last record is missing on the standby.
    fn commits(records: &[(&str, u32, &str)]) -> Option<u64> {
        tally(records, records.len() as u64 - 1).map(|tally| tally.commits)
    }

    fn tally(records: &[(&str, u32, &str)], since: u64) -> Option<Tally> {
        let line = |(at, (manager, xid, text)): (usize, &(&str, u32, &str))| {
            format!("rmgr: {manager:11} len (rec/tot): 34/ 34, tx: {xid:10}, lsn: 0/{at:08X}, prev 0/0, desc: {text}")
        };
        count(&Vec::from_iter(records.iter().enumerate().map(line)).join("\n"), Lsn(since))
    }

    #[test]
    fn a_commit_has_returned_if_it_no_longer_runs_or_follows_a_restart_or_is_a_subscriptions() {
        let (row, commit) = (("Heap", 740, ROW), ("Transaction", 740, COMMIT));
        let waits =
            ("Standby", 0, "RUNNING_XACTS nextXid 742 latestCompletedXid 739 oldestRunningXid 740; 2 xacts: 741 740");
        let ended = ("Standby", 0, "RUNNING_XACTS nextXid 741 latestCompletedXid 740 oldestRunningXid 741");
        let restart = ("XLOG", 0, "CHECKPOINT_SHUTDOWN redo 0/2000028; tli 1");
        let has_returned = |records: &[_]| tally(records, 0).unwrap().has_one_that_returned;
        assert!(!has_returned(&[row, commit, waits, restart]));
        assert!(has_returned(&[row, commit, ended]) && has_returned(&[restart, row, commit]));
        let applied =
            ("Transaction", 740, "COMMIT 2027-01-02 10:00:00.000000 UTC; origin: node 1, lsn 0/1573A98, at 2027");
        assert!(has_returned(&[row, applied]));
    }

    #[test]
    fn statistics_the_agents_message_and_what_the_standby_has_do_not_count() {
        assert_eq!(commits(&[RUNNING, ("Heap", 740, STATISTIC), ("Transaction", 740, COMMIT)]), Some(0));
        let message = "MESSAGE transactional, prefix \"pgbaton\"; payload (0 bytes): ";
        assert_eq!(commits(&[("LogicalMessage", 7, message), ("Transaction", 7, COMMIT)]), Some(0));
        assert_eq!(commits(&[("Heap", 7, ROW), ("Transaction", 7, COMMIT), ("Heap", 8, ROW)]), Some(0));
    }

    #[test]
    fn whatever_may_be_a_clients_counts() {
        assert_eq!(commits(&[RUNNING, ("Heap", 740, ROW), ("Transaction", 740, COMMIT)]), Some(1));
        assert_eq!(commits(&[RUNNING, ("Heap", 739, STATISTIC), ("Transaction", 739, COMMIT)]), Some(1));
        assert_eq!(
            commits(&[RUNNING, ("Heap", 741, ROW), ("Transaction", 740, "COMMIT 2027; subxacts: 741")]),
            Some(1)
        );
        assert_eq!(commits(&[RUNNING, ("Transaction", 0, "COMMIT_PREPARED 740: 2027")]), Some(1));
        assert_eq!(count("another form", Lsn(0)), None);
    }
}
