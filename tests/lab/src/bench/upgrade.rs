//! The outage of `pgbaton upgrade`, and the time until a failover is possible again, at two sizes.

use std::thread;
use std::time::{Duration, Instant};

use super::in_node::milliseconds;
use super::series::Ratio;
use crate::cluster::build::Wish;
use crate::error::{Error, Result, unexpected};
use crate::harness::{Client, Lab, full_strength};
use crate::scenario::versions::major::{MIDDLE, OLD, renew_clients_table};
use crate::scenario::versions::upgrades::install_everywhere;
use crate::wait;

pub(super) const OUTAGE_RATIO: &str =
    "outage of `pgbaton upgrade` against `pg_upgrade --link` alone and two switchovers, ms";
const ROWS: usize = 50;
const LIMIT: Duration = Duration::from_secs(600);

/// Prints the milliseconds of `pg_upgrade --link` on the old directory that a cloned standby has kept.
const ALONE: &str = r#"set -e; old=/usr/lib/postgresql/15/bin new=/usr/lib/postgresql/17/bin
    cd /var/lib/postgresql/15; kept=$(echo $PWD/main-17.kept-*); mkdir alone; cd alone; rm $kept/standby.signal
    $old/postgres --single -D $kept template1 </dev/null >log 2>&1
    $new/initdb --data-checksums --encoding=UTF8 --locale=C.UTF-8 data >log
    began=$(date +%s%3N)
    $new/pg_upgrade --link --jobs $(nproc) -b $old -B $new -d $kept -D data >log
    echo $(($(date +%s%3N) - began))"#;

/// Milliseconds in one cluster.
struct Round {
    switchover: f64,
    alone: f64,
    outage: f64,
    until_failover: f64,
}

/// Each round takes a new cluster of each size.
pub(super) fn measure(wish: &Wish, rounds: usize, scale: u32) -> Result<Vec<Ratio>> {
    let wish = Wish { version: Some(OLD), ..wish.clone() };
    let mut ratios = [
        OUTAGE_RATIO,
        "that outage at ten times the scale against the small one, ms",
        "from its beginning until a failover is possible, at ten times the scale against the small one, ms",
    ]
    .map(Ratio::new);
    for number in 1..=rounds {
        let (small, large) = (round(&wish, scale)?, round(&wish, 10 * scale)?);
        for (size, Round { switchover, alone, outage, until_failover }) in [("small", &small), ("large", &large)] {
            println!(
                "    upgrade {number}/{rounds}, {size}: {outage:.0} ms, until a failover {until_failover:.0} ms; \
                 pg_upgrade alone {alone:.0} ms, switchover {switchover:.0} ms"
            );
        }
        ratios[0].add(small.outage, small.alone + 2.0 * small.switchover);
        ratios[1].add(large.outage, small.outage);
        ratios[2].add(large.until_failover, small.until_failover);
    }
    Ok(ratios.into())
}

fn round(wish: &Wish, scale: u32) -> Result<Round> {
    let lab = &full_strength::build_anew(wish)?;
    install_everywhere(lab, MIDDLE)?;
    renew_clients_table(lab)?;
    lab.fill_pgbench(scale)?;
    lab.sql_within(&lab.primary()?, "checkpoint", LIMIT)?;
    // Nothing of the setup is left to be written during a measurement.
    nix::unistd::sync();
    lab.wait_for_full_strength()?;

    let client = lab.writing_client()?;
    client.wait_for_rows(ROWS)?;
    lab.expect(&lab.primary()?, "pgbaton switchover --yes", &[0])?;
    let switchover = outage_ms(client)?;
    lab.wait_for_full_strength()?;

    let (primary, client) = (lab.primary()?, lab.writing_client()?);
    let (upgraded, after_outage) = thread::scope(|scope| {
        let command = scope.spawn(|| lab.try_run(&primary, &["pgbaton", "upgrade", "--to", "17", "--yes"], LIMIT));
        let after_outage = time_until_failover(lab, &client, &|| command.is_finished());
        (command.join().unwrap_or_else(|_| unexpected("a thread panicked")), after_outage)
    });
    let upgraded = upgraded?;
    if upgraded.code != 0 {
        return unexpected(format!("the upgrade ended with {}: {}{}", upgraded.code, upgraded.stdout, upgraded.stderr));
    }
    let outage = outage_ms(client)?;
    Ok(Round { switchover, alone: alone_ms(lab)?, outage, until_failover: outage + milliseconds(after_outage?) })
}

fn outage_ms(client: Client) -> Result<f64> {
    client.wait_for_rows(ROWS)?;
    let report = client.stop()?;
    report.assert_nothing_lost().map(|()| milliseconds(report.outage()))
}

/// From the first row of the new version until a standby streams and has a score. Only the client is watched before.
fn time_until_failover(lab: &Lab, client: &Client, has_ended: &dyn Fn() -> bool) -> Result<Duration> {
    const OUTAGE: Duration = Duration::from_secs(2);
    let (mut rows, mut since) = (client.acknowledged(), Instant::now());
    while client.acknowledged() == rows || since.elapsed() < OUTAGE {
        if has_ended() {
            return unexpected("the command has ended without an outage");
        }
        if client.acknowledged() != rows && since.elapsed() < OUTAGE {
            (rows, since) = (client.acknowledged(), Instant::now());
        }
        thread::sleep(Duration::from_millis(10));
    }
    let began = Instant::now();
    wait::until_true("a standby with a score", LIMIT, || {
        let state = lab.state()?;
        Ok(state.unpromoted.iter().any(|node| state.scores.get(node).is_some_and(|score| *score > 1)))
    })?;
    Ok(began.elapsed())
}

fn alone_ms(lab: &Lab) -> Result<f64> {
    let is_whole = "ls /var/lib/postgresql/15/main-17.kept-*/global/pg_control";
    let cloned = lab.nodes().into_iter().filter(|node| lab.expect(node, is_whole, &[0]).is_ok()).collect::<Vec<_>>();
    let [node] = &cloned[..] else { return unexpected(format!("exactly one standby should be cloned: {cloned:?}")) };
    nix::unistd::sync();
    let said = lab.run(node, &["runuser", "-u", "postgres", "--", "bash", "-c", ALONE])?;
    said.trim().parse().map_err(|_| Error::Unexpected(format!("'{said}' is no time")))
}
