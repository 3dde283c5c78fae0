//! A cluster of another agent is handed over by what `pgbaton convert` prints, under a writing client.

use crate::error::{Result, unexpected};
use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::harness::sync::Rule;
use crate::scenario::Verdict;

/// No server is restarted, not even by an attempt that is killed, or by those that the script's own checks end.
pub(crate) fn convert(before: &Lab) -> Verdict {
    let (primary, node, started) = (before.primary()?, before.a_standby()?, servers(before)?);
    if before.plan.agent.ends_with("pgsqlms") {
        keeps_an_own_setting(before, &primary, &node)?;
    }
    let client = before.writing_client()?;
    for node in before.nodes() {
        before.expect(&node, "pgbaton convert >/root/convert.sh && cat /root/convert.sh", &[0])?;
        before.expect(&node, "sh /root/convert.sh check >&2", &[0])?;
    }
    before.expect(&node, "pgbaton status", &[105])?;
    let lab = of_pgbaton(before)?;

    lab.expect(&node, "sed 's/^    adopt$/kill -9 $$/' /root/convert.sh | sh -s switch >&2", &[137])?;
    assert_says(&lab.expect(&node, "pgbaton status", &[1])?, &["before you end that", "next: man"])?;
    lab.expect_failure("probe", &node);
    lab.expect(&node, "mv /usr/lib/ocf/resource.d/pgbaton /root/", &[0])?;
    let refusal = lab.expect(&primary, "sh /root/convert.sh switch >&2", &[1])?;
    assert_says(&refusal, &[&format!("No instance is found on {node}"), "Stopped in maintenance mode"])?;
    lab.expect(&node, "mv /root/pgbaton /usr/lib/ocf/resource.d/", &[0])?;
    lab.run(&node, &["crm_resource", "--resource", "pgsql-clone", "--ban", "--node", &node])?;
    let refusal = lab.expect(&node, "sh /root/convert.sh switch >&2", &[1])?;
    assert_says(&refusal, &["<rsc_action", "Stopped in maintenance mode"])?;
    lab.clear_moves()?;
    assert_says(&lab.expect(&node, "sh /root/convert.sh switch >&2", &[0])?, &["Converted."])?;

    lab.wait_for_words(&primary, "primary, 2 of 2 in sync")?;
    lab.expect(&node, "cibadmin --query --xpath \"//primitive[@id='pgsql']//op[@interval='2s']\"", &[0])?;
    lab.wait_for_full_strength()?;
    if servers(&lab)? != started {
        return unexpected(format!("the servers were {started:?}, and are {:?}", servers(&lab)?));
    }
    lab.expect(&node, "cibadmin --query --scope nodes | grep -E 'master-pgsql|data-status'", &[1])?;
    lab.expect(&primary, "pgbaton health primary", &[0])?;
    lab.expect(&node, "pgbaton convert", &[0])?;
    lab.remark(format!("longest pause while converting {} ms", client.stop()?.outage().as_millis()));
    switches_over_and_recovers(&lab, &node)
}

/// Only the standby's files have the setting, so the script of another node must not pass there.
fn keeps_an_own_setting(lab: &Lab, primary: &str, standby: &str) -> Verdict {
    lab.sql(standby, "alter system set synchronous_standby_names = 'ANY 2 (*)'")?;
    assert_says(&lab.expect(standby, "pgbaton convert", &[0])?, &["sync=off: your own"])?;
    assert_says(&lab.expect(standby, "pgbaton convert --sync strict", &[0])?, &["sync=strict sync_standbys=2"])?;
    let script = lab.type_in(primary, "pgbaton convert")?.stdout;
    lab.run(standby, &["sh", "-c", r#"printf %s "$0" >/root/convert.sh"#, &script])?;
    assert_says(&lab.expect(standby, "sh /root/convert.sh check >&2", &[1])?, &["has its own"])?;
    lab.sql(standby, "alter system reset synchronous_standby_names").map(drop)
}

/// Neither of the other agents would take the lost primary back by itself.
fn switches_over_and_recovers(lab: &Lab, node: &str) -> Verdict {
    lab.keep_much_wal()?;
    let client = lab.writing_client()?;
    lab.switch_over_to(node)?;
    lab.wait_for_full_strength()?;
    client.wait_for_rows(50)?;
    client.stop()?.assert_nothing_lost()?;

    lab.wait_until_all_in_sync(Rule::Any(1))?;
    lab.boots_after_fencing(node)?;
    lab.power_off(node)?;
    lab.wait_for_another_primary(node)?;
    lab.wait_for_full_strength()?;
    lab.assert_no_failures()
}

fn servers(lab: &Lab) -> Result<Vec<String>> {
    lab.nodes().iter().map(|node| lab.server_of(node)).collect()
}

/// From now on full strength is what it is under pgbaton, and nobody takes this lab for the other agent's.
fn of_pgbaton(lab: &Lab) -> Result<Lab> {
    let mut lab = lab.clone();
    "ocf:pgbaton:postgresql".clone_into(&mut lab.plan.agent);
    lab.plan.save()?;
    lab.declare_final_cluster();
    Ok(lab)
}
