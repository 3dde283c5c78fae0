//! Behind PgBouncer no client notices a switchover or a restart, and every pause has an end.

use std::time::Duration;

use crate::error::{Result, unexpected};
use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::harness::pgbouncer::Pgbouncer;
use crate::harness::sync::Rule;
use crate::scenario::Verdict;
use crate::scenario::upgrade_and_downgrade::packages;
use crate::wait::Seen;
use crate::{package, wait};

const LIMIT: Duration = Duration::from_secs(60);

/// With another cluster's database, this cluster's are paused by name.
const SHARED: &str = "[databases]\nelsewhere = host=192.0.2.100 port=5499 pool_mode=session\n\
    shop = host=192.0.2.100 dbname=postgres";

pub(crate) fn switchovers_with_sync<const COUNT: usize>(lab: &Lab) -> Verdict {
    lab.use_sync(Rule::Any(1), &[("sync", "on")])?;
    switchovers::<COUNT>(lab)
}

/// The primary goes round, so the command runs on the third node, the new primary and the old one in turn.
pub(crate) fn switchovers<const COUNT: usize>(lab: &Lab) -> Verdict {
    let nodes @ [_, _, here] = &lab.cast()?;
    let poolers = lab.pgbouncers(here, ["", SHARED])?;
    let mut held = Vec::new();
    under_pgbench(lab, &poolers, || {
        for to in nodes.iter().cycle().skip(1).take(COUNT) {
            held.push(held_by(lab, here, &format!("switchover --to {to} --yes"))?);
            lab.assert_primary(to)?;
            lab.wait_for_full_strength()?;
        }
        Ok(())
    })?;
    held.sort_unstable();
    lab.remark(format!("held for {} ms in the median, {} ms at most", held[COUNT / 2], held[COUNT - 1]));
    lab.assert_no_failures()
}

/// Paused as a whole and by name, with and without `min_pool_size`. The example's other clients all wait already.
pub(crate) fn arrivals(lab: &Lab) -> Verdict {
    const MINIMUM: &str = "min_pool_size = 5";
    let nodes @ [_, _, here] = &lab.cast()?;
    let by_name = format!("{MINIMUM}\n{SHARED}");
    // Each client that arrives during a pause has a connection.
    let additions = ["", MINIMUM, SHARED, &by_name].map(|addition| format!("max_client_conn = 900\n{addition}"));
    let poolers = lab.pgbouncers(here, additions.each_ref().map(String::as_str))?;
    let mut targets = nodes.iter().cycle().skip(1);
    for pooler in &poolers {
        pooler.start_arrivals()?;
        for to in targets.by_ref().take(2) {
            held_by(lab, here, &format!("switchover --to {to} --yes"))?;
            lab.wait_for_full_strength()?;
        }
        lab.remark(format!("{} served", pooler.stop_arrivals()?));
        let minimum = pooler.console("SHOW CONFIG")?;
        let is_set = std::ptr::eq(pooler, &poolers[1]) || std::ptr::eq(pooler, &poolers[3]);
        assert_says(&minimum, &[if is_set { "min_pool_size|5|" } else { "min_pool_size|0|" }])?;
    }
    lab.assert_no_failures()
}

/// PgBouncer answers the `RESUME` only after the command's second session has given up, as under a storm of logins.
/// No later login of the command succeeds either.
pub(crate) fn answers_late(lab: &Lab) -> Verdict {
    let [_, new, here] = lab.cast()?;
    let [pooler] = &lab.pgbouncers(&here, ["min_pool_size = 5"])?;
    let line = format!(
        "rm -f /run/told; (pgbaton switchover --to {new} --yes; echo exit=$?.) >/run/told 2>&1 & echo $! >/run/command
        until grep -qs -e 'paused ' -e exit= /run/told; do sleep 0.02; done"
    );
    lab.expect(&here, &line, &[0])?;
    pooler.signal("STOP")?;
    lab.wait_until("the address on the new primary", LIMIT, |state| state.address.as_ref() == Some(&new))?;
    lab.watch("the new primary", Duration::from_secs(9), |state| state.promoted.contains(&new))?;
    lab.expect(&here, "sed -i /:6432:/d ~postgres/.pgpass", &[0])?;
    pooler.signal("CONT")?;
    let told = lab.expect(&here, "tail --pid $(cat /run/command) -f /dev/null; cat /run/told >&2", &[0])?;
    assert_says(&told, &["resumed PgBouncer", "exit=0."])?;
    assert_says(&pooler.console("SHOW CONFIG")?, &["min_pool_size|5|"])?;
    pooler.client(WRITE)?;
    wait_until_resumed(lab, pooler)
}

