//! How long a client's commits take, and on which nodes they are.

use std::collections::BTreeSet;
use std::fs;
use std::ops::RangeInclusive;
use std::time::Duration;

use super::client::Client;
use super::history::Report;
use super::lab::Lab;
use super::session::Patience;
use super::wal_bytes;
use crate::error::{Doing, Result, unexpected};
use crate::{paths, wait};

/// The digits of a segment's name that tell its timeline.
const TIMELINE: usize = 8;
const SEGMENT_NAME: usize = 24;

impl Client {
    /// The longest commit after that many acknowledged ones.
    pub(crate) fn longest_commit(&self, from: usize) -> Duration {
        self.look(|history| history.acks.iter().skip(from).map(|ack| ack.ack - ack.begin).max().unwrap_or_default())
    }

    /// The longest time from one acknowledgement to the next: with a commit that failed, it is longer than any commit.
    pub(crate) fn longest_gap(&self, from: usize) -> Duration {
        self.look(|history| {
            let pairs = history.acks.windows(2).skip(from.saturating_sub(1));
            pairs.map(|pair| pair[1].ack - pair[0].ack).max().unwrap_or_default()
        })
    }

    /// No row is acknowledged in that time.
    pub(crate) fn assert_waits(&self, why: &str, time: Duration) -> Result<()> {
        match self.wait_for_rows_within(1, time) {
            Err(_) => Ok(()),
            Ok(()) => unexpected(format!("a commit was acknowledged, although {why}")),
        }
    }
}

impl Lab {
    /// A writing client that waits for each commit for as long as the server's node answers.
    pub(crate) fn patient_client(&self) -> Result<Client> {
        let client = Client::start_with(self, Patience::Endless)?;
        client.wait_for_first_row()?;
        Ok(client)
    }

    /// Commits go on, and since that many were acknowledged the client has never waited as long as the limit and the margin.
    pub(crate) fn assert_commits_below(&self, client: &Client, from: usize, when: &str, limit: Duration) -> Result<()> {
        // Where no wait is promised, the whole margin would hide one that lasts until the next monitor.
        let limit = limit + limit.clamp(Duration::from_secs(1), wait::MARGIN);
        let waited = client.wait_for_rows_within(20, limit + Duration::from_secs(20));
        waited.or_else(|error| unexpected(format!("commits hang {when}: {error}; {}", self.sync_in_words())))?;
        let (commit, gap) = (client.longest_commit(from).as_millis(), client.longest_gap(from).as_millis());
        self.remark(format!("{commit} ms {when}"));
        match gap < limit.as_millis() {
            true => Ok(()),
            false => unexpected(format!(
                "{when} the client waited {gap} ms for a row (longest commit {commit} ms), allowed are {} ms",
                limit.as_millis()
            )),
        }
    }

    /// Stops the client after some more rows, and tells its longest commit in the verdict.
    pub(crate) fn stop_and_tell(&self, client: Client) -> Result<Report> {
        let waited = client.wait_for_rows_within(50, Duration::from_secs(60));
        waited.or_else(|error| unexpected(format!("{error}; {}", self.sync_in_words())))?;
        let longest = client.longest_commit(0).as_millis();
        self.remark(format!("longest commit {longest} ms of {}", client.acknowledged()));
        client.stop()
    }

    /// [`Self::stop_and_tell`]; every acknowledged row is there.
    pub(crate) fn finish(&self, client: Client) -> Result<()> {
        self.stop_and_tell(client)?.assert_nothing_lost()
    }

    /// The client's rows in the node's files of WAL from one segment to another, on the first one's timeline or a later one.
    /// No server is asked.
    pub(crate) fn rows_in_wal(&self, node: &str, client: i32, segments: RangeInclusive<&str>) -> Result<BTreeSet<i64>> {
        let wal = paths::wal_of(node, &paths::data(node));
        let wanted = segments.start().get(TIMELINE..)..=segments.end().get(TIMELINE..);
        let entries = fs::read_dir(&wal).doing(|| format!("read {}", wal.display()))?;
        let mut names: Vec<_> = entries.flatten().filter_map(|entry| entry.file_name().into_string().ok()).collect();
        names.retain(|name| name.len() == SEGMENT_NAME && wanted.contains(&name.get(TIMELINE..)));
        // Each promotion in an earlier scenario has left a copy of the segment.
        names.retain(|name| name.get(..TIMELINE) >= segments.start().get(..TIMELINE));
        names.sort();
        // One may be recycled meanwhile.
        let files = names.iter().filter_map(|name| fs::read(wal.join(name)).ok());
        let records: Vec<_> = files.map(|segment| wal_bytes::records(&segment)).collect();
        Ok(wal_bytes::rows_of(client, &records.concat()))
    }
}
