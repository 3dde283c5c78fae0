//! `status`, `doctor` and the commands' refusals agree, and each advised command ends its finding.

use std::time::Duration;

use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::harness::sites::demand;
use crate::scenario::Verdict;

const PROMOTION: Duration = Duration::from_secs(90);

/// Names the virtual address, which no standby has when it starts.
fn list_of_addresses(node: &str) -> String {
    format!("listen_addresses = 'localhost,{node},192.0.2.100'")
}

pub(crate) fn listen_addresses(lab: &Lab) -> Verdict {
    let [primary, here, other] = lab.cast()?;
    // Not reloaded, so at first only the node itself can know.
    let edit = format!("echo \"{}\" >>/etc/postgresql/scenario.conf", list_of_addresses(&other));
    lab.configure(&other, "")?;
    lab.expect(&other, &edit, &[0])?;
    assert_says(&lab.expect(&here, &format!("pgbaton restart {other} --yes"), &[107])?, &["listen_addresses"])?;
    lab.wait_for_issue(&here, "next-start", &["nobody could reach"])?;

    lab.restart_instance(&other)?;
    lab.wait_for_full_strength()?;
    lab.wait_for_findings(&here, &[&format!("ERROR listen-addresses as the primary nobody could reach {other}")])?;
    let refused = lab.expect(&here, &format!("pgbaton switchover --to {other} --yes"), &[107])?;
    assert_says(&refused, &["listen_addresses", &format!("on {other}: runuser")])?;
    assert_says(&lab.expect(&primary, "pgbaton switchover --dry-run", &[0])?, &[&format!("promote pgsql on {here}")])?;

    // No finding holds up Pacemaker.
    lab.ask_for_switchover_to(&other)?;
    lab.wait_until("the promotion", PROMOTION, |state| state.promoted == [other.clone()])?;
    lab.wait_until_idle()?;
    lab.clear_moves()?;
    lab.cure_issue(&here, "not-listening", &[&format!("{other} does not listen on 192.0.2.100")])?;
    lab.wait_until_all_is_well(&here)?;
    lab.sql(&other, "alter system reset listen_addresses").map(drop)
}

pub(crate) fn causes_on_another_node(lab: &Lab) -> Verdict {
    let [_, here, other] = lab.cast()?;
    lab.sql(&other, "select pg_wal_replay_pause()")?;
    let postmaster = lab.postmaster(&other)?;
    lab.cure_issue(&here, "replay-paused", &["pg_wal_replay_pause()"])?;
    demand(lab.postmaster(&other)? == postmaster, "a pause by hand was ended by a restart")?;

    lab.sql(&other, "alter system set work_mem = '77MB'")?;
    lab.expect(&here, &format!("pgbaton reload {other}"), &[0])?;
    lab.wait_for_findings(&here, &["note unequal-settings work_mem differs on"])?;
    lab.sql(&other, "alter system reset work_mem")?;

    lab.configure(&other, &format!("primary_conninfo = 'host=192.0.2.100 user=nobody application_name={other}'"))?;
    lab.wait_for_issue(&here, "not-streaming", &["its WAL receiver fails", "nobody"])?;
    assert_says(&lab.expect(&here, &format!("pgbaton switchover --to {other} --yes"), &[107])?, &["nobody"])?;
    lab.configure(&other, "")?;
    lab.wait_until_all_is_well(&here)?;

    // The command runs on the target, and so cannot try that connection itself.
    lab.expect(&here, &format!("sed -i '1i host replication all {other} reject' /etc/postgresql/pg_hba.conf"), &[0])?;
    let refused = lab.expect(&here, &format!("pgbaton switchover --to {here} --yes"), &[107]);
    let told = lab.wait_for_issue(&other, "standby-shut-out", &[&format!("admits no replication from {other}")]);
    lab.expect(&here, "sed -i 1d /etc/postgresql/pg_hba.conf", &[0])?;
    assert_says(&refused?, &["admits no replication"])?;
    told?;
    lab.wait_until_all_is_well(&here)
}

/// What `restart`, `node add` and a switchover behind PgBouncer leave when they are killed.
pub(crate) fn leftovers(lab: &Lab) -> Verdict {
    let [primary, here, other] = lab.cast()?;
    let create =
        |scope: &str, xml: &str| lab.run(&here, &["cibadmin", "--create", "--scope", scope, "--xml-text", xml]);
    let killed = format!(
        "pgbaton restart {other} --yes >&2 & until cibadmin -Q | grep -q request-nvpair; do sleep 0.05; done; kill -KILL $!"
    );
    lab.expect(&here, &killed, &[0])?;
    lab.cure_issue(&primary, "unfinished-change", &[&format!("restart {other}")])?;

    create(
        "constraints",
        &format!(
            r#"<rsc_location id="cli-ban-pgsql-clone-joining-{other}" rsc="pgsql-clone" role="Promoted" node="{other}"
               score="-INFINITY"/>"#
        ),
    )?;
    lab.cure_issue(&here, "constraint", &[&format!("{other} is being added")])?;

    create(
        "crm_config",
        r#"<cluster_property_set id="pgbaton-pgsql-checkpoint">
           <nvpair id="pgbaton-pgsql-checkpoint-0" name="pgbaton-pgsql-checkpoint" value="begun"/></cluster_property_set>"#,
    )?;
    lab.cure_issue(&other, "pgbouncer-paused", &["waits for the primary's checkpoint"])?;
    lab.wait_until_all_is_well(&here)
}
