//! One call of the agent: its environment, and what that says about the action and the transition ("Pacemaker
//! Explained", clone notifications).

use std::collections::{BTreeSet, HashMap};
use std::path::PathBuf;
use std::time::Duration;

use crate::parameters::Parameters;
use crate::types::{NodeName, ParseNodeNameError, is_true};

/// What Pacemaker passes about the operation itself.
#[derive(Clone, Debug)]
pub struct Meta {
    /// When Pacemaker would kill the action.
    pub timeout: Duration,
    /// Whether this is a probe, a one-time monitor: its interval is 0, or missing (Pacemaker 2.1.5).
    pub probe: bool,
    /// The monitor's interval in milliseconds; 0 for a probe.
    pub interval_ms: u64,
    /// Whether the monitor checks more than that the instance runs: `OCF_CHECK_LEVEL` of 10 or more.
    pub deep: bool,
    /// This node's name, if Pacemaker passed it.
    pub node: Option<NodeName>,
    /// Whether the resource is a promotable clone, according to Pacemaker.
    pub promotable: bool,
    /// The value of the meta attribute `notify`, if Pacemaker passed it.
    pub notify: Option<bool>,
    /// The value of `promoted-max`, if Pacemaker passed it.
    pub promoted_max: Option<u32>,
    /// Whether Pacemaker knows the exit codes 190 and 191, which came with version 1.1 of the resource agent API. Older
    /// versions treat them as failures.
    pub knows_degraded: bool,
    /// Whether Pacemaker answers an edit of its status with a new election of the DC, and writes the history anew. It
    /// does from 2.1.7 on (`do_cib_updated` in controld_cib.c).
    pub restores_history: bool,
}

impl Meta {
    /// Pacemaker's own default for an operation's timeout.
    const DEFAULT_TIMEOUT: Duration = Duration::from_secs(20);

    /// Reads the environment.
    pub fn read(environment: &Environment) -> Self {
        let number = |name| environment.meta(name).and_then(|value| value.parse::<u64>().ok());
        let flag = |name| environment.meta(name).map(is_true);
        let promoted_max = number("promoted_max").or(number("master_max"));
        Meta {
            timeout: number("timeout").map_or(Meta::DEFAULT_TIMEOUT, Duration::from_millis),
            probe: number("interval").unwrap_or(0) == 0,
            interval_ms: number("interval").unwrap_or(0),
            deep: environment.get("OCF_CHECK_LEVEL").and_then(|level| level.parse::<u32>().ok()) >= Some(10),
            node: environment.meta("on_node").and_then(|name| name.parse().ok()),
            promotable: flag("promotable").unwrap_or(false) || promoted_max.is_some(),
            notify: flag("notify"),
            promoted_max: promoted_max.and_then(|n| u32::try_from(n).ok()),
            knows_degraded: api_version(environment) >= (1, 1),
            restores_history: feature_set(environment) >= Some((3, 18)),
        }
    }
}

/// The version of the resource agent API that Pacemaker speaks; 2.1.0 was the first with 1.1.
fn api_version(environment: &Environment) -> (u32, u32) {
    let part = |name| environment.get(name).and_then(|text| text.parse().ok()).unwrap_or(0);
    (part("OCF_RA_VERSION_MAJOR"), part("OCF_RA_VERSION_MINOR"))
}

/// Everything that an action was given.
#[derive(Clone, Debug)]
pub struct Request {
    /// The resource's name without the clone instance's number.
    pub resource: String,
    /// The resource's parameters.
    pub parameters: Parameters,
    /// The operation's meta attributes.
    pub meta: Meta,
    /// The planned transition. Some versions of Pacemaker pass it to actions other than `notify` as well.
    pub notification: Notification,
    /// The directory for files that last until the next boot.
    pub run_directory: PathBuf,
}

impl Request {
    /// Whether Pacemaker runs the resource as a promotable clone. Outside of a cluster, under ocf-tester
    /// for instance, there is no cluster to query and no score to write.
    pub fn in_cluster(&self) -> bool {
        self.meta.promotable
    }

    /// Reads the environment.
    ///
    /// Fails when the resource's name is invalid: it becomes part of attribute and file names.
    pub fn read(environment: &Environment) -> Result<Self, ParseNodeNameError> {
        let instance = environment.get("OCF_RESOURCE_INSTANCE").unwrap_or("default");
        let resource = instance.split_once(':').map_or(instance, |(name, _)| name);
        // The rules for node names fit: no blanks, quotes or slashes, of bounded length.
        let resource: NodeName = resource.parse()?;
        Ok(Request {
            resource: resource.as_str().to_owned(),
            parameters: Parameters::read(|name| environment.get(&format!("OCF_RESKEY_{name}"))),
            meta: Meta::read(environment),
            notification: Notification::read(environment),
            run_directory: environment.get("HA_RSCTMP").unwrap_or("/run/resource-agents").into(),
        })
    }
}

