//! Synchronous commits that the agent manages: switching them, and what record and setting then come to.

use std::collections::BTreeSet;
use std::fs;
use std::time::{Duration, Instant};

use super::cib::Record;
use super::lab::{Lab, SCENARIO_CONF, brief, is_reachable};
use crate::cluster::state::RESOURCE;
use crate::error::{Doing, Result, unexpected};
use crate::node::power_cut;
use crate::paths;
use crate::wait::{self, Seen};

/// A standby that has flapped counts again after a minute.
pub(super) const SYNC_LIMIT: Duration = Duration::from_secs(75);
/// More than two monitors of a standby.
const REMOVAL_LIMIT: Duration = Duration::from_secs(30);
const STOP_LIMIT: Duration = Duration::from_secs(60);
const LOOK_PAUSE: Duration = Duration::from_millis(200);

/// What `validate-all` asks for where standbys follow an address.
const RETRY_SOON: &str = "wal_retrieve_retry_interval = '500ms'";
/// The value that a scenario gives by ALTER SYSTEM as the user's own. The agent never writes such a one.
pub(crate) const USERS_OWN: &str = "ANY 1 (*)";

/// How many standbys a commit waits for, and which.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Rule {
    /// None: the primary goes on alone.
    Alone,
    Any(usize),
    First(usize),
}

impl Rule {
    /// The record where these nodes count, the primary among them.
    fn record(self, nodes: &BTreeSet<String>) -> Record {
        match self {
            Self::Alone => Record { copies: 1, nodes: nodes.clone() },
            Self::Any(count) | Self::First(count) => Record { copies: count + 1, nodes: nodes.clone() },
        }
    }

    fn setting(self, nodes: &BTreeSet<String>, primary: &str) -> String {
        let names: Vec<_> = nodes.iter().filter(|node| *node != primary).map(|node| format!("\"{node}\"")).collect();
        match self {
            Self::Alone => String::new(),
            Self::Any(count) => format!("ANY {count} ({})", names.join(", ")),
            Self::First(count) => format!("FIRST {count} ({})", names.join(", ")),
        }
    }
}

impl Lab {
    // --- operating -------------------------------------------------------------------------------------------------

    /// Sets these parameters of the agent, `sync` among them, and waits until all standbys that run count by that rule.
    pub(crate) fn use_sync(&self, rule: Rule, parameters: &[(&str, &str)]) -> Result<()> {
        let state = self.state()?;
        if !self.plan.profile.has_sync() {
            self.let_standbys_retry_soon()?;
        }
        self.change_sync(parameters)?;
        self.wait_for_sync(rule, &[state.promoted, state.unpromoted].concat())?;
        self.wait_until_idle()
    }

    /// Only sets them, for this scenario. The primary stays the same node, even where the released agent
    /// has started the instances and Pacemaker restarts them.
    pub(crate) fn change_sync(&self, parameters: &[(&str, &str)]) -> Result<()> {
        if parameters.iter().all(|(name, value)| self.parameter(RESOURCE, name) == *value) {
            return Ok(());
        }
        let primary = self.primary()?;
        self.set_parameters(parameters)?;
        if self.wait_for_primary()? != primary {
            self.wait_until_streaming(&primary, SYNC_LIMIT)?;
            self.switch_over_to(&primary)?;
        }
        self.wait_until_idle()
    }

    fn let_standbys_retry_soon(&self) -> Result<()> {
        let script = format!("printf '%s\\n' \"$1\" >> {SCENARIO_CONF}");
        self.nodes().iter().try_for_each(|node| {
            self.run(node, &["bash", "-c", &script, "retry-soon", RETRY_SOON])?;
            power_cut::flush(node);
            self.have_files_read(node)
        })
    }

    /// As a person would.
    pub(crate) fn set_standby_names(&self, node: &str, value: &str) -> Result<()> {
        self.sql(node, &format!("alter system set synchronous_standby_names = '{value}'"))?;
        self.reload(node)
    }

    /// Has Pacemaker stop the node's standby. The node stays, and with it the quorum.
    pub(crate) fn stop_standby(&self, node: &str) -> Result<()> {
        self.standby_mode(node, true)?;
        let stopped = format!("{node} without its instance");
        self.wait_until(&stopped, STOP_LIMIT, |state| !state.unpromoted.iter().any(|standby| standby == node))?;
        self.wait_until_idle()
    }

    // --- looking ---------------------------------------------------------------------------------------------------

    /// As a new session on that node sees them.
    pub(crate) fn standby_names(&self, node: &str) -> Result<String> {
        self.sql(node, "show synchronous_standby_names")
    }

    /// All that explains why commits wait or do not, for the message of a failure.
    pub(crate) fn sync_in_words(&self) -> String {
        let senders = "select current_setting('synchronous_standby_names'), (select string_agg(concat_ws(' ', \
                       application_name, state, sync_state, flush_lsn), ', ') from pg_stat_replication)";
        let record = self.cib().map(|cib| format!("{:?}", cib.sync_text()));
        let server = self.primary().and_then(|primary| self.sql(&primary, senders));
        let [record, server, state] = [record, server, self.state().map(|state| brief(&state))]
            .map(|told| told.unwrap_or_else(|error| error.to_string()));
        format!("record {record}; setting and senders: {server}; {state}")
    }

