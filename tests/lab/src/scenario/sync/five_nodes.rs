//! Two nodes are lost at once. It takes five for the rest to have quorum: among three, Pacemaker would promote nobody anyway.

use super::{ANY_ONE, ON, bring_back, lose_for_now, wait_for_refusal};
use crate::error::{Result, unexpected};
use crate::harness::sync::Rule;
use crate::harness::{Client, Lab};
use crate::scenario::Verdict;
use crate::scenario::operator::accept_loss::accept;

pub(crate) const NODES: &[&str] = &["srv1", "srv2", "srv3", "srv4", "srv5"];

/// Commits wait for two of three standbys; the fifth node only lends its vote. First two standbys are lost, then the primary and one of
/// the two that have its last rows.
pub(crate) fn k2_of_three(lab: &Lab) -> Verdict {
    let [old, holder, survivor, laggard, spare] = &lab.cast()?;
    lab.keep_much_wal()?;
    lab.stop_standby(spare)?;
    lab.use_sync(Rule::Any(2), &[("sync_standbys", "2"), ON])?;
    let client = lab.patient_client()?;

    lose_for_now(lab, &[holder, survivor])?;
    lab.wait_for_sync(ANY_ONE, &[old, laggard])?;
    client.wait_for_rows(50)?;
    lab.remark(format!("{} ms at the loss of two standbys", client.longest_commit(0).as_millis()));
    [holder, survivor].iter().try_for_each(|node| bring_back(lab, node))?;
    lab.wait_for_sync(Rule::Any(2), &[old, holder, survivor, laggard])?;
    lab.wait_until_idle()?;

    lab.stop_receiving(laggard)?;
    client.wait_for_rows(50)?;
    lose_for_now(lab, &[old, holder])?;
    lab.receive_again(laggard)?;
    lab.wait_for_another_primary(old)?;
    lab.wait_for_sync(ANY_ONE, &[survivor, laggard])?;
    lab.finish(client)?;
    lab.assert_no_failures()
}

pub(crate) fn power_loss_of_the_only_holder_pair(lab: &Lab) -> Verdict {
    let (client, holder) = lose_the_pair(lab)?;

    bring_back(lab, &holder)?;

    lab.wait_for_primary()?;
    lab.finish(client)?;
    lab.assert_no_failures()
}

/// An administrator accepts the loss of acknowledged rows: it was the record alone that refused.
pub(crate) fn only_holder_pair_given_up(lab: &Lab) -> Verdict {
    let (client, _) = lose_the_pair(lab)?;
    match accept(lab, client, (&lab.a_standby()?, ""), &["may lack acknowledged commits"])? {
        0 => unexpected("no row is lost, so the promotion was refused for nothing"),
        _ => Ok(()),
    }
}

/// The primary and the only standby with its last rows are lost, and the others are refused. Gives back that standby.
fn lose_the_pair(lab: &Lab) -> Result<(Client, String)> {
    let [old, holder, laggards @ ..]: &[String; 5] = &lab.cast()?;
    lab.keep_much_wal()?;
    lab.use_sync(ANY_ONE, &[ON])?;
    let (client, mark) = (lab.patient_client()?, lab.mark_logs()?);
    laggards.iter().try_for_each(|laggard| lab.stop_receiving(laggard))?;
    client.wait_for_rows(50)?;

    lose_for_now(lab, &[old, holder])?;
    laggards.iter().try_for_each(|laggard| lab.receive_again(laggard))?;

    let line = wait_for_refusal(lab, &mark, "may lack acknowledged commits: each is on at least 2 of")?;
    let missing = format!("and {}, {} report no position", old.min(holder), old.max(holder));
    match line.contains(&missing) {
        true => Ok((client, holder.clone())),
        false => unexpected(format!("the refusal should say '{missing}': {line}")),
    }
}
