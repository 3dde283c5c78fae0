//! The queries of the Grafana dashboard, answered by a Prometheus that scrapes both sites.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use serde_json::{Value, json};

use crate::cluster::sites::{A, ARBITRATOR, B};
use crate::cluster::state::RESOURCE;
use crate::error::{Doing, Result, unexpected};
use crate::harness::Lab;
use crate::harness::sites::{Site, demand, eventually};
use crate::scenario::Verdict;

const DASHBOARD: &str = include_str!("../../../../../packaging/examples/grafana-dashboard.json");
const EXPORTER: &str = include_str!("../../../stand-ins/node-exporter");
const FILE: &str = "/run/pgbaton.prom";
const PROMETHEUS: &str = "127.0.0.1:9090";
const IN_BACKGROUND: &str = r#"setsid "$@" </dev/null >/var/log/"$1".log 2>&1 &"#;
const MEGABYTE: f64 = 1_048_576.0;
/// An idle primary still writes some WAL.
const LITTLE: RangeInclusive<f64> = 0.0..=MEGABYTE;

/// Healthy sites, then standbys that need attention, then the loss of the active site.
pub(crate) fn shows_both(lab: &Lab) -> Verdict {
    let (active, standby) = Site::by_role(lab)?;
    let ([primary, local], [leader, follower]) = (active.leader_and_follower()?, standby.leader_and_follower()?);
    let mut board = Dashboard::open(lab)?;
    board.offers(&json!({"cluster": ["another", "shop"], "resource": ["another", RESOURCE]}))?;
    board.reads("Primaries", &[("", "1")])?;
    board.reads("Primary", &[(primary, "1")])?;
    board.reads("Streaming standbys", &[("", "3")])?;
    board.reads("Nodes down", &[("", "0")])?;
    board.reads("Zone protection", &[])?;
    let at_standby_site = [(leader, "Standby leader"), (follower, "Standby site")];
    board.reads("Sites", &[[(primary, "Active site"), (local, "Active site")], at_standby_site].concat())?;
    board.measures("Behind the active site", &[(leader, LITTLE), (follower, LITTLE)])?;
    board.measures("Active site last seen", &[(leader, 1.0..=30.0), (follower, 1.0..=30.0)])?;
    board.measures("Oldest metrics", &[("", 0.0..=30.0)])?;
    lab.run(local, &["touch", "--date=1 hour ago", FILE])?;
    board.writers.remove(local);
    board.measures("Oldest metrics", &[("", 3600.0..=3800.0)])?;
    board.writers.insert(local);

    board.cluster = "";
    board.reads("Primary", &[(&format!("unlabelled-{primary}"), "1")])?;
    board.cluster = "shop";

    for node in [primary, local] {
        active.change(&["crm_attribute", "--type", "nodes", "--node", node, "--name", "zone", "--update", node])?;
    }
    active.write_parameters(&[("sync", "on"), ("sync_zone", "zone")])?;
    lab.expect(leader, &format!("pgbaton reinit {follower} --yes"), &[0])?;
    board.reads("Zone protection", &[("", "Protected")])?;
    let database = 10.0 * MEGABYTE..=500.0 * MEGABYTE;
    board.measures(
        "Saved WAL and data",
        &[(primary, LITTLE), (local, LITTLE), (leader, LITTLE), (follower, database)],
    )?;

    lab.configure(local, "max_files_per_process = 999")?;
    lab.sql(local, "select pg_wal_replay_pause()")?;
    lab.write_wal(primary, 8)?;
    let written = || 7.0 * MEGABYTE..=32.0 * MEGABYTE;
    let streaming = [(leader, "Streaming"), (follower, "Streaming")];
    board.reads("Servers", &[[(primary, "Primary"), (local, "Replay paused")], streaming].concat())?;
    board.reads("Settings pending restart", &[(primary, "0"), (local, "1"), (leader, "0"), (follower, "0")])?;
    board.measures("WAL not replayed", &[(local, written()), ("other_site", LITTLE)])?;
    board.measures("WAL not flushed", &[(local, LITTLE), ("other_site", LITTLE)])?;
    board.measures("Lag behind the upstream", &[(local, written()), (leader, LITTLE), (follower, LITTLE)])?;

    active.lose_power()?;
    board.writers = standby.place.nodes.into();
    board.reads("Primaries", &[("", "0")])?;
    board.reads("Primary", &[])?;
    board.reads("Nodes down", &[("", "2")])?;
    board.reads("Servers", &[(leader, "Not streaming"), (follower, "Streaming")])?;

    standby.take_over_from_lost_site()?;
    let new = standby.wait_for_primary()?;
    let timeline = lab.timeline(&new)?.to_string();
    board.reads("Primary", &[(&new, "1")])?;
    board.reads("Timeline", &[(leader, &timeline), (follower, &timeline)])?;
    demand(board.unseen.is_empty(), format!("these panels have shown no value: {:?}", board.unseen))
}

