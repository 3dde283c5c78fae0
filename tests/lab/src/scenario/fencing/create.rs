//! `create --sbd` and `--qdevice`, typed from their page into bare machines, and the failures of those clusters.

use super::drill::passes;
use super::sbd::{self, Comeback, busy_client, end, resets};
use crate::harness::Lab;
use crate::harness::sites::demand;
use crate::harness::sync::Rule;
use crate::node::sbd::SHARED_DISKS;
use crate::scenario::Verdict;
use crate::scenario::readme_from_bare_machines::{MAJOR, blocks, install, let_the_client_in, readme, type_in};
use crate::scenario::setup::{
    FENCE, FIVE, SSH, assert_is_well, everywhere, examples, install_packages, is_virtual, kill_at, only, says,
};

pub(crate) const FOUR: &[&str] = &["srv1", "srv2", "srv3", "srv4"];
pub(crate) const THREE: &[&str] = &["srv1", "srv2", "srv3"];
pub(crate) const TWO: &[&str] = &["srv1", "srv2"];
pub(crate) const WITH_WITNESS: &[&str] = &["srv1", "srv2", "witness"];
pub(crate) const THREE_WITH_WITNESS: &[&str] = &["srv1", "srv2", "srv3", "witness"];
pub(crate) const PAGE: &str = include_str!("../../../../../docs/fencing.md");
const COPY: &str = "pgbaton node prepare --from srv1";

pub(crate) fn prepare(lab: &Lab, packages: &str) -> Verdict {
    install_packages(lab, &format!("postgresql {packages}"))?;
    let others = lab.nodes()[1..].join(", ");
    type_in(lab, &format!("# On srv1:\npgbaton node prepare --address 192.0.2.100\n\n# On {others}:\n{COPY}"), "")
}

pub(crate) fn begin_to_serve(lab: &Lab) -> Verdict {
    assert_is_well(lab)?;
    let_the_client_in(lab)?;
    lab.wait_until_all_in_sync(Rule::Any(1))
}

/// Four commands; then a fourth node comes, is drilled, and goes.
pub(crate) fn with_watchdogs(four: &Lab) -> Verdict {
    let ([create], three) = (examples(PAGE, "Watchdogs alone")?, &only(four, &FIVE[..3]));
    let readme = readme()?.replace(MAJOR, &four.plan.postgresql.major.to_string());
    let [setup, _] = blocks(&readme)?;
    let (preparation, _) = setup.rsplit_once("\n\n").unwrap_or_default();
    install(three)?;
    type_in(three, &preparation.replace("fence-agents", "sbd"), "")?;
    type_in(three, create, "")?;
    begin_to_serve(three)?;
    let settings = "grep ^SBD /etc/default/sbd; crm_attribute -Gq -n stonith-watchdog-timeout; corosync-quorumtool -s";
    says(three, "srv2", settings, 0, &[start_delay(four)?, "SBD_WATCHDOG_TIMEOUT=5 14", "Flags: Quorate Membership"])?;

    let boots = four.boots();
    install_packages(&only(four, &["srv4"]), "postgresql pcs sbd")?;
    says(four, "srv4", COPY, 0, &[])?;
    says(four, "srv2", "pgbaton node add srv4", 0, &[])?;
    four.flush_disks();
    says(four, "srv1", "corosync-quorumtool -s", 0, &["AutoTieBreaker"])?;
    says(four, "srv4", "grep ^SBD /etc/default/sbd; pgrep -c sbd", 0, &[start_delay(four)?, "-n srv4"])?;
    four.wait_until_all_in_sync(Rule::Any(1))?;
    four.assert_nobody_fenced(&boots)?;
    let client = busy_client(four)?;
    passes(four, "srv1", "srv4", "")?;
    end(four, client)?;
    let boots = four.boots();
    says(four, "srv1", "pgbaton node remove srv4 --yes", 0, &[])?;
    three.wait_until_all_in_sync(Rule::Any(1))?;
    four.assert_nobody_fenced(&boots)?;
    three.declare_final_cluster();
    sbd::cut_off_the_primary(three, Comeback::AtOnce)
}

