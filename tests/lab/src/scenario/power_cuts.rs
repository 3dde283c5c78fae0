//! Power cuts at the moments just after pgbaton has written something. What it has not flushed is lost then.

use std::fs;
use std::time::{Duration, Instant};

use super::Verdict;
use super::operator::backups::{assert_orders, back_up, expect_restarts_of_standbys, set_up};
use super::readme_from_bare_machines::PASSWORDS;
use super::setup::{FENCE, assert_is_well, install_packages};
use super::wal_is_gone::outlast_its_wal;
use crate::cluster::build::wait_for_systemd;
use crate::error::{Result, unexpected};
use crate::harness::Lab;
use crate::harness::sites::{Site, demand};
use crate::harness::sync::Rule;
use crate::node::power_cut::Disks;
use crate::wait::{self, Seen};
use crate::{paths, switch};

const LIMIT: Duration = Duration::from_secs(240);

/// Runs the command $0, and cuts the node's power when it prints a step that no earlier run has printed. The step before
/// has then just ended. `/var/log` survives.
const CUT_AT_A_NEW_STEP: &str = r#"cd /var/log; touch seen; : >said; eval "$0 >>said 2>&1 &"
    while kill -0 $! 2>/dev/null; do
        step=$(sed -En 's/^[0-9:]{8}\.[0-9]  //; T; s/[0-9A-F]*[0-9][0-9A-F./]*/N/g; p' said | grep -vxFf seen -m1)
        [ -n "$step" ] && echo "$step" >>seen && fence_lab -o off -n $(hostname)
        sleep 0.02
    done
    wait $!; code=$?; cat said; exit $code"#;

/// In the volume and beside the CIB.
pub(super) fn loses_what_was_not_flushed(lab: &Lab) -> Verdict {
    if lab.plan.disks == Disks::Directories {
        lab.remark("nothing is lost without loop devices".to_owned());
        return Ok(());
    }
    let (node, places) = (lab.a_standby()?, format!("{} /var/lib/pacemaker/cib", lab.plan.volume().display()));
    let in_each = |commands: &str| format!("for place in {places}; do cd $place; {commands}; done");
    let (flushed, unflushed) = (in_each("echo kept >flushed; sync flushed ."), in_each("echo lost >unflushed"));
    lab.run(&node, &["bash", "-ec", &format!("{flushed}; {unflushed}")])?;
    lab.power_off(&node)?;
    wait::until_true("its fencing", LIMIT, || lab.has_power(&node))?;
    lab.wait_for_full_strength()?;
    let found =
        lab.run(&node, &["bash", "-c", &in_each("cat flushed unflushed 2>/dev/null; rm -f flushed unflushed")])?;
    // XFS may keep the length of a file without its blocks.
    demand(found.replace('\0', "") == "kept\nkept\n", format!("only what was flushed should be there: {found:?}"))
}

/// Repeats the command until it has run to its end, and cuts the power once more right after that. `is_done` tells
/// whether a refusal means that an earlier run has finished the work.
fn cut_at_every_step(lab: &Lab, node: &str, line: &str, is_done: &dyn Fn() -> bool) -> Verdict {
    let mut cuts = 1;
    lab.run(node, &["rm", "-f", "/var/log/seen"])?;
    while wait::until(&format!("progress of `{line}`"), LIMIT, || attempt(lab, node, line, is_done))? {
        cuts += 1;
        boot(lab, node)?;
    }
    lab.power_off(node)?;
    lab.remark(format!("{cuts} cuts in {}", line.split(' ').skip(1).take(3).collect::<Vec<_>>().join(" ")));
    boot(lab, node)
}

/// Whether the power was cut. A node that has just booted may refuse for a while.
fn attempt(lab: &Lab, node: &str, line: &str, is_done: &dyn Fn() -> bool) -> Result<Seen<bool>> {
    let boots = lab.boots();
    let output = lab.try_run(node, &["bash", "-c", &format!("{PASSWORDS}\n{CUT_AT_A_NEW_STEP}"), line], LIMIT);
    if lab.boots().get(node) != boots.get(node) {
        lab.expect_fencing(node);
        return Ok(Seen::Yes(true));
    }
    let output = output?;
    Ok(if output.code == 0 || (output.code == 107 && is_done()) {
        Seen::Yes(false)
    } else {
        Seen::NotYet(format!("exit code {}: {}{}", output.code, output.stdout, output.stderr))
    })
}

/// A node that the others have missed is booted by its fencing, once `create` has made its device.
fn boot(lab: &Lab, node: &str) -> Verdict {
    // The others may not have noticed the cut yet, or have.
    let is_member = || {
        lab.state().is_ok_and(|state| state.quorum && state.online.iter().chain(&state.unclean).any(|it| it == node))
    };
    let has_device = || lab.run_somewhere(&["crm_resource", "--query-xml", "-r", &format!("fence_{node}")]).is_ok();
    if is_member() && has_device() {
        wait::until_true("its fencing", LIMIT, || lab.has_power(node))?;
    }
    lab.power_on(node)?;
    if lab.plan.systemd { wait_for_systemd(node) } else { Ok(()) }
}

