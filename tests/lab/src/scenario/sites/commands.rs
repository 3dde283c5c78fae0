//! What the administrator's commands say of two sites, and of mistakes in their configuration.

use super::{assert_no_rewind_or_clone, kept_anywhere};
use crate::cluster::created::PASSWORD;
use crate::cluster::sites::ARBITRATOR;
use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::harness::sites::{REFUSED, Site, demand, eventually};
use crate::node::disk::DEBIANS_TLS;
use crate::scenario::Verdict;

/// No machine of the lab has it.
const UNUSED_ADDRESS: &str = "192.0.2.99";

pub(crate) fn describe_both(lab: &Lab) -> Verdict {
    let (active, standby) = Site::by_role(lab)?;
    let ([primary, local], [leader, follower]) = (active.leader_and_follower()?, standby.leader_and_follower()?);
    for (node, role, other) in [(local, "active", "standby"), (follower, "standby", "primary")] {
        eventually("a status without issues", || lab.expect(node, "pgbaton status", &[0]))?;
        for command in ["status", "explain"] {
            let site = &lab.json(node, command)?["site"];
            demand(
                site["role"] == role && site["other_site"]["role"] == other,
                format!("{command} on {node}: {site}"),
            )?;
        }
        lab.wait_for_grade(node, &["site-ticket", "site-address", "other-site"], "ok")?;
    }
    active.assert_doctor_is_content()?;
    standby.assert_doctor_is_content()?;
    standby.wait_for_status(&["STANDBY SITE", active.place.address])?;
    assert_says(
        &lab.expect(leader, "pgbaton explain", &[0])?,
        &["If it gets the ticket", &format!("promote pgsql on {leader}")],
    )?;
    assert_says(&lab.expect(leader, "pgbaton switchover --yes", &[REFUSED])?, &["standby site"])?;

    for node in [primary, local, leader, follower] {
        for (path, server) in [("standby-leader", leader), ("primary", primary)] {
            let request = format!("printf 'GET /{path} HTTP/1.0\\r\\n\\r\\n' | pgbaton health --http");
            assert_says(&lab.type_in(node, &request)?.stdout, &[if node == server { " 200 " } else { " 503 " }])?;
        }
    }
    assert_metric(lab, primary, "pgbaton_site_ticket", "1")?;
    assert_metric(lab, leader, "pgbaton_site_ticket", "0")?;
    assert_metric(lab, leader, "pgbaton_standby_leader", "1")?;
    assert_metric(lab, follower, "pgbaton_standby_leader", "0")?;
    eventually("no lag", || assert_metric(lab, leader, "pgbaton_other_site_behind_bytes", "0"))?;
    lab.expect(leader, "pgbaton metrics | promtool check metrics", &[0]).map(drop)
}

/// As after a swap that was killed between its halves.
pub(crate) fn without_a_writer(lab: &Lab) -> Verdict {
    let (active, standby) = Site::by_role(lab)?;
    active.release()?;
    let issue = standby.wait_for_issue(standby.console(), "no-writer", &["the last primary was at the other site"])?;
    demand(issue["run_on"] == "other_site", issue.to_string())?;
    active.cure_issue(active.console(), "no-writer", &["the last primary was here"])?;
    standby.wait_until_it_follows()
}

fn assert_metric(lab: &Lab, node: &str, name: &str, value: &str) -> Verdict {
    let metrics = lab.run(node, &["pgbaton", "metrics"])?;
    let found = metrics.lines().find(|line| line.starts_with(name)).and_then(|line| line.rsplit(' ').next());
    demand(found == Some(value), format!("{name} on {node} should be {value}:\n{metrics}"))
}

/// None of these needs a local primary.
pub(crate) fn maintain_the_standby_site(lab: &Lab) -> Verdict {
    let (_, standby) = Site::by_role(lab)?;
    let [leader, follower] = standby.leader_and_follower()?;
    lab.expect(leader, "pgbaton pause --yes && pgbaton resume", &[0])?;
    for command in ["restart", "reinit"] {
        let server = lab.server_of(follower)?;
        lab.expect(leader, &format!("pgbaton {command} {follower} --yes"), &[0])?;
        standby.wait_until_it_follows()?;
        demand(lab.server_of(follower)? != server, format!("{command} has left the server running"))?;
    }
    Ok(())
}

/// A wrong address, another database and a missing ticket constraint are named, and nothing is changed.
pub(crate) fn refuse_mistakes(lab: &Lab) -> Verdict {
    let (active, standby) = Site::by_role(lab)?;
    let (primary, kept, activation) = (active.primary()?, kept_anywhere(lab)?, standby.activation_by_ssh()?);
    let (server, mut writers) = (lab.server_of(&primary)?, lab.writers_at_both_sites()?);
    standby.assert_refuses("activate --other-site-is-lost", &["other site takes writes"])?;

    start_another_database(lab)?;
    let stranger = lab.plan.node(ARBITRATOR)?.address.as_str();
    for (address, cause) in [(UNUSED_ADDRESS, "does not answer"), (stranger, "another database")] {
        standby.set("other_site", address)?;
        standby.wait_for_status(&[cause])?;
        standby.wait_until_idle()?;
        standby.assert_refuses(&activation, &[cause])?;
    }
    standby.place.nodes.iter().try_for_each(|node| standby.wait_for_words(node, "refuses the other site"))?;
    standby.set("other_site", active.place.address)?;
    standby.wait_until_it_follows()?;

    without_ticket_constraint(&active, || active.assert_refuses("release", &["no ticket constraint"]))?;
    // Pacemaker now tries to promote a second primary.
    standby.expect_failures_of("pgsql", "promote");
    let mark = standby.mark_logs()?;
    without_ticket_constraint(&standby, || standby.wait_until_logged(&mark, "no ticket constraint").map(drop))?;
    standby.clean_up_failures()?;
    standby.wait_until_it_follows()?;

    writers.assert_nothing_lost(&active)?;
    demand(lab.server_of(&primary)? == server, "the primary was disturbed")?;
    assert_no_rewind_or_clone(lab, &kept)
}

fn without_ticket_constraint(site: &Site, meanwhile: impl FnOnce() -> Verdict) -> Verdict {
    let constraint = site.run_somewhere(&["cibadmin", "--query", "--xpath", "//rsc_ticket"])?;
    site.change(&["cibadmin", "--delete", "--xpath", "//rsc_ticket"])?;
    let verdict =
        meanwhile().and_then(|()| site.wait_for_findings(site.console(), &["no ticket constraint"]).map(drop));
    site.change(&["cibadmin", "--create", "--scope", "constraints", "--xml-text", &constraint]).and(verdict)
}

/// It admits the replication role as the sites do.
fn start_another_database(lab: &Lab) -> Verdict {
    let tls = DEBIANS_TLS.map(|(name, value)| format!("-c {name}={value}")).join(" ");
    let script = &format!(
        "export PGDATA=/tmp/another; test ! -e $PGDATA || exit 0
        $0/initdb --username=replicator --auth=scram-sha-256 --pwfile=<(echo {PASSWORD}) --no-sync
        echo 'host replication,all all samenet scram-sha-256' >>$PGDATA/pg_hba.conf
        $0/pg_ctl --log=$PGDATA/log --options='-h 0.0.0.0 {tls}' start"
    );
    let bindir = lab.plan.bindir().display().to_string();
    lab.run(ARBITRATOR, &["runuser", "-u", "postgres", "--", "bash", "-ec", script, &bindir]).map(drop)
}