/// Two nodes. No disk that holds anything is overwritten, and a killed command goes on.
pub(crate) fn with_a_shared_disk(lab: &Lab) -> Verdict {
    let ([create], [disk, used, _]) = (examples(PAGE, "Shared disks")?, SHARED_DISKS);
    prepare(lab, "pcs")?;
    let with = |options: &str| format!("pgbaton create srv1 srv2 --sbd {options}");
    says(lab, "srv1", &with(disk), 107, &["sbd is not installed"])?;
    everywhere(lab, "apt-get install -y sbd")?;
    says(lab, "srv1", &with("watchdog"), 107, &["add --qdevice"])?;
    says(lab, "srv1", &with("/dev/sdb"), 64, &["/dev/disk/by-id"])?;
    says(lab, "srv1", &with(&format!("{disk} {disk}")), 107, &["given twice"])?;
    says(lab, "srv1", &with(&format!("{disk} --watchdog /dev/watchdog1")), 107, &["there is no /dev/watchdog1"])?;
    for (fill, cause) in [
        (format!("echo data | dd of={used} bs=1k seek=700 conv=fsync"), "holds data"),
        (format!("mkfs.ext4 -qF {used}"), "signature of ext4"),
        (format!("sbd -d {used} create && sbd -d {used} allocate other"), "serves SBD on other"),
    ] {
        let unchanged = format!("sum=$(cat {disk} {used} | md5sum); {}; code=$?", with(&format!("{disk} {used}")));
        let line = format!("{fill}\n{unchanged}\n[ \"$sum\" = \"$(cat {disk} {used} | md5sum)\" ] && exit $code");
        says(lab, "srv1", &line, 107, &[cause])?;
    }
    let cost = if is_virtual(lab)? { "will cost at least 17 s" } else { "will cost at least 12 s" };
    says(lab, "srv1", &with(&format!("{disk} --dry-run")), 0, &[cost, "pcs stonith sbd enable"])?;
    kill_at(lab, "srv1", &with(disk), "enable SBD")?;
    says(lab, "srv1", &with(disk), 64, &["add --yes"])?;
    type_in(lab, &format!("{create} --yes"), "")?;
    begin_to_serve(lab)?;

    says(lab, "srv1", &format!("blkdiscard -fz {used}; {}", with(used)), 107, &["sbd_srv1 uses other disks"])?;
    sbd::cut_off_or_fence_the_other(lab)?;
    sbd::freeze_the_primary(lab, Comeback::AfterFailover)?;
    sbd::fail_to_stop_the_primary(lab, Comeback::AtOnce)?;
    sbd::lose_the_disk(lab, disk, 5)
}

/// Two nodes, their watchdogs, and a third machine's vote.
pub(crate) fn with_a_quorum_device(all: &Lab) -> Verdict {
    let ([commands], two) = (examples(PAGE, "A quorum device")?, &only(all, TWO));
    prepare(two, "pcs sbd corosync-qdevice")?;
    let create = "pgbaton create srv1 srv2 --sbd watchdog --qdevice";
    says(all, "srv1", &format!("{create} witness"), 107, &["corosync-qnetd does not answer on witness"])?;
    says(all, "srv1", &format!("{create} srv2"), 64, &["srv2 is a node"])?;
    type_in(all, commands, "")?;
    all.flush_disks();
    two.declare_final_cluster();
    begin_to_serve(two)?;
    sbd::lose_the_quorum_device(two, "witness")?;
    let old = two.primary()?;
    sbd::cut_off_the_primary(two, Comeback::AtOnce)?;
    sbd::assert_corosync_has_waited(two, &old)
}

/// The same with one disk, whose stall both nodes outlive.
pub(crate) fn with_a_disk_and_a_quorum_device(all: &Lab) -> Verdict {
    let ([commands], two, disk) = (examples(PAGE, "A quorum device")?, &only(all, TWO), SHARED_DISKS[0]);
    prepare(two, "pcs sbd corosync-qdevice")?;
    let hasty = format!("pgbaton create srv1 srv2 --sbd {disk} --qdevice witness --watchdog-timeout 15");
    says(all, "srv1", &hasty, 107, &["give --watchdog-timeout 35"])?;
    type_in(all, &commands.replace("--sbd watchdog", &format!("--sbd {disk} --watchdog-timeout 36")), "")?;
    all.flush_disks();
    two.declare_final_cluster();
    begin_to_serve(two)?;
    says(two, "srv2", &format!("sbd -d {disk} dump"), 0, &["(watchdog) : 36", "(msgwait) : 72"])?;
    says(two, "srv1", "journalctl -u sbd | grep distrusted", 1, &[])?;
    sbd::lose_the_disk(two, disk, 36)
}

