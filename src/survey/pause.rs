//! Why a standby's replay is paused. No server is asked while none is.

use super::overview;
use crate::instance::peer::Answer;
use crate::policy::lifecycle::raised::SIZES;
use crate::policy::overview::facts::Overview;
use crate::policy::settings::RECOVERY_TARGETS;
use crate::sys::Deadline;
use crate::types::NodeName;

/// The standbys that have neither a recovery target nor a setting lower than the primary's, which would pause them too.
pub(super) fn paused_by_hand(overview: &Overview, deadline: Deadline) -> Vec<NodeName> {
    let mut asked: Vec<_> = overview.status.members.iter().filter(|member| overview.is_paused(member)).collect();
    let (Some(primary), false) = (overview.leader(), asked.is_empty()) else { return Vec::new() };
    asked.push(primary);
    let statements: Vec<_> = RECOVERY_TARGETS.iter().chain(&SIZES).map(|name| format!("SHOW {name}")).collect();
    let mut answers = overview::ask(overview, &asked, &statements, deadline);
    answers.sort_by_key(|(node, _)| *node == primary.name);
    let Some((_, Ok(of_primary))) = answers.pop() else { return Vec::new() };
    let mut by_hand = Vec::new();
    for (node, answer) in answers {
        let Ok(answer) = answer else { continue };
        let has_no_target = RECOVERY_TARGETS.iter().all(|name| answer.text(name) == Some(""));
        if has_no_target && SIZES.iter().all(|name| is_as_high(name, &answer, &of_primary)) {
            by_hand.push(node);
        }
    }
    by_hand
}

fn is_as_high(name: &str, standby: &Answer, primary: &Answer) -> bool {
    let number = |answer: &Answer| answer.text(name)?.parse::<u32>().ok();
    number(standby).zip(number(primary)).is_some_and(|(own, needed)| own >= needed)
}
