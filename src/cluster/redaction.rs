//! A copy of the CIB that may leave the machine, and that Pacemaker's tools still read as they read the original.

use std::collections::BTreeSet;

use super::cib::Cib;
use super::table::UPGRADE_PLAN;
use crate::policy::report::secrets::{HIDDEN, Secrets, is_command, is_secret};
use crate::types::Element;
use crate::types::{SharedSettings, is_false, is_true};

/// Another agent may call a secret anything, so only these of its parameters are kept, and those of the fencer (`pcmk_`).
const KEPT: [&str; 24] = [
    "ip",
    "ipv6addr",
    "secondary_private_ip",
    "alias_ip",
    "cidr_netmask",
    "nic",
    "iflabel",
    "ipaddr",
    "ipport",
    "port",
    "plug",
    "delay",
    "method",
    "lanplus",
    "devices",
    "device",
    "directory",
    "fstype",
    "host_list",
    "hostlist",
    "hostname",
    "nodename",
    "server",
    "OCF_CHECK_LEVEL",
];

/// The digest of a list without any parameter.
const OF_NOTHING: &str = "f2317cad3d54cec5d7d7aa7d0bf35cf8";

/// Whose values an element has.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Of {
    Cluster,
    OwnAgent,
    OtherAgent,
}

/// Returns the copy, and adds what it has hidden to the secrets.
pub fn without_secrets(cib: &Cib, secrets: &mut Secrets) -> Cib {
    let (mut copy, own) = (cib.clone(), cib.resources());
    hide_values(&mut copy.root, (Of::Cluster, false), &own, secrets);
    cib.root.all("node").iter().for_each(|node| secrets.forget(node.get("uname")));
    // Only now are all secrets known that an exit reason or a comment may quote.
    copy.root.edit(&mut |element| {
        for name in ["value", "exit-reason", "options"] {
            let shown = secrets.hide(element.get(name));
            if shown != element.get(name) {
                element.set(name, &shown);
            }
        }
    });
    replace_digests(&mut copy);
    copy
}

fn hide_values(element: &mut Element, (mut of, is_parameter): (Of, bool), own: &[&str], secrets: &mut Secrets) {
    let (name, value) = (element.get("name").to_owned(), element.get("value").to_owned());
    match element.tag.as_str() {
        "primitive" | "template" if own.contains(&element.get("id")) || element.get("provider") == "pgbaton" => {
            of = Of::OwnAgent
        }
        "resources" | "alerts" => of = Of::OtherAgent,
        "nvpair" if is_parameter && of == Of::OwnAgent && name == "settings" => {
            element.set("value", &settings(&value, secrets))
        }
        _ => {}
    }
    let is_hidden = match element.tag.as_str() {
        "nvpair" => {
            // A resource may be called `keycloak`.
            let without_resource = own.iter().fold(name.clone(), |name, id| name.replace(&format!("-{id}"), "-"));
            is_private(if is_parameter { &name } else { &without_resource }, is_parameter && of == Of::OtherAgent)
        }
        tag => tag == "recipient",
    };
    if is_hidden && !value.is_empty() {
        secrets.add(&name, &value);
        element.set("value", HIDDEN);
    }
    if !element.get("description").is_empty() {
        element.set("description", HIDDEN);
    }
    let has_parameters = element.tag == "instance_attributes";
    element.children.iter_mut().for_each(|child| hide_values(child, (of, has_parameters), own, secrets));
}

fn is_private(name: &str, is_other_agents: bool) -> bool {
    let is_kept = KEPT.contains(&name) || name.starts_with("pcmk_");
    is_secret(name)
        || is_command(name)
        || name.starts_with("#digests")
        || name == UPGRADE_PLAN.name("")
        || (is_other_agents && !is_kept)
}

/// Leaves out the settings that may hold a secret. An extension may call one anything, too.
fn settings(text: &str, secrets: &mut Secrets) -> String {
    let Ok(mut settings) = text.parse::<SharedSettings>() else { return HIDDEN.to_owned() };
    for (name, value) in settings.values().clone() {
        let is_plain = value.parse::<u16>().is_ok() || is_true(&value) || is_false(&value) || value.is_empty();
        if !is_plain && (name.contains('.') || is_secret(&name) || is_command(&name) || secrets.hide(&value) != value) {
            secrets.add(&name, &value);
            settings.unset(&name);
        }
    }
    settings.to_string()
}

/// A password could be guessed from the digest of an action's parameters. With other values, the scheduler would also
/// plan a restart, except in a file whose actions declare all parameters private (`only_sanitized_changed`).
fn replace_digests(cib: &mut Cib) {
    let resources = cib.root.at("configuration/resources");
    let all = |tag: &str, name: &str| -> BTreeSet<String> {
        resources.iter().flat_map(|it| it.all(tag)).map(|it| it.get(name).to_owned()).collect()
    };
    let (primitives, names) = (all("primitive", "id"), Vec::from_iter(all("nvpair", "name")).join(" "));
    cib.root.edit(&mut |resource| {
        if resource.tag != "lrm_resource"
            || !primitives.contains(resource.get("id").split(':').next().unwrap_or_default())
        {
            return;
        }
        for action in &mut resource.children {
            for digest in ["op-digest", "op-restart-digest"] {
                if !action.get(digest).is_empty() {
                    action.set(digest, &"0".repeat(OF_NOTHING.len()));
                }
            }
            action.set("op-secure-params", &format!(" {names} CRM_meta_timeout "));
            action.set("op-secure-digest", OF_NOTHING);
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_value_stays_that_may_be_a_secret() {
        let cib = Cib::parse(
            r##"<cib><configuration>
              <nodes><node uname="a"><instance_attributes><nvpair name="bmc_passwd" value="hush-1"/>
                <nvpair name="zone" value="east"/></instance_attributes></node></nodes>
              <resources>
                <primitive id="db" provider="pgbaton" description="hush"><instance_attributes>
                  <nvpair name="sync" value="on"/><nvpair name="clone_command" value="get hush"/>
                  <nvpair name="start_opts" value="-c x.password=hush"/>
                  <nvpair name="settings" value="archive_command = 'put hush'; x.y = 'hush'; work_mem = '8MB'"/>
                </instance_attributes><meta_attributes><nvpair name="pgbaton-upgrade-plan" value="hush"/></meta_attributes></primitive>
                <primitive id="f"><instance_attributes><nvpair name="x" value="hush-hush-hush"/>
                  <nvpair name="pcmk_host_list" value="srv1"/></instance_attributes>
                  <meta_attributes><nvpair name="target-role" value="Stopped"/></meta_attributes></primitive>
              </resources>
              <alerts><alert><recipient value="hook/hush"/></alert></alerts></configuration>
              <status><lrm_resource id="f"><lrm_rsc_op op-digest="hush" exit-reason="no login with hush-hush-hush"/></lrm_resource>
                <nvpair name="#digests-all" value="hush"/></status></cib>"##,
        );
        let shown = without_secrets(&cib.unwrap(), &mut Secrets::default()).root.to_string();
        assert!(!shown.contains("hush"), "{shown}");
        for kept in ["east", "\"on\"", "8MB", "srv1", "Stopped", "no login with"] {
            assert!(shown.contains(kept), "{kept}: {shown}");
        }
    }
}