pub(crate) fn restart(lab: &Lab) -> Verdict {
    let [primary, _, here] = lab.cast()?;
    let poolers = lab.pgbouncers(&here, [""])?;
    under_pgbench(lab, &poolers, || {
        assert_says(&lab.expect(&here, "pgbaton restart --dry-run", &[0])?, &["would hold its clients"])?;
        let (server, mark) = (lab.server_of(&primary)?, lab.mark_logs()?);
        let held = held_by(lab, &here, &format!("restart {primary} --in-place --yes"))?;
        lab.wait_until_logged(&mark, "made a checkpoint before the pause")?;
        lab.remark(format!("held for {held} ms in place"));
        if lab.server_of(&primary)? == server {
            return unexpected("the primary was not restarted");
        }
        lab.wait_for_full_strength()?;
        held_by(lab, &here, "restart --yes").map(drop)
    })?;
    lab.assert_no_failures()
}

pub(crate) fn scheduled(lab: &Lab) -> Verdict {
    let [_, new, here] = lab.cast()?;
    under_pgbench(lab, &lab.pgbouncers(&here, [""])?, || {
        lab.expect(&here, &format!("pgbaton switchover --to {new} --at 15s --yes"), &[0])?;
        lab.wait_for_primary_on(&new)?;
        let running = "systemctl list-units --no-legend --state=activating 'pgbaton-scheduled@*.service'";
        wait::until_true("the command's end", LIMIT, || Ok(lab.run(&here, &["sh", "-c", running])?.trim().is_empty()))?;
        lab.wait_for_full_strength()
    })?;
    lab.assert_no_failures()
}

/// Only the command's node has this version.
pub(crate) fn beside_released_nodes(lab: &Lab) -> Verdict {
    let [_, new, here] = lab.cast()?;
    let poolers = lab.pgbouncers(&here, [""])?;
    package::install(&here, packages(lab)?.1)?;
    under_pgbench(lab, &poolers, || {
        let told = lab.expect(&here, &format!("pgbaton switchover --to {new} --yes"), &[0])?;
        assert_says(&told, &["resumed PgBouncer"])
    })?;
    lab.assert_no_failures()
}

/// First only its session for the `RESUME`; then itself while `PAUSE` waits, and while the primary moves.
pub(crate) fn command_killed(lab: &Lab) -> Verdict {
    let [_, _, here] = lab.cast()?;
    let poolers @ [pooler] = &lab.pgbouncers(&here, [""])?;
    lab.change_sync(&[("pgbouncer_timeout", "10")])?;
    under_pgbench(lab, poolers, || {
        begin_pausing(lab, &here, pooler)?;
        // Every other psql has its commands as arguments.
        lab.expect(&here, "pkill -KILL --parent $(cat /run/command) --full 'dbname=pgbouncer .*timeout=10$'", &[0])?;
        end_transaction(pooler)?;
        let told = lab.expect(&here, "tail --pid $(cat /run/command) -f /dev/null; cat /run/told >&2", &[0])?;
        assert_says(&told, &["resumed PgBouncer", "switched over"])?;

        let mark = lab.mark_logs()?;
        begin_pausing(lab, &here, pooler)?;
        lab.expect(&here, "kill -KILL $(cat /run/command)", &[0])?;
        end_transaction(pooler)?;
        lab.wait_until_logged(&mark, "pgbouncer_timeout has passed")?;
        wait_until_resumed(lab, pooler)?;

        let line = "pgbaton switchover --yes --lifetime 15s >/run/told & \
            until grep -q 'asked Pacemaker' /run/told; do kill -0 $! || break; sleep 0.02; done; kill -KILL $!; wait $!";
        lab.expect(&here, line, &[137])?;
        lab.wait_until_logged(&mark, ": the primary takes writes")?;
        lab.wait_until_all_is_well(&here)
    })
}

