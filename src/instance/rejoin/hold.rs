//! Retaining the source's WAL for a rewound or cloned instance, until that instance streams.
//!
//! A checkpoint on the source may remove WAL that the copy needs, or that the instance needs for a recovery which can
//! outlast many checkpoints. A temporary replication slot retains the WAL from the source's last checkpoint on, and is
//! dropped with its connection. TCP keepalives make the source close that connection soon after this node is lost; the
//! default is two hours (`tcp_keepalive_time` in tcp(7)). The agent on the source closes it when the volume there is
//! nearly full ([`crate::policy::slots::plan::held_for_rejoins`]). If the role may not create a slot, or none is free,
//! the rejoin runs without: a rewind checks its WAL afterwards, and a copy that lacks WAL fails.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use super::marker::Marker;
use super::source::Source;
use crate::instance::Instance;
use crate::instance::directories::lock::Lock;
use crate::instance::process::{processes, progress};
use crate::instance::server::error::SqlError;
use crate::instance::server::{connect, upstream};
use crate::instance::wal::segments::parse_segment_name;
use crate::policy::slots::plan::REJOIN_PREFIX;
use crate::sys::{Deadline, Owner, Pace};
use crate::types::Lsn;

/// How long the source may take to create the slot.
const MAKING: Duration = Duration::from_secs(10);

/// The source's TCP settings for this session: the slot is dropped 25 seconds after this node is lost. Any role may set
/// them, and they have no effect on a Unix socket.
const ENDS_SOON: &str = "set tcp_keepalives_idle = 10; set tcp_keepalives_interval = 5; set tcp_keepalives_count = 3; \
                         set tcp_user_timeout = 25000;";

/// What `psql` prints after the last command, whether or not the commands succeeded.
const END: &str = "end of orders";

/// How long the server may stay down after the rejoin is done.
const DOWN: Duration = Duration::from_secs(300);

/// How long an instance may take until it streams.
const LONGEST: Duration = Duration::from_hours(24);

/// A standby that lags by less than this receives what it needs before a checkpoint removes it.
const NEAR: u64 = 16 << 20;

/// A connection that holds the slot until this value is dropped.
pub(super) struct Hold {
    psql: Child,
    slot: String,
    /// WAL before this position is no longer held.
    from: Lsn,
}

impl Drop for Hold {
    fn drop(&mut self) {
        let _ = self.psql.kill();
        let _ = self.psql.wait();
    }
}

impl Hold {
    /// Creates the slot; `None` if that is not possible.
    pub(super) fn begin(source: &Source, instance: &Instance, owner: &Owner, ticket: u64, lock: &Lock) -> Option<Hold> {
        let program = source.psql(instance, owner, &source.conninfo_to_stay(instance, owner));
        let mut command = program.command();
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let psql = lock.without(|| command.spawn());
        let psql = psql.map_err(|e| log::info!("no slot holds the source's WAL: {e}")).ok()?;
        let mut hold = Hold { psql, slot: format!("{REJOIN_PREFIX}{ticket}"), from: Lsn(0) };
        // The first command fails before version 14, which is harmless: psql continues with the next.
        hold.order(&format!(
            "set idle_session_timeout = 0;\n{ENDS_SOON}\n\
             select 'held from ' || lsn from pg_create_physical_replication_slot('{}', true, true);\n\\echo {END}\n",
            hold.slot
        ));
        let answer = BufReader::new(hold.psql.stdout.take()?).lines().map_while(Result::ok);
        let (sender, answered) = mpsc::channel();
        // The thread ends when psql exits.
        std::thread::spawn(move || answer.for_each(|line| drop(sender.send(line))));
        match answered.recv_timeout(MAKING) {
            Ok(line) if line.starts_with("held from ") => {
                log::info!("the source's WAL is {line} by a temporary slot");
                Some(hold)
            }
            _ => {
                log::info!(
                    "the role may not create a temporary slot on the source, or none is free; continuing without one"
                );
                None
            }
        }
    }

    /// Sends SQL to `psql`. Its exit is detected elsewhere.
    fn order(&mut self, sql: &str) {
        let _ = self.psql.stdin.as_mut().map(|psql| psql.write_all(sql.as_bytes()));
    }

    /// Advances the slot past the WAL that a running copy has in this directory: a long copy would otherwise fill the
    /// source's volume.
    pub(super) fn leave_what_is_in(&mut self, wal: &Path) {
        let files = fs::read_dir(wal).into_iter().flatten().flatten();
        let Some(newest) = files.filter_map(|file| begin_of(&file)).max().filter(|newest| *newest > self.from) else {
            return;
        };
        self.from = newest;
        // An error would end the session's temporary slots (`PostgresMain` in postgres.c).
        self.order(&format!(
            "select pg_replication_slot_advance(slot_name, '{newest}') from pg_replication_slots \
             where slot_name = '{}' and restart_lsn < '{newest}';\n",
            self.slot
        ));
    }

    /// Keeps the slot until the instance streams and has nearly caught up, stays down, or starts another rejoin.
    pub(super) fn outlast_recovery(mut self, instance: &Instance, ticket: u64) {
        let (all, mut down) = (Deadline::after(LONGEST), Deadline::after(DOWN));
        let mut pace = Pace::up_to(Duration::from_secs(1));
        let is_another = |marker: Marker| marker.ticket != ticket;
        while matches!(self.psql.try_wait(), Ok(None)) && !is_caught_up(instance) && pace.step(all) {
            if processes::is_running(instance) {
                down = Deadline::after(DOWN);
            }
            let begins_another = Marker::read(instance.data_directory()).is_ok_and(|now| now.is_some_and(is_another));
            if down.has_passed() || begins_another {
                return;
            }
        }
    }
}

/// The LSN at which a segment begins. A segment that is still being created is shorter, which gives an earlier LSN and
/// does no harm.
fn begin_of(file: &fs::DirEntry) -> Option<Lsn> {
    let size = file.metadata().ok()?.len();
    let (_, number) = parse_segment_name(file.file_name().to_str()?, size)?;
    number.checked_mul(size).map(Lsn)
}

fn is_caught_up(instance: &Instance) -> bool {
    let by_title = progress::streams_by_title(instance);
    if by_title == Some(false) {
        return false;
    }
    let deadline = Deadline::after(Duration::from_secs(5));
    let following =
        connect::connect(instance, deadline).and_then(|session| upstream::following(&session, None, deadline));
    match following {
        Ok(now) if now.streams => {
            now.primary_end.zip(now.received).is_some_and(|(end, at)| end.bytes_beyond(at) < NEAR)
        }
        // The role may see no more than the process title shows.
        Ok(_) | Err(SqlError::Refused(_)) => by_title == Some(true),
        Err(_) => false,
    }
}
