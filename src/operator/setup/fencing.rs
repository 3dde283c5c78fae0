//! The fence devices of new nodes. No node gets an instance unless something can fence it.

use std::time::Duration;

use super::fence_password::{self, FencePassword};
use super::machine::{self, has_program};
use super::resources::{self, Addition, RECOVERY, ban, monitored, set, slowly_monitored};
use super::runner::{Call, Runner, soon};
use super::{sbd, secrets};
use crate::cluster::cib::Cib;
use crate::operator::error::{Error, Exit, refused};
use crate::policy::overview::definition::Pairs;
use crate::policy::report::secrets::is_secret;
use crate::policy::setup::corosync;
use crate::policy::setup::fence_timeouts::{REBOOT_TIMEOUT, SLOW_MONITOR, is_slow, reboot_timeout};
use crate::policy::setup::sbd::{Level, RACE_DELAY, SBD_DEVICES, are_same_disks, detection, missing_levels};
use crate::survey::sbd::variables;
use crate::sys::{Deadline, Program, read_text};
use crate::types::Element;
use crate::types::{NodeName, excerpt, is_true, joined, listed};

const SBD_AGENT: &str = "fence_sbd";

// clap would show a doc comment as the command's description.
#[derive(Debug, clap::Args)]
pub(super) struct Fence {
    /// A fence agent and its NAME=VALUE options; %n is the node's name
    #[arg(long, value_name = "WORD", num_args = 1..)]
    fence: Vec<String>,
}

/// A device that the cluster has.
pub(super) struct Device {
    pub(super) id: String,
    /// Empty if only the device itself knows them.
    pub(super) hosts: Vec<String>,
    is_usable: bool,
    /// Whether it writes to SBD's disks.
    is_sbd: bool,
}

impl Device {
    pub(super) fn lists(&self, node: &NodeName) -> bool {
        self.hosts.iter().any(|host| host.eq_ignore_ascii_case(node.as_str()))
    }
}

pub(super) fn devices(cib: &Cib) -> Vec<Device> {
    let device = |primitive: &Element| {
        let agent = Some(cib.template(primitive).unwrap_or(primitive)).filter(|it| it.get("class") == "stonith")?;
        let found = cib.definition(primitive.get("id"))?;
        let value = |name: &str| found.values.get(name).map_or("", String::as_str);
        // A comma separates hosts in the list, and one host's ports in the map.
        let mapped = value("pcmk_host_map").split([' ', '\t', ';']).filter_map(|it| it.split([':', '=']).next());
        let hosts = value("pcmk_host_list").split([' ', '\t', ',', ';']).chain(mapped).filter(|it| !it.is_empty());
        let is_stopped = found.meta.get("target-role").is_some_and(|role| role.eq_ignore_ascii_case("stopped"));
        let is_usable = !is_stopped && agent.get("type") != "fence_watchdog";
        let is_sbd = [SBD_AGENT, "external/sbd"].contains(&agent.get("type"));
        Some(Device { id: found.resource.clone(), hosts: hosts.map(str::to_owned).collect(), is_usable, is_sbd })
    };
    cib.root.all("primitive").into_iter().filter_map(device).collect()
}

fn has_watchdog_fencing(cib: &Cib) -> bool {
    let timeout = cib.property("fencing-watchdog-timeout").or_else(|| cib.property("stonith-watchdog-timeout"));
    cib.property("have-watchdog").is_some_and(|it| is_true(&it))
        && timeout.is_some_and(|it| it.contains(|c| matches!(c, '1'..='9')))
}

/// What else decides on the devices of new nodes.
#[derive(Clone, Copy)]
pub(super) struct Circumstances<'a> {
    /// Whether the nodes would fence each other at once when they are cut apart.
    pub(super) races: bool,
    /// SBD, if it is to fence these nodes.
    pub(super) sbd: Option<&'a sbd::Devices>,
    /// Whether it is to come after a node's own device.
    pub(super) has_levels: bool,
    /// Corosync's token and consensus timeouts.
    pub(super) detection: Duration,
}

