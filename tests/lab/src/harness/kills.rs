//! The primary's agent is killed between any two steps by which it changes record and setting (`stand-ins/killer`). After each
//! kill the record has to be true of the nodes' WAL.

use std::time::{Duration, Instant};

use super::cib::Record;
use super::client::Client;
use super::full_strength::work_in_hand;
use super::lab::Lab;
use super::sync::{Rule, SYNC_LIMIT};
use crate::cluster::node_shell::COMMAND_LIMIT;
use crate::error::{Result, unexpected};

const KILLER: &str = include_str!("../../stand-ins/killer");
/// A mount, on a tmpfs: nothing of it outlives the node's power.
const INSTALL: &str = "set -e; mkdir --parents /run/killer/bin; cd /run/killer
    printf %s \"$1\" >script; chmod 755 script
    ln --symbolic ../script bin/crm_attribute; ln --symbolic ../script bin/cibadmin
    mount --bind script /usr/lib/ocf/resource.d/pgbaton/postgresql";
const REMOVE: &str = "umount --lazy /usr/lib/ocf/resource.d/pgbaton/postgresql; rm --recursive --force /run/killer";
const KILLED: &str = "/run/killer/killed";
/// How the script's reports begin.
const PLACES: [&str; 3] = ["before the record", "after the record", "after the setting"];
/// A client that can commit does so dozens of times in this time.
const CHANCE: Duration = Duration::from_millis(300);
const LOOK_PAUSE: Duration = Duration::from_millis(100);

/// Goes on killing until it is dropped.
#[derive(Debug)]
pub(crate) struct Kills<'a> {
    lab: &'a Lab,
    client: &'a Client,
    primary: String,
    /// The first segment in which rows are looked for.
    segment: String,
    /// Where the agent was killed.
    places: Vec<String>,
}

impl Lab {
    pub(crate) fn kill_at_every_step<'a>(&'a self, client: &'a Client) -> Result<Kills<'a>> {
        let primary = self.primary()?;
        let segment = self.current_segment(&primary)?;
        let kills = Kills { lab: self, client, primary, segment, places: Vec::new() };
        self.run(&kills.primary, &["bash", "-c", INSTALL, "install", KILLER])?;
        Ok(kills)
    }
}

impl Kills<'_> {
    /// Examines the cluster after each kill, until it is at rest with just these nodes running, by that rule.
    pub(crate) fn until(&mut self, rule: Rule, nodes: &[&str]) -> Result<()> {
        let start = Instant::now();
        while start.elapsed() < SYNC_LIMIT {
            // In this order: the last step is followed by a kill, too.
            let is_there = self.lab.is_in_sync(rule, nodes)? && self.is_at_rest(nodes)?;
            match self.killed()? {
                Some(place) => self.examine(place)?,
                None if is_there => return Ok(()),
                None => std::thread::sleep(LOOK_PAUSE),
            }
        }
        let (places, now) = (&self.places, self.lab.sync_in_words());
        unexpected(format!("the agent does not get to {rule:?} among {nodes:?}; killed {places:?}; {now}"))
    }

    /// Ends it. Each kind of place was hit at least so often.
    pub(crate) fn end(self, at_least: usize) -> Result<()> {
        for kind in PLACES {
            let count = self.places.iter().filter(|place| place.starts_with(kind)).count();
            self.lab.remark(format!("{count} kills {kind}"));
            if count < at_least {
                return unexpected(format!("{at_least} kills {kind} expected, there were: {:?}", self.places));
            }
        }
        Ok(())
    }

    fn is_at_rest(&self, nodes: &[&str]) -> Result<bool> {
        let state = self.lab.state()?;
        Ok(state.unpromoted.len() + 1 == nodes.len() && work_in_hand(&state)?.is_none())
    }

    fn killed(&self) -> Result<Option<String>> {
        let read = self.lab.try_run(&self.primary, &["cat", KILLED], COMMAND_LIMIT)?;
        Ok((read.code == 0).then(|| read.stdout.trim().to_owned()))
    }

    fn examine(&mut self, place: String) -> Result<()> {
        if let Some(record) = self.lab.cib()?.sync_record() {
            let (row, holders) = self.holders_under_strain(&record)?;
            if holders.len() < record.copies {
                return unexpected(format!(
                    "killed {place}: the record says {record}, and of these the acknowledged row {row} is in the WAL of {holders:?} \
                     only; {}",
                    self.lab.sync_in_words()
                ));
            }
        }
        self.places.push(place);
        self.lab.run(&self.primary, &["rm", KILLED]).map(drop)
    }

    /// Standbys that keep up have every row, whatever the setting is. So the senders to the record's standbys are suspended, but for
    /// one fewer than it needs: a row that is acknowledged then is on too few nodes. A suspended receiver would fail its node's monitor.
    fn holders_under_strain(&self, record: &Record) -> Result<(i64, Vec<String>)> {
        let standbys = record.nodes.iter().filter(|node| **node != self.primary);
        let suspended: Vec<_> = standbys.skip(record.copies.saturating_sub(2)).cloned().collect();
        let names = suspended.join("', '");
        let senders = format!("select pid from pg_stat_replication where application_name in ('{names}')");
        let senders = self.lab.sql(&self.primary, &senders)?;
        // One may have ended with its standby.
        let signal = |signal| {
            senders.lines().for_each(|pid| drop(self.lab.run(&self.primary, &["kill", "-s", signal, pid])));
        };
        signal("STOP");
        let _ = self.client.wait_for_rows_within(5, CHANCE);
        let holders = self.holders_of_last_row(record);
        signal("CONT");
        holders
    }

    /// Who has a row has all before it.
    fn holders_of_last_row(&self, record: &Record) -> Result<(i64, Vec<String>)> {
        let (client, row) = self.client.look(|history| (history.client, history.acks.last().map_or(0, |ack| ack.n)));
        let last = self.lab.current_segment(&self.primary)?;
        let mut holders = Vec::new();
        for node in &record.nodes {
            if self.lab.rows_in_wal(node, client, self.segment.as_str()..=last.as_str())?.contains(&row) {
                holders.push(node.clone());
            }
        }
        Ok((row, holders))
    }
}

impl Drop for Kills<'_> {
    /// A scenario that failed kills no agent of the next one.
    fn drop(&mut self) {
        let _ = self.lab.run(&self.primary, &["bash", "-c", REMOVE]);
    }
}
