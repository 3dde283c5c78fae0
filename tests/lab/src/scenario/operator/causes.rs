//! The commands name what would be lost, and why a node does not return.

use std::time::Duration;

use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::harness::sites::demand;
use crate::scenario::Verdict;
use crate::wait;

const LIMIT: Duration = Duration::from_secs(90);

/// All commands are typed on a standby, whose replication role is not let into that database.
pub(crate) fn unlogged_tables(lab: &Lab) -> Verdict {
    let [primary, here, _] = lab.cast()?;
    let rows = || lab.sql(&lab.primary()?, "select count(*) from public.cache");
    lab.sql(&primary, "create unlogged table public.cache (n int primary key, words text)")?;
    lab.expect(&here, "pgbaton switchover --dry-run", &[0])?;
    lab.sql(&primary, "insert into public.cache select generate_series(1, 100)")?;
    lab.sql(&primary, "create database \"shop's a=b\" template postgres")?;
    lab.wait_until_all_caught_up()?;
    let named = "public.cache in database shop's a=b";
    assert_says(&lab.expect(&here, "pgbaton doctor", &[0, 1])?, &[named])?;
    for command in ["switchover", "switchover --at 1h", &format!("node drain {primary}")] {
        assert_says(&lab.expect(&here, &format!("pgbaton {command} --yes"), &[107])?, &[named, "[unlogged"])?;
    }
    lab.sql(&primary, "drop database \"shop's a=b\"")?;
    assert_says(&lab.expect(&here, "pgbaton restart --yes", &[0])?, &[&format!("restart {primary} in place")])?;
    demand(rows()? == "100", "the restart has emptied the table")?;
    lab.wait_until_all_is_well(&primary)?;
    lab.expect(&here, "pgbaton status", &[0])?;

    lab.change_sync(&[("unlogged", "discard")])?;
    lab.expect(&here, &format!("pgbaton switchover --to {here} --yes"), &[0])?;
    demand(rows()? == "0", "a standby has had the rows")?;
    lab.sql(&here, "drop table public.cache").map(drop)
}

/// Another node's `status` has the server's own words, and then those of `pg_basebackup`.
pub(crate) fn in_status(lab: &Lab) -> Verdict {
    let [primary, here, victim] = lab.cast()?;
    lab.set_parameter("rejoin", "clone")?;
    lab.wait_for_full_strength()?;
    let shows = |words: &[&str]| {
        let is_shown = || assert_says(&lab.expect(&here, "pgbaton status", &[1])?, words).map(|()| true);
        wait::until_true("the cause in the status", LIMIT, is_shown)
    };
    lab.configure(&victim, "work_mem = 4 MB")?;
    lab.expect_failure("start", &victim);
    lab.signal_server(&victim, "KILL")?;
    shows(&[&format!("start failed on {victim}"), "syntax error in file", "line 1, near token \"MB\""])?;
    lab.run(&victim, &["truncate", "--size=0", "/etc/postgresql/scenario.conf"])?;
    lab.clean_up_failures()?;
    lab.wait_for_full_strength()?;

    let unreadable = lab.plan.pgdata().join("left-by-root").display().to_string();
    lab.run(&primary, &["install", "-m", "600", "/etc/hostname", &unreadable])?;
    lab.while_stopped(&victim, |lab| lab.empty_data_directory(&victim))?;
    let shown = shows(&["cloning fails", "left-by-root"]);
    lab.run(&primary, &["rm", &unreadable])?;
    shown
}