/// The first two numbers of Pacemaker's feature set.
fn feature_set(environment: &Environment) -> Option<(u32, u32)> {
    let mut numbers = environment.get("OCF_RESKEY_crm_feature_set")?.split('.').map(|number| number.parse().ok());
    numbers.next()?.zip(numbers.next()?)
}

/// The variables that the agent was called with.
#[derive(Clone, Debug, Default)]
pub struct Environment(HashMap<String, String>);

impl Environment {
    /// The process's environment. Bytes that are not valid UTF-8 are replaced.
    pub fn of_this_process() -> Self {
        let lossy = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
        Environment(std::env::vars_os().map(|(name, value)| (lossy(name), lossy(value))).collect())
    }

    /// A variable that is set and not blank: Pacemaker passes an empty list as one blank.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|value| value.trim()).filter(|value| !value.is_empty())
    }

    /// A meta attribute, `OCF_RESKEY_CRM_meta_<name>`.
    pub fn meta(&self, name: &str) -> Option<&str> {
        self.get(&format!("OCF_RESKEY_CRM_meta_{name}"))
    }
}

impl<const N: usize> From<[(&str, &str); N]> for Environment {
    fn from(variables: [(&str, &str); N]) -> Self {
        Environment(variables.into_iter().map(|(n, v)| (n.to_owned(), v.to_owned())).collect())
    }
}

/// Before or after the operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    /// Before.
    Pre,
    /// After.
    Post,
}

/// The operation that a notification is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Instances start.
    Start,
    /// Instances stop.
    Stop,
    /// An instance is promoted.
    Promote,
    /// An instance is demoted.
    Demote,
}

/// What Pacemaker plans. The lists describe the cluster *before* the transition.
///
/// The lists are complete only in `notify` actions. Other actions get them too, but that is not guaranteed: if a node is
/// fenced in the same transition, their list of stops contains only that node. (Seen with Pacemaker 2.1.5:
/// `pe__order_notifs_after_fencing` collects what it knows so far, and an action keeps the first list that it gets.)
#[derive(Clone, Debug, Default)]
pub struct Notification {
    /// What a `notify` action announces.
    pub event: Option<(Moment, Operation)>,
    /// Nodes with a running unpromoted instance, or in older versions all nodes with a running instance.
    pub active: Vec<NodeName>,
    /// Nodes with a promoted instance.
    pub promoted: Vec<NodeName>,
    /// Nodes with an unpromoted instance.
    pub unpromoted: Vec<NodeName>,
    /// Nodes on which an instance is started.
    pub start: Vec<NodeName>,
    /// Nodes on which an instance is stopped.
    pub stop: Vec<NodeName>,
    /// Nodes on which an instance is promoted.
    pub promote: Vec<NodeName>,
    /// Nodes on which an instance is demoted.
    pub demote: Vec<NodeName>,
}

impl Notification {
    pub(super) fn read(environment: &Environment) -> Self {
        let list = |name: &str| environment.meta(&format!("notify_{name}_uname")).map(nodes);
        let either = |new, old| list(new).or_else(|| list(old)).unwrap_or_default();
        Notification {
            event: moment(environment).zip(operation(environment)),
            active: list("active").unwrap_or_default(),
            promoted: either("promoted", "master"),
            unpromoted: either("unpromoted", "slave"),
            start: list("start").unwrap_or_default(),
            stop: list("stop").unwrap_or_default(),
            promote: list("promote").unwrap_or_default(),
            demote: list("demote").unwrap_or_default(),
        }
    }

