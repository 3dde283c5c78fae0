//! One round of `make campaign-optional`: something is broken that a failover touches and does not need, and then the
//! primary is lost or moved. `LAB_SEED` and `LAB_ROUND` draw the round.

use std::time::Duration;

use super::Verdict;
use super::gone_for_good::drawn::number_in;
use crate::campaign::dice::{Dice, Purpose};
use crate::error::{Error, Result};
use crate::harness::{Lab, Moment};
use crate::wait;

/// Without any fault, on a machine that all nodes share with a second lab.
const LOSS: Duration = Duration::from_secs(12);
const MOVE: Duration = Duration::from_secs(8);
const LIMIT: Duration = Duration::from_secs(90);

const FILL_RUN: &str = "mount -o remount,size=8m /run; head -c 9M /dev/zero >/run/filler; df /run | grep -q 100%";

/// A directory server that accepts connections and never answers, and logins that wait for it.
const HANGING_LOGINS: &str = r#"import socket, threading, time, psycopg2
directory = socket.create_server(("127.0.0.1", 3389), backlog=4000)
def log_in():
    try: psycopg2.connect(host="127.0.0.1", user="staff", password="x", dbname="postgres", sslmode="disable")
    except psycopg2.Error: pass
for _ in range(110):
    threading.Thread(target=log_in, daemon=True).start()
    time.sleep(0.02)
