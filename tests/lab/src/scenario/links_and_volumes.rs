//! `create` and `node add` on machines as servers come: with a second network, and a volume for the data.

use std::time::Duration;

use super::Verdict;
use super::readme_from_bare_machines::{let_the_client_in, set_up, type_in};
use super::setup::{CREATE, FENCE, SSH, everywhere, examples, install_packages, only, says};
use crate::harness::Lab;
use crate::harness::doctor::STRICT_DOCTOR;
use crate::wait;

const SECOND_NETWORK: &str = r#"ip address add 198.51.100.$(getent hosts $HOSTNAME | cut -d' ' -f1 | cut -d. -f4)/24 dev eth0
    for n in 1 2 3; do echo 198.51.100.1$n srv$n-heartbeat; done >>/etc/hosts"#;
/// The volume has the database that the package has made.
const USED_VOLUME: &str = "cd /var/lib/postgresql/$V; mount --bind main main";
const EMPTY_VOLUME: &str = "cd /var/lib/postgresql/$V; systemctl stop postgresql@$V-main
    mount -t tmpfs -o mode=755,uid=$(id -u postgres),gid=$(id -g postgres) volume main; mkdir -m 700 main/lost+found";

pub(super) fn with_pcs(lab: &Lab) -> Verdict {
    install_packages(lab, "postgresql pacemaker pcs")?;
    create_and_add(lab)
}

pub(super) fn with_crmsh(lab: &Lab) -> Verdict {
    install_packages(lab, "postgresql pacemaker crmsh")?;
    everywhere(lab, &format!("rm /usr/sbin/pcs\n{SSH}"))?;
    create_and_add(lab)
}

fn create_and_add(lab: &Lab) -> Verdict {
    let [create] = examples(CREATE, "A second Corosync link")?;
    everywhere(lab, SECOND_NETWORK)?;
    everywhere(&only(lab, &["srv2"]), USED_VOLUME)?;
    everywhere(&only(lab, &["srv3"]), EMPTY_VOLUME)?;
    says(lab, "srv1", "pgbaton node prepare --address 192.0.2.100 --yes", 0, &[])?;
    says(lab, "srv2", "pgbaton node prepare --from srv1 --yes", 0, &[])?;
    says(lab, "srv1", &format!("pgbaton create srv1 srv2 --link %n-nowhere {FENCE}"), 107, &["srv1-nowhere resolves"])?;
    type_in(lab, &create.replace(" srv3", ""), "")?;

    says(lab, "srv3", "pgbaton node prepare --from srv1 --yes", 0, &[])?;
    says(lab, "srv1", &format!("pgbaton node add srv3 {FENCE}"), 107, &["Corosync has 2 links"])?;
    says(lab, "srv1", &format!("pgbaton node add srv3 --link srv1-heartbeat {FENCE}"), 107, &["like another link"])?;
    says(lab, "srv1", &format!("pgbaton node add srv3 --link %n-heartbeat {FENCE}"), 0, &[])?;
    lab.flush_disks();
    lab.wait_for_full_strength()?;
    lab.wait_for_findings("srv2", &["is a mount point"])?;
    for node in lab.nodes() {
        says(lab, &node, &format!("pgbaton {STRICT_DOCTOR} --ignore rejoin"), 0, &[])?;
        lab.wait_for_grade(&node, &["links"], "ok")?;
    }
    let_the_client_in(lab)?;
    let client = lab.patient_client()?;
    for node in ["srv2", "srv3"] {
        says(lab, node, "mountpoint /var/lib/postgresql/*/main", 0, &["is a mountpoint"])?;
        says(lab, node, &format!("pgbaton switchover --to {node} --yes"), 0, &[])?;
        lab.wait_until_all_is_well(node)?;
    }
    lab.finish(client)
}

/// A node that boots before the others have missed it is a member when its fencing is reported. So is this one.
pub(super) fn node_hears_of_its_fencing(lab: &Lab) -> Verdict {
    set_up(lab)?;
    lab.flush_disks();
    let boots = lab.boots();
    lab.expect_drill("srv3");
    says(lab, "srv1", "stonith_admin --confirm srv3", 0, &[])?;
    wait::until_true("the reset", Duration::from_secs(60), || Ok(lab.boots().get("srv3") != boots.get("srv3")))?;
    lab.wait_until_fenced_and_back("srv3", &boots)?;
    lab.wait_for_full_strength()
}
