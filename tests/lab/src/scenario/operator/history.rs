//! The primary changes in each way that there is, and `pgbaton history` tells which.

use std::time::Duration;

use serde_json::Value;

use crate::error::{Result, unexpected};
use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::scenario::Verdict;

const ENTRY_LIMIT: Duration = Duration::from_secs(60);
const MANUAL: &str = include_str!("../../../../../docs/operations.md");

pub(crate) fn tells_each_kind_of_promotion(lab: &Lab) -> Verdict {
    let (first, second) = (lab.primary()?, lab.a_standby()?);
    install_alert(lab)?;
    lab.expect(&first, &format!("pgbaton switchover --to {second} --reason 'kernel <&> update' --yes"), &[0])?;
    let entry = expect_entry(lab, "switchover", "kernel <&> update")?;
    if entry["who"] != format!("root@{first}") || !entry["without_primary_ms"].is_u64() {
        return unexpected(format!("who asked, or for how long there was no primary, is missing: {entry}"));
    }
    lab.wait_until("the alert has the reason", ENTRY_LIMIT, |_| {
        lab.expect(&second, "grep kernel /tmp/mail", &[0]).is_ok()
    })?;
    lab.expect(&first, "pcs alert delete primary", &[0])?;

    lab.wait_for_full_strength()?;
    lab.standby_mode(&second, true)?;
    let third = lab.wait_for_another_primary(&second)?;
    expect_entry(lab, "switchover", &format!("{second} in standby mode"))?;
    lab.standby_mode(&second, false)?;

    lab.wait_for_full_strength()?;
    let timeline = lab.timeline(&third)?;
    lab.signal_server(&third, "KILL")?;
    let how = if lab.wait_for_promotion_after(timeline)? == third { "in place" } else { "failover" };
    expect_entry(lab, how, &format!(" on {third}"))?;
    lab.clean_up_failures()?;

    lab.wait_for_full_strength()?;
    lose_commits(lab)?;
    restart_everything(lab, &first)
}

/// The manual's alert, with a file in place of the mail.
fn install_alert(lab: &Lab) -> Verdict {
    let example = |words| {
        let mut examples = MANUAL.split("```sh\n").filter_map(|text| text.split_once("```"));
        examples.find(|(text, _)| text.starts_with(words)).unwrap_or_default().0
    };
    let script = example("#!/bin/sh").replace("mail -s", "cat >>/tmp/mail #");
    let install = format!("install /dev/stdin /usr/local/bin/primary-alert <<'END'\n{script}END");
    lab.nodes().iter().try_for_each(|node| lab.expect(node, &install, &[0]).map(drop))?;
    lab.expect(&lab.primary()?, example("pcs alert"), &[0]).map(drop)
}

/// The history leads to what was lost, and the command that is printed there reads it.
fn lose_commits(lab: &Lab) -> Verdict {
    let client = lab.writing_client()?;
    let (lost, primary) = lab.replace_primary(&client)?;
    lab.power_on(&lost)?;
    client.stop()?;
    expect_entry(lab, "failover", &format!("{lost} lost"))?;
    lab.wait_for_full_strength()?;
    let names_keeper = || newest(lab, &primary).is_ok_and(|entry| entry["kept_aside_on"][0] == lost);
    lab.wait_until("the history names what is kept aside", ENTRY_LIMIT, |_| names_keeper())?;
    assert_says(&lab.expect(&lost, "pgbaton kept show", &[0])?, &["fork ", "Transaction/COMMIT"])?;
    let waldump = lab.json(&lost, "kept show")?["pg_waldump"].as_str().unwrap_or_default().to_owned();
    assert_says(&lab.type_in(&lost, &waldump)?.stdout, &["COMMIT"])
}

fn restart_everything(lab: &Lab, node: &str) -> Verdict {
    lab.stop_services(&lab.nodes())?;
    assert_says(&lab.expect(node, "pgbaton history", &[102])?, &["failover", "the cluster does not run here"])?;
    lab.nodes().iter().try_for_each(|node| lab.start_services(node))?;
    lab.wait_for_full_strength()?;
    expect_entry(lab, "cold start", "")?;
    let table = lab.expect(node, &format!("{} history", lab.as_haclient(node)?), &[0])?;
    lab.remark(format!("\n{table}"));
    assert_says(&table, &["cold start", "failover", "switchover"])
}

fn newest(lab: &Lab, node: &str) -> Result<Value> {
    Ok(lab.json(node, "history")?["promotions"][0].clone())
}

fn expect_entry(lab: &Lab, how: &str, why: &str) -> Result<Value> {
    let primary = lab.wait_for_primary()?;
    let timeline = lab.timeline(&primary)?;
    let is_entered = || newest(lab, &primary).is_ok_and(|entry| entry["timeline"] == timeline);
    lab.wait_until("the promotion is in the ledger", ENTRY_LIMIT, |_| is_entered())?;
    let entry = newest(lab, &primary)?;
    match entry["primary"] == primary && entry["how"] == how && entry["why"].as_str().unwrap_or("").contains(why) {
        true => Ok(entry),
        false => unexpected(format!("the entry should say {primary}, {how}, '{why}': {entry}")),
    }
}
