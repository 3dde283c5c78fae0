//! The demonstrations, under writing clients: a switchover behind PgBouncer and the loss of the primary's node; and for
//! two sites a swap, the loss of a site and the way back.

use crate::cluster::build::Wish;
use crate::cluster::created::CREATED;
use crate::error::Result;
use crate::harness::pgbouncer::{Pgbouncer, Unharmed};
use crate::harness::sites::{self, Site, eventually};
use crate::harness::{Lab, Report, full_strength};

pub(crate) fn show(wish: &Wish) -> Result<()> {
    let how = match wish.example.as_str() {
        CREATED => "as pgbaton node prepare and pgbaton create make it".to_owned(),
        example => format!("with pcs-examples/{example}.sh"),
    };
    println!("building a cluster of {} {how} ...", wish.nodes.join(", "));
    let lab = full_strength::build_anew(wish)?;
    println!("starting PgBouncer with packaging/examples/pgbouncer.ini ...");
    let [pooler] = lab.pgbouncers(&lab.a_standby()?, [""])?;
    let (pooled, direct) = switch_over(&lab, &pooler)?;
    let lost = lose_the_primarys_node(&lab)?;
    println!("\nWhat pgbench saw of the switchover, behind PgBouncer:\n  {pooled}");
    sum_up(&[("switchover", direct), ("loss of a node", lost)]);
    Ok(())
}

pub(crate) fn show_sites(wish: &Wish) -> Result<()> {
    println!("building two clusters, of a1, a2 and of b1, b2, with pcs-examples/two-sites.sh ...");
    let (a, b) = Site::by_role(&sites::build_anew(wish)?)?;
    println!("\n>>> a client writes all the time, to one address for both sites");
    show_status(&a)?;
    show_status(&b)?;
    let reports = [("swap", swap_to(&b)?), ("loss of a site", lose_site(&b)?), ("way back", swap_to(&b)?)];
    type_in(&b, b.console(), "history", &[0])?;
    sum_up(&reports);
    Ok(())
}

fn sum_up(reports: &[(&str, Report)]) {
    println!("\nWhat the client at the virtual IP saw:");
    for (event, report) in reports {
        let (outage, missing) = (report.outage().as_millis(), report.missing.len());
        println!("  {event:15} outage {outage:>6} ms, acknowledged rows missing: {missing}");
    }
}

fn switch_over(lab: &Lab, pooler: &Pgbouncer<'_>) -> Result<(Unharmed, Report)> {
    lab.fill_pgbench(1)?;
    pooler.start_pgbench(16)?;
    let (here, client) = (lab.a_standby()?, lab.writing_client()?);
    client.wait_for_rows(200)?;
    println!("\n>>> 16 clients of pgbench write through PgBouncer, and another one directly");
    type_in(lab, &here, "status", &[0])?;
    type_in(lab, &here, "switchover --reason 'kernel update' --yes", &[0])?;
    client.wait_for_rows(200)?;
    lab.wait_for_full_strength()?;
    Ok((pooler.stop_pgbench()?, client.stop()?))
}

fn lose_the_primarys_node(lab: &Lab) -> Result<Report> {
    let (old, here, client) = (lab.primary()?, lab.a_standby()?, lab.writing_client()?);
    client.wait_for_rows(200)?;
    type_in(lab, &here, "explain", &[0])?;
    println!("\n>>> {old}, the primary's node, loses its power");
    lab.power_off(&old)?;
    lab.wait_for_another_primary(&old)?;
    client.wait_for_rows(200)?;
    type_in(lab, &here, "status", &[0, 1])?;
    type_in(lab, &here, "history", &[0])?;
    client.stop()
}

fn swap_to(site: &Site) -> Result<Report> {
    let (activation, client) = (site.activation_by_ssh()?, site.writing_client()?);
    client.wait_for_rows(200)?;
    println!("\n>>> site {} takes over, as planned", site.place.name);
    type_in(site, site.console(), &format!("site {activation} --yes"), &[0])?;
    client.wait_for_rows(200)?;
    site.other().wait_until_it_follows()?;
    let report = client.stop()?;
    report.assert_nothing_lost().map(|()| report)
}

fn lose_site(lost: &Site) -> Result<Report> {
    let (other, primary) = (lost.other(), lost.primary()?);
    let client = other.writing_client()?;
    println!("\n>>> the link between the sites fails, and a moment later site {} loses its power", lost.place.name);
    other.cut_off()?;
    client.wait_for_rows(20)?;
    lost.lose_power()?;
    other.join()?;
    type_in(&other, other.console(), "site activate --other-site-is-lost --yes", &[0])?;
    client.wait_for_rows(200)?;

    println!("\n>>> site {} has power again: it is rewound, and follows", lost.place.name);
    lost.regain_power()?;
    lost.wait_until_it_follows()?;
    let (report, kept) = (client.stop()?, lost.first_kept_since(&primary, &[])?);
    report.assert_no_two_writers()?;
    lost.assert_keeps_what_was_lost(&kept, &report)?;
    type_in(lost, lost.console(), "status", &[0, 1])?;
    println!("\n>>> the {} rows that it had not sent are in {} on {primary}", report.missing.len(), kept.name());
    Ok(report)
}

fn show_status(site: &Site) -> Result<()> {
    eventually("a status without issues", || site.expect(site.console(), "pgbaton status", &[0]))?;
    type_in(site, site.console(), "status", &[0])
}

fn type_in(lab: &Lab, node: &str, arguments: &str, codes: &[i32]) -> Result<()> {
    println!("\n{node}# pgbaton {arguments}");
    print!("{}", lab.expect(node, &format!("pgbaton {arguments}"), codes)?);
    Ok(())
}