/// The command's node is the primary's. The second time a standby's node goes with it, and nobody is promoted.
pub(crate) fn node_lost(lab: &Lab) -> Verdict {
    let [old, _, here] = lab.cast()?;
    let [pooler] = &lab.pgbouncers(&here, [""])?;
    begin_pausing(lab, &old, pooler)?;
    lab.power_off(&old)?;
    lab.wait_for_another_primary(&old)?;
    wait_until_resumed(lab, pooler)?;
    wait_for_write(pooler)?;
    end_transaction(pooler)?;

    lab.wait_for_full_strength()?;
    lab.change_sync(&[("pgbouncer_timeout", "10")])?;
    begin_pausing(lab, &old, pooler)?;
    lab.nodes().iter().filter(|node| **node != here).try_for_each(|node| lab.power_off(node))?;
    wait::until_true("the end of the pause", LIMIT, || Ok(!pooler.is_paused()?))?;
    end_transaction(pooler)
}

pub(crate) fn refusals(lab: &Lab) -> Verdict {
    let [primary, _, here] = lab.cast()?;
    let [whole, shared] = lab.pgbouncers(&here, ["", SHARED])?;
    let servers = || lab.nodes().iter().map(|node| lab.server_of(node)).collect::<Result<Vec<_>>>();
    let before = servers()?;
    let refuses = |command: &str, words: &[&str]| {
        assert_says(
            &lab.expect(&here, &format!("pgbaton {command}"), &[107])?,
            &[words, &["nothing was changed"]].concat(),
        )
    };
    lab.wait_for_grade(&here, &["pgbouncer", "pgbouncer-times"], "ok")?;

    begin_transaction(&shared)?;
    let pid = lab.sql(&primary, "select pid from pg_stat_activity where application_name = 'report'")?;
    refuses("switchover --yes", &["has a transaction", "application 'report'", &format!("server process {pid})")])?;
    [&whole, &shared].into_iter().try_for_each(|pooler| pooler.client(WRITE).map(drop))?;
    shared.client("touch idle")?;
    wait::until_true("a refusal without a pause", LIMIT, || {
        refuses("switchover --dry-run", &["'report'"]).map(|()| true)
    })?;
    end_transaction(&shared)?;

    whole.console("SET pool_mode = session")?;
    whole.console("SET query_wait_timeout = 5")?;
    refuses("restart --yes", &["uses session pooling", whole.address()])?;
    refuses("switchover --at 1h --yes", &["uses session pooling"])?;
    lab.wait_for_findings(
        &here,
        &["ERROR pgbouncer", "uses session pooling", "warn pgbouncer-times query_wait_timeout"],
    )?;
    whole.console("RELOAD")?;

    whole.console("PAUSE")?;
    refuses("switchover --yes", &["somebody else has paused"])?;
    whole.console("RESUME")?;
    shared.console("DISABLE shop")?;
    lab.wait_for_findings(&here, &["database shop is disabled", "ENABLE shop"])?;
    shared.console("ENABLE shop")?;
    if servers()? != before {
        return unexpected("a server was restarted");
    }

    // Each RESUME fails unless the administrator's pause has lasted.
    [&whole, &shared].into_iter().try_for_each(|pooler| pooler.console("PAUSE shop").map(drop))?;
    assert_says(&lab.expect(&here, "pgbaton switchover --yes", &[0])?, &["database shop is paused"])?;
    [&whole, &shared].into_iter().try_for_each(|pooler| pooler.console("RESUME shop").map(drop))?;

    drop(whole);
    lab.wait_for_full_strength()?;
    refuses("switchover --yes", &["cannot be asked", "--no-pause"])?;
    lab.expect(&here, "pgbaton switchover --no-pause --yes", &[0])?;
    lab.assert_no_failures()
}

