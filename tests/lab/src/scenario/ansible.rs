//! The playbooks of `packaging/examples`, typed from their page into a machine that has only Ansible and the package.

use std::time::Duration;

use super::Verdict;
use super::readme_from_bare_machines::{PASSWORDS, install, set_up};
use super::setup::{SSH, assert_is_well, everywhere, examples, only};
use crate::error::{Result, unexpected};
use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::harness::sites::demand;

pub(super) const MACHINES: &[&str] = &["srv1", "srv2", "srv3", ADMIN];
const ADMIN: &str = "admin";
const PAGE: &str = include_str!("../../../../docs/configuration-management.md");
const LIMIT: Duration = Duration::from_secs(600);

/// Ansible wants a UTF-8 locale. sshd opens no terminal without the right to write audit records, which nodes lack.
const ENVIRONMENT: &str = "export LC_ALL=C.UTF-8 ANSIBLE_SSH_USETTY=false; cd /root";

/// Returns the output.
fn play(lab: &Lab, commands: &str, code: i32) -> Result<String> {
    let script =
        format!("{PASSWORDS}\n{ENVIRONMENT}\n(set -e\n{commands}\n) </dev/null 2>&1 | tee -a /var/log/ansible");
    let output = lab.try_run(ADMIN, &["bash", "-o", "pipefail", "-c", &script], LIMIT)?;
    if output.code != code || output.stdout.contains("s3cret") {
        return unexpected(format!("{commands}\nended with {}, or shows a password:\n{}", output.code, output.stdout));
    }
    Ok(output.stdout)
}

/// Returns the lab of the three nodes.
fn equip(machines: &Lab) -> Result<Lab> {
    install(&only(machines, &[ADMIN]))?;
    everywhere(machines, SSH)?;
    let nodes = only(machines, &MACHINES[..3]);
    nodes.declare_final_cluster();
    Ok(nodes)
}

/// The first run fails at its last step, the second finishes it, and the third changes nothing.
pub(super) fn creates(machines: &Lab) -> Verdict {
    let ([create], lab) = (examples(PAGE, "Creating")?, &equip(machines)?);
    let failed = play(lab, &format!("PGBATON_FENCE_PASSWORD=other\n{create}"), 2)?;
    assert_says(&failed, &["the fence device of srv1 fails"])?;
    play(lab, create, 0)?;
    assert_is_well(lab)?;
    let again = play(lab, create, 0)?;
    demand(again.matches(" changed=0 ").count() == 3, again)?;
    for node in lab.nodes() {
        lab.expect(&node, "journalctl | grep s3cret", &[1])?;
    }
    Ok(())
}

/// The first run fails on one node, and the second begins with that.
pub(super) fn updates(machines: &Lab) -> Verdict {
    let ([create], [update]) = (examples(PAGE, "Creating")?, examples(PAGE, "Updating")?);
    let lab = &equip(machines)?;
    set_up(lab)?;
    play(lab, create.rsplit_once('\n').map_or("", |(copy, _)| copy), 0)?;
    let (client, boots) = (lab.patient_client()?, lab.boots());
    let breaks_srv3 = r#"-e '{"pgbaton_update_command": "test $(uname -n) != srv3"}' --limit srv1,srv3"#;
    play(lab, &format!("{update} {breaks_srv3}"), 2)?;
    lab.assert_nobody_fenced(&boots)?;
    assert_says(&lab.expect("srv1", "pgbaton status", &[1])?, &["srv1 takes writes", "srv3 is drained"])?;

    play(lab, update, 0)?;
    lab.expect("srv1", "pgbaton status", &[0])?;
    let now = lab.boots();
    demand(lab.nodes().iter().all(|node| now[node] != boots[node]), "a node was not rebooted")?;
    let updated = |node| lab.run(node, &["cat", "/var/log/dist-upgrades"]);
    let times = [updated("srv3")?, updated("srv2")?, updated("srv1")?];
    demand(times.is_sorted(), format!("srv3, srv2 and srv1 were not updated in this order: {times:?}"))?;
    lab.finish(client)
}
