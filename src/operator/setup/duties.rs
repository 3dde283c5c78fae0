//! What the former manager and its surroundings do for a running server. `node prepare` lists that before it stops
//! anything; [`crate::policy::setup::duties`] says what becomes of each duty.

use std::net::IpAddr;
use std::path::Path;

use serde_json::{Map, Value};
use yaml_rust2::{Yaml, YamlLoader};

use super::manager::{Manager, SHARED};
use super::runner::Runner;
use super::server::Server;
use super::source::dropping;
use crate::instance::files::layout::entries;
use crate::instance::unit;
use crate::operator::error::{Error, refused};
use crate::operator::output::Tone;
use crate::policy::setup::duties::{Duty, Fate, OtherSlot, Patroni, limits_in};
use crate::types::NodeName;

/// Without those of standbys and of `node prepare`, and those that PostgreSQL itself carries over a failover. The physical
/// ones of a standby are told of once it is adopted.
const OTHER_SLOTS: &str = "SELECT slot_name, slot_type = 'logical', active FROM pg_replication_slots AS slot \
    WHERE NOT temporary AND slot_name !~ '^(joining|copying)_' AND NOT to_jsonb(slot) @> '{\"failover\": true}' \
    AND (slot_type = 'logical' OR NOT pg_is_in_recovery() AND NOT EXISTS \
    (SELECT FROM pg_stat_replication WHERE pid = active_pid AND replay_lsn IS NOT NULL)) ORDER BY 1";

#[derive(Default)]
pub(super) struct Duties {
    all: Vec<Duty>,
    patroni: Option<Patroni>,
    frozen_slots: Vec<String>,
}

impl Duties {
    /// Patroni's are found also after it has been stopped, so that a second run goes on with them.
    pub(super) fn of(server: &Server, manager: Option<&Manager>, node: &NodeName) -> Result<Self, Error> {
        let mut duties = Duties::default();
        let of_patroni = manager.map(|it| it.unit.clone()).or(server.service()).filter(|it| it.starts_with("patroni"));
        if let Some(unit) = &of_patroni {
            let shared = serde_json::from_slice(&super::server::read(server, &server.paths.data.join(SHARED))?)
                .unwrap_or_default();
            let local = own_configuration(server, unit).unwrap_or_else(|| {
                duties.all.push(Duty::left(format!(
                    "the configuration file of {unit} cannot be read; look for its tags, callbacks and recovery_conf"
                )));
                Value::Null
            });
            duties.all.extend(duties.patroni.insert(Patroni { local, shared }).duties(node));
        }
        for row in server.query(OTHER_SLOTS)?.lines() {
            let [name, is_logical, is_active] = row.split('|').collect::<Vec<_>>()[..] else { continue };
            let slot = OtherSlot { name: name.to_owned(), is_logical: is_logical == "t", is_active: is_active == "t" };
            duties.all.push(slot.duty(server.is_standby(), duties.patroni.as_ref()));
            if server.is_standby() && slot.is_frozen_copy(duties.patroni.as_ref()) {
                duties.frozen_slots.push(slot.name);
            }
        }
        duties.all.extend(of_patroni.or(server.own_service()).iter().flat_map(|unit| of_unit(unit)));
        for manager in unit::address_managers() {
            let unit = manager.unit;
            duties.all.push(Duty::left(format!(
                "{unit} may manage this cluster's former address; once the clients have left that, run on every node: \
                 systemctl disable --now {unit}"
            )));
        }
        if let Some(directory) = server.paths.unused_configuration() {
            duties.all.push(Duty::left(format!(
                "the server does not read {}; never run pg_dropcluster for that, which would delete its data",
                directory.display()
            )));
        }
        Ok(duties)
    }

    pub(super) fn show(&self, runner: &Runner) {
        for Duty { fate, text } in &self.all {
            match fate {
                Fate::TakenOver => runner.out.labelled(Tone::Plain, "keep  ", text),
                Fate::ClearedAway => runner.out.labelled(Tone::Plain, "drop  ", text),
                Fate::Left => runner.warn(text),
            }
        }
    }

