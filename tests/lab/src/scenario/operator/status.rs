//! `status` and `explain` as an administrator meets them: from any node, with any rights, whatever hangs.

use std::time::{Duration, Instant};

use serde_json::Value;

use crate::error::{Result, unexpected};
use crate::harness::Lab;
use crate::harness::lab::SCENARIO_CONF;
use crate::harness::operator::assert_says;
use crate::scenario::Verdict;
use crate::wait;

/// As pgbaton-status(7) promises.
const BOUND: Duration = Duration::from_secs(3).saturating_add(wait::MARGIN);

/// Within a schema's version, fields are only added.
const STATUS: &str = "schema at seen_from resource summary primary last_promotion_at system_identifier quorum fencing \
    managed issues colocated/0/resource colocated/0/node nodes/0/name nodes/0/presence nodes/0/role nodes/0/state \
    nodes/0/version nodes/0/timeline nodes/0/end_of_wal nodes/0/behind_bytes nodes/0/unreplayed_bytes nodes/0/sync \
    nodes/0/score nodes/0/pending_restart nodes/0/unknown_because nodes/0/behind_below_bytes \
    nodes/0/unreplayed_below_bytes";
const EXPLAIN: &str = "schema at seen_from resource if_lost quorum primary election plan doubts consequences/lost \
    consequences/replay candidates/0/name candidates/0/timeline candidates/0/end_of_wal candidates/0/lacks_bytes \
    candidates/0/unreplayed_bytes candidates/0/score candidates/0/verdict";

pub(crate) fn of_a_healthy_cluster(lab: &Lab) -> Verdict {
    let [primary, here, other] = lab.cast()?;
    for node in lab.nodes() {
        let text = lab.expect(&node, "pgbaton status -v", &[0])?;
        let (writes, address) = (format!("{primary} takes writes, 2 of 2"), format!("pgsql-vip on {primary}"));
        assert_says(&text, &[&writes, &address, &format!("{node} <"), "standby streaming", "3 of 3 nodes, quorum"])?;
    }
    lab.expect(&here, &format!("test \"$(pgbaton status --primary)\" = {primary}"), &[0])?;
    assert_says(&lab.expect(&here, "pgbaton status --nagios", &[0])?, &["PGBATON OK - "])?;
    assert_fields(&lab.json(&here, "status")?, STATUS)?;
    assert_fields(&lab.json(&here, "explain")?, EXPLAIN)?;
    assert_says(&lab.expect(&here, "pgbaton explain", &[0])?, &[&format!("would fence {primary}"), "move pgsql-vip"])?;
    assert_says(&lab.expect(&here, &format!("pgbaton explain --if-lost {other}"), &[0])?, &["stays the primary"])?;
    let both = format!("pgbaton explain --if-lost {other} --if-lost {here}");
    assert_says(&lab.expect(&here, &both, &[1])?, &["no quorum", &format!("stop pgsql on {primary}")])?;
    for (setting, code) in [("NO_COLOR=", 0), ("NO_COLOR=1", 1)] {
        lab.expect(&here, &format!("{setting} script -qc 'pgbaton status' /dev/null | grep -c $'\\e'"), &[code])?;
    }
    without_servers(lab, &here, &primary)
}

/// A member of `haclient` cannot ask the servers, and sees what the primary publishes.
pub(crate) fn shows_lag_without_root(lab: &Lab) -> Verdict {
    let [primary, here, _] = lab.cast()?;
    let status = format!("{} status", lab.as_haclient(&here)?);
    let shows = |cells: &str| {
        let is_shown = || lab.expect(&here, &status, &[0, 1]).and_then(|text| assert_says(&text, &[cells])).is_ok();
        lab.wait_until(cells, Duration::from_secs(90), |_| is_shown()).map(drop)
    };
    shows("< 16 MB < 16 MB")?;
    lab.sql(&here, "select pg_wal_replay_pause()")?;
    lab.sql(&primary, "select pg_logical_emit_message(true, 'lag', repeat('x', 15000000)) from generate_series(1, 2)")?;
    let shown = shows("MB < 64 MB");
    lab.sql(&here, "select pg_wal_replay_resume()").and(shown)
}

/// Without root, from a saved CIB, and on a node without PostgreSQL.
fn without_servers(lab: &Lab, here: &str, primary: &str) -> Verdict {
    lab.expect(here, "cibadmin --query >/tmp/saved.xml", &[0])?;
    let bare = "unshare --mount sh -c 'mount -t tmpfs none /usr/lib/postgresql && exec pgbaton $0'";
    for (program, why) in [
        (lab.as_haclient(here)?, "that needs root"),
        ("pgbaton --cib /tmp/saved.xml", "the CIB is from a file"),
        (bare, "no psql here"),
    ] {
        let text = lab.expect(here, &format!("{program} status"), &[0, 1])?;
        assert_says(&text, &[&format!("{primary} is promoted"), why])?;
        assert_says(&lab.expect(here, &format!("{program} explain"), &[112])?, &["promote pgsql on", why])?;
    }
    Ok(())
}

