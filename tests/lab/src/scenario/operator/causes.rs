//! The commands name what would be lost, and why a node does not return.

use std::time::Duration;

use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::scenario::Verdict;
use crate::wait;

const LIMIT: Duration = Duration::from_secs(90);

pub(crate) fn unlogged_tables(lab: &Lab) -> Verdict {
    let [primary, here, _] = lab.cast()?;
    lab.sql(&primary, "create unlogged table public.cache (n serial primary key, words text)")?;
    lab.sql(&primary, "create database \"shop's a=b\" template postgres")?;
    lab.sql(&primary, "drop table public.cache")?;
    lab.wait_until_all_caught_up()?;
    let told =
        ["doctor", "switchover --dry-run"].map(|command| lab.expect(&here, &format!("pgbaton {command}"), &[0, 1]));
    lab.sql(&primary, "drop database \"shop's a=b\"")?;
    told.into_iter().try_for_each(|told| assert_says(&told?, &["emptied", ": public.cache in database shop's a=b"]))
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
