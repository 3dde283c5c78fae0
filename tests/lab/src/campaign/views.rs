//! Under the agent's `sync`, whether a wait or a refusal is right depends on quorum, fencing and the record. These are looked
//! at once a second, but only while a client is not served: a look costs processor time that the cluster needs.

use std::collections::BTreeMap;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use super::Clock;
use super::clients::Progress;
use super::record::View;
use crate::cluster::claim::Claim;
use crate::cluster::state::State;
use crate::harness::Lab;
use crate::harness::lab::is_reachable;
use crate::profile::SyncMode;

const PAUSE: Duration = Duration::from_secs(1);
/// A server whose postmaster is stopped never answers.
const ANSWER_LIMIT: Duration = Duration::from_secs(2);
/// What the agent says when it refuses a promotion for the record's sake.
pub(super) const REFUSALS: [&str; 2] = ["may lack acknowledged commits", "has all acknowledged commits"];

/// Every refusal names the command that overrides it.
fn is_refusal(line: &str) -> bool {
    line.contains("pgbaton(pgsql)") && (line.contains(" accept-loss") || line.contains("crm_attribute --type"))
}

/// The looks of one round; they end when this is dropped.
#[derive(Debug)]
pub(super) struct Views {
    running: Sender<()>,
    thread: JoinHandle<Vec<View>>,
}

/// What one look keeps for the next.
struct Viewer {
    lab: Lab,
    clock: Clock,
    /// How many refusals each node had logged.
    logged: BTreeMap<String, usize>,
    /// The primary's flush position.
    flushed: Option<String>,
}

impl Views {
    /// Nobody, where the agent does not manage synchronous commits.
    pub(super) fn start(lab: &Lab, clock: Clock, progress: Progress) -> Option<Self> {
        if !lab.plan.profile.has_sync() {
            return None;
        }
        let mut viewer = Viewer { lab: lab.clone(), clock, logged: BTreeMap::new(), flushed: None };
        // Those of earlier rounds.
        viewer.new_refusals();
        let (running, ended) = mpsc::channel();
        let thread = thread::spawn(move || {
            let (mut views, mut before) = (Vec::new(), progress.served());
            while ended.recv_timeout(PAUSE) == Err(RecvTimeoutError::Timeout) {
                let now = progress.served();
                match now.iter().zip(&before).any(|(now, before)| now == before) {
                    true => views.extend(viewer.look()),
                    false => viewer.flushed = None,
                }
                before = now;
            }
            views
        });
        Some(Self { running, thread })
    }

    /// What was seen, in the order of time.
    pub(super) fn stop(self) -> Vec<View> {
        drop(self.running);
        self.thread.join().unwrap_or_default()
    }
}

impl Viewer {
    /// Nothing, when no node answers.
    fn look(&mut self) -> Option<View> {
        let State { quorum, maintenance, online, unclean, promoted, unpromoted, .. } = self.lab.state().ok()?;
        let at = self.clock.now();
        let member = online.iter().find(|node| is_reachable(node));
        let claim = member.and_then(|node| Claim::seen_by(node).ok().flatten());
        let streaming = match &promoted[..] {
            [primary] if self.lab.plan.profile.sync == SyncMode::Strict => self.streaming(primary),
            _ => Vec::new(),
        };
        let refusals = self.new_refusals();
        Some(View { at, quorum, maintenance, online, unclean, promoted, unpromoted, claim, streaming, refusals })
    }

    /// A sender whose packets vanish goes on saying that it streams, so only one that has kept up counts.
    fn streaming(&mut self, primary: &str) -> Vec<String> {
        let wanted = self.flushed.take().map_or("pg_current_wal_flush_lsn()".to_owned(), |lsn| format!("'{lsn}'"));
        let ask = format!(
            "select pg_current_wal_flush_lsn(), string_agg(application_name, '|') from pg_stat_replication \
             where state = 'streaming' and flush_lsn >= {wanted}"
        );
        let answer = self.lab.sql_within(primary, &ask, ANSWER_LIMIT).unwrap_or_default();
        let mut fields = answer.split('|').filter(|field| !field.is_empty()).map(str::to_owned);
        self.flushed = fields.next();
        fields.collect()
    }

    fn new_refusals(&mut self) -> Vec<String> {
        let mut new = Vec::new();
        for node in self.lab.nodes() {
            let Ok(log) = self.lab.syslog(&node) else { continue };
            let all: Vec<&str> = log.lines().filter(|line| is_refusal(line)).collect();
            let known = self.logged.insert(node, all.len()).unwrap_or_default();
            new.extend(all.into_iter().skip(known).map(str::to_owned));
        }
        new
    }
}