/// A cluster that has only BMCs gets watchdogs later, and they take over from one that is dead.
pub(crate) fn with_two_levels(lab: &Lab) -> Verdict {
    let [create] = examples(PAGE, "IPMI with SBD")?;
    prepare(lab, "pcs")?;
    says(lab, "srv1", &format!("pgbaton create srv1 srv2 srv3 {FENCE}"), 0, &[])?;
    everywhere(lab, "apt-get install -y sbd")?;
    let (_, line) = create.split_once('\n').unwrap_or_default();
    says(lab, "srv1", &format!("{line} >/run/told"), 107, &["run the commands above"])?;
    everywhere(&only(lab, &["srv1"]), "grep -v '^note\\|^warn\\|^      ' /run/told | bash -e")?;
    lab.wait_for_full_strength()?;
    says(lab, "srv1", "crm_attribute --name stonith-enabled --update false", 0, &[])?;
    type_in(lab, create, "")?;
    begin_to_serve(lab)?;
    fall_back_on_sbd(lab)
}

/// The first level resets a standby. Then the primary's BMC dies with its network, and SBD does it.
fn fall_back_on_sbd(lab: &Lab) -> Verdict {
    let (primary, standby, client) = (lab.primary()?, lab.a_standby()?, busy_client(lab)?);
    passes(lab, &primary, &standby, "")?;
    demand(resets(&standby)? == 0, "the first level should have reset the standby")?;
    end(lab, client)?;
    let dead = format!("crm_resource -r fence_{primary} --set-parameter ip --parameter-value gone-ipmi");
    lab.expect(&primary, &dead, &[0])?;
    lab.wait_until_idle()?;
    sbd::freeze_the_primary(lab, Comeback::AtOnce)
}

/// All of it at once, and a node that joins later.
pub(crate) fn with_crmsh(all: &Lab) -> Verdict {
    let (two, three, disks) = (&only(all, TWO), &only(all, &FIVE[..3]), SHARED_DISKS.join(" "));
    everywhere(all, &format!("rm /usr/sbin/pcs\n{SSH}"))?;
    everywhere(&only(all, &["witness"]), "apt-get install -y corosync-qnetd")?;
    prepare(two, "crmsh sbd")?;
    let create = format!("pgbaton create srv1 srv2 --qdevice witness --sbd {disks} {FENCE}");
    says(all, "srv1", &format!("{create} --dry-run"), 0, &["get a certificate from witness", "fencing-level"])?;
    says(all, "srv1", &create, 0, &["then 70 s more"])?;
    begin_to_serve(two)?;

    install_packages(&only(all, &["srv3"]), "postgresql crmsh")?;
    says(all, "srv3", COPY, 0, &[])?;
    says(all, "srv1", &format!("pgbaton node add srv3 {FENCE}"), 107, &["srv3 has no /usr/sbin/sbd"])?;
    everywhere(&only(all, &["srv3"]), "apt-get install -y sbd")?;
    says(all, "srv1", &format!("pgbaton node add srv3 {FENCE}"), 0, &[])?;
    says(all, "srv3", "cibadmin -Q -o fencing-topology; corosync-qdevice-tool -s", 0, &["sbd_srv3", "Connected"])?;
    three.declare_final_cluster();
    assert_is_well(three)?;
    three.wait_until_all_in_sync(Rule::Any(1))?;
    fall_back_on_sbd(three)
}

fn start_delay(lab: &Lab) -> crate::error::Result<&'static str> {
    Ok(if is_virtual(lab)? { "SBD_DELAY_START=23" } else { "SBD_DELAY_START=18" })
}