impl<'a> Circumstances<'a> {
    /// For a node that is to be fenced like the others.
    pub(super) fn as_in(cib: &Cib, races: bool, sbd: Option<&'a sbd::Devices>) -> Self {
        let has_device = devices(cib).iter().any(|it| it.is_sbd && it.is_usable);
        let fences = |sbd: &&sbd::Devices| if sbd.disks.is_empty() { has_watchdog_fencing(cib) } else { has_device };
        let file = machine::corosync_conf();
        Circumstances {
            races,
            sbd: sbd.filter(fences),
            has_levels: !cib.root.all("fencing-level").is_empty(),
            detection: detection(corosync::token(&file), corosync::nodes(&file).len() + 1),
        }
    }
}

/// The devices to create. Those of `--fence` have answered.
#[derive(Default)]
pub(super) struct NewDevices {
    agent: String,
    options: Vec<(NodeName, Pairs)>,
    password: Option<FencePassword>,
    of_sbd: Addition,
}

impl Fence {
    pub(super) fn is_given(&self) -> bool {
        !self.fence.is_empty()
    }

    pub(super) fn check(
        &self,
        runner: &Runner,
        cib: &Cib,
        nodes: &[NodeName],
        circumstances: Circumstances<'_>,
    ) -> Result<NewDevices, Error> {
        let usable = devices(cib).into_iter().filter(|device| device.is_usable);
        let (of_sbd, own): (Vec<_>, Vec<_>) = usable.partition(|it| it.is_sbd && circumstances.sbd.is_some());
        let mut new = self.own_devices(runner, cib, nodes, &own, circumstances)?;
        let Some(sbd) = circumstances.sbd else { return Ok(new) };
        for node in nodes {
            let second = match of_sbd.iter().find(|device| device.hosts.is_empty() || device.lists(node)) {
                _ if sbd.disks.is_empty() => "watchdog".to_owned(),
                Some(device) => device.id.clone(),
                None => add_sbd_device(&mut new.of_sbd, node, &sbd.disks, circumstances.races),
            };
            let created = new.options.iter().any(|(it, _)| it == node).then(|| format!("fence_{node}"));
            let first: Vec<_> = own.iter().filter(|it| it.lists(node)).map(|it| it.id.clone()).chain(created).collect();
            if first.is_empty() && !own.is_empty() {
                runner.warn(&format!("without --fence, only SBD fences {node}"));
            }
            if circumstances.has_levels {
                new.of_sbd.levels.extend(levels(runner, cib, node, &first, &second));
            }
        }
        new.of_sbd.check_ids(cib).map(|()| new)
    }

    fn own_devices(
        &self,
        runner: &Runner,
        cib: &Cib,
        nodes: &[NodeName],
        known: &[Device],
        circumstances: Circumstances<'_>,
    ) -> Result<NewDevices, Error> {
        let unlisted: Vec<_> = nodes.iter().filter(|node| !known.iter().any(|device| device.lists(node))).collect();
        if unlisted.is_empty() {
            if !self.fence.is_empty() {
                runner.warn("the fence devices exist, and --fence does not change them; use pcs stonith update or crm");
            }
            return Ok(NewDevices::default());
        }
        let Some((agent, words)) = self.fence.split_first() else {
            let names = listed(unlisted, ", ");
            match known.iter().find(|device| device.hosts.is_empty()) {
                _ if circumstances.sbd.is_some() || has_watchdog_fencing(cib) => {}
                Some(Device { id, .. }) => {
                    runner.warn(&format!("{id} lists no hosts; make sure that it fences {names}"))
                }
                None => {
                    return Err(refused(format!(
                        "nothing fences {names}, so two primaries could take writes; give --fence, or see pgbaton-fencing(7)"
                    )));
                }
            }
            return Ok(NewDevices::default());
        };
        if !agent.starts_with("fence_") || agent.contains('/') || !has_program(agent) {
            let agent = excerpt(agent);
            return Err(refused(format!("there is no fence agent '{agent}'; see stonith_admin --list-installed")));
        }
        let mut new = NewDevices { agent: agent.clone(), ..NewDevices::default() };
        for node in unlisted {
            let mut options = options_of(node, words, nodes).map_err(|why| Exit::Usage.because(why))?;
            if circumstances.races && !words.iter().any(|word| word.contains("delay")) {
                options.insert("pcmk_delay_max".to_owned(), format!("{RACE_DELAY}s"));
            }
            let has_further_level = circumstances.sbd.is_some() && circumstances.has_levels;
            if let Some(seconds) = reboot_timeout(agent, &options, has_further_level, circumstances.detection) {
                options.entry(REBOOT_TIMEOUT.to_owned()).or_insert(seconds.to_string());
            }
            new.options.push((node.clone(), options));
        }
        new.addition("").check_ids(cib)?;
        let metadata = Program::in_path(agent).args(["-o", "metadata"]).run(soon()).map_err(refused)?;
        if needs_unfencing(&metadata) {
            return Err(refused(format!(
                "{agent} cuts a node off from shared storage, which stops no server; use an agent that cuts its power"
            )));
        }
        let options: Vec<_> = new.options.iter().map(|(_, options)| options).collect();
        new.password = FencePassword::of(&runner.invocation, agent, &metadata, &options)?;
        new.check_distinct(cib, &metadata)?;
        let password = new.password.as_ref().map(|it| (it.plain_option, it.text.as_str()));
        new.try_out(runner, password)?;
        Ok(new)
    }
}

