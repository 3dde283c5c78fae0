//! Debian's PgBouncer with the example's configuration, and clients that never reconnect.

use std::fmt;
use std::process::Stdio;
use std::time::Duration;

use super::Lab;
use super::machine::Machine;
use super::operator::assert_says;
use crate::error::{Result, unexpected};
use crate::image::Root;
use crate::wait;

const LIMIT: Duration = Duration::from_secs(60);

/// $1 has further lines for the configuration.
const START: &str = r#"set -e
    printf '%s\n' "$1" | cat pgbouncer.ini - >/etc/pgbouncer/pgbouncer.ini
    printf '"%s" "pooled"\n' pgbaton postgres >/etc/pgbouncer/userlist.txt
    exec /usr/sbin/pgbouncer --quiet --user=postgres /etc/pgbouncer/pgbouncer.ini"#;

const PASSWORD: &str = "umask 077; grep -qs 6432 ~/.pgpass || echo '*:6432:pgbouncer:pgbaton:pooled' >>~/.pgpass";

/// It runs until it is dropped, and its clients end with it.
#[derive(Debug)]
pub(crate) struct Pgbouncer<'a> {
    lab: &'a Lab,
    /// Where its clients run.
    node: String,
    machine: Machine,
}

/// What pgbench has seen, if no transaction has failed and no connection was lost.
#[derive(Debug)]
pub(crate) struct Unharmed {
    pub(crate) transactions: u64,
    longest: Duration,
}

impl Lab {
    /// Starts one for each text that is added to the example, and names them in the resource. Their clients run on `node`.
    pub(crate) fn pgbouncers<const N: usize>(&self, node: &str, additions: [&str; N]) -> Result<[Pgbouncer<'_>; N]> {
        let all = self.pgbouncer_machines(&additions)?.into_iter();
        let all: Vec<_> = all.map(|machine| Pgbouncer { lab: self, node: node.to_owned(), machine }).collect();
        all.try_into().or_else(|_| unexpected("a PgBouncer is missing"))
    }

    /// The same for clients that do not run on a node.
    pub(crate) fn pgbouncer_machines(&self, additions: &[&str]) -> Result<Vec<Machine>> {
        self.pgbouncer_machines_in(Root::Nodes, additions)
    }

    pub(super) fn pgbouncer_machines_in(&self, root: Root, additions: &[&str]) -> Result<Vec<Machine>> {
        for node in self.nodes() {
            self.run(&node, &["runuser", "-u", "postgres", "--", "sh", "-c", PASSWORD])?;
        }
        self.flush_disks();
        let mut all = Vec::new();
        for addition in additions {
            let machine = Machine::start_in(root, &["sh", "-c", START, "pgbouncer", addition], Stdio::inherit())?;
            let console = format!("host={} port=6432 dbname=pgbouncer user=pgbaton password=pooled", machine.address);
            wait::until_true("PgBouncer", LIMIT, || {
                self.run_somewhere(&["psql", "-Xc", "SHOW VERSION", &console]).map(|_| true)
            })?;
            all.push(machine);
        }
        self.change_sync(&[("pgbouncer", &all.iter().map(|it| it.address.as_str()).collect::<Vec<_>>().join(","))])?;
        self.wait_for_full_strength()?;
        Ok(all)
    }
}

impl Pgbouncer<'_> {
    pub(crate) fn address(&self) -> &str {
        &self.machine.address
    }

    pub(crate) fn signal(&self, signal: &str) -> Result<()> {
        self.machine.signal("pgbouncer", signal)
    }

    /// Runs a line whose programs connect to it.
    pub(crate) fn client(&self, line: &str) -> Result<String> {
        let (host, programs) = (self.address(), self.lab.plan.bindir().display().to_string());
        let variables = format!("PATH={programs}:$PATH PGHOST={host} PGPORT=6432 PGUSER=postgres PGPASSWORD=pooled");
        let script = format!("export {variables}; mkdir -p /run/{host}; cd /run/{host}; {line}");
        self.lab.run(&self.node, &["bash", "-c", &script])
    }

    pub(crate) fn console(&self, command: &str) -> Result<String> {
        self.client(&format!("psql -XAt -c '{command}' pgbouncer pgbaton"))
    }

    /// Whether the whole process is paused.
    pub(crate) fn is_paused(&self) -> Result<bool> {
        let refusal = self.client("psql -XAt -c 'PAUSE pgbouncer' pgbouncer pgbaton 2>&1 | grep ERROR")?;
        Ok(refusal.contains("already"))
    }

    /// The rate leaves room for everything else on a small machine.
    pub(crate) fn start_pgbench(&self, clients: u32) -> Result<()> {
        let pgbench = format!("pgbench --no-vacuum --client={clients} --rate={} --time=3600 --log", clients * 10);
        self.client(&format!("rm -f *; ({pgbench} & echo $! >pid; wait $!; echo exit=$?.) >told 2>&1 &"))?;
        wait::until_true("pgbench's clients", LIMIT, || {
            Ok(self.console("SHOW CLIENTS")?.matches("|pgbench").count() >= clients as usize)
        })?;
        self.lab.wait_for_transactions(20)
    }

    /// From now on a new client connects every 50 ms, and runs one statement.
    pub(crate) fn start_arrivals(&self) -> Result<()> {
        let arrive = "while test -e arriving; do psql -XAtc 'select 1' >>served 2>>dropped & sleep 0.05; done; wait";
        self.client(&format!("rm -f served dropped gone; touch arriving; ({arrive}; touch gone) >/dev/null 2>&1 &"))
            .map(drop)
    }

    /// Returns how many were served, if all were.
    pub(crate) fn stop_arrivals(&self) -> Result<usize> {
        let dropped = self.client("rm arriving; until test -e gone; do sleep 0.05; done; sort dropped | uniq -c")?;
        if !dropped.trim().is_empty() {
            return unexpected(format!("clients that arrived have failed:\n{dropped}"));
        }
        Ok(self.client("cat served")?.lines().count())
    }

    /// SIGALRM ends pgbench as the end of its time does. It exits with 2 if any client has had an error.
    pub(crate) fn stop_pgbench(&self) -> Result<Unharmed> {
        let told = self.client("kill -ALRM $(cat pid); until grep -q exit= told; do sleep 0.05; done; cat told")?;
        assert_says(&told, &["exit=0."])?;
        // A transaction that has failed has a word in the place of its time. That includes the lag behind the schedule.
        let times = self.client("awk '{ print ($3 ~ /^[0-9]/ ? $3 - $7 : $3) }' pgbench_log.*")?;
        let Ok(times) = times.lines().map(str::parse).collect::<std::result::Result<Vec<u64>, _>>() else {
            return unexpected(format!("transactions have failed:\n{told}"));
        };
        let longest = Duration::from_micros(times.iter().copied().max().unwrap_or(0));
        Ok(Unharmed { transactions: times.len() as u64, longest })
    }
}

impl Drop for Pgbouncer<'_> {
    /// Ends the loops that a failed scenario leaves, which would load the next ones. Their node may have no power.
    fn drop(&mut self) {
        let _ = self.client("rm -f arriving open");
    }
}

impl fmt::Display for Unharmed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (count, ms) = (self.transactions, self.longest.as_millis());
        write!(f, "{count} transactions, none failed, no connection dropped, the longest took {ms} ms")
    }
}
