//! An administrator has a standby cloned from another node, and removes what that has kept aside.

use std::time::Duration;

use crate::error::Result;
use crate::harness::operator::assert_says;
use crate::harness::sync::Rule;
use crate::harness::{Kept, Lab};
use crate::scenario::Verdict;
use crate::scenario::wal_is_gone::outlast_its_wal;

const LIST_LIMIT: Duration = Duration::from_secs(40);

pub(crate) fn of_a_healthy_standby(lab: &Lab) -> Verdict {
    let (primary, standby) = (lab.primary()?, lab.a_standby()?);
    assert_says(&lab.expect(&standby, &format!("pgbaton reinit {primary} --yes"), &[107])?, &["is the primary"])?;
    assert_says(&lab.expect(&primary, &format!("pgbaton reinit {standby} </dev/null"), &[64])?, &["--yes"])?;
    let name = reinit(lab, &standby, "")?.name().replace("main.kept-", "");

    let list = format!("{} kept", lab.as_haclient(&primary)?);
    let is_listed = || lab.expect(&primary, &list, &[0]).map(|list| list.contains(&name)).ok();
    lab.wait_until("the old directory is listed", LIST_LIMIT, |_| is_listed() == Some(true))?;
    let remove = format!("pgbaton kept remove {name} --yes");
    lab.expect(&primary, &remove, &[1])?;
    lab.expect(&standby, "pgbaton kept remove /var/lib/postgresql/*/main --yes", &[1])?;
    assert_says(
        &lab.expect(&standby, &format!("cd /var/lib/postgresql/*/*{name} && {remove}"), &[107])?,
        &["a shell"],
    )?;
    lab.expect(&standby, &remove, &[0])?;
    lab.wait_until("it is listed no more", LIST_LIMIT, |_| is_listed() == Some(false)).map(drop)
}

/// Demoted and stopped in one transition, it keeps the last result of its old monitor in the CIB.
pub(crate) fn of_a_former_primary(lab: &Lab) -> Verdict {
    let old = lab.primary()?;
    lab.standby_mode(&old, true)?;
    lab.wait_for_another_primary(&old)?;
    lab.standby_mode(&old, false)?;
    lab.wait_for_full_strength()?;
    reinit(lab, &old, "").map(drop)
}

/// No monitor runs there: Pacemaker has given up after the first start.
pub(crate) fn of_a_refused_instance(lab: &Lab) -> Verdict {
    lab.set_parameter("rejoin", "none")?;
    lab.set_property("start-failure-is-fatal", "true")?;
    lab.wait_for_full_strength()?;
    let client = lab.writing_client()?;
    let (old, _) = lab.replace_primary(&client)?;
    lab.power_on(&old)?;
    client.wait_for_rows(50)?;
    let lost = client.stop()?;
    lab.wait_for_failure("start", &old)?;
    lab.wait_until_idle()?;

    lab.assert_directory_has_what_was_lost(&reinit(lab, &old, "")?, &lost)
}

pub(crate) fn from_a_standby_when_wal_is_gone(lab: &Lab) -> Verdict {
    let (standbys, client) = (lab.standbys()?, lab.writing_client()?);
    outlast_its_wal(lab, &client, &standbys[0])?;
    client.stop()?;
    lab.power_on(&standbys[0])?;
    lab.wait_for_words(&standbys[0], "too far behind")?;

    reinit(lab, &standbys[0], &format!("--from {}", standbys[1]))?;
    lab.expect(&standbys[0], "grep 'FROM: standby' /var/lib/postgresql/*/main/backup_label.old", &[0]).map(drop)
}

pub(crate) fn of_a_synchronous_standby(lab: &Lab) -> Verdict {
    lab.use_sync(Rule::Any(1), &[("sync", "strict")])?;
    let standbys = lab.standbys()?;
    let (node, other) = (&standbys[0], &standbys[1]);
    lab.wait_for_words(other, "streaming")?;
    let from_standby = lab.expect(other, &format!("pgbaton reinit {node} --from {other} --yes"), &[107])?;
    assert_says(&from_standby, &["commits are synchronous"])?;

    reinit(lab, node, "")?;
    lab.wait_until_all_in_sync(Rule::Any(1))
}

/// No commit waits for it.
pub(crate) fn of_the_last_synchronous_standby(lab: &Lab) -> Verdict {
    let [primary, last, stopped] = &lab.cast()?;
    lab.stop_standby(stopped)?;
    lab.use_sync(Rule::Any(1), &[("sync", "on")])?;
    let client = lab.patient_client()?;
    let from = client.acknowledged();

    let told = lab.expect(primary, &format!("pgbaton reinit {last} --yes"), &[0])?;

    lab.assert_commits_below(&client, from, "during the clone", Duration::from_secs(1))?;
    assert_says(&told, &["commits will wait for 0 standbys"])?;
    lab.wait_for_sync(Rule::Any(1), &[primary, last])?;
    lab.finish(client)?;
    lab.assert_no_failures()
}

/// Types the command on the primary's node while a client writes, and gives back the old directory.
fn reinit(lab: &Lab, node: &str, options: &str) -> Result<Kept> {
    let (primary, before, client) = (lab.primary()?, lab.kept_on(node)?, lab.writing_client()?);
    let server = lab.server_of(&primary)?;
    let told = lab.expect(&primary, &format!("pgbaton reinit {node} {options} --yes"), &[0])?;
    lab.remark(format!("\n{told}"));
    assert_says(&told, &["cloning", &format!("{node} streams")])?;
    lab.wait_for_full_strength()?;
    lab.assert_undisturbed(&primary, &server, &client.stop()?)?;
    lab.assert_no_failures()?;
    lab.kept_since(node, &before)
}
