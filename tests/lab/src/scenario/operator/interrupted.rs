//! Every command that changes something is interrupted at each of its steps, and repeated.
//!
//! A command runs again and again. As soon as it prints a step that no earlier run has printed, it gets Ctrl-C or a hangup,
//! as from a terminal. It must end by itself and tell the state of the database, and a repetition must finish its work.

use std::time::Duration;

use super::backups::{back_up, set_up};
use crate::error::{Result, unexpected};
use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::harness::sites::{Site, demand};
use crate::scenario::Verdict;
use crate::scenario::readme_from_bare_machines::PASSWORDS;
use crate::scenario::setup::{assert_is_well, install_packages};

const LIMIT: Duration = Duration::from_secs(400);
const SIGNALS: [&str; 2] = ["INT", "HUP"];
/// Done, unfinished, refused and under way.
const CODES: [i32; 4] = [0, 1, 107, 124];

/// $0 is the signal and $1 the command. Steps that differ only in numbers count as one. Not every command
/// prints its first, which begins when it holds back the signals. The mask does not show that, since they are also
/// blocked for a moment whenever the turn is taken; the handler of SIGTERM does.
const INTERRUPT: &str = r#"touch /run/seen; : >/run/said; set -m; eval "$1 >>/run/said 2>&1 &"
    while kill -0 $! 2>/dev/null; do
        step=$(sed -En 's/^[0-9:]{8}\.[0-9]  //; T; s/[0-9A-F]*[0-9][0-9A-F./]*/N/g; p' /run/said | grep -vxFf /run/seen -m1)
        grep -qsx pgbaton /proc/$!/comm && grep -qs '^SigCgt.*4...$' /proc/$!/status &&
            ! grep -qx beginning /run/seen && step=beginning
        [ -n "$step" ] && echo "$step" >>/run/seen && kill -$0 -$! && echo "signal at: $step" && break
        sleep 0.02
    done
    wait $!; code=$?; cat /run/said; exit $code"#;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Cluster,
    Drains,
    Backups,
    Sites,
    Bare,
}

struct Row {
    stage: Stage,
    /// Where it is typed.
    node: &'static str,
    line: &'static str,
    /// Succeeds there once the command has done its work, and fails before.
    proof: &'static str,
    /// Restores the state before it, so that its later steps are reached too. Without that, the runs only go on.
    undo: Option<&'static str>,
}

const fn row(stage: Stage, node: &'static str, line: &'static str, proof: &'static str, undo: &'static str) -> Row {
    Row { stage, node, line, proof, undo: if undo.is_empty() { None } else { Some(undo) } }
}

const CREATE: &str = "pgbaton create srv1 srv2 --fence fence_ipmilan ip=%n-ipmi username=admin lanplus=1 --yes";
const ADD: &str = "pgbaton node add srv3 --fence fence_ipmilan ip=%n-ipmi username=admin lanplus=1";
/// A command that has stopped watching leaves the rest to Pacemaker.
const PROMOTED: &str = "timeout $PATIENCE sh -c 'until crm_mon -1 | grep Promoted:; do sleep 1; done'";
const DRAIN: &str = "pgbaton node drain srv1 --grace 1s --yes";
const RETURN: &str = "pgbaton node return srv1 --yes";
const RESTORE: &str = "pgbaton restore --latest --yes";
const ACCEPT: &str = "pgbaton restore --accept --yes";

