//! The benchmark's client, which finds the end of an outage to within [`RETRY`].
//!
//! The scenarios' client would add its own timeouts: a packet to an address that has just moved gets no answer. This one
//! cannot tell such a connection from a commit that waits either, so it keeps the connection and opens another beside it.

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::mpsc::{self, Sender};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant, SystemTime};

use postgres::error::SqlState;
use postgres::types::Type;
use postgres::{Config, NoTls};

use super::in_node::milliseconds;
use crate::error::{Error, Result, unexpected};
use crate::harness::client::{Ticket, plug_in};
use crate::harness::history::{Ack, History};
use crate::harness::{Lab, Report};
use crate::wait::{self, Seen};

/// Rows before and after what is measured.
const ROWS: usize = 100;
/// Between a row's acknowledgement and the next row.
const PAUSE: Duration = Duration::from_millis(2);
/// Between two attempts. It also limits the TCP handshake, which the kernel answers however busy the server is.
const RETRY: Duration = Duration::from_millis(10);
/// Until another connection is opened. It doubles with each that waits, so that they do not use up `max_connections`.
const SILENCE: Duration = Duration::from_millis(30);
const SOCKET_LIMIT: Duration = Duration::from_secs(2);
/// A gap that is no ordinary one between two rows.
const STALL: Duration = Duration::from_millis(150);
const LIMIT: Duration = Duration::from_secs(120);

const INSERT: &str = "insert into lab.rows(client, n) values ($1, $2) returning current_setting('cluster_name'), \
                      ('x' || substr(pg_walfile_name(pg_current_wal_insert_lsn()), 1, 8))::bit(32)::int::oid";

/// The time between two events.
#[derive(Debug, Clone, Copy)]
pub(super) struct Span {
    pub(super) begin: SystemTime,
    pub(super) end: SystemTime,
}

impl Span {
    pub(super) fn ms(self) -> Result<f64> {
        match self.end.duration_since(self.begin) {
            Ok(length) => Ok(milliseconds(length)),
            Err(early) => unexpected(format!("a measured time ends {:?} before it begins", early.duration())),
        }
    }
}

/// The change from one primary to the next.
#[derive(Debug, Clone)]
pub(super) struct Handover {
    /// From the old primary's last row to the new one's first.
    pub(super) gap: Span,
    /// `CLUSTER_NAME at HOST`
    pub(super) node: String,
    pub(super) timeline: u32,
}

/// What a client connects to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Peer {
    Server,
    /// A round trip takes as long as [`RETRY`], so the client waits twice as long for everything.
    DistantServer,
    /// It stays where it is, so the client waits on its one connection.
    Pgbouncer,
}

/// Writes until it is dropped.
#[derive(Debug)]
pub(super) struct Client(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    peer: Peer,
    number: i32,
    start: Instant,
    next_row: AtomicI64,
    stop: AtomicBool,
    history: Mutex<History>,
}

impl Client {
    /// Tries all hosts at the same time, and does not wait for a row.
    pub(super) fn start(hosts: Vec<String>) -> Result<Self> {
        Self::connecting_to(Peer::Server, hosts)
    }

    fn connecting_to(peer: Peer, hosts: Vec<String>) -> Result<Self> {
        let Ticket { sequence, number } = Ticket::draw();
        let (history, start) = (Mutex::new(History::new(number)), Instant::now());
        let shared = Arc::new(Shared { peer, number, start, next_row: 1.into(), stop: false.into(), history });
        // Threads inherit the network namespace of the one that starts them.
        let plugged = thread::spawn(move || {
            plug_in(sequence)?;
            for host in hosts {
                let shared = Arc::clone(&shared);
                thread::spawn(move || keep_connected(&shared, &host));
            }
            Ok(Self(shared))
        });
        plugged.join().unwrap_or_else(|_| unexpected("the client's thread has panicked"))
    }

    /// A client that has written some rows.
    pub(super) fn writing(hosts: Vec<String>) -> Result<Self> {
        let client = Self::start(hosts)?;
        client.wait_for_rows().map(|()| client)
    }

    pub(super) fn writing_from_afar(hosts: Vec<String>) -> Result<Self> {
        let client = Self::connecting_to(Peer::DistantServer, hosts)?;
        client.wait_for_rows().map(|()| client)
    }

    /// The same through a PgBouncer.
    pub(super) fn writing_through(pgbouncer: &str) -> Result<Self> {
        let client = Self::connecting_to(Peer::Pgbouncer, vec![pgbouncer.to_owned()])?;
        client.wait_for_rows().map(|()| client)
    }

    pub(super) fn is_behind_pgbouncer(&self) -> bool {
        self.0.peer == Peer::Pgbouncer
    }

    /// Fails if the client has had an error since its first row.
    pub(super) fn assert_no_error(&self) -> Result<()> {
        let history = self.0.history();
        match history.error_after_first_row() {
            Some(reason) => unexpected(format!("the client has had an error: {reason}")),
            None => Ok(()),
        }
    }

    pub(super) fn wait_for_rows(&self) -> Result<()> {
        let wanted = self.0.history().acks.len() + ROWS;
        self.wait_for("more acknowledged rows", |history| (history.acks.len() >= wanted).then_some(()))
    }

    pub(super) fn wait_for_first_row(&self) -> Result<SystemTime> {
        self.wait_for("an acknowledged row", |history| Some(history.began + history.acks.first()?.ack))
    }