/// Does with the dashboard's variables, legends and value mappings what Grafana does.
struct Dashboard<'a> {
    lab: &'a Lab,
    variables: Value,
    panels: BTreeMap<String, Value>,
    unseen: BTreeSet<String>,
    /// The value of that variable.
    cluster: &'static str,
    /// The nodes that keep their metrics up to date.
    writers: BTreeSet<&'static str>,
}

impl<'a> Dashboard<'a> {
    fn open(lab: &'a Lab) -> Result<Self> {
        let file: Value = serde_json::from_str(DASHBOARD).doing(|| "parse the dashboard".to_owned())?;
        let all = items(&file["panels"]).flat_map(|panel| items(&panel["panels"]).chain([panel]));
        let mut panels = BTreeMap::new();
        for panel in all.filter(|panel| panel["type"] != "row") {
            let is_plain = panel["datasource"]["uid"] == "${datasource}" && items(&panel["targets"]).count() == 1;
            let is_new = panels.insert(text(&panel["title"]).to_owned(), panel.clone()).is_none();
            demand(is_plain && is_new, format!("a panel needs its own title, and one query of $datasource: {panel}"))?;
        }
        let writers = A.nodes.into_iter().chain(B.nodes).collect();
        start_scraping(lab, &writers)?;
        let (variables, unseen) = (file["templating"]["list"].clone(), panels.keys().cloned().collect());
        Ok(Self { lab, variables, panels, unseen, cluster: "shop", writers })
    }

    /// Waits until each variable has these choices.
    fn offers(&self, wanted: &Value) -> Verdict {
        items(&self.variables).filter(|variable| variable["type"] == "query").try_for_each(|variable| {
            let arguments = text(&variable["query"]).strip_prefix("label_values(");
            let Some((selector, label)) = arguments.and_then(|rest| rest.strip_suffix(')')?.rsplit_once(", ")) else {
                return unexpected(format!("label_values(SELECTOR, LABEL) expected: {variable}"));
            };
            self.wait(label, || {
                let found = self.query("labels", &[label, "--match", &self.expand(selector)])?;
                demand(found == wanted[text(&variable["name"])], found.to_string())
            })
        })
    }

    /// Waits until the panel has exactly these legends and texts.
    fn reads(&mut self, title: &str, wanted: &[(&str, &str)]) -> Verdict {
        self.shows(title, wanted, |wanted, shown| *wanted == shown)
    }

    /// The same for numbers within bounds.
    fn measures(&mut self, title: &str, wanted: &[(&str, RangeInclusive<f64>)]) -> Verdict {
        self.shows(title, wanted, |bounds, shown| shown.parse().is_ok_and(|number: f64| bounds.contains(&number)))
    }

