//! A reloadable parameter is changed with Pacemaker's own tools, or by pgbaton's commands.

use std::time::Duration;

use crate::error::{Result, unexpected};
use crate::harness::operator::assert_says;
use crate::harness::{Lab, full_strength};
use crate::scenario::Verdict;
use crate::wait;

const LIMIT: Duration = Duration::from_secs(60);
const ENTRY: &str = "/usr/lib/ocf/resource.d/pgbaton/postgresql";
const CLUSTER: &str = "crm_attribute --name maintenance-mode";

/// Tells the story, after which exactly these nodes have a new postmaster.
pub(crate) fn restarts(lab: &Lab, expected: &[&String], story: &dyn Fn() -> Verdict) -> Verdict {
    let servers = || lab.nodes().iter().map(|node| lab.server_of(node)).collect::<Result<Vec<_>>>();
    let before = servers()?;
    story()?;
    lab.wait_for_full_strength()?;
    for ((node, before), after) in lab.nodes().iter().zip(before).zip(servers()?) {
        if expected.contains(&node) == (before == after) {
            return unexpected(format!(
                "only {expected:?} should restart; {node} ran since {before}, now since {after}"
            ));
        }
    }
    Ok(())
}

/// No server restarts, nothing fails, and the primary keeps its role and its address.
fn undisturbed(lab: &Lab, story: &dyn Fn(&str) -> Verdict) -> Verdict {
    let (primary, client) = (lab.primary()?, lab.writing_client()?);
    let stops = || lab.syslog(&primary).map(|log| log.matches("Result of stop operation for pgsql").count());
    let before = stops()?;
    restarts(lab, &[], &|| story(&primary))?;
    if stops()? != before {
        return unexpected("the address was stopped");
    }
    client.stop()?.assert_nothing_lost()?;
    lab.assert_primary(&primary)?;
    lab.assert_no_failures()
}

/// Sets the switch, sees that Pacemaker still knows the primary, and removes it.
fn maintenance(lab: &Lab, primary: &str, on: &str, off: &str) -> Verdict {
    let begun = lab.expect(primary, &format!("{on} >&2 && crm_resource --wait"), &[0]);
    let known = begun.and_then(|_| lab.wait_until_idle()).and_then(|()| lab.assert_primary(primary));
    lab.expect(primary, &format!("{off} >&2 && crm_resource --wait"), &[0])?;
    known
}

fn maintenance_by(lab: &Lab, primary: &str, attribute: &str) -> Verdict {
    maintenance(lab, primary, &format!("{attribute} --update true"), &format!("{attribute} --delete"))
}

fn every_maintenance(lab: &Lab, primary: &str) -> Verdict {
    let meta = "crm_resource --resource pgsql-clone --meta";
    maintenance_by(lab, primary, CLUSTER)?;
    maintenance(lab, primary, &format!("{meta} -p maintenance -v true"), &format!("{meta} -d maintenance"))?;
    maintenance_by(lab, primary, &format!("crm_attribute --node {primary} --name maintenance"))
}

pub(crate) fn then_maintenance(lab: &Lab) -> Verdict {
    undisturbed(lab, &|primary| {
        lab.set_parameter("keep_aside", "4")?;
        every_maintenance(lab, primary)
    })
}

/// A new DC has the history written anew, from what each controller remembers.
pub(crate) fn then_another_dc(lab: &Lab) -> Verdict {
    let dc = full_strength::elected_controller(&lab.primary()?)?;
    if dc == lab.primary()? {
        lab.switch_over_to(&lab.a_standby()?)?;
        lab.wait_for_full_strength()?;
    }
    restarts(lab, &[&dc], &|| {
        lab.set_parameter("keep_aside", "4")?;
        lab.stop_services(std::slice::from_ref(&dc))?;
        lab.wait_until("another DC", LIMIT, |state| state.dc.as_ref().is_some_and(|now| *now != dc))?;
        lab.start_services(&dc)
    })?;
    undisturbed(lab, &|primary| every_maintenance(lab, primary))
}

/// While the agent's entry on that node runs a line of shell before each `reload-agent`.
fn before_reloads(lab: &Lab, node: &str, line: &str, story: &dyn Fn() -> Verdict) -> Verdict {
    with_entry(lab, node, &format!("[ $1 != reload-agent ] || {line}"), story)
}

/// The same before every action.
pub(crate) fn with_entry(lab: &Lab, node: &str, line: &str, story: &dyn Fn() -> Verdict) -> Verdict {
    let script = format!("#!/bin/sh\n{line}\nexec /usr/sbin/pgbaton ocf $1");
    lab.expect(
        node,
        &format!("echo '{script}' >/root/entry && chmod 755 /root/entry && mount --bind /root/entry {ENTRY}"),
        &[0],
    )?;
    let told = story();
    lab.expect(node, &format!("umount --lazy {ENTRY}"), &[0])?;
    told
}

