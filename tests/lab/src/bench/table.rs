//! All that a run has measured.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::Measure;
use super::bad_days::{Day, Rounds};
use super::contender::Contender;
use super::cost::Costs;
use super::drivers::Sessions;
use super::phases::Phases;
use super::series::{Outcome, Ratio, Series};
use crate::cluster::node_shell::check_on;
use crate::error::Error;
use crate::harness::patroni;
use crate::package;
use crate::plan::Plan;

/// The profiles that are shown, with their titles. The JSON file has those of the other switchovers too.
pub(super) const PROFILES: [(Measure, &str); 3] = [
    (Measure::Switchover, "Switchover, from the first notification"),
    (Measure::Pgbouncer, "Held by PgBouncer"),
    (Measure::NodeLoss, "Lost node, from fencing"),
];
const PACKAGES: [&str; 7] =
    ["corosync", "etcd-server", "haproxy", "pacemaker", "postgresql", "resource-agents", "resource-agents-paf"];

/// Everything about one agent.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Findings {
    pub(super) costs: Option<Costs>,
    pub(super) outages_ms: BTreeMap<Measure, Series>,
    /// By the event and the route.
    pub(super) drivers: BTreeMap<Measure, BTreeMap<String, Sessions>>,
    /// After the fencing request, or after the cluster has formed.
    pub(super) parts_ms: BTreeMap<Measure, Series>,
    /// Until all standbys stream again.
    pub(super) streaming_ms: BTreeMap<Measure, Series>,
    phases_ms: BTreeMap<Measure, Vec<Phases>>,
    pub(super) bad_days: BTreeMap<Day, Rounds>,
    /// Acknowledged rows that the survivor lacked, over all rounds.
    pub(super) missing_rows: BTreeMap<Measure, usize>,
    pub(super) failures: BTreeMap<Measure, Vec<String>>,
    /// Whether one of them was a second writer, or the loss of a synchronous row.
    pub(super) has_done_harm: bool,
}

impl Findings {
    pub(super) fn add(&mut self, measure: Measure, outcome: Outcome) {
        self.outages_ms.entry(measure).or_default().values.push(outcome.whole);
        if let Some(part) = outcome.part {
            self.parts_ms.entry(measure).or_default().values.push(part);
        }
        if let Some(streaming) = outcome.streaming {
            self.streaming_ms.entry(measure).or_default().values.push(streaming);
        }
        if let Some(phases) = outcome.phases {
            self.phases_ms.entry(measure).or_default().push(phases);
        }
        if let Some(missing) = outcome.missing {
            *self.missing_rows.entry(measure).or_default() += missing;
        }
    }

    pub(super) fn failed(&mut self, measure: Measure, error: &Error) {
        self.has_done_harm |= matches!(error, Error::Harm(_));
        self.failures.entry(measure).or_default().push(error.to_string());
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Table {
    pub(super) agents: BTreeMap<Contender, Findings>,
    pub(super) versions: Vec<String>,
    pub(super) ratios: Vec<Ratio>,
    pub(super) binary_bytes: Option<u64>,
}

impl Table {
    pub(super) fn new(install: Option<&Path>) -> Self {
        let binary = install.and_then(|deb| package::binary(deb).ok());
        let binary_bytes = binary.and_then(|path| fs::metadata(path).ok()).map(|file| file.len());
        Self { agents: BTreeMap::new(), versions: Vec::new(), ratios: Vec::new(), binary_bytes }
    }

    pub(super) fn findings(&mut self, contender: Contender) -> &mut Findings {
        self.agents.entry(contender).or_default()
    }

    /// The versions of what is compared, from a node of the lab that is up.
    pub(super) fn note_versions(&mut self) {
        if !self.versions.is_empty() {
            return;
        }
        let ask = [&["dpkg-query", "--show", "--showformat=${Package} ${Version}\n"][..], &PACKAGES[..]].concat();
        let first = Plan::load().ok().and_then(|plan| plan.cluster_nodes().next().map(|node| node.name.clone()));
        // A heading without versions is better than no table.
        let text = first.and_then(|node| check_on(&node, &ask).ok()).unwrap_or_default();
        self.versions = text.lines().map(str::to_owned).collect();
        self.versions.extend((!text.is_empty()).then(|| format!("patroni {}", patroni::CURRENT)));
    }

    pub(super) fn costs(&self, contender: Contender) -> Option<&Costs> {
        self.agents.get(&contender)?.costs.as_ref()
    }

    pub(super) fn outages(&self, contender: Contender, measure: Measure) -> Option<&Series> {
        self.agents.get(&contender)?.outages_ms.get(&measure)
    }

    /// The fastest among the routes with the fewest sessions that hang.
    pub(super) fn best_route(&self, contender: Contender, event: Measure) -> Option<&Sessions> {
        let routes = self.agents.get(&contender)?.drivers.get(&event)?.values();
        let slowest = |route: &Sessions| route.slowest_ms.median().unwrap_or(f64::INFINITY);
        routes.min_by(|a, b| a.hanging.cmp(&b.hanging).then(slowest(a).total_cmp(&slowest(b))))
    }

    pub(super) fn parts(&self, contender: Contender, measure: Measure) -> Option<&Series> {
        self.agents.get(&contender)?.parts_ms.get(&measure)
    }

    /// Each contender's median round.
    pub(super) fn profiles(&self, measure: Measure) -> Vec<(Contender, &Phases)> {
        let agents = self.agents.iter();
        agents
            .filter_map(|(contender, found)| Some((*contender, Phases::median(found.phases_ms.get(&measure)?)?)))
            .collect()
    }
}