    /// The nodes whose instance runs when the planned promotion comes: those that run now or are
    /// started in this transition, except those that it stops and does not restart.
    pub fn present_at_promotion(&self) -> Vec<NodeName> {
        let running = [&self.active, &self.promoted, &self.unpromoted].into_iter().flatten();
        let staying = running.filter(|node| !self.stop.contains(node));
        staying.chain(&self.start).cloned().collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Whether a primary is demoted and keeps running. The recovery of a failed one demotes it too, but then stops it.
    pub fn is_switchover(&self) -> bool {
        self.demote.iter().any(|node| !self.stop.contains(node))
    }
}

fn moment(environment: &Environment) -> Option<Moment> {
    match environment.meta("notify_type")? {
        "pre" => Some(Moment::Pre),
        "post" => Some(Moment::Post),
        _ => None,
    }
}

fn operation(environment: &Environment) -> Option<Operation> {
    match environment.meta("notify_operation")? {
        "start" => Some(Operation::Start),
        "stop" => Some(Operation::Stop),
        "promote" => Some(Operation::Promote),
        "demote" => Some(Operation::Demote),
        _ => None,
    }
}

/// Parses a list of nodes, skipping words that are not valid node names.
fn nodes(list: &str) -> Vec<NodeName> {
    list.split_whitespace().filter_map(|word| word.parse().ok()).collect()
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::ocf::Action;

    #[test]
    fn an_unknown_action_is_none() {
        assert_eq!("monitor".parse(), Ok(Action::Monitor));
        for word in ["", "Monitor", "migrate_to", "monitor ", "reload"] {
            assert!(word.parse::<Action>().is_err(), "{word:?} was accepted");
        }
    }

    #[test]
    fn meta_attributes_as_pacemaker_passes_them() {
        let environment = Environment::from([
            ("OCF_RESOURCE_INSTANCE", "pgsql:0"),
            ("OCF_RESKEY_CRM_meta_timeout", "10000"),
            ("OCF_RESKEY_CRM_meta_interval", "0"),
            ("OCF_RESKEY_CRM_meta_on_node", "srv1"),
            ("OCF_RESKEY_CRM_meta_notify", "True"),
            ("OCF_RESKEY_CRM_meta_promoted_max", "1"),
        ]);
        let request = Request::read(&environment).unwrap();
        assert_eq!(request.resource, "pgsql");
        assert_eq!(request.meta.timeout, Duration::from_secs(10));
        assert!(request.meta.probe && request.meta.promotable);
        assert_eq!(request.meta.notify, Some(true));
    }

    #[test]
    fn a_probe_is_a_monitor_without_an_interval() {
        for (interval, probe) in [("0", true), ("", true), ("10000", false)] {
            let meta = Meta::read(&Environment::from([("OCF_RESKEY_CRM_meta_interval", interval)]));
            assert_eq!(meta.probe, probe, "{interval:?}");
        }
    }

    #[test]
    fn a_monitor_is_deep_from_level_10_on() {
        for (level, deep) in [("", false), ("0", false), ("9", false), ("10", true), ("20", true), ("deep", false)] {
            assert_eq!(Meta::read(&Environment::from([("OCF_CHECK_LEVEL", level)])).deep, deep, "{level:?}");
        }
    }

    #[test]
    fn degraded_states_are_known_from_version_1_1_on() {
        for (major, minor, known) in [("1", "1", true), ("2", "0", true), ("1", "0", false), ("1", "", false)] {
            let variables = [("OCF_RA_VERSION_MAJOR", major), ("OCF_RA_VERSION_MINOR", minor)];
            assert_eq!(Meta::read(&Environment::from(variables)).knows_degraded, known, "{major}.{minor}");
        }
    }

    #[test]
    fn hostile_meta_attributes_are_as_good_as_none() {
        let long = "9".repeat(10_000);
        for nonsense in ["-1", "soon", "1e3", "$(id)", &long] {
            let environment = Environment::from([
                ("OCF_RESKEY_CRM_meta_timeout", nonsense),
                ("OCF_RESKEY_CRM_meta_on_node", "a b;c"),
            ]);
            let meta = Meta::read(&environment);
            assert_eq!(meta.timeout, Meta::DEFAULT_TIMEOUT);
            assert_eq!(meta.node, None);
        }
    }

    #[test]
    fn a_resource_name_cannot_leave_its_directory() {
        for name in ["../../etc/passwd", "a/b", "a b", "a\nb"] {
            assert!(Request::read(&Environment::from([("OCF_RESOURCE_INSTANCE", name)])).is_err());
        }
    }

    fn named(names: &[&str]) -> Vec<NodeName> {
        names.iter().map(|name| name.parse().unwrap()).collect()
    }

    #[test]
    fn who_is_present_when_the_primary_is_restarted() {
        let notification = Notification::read(&Environment::from([
            ("OCF_RESKEY_CRM_meta_notify_type", "pre"),
            ("OCF_RESKEY_CRM_meta_notify_operation", "promote"),
            ("OCF_RESKEY_CRM_meta_notify_active_uname", "srv1 srv2 srv3"),
            ("OCF_RESKEY_CRM_meta_notify_master_uname", "srv1"),
            ("OCF_RESKEY_CRM_meta_notify_stop_uname", "srv1 srv3"),
            ("OCF_RESKEY_CRM_meta_notify_start_uname", "srv1"),
        ]));
        assert_eq!(notification.event, Some((Moment::Pre, Operation::Promote)));
        assert_eq!(notification.promoted, named(&["srv1"]));
        assert_eq!(notification.present_at_promotion(), named(&["srv1", "srv2"]));
    }

    #[test]
    fn an_empty_list_is_one_blank() {
        let given = Notification::read(&Environment::from([
            ("OCF_RESKEY_CRM_meta_notify_active_uname", "srv1"),
            ("OCF_RESKEY_CRM_meta_notify_stop_uname", " "),
        ]));
        assert_eq!(given.stop, named(&[]));
    }
}