fn assert_fields(object: &Value, paths: &str) -> Verdict {
    match paths.split_whitespace().find(|path| object.pointer(&format!("/{path}")).is_none()) {
        Some(missing) => unexpected(format!("{missing} is missing in {object:#}")),
        None => Ok(()),
    }
}

pub(crate) fn is_quick(lab: &Lab) -> Verdict {
    let here = lab.a_standby()?;
    (0..21).try_for_each(|_| timed(lab, &here, 0).map(drop))
}

pub(crate) fn answers_whatever_hangs(lab: &Lab) -> Verdict {
    type Act = fn(&Lab, &str) -> Result<()>;
    let faults: [(Act, Act); 3] = [
        (|lab, node| lab.signal_postmaster(node, "STOP"), |lab, node| lab.signal_postmaster(node, "CONT")),
        (Lab::freeze, Lab::thaw),
        (Lab::cut, Lab::heal),
    ];
    for (strike, mend) in faults {
        let [_, here, victim] = lab.cast()?;
        strike(lab, &victim)?;
        let (text, time) = timed(lab, &here, 1)?;
        mend(lab, &victim)?;
        lab.remark(format!("{} ms", time.as_millis()));
        assert_says(&text, &[&format!("{victim} could not be asked: no answer within")])?;
        lab.wait_for_full_strength()?;
    }
    Ok(())
}

pub(crate) fn sees_what_pacemaker_does_not(lab: &Lab) -> Verdict {
    let [primary, here, stray] = lab.cast()?;
    let line =
        format!("pcs stonith disable fence_{primary}; pgbaton status --nagios; pcs stonith enable fence_{primary}");
    assert_says(&lab.expect(&here, &line, &[0])?, &["CRITICAL - the fence device"])?;
    lab.configure(&primary, "synchronous_standby_names = 'misspelt'")?;
    assert_says(&lab.expect(&primary, "pgbaton status", &[1])?, &["COMMITS WAIT"])?;
    lab.configure(&primary, "")?;
    lab.configure(&stray, "default_transaction_isolation = serializable")?;
    let plan = lab.expect(&here, &format!("pgbaton switchover --to {stray} --dry-run"), &[0])?;
    lab.expect(&stray, &format!("rm {SCENARIO_CONF}"), &[0])?;
    lab.have_files_read(&stray)?;
    assert_says(&plan, &["unreplayed:"])?;
    lab.while_stopped(&stray, |lab| {
        let (bindir, data) = (lab.plan.bindir(), lab.plan.pgdata());
        let pg_ctl =
            format!("cd /; runuser -u postgres -- {}/pg_ctl -s -l /dev/null -D {}", bindir.display(), data.display());
        lab.wait_until_idle()?;
        lab.expect(&stray, &format!("{pg_ctl} start && {pg_ctl} promote"), &[0])?;
        let told = ask_a_stray(lab, &here, &stray, &pg_ctl);
        lab.expect(&stray, &format!("{pg_ctl} stop"), &[0]).and(told)
    })
}

/// Anybody may be listening there, so the password is used only with channel binding.
fn ask_a_stray(lab: &Lab, here: &str, stray: &str, pg_ctl: &str) -> Verdict {
    let (seen, unproven) = ("SEVERAL PRIMARIES", "not asked: something listens");
    assert_says(&lab.expect(here, "pgbaton status --primary", &[1])?, &[seen])?;
    for (method, tls, words) in
        [("password", "on", unproven), ("scram-sha-256", "off", unproven), ("scram-sha-256", "on", seen)]
    {
        let admit = format!("echo 'host all,replication all all {method}' >/tmp/hba");
        lab.expect(stray, &format!("{admit}; {pg_ctl} restart -o '-c hba_file=/tmp/hba -c ssl={tls}'"), &[0])?;
        assert_says(&lab.expect(here, "pgbaton status", &[1])?, &[words])?;
    }
    Ok(())
}

fn timed(lab: &Lab, node: &str, code: i32) -> Result<(String, Duration)> {
    let began = Instant::now();
    let text = lab.expect(node, "pgbaton status", &[code])?;
    match began.elapsed() {
        time if time <= BOUND => Ok((text, time)),
        time => unexpected(format!("status took {time:?}:\n{text}")),
    }
}