time.sleep(300)"#;
const LDAP_RULE: &str = r#"host all staff 127.0.0.1/32 ldap ldapserver=127.0.0.1 ldapport=3389 ldapprefix="cn=""#;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    /// With this `restore_command` on all nodes, which adds so many seconds at most.
    Archive(&'static str, u64),
    /// On all nodes.
    FullRun,
    UsedUpConnections,
    HangingLogins,
    /// The agent is killed in this action, on the node that is to run it.
    Killed(&'static str),
    /// On the primary, which a standby has then failed to clone.
    DamagedPage,
}

const FAULTS: [Fault; 15] = [
    Fault::Archive("false", 0),
    Fault::Archive("yes garbage | head -c 16M >%p", 0),
    Fault::Archive("test -e pg_wal/%f && head -c 8M pg_wal/%f >%p", 0),
    Fault::Archive("test -e pg_wal/%f && head -c 8k pg_wal/%f >%p && truncate -s 16M %p", 0),
    // The system identifier is at byte 24 of a segment.
    Fault::Archive("cp pg_wal/%f %p && printf stranger | dd of=%p bs=1 seek=24 conv=notrunc", 0),
    Fault::Archive("/no/such/program %f %p", 0),
    // Once for the candidate, and once for the standby that confirms its commits.
    Fault::Archive("sleep 1000", 10),
    Fault::Archive("until cp /no/such/%f %p 2>/dev/null; do sleep 1; done", 60),
    Fault::FullRun,
    Fault::UsedUpConnections,
    Fault::HangingLogins,
    Fault::Killed("notify"),
    Fault::Killed("demote"),
    Fault::Killed("promote"),
    Fault::DamagedPage,
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Event {
    Loss,
    Move,
}

/// No pair comes twice before each has come once.
fn draw(seed: u64, number: usize) -> (Fault, Event) {
    let (mut dice, mut rounds) = (Dice::with(seed, Purpose::Conditions), Vec::new());
    while rounds.len() <= number {
        let mut deck: Vec<_> = FAULTS.iter().flat_map(|&fault| [(fault, Event::Loss), (fault, Event::Move)]).collect();
        dice.shuffle(&mut deck);
        rounds.extend(deck);
    }
    match rounds[number] {
        // Nobody demotes a lost primary.
        (fault @ Fault::Killed("demote"), _) => (fault, Event::Move),
        round => round,
    }
}

pub(super) fn round(lab: &Lab) -> Verdict {
    let (fault, event) = draw(number_in("LAB_SEED")?, number_in("LAB_ROUND")?);
    lab.remark(format!("{event:?} with {fault:?}"));
    play(lab, fault, event).map_err(|error| Error::Unexpected(format!("{event:?} with {fault:?}: {error}")))
}

fn play(lab: &Lab, fault: Fault, event: Event) -> Verdict {
    lab.use_synchronous_commit()?;
    let [old, one, other] = &lab.cast()?;
    let bound = if event == Event::Loss { LOSS } else { MOVE } + added_by(fault);
    if fault == Fault::DamagedPage {
        fail_to_clone(lab, old, other)?;
    }
    let client = lab.writing_client()?;
    client.wait_for_rows(50)?;
    impose(lab, fault, old)?;
    let connections = (fault == Fault::UsedUpConnections).then(|| lab.take_all_connections(old)).transpose()?;
    let mut ambushes = Vec::new();
    if let Fault::Killed(action) = fault {
        // Either standby may be picked after a loss. Then the second is killed in its attempt too.
        let victims = if action == "demote" { vec![old] } else { vec![one, other] };
        for victim in victims.into_iter().filter(|victim| event == Event::Loss || *victim != other) {
            lab.expect_failure(action, victim);
            ambushes.push(lab.ambush(victim, action, Moment::AtOnce)?);
        }
    }

    if event == Event::Loss {
        if let Fault::Archive(..) = fault {
            // It may be back before there is a primary. With an archive it then keeps to its timeline until there is one.
            lab.expect_restart(old);
        }
        lab.power_off(old)?;
        // The lost node may be back, and be elected, before two killed candidates have recovered.
        if fault != Fault::Killed("promote") {
            lab.wait_for_another_primary(old)?;
        }
    } else {
        // `pgbaton switchover` would refuse some of these, and Pacemaker moves a primary without asking.
        lab.ask_for_switchover_to(one)?;
        if let Fault::Killed(_) = fault {
            wait::until_true("the kill", LIMIT, || Ok(ambushes[0].is_over_within(Duration::from_secs(1))))?;
            lab.wait_until_idle()?;
        } else {
            lab.wait_for_primary_on(one)?;
        }
    }
    client.wait_for_rows(50)?;
    drop((ambushes, connections));
    let new = lab.wait_for_primary()?;
    lab.expect(&new, "pgbaton health primary >&2", &[0])?;

    lab.clear_moves()?;
    let report = client.stop()?;
    lab.remark(format!("outage {} ms", report.outage().as_millis()));
    report.assert_nothing_lost()?;
    report.assert_outage_below(bound)?;
    // The old primary's return does not depend on it either.
    lab.wait_until_idle()?;
    lab.clean_up_failures()?;
    lab.wait_for_full_strength_within(LIMIT + added_by(fault))?;
    lift(lab, fault, old)
}

fn added_by(fault: Fault) -> Duration {
    Duration::from_secs(match fault {
        Fault::Archive(_, seconds) => seconds,
        // Pacemaker stops and starts that instance, and plans again.
        Fault::Killed(_) => 10,
        Fault::FullRun | Fault::UsedUpConnections | Fault::HangingLogins | Fault::DamagedPage => 0,
    })
}

fn impose(lab: &Lab, fault: Fault, primary: &str) -> Verdict {
    match fault {
        Fault::Archive(command, _) => {
            lab.nodes().iter().try_for_each(|node| lab.configure(node, &format!("restore_command = '{command}'")))
        }
        Fault::FullRun => lab.nodes().iter().try_for_each(|node| {
            let is_kept = || Ok(lab.type_in(node, "test -s /run/resource-agents/pgbaton-pgsql.reserve")?.code == 0);
            wait::until_true("a monitor", LIMIT, is_kept)?;
            lab.expect(node, FILL_RUN, &[0]).map(drop)
        }),
        Fault::HangingLogins => {
            lab.run(primary, &["sed", "-i", &format!("1i {LDAP_RULE}"), &lab.sql(primary, "show hba_file")?])?;
            lab.sql(primary, "select pg_reload_conf()")?;
            let begin = r#"setsid python3 -c "$0" </dev/null >/dev/null 2>&1 & echo $! >/run/logins.pid"#;
            lab.run(primary, &["sh", "-c", begin, HANGING_LOGINS])?;
            wait::until_true("no free connection", LIMIT, || Ok(lab.sql(primary, "select 1").is_err()))
        }
        Fault::UsedUpConnections | Fault::Killed(_) | Fault::DamagedPage => Ok(()),
    }
}

fn lift(lab: &Lab, fault: Fault, old: &str) -> Verdict {
    let everywhere = |line: &str| lab.nodes().iter().try_for_each(|node| lab.expect(node, line, &[0]).map(drop));
    match fault {
        Fault::Archive(..) => {
            lab.nodes().iter().try_for_each(|node| lab.configure(node, ""))?;
            // The next round must not find its archive given up already.
            everywhere("for pid in $(pgrep -f 'RECOVERYXLO[G]'); do kill -ALRM $pid; done; true")
        }
        Fault::FullRun => everywhere("rm -f /run/filler"),
        Fault::HangingLogins => {
            let file = lab.sql(old, "show hba_file")?;
            let end = format!("sed -i /ldapport/d {file}; pkill -F /run/logins.pid; rm -f /run/logins.pid");
            lab.expect(old, &end, &[0])?;
            lab.sql(old, "select pg_reload_conf()").map(drop)
        }
        Fault::DamagedPage => {
            let count = lab.sql(&lab.primary()?, "select count(*) from lab.orders_on_disk")?;
            lab.sql(&lab.primary()?, "drop table lab.orders_on_disk")?;
            crate::harness::operator::assert_says(&count, &["50000"])
        }
        Fault::UsedUpConnections | Fault::Killed(_) => Ok(()),
    }
}

/// The clone ends, names the file, and leaves the standby with its own good copy.
fn fail_to_clone(lab: &Lab, primary: &str, standby: &str) -> Result<()> {
    lab.sql(primary, "create table lab.orders_on_disk as select n, md5(n::text) from generate_series(1, 50000) n")?;
    lab.sql(primary, "vacuum freeze lab.orders_on_disk")?;
    lab.sql(primary, "checkpoint")?;
    let file = lab.sql(primary, "select pg_relation_filepath('lab.orders_on_disk')")?;
    let path = lab.plan.pgdata().join(&file);
    let damage = format!("printf 'bad sector' | dd of={} bs=1 seek=45000 conv=notrunc,fsync", path.display());
    lab.expect(primary, &damage, &[0])?;
    let said = lab.type_in(primary, &format!("pgbaton reinit {standby} --yes --wait 60 2>&1"))?.stdout;
    crate::harness::operator::assert_says(&said, &["checksum", &file])?;
    lab.wait_for_full_strength()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thirty_rounds_have_every_fault_twice() {
        let drawn: Vec<_> = (0..30).map(|number| draw(7, number).0).collect();
        assert!(FAULTS.iter().all(|fault| drawn.iter().filter(|it| *it == fault).count() == 2), "{drawn:?}");
    }
}
