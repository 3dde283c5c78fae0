//! The everyday commands that the guide leaves out. Other pages have transcripts of some.

use super::chapter::{wait_until_well, when_well};
use crate::error::Result;
use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::scenario::Verdict;

pub(super) fn type_their_commands(lab: &Lab) -> Verdict {
    // Those pages have srv1 as the primary, and copy it with pg_basebackup.
    when_well(lab, "srv1", "pgbaton switchover --to srv1 --yes")?;
    when_well(lab, "srv1", "pcs resource update pgsql rejoin= clone_command= && crm_resource --wait")?;
    change_settings(lab)?;
    when_well(lab, "srv1", "pgbaton pause --for 30min --yes")?;
    lab.expect("srv1", "pgbaton resume", &[0])?;
    when_well(lab, "srv3", "pgbaton reinit srv3 --yes")?;
    lab.expect("srv3", &format!("pgbaton kept remove {} --yes", newest_kept(lab)?), &[0])?;
    abandon_a_clone(lab)
}

fn change_settings(lab: &Lab) -> Verdict {
    when_well(lab, "srv1", "pgbaton settings set work_mem=64MB max_connections=200 --yes")?;
    lab.expect("srv1", "pgbaton restart --pending --yes", &[0])?;
    for node in lab.nodes() {
        assert_says(&lab.sql(&node, "show max_connections")?, &["200"])?;
    }
    when_well(lab, "srv1", "pgbaton switchover --to srv1 --yes")?;
    when_well(lab, "srv1", "pgbaton reload")
}

/// On srv3. The name begins with the time.
fn newest_kept(lab: &Lab) -> Result<String> {
    let listed = lab.run("srv3", &["ls", &format!("/var/lib/postgresql/{}", lab.plan.postgresql.major)])?;
    Ok(listed.lines().filter_map(|name| name.strip_prefix("main.kept-")).max().unwrap_or_default().to_owned())
}

/// Afterwards the old data directory is put back, as the command advises.
fn abandon_a_clone(lab: &Lab) -> Verdict {
    let change = |line: &str| lab.run("srv3", &["bash", "-c", &format!("{line} && crm_resource --wait")]);
    change("pcs resource update pgsql clone_max_rate=100kB")?;
    wait_until_well(lab, "srv1")?;
    lab.expect("srv1", "pgbaton reinit srv3 --wait 10 --yes", &[124])?;
    change("pcs resource ban pgsql-clone srv3")?;
    let data = format!("/var/lib/postgresql/{}/main", lab.plan.postgresql.major);
    let abandoned = lab.type_in("srv3", &format!("pgbaton abandon {data}"))?;
    assert_says(&abandoned.stdout, &["is half cloned", &format!("move {data} away and rename")])?;
    let old = format!("{data}.kept-{}", newest_kept(lab)?);
    change(&format!("mv {data} {data}.half && mv {old} {data} && pcs resource clear pgsql-clone srv3"))?;
    lab.wait_for_full_strength()
}
