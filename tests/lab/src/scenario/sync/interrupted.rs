//! A change gets stuck halfway, in the checkpointer, whose flag alone makes commits wait, or with the agent's death. The record never
//! promises more than is true.

use std::time::Duration;

use super::{ANY_ONE, ON};
use crate::error::unexpected;
use crate::harness::Lab;
use crate::harness::sync::Rule;
use crate::scenario::Verdict;
use crate::wait;

const RETURN_LIMIT: Duration = Duration::from_secs(40);
/// Two monitors of the primary, and a second.
const TWO_ATTEMPTS: Duration = Duration::from_secs(5);
/// Of [`agent_killed_at_every_step`]: each changes both record and setting.
const CHANGES: usize = 4;

/// The setting shows the standby, and commits do not wait for it.
pub(crate) fn checkpointer_suspended_on_return(lab: &Lab) -> Verdict {
    let [primary, first, last] = &lab.cast()?;
    lab.stop_standby(first)?;
    lab.use_sync(ANY_ONE, &[ON])?;
    let client = lab.patient_client()?;
    lab.stop_standby(last)?;
    lab.wait_for_sync(Rule::Alone, &[primary])?;
    // So the checkpointer has read the empty setting.
    client.wait_for_rows(50)?;
    let alone = lab.cib()?.sync_record();

    lab.signal_process(primary, "checkpointer", "STOP")?;
    lab.standby_mode(last, false)?;

    let names_it = || Ok(lab.standby_names(primary)?.contains(last.as_str()));
    wait::until_true(&format!("{last} in the setting"), RETURN_LIMIT, names_it)?;
    let is_unchanged = || Ok(lab.cib()?.sync_record() == alone);
    lab.watch_sync("the record stays while the checkpointer is suspended", TWO_ATTEMPTS, is_unchanged)?;
    lab.signal_process(primary, "checkpointer", "CONT")?;
    lab.wait_for_sync(ANY_ONE, &[primary, last])?;
    lab.finish(client)?;
    lab.assert_no_failures()
}

/// Promoted like this, the server would acknowledge commits alone.
pub(crate) fn checkpointer_suspended_at_promotion(lab: &Lab) -> Verdict {
    let candidate = lab.a_standby()?;
    lab.use_sync(ANY_ONE, &[ON])?;
    lab.signal_process(&candidate, "checkpointer", "STOP")?;
    // A standby gets its setting ahead of time.
    lab.sql(&candidate, "alter system reset synchronous_standby_names")?;
    lab.sql(&candidate, "select pg_reload_conf()")?;
    let (client, mark, logged) = (lab.patient_client()?, lab.mark_logs()?, lab.server_log(&candidate)?.len());

    lab.ask_for_switchover_to(&candidate)?;

    lab.wait_for_failure("promote", &candidate)?;
    if lab.server_log(&candidate)?.get(logged..).unwrap_or_default().contains("received promote request") {
        return unexpected(format!("{candidate} was told to promote while its checkpointer was suspended"));
    }
    // The stop that follows would wait for it. It may be over already.
    let _ = lab.signal_server(&candidate, "CONT");
    lab.wait_until_logged(&mark, "checkpointer has not read")?;
    lab.wait_until_idle()?;
    lab.wait_for_primary()?;
    lab.clear_moves()?;
    lab.wait_for_full_strength()?;
    lab.wait_until_all_in_sync(ANY_ONE)?;
    lab.finish(client)?;
    lab.assert_only_failure("promote", &candidate)
}

/// Every order of steps that the primary has: the record first, or the setting first, in monitors and in notifications.
pub(crate) fn agent_killed_at_every_step(lab: &Lab) -> Verdict {
    let nodes: [String; 3] = lab.cast()?;
    let all @ [primary, first, last] = nodes.each_ref().map(String::as_str);
    lab.use_sync(ANY_ONE, &[ON])?;
    let client = lab.patient_client()?;
    let mut kills = lab.kill_at_every_step(&client)?;

    lab.standby_mode(first, true)?;
    kills.until(ANY_ONE, &[primary, last])?;
    lab.standby_mode(last, true)?;
    kills.until(Rule::Alone, &[primary])?;
    lab.standby_mode(last, false)?;
    kills.until(ANY_ONE, &[primary, last])?;
    lab.standby_mode(first, false)?;
    kills.until(ANY_ONE, &all)?;

    // The very last kill may come too late to be counted, and an action may end in the millisecond after its ALTER SYSTEM.
    kills.end(CHANGES - 2)?;
    lab.finish(client)?;
    lab.assert_primary(primary)?;
    lab.assert_no_failures()
}