pub(super) fn add_device(addition: &mut Addition, id: &str, agent: &str, node: &NodeName, parameters: &[(&str, &str)]) {
    let device = Element::new("primitive", &[("id", id), ("class", "stonith"), ("type", agent)])
        .with(set(id, "instance_attributes", parameters))
        .with(set(id, "meta_attributes", &RECOVERY))
        .with(if is_slow(agent) { slowly_monitored(id, 60, SLOW_MONITOR) } else { monitored(id, 60) });
    addition.resources.push(device);
    addition.constraints.push(ban(id, node));
}

/// One for each node, so that it comes and goes with the node like any other. Returns its id.
fn add_sbd_device(addition: &mut Addition, node: &NodeName, disks: &[String], races: bool) -> String {
    let (id, disks, delay) = (format!("{SBD_DEVICES}{node}"), disks.join(","), format!("{RACE_DELAY}s"));
    let mut parameters = vec![("devices", disks.as_str()), ("pcmk_host_list", node.as_str())];
    parameters.extend(races.then_some(("pcmk_delay_max", delay.as_str())));
    add_device(addition, &id, SBD_AGENT, node, &parameters);
    id
}

/// Pacemaker tries a level only if those before it have failed.
fn levels(runner: &Runner, cib: &Cib, node: &NodeName, own: &[String], sbd: &str) -> Vec<Element> {
    let all = cib.root.all("fencing-level");
    let read =
        |it: &&Element| Level { index: it.get("index").parse().unwrap_or(0), devices: it.get("devices").to_owned() };
    let present: Vec<_> = all.iter().filter(|it| it.get("target") == node.as_str()).map(read).collect();
    let Some(missing) = missing_levels(&present, all.iter().any(|it| it.get("target").is_empty()), own, sbd) else {
        runner.warn(&format!("{node} has several devices, or levels by a rule; make {sbd} its last level yourself"));
        return Vec::new();
    };
    let element = |Level { index, devices }: &Level| {
        let (id, index) = (format!("fl-{node}-{index}"), index.to_string());
        Element::new(
            "fencing-level",
            &[("id", &id), ("target", node.as_str()), ("index", &index), ("devices", devices)],
        )
    };
    missing.iter().map(element).collect()
}

/// A device that writes to a disk which SBD no longer reads would report success, and reset nothing.
pub(super) fn check_no_other_disks(cib: &Cib, disks: &[String]) -> Result<(), Error> {
    for device in devices(cib).iter().filter(|device| device.is_sbd) {
        let values = cib.definition(&device.id).unwrap_or_default().values;
        let theirs = values.get("devices").or(values.get("sbd_device"));
        if disks.is_empty() || theirs.is_some_and(|theirs| !are_same_disks(theirs, &disks.join(","))) {
            return Err(refused(format!(
                "{} uses other disks than --sbd names; name those, or first delete all such devices by pcs stonith delete",
                device.id
            )));
        }
    }
    if !disks.is_empty() && cib.root.all("fencing-level").iter().any(|level| level.get("devices") == "watchdog") {
        return Err(refused("a fencing level counts on watchdogs alone; first delete it by pcs stonith level"));
    }
    Ok(())
}