const RELOADED: &str = r#"everywhere "pg_conf_load_time() > '$(cat /run/before)'""#;
const RESTARTED: &str = r#"everywhere "pg_postmaster_start_time() > '$(cat /run/before)'""#;
const HAS_KEPT_ANOTHER: &str = "kept | grep -vxFf /run/kept";
/// The server that shows a restore for inspection takes no client from the network.
const RECOVERED: &str = r#"sql "current_setting('listen_addresses') = ''""#;
/// For the rows: `sql` asks the node's own server, `everywhere` all three, and `kept` names what the node has kept aside.
const FUNCTIONS: &str = r#"PATIENCE=60
    sql() { runuser -u postgres -- psql -XAtc "select $1" | grep -x t; }
    everywhere() { for n in srv1 srv2 srv3; do psql -h $n -U postgres -XAtc "select $1" | grep -x t || return; done; }
    kept() { find /var/lib/postgresql/*/ -maxdepth 1 -type d -name 'main.kept*' | sort; }"#;
/// Notes the state before a command, for its proof.
const NOTE: &str = "date --iso-8601=ns | tr , . >/run/before; kept >/run/kept; true";

#[rustfmt::skip]
const TABLE: &[Row] = {
    use Stage::{Backups, Bare, Cluster, Drains, Sites};
    &[
        row(Cluster, "srv2", "pgbaton switchover --to srv2 --yes", "sql 'not pg_is_in_recovery()'", "pgbaton switchover --to srv1 --yes"),
        row(Cluster, "srv1", "pgbaton settings set work_mem=7MB --yes", "sql \"current_setting('work_mem') = '7MB'\"", "pgbaton settings unset work_mem --yes"),
        row(Cluster, "srv1", "pgbaton hba add 'host a b all md5' --yes", "sql \"exists (select from pg_hba_file_rules where user_name = '{b}')\"", "pgbaton hba unset --yes"),
        row(Cluster, "srv1", "pgbaton reload", RELOADED, "true"),
        row(Cluster, "srv1", "pgbaton pause --yes", "pgbaton status | grep -i paused", "pgbaton resume"),
        row(Cluster, "srv1", "pgbaton resume", "! pgbaton status | grep -i paused", "pgbaton pause --yes"),
        row(Cluster, "srv1", "pgbaton restart --yes", RESTARTED, "true"),
        row(Cluster, "srv1", "pgbaton drill srv3 --yes", "crm_attribute -t nodes -N srv3 -n pgbaton_drilled -G", "crm_attribute -t nodes -N srv3 -n pgbaton_drilled -D"),
        row(Cluster, "srv2", "pgbaton reinit srv2 --yes", HAS_KEPT_ANOTHER, "true"),
        row(Cluster, "srv2", "pgbaton kept remove $(head -1 /run/kept) --yes", "kept | diff - <(sed 1d /run/kept)", ""),
        row(Drains, "srv2", DRAIN, "pgbaton status | grep 'srv1 is drained'", RETURN),
        row(Drains, "srv2", RETURN, "pgbaton status >/run/told && ! grep drained /run/told", DRAIN),
        row(Backups, "srv1", RESTORE, RECOVERED, "pgbaton restore --cancel --yes"),
        row(Backups, "srv1", "pgbaton restore --cancel --yes", PROMOTED, RESTORE),
        row(Backups, "srv1", ACCEPT, PROMOTED, RESTORE),
        row(Sites, "b1", "pgbaton site activate --via 'ssh root@192.0.2.11' --yes", PROMOTED, "pgbaton site release --yes >/run/told && ssh root@192.0.2.11 pgbaton site activate --yes --token $(sed -n 's/^token: //p' /run/told)"),
        row(Sites, "a1", "pgbaton site release --yes", "! crm_mon -1 | grep Promoted:", "pgbaton site activate --yes"),
        row(Bare, "srv1", "pgbaton node prepare --address 192.0.2.100", "sql \"to_regrole('replicator') is not null\"", ""),
        row(Bare, "srv2", "pgbaton node prepare --from srv1", "ls /var/lib/postgresql/*/main/standby.signal", ""),
        row(Bare, "srv1", CREATE, PROMOTED, ""),
        row(Bare, "srv3", "pgbaton node prepare --from srv1", "ls /var/lib/postgresql/*/main/standby.signal", ""),
        row(Bare, "srv1", ADD, "sql '(select count(*) = 2 from pg_stat_replication)'", ""),
        row(Bare, "srv1", "pgbaton node remove srv3 --yes", "! crm_node -l | grep srv3", ""),
    ]
};

pub(crate) fn in_a_cluster(lab: &Lab) -> Verdict {
    take_rows(lab, Stage::Cluster, &|row| {
        let is_resumed = row.line == "pgbaton resume";
        lab.type_in(row.node, if is_resumed { "pgbaton pause --yes" } else { "pgbaton resume" })?;
        if is_resumed { Ok(()) } else { settle_on_srv1(lab) }
    })
}

/// The rows name their nodes, and how often an earlier one has moved the primary depends on when its signals came.
fn settle_on_srv1(lab: &Lab) -> Verdict {
    lab.wait_for_full_strength()?;
    if lab.primary()? == "srv1" {
        return Ok(());
    }
    shell(lab, "srv2", "pgbaton switchover --to srv1 --yes")?;
    lab.wait_for_full_strength()
}

/// The drained node has the primary, so that a drain takes all its steps.
pub(crate) fn in_a_drain(lab: &Lab) -> Verdict {
    take_rows(lab, Stage::Drains, &|row| {
        if row.line == RETURN { shell(lab, row.node, DRAIN).map(drop) } else { settle_on_srv1(lab) }
    })?;
    shell(lab, "srv2", RETURN)?;
    lab.assert_no_failures()
}

pub(crate) fn in_a_restore(lab: &Lab) -> Verdict {
    set_up(lab)?;
    back_up(lab)?;
    take_rows(lab, Stage::Backups, &|row| {
        if row.line == RESTORE { lab.wait_for_full_strength() } else { shell(lab, row.node, RESTORE).map(drop) }
    })?;
    // The last row is undone by another restore, which keeps the resource stopped until somebody decides on it.
    shell(lab, "srv1", ACCEPT).map(drop)
}

