//! A site is lost with rows that the other one has not received, and comes back.

use std::time::Duration;

use super::{assert_no_clone, assert_no_rewind_or_clone, kept_anywhere};
use crate::campaign::{position, position_text};
use crate::error::unexpected;
use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::harness::sites::{Site, demand, eventually};
use crate::scenario::Verdict;

/// The exit code of a question that nobody can answer.
const UNCONFIRMED: i32 = 64;
/// More than the interval of a standby's monitor.
const A_MONITOR: Duration = Duration::from_secs(12);

/// The old site returns while it is still cut off, takes no writes, is rewound, and gets its role back.
pub(crate) fn and_the_way_back(lab: &Lab) -> Verdict {
    let (old, new) = Site::by_role(lab)?;
    let (primary, kept, mut writers) = (old.primary()?, kept_anywhere(lab)?, lab.writers_at_both_sites()?);
    old.cut_off()?;
    writers.wait_for_rows_of(&old.nodes())?;
    old.lose_power()?;

    let issue = new.wait_for_issue(new.console(), "other-site-silent", &[])?;
    let asked =
        new.expect(new.console(), issue["last_resort"]["command"].as_str().unwrap_or("false"), &[UNCONFIRMED])?;
    let received = new.sql(new.leader_and_follower()?[0], "select pg_last_wal_receive_lsn()")?;
    let Some(received) = position(&received) else {
        return unexpected(format!("'{received}' is no WAL position"));
    };
    assert_says(&asked, &[&format!("up to {} on", position_text(received)), "--yes"])?;
    demand(!new.has_ticket()?, "the ticket was granted without a confirmation")?;
    let warning = new.take_over_from_lost_site()?;
    let report = writers.judge(&new, Some(&warning))?;

    old.regain_power()?;
    eventually("the return of the old site", || old.assert_runs_standbys())?;
    old.assert_refuses("activate", &["does not answer"])?;
    old.place.nodes.iter().try_for_each(|node| old.assert_only_reads(node))?;
    old.join()?;
    old.wait_until_it_follows()?;
    old.assert_keeps_what_was_lost(&old.kept_since(&primary, &kept)?, &report)?;
    assert_says(&new.expect(new.console(), "pgbaton history", &[0])?, &["activation", "other site lost"])?;

    old.take_over_by_token()?;
    new.wait_until_it_follows()?;
    writers.assert_nothing_lost(&old)?;
    lab.remark(format!("{} unsent rows kept aside", report.missing.len()));
    assert_no_clone(lab, &kept)
}

/// The lost site has promoted a node beyond the cut. Without the gap, both sites would have used one timeline number.
pub(crate) fn after_a_promotion(lab: &Lab) -> Verdict {
    let (old, new) = Site::by_role(lab)?;
    let (successor, kept, mut writers) = (old.a_standby()?, kept_anywhere(lab)?, lab.writers_at_both_sites()?);
    old.cut_off()?;
    old.switch_over_to(&successor)?;
    old.wait_for_full_strength()?;
    writers.wait_for_rows_of(&old.nodes())?;
    old.lose_power()?;
    let report = writers.judge(&new, Some(&new.take_over_from_lost_site()?))?;

    old.join()?;
    old.regain_power()?;
    old.wait_for_status(&["both sites have promoted", "site release --discard"])?;
    old.watch_nobody_takes_writes("the site has no ticket", A_MONITOR)?;
    assert_no_rewind_or_clone(lab, &kept)?;

    old.order("release --discard")?;
    old.wait_until_it_follows()?;
    old.assert_keeps_what_was_lost(&old.kept_since(&successor, &kept)?, &report)?;
    writers.assert_nothing_lost(&new)?;
    assert_no_clone(lab, &kept)
}

/// A person activates the standby site while the other one lives beyond a cut. Both write, which `status` reports. The
/// second site then loses its ticket with its power, and keeps its rows until a person gives them up.
pub(crate) fn by_mistake(lab: &Lab) -> Verdict {
    let (first, second) = Site::by_role(lab)?;
    let (kept, mut writers) = (kept_anywhere(lab)?, lab.writers_at_both_sites()?);
    second.cut_off()?;
    second.take_over_from_lost_site()?;
    let wrong = second.wait_for_primary()?;
    // The other scenarios and the campaign rely on this check.
    writers.wait_for_rows_of(&second.nodes())?;
    assert_says(&format!("{:?}", writers.assert_nothing_lost(&first)), &["two nodes took writes at the same time"])?;
    drop(writers);
    let (right_rows, wrong_rows) = (lab.insert_rows(&first.primary()?, 10)?, lab.insert_rows(&wrong, 10)?);
    let timeline = second.timeline(&wrong)?;
    second.wait_for_full_strength()?;
    second.join()?;
    for site in [&first, &second] {
        eventually("a report of two writers", || {
            assert_says(&site.json(site.console(), "status")?.to_string(), &["two-writers"])
        })?;
    }

    second.lose_power()?;
    second.regain_power()?;
    let above = format!("activate --above {timeline}");
    second.wait_for_status(&[&above])?;
    second.watch_nobody_takes_writes("the site has no ticket", A_MONITOR)?;
    assert_no_rewind_or_clone(lab, &kept)?;

    first.order(&above)?;
    second.wait_for_status(&["site release --discard"])?;
    demand(lab.numbers_on(&wrong, wrong_rows)?.len() == 10, "the second site has lost its rows unasked")?;
    second.order("release --discard")?;
    second.wait_until_it_follows()?;
    let counts = [
        lab.numbers_on(&wrong, right_rows)?.len(),
        lab.numbers_on(&wrong, wrong_rows)?.len(),
        lab.rows_in_kept_wal(&lab.kept_since(&wrong, &kept)?, wrong_rows)?.len(),
    ];
    demand(counts == [10, 0, 10], format!("rows of the first site, of its own, and kept aside on {wrong}: {counts:?}"))
}
