//! How long a fence device gets.
//!
//! | the device | `pcmk_reboot_timeout` | because |
//! |---|---|---|
//! | has a further level behind it | one change of power, the login and the waits, and Corosync's time to pass on the result | that level is safe too, and nobody is promoted meanwhile |
//! | is the last, and its agent is slow | six changes of power, as Microsoft prescribes for Azure | nothing else ends the outage |
//! | any other | Pacemaker's, or as in the first row if a long token makes that more | |

use std::time::Duration;

use crate::policy::overview::definition::Pairs;

/// The seconds that most agents allow for a change of power (`power_timeout`).
const USUAL_POWER: u32 = 20;

/// The seconds for an agent's login, and for its waits after each change of power.
const BESIDE_POWER: u32 = 10;

/// The agents that allow more, as of fence-agents 4.12. They all call a cloud's API.
const SLOW_AGENTS: [(&str, u32); 6] = [
    ("fence_aliyun", 60),
    ("fence_aws", 60),
    ("fence_azure_arm", 150),
    ("fence_gce", 60),
    ("fence_ibm_vpc", 30),
    ("fence_kubevirt", 40),
];

/// The seconds for the monitor of such an agent.
pub const SLOW_MONITOR: u32 = 120;

/// The default of `stonith-timeout`, in seconds.
pub const OF_PACEMAKER: u32 = 60;

pub const REBOOT_TIMEOUT: &str = "pcmk_reboot_timeout";

pub fn is_slow(agent: &str) -> bool {
    SLOW_AGENTS.iter().any(|(name, _)| *name == agent)
}

/// In seconds, for a device with these options; `None` if Pacemaker's own suits it. Corosync delivers nothing
/// for the time of its `detection` when a node that was running is fenced.
pub fn reboot_timeout(agent: &str, options: &Pairs, has_further_level: bool, detection: Duration) -> Option<u32> {
    let seconds = |name: &str| options.get(name)?.parse::<u32>().ok().filter(|seconds| *seconds > 0);
    let of_agent = SLOW_AGENTS.iter().find(|(name, _)| *name == agent).map_or(USUAL_POWER, |(_, seconds)| *seconds);
    let power = seconds("power_timeout").unwrap_or(of_agent);
    // Unlike Pacemaker's delays, the agent's own counts towards the timeout.
    let delay = seconds("delay").unwrap_or(0);
    let detection = u32::try_from(detection.as_secs() + 1).unwrap_or(u32::MAX);
    let once = [BESIDE_POWER, delay, detection].into_iter().fold(power.max(USUAL_POWER), u32::saturating_add);
    if has_further_level {
        Some(once)
    } else if power > USUAL_POWER {
        Some(power.saturating_mul(6).saturating_add(delay).max(once))
    } else {
        Some(once).filter(|seconds| *seconds > OF_PACEMAKER)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_level_is_waited_for_long() {
        for (agent, option, has_further_level, expected) in [
            ("fence_ipmilan", None, false, None),
            ("fence_ipmilan", None, true, Some(34)),
            ("fence_ipmilan", Some(("delay", "15")), true, Some(49)),
            ("fence_ipmilan", Some(("power_timeout", "40")), false, Some(240)),
            ("fence_azure_arm", None, false, Some(900)),
            ("fence_azure_arm", None, true, Some(164)),
        ] {
            let options = option.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
            let found = reboot_timeout(agent, &options, has_further_level, Duration::from_millis(3630));
            assert_eq!(found, expected, "{agent} {option:?}");
        }
        assert_eq!(reboot_timeout("fence_ipmilan", &Pairs::new(), false, Duration::from_secs(67)), Some(98));
    }
}
