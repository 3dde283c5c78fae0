//! What the first server's commits wait for, and what `create` makes of that by [`crate::policy::setup::commits`].

use serde_json::Value;

use super::manager::SHARED;
use super::runner::Runner;
use super::server::{self, Server};
use crate::operator::error::{Error, refused};
use crate::operator::output::Tone;
use crate::policy::overview::commits::OwnSetting;
use crate::policy::overview::definition::Definition;
use crate::policy::setup::commits::{Commits, Waiting, Weakening, choose};
use crate::policy::setup::configuration::is_patronis;
use crate::policy::sync::checks::complaint_of_name;
use crate::types::{NodeName, SyncMode};

const NAMES: &str = "synchronous_standby_names";
/// Set while an agent manages that.
const OWN_NAMES: &str = "pgbaton.own_standby_names";

/// Without an address to lose, a server that restarts by itself would show commits that no standby has.
pub(super) const NO_RESTART_AFTER_CRASH: &str = "restart_after_crash=off";

/// The option `--sync`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Mode {
    Off,
    On,
    Strict,
}

impl From<Mode> for SyncMode {
    fn from(mode: Mode) -> Self {
        match mode {
            Mode::Off => SyncMode::Off,
            Mode::On => SyncMode::On,
            Mode::Strict => SyncMode::Strict,
        }
    }
}

/// As the parameter `sync` takes it.
pub(super) fn word(mode: SyncMode) -> &'static str {
    match mode {
        SyncMode::Off => "off",
        SyncMode::On => "on",
        SyncMode::Strict => "strict",
    }
}

/// What an earlier run has written. Up to 0.5.0 that left out `off`.
pub(super) fn written(definition: &Definition) -> SyncMode {
    let is_written = |mode: &SyncMode| definition.values.get("sync").is_some_and(|it| it == word(*mode));
    [SyncMode::On, SyncMode::Strict].into_iter().find(is_written).unwrap_or(SyncMode::Off)
}

/// `nodes` get an instance, and `members` are all of the cluster's.
pub(super) fn check(
    runner: &Runner,
    server: &Server,
    asked: Option<Mode>,
    nodes: &[NodeName],
    members: &[NodeName],
) -> Result<Commits, Error> {
    let text = own_setting(server)?;
    let before = waiting(server, &text, nodes)?;
    let commits = choose(asked.map(SyncMode::from), before, nodes.len() - 1).map_err(|weakening| {
        let need = match weakening {
            Weakening::TooFewNodes => format!("{} standbys, and the nodes are too few", before.standbys),
            Weakening::Outsider => "a receiver that is no node".to_owned(),
        };
        refused(format!(
            "with {NAMES} = '{text}' commits need {need}; give --sync strict to have them wait for the nodes \
             instead, or --sync off to keep that setting"
        ))
    })?;
    if commits.mode == SyncMode::Off {
        if before.standbys > 0 {
            runner.warn(&format!("{NAMES} stays yours; every node needs a value that serves when it is the primary"));
        }
        return Ok(commits);
    }
    check_manageable(server, nodes, members)?;
    if before.standbys > 0 {
        let (mode, standbys) = (word(commits.mode), commits.standbys);
        let note = format!("sync={mode} and sync_standbys={standbys} take the place of {NAMES} = '{text}'");
        runner.out.labelled(Tone::Plain, "note  ", &note);
    }
    Ok(commits)
}

/// The copy of another site has the value of that site's agent, which is nobody's choice.
fn own_setting(server: &Server) -> Result<String, Error> {
    if !server.runs() {
        return Ok(server.settings(&[NAMES])?.remove(NAMES).unwrap_or_default());
    }
    server.query(&format!(
        "SELECT current_setting('{NAMES}') WHERE coalesce(current_setting('{OWN_NAMES}', true), '') = ''"
    ))
}

fn waiting(server: &Server, text: &str, nodes: &[NodeName]) -> Result<Waiting, Error> {
    let setting = OwnSetting::parse(text);
    // Patroni's file stays in the data directory long after somebody else has taken the configuration over.
    let patroni = if is_patronis(&server::read(server, &server.paths.config)?) {
        serde_json::from_slice(&server::read(server, &server.paths.data.join(SHARED))?).unwrap_or_default()
    } else {
        Value::Null
    };
    let mut waiting = Waiting::of(setting.as_ref().map_or(0, |it| it.count), &patroni);
    if let Some(setting) = setting.filter(|_| server.runs()) {
        let confirming = server.query("SELECT application_name FROM pg_stat_replication WHERE sync_priority > 0")?;
        let of_nodes = confirming.lines().filter(|name| nodes.iter().any(|node| node.is_named(name))).count();
        let has_outsider = confirming.lines().count() > of_nodes;
        waiting.needs_outsider = has_outsider && of_nodes < setting.count;
    }
    Ok(waiting)
}

/// The agent would learn that only when it has the server.
fn check_manageable(server: &Server, nodes: &[NodeName], members: &[NodeName]) -> Result<(), Error> {
    if let Some(complaint) = nodes.iter().find_map(|node| complaint_of_name(node, members)) {
        return Err(refused(format!("{complaint}, by --sync off")));
    }
    if !server.runs() {
        return Ok(());
    }
    let source = server.query(&format!("SELECT source FROM pg_settings WHERE name = '{NAMES}'"))?;
    let cure = if source == "command line" {
        "it is on the server's command line; move it into postgresql.conf and restart the server"
    } else if server.query("SELECT current_setting('allow_alter_system', true)")? == "off" {
        "allow_alter_system is off; set that to on, on all nodes, and reload"
    } else {
        return Ok(());
    };
    Err(refused(format!("sync cannot change {NAMES}, because {cure}, or give --sync off")))
}