/// The mark of `fence_scsi` and `fence_mpath`.
fn needs_unfencing(metadata: &str) -> bool {
    let is_automatic = |action: &&Element| action.get("name") == "on" && action.says("automatic");
    Element::parse(metadata).is_some_and(|agent| agent.all("action").iter().any(is_automatic))
}

/// Some agents read a secret from the file that follows an `@`.
fn holds_secret(name: &str, value: &str) -> bool {
    let names_its_place = name.ends_with("_script") || name.contains("_file") || value.starts_with("@/");
    (is_secret(name) || name == "hexadecimal_kg") && !names_its_place
}

/// From words like `NAME=VALUE`, and `NODE:NAME=VALUE` for one node. No value is quoted in an error.
fn options_of(node: &NodeName, words: &[String], nodes: &[NodeName]) -> Result<Pairs, String> {
    let (mut common, mut own) = (Pairs::new(), Pairs::new());
    for word in words {
        let (key, value) =
            word.split_once('=').ok_or("--fence takes NAME=VALUE after the agent; name the nodes before it")?;
        let (only, name) = key.split_once(':').map_or((None, key), |(only, name)| (Some(only), name));
        let is_plain = !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "_-".contains(c));
        let value = value.replace("%n", node.as_str());
        match only {
            _ if ["password", "passwd"].contains(&name) => {
                return Err(format!("every user can see a password in an argument; set {}", secrets::FENCE.variable));
            }
            _ if holds_secret(name, &value) => {
                return Err(format!(
                    "every user can see the option '{}' in an argument, and Pacemaker would log it; give its \
                     _script or a file of credentials instead, see pgbaton-fencing(7)",
                    excerpt(name)
                ));
            }
            // The first two would turn the test of the device into a real action.
            _ if !is_plain
                || value.contains(char::is_control)
                || ["action", "option", "pcmk_host_list"].contains(&name) =>
            {
                return Err(format!("--fence cannot take the option '{}'", excerpt(key)));
            }
            None => drop(common.insert(name.to_owned(), value)),
            Some(only) if only == node.as_str() => drop(own.insert(name.to_owned(), value)),
            Some(only) if nodes.iter().any(|it| it.as_str() == only) => {}
            Some(only) => {
                return Err(format!("--fence has an option for '{}', which is none of the nodes", excerpt(only)));
            }
        }
    }
    common.append(&mut own);
    common.insert("pcmk_host_list".to_owned(), node.to_string());
    Ok(common)
}

/// A device's options, and the one for the password unless it has a script of its own.
fn parameters<'a>(options: &'a Pairs, password: Option<(&'a str, &'a str)>) -> Vec<(&'a str, &'a str)> {
    let password = password.filter(|_| !fence_password::has_own_script(options));
    options.iter().map(|(name, value)| (name.as_str(), value.as_str())).chain(password).collect()
}

impl NewDevices {
    /// With the options of another node, a device would reset that one and report success. Equal options are right
    /// only where Pacemaker names the plug, which means nothing to the agent of a BMC (`port_as_ip`).
    fn check_distinct(&self, cib: &Cib, metadata: &str) -> Result<(), Error> {
        let target = |options: &Pairs| {
            let keys = [["ip", "ipaddr"], ["plug", "port"], ["ipport", "target"]];
            keys.map(|names| names.iter().find_map(|name| options.get(*name).cloned()))
        };
        let known = devices(cib).into_iter().filter_map(|device| cib.definition(&device.id));
        let mut seen: Vec<_> = known.map(|it| (it.resource, target(&it.values))).collect();
        for (node, options) in &self.options {
            let own @ [_, plug, _] = &target(options);
            let is_fixed = plug.is_some() || metadata.contains("port_as_ip");
            if let Some((other, _)) = seen.iter().find(|(_, theirs)| is_fixed && theirs == own) {
                return Err(refused(format!(
                    "the device of {node} would reset the same machine as {other}; use %n, or {node}:NAME=VALUE"
                )));
            }
            seen.push((format!("fence_{node}"), own.clone()));
        }
        Ok(())
    }

