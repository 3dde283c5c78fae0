//! What one monitor costs, in the environment that Pacemaker gives it.

use std::thread;
use std::time::Duration;

use roxmltree::Document;
use serde::{Deserialize, Serialize};

use super::contender::Contender;
use super::in_node::Runs;
use super::series::Series;
use super::stage::{Stage, wait_until_idle};
use crate::cluster::node_shell::{check_on, run_on};
use crate::cluster::state::RESOURCE;
use crate::error::{Doing, Error, Result, unexpected};
use crate::harness::Lab;
use crate::paths;

/// A minute of a primary's monitors, since some things are done once in each.
const RUNS: usize = 30;
const CONNECTIONS: usize = 500;
const LIMIT: Duration = Duration::from_secs(300);
/// Between two monitors of a primary: pgbaton's interval. An agent that does not ask the same each time is measured at the
/// pace that it runs at.
const PACE_MS: &str = "2000";
const RUNNING: i32 = 0;
const RUNNING_PROMOTED: i32 = 8;

/// One kind of monitor.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Cost {
    pub(super) wall_ms: Series,
    pub(super) cpu_ms: Series,
    pub(super) programs: usize,
    pub(super) names: Vec<String>,
    pub(super) resident_kb: u64,
}

impl Cost {
    pub(super) fn resident_mb(&self) -> f64 {
        f64::from(u32::try_from(self.resident_kb).unwrap_or(u32::MAX)) / 1024.0
    }

    /// Adds the runs of another round. The programs and the memory are those of the latest.
    fn add(&mut self, mut round: Cost) {
        round.wall_ms.values.append(&mut self.wall_ms.values);
        round.cpu_ms.values.append(&mut self.cpu_ms.values);
        *self = round;
    }
}

/// The monitors of both roles.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Costs {
    pub(super) standby: Cost,
    pub(super) primary: Cost,
}

impl Costs {
    /// Adds the runs of another round.
    pub(super) fn add(&mut self, round: Costs) {
        self.standby.add(round.standby);
        self.primary.add(round.primary);
    }

    /// CPU of all monitors of a three-node cluster in one minute.
    pub(super) fn cpu_ms_per_minute(&self, contender: Contender) -> Option<f64> {
        let per_minute = |interval: u32| 60.0 / f64::from(interval);
        let primary = self.primary.cpu_ms.mean()? * per_minute(contender.promoted_interval());
        let standbys = 2.0 * self.standby.cpu_ms.mean()? * per_minute(contender.unpromoted_interval());
        Some(primary + standbys)
    }
}

/// Measures with Pacemaker's own monitors at rest: nothing else runs the agent meanwhile.
pub(super) fn measure(stage: &mut Stage) -> Result<Costs> {
    let lab = lab_for_many_connections(stage)?;
    let (primary, standby) = (lab.primary()?, lab.a_standby()?);
    let _clients = lab.idle_connections(CONNECTIONS)?;
    let maintenance = ["crm_attribute", "--type", "crm_config", "--name", "maintenance-mode"];
    lab.run_somewhere(&[&maintenance[..], &["--update", "true"]].concat())?;
    wait_until_idle(&primary)?;
    let costs = || -> Result<Costs> {
        Ok(Costs {
            standby: cost(&lab, stage.contender, &standby, RUNNING)?,
            primary: cost(&lab, stage.contender, &primary, RUNNING_PROMOTED)?,
        })
    };
    let costs = costs();
    lab.run_somewhere(&[&maintenance[..], &["--delete"]].concat())?;
    costs
}

fn lab_for_many_connections(stage: &mut Stage) -> Result<Lab> {
    let (lab, wanted) = (stage.lab()?, (CONNECTIONS + 100).to_string());
    if lab.sql(&lab.primary()?, "show max_connections")? == wanted {
        return Ok(lab);
    }
    lab.nodes().iter().try_for_each(|node| lab.configure(node, &format!("max_connections = {wanted}")))?;
    lab.run_somewhere_within(&["pcs", "resource", "disable", "pgsql-clone", "--wait"], LIMIT)?;
    stage.clear_up_after_shutdown(&lab)?;
    lab.run_somewhere_within(&["pcs", "resource", "enable", "pgsql-clone"], LIMIT)?;
    lab.wait_for_primary()?;
    stage.lab()
}

fn cost(lab: &Lab, contender: Contender, node: &str, code: i32) -> Result<Cost> {
    let promoted = code == RUNNING_PROMOTED;
    let runs = RUNS.to_string();
    let pace = if promoted { PACE_MS } else { "0" };
    let result = run(lab, contender, node, promoted, &["--runs", &runs, "--pace-ms", pace, "--trace"])?;
    if result.code != code {
        return unexpected(format!("monitor on {node} ended with {}, expected was {code}", result.code));
    }
    let trace = result.trace.unwrap_or_default();
    Ok(Cost {
        wall_ms: Series::of(result.wall_ms),
        cpu_ms: Series::of(result.cpu_ms),
        programs: trace.programs,
        names: trace.names,
        resident_kb: trace.resident_kb,
    })
}

/// One monitor of the primary by hand.
pub(super) fn run_monitor(lab: &Lab, contender: Contender, primary: &str) -> Result<()> {
    run(lab, contender, primary, true, &["--runs", "0"]).map(drop)
}