    /// Whether record and setting are those of that rule, where these nodes count, the primary among them.
    pub(super) fn is_in_sync(&self, rule: Rule, nodes: &[impl AsRef<str>]) -> Result<bool> {
        let nodes = nodes.iter().map(|node| node.as_ref().to_owned()).collect();
        if self.cib()?.sync_record() != Some(rule.record(&nodes)) {
            return Ok(false);
        }
        let primary = self.primary()?;
        Ok(self.standby_names(&primary)? == rule.setting(&nodes, &primary))
    }

    /// The lines of the node's `postgresql.auto.conf` that are about synchronous standbys.
    fn altered_standby_names(&self, node: &str) -> Result<Vec<String>> {
        let path = paths::data(node).join("postgresql.auto.conf");
        let text = fs::read_to_string(&path).doing(|| format!("read {}", path.display()))?;
        Ok(text.lines().filter(|line| line.contains("standby_names")).map(str::to_owned).collect())
    }

    /// What is there of the agent's doing, where the user's own ALTER SYSTEM has set that value, or none.
    pub(crate) fn left_of_sync(&self, own: Option<&str>) -> Result<Option<String>> {
        if let Some(record) = self.cib()?.sync_text() {
            return Ok(Some(format!("the record '{record}'")));
        }
        for node in self.nodes() {
            let lines = self.altered_standby_names(&node)?;
            if lines != Vec::from_iter(own.map(line_of)) {
                return Ok(Some(format!("postgresql.auto.conf of {node} has {lines:?}; the user's own is {own:?}")));
            }
        }
        Ok(None)
    }

    // --- waiting ---------------------------------------------------------------------------------------------------

    /// Waits until record and setting are those of that rule, where these nodes count, the primary among them.
    pub(crate) fn wait_for_sync(&self, rule: Rule, nodes: &[impl AsRef<str>]) -> Result<()> {
        let what = format!("{rule:?} among {:?}", Vec::from_iter(nodes.iter().map(AsRef::as_ref)));
        let waited = wait::until_true(&what, SYNC_LIMIT, || self.is_in_sync(rule, nodes));
        waited.or_else(|error| unexpected(format!("{error}; {}", self.sync_in_words())))
    }

    pub(crate) fn wait_until_all_in_sync(&self, rule: Rule) -> Result<()> {
        self.wait_for_sync(rule, &self.nodes())
    }

    /// Waits until the record, if there is one, has that standby.
    pub(crate) fn wait_until_on_any_record(&self, standby: &str) -> Result<()> {
        wait::until_true(&format!("{standby} on record"), SYNC_LIMIT, || {
            Ok(self.cib()?.sync_record().is_none_or(|record| record.nodes.contains(standby)))
        })
    }

    /// Waits until the record, if there is one, has only nodes whose instance runs.
    pub(crate) fn wait_until_no_stopped_node_is_on_record(&self) -> Result<()> {
        let state = self.state()?;
        let running = BTreeSet::from_iter([state.promoted, state.unpromoted].concat());
        wait::until_true(&format!("a record within {running:?}"), SYNC_LIMIT, || {
            Ok(self.cib()?.sync_record().is_none_or(|record| record.nodes.is_subset(&running)))
        })
    }

    /// Waits until [`Self::left_of_sync`] finds nothing.
    pub(crate) fn wait_until_nothing_is_left_of_sync(&self, own: Option<&str>) -> Result<()> {
        wait::until_settled("end of all that sync has made", REMOVAL_LIMIT, || {
            Ok(self.left_of_sync(own)?.map_or(Seen::Yes(()), Seen::NotYet))
        })
    }

    pub(super) fn has_switched_sync(&self) -> Result<bool> {
        self.has_changed_parameter("sync")
    }

    /// The agent removes what is its own; [`USERS_OWN`] is removed here when the agent has given it back.
    pub(super) fn wait_until_sync_is_taken_back(&self) -> Result<()> {
        wait::until_settled("end of all that sync has made", REMOVAL_LIMIT, || {
            for node in self.nodes() {
                if self.altered_standby_names(&node)? == [line_of(USERS_OWN)] {
                    self.sql(&node, "alter system reset synchronous_standby_names")?;
                    self.reload(&node)?;
                }
            }
            Ok(self.left_of_sync(None)?.map_or(Seen::Yes(()), Seen::NotYet))
        })
    }

    // --- judging ---------------------------------------------------------------------------------------------------

    /// Like [`Self::watch`], for what Pacemaker does not show.
    pub(crate) fn watch_sync(&self, what: &str, time: Duration, wanted: impl Fn() -> Result<bool>) -> Result<()> {
        let start = Instant::now();
        while start.elapsed() < time {
            if !wanted()? {
                let after = start.elapsed().as_millis();
                return unexpected(format!("{what}: not so after {after} ms; {}", self.sync_in_words()));
            }
            std::thread::sleep(LOOK_PAUSE);
        }
        Ok(())
    }

    /// The servers are asked: Pacemaker shows a node as promoted while its agent is still refusing that.
    pub(crate) fn watch_nobody_takes_writes(&self, why: &str, time: Duration) -> Result<()> {
        let writes = |node: &String| self.sql(node, "select pg_is_in_recovery()").is_ok_and(|answer| answer == "f");
        self.watch_sync(&format!("no server takes writes, since {why}"), time, || {
            Ok(!self.nodes().iter().filter(|node| is_reachable(node)).any(writes))
        })
    }
}

/// As ALTER SYSTEM writes it.
fn line_of(names: &str) -> String {
    format!("synchronous_standby_names = '{names}'")
}
