//! The demonstration: a switchover, then the loss of the primary's node, under a writing client.

use crate::cluster::build::Wish;
use crate::error::Result;
use crate::harness::sync::Rule;
use crate::harness::{Lab, Report, full_strength};

pub(crate) fn show(wish: &Wish) -> Result<()> {
    println!("building a cluster of {} with pcs-examples/{}.sh ...", wish.nodes.join(", "), wish.example);
    let lab = full_strength::build_anew(wish)?;
    let reports = [("switchover", switch_over(&lab)?), ("loss of a node", lose_the_primarys_node(&lab)?)];
    println!("\nWhat the client saw:");
    for (event, report) in reports {
        let (outage, missing) = (report.outage().as_millis(), report.missing.len());
        println!("  {event:15} outage {outage:>6} ms, acknowledged rows missing: {missing}");
    }
    Ok(())
}

fn switch_over(lab: &Lab) -> Result<Report> {
    let (here, client) = (lab.a_standby()?, lab.writing_client()?);
    client.wait_for_rows(200)?;
    println!("\n>>> a client writes all the time");
    type_in(lab, &here, "status", &[0])?;
    type_in(lab, &here, "switchover --reason 'kernel update' --yes", &[0])?;
    client.wait_for_rows(200)?;
    lab.wait_for_full_strength()?;
    client.stop()
}

fn lose_the_primarys_node(lab: &Lab) -> Result<Report> {
    // Without this a standby may lack the last rows: the README says so, and the demonstration is fair.
    println!("\n>>> sync=on: from now on a commit waits for one standby");
    lab.use_sync(Rule::Any(1), &[("sync", "on")])?;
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

fn type_in(lab: &Lab, node: &str, arguments: &str, codes: &[i32]) -> Result<()> {
    println!("\n{node}# pgbaton {arguments}");
    print!("{}", lab.expect(node, &format!("pgbaton {arguments}"), codes)?);
    Ok(())
}