pub(crate) fn without_an_address(lab: &Lab) -> Verdict {
    let here = lab.a_standby()?;
    let _poolers = lab.pgbouncers(&here, [""])?;
    assert_says(&lab.expect(&here, "pgbaton switchover --yes", &[107])?, &["needs a virtual IP"])?;
    lab.wait_for_grade(&here, &["pgbouncer"], "error")
}

/// Begins a long query after a login so slow that `SHOW DATABASES` omits its database.
const SLOW_LOGIN: &str = r#"import psycopg2, time
connection = psycopg2.connect("", async_=True)
while connection.poll(): time.sleep(0.5)
cursor = connection.cursor()
cursor.execute("select pg_sleep(3600)")
time.sleep(300)"#;

/// Left to itself, this PgBouncer would take an hour to get over each failure. The other one is gone.
pub(crate) fn failover(lab: &Lab) -> Verdict {
    let [old, _, here] = lab.cast()?;
    let slow = "default_pool_size = 1\nserver_login_retry = 3600\nserver_connect_timeout = 3600\ntcp_keepidle = 3600";
    let [gone, pooler] = lab.pgbouncers(&here, ["", slow])?;
    drop(gone);
    pooler.client(&format!("python3 -c '{SLOW_LOGIN}' >/dev/null 2>&1 &"))?;
    let sleeps =
        "select count(*) from pg_stat_activity where wait_event = 'PgSleep' and query_start < now() - interval '1s'";
    wait::until_true("the query", LIMIT, || Ok(lab.sql(&old, sleeps)? == "1"))?;
    lab.remark(format!("the database was listed: {}", pooler.console("SHOW DATABASES")?.contains("postgres|")));
    let mark = lab.mark_logs()?;
    lab.power_off(&old)?;
    let new = lab.wait_for_another_primary(&old)?;
    lab.wait_until_logged(&mark, "its clients were dropped")?;
    wait_for_write(&pooler)?;
    lab.wait_for_full_strength()?;
    lab.assert_no_failures()?;

    pooler.console("RELOAD")?;
    lab.signal_server(&new, "KILL")?;
    wait_for_write(&pooler)?;
    wait::until_true("the usual setting", LIMIT * 2, || Ok(pooler.console("SHOW CONFIG")?.contains("login_retry|3600")))
}

/// One client waits for the primary. Another begins its login, and finishes it when the first has been dropped.
const LOGIN_ACROSS_KILL: &str = r#"import psycopg2, select, time
def poll_until(connection, state):
    while connection.poll() != state: time.sleep(0.05)
def connect(): return psycopg2.connect("sslmode=disable gssencmode=disable", async_=True)
first = connect()
poll_until(first, psycopg2.extensions.POLL_OK)
second = connect()
poll_until(second, psycopg2.extensions.POLL_READ)
cursor = first.cursor()
cursor.execute("select pg_sleep(3600)")
select.select([first], [], [])
time.sleep(0.5)
poll_until(second, psycopg2.extensions.POLL_OK)"#;