/// Maintenance begins before the second promotion, and ends.
fn overtake(lab: &Lab, primary: &str, attribute: &str, meanwhile: &dyn Fn() -> Verdict) -> Verdict {
    let forgotten = before_reloads(lab, primary, &format!("{attribute} --update true"), &|| {
        lab.change_parameter("pgsql", "keep_aside", "4")?;
        meanwhile()?;
        lab.wait_until_idle()
    });
    lab.expect(primary, &format!("{attribute} --delete >&2 && crm_resource --wait"), &[0])?;
    forgotten
}

/// Pacemaker then stops the address, until somebody does what pgbaton-settings(7) says.
pub(crate) fn overtaken_for_the_resource(lab: &Lab) -> Verdict {
    let (primary, meta) = (lab.primary()?, "crm_resource --resource pgsql-clone --meta");
    restarts(lab, &[], &|| {
        let cured = before_reloads(lab, &primary, &format!("{meta} -p maintenance -v true"), &|| {
            lab.change_parameter("pgsql", "keep_aside", "4")?;
            lab.wait_until("a stopped address", LIMIT, |state| state.address.is_none())?;
            lab.expect(&primary, &format!("crm_resource --refresh -r pgsql -N {primary}"), &[0])?;
            lab.wait_until("the address", LIMIT, |state| state.address.as_ref() == Some(&primary)).map(drop)
        });
        lab.expect(&primary, &format!("{meta} -d maintenance >&2"), &[0]).and(cured)
    })?;
    lab.assert_primary(&primary)?;
    lab.assert_no_failures()
}

/// Pacemaker then picks a standby, which has the primary probed.
pub(crate) fn overtaken_on_one_node(lab: &Lab) -> Verdict {
    let (primary, mark) = (lab.primary()?, lab.mark_logs()?);
    let remembered = || {
        lab.wait_until_logged(&mark, "having it probed")?;
        lab.wait_for_primary_on(&primary).map(drop)
    };
    restarts(lab, &[], &|| {
        overtake(lab, &primary, &format!("crm_attribute --node {primary} --name maintenance"), &remembered)
    })?;
    lab.assert_primary(&primary)?;
    lab.assert_no_failures()
}

/// By maintenance of the whole cluster. Then changes follow each other without a pause.
pub(crate) fn overtaken(lab: &Lab) -> Verdict {
    undisturbed(lab, &|primary| {
        let forgotten = || lab.wait_until("a forgotten role", LIMIT, |state| state.promoted.is_empty()).map(drop);
        overtake(lab, primary, CLUSTER, &forgotten)?;
        let changes =
            "for n in $(seq 5 24); do crm_resource -r pgsql -p keep_aside -v $n >/dev/null; sleep 0.$((n % 10)); done";
        lab.expect(primary, &format!("{changes}; crm_resource --wait"), &[0])?;
        maintenance_by(lab, primary, CLUSTER)?;
        maintenance(
            lab,
            primary,
            "crm_resource -r pgsql -p keep_aside -v 4 >&2 && pgbaton pause --yes",
            "pgbaton resume --yes",
        )
    })
}

/// The old primary of a switchover gets no `reload-agent`.
pub(crate) fn takes_effect(lab: &Lab) -> Verdict {
    lab.switch_over_to(&lab.a_standby()?)?;
    lab.wait_for_full_strength()?;
    undisturbed(lab, &|primary| {
        lab.set_parameters(&[("slots", "yes"), ("follow", "promoted"), ("sync", "on")])?;
        lab.wait_for_slots()?;
        lab.wait_for_words(primary, "primary, 2 of 2 in sync")?;
        wait::until_true("standbys that follow by name", LIMIT, || Ok(lab.assert_all_follow(primary).is_ok()))?;
        lab.set_parameters(&[("slots", "no"), ("follow", "conninfo"), ("sync", "off")])?;
        lab.wait_until_nothing_is_left_of_sync(None)?;
        lab.nodes().iter().try_for_each(|node| {
            wait::until_true("no slots", LIMIT, || {
                Ok(lab.sql(node, "select count(*) from pg_replication_slots")? == "0")
            })?;
            lab.sql(node, "alter system reset primary_conninfo")?;
            lab.have_files_read(node)
        })
    })
}

/// Only that standby is recovered.
pub(crate) fn fails_on_a_standby(lab: &Lab) -> Verdict {
    let (primary, standby) = (lab.primary()?, lab.a_standby()?);
    // Its last operation may be a demotion.
    lab.restart_instance(&standby)?;
    lab.wait_for_full_strength()?;
    lab.expect_failure("reload-agent", &standby);
    restarts(lab, &[&standby], &|| before_reloads(lab, &standby, "exit 1", &|| lab.set_parameter("keep_aside", "4")))?;
    maintenance_by(lab, &primary, CLUSTER)
}