    /// The settings that only the manager knows. The server's own come first.
    pub(super) fn settings(&self, server: &Server) -> Result<Vec<(&'static str, String)>, Error> {
        let Some(command) = self.patroni.as_ref().and_then(Patroni::restore_command) else { return Ok(Vec::new()) };
        let has_one = server.settings(&["restore_command"])?.values().any(|own| !own.is_empty());
        Ok(if has_one { Vec::new() } else { vec![("restore_command", command.to_owned())] })
    }

    /// Only once the manager has stopped, which would copy them again.
    pub(super) fn drop_frozen_slots(&self, runner: &Runner, server: &Server) -> Result<(), Error> {
        if self.frozen_slots.is_empty() {
            return Ok(());
        }
        let step = format!("drop Patroni's copies of the slots {}", self.frozen_slots.join(", "));
        runner.run(&step, server.psql().input(&dropping(&self.frozen_slots)))
    }
}

/// vip-manager takes its address off every node that is not Patroni's leader, and keepalived off every backup.
pub(super) fn check_address_is_ours(address: IpAddr) -> Result<(), Error> {
    match unit::address_managers().into_iter().find(|manager| manager.addresses.contains(&address)) {
        Some(unit::AddressManager { unit, .. }) => Err(refused(format!(
            "{unit} manages {address}, and would take it from Pacemaker, also after a boot; choose another address, \
             or run on every node: systemctl disable --now {unit}"
        ))),
        None => Ok(()),
    }
}

/// Under Pacemaker the server has the limits of that unit.
fn of_unit(name: &str) -> Vec<Duty> {
    let (text, of_pacemaker) = (unit::text(name), unit::text("pacemaker.service"));
    let mut lost = limits_in(&text);
    lost.retain(|line| !limits_in(&of_pacemaker).contains(line));
    let mut duties = Vec::new();
    if !lost.is_empty() {
        duties.push(Duty::left(format!(
            "the server's next start lacks {} of {name}; add that by systemctl edit pacemaker, before create",
            lost.join(", ")
        )));
    }
    if text.lines().any(|line| line.starts_with("ExecStartPre") && line.contains("softdog")) {
        duties.push(Duty::left(format!(
            "{name} loads softdog; for --sbd, put that module into a file in /etc/modules-load.d"
        )));
    }
    duties
}

/// Patroni takes a file, or a directory whose files it merges.
fn own_configuration(server: &Server, unit: &str) -> Option<Value> {
    let given = unit::paths_given(unit).pop()?;
    let mut files: Vec<_> = entries(&given).iter().map(|name| given.join(name)).collect();
    files.retain(|file| file.extension().is_some_and(|it| it == "yml" || it == "yaml"));
    files.sort();
    if !given.is_dir() {
        files.push(given);
    }
    let mut merged = Value::Object(Map::new());
    for file in files {
        merge(&mut merged, read_yaml(server, &file)?);
    }
    Some(merged)
}

fn read_yaml(server: &Server, file: &Path) -> Option<Value> {
    let documents =
        YamlLoader::load_from_str(&String::from_utf8(super::server::read(server, file).ok()?).ok()?).ok()?;
    documents.first().map(as_json).filter(Value::is_object)
}

fn as_json(yaml: &Yaml) -> Value {
    match yaml {
        Yaml::Boolean(value) => Value::from(*value),
        Yaml::Integer(number) => Value::from(*number),
        Yaml::Real(text) | Yaml::String(text) => Value::from(text.as_str()),
        Yaml::Array(items) => items.iter().map(as_json).collect(),
        Yaml::Hash(fields) => fields.iter().filter_map(|(key, it)| Some((key.as_str()?, as_json(it)))).collect(),
        Yaml::Alias(_) | Yaml::Null | Yaml::BadValue => Value::Null,
    }
}

fn merge(into: &mut Value, later: Value) {
    match (into, later) {
        (Value::Object(fields), Value::Object(later)) => {
            later.into_iter().for_each(|(key, value)| merge(fields.entry(key).or_insert(Value::Null), value));
        }
        (into, later) => *into = later,
    }
}