pub(crate) fn at_two_sites(lab: &Lab) -> Verdict {
    let (_, standby) = Site::by_role(lab)?;
    standby.activation_by_ssh()?;
    take_rows(lab, Stage::Sites, &|_| standby.wait_until_it_follows())
}

pub(crate) fn on_bare_machines(lab: &Lab) -> Verdict {
    install_packages(lab, "postgresql pacemaker pcs")?;
    crate::scenario::setup::only(lab, &["srv1", "srv2"]).declare_final_cluster();
    take_rows(lab, Stage::Bare, &|row| {
        if row.line == CREATE {
            return while_a_device_is_checked(lab, row.node);
        }
        if row.line.contains("remove") { assert_is_well(lab) } else { Ok(()) }
    })
}

/// That check prints no step, so a fence agent that does not answer sends the signal itself.
fn while_a_device_is_checked(lab: &Lab, node: &str) -> Verdict {
    let line = r#"printf '#!/bin/sh\n[ $# != 0 ] || { kill -INT $PPID; sleep 60; }\n' >/usr/sbin/fence_silent
        chmod +x /usr/sbin/fence_silent
        pgbaton create srv1 srv2 --fence fence_silent --yes; echo "exit code $?""#;
    assert_says(&shell(lab, node, line)?, &["the command was interrupted", "exit code 107"])
}

fn shell(lab: &Lab, node: &str, line: &str) -> Result<String> {
    let output = lab.try_run(node, &["bash", "-c", &format!("{PASSWORDS}\n{FUNCTIONS}\n{line}")], LIMIT)?;
    let said = output.stdout + &output.stderr;
    if output.code == 0 {
        Ok(said)
    } else {
        unexpected(format!("`{line}` on {node} ended with {}:\n{said}", output.code))
    }
}

/// `settle` waits until a row's command can begin.
fn take_rows(lab: &Lab, stage: Stage, settle: &dyn Fn(&Row) -> Verdict) -> Verdict {
    for row in TABLE.iter().filter(|row| row.stage == stage) {
        // The setup's commands print each step before they take it. Held signals do not show their beginning:
        // `create` also holds them while it checks a fence device, and is rightly ended by one that follows the check.
        shell(lab, row.node, if stage == Stage::Bare { "echo beginning >/run/seen" } else { "rm -f /run/seen" })?;
        settle(row)?;
        note_undone(lab, row)?;
        let mut count = 0;
        loop {
            if row.line.contains("drill") {
                // By the interrupted run, and by its repetition.
                lab.expect_drill("srv3");
                lab.expect_drill("srv3");
            }
            let (was_interrupted, code) = interrupt(lab, row, SIGNALS[count % 2])?;
            count += usize::from(was_interrupted);
            match row.undo {
                None if code == 0 => break,
                None => {}
                Some(undo) => {
                    if code != 0 {
                        // A drill is repeated once its node is back.
                        if row.line.contains("drill") {
                            settle(row)?;
                            lab.wait_until_all_is_well(row.node)?;
                        }
                        // A command whose work is done may refuse.
                        let is_done = shell(lab, row.node, row.proof).is_ok();
                        shell(lab, row.node, &format!("{} || {{ [ $? = 107 ] && {is_done}; }}", row.line))?;
                    }
                    shell(lab, row.node, row.proof)?;
                    shell(lab, row.node, undo)?;
                    settle(row)?;
                    if !was_interrupted {
                        break;
                    }
                    note_undone(lab, row)?;
                }
            }
        }
        if row.undo.is_none() {
            shell(lab, row.node, row.proof)?;
        }
        demand(count > 0, format!("no signal has reached `{}`", row.line))?;
        lab.remark(format!("{count} in {}", row.line.split(' ').skip(1).take(2).collect::<Vec<_>>().join(" ")));
    }
    Ok(())
}

/// A proof that holds before its command would prove nothing.
fn note_undone(lab: &Lab, row: &Row) -> Verdict {
    shell(lab, row.node, NOTE)?;
    let holds = shell(lab, row.node, &format!("PATIENCE=1\n{}", row.proof)).is_ok();
    demand(!holds, format!("`{}` holds before `{}`", row.proof, row.line))
}

/// Returns whether there was a new step, and the exit code.
fn interrupt(lab: &Lab, row: &Row, signal: &str) -> Result<(bool, i32)> {
    let output =
        lab.try_run(row.node, &["bash", "-c", &format!("{PASSWORDS}\n{INTERRUPT}"), signal, row.line], LIMIT)?;
    let was_interrupted = output.stdout.starts_with("signal at: ");
    if !CODES.contains(&output.code) || (output.code != 0 && !was_interrupted) {
        return unexpected(format!("`{}` ended with {} (SIG{signal}):\n{}", row.line, output.code, output.stdout));
    }
    // Before the resource exists there is no state to tell.
    if was_interrupted && row.stage != Stage::Bare {
        assert_says(&output.stdout, &["now: "])?;
    }
    Ok((was_interrupted, output.code))
}
