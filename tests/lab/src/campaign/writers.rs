//! One writer per node offers rows to its instance all the time. It comes from the node's own network, so a second primary
//! gets rows even where it is cut off or has no address.

use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use super::clients::TIMELINE;
use super::line::{Line, Trouble};
use super::record::Lsn;
use super::{position, watch};
use crate::error::{Result, unexpected};
use crate::harness::client::Ticket;
use crate::harness::history::{Ack, History};
use crate::harness::{Lab, Report};
use crate::wait::{self, Seen};

const PAUSE: Duration = Duration::from_millis(50);
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// Longer than a commit waits for a synchronous standby that is gone.
const ANSWER_LIMIT: Duration = Duration::from_secs(20);
const ROWS_LIMIT: Duration = Duration::from_secs(180);
const ROWS: usize = 10;

/// They write until this is dropped.
#[derive(Debug)]
pub(crate) struct Writers {
    shared: Arc<Shared>,
    /// Rows whose loss an activation has warned of.
    given_up: HashSet<i64>,
}

#[derive(Debug)]
struct Shared {
    client: i32,
    began: Instant,
    stop: AtomicBool,
    next_row: AtomicI64,
    /// Each with the server's end of WAL right after the commit, if it still answered.
    acks: Mutex<Vec<(Ack, Option<Lsn>)>>,
}

/// What an activation has warned of: the commits of these nodes beyond that position.
#[derive(Debug, Clone)]
pub(crate) struct Warning {
    pub nodes: Vec<String>,
    pub beyond: Lsn,
}

impl Warning {
    fn covers(&self, node: &String, end: Option<Lsn>) -> bool {
        self.nodes.contains(node) && end.is_none_or(|end| end > self.beyond)
    }
}

impl Writers {
    /// Starts them, and waits for the first rows.
    pub(crate) fn start(nodes: &[String]) -> Result<Self> {
        let shared = Arc::new(Shared {
            client: Ticket::draw().number,
            began: Instant::now(),
            stop: AtomicBool::new(false),
            next_row: AtomicI64::new(1),
            acks: Mutex::default(),
        });
        for node in nodes {
            let (shared, node) = (Arc::clone(&shared), node.clone());
            thread::spawn(move || shared.write_to(&node));
        }
        let writers = Self { shared, given_up: HashSet::new() };
        writers.wait_for_rows_of(nodes).map(|()| writers)
    }

    /// Waits until these nodes have acknowledged some more rows.
    pub(crate) fn wait_for_rows_of(&self, nodes: &[String]) -> Result<()> {
        let before = self.shared.acks().len();
        wait::until_true(&format!("rows acknowledged by one of {nodes:?}"), ROWS_LIMIT, || {
            Ok(self.shared.acks()[before..].iter().filter(|(ack, _)| nodes.contains(&ack.node)).count() >= ROWS)
        })
    }

    /// Never did two nodes take writes, and this cluster's primary has every row.
    pub(crate) fn assert_nothing_lost(&mut self, cluster: &Lab) -> Result<()> {
        self.judge(cluster, None).map(drop)
    }

    /// Each node comes to have every row that is acknowledged by now, except exactly those that were given up.
    pub(crate) fn wait_for_the_same_rows(&self, cluster: &Lab) -> Result<()> {
        let numbers: Vec<_> = self.shared.acks().iter().map(|(ack, _)| ack.n).collect();
        cluster.nodes().iter().try_for_each(|node| {
            wait::until(&format!("the primary's rows on {node}"), ROWS_LIMIT, || {
                let rows = cluster.rows_of_client(node, self.shared.client)?;
                let wrong = numbers.iter().find(|n| rows.contains_key(n) == self.given_up.contains(n));
                Ok(wrong.map_or(Seen::Yes(()), |n| Seen::NotYet(format!("row {n} is there: {}", rows.contains_key(n)))))
            })
        })
    }

    /// [`Self::assert_nothing_lost`], except for the rows that were warned of.
    /// Those are the report's missing ones, and count as given up.
    pub(crate) fn judge(&mut self, cluster: &Lab, warning: Option<&Warning>) -> Result<Report> {
        let primary = cluster.wait_for_primary()?;
        self.wait_for_rows_of(&cluster.nodes())?;
        let acks = self.shared.acks().clone();
        let mut history = History::new(self.shared.client);
        history.acks = acks.iter().map(|(ack, _)| ack.clone()).collect();
        let mut report = history.report(&cluster.rows_of_client(&primary, history.client)?, &primary);
        report.assert_no_two_writers()?;
        report.missing.retain(|n| self.given_up.insert(*n));
        let by_number: HashMap<_, _> = acks.iter().map(|row| (row.0.n, row)).collect();
        let mut lost = report.missing.iter().filter_map(|n| by_number.get(n));
        match lost.find(|(ack, end)| !warning.is_some_and(|warning| warning.covers(&ack.node, *end))) {
            None if report.doubled.is_empty() => Ok(report),
            None => unexpected(format!("{primary} has these rows twice: {:?}", report.doubled)),
            Some((ack, end)) => unexpected(format!(
                "{primary} lacks {} rows, such as {ack:?}, committed by {end:X?}; the warning was {warning:X?}",
                report.missing.len()
            )),
        }
    }
}

impl Drop for Writers {
    fn drop(&mut self) {
        self.shared.stop.store(true, Ordering::Relaxed);
    }
}

impl Shared {
    fn write_to(&self, node: &str) {
        let mut open = None;
        while !self.stop.load(Ordering::Relaxed) {
            open = open.or_else(|| watch::enter(node).ok()).filter(|line| self.offer_row(line, node).is_ok());
            thread::sleep(if open.is_some() { PAUSE } else { RETRY_PAUSE });
        }
    }

    fn offer_row(&self, line: &Line, node: &str) -> std::result::Result<(), Trouble> {
        let ask = |sql: String| line.ask(ANSWER_LIMIT, move |server| server.query_one(&sql, &[]));
        // A refused row would be an error in the standby's log.
        if ask("select pg_is_in_recovery()".to_owned())?.get(0) {
            thread::sleep(PAUSE * 2);
            return Ok(());
        }
        let (n, begin) = (self.next_row.fetch_add(1, Ordering::Relaxed), self.began.elapsed());
        let timeline: i32 =
            ask(format!("insert into lab.rows values ({}, {n}) returning {TIMELINE}", self.client))?.get(0);
        let ack = Ack {
            n,
            begin,
            ack: self.began.elapsed(),
            node: node.to_owned(),
            timeline: timeline.unsigned_abs(),
            major: None,
        };
        let end = ask("select pg_current_wal_flush_lsn()::text".to_owned());
        self.acks().push((ack, end.as_ref().ok().and_then(|row| position(row.get(0)))));
        end.map(drop)
    }

    fn acks(&self) -> MutexGuard<'_, Vec<(Ack, Option<Lsn>)>> {
        self.acks.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_warning_covers_only_later_commits_of_the_lost_site() {
        let (lost, other) = ("a1".to_owned(), "b1".to_owned());
        let warning = Warning { nodes: vec![lost.clone()], beyond: 100 };
        assert!(warning.covers(&lost, Some(101)));
        assert!(!warning.covers(&lost, Some(100)));
        assert!(!warning.covers(&other, Some(101)));
    }
}
