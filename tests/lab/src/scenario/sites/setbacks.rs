//! Changes of sides that must not come about.

use super::{assert_no_clone, assert_no_rewind_or_clone, kept_anywhere};
use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::harness::sites::{Site, TICKET, demand, eventually};
use crate::scenario::Verdict;

/// A ticket that stayed would make a second primary at the active site's next switchover.
pub(crate) fn ticket_granted_by_mistake(lab: &Lab) -> Verdict {
    let (active, standby) = Site::by_role(lab)?;
    let (kept, mut writers) = (kept_anywhere(lab)?, lab.writers_at_both_sites()?);
    standby.expect_failures_of("pgsql", "promote");
    let mark = standby.mark_logs()?;
    standby.run_somewhere(&["crm_ticket", "--ticket", TICKET, "--grant", "--force"])?;
    standby.wait_until_logged(&mark, "this site has revoked its ticket")?;
    demand(!standby.has_ticket()?, "the ticket is still granted")?;
    eventually("the candidate's recovery", || standby.assert_runs_standbys())?;
    standby.forget_failures()?;
    standby.wait_until_it_follows()?;
    writers.assert_nothing_lost(&active)?;
    assert_no_rewind_or_clone(lab, &kept)
}

/// Only the servers of the lost site were down, so its Pacemaker still has the ticket when they start.
pub(crate) fn return_with_the_ticket(lab: &Lab) -> Verdict {
    let (old, new) = Site::by_role(lab)?;
    let (kept, mut writers) = (kept_anywhere(lab)?, lab.writers_at_both_sites()?);
    let set_role = |role| old.change(&["crm_resource", "-r", "pgsql-clone", "--meta", "-p", "target-role", "-v", role]);
    old.cut_off()?;
    writers.wait_for_rows_of(&old.nodes())?;
    set_role("Stopped")?;
    old.run_somewhere(&["crm_resource", "--wait"])?;
    writers.judge(&new, Some(&new.take_over_from_lost_site()?))?;
    old.join()?;
    old.wait_for_status(&["the other site takes writes"])?;
    demand(old.has_ticket()?, "the old site should still have its ticket")?;
    old.expect_failures_of("pgsql", "promote");
    set_role("Started")?;
    eventually("the end of its ticket", || demand(!old.has_ticket()?, "it is granted"))?;
    eventually("the candidate's recovery", || old.assert_runs_standbys())?;
    old.forget_failures()?;
    old.wait_until_it_follows()?;
    writers.assert_nothing_lost(&new)?;
    assert_no_clone(lab, &kept)
}

/// A ban that is known beforehand is a reason to refuse. With one that comes after the checks the standby site promotes
/// nobody, so the released site resumes.
pub(crate) fn swap_taken_back(lab: &Lab) -> Verdict {
    const BAN: &str = r##"<rsc_location id="no-primary" rsc="pgsql-clone">
        <rule id="no-primary-rule" role="Promoted" score="-INFINITY">
        <expression id="no-primary-nodes" attribute="#uname" operation="defined"/></rule></rsc_location>"##;
    let (active, standby) = Site::by_role(lab)?;
    let (kept, mut writers) = (kept_anywhere(lab)?, lab.writers_at_both_sites()?);
    let swap = format!("pgbaton site {} --wait 15s --yes", standby.activation_by_ssh()?);
    let lift_the_ban = || standby.change(&["cibadmin", "--delete", "--xpath", "//rsc_location[@id='no-primary']"]);
    standby.change(&["cibadmin", "--create", "--scope", "constraints", "--xml-text", BAN])?;
    let said = standby.expect(standby.console(), &swap, &[107]);
    lift_the_ban()?;
    assert_says(&said?, &["nothing was changed", "no-primary-rule"])?;

    let ban_at_the_release = format!(
        r#"case "$*" in *--dry-run*) ;; *release*) cibadmin --create --scope constraints --xml-text '{BAN}' ;; esac
        exec "$@""#
    );
    standby.run(standby.console(), &["sh", "-c", r#"echo "$0" >/run/via"#, &ban_at_the_release])?;
    standby.wait_until_it_follows()?;
    let said = standby.expect(standby.console(), &swap.replace("'ssh ", "'sh /run/via ssh "), &[1]);
    lift_the_ban()?;
    assert_says(&said?, &["taken back", "nobody was promoted"])?;
    demand(active.has_ticket()? && !standby.has_ticket()?, "the ticket should be where it was")?;
    standby.wait_until_it_follows()?;
    writers.assert_nothing_lost(&active)?;
    assert_no_rewind_or_clone(lab, &kept)
}