    /// Waits until another node has acknowledged some rows.
    pub(super) fn wait_for_handover(&self) -> Result<Handover> {
        let handover = self.wait_for("a row on another node", |history| {
            let pair = history.acks.windows(2).find(|pair| pair[0].node != pair[1].node)?;
            let gap = Span { begin: history.began + pair[0].ack, end: history.began + pair[1].ack };
            Some(Handover { gap, node: pair[1].node.clone(), timeline: pair[1].timeline })
        })?;
        self.wait_for_rows().map(|()| handover)
    }

    /// Waits until rows have stopped being acknowledged and are acknowledged again, by whichever node.
    pub(super) fn outlast_outage(&self) -> Result<()> {
        self.wait_for("an outage", |history| {
            (self.0.start.elapsed() >= history.acks.last()?.ack + STALL).then_some(())
        })?;
        self.wait_for_rows()
    }

    /// The longest time between two acknowledged rows so far.
    pub(super) fn outage_ms(&self) -> Result<f64> {
        let longest = self.0.history().acks.windows(2).map(|pair| pair[1].ack.saturating_sub(pair[0].ack)).max();
        longest.map(milliseconds).ok_or_else(|| Error::Unexpected("fewer than two rows were acknowledged".to_owned()))
    }

    /// Stops writing, and compares what was acknowledged with what the primary has. Fails if two nodes took writes at once.
    pub(super) fn stop(self, lab: &Lab, primary: &str) -> Result<Report> {
        self.0.stop.store(true, Ordering::Relaxed);
        // Held, so that no row is acknowledged after the primary was asked.
        let history = self.0.history();
        let report = history.report(&lab.rows_of_client(primary, self.0.number)?, primary);
        report.assert_no_two_writers().map(|()| report)
    }

    /// Nothing runs on the nodes for this: a look at the cluster would cost the agent time.
    fn wait_for<T>(&self, what: &str, find: impl Fn(&History) -> Option<T>) -> Result<T> {
        wait::until(what, LIMIT, || {
            let history = self.0.history();
            Ok(find(&history).map_or_else(|| Seen::NotYet(history.last_error().to_owned()), Seen::Yes))
        })
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        self.0.stop.store(true, Ordering::Relaxed);
    }
}

impl Shared {
    fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn goes_on(&self) -> bool {
        !self.stop.load(Ordering::Relaxed)
    }
}

/// Opens a connection whenever the newest has ended or is silent.
fn keep_connected(shared: &Arc<Shared>, host: &str) {
    let mut connections: Vec<JoinHandle<()>> = Vec::new();
    while shared.goes_on() {
        let begin = Instant::now();
        connections.retain(|connection| !connection.is_finished());
        let patience = match shared.peer {
            Peer::Server => SILENCE * (1 << connections.len().min(8)),
            Peer::DistantServer => SILENCE * (2 << connections.len().min(8)),
            Peer::Pgbouncer => LIMIT,
        };
        let (answered, answers) = mpsc::channel();
        let (shared, host) = (Arc::clone(shared), host.to_owned());
        connections.push(thread::spawn(move || {
            if let Err(error) = write_rows(&shared, &host, &answered) {
                let reason = error.as_db_error().map_or_else(|| error.to_string(), ToString::to_string);
                shared.history().note_error(shared.start.elapsed(), reason);
            }
        }));
        while answers.recv_timeout(patience).is_ok() {}
        thread::sleep(RETRY.saturating_sub(begin.elapsed()));
    }
}

/// Reports each answer of the server. When nobody listens any more, the row in progress is the last.
fn write_rows(shared: &Shared, host: &str, answered: &Sender<()>) -> std::result::Result<(), postgres::Error> {
    let mut config = Config::new();
    let handshake = if shared.peer == Peer::DistantServer { 2 * RETRY } else { RETRY };
    config.host(host).user("client").dbname("postgres").connect_timeout(handshake);
    if shared.peer == Peer::Pgbouncer {
        config.port(6432).user("postgres").password("pooled");
    }
    config.tcp_user_timeout(SOCKET_LIMIT).keepalives_idle(SOCKET_LIMIT / 2).keepalives_interval(SOCKET_LIMIT / 2);
    let mut connection = config.connect(NoTls)?;
    let is_wanted = || answered.send(()).is_ok() && shared.goes_on();
    // Even a slow connection writes one row: it is still ahead of the next.
    let _ = answered.send(());
    loop {
        let (n, begin) = (shared.next_row.fetch_add(1, Ordering::Relaxed), shared.start.elapsed());
        match connection.query_typed(INSERT, &[(&shared.number, Type::INT4), (&n, Type::INT8)]) {
            Ok(rows) => {
                // Under Patroni all servers have the same cluster_name.
                let (node, timeline) = (format!("{} at {host}", rows[0].get::<_, &str>(0)), rows[0].get(1));
                shared.history().acks.push(Ack { n, begin, ack: shared.start.elapsed(), node, timeline, major: None });
                thread::sleep(PAUSE);
            }
            // A session outlives the promotion, and asking in it costs the server less than new connections do.
            Err(error) if error.code() == Some(&SqlState::READ_ONLY_SQL_TRANSACTION) => loop {
                thread::sleep(RETRY);
                if !is_wanted() || connection.query_typed("select where pg_is_in_recovery()", &[])?.is_empty() {
                    break;
                }
            },
            Err(error) => return Err(error),
        }
        if !is_wanted() {
            return Ok(());
        }
    }
}