/// That login would use the pool that `KILL` has freed.
pub(crate) fn login_during_a_failover(lab: &Lab) -> Verdict {
    let [old, _, here] = lab.cast()?;
    let [pooler] = &lab.pgbouncers(&here, ["tcp_keepidle = 3600\nclient_login_timeout = 3600"])?;
    pooler.client(&format!("(python3 -c '{LOGIN_ACROSS_KILL}'; echo ended) >told 2>&1 &"))?;
    let sleeps = "select count(*) from pg_stat_activity where wait_event = 'PgSleep'";
    wait::until_true("the query", LIMIT, || Ok(lab.sql(&old, sleeps)? == "1"))?;
    let mark = lab.mark_logs()?;

    lab.power_off(&old)?;

    lab.wait_until_logged(&mark, "its clients were dropped")?;
    wait::until_true("the end of the login", LIMIT, || Ok(pooler.client("cat told")?.contains("ended")))?;
    assert_says(&pooler.client("cat told")?, &["FATAL: database"])?;
    wait_for_write(pooler)?;
    lab.wait_for_full_strength()?;
    lab.wait_for_grade(&here, &["pgbouncer"], "ok")
}

/// With 16 clients in all. Each transaction that pgbench has counted is in the database, once.
pub(in crate::scenario) fn under_pgbench(
    lab: &Lab,
    poolers: &[Pgbouncer<'_>],
    work: impl FnOnce() -> Verdict,
) -> Verdict {
    lab.fill_pgbench(1)?;
    poolers.iter().try_for_each(|pooler| pooler.start_pgbench(16 / poolers.len() as u32))?;
    work()?;
    lab.wait_for_transactions(50)?;
    let mut counted = 0;
    for pooler in poolers {
        let seen = pooler.stop_pgbench()?;
        counted += seen.transactions;
        lab.remark(seen.to_string());
        wait_until_resumed(lab, pooler)?;
    }
    let stored = lab.sql(&lab.primary()?, "select count(*) from pgbench_history")?;
    if stored != counted.to_string() {
        return unexpected(format!("pgbench has counted {counted} transactions, and the database has {stored}"));
    }
    lab.drop_pgbench()
}

/// For how many milliseconds a command has held the clients.
fn held_by(lab: &Lab, node: &str, command: &str) -> Result<u64> {
    let answer = lab.json(node, command)?;
    answer["pgbouncer"]["held_ms"].as_u64().map_or_else(|| unexpected(format!("{command}: {answer}")), Ok)
}

/// It sends statements until there is a file `idle`, so that only a pause shows how long it is.
fn begin_transaction(pooler: &Pgbouncer<'_>) -> Verdict {
    let statements = "echo 'begin;'; while [ -e open ]; do [ -e idle ] || echo 'select 1;'; sleep 0.5; done";
    pooler.client(&format!(
        "rm -f idle answers; touch open; (({statements}) | PGAPPNAME=report psql -X) >answers 2>&1 &"
    ))?;
    pooler.client("until grep -qs BEGIN answers; do sleep 0.05; done").map(drop)
}

fn end_transaction(pooler: &Pgbouncer<'_>) -> Verdict {
    pooler.client("rm open").map(drop)
}

/// Returns while the `PAUSE` of a switchover on that node waits for a transaction.
fn begin_pausing(lab: &Lab, node: &str, pooler: &Pgbouncer<'_>) -> Verdict {
    lab.wait_for_full_strength()?;
    begin_transaction(pooler)?;
    lab.expect(node, "pgbaton switchover --yes >/run/told 2>&1 & echo $! >/run/command", &[0])?;
    wait::until("the pause", LIMIT, || match pooler.is_paused()? {
        true => Ok(Seen::Yes(())),
        false => Ok(Seen::NotYet(lab.run(node, &["cat", "/run/told"])?)),
    })
}

fn wait_until_resumed(lab: &Lab, pooler: &Pgbouncer<'_>) -> Verdict {
    wait::until_true("the end of the pause", LIMIT, || {
        let properties = lab.run_somewhere(&["cibadmin", "--query", "--scope", "crm_config"])?;
        Ok(!pooler.is_paused()? && !properties.contains("pgsql-paused") && !properties.contains("pgsql-checkpoint"))
    })
}

const WRITE: &str = "timeout 5 psql -Xc 'select txid_current()'";

fn wait_for_write(pooler: &Pgbouncer<'_>) -> Verdict {
    wait::until_true("a write through PgBouncer", LIMIT, || pooler.client(WRITE).map(|_| true))
}