pub(super) fn in_prepare_and_create(lab: &Lab) -> Verdict {
    install_packages(lab, "postgresql pacemaker pcs")?;
    let (here, never) = ("srv1", &|| false);
    cut_at_every_step(lab, here, "pgbaton node prepare --address 192.0.2.100", never)?;
    wait::until("the server", LIMIT, || lab.sql(here, "create table orders as select 1 as n").map(Seen::Yes))?;
    cut_at_every_step(lab, "srv2", "pgbaton node prepare --from srv1", never)?;
    cut_at_every_step(lab, here, &format!("pgbaton create srv1 srv2 {FENCE} --yes"), never)?;
    lab.wait_for_full_strength_within(LIMIT)?;
    lab.wait_until_all_in_sync(Rule::Any(1))?;
    lab.clean_up_failures()?;
    lab.wait_until_all_is_well(here)?;
    assert_is_well(lab)?;
    assert_orders(lab, &lab.nodes(), 1)
}

pub(super) fn in_a_restore(lab: &Lab) -> Verdict {
    set_up(lab)?;
    let [primary, here, _] = &lab.cast()?;
    lab.sql(primary, "create table orders as select 1 as n")?;
    back_up(lab)?;
    lab.sql(primary, "select pg_create_restore_point('before'); insert into orders values (2)")?;
    lab.flush_disks();
    cut_at_every_step(lab, here, "pgbaton restore --name before --yes", &|| false)?;
    expect_restarts_of_standbys(lab, here);
    let is_accepted = || lab.primary().is_ok();
    cut_at_every_step(lab, here, "pgbaton restore --accept --yes", &is_accepted)?;
    lab.wait_for_full_strength_within(LIMIT)?;
    assert_orders(lab, &lab.nodes(), 1)
}

pub(super) fn in_an_activation(lab: &Lab) -> Verdict {
    let (old, new) = Site::by_role(lab)?;
    old.use_sync_at_both()?;
    let (activate, mut writers) = (new.activation_by_ssh()?, lab.writers_at_both_sites()?);
    lab.flush_disks();
    writers.wait_for_rows_of(&old.nodes())?;
    cut_at_every_step(&new, new.console(), &format!("pgbaton site {activate} --yes"), &|| new.primary().is_ok())?;
    new.wait_for_full_strength_within(LIMIT)?;
    old.wait_until_it_follows()?;
    writers.wait_for_rows_of(&new.nodes())?;
    writers.assert_nothing_lost(&new)
}

pub(super) fn in_a_rewind(lab: &Lab) -> Verdict {
    lab.keep_much_wal()?;
    let (before, client) = (lab.kept_on(&lab.primary()?)?, lab.writing_client()?);
    let (old, _) = lab.replace_primary(&client)?;
    client.wait_for_rows(50)?;
    let report = client.stop()?;
    cut_in_every_phase(lab, &old)?;
    report.assert_no_two_writers()?;
    lab.assert_keeps_what_was_lost(&lab.first_kept_since(&old, &before)?, &report)?;
    assert_has_all_rows(lab, &old)
}

pub(super) fn in_a_clone(lab: &Lab) -> Verdict {
    lab.set_parameter("rejoin", "clone")?;
    lab.wait_for_full_strength()?;
    let (away, client) = (lab.a_standby()?, lab.writing_client()?);
    let before = lab.kept_on(&away)?;
    outlast_its_wal(lab, &client, &away)?;
    client.stop()?.assert_nothing_lost()?;
    cut_in_every_phase(lab, &away)?;
    demand(lab.first_kept_since(&away, &before)?.is_whole(), format!("{away} should keep its old data directory"))?;
    assert_has_all_rows(lab, &away)
}

/// Boots the node, and cuts its power whenever its marker enters another phase, and when the marker is removed.
fn cut_in_every_phase(lab: &Lab, node: &str) -> Verdict {
    let marker = paths::volume(node).join(format!("{}.rejoin", paths::DATA_DIRECTORY));
    let phase = || {
        let marker: serde_json::Value = serde_json::from_slice(&fs::read(&marker).ok()?).ok()?;
        marker["phase"].as_str().map(str::to_owned)
    };
    let (group, end) = (switch::group(node)?, Instant::now() + 2 * LIMIT);
    let mut seen: Vec<Option<String>> = Vec::new();
    lab.boots_after_fencing(node)?;
    lab.power_on(node)?;
    while !seen.contains(&None) {
        let now = phase();
        if !seen.contains(&now) && (now.is_some() || !seen.is_empty()) {
            group.freeze()?;
            lab.power_off(node)?;
            seen.push(now);
            boot(lab, node)?;
        } else if Instant::now() > end {
            return unexpected(format!("the rejoin of {node} does not end; it was cut in {seen:?}"));
        }
        std::thread::sleep(Duration::from_millis(1));
    }
    lab.remark(format!("cut in {}, and at the end", seen.into_iter().flatten().collect::<Vec<_>>().join(", ")));
    lab.wait_for_full_strength_within(LIMIT)
}

fn assert_has_all_rows(lab: &Lab, node: &str) -> Verdict {
    lab.wait_until_all_caught_up()?;
    let sum = "select count(*), md5(string_agg(client || ' ' || n, ',' order by client, n)) from lab.rows";
    demand(lab.sql(node, sum)? == lab.sql(&lab.primary()?, sum)?, format!("{node} has other rows than the primary"))
}