    /// As Pacemaker's monitor does, which fences nothing.
    fn try_out(&self, runner: &Runner, password: Option<(&str, &str)>) -> Result<(), Error> {
        for (node, options) in &self.options {
            let own = parameters(options, password).into_iter().filter(|(name, _)| !name.starts_with("pcmk_"));
            let input: String =
                own.chain([("action", "monitor")]).flat_map(|(name, value)| [name, "=", value, "\n"]).collect();
            let secret = self.password.as_ref().map(|it| it.text.as_str());
            let limit =
                if is_slow(&self.agent) { Deadline::after(Duration::from_secs(SLOW_MONITOR.into())) } else { soon() };
            let agent = Call::in_path(&self.agent).with_variables(pacemakers_variables());
            let monitor = agent.secret_input(secret, |_| input.clone()).until(limit);
            if let Err(why) = monitor.execute(runner.out) {
                runner.invocation.refuse_if_interrupted()?;
                return Err(refused(format!(
                    "the fence device of {node} fails: {why}; correct --fence or the password"
                )));
            }
        }
        Ok(())
    }

    fn addition(&self, encrypted: &str) -> Addition {
        let (mut addition, script) = (self.of_sbd.clone(), fence_password::script(encrypted));
        let password = self.password.as_ref().map(|it| (it.script_option, script.as_str()));
        for (node, options) in &self.options {
            add_device(&mut addition, &format!("fence_{node}"), &self.agent, node, &parameters(options, password));
        }
        addition
    }

    pub(super) fn create(&self, runner: &Runner) -> Result<(), Error> {
        let Addition { resources, levels, .. } = self.addition("");
        let title = match resources.len() {
            0 if levels.is_empty() => return Ok(()),
            0 => "make SBD the second fencing level".to_owned(),
            _ => format!("create {}", joined(resources.iter().map(|device| device.get("id")), ", ")),
        };
        let mut encrypted = None;
        if let Some(password) = self.password.as_ref().filter(|_| !runner.is_dry()) {
            let text = encrypted.insert(password.encrypted()?);
            self.try_out(runner, Some((password.script_option, &fence_password::script(text))))?;
        }
        runner.run(&title, resources::add().secret_input(encrypted.as_deref(), |it| self.addition(it).xml()))
    }
}

/// What Pacemaker passes on to its fence agents, such as a proxy.
fn pacemakers_variables() -> Pairs {
    let texts = ["/etc/sysconfig/pacemaker", "/etc/default/pacemaker"].into_iter().filter_map(|it| read_text(it).ok());
    texts.flat_map(|text| variables(&text)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(words: &str) -> Result<String, String> {
        let nodes = ["a", "b"].map(|name| name.parse().unwrap());
        let found = options_of(&nodes[0], &words.split(' ').map(str::to_owned).collect::<Vec<_>>(), &nodes)?;
        Ok(found.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn a_nodes_own_option_wins() {
        assert_eq!(options("a:ip=::1 ip=x b:ip=y plug=vm-%n").unwrap(), "ip=::1 pcmk_host_list=a plug=vm-a");
    }

    #[test]
    fn bad_options_are_refused_without_their_values() {
        for words in
            ["password=s3cret", "b:passwd=s3cret", "s3cret", "action=off", "ip=s3cret\naction=off", "c:ip=1", "=1"]
        {
            assert!(!options(words).unwrap_err().contains("s3cret"), "{words}");
        }
    }

    #[test]
    fn a_secret_is_taken_only_by_its_place() {
        for name in ["secret_key", "api_token", "apikey", "b:community", "snmp_priv_passwd", "hexadecimal_kg"] {
            let why = options(&format!("{name}=s3cret")).unwrap_err();
            assert!(why.contains("would log it") && !why.contains("s3cret"), "{why}");
        }
        for words in
            ["password_script=/root/p", "token_script=/root/t", "credentials_file_profile=a", "apikey=@/root/k"]
        {
            assert!(options(words).is_ok(), "{words}");
        }
    }

    #[test]
    fn agents_that_fence_only_storage_are_known_by_their_metadata() {
        let agent = |on| {
            format!(
                r#"<?xml version="1.0" ?><resource-agent><actions><action name="on" {on}/></actions></resource-agent>"#
            )
        };
        assert!(needs_unfencing(&agent(r#"on_target="1" automatic="1""#)));
        assert!(!needs_unfencing(&agent(r#"automatic="0""#)));
    }
}