/// The mean CPU, in milliseconds, of two versions that monitor one primary in turns. Pacemaker's own monitors must be at rest.
///
/// One series for each is not enough: that ratio moves by a tenth from run to run. So each has several, spread over the interval.
pub(super) fn side_by_side(lab: &Lab, primary: &str, programs: [&str; 2]) -> Result<[f64; 2]> {
    const EACH: u8 = 8;
    let series = |turn: u8| {
        thread::sleep(Duration::from_secs(turn.into()) / EACH.into());
        mean_at_rest(lab, primary, programs[usize::from(turn % 2)], turn)
    };
    thread::scope(|scope| {
        let running: Vec<_> = (0..2 * EACH).map(|turn| scope.spawn(move || series(turn))).collect();
        let mut means = [0.0; 2];
        for (turn, series) in running.into_iter().enumerate() {
            let mean = series.join().unwrap_or_else(|_| unexpected("a measurement has panicked"))?;
            means[turn % 2] += mean / f64::from(EACH);
        }
        Ok(means)
    })
}

/// Of a series of monitors, which has its own copy of the program and of the notes.
fn mean_at_rest(lab: &Lab, primary: &str, program: &str, turn: u8) -> Result<f64> {
    // Until the primary has asked about its new senders; then a whole minute, since some things are done once in each.
    const UNTIL_REST: usize = 25;
    const AT_REST: usize = 30;
    let (copy, notes) = (format!("/usr/sbin/pgbaton-{turn}"), format!("/run/notes-{turn}"));
    check_on(primary, &["cp", program, &copy])?;
    check_on(primary, &["cp", "--archive", "/run/resource-agents", &notes])?;
    let runs = (UNTIL_REST + AT_REST).to_string();
    let options = ["--runs", &runs, "--pace-ms", PACE_MS, "--set", &format!("HA_RSCTMP={notes}")];
    let Runs { code, cpu_ms, .. } = run_as(lab, (Contender::Pgbaton, &[&copy, "ocf"]), primary, true, &options)?;
    let mean = Series::of(cpu_ms[UNTIL_REST..].to_vec()).mean().filter(|_| code == RUNNING_PROMOTED);
    mean.ok_or_else(|| Error::Unexpected(format!("the monitor of {program} ended with {code}")))
}

fn run(lab: &Lab, contender: Contender, node: &str, promoted: bool, options: &[&str]) -> Result<Runs> {
    run_as(lab, (contender, &[&contender.program()]), node, promoted, options)
}

fn run_as(
    lab: &Lab,
    (contender, agent): (Contender, &[&str]),
    node: &str,
    promoted: bool,
    options: &[&str],
) -> Result<Runs> {
    let mut command = vec![paths::SELF.to_owned(), "bench-agent".to_owned()];
    command.extend(options.iter().map(|&option| option.to_owned()));
    for variable in environment(lab, contender, node, promoted)? {
        command.extend(["--set".to_owned(), variable]);
    }
    let mut command: Vec<_> = command.iter().map(String::as_str).collect();
    command.extend([&["--"], agent, &["monitor"]].concat());
    let output = run_on(node, &command, LIMIT)?;
    if output.code != 0 {
        return Err(Error::Program {
            command: format!("monitor of {} on {node}", contender.title()),
            code: output.code.to_string(),
            said: output.stderr,
        });
    }
    serde_json::from_str(&output.stdout).doing(|| format!("read what the monitor on {node} cost"))
}

/// What Pacemaker sets for a recurring monitor of a promotable clone.
fn environment(lab: &Lab, contender: Contender, node: &str, promoted: bool) -> Result<Vec<String>> {
    let interval = if promoted { contender.promoted_interval() } else { contender.unpromoted_interval() };
    let mut words = contender.agent().split(':').skip(1);
    let (provider, name) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    let mut variables = vec![
        "OCF_ROOT=/usr/lib/ocf".to_owned(),
        "OCF_RA_VERSION_MAJOR=1".to_owned(),
        "OCF_RA_VERSION_MINOR=1".to_owned(),
        format!("OCF_RESOURCE_INSTANCE={RESOURCE}"),
        format!("OCF_RESOURCE_PROVIDER={provider}"),
        format!("OCF_RESOURCE_TYPE={name}"),
        "OCF_RESKEY_crm_feature_set=3.16.2".to_owned(),
    ];
    let meta = |name: &str, value: &str| format!("OCF_RESKEY_CRM_meta_{name}={value}");
    let count = lab.nodes().len().to_string();
    variables.extend([
        meta("name", "monitor"),
        meta("interval", &(interval * 1000).to_string()),
        meta("timeout", "10000"),
        meta("on_node", node),
        meta("on_node_uuid", &lab.plan.node(node)?.id.to_string()),
        meta("op_target_rc", if promoted { "8" } else { "0" }),
        meta("role", if promoted { "Promoted" } else { "Unpromoted" }),
        meta("notify", "true"),
        meta("clone", "0"),
        meta("clone_max", &count),
        meta("clone_node_max", "1"),
        meta("globally_unique", "false"),
        meta("promotable", "true"),
    ]);
    variables
        .extend(["promoted_max", "promoted_node_max", "master_max", "master_node_max"].map(|name| meta(name, "1")));
    variables.extend(parameters(lab)?);
    Ok(variables)
}

/// The resource's own parameters, as the cluster knows them.
fn parameters(lab: &Lab) -> Result<Vec<String>> {
    let xml = lab.run_somewhere(&["cibadmin", "--query", "--xpath", &format!("//primitive[@id='{RESOURCE}']")])?;
    let Ok(document) = Document::parse(&xml) else {
        return unexpected(format!("cibadmin printed no XML: '{}'", xml.lines().next().unwrap_or_default()));
    };
    let attributes = document.descendants().filter(|element| element.has_tag_name("instance_attributes"));
    let pairs = attributes
        .flat_map(|set| set.children())
        .filter_map(|pair| Some(format!("OCF_RESKEY_{}={}", pair.attribute("name")?, pair.attribute("value")?)));
    Ok(pairs.collect())
}