/// Pacemaker notes at a start whether the agent can reload: on no node, on all, and on the standbys only.
pub(crate) fn after_an_upgrade(lab: &Lab) -> Verdict {
    const OLDER: &str = r#"[ $1 != meta-data ] || { /usr/sbin/pgbaton ocf $1 | sed "/name=.reload-agent/d"; exit; }"#;
    let start_older = |node: &str| {
        with_entry(lab, node, OLDER, &|| {
            lab.restart_instance(node)?;
            lab.wait_for_full_strength()?;
            // The CIB merges a new result into the old one, which has the present agent's support.
            lab.expect(node, &format!("crm_resource --refresh -r pgsql -N {node} && crm_resource --wait"), &[0])?;
            lab.wait_for_full_strength()
        })
    };
    let promote = |node: &str| lab.switch_over_to(node).and_then(|()| lab.wait_for_full_strength());
    let change = |expected: &[&String], value: &str| {
        let code = if expected.is_empty() { 0 } else { 107 };
        let said = lab.expect(&lab.primary()?, "pgbaton settings set work_mem=5MB --dry-run", &[code])?;
        expected.iter().try_for_each(|node| assert_says(&said, &[&format!("restart pgsql on {node}")]))?;
        restarts(lab, expected, &|| lab.set_parameter("keep_aside", value))
    };
    let [old, new, other] = lab.cast()?;
    start_older(&new)?;
    promote(&new)?;
    start_older(&old)?;
    start_older(&other)?;
    change(&Vec::from_iter(&lab.nodes()), "4")?;
    change(&[], "5")?;

    let next = lab.a_standby()?;
    start_older(&next)?;
    promote(&next)?;
    change(&[&next], "6")?;
    lab.assert_no_failures()
}

/// After a refresh, a cleanup and a restart of Pacemaker in maintenance mode. Each leaves the result of a probe.
pub(crate) fn after_probes(lab: &Lab) -> Verdict {
    const LEFT: &str = "cibadmin --query | grep -E 'pgbaton_changed_at|#pgbaton_0'";
    let [primary, standby, other] = lab.cast()?;
    let types = |line: &str| lab.expect(&other, line, &[0]).map(drop);
    let refresh = |option: &str| types(&format!("crm_resource --refresh -r pgsql {option} && crm_resource --wait"));
    lab.take_back_later("settings")?;
    lab.take_back_later("hba")?;
    undisturbed(lab, &|_| {
        refresh("")?;
        // As if an earlier command had been killed after its first step.
        types(&format!("attrd_updater -n 'fail-count-pgsql#pgbaton_0' -U -1 -N {primary}"))?;
        types("pgbaton hba add 'host shop app 198.51.100.0/24 scram-sha-256' --yes")
    })?;

    restarts(lab, &[], &|| {
        types(&format!("{CLUSTER} --update true && crm_resource --wait"))?;
        let restarted = lab.stop_services(&lab.nodes()).and_then(|()| {
            lab.nodes().iter().try_for_each(|node| lab.start_services(node))?;
            lab.wait_until("all probes", LIMIT, |state| state.promoted.len() + state.unpromoted.len() == 3)
        });
        types(&format!("{CLUSTER} --delete && crm_resource --wait")).and(restarted.map(drop))?;
        lab.wait_for_full_strength()?;
        types("pgbaton settings set work_mem=7MB --yes")?;
        assert_says(&lab.sql(&primary, "show work_mem")?, &["7MB"])
    })?;

    restarts(lab, &[&primary, &standby], &|| {
        refresh("")?;
        types(&format!("pgbaton restart {primary} {standby} --in-place --yes"))
    })?;

    lab.expect_failure("asyncmon", &standby);
    types(&format!("crm_resource --fail -r pgsql -N {standby} && sleep 3 && crm_resource --wait"))?;
    lab.wait_for_full_strength()?;
    restarts(lab, &[&standby], &|| {
        types(&format!("crm_resource --cleanup -r pgsql -N {standby} && crm_resource --wait"))?;
        lab.wait_for_full_strength()?;
        types(&format!("pgbaton reinit {standby} --yes"))
    })?;
    lab.expect(&other, LEFT, &[1])?;
    lab.assert_primary(&primary)
}

/// One node has a mistake in its files, and then an agent that does not know the request.
pub(crate) fn by_command(lab: &Lab) -> Verdict {
    let [primary, standby, other] = lab.cast()?;
    let types = |line: &str, code, phrases: &[&str]| assert_says(&lab.expect(&other, line, &[code])?, phrases);
    let loaded_at = |node: &str| lab.sql(node, "select pg_conf_load_time()");
    undisturbed(lab, &|_| {
        let before = loaded_at(&primary)?;
        types("pgbaton reload --dry-run --json", 0, &["planned"])?;
        types("pgbaton reload nowhere", 68, &[])?;
        assert_says(&loaded_at(&primary)?, &[&before])?;

        lab.configure(&standby, "work_mem = much")?;
        let told = types("pgbaton reload", 1, &[&format!("{standby} refuses"), &format!("{primary}: reloaded")]);
        lab.configure(&standby, "")?;
        told?;
        if loaded_at(&primary)? == before {
            return unexpected(format!("{primary} has not reloaded"));
        }

        let line = format!("pgbaton reload {standby}");
        types(&line, 0, &[&format!("{standby}: reloaded")])
    })
}
