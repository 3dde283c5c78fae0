//! What the manager that ran this node's server before has left behind.

use crate::policy::findings::facts::ClusterFacts;
use crate::policy::findings::finding::{Checked, FindingList};
use crate::policy::setup::configuration::{INCLUDE_SHARED, is_patronis, reads_shared_settings_last};
use crate::types::{as_user, for_shell};

pub fn patronis_file(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    let text = &facts.former_manager.as_ref()?.configuration;
    if is_patronis(text) && !reads_shared_settings_last(text) {
        let file = facts.parameters.config_file().display().to_string();
        let line = format!("$a {INCLUDE_SHARED}");
        let append = as_user(&facts.parameters.system_user, &["sed", "-i", "--follow-symlinks", &line, &file]);
        findings
            .warn(format!("{file} is Patroni's, and overrides the shared settings with all that Patroni had set"))
            .cure(format!("{append} && {}", facts.own("reload")));
    }
    Ok(())
}

pub fn address_manager(facts: &ClusterFacts, findings: &mut FindingList) -> Checked {
    for (unit, addresses) in &facts.former_manager.as_ref()?.address_managers {
        if let Some(address) = facts.addresses.iter().find(|address| addresses.contains(address)) {
            findings
                .error(format!("{unit} runs or starts at boot, and takes {address} from Pacemaker on this node"))
                .cure(format!("systemctl disable --now {}", for_shell(unit)));
        }
    }
    Ok(())
}