    fn shows<T>(&mut self, title: &str, wanted: &[(&str, T)], fits: impl Fn(&T, &str) -> bool) -> Verdict {
        let Some(panel) = self.panels.get(title) else { return unexpected(format!("there is no panel '{title}'")) };
        if !wanted.is_empty() {
            self.unseen.remove(title);
        }
        self.wait(title, || {
            let shown = self.series(panel)?;
            let is_shown = |(name, value): &(&str, T)| shown.iter().any(|it| it.0 == *name && fits(value, &it.1));
            demand(shown.len() == wanted.len() && wanted.iter().all(is_shown), format!("{shown:?}"))
        })
    }

    /// Between two looks the nodes write their metrics, as the timer would have them do.
    fn wait(&self, what: &str, look: impl Fn() -> Verdict) -> Verdict {
        eventually(&format!("'{what}' on the dashboard"), || {
            look().or_else(|seen| {
                let write = |node: &&str| self.lab.run(node, &["pgbaton", "metrics", "--write", FILE]).map(drop);
                self.writers.iter().try_for_each(write).and(Err(seen))
            })
        })
    }

    /// The legend and the text of each.
    fn series(&self, panel: &Value) -> Result<Vec<(String, String)>> {
        let (target, mappings) = (&panel["targets"][0], &panel["fieldConfig"]["defaults"]["mappings"][0]["options"]);
        let label = text(&target["legendFormat"]).trim_matches(['{', '}']);
        let shown = |series: &Value| {
            let value = text(&series["value"][1]);
            (text(&series["metric"][label]).to_owned(), mappings[value]["text"].as_str().unwrap_or(value).to_owned())
        };
        Ok(items(&self.query("instant", &[&self.expand(text(&target["expr"]))])?).map(shown).collect())
    }

    fn expand(&self, query: &str) -> String {
        query.replace("$cluster", self.cluster).replace("$resource", RESOURCE).replace("$__range", "6h")
    }

    fn query(&self, kind: &str, arguments: &[&str]) -> Result<Value> {
        let command = ["promtool", "query", "--format=json", kind, &format!("http://{PROMETHEUS}")];
        let answer = self.lab.run(ARBITRATOR, &[&command, arguments].concat())?;
        serde_json::from_str(&answer).doing(|| format!("parse {answer}"))
    }
}

/// Two jobs scrape the cluster, and three more give its metrics other labels. So a query that counts a node twice, or
/// lacks a filter, gets a wrong answer.
fn start_scraping(lab: &Lab, nodes: &BTreeSet<&str>) -> Verdict {
    let nodes = nodes.iter().map(|node| lab.plan.node(node)).collect::<Result<Vec<_>>>()?;
    for node in &nodes {
        lab.run(&node.name, &["sh", "-c", IN_BACKGROUND, "-", "python3", "-c", EXPORTER, &node.address, FILE])?;
    }
    let job = |name: &str, prefix: &str, labels: Value| {
        let targets = nodes.iter().map(|node| {
            let mut labels = labels.clone();
            labels["instance"] = format!("{prefix}{}", node.name).into();
            json!({"targets": [format!("{}:9100", node.address)], "labels": labels})
        });
        json!({"job_name": name, "scrape_interval": "1s", "static_configs": targets.collect::<Value>()})
    };
    let settings = json!({"scrape_configs": [
        job("node", "", json!({"cluster": "shop"})),
        job("twice", "", json!({"cluster": "shop"})),
        job("cluster", "cluster-", json!({"cluster": "another"})),
        job("resource", "resource-", json!({"cluster": "shop", "resource": "another"})),
        job("unlabelled", "unlabelled-", json!({})),
    ]});
    lab.run(ARBITRATOR, &["sh", "-c", r#"printf %s "$0" >/etc/prometheus/prometheus.yml"#, &settings.to_string()])?;
    lab.run(ARBITRATOR, &["sh", "-c", IN_BACKGROUND, "-", "prometheus", "--web.listen-address", PROMETHEUS]).map(drop)
}

fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

fn text(string: &Value) -> &str {
    string.as_str().unwrap_or_default()
}
