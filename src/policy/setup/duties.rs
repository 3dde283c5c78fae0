//! What does the former manager do for this cluster, and what becomes of each duty?

use serde_json::Value;

use crate::types::{NodeName, is_true};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    TakenOver,
    ClearedAway,
    /// It ends, unless the administrator sees to it.
    Left,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Duty {
    pub fate: Fate,
    /// With the cure, if it is left.
    pub text: String,
}

impl Duty {
    pub fn taken_over(text: impl Into<String>) -> Self {
        Duty { fate: Fate::TakenOver, text: text.into() }
    }

    pub fn left(text: impl Into<String>) -> Self {
        Duty { fate: Fate::Left, text: text.into() }
    }
}

/// Patroni's configuration on one node.
#[derive(Clone, Debug, Default)]
pub struct Patroni {
    /// Its own file.
    pub local: Value,
    /// What its cluster shares.
    pub shared: Value,
}

/// What Patroni does by a key of its section `postgresql`, and what does that here.
const OF_POSTGRESQL: [(&str, &str); 6] = [
    ("callbacks", "have a Pacemaker alert run them, see pgbaton-operations(7)"),
    ("pre_promote", "order a resource of your own before the promotion"),
    ("before_stop", "for PgBouncer, see pgbaton-pgbouncer(7); otherwise order a resource of your own"),
    ("create_replica_methods", "set clone_command, see pgbaton-backups(7)"),
    ("pg_hba", "the file stays as it is; change it on all nodes with pgbaton hba"),
    ("pg_ident", "the file stays as it is; change it on each node"),
];

/// Like `OF_POSTGRESQL`, by a key of the shared configuration.
const OF_CLUSTER: [(&str, &str); 3] = [
    ("maximum_lag_on_failover", "set the parameter maxlag"),
    ("check_timeline", "every election does that"),
    ("standby_cluster", "see pgbaton-sites(7)"),
];

/// YAML 1.1, which Patroni reads, has more words for false than YAML 1.2.
pub(super) fn is_set(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Bool(is_on) => *is_on,
        Value::Number(number) => number.as_i64() != Some(0),
        Value::String(text) => !["", "no", "off", "false"].contains(&text.to_ascii_lowercase().as_str()),
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => !fields.is_empty(),
    }
}

impl Patroni {
    /// The node's own value replaces the shared one as a whole.
    fn postgresql(&self, key: &str) -> &Value {
        self.local["postgresql"].get(key).unwrap_or(&self.shared["postgresql"][key])
    }

    /// Patroni writes it only on standbys, also if it stands among the parameters.
    pub fn restore_command(&self) -> Option<&str> {
        let parameters = [&self.local, &self.shared].map(|it| &it["postgresql"]["parameters"]);
        let mut places = [self.postgresql("recovery_conf")].into_iter().chain(parameters);
        places.find_map(|it| it["restore_command"].as_str()).filter(|command| !command.is_empty())
    }

    /// Whether Patroni copies this logical slot to its standbys, and advances it there.
    pub fn copies(&self, logical_slot: &str) -> bool {
        ["slots", "permanent_replication_slots", "permanent_slots"]
            .iter()
            .any(|key| is_set(&self.shared[key][logical_slot]))
    }

    pub fn duties(&self, node: &NodeName) -> Vec<Duty> {
        let mut duties =
            vec![Duty::taken_over("Patroni's settings stay in effect, until pgbaton settings overrides them")];
        if self.restore_command().is_some() {
            duties.push(Duty::taken_over("restore_command is set on every node, the primary too"));
        }
        if is_set(&self.shared["synchronous_mode"]) {
            duties.push(Duty::taken_over("create turns Patroni's synchronous_mode into the parameter sync"));
        }
        for name in self.postgresql("recovery_conf").as_object().into_iter().flat_map(|it| it.keys()) {
            if name != "restore_command" {
                duties.push(Duty::left(format!(
                    "only the present standbys have {name}; if all nodes need it, use pgbaton settings set"
                )));
            }
        }
        let tags = self.local["tags"].as_object().into_iter().flatten();
        duties.extend(tags.filter_map(|(name, value)| of_tag(name, value, node)));
        for (key, cure) in OF_POSTGRESQL.iter().filter(|(key, _)| is_set(self.postgresql(key))) {
            duties.push(Duty::left(format!("Patroni's postgresql.{key} no longer applies; {cure}")));
        }
        for (key, cure) in OF_CLUSTER.iter().filter(|(key, _)| is_set(&self.shared[key])) {
            duties.push(Duty::left(format!("Patroni's {key} no longer applies; {cure}")));
        }
        duties
    }
}

fn of_tag(name: &str, value: &Value, node: &NodeName) -> Option<Duty> {
    let number = value.as_i64().or_else(|| value.as_str()?.parse().ok());
    let is_on = value.as_str().map_or(is_set(value), is_true);
    let never_promoted = "exclude it after create, as under \"A node that is never promoted\" in pgbaton-failures(7)";
    let never_synchronous = format!("after create: crm_attribute -t nodes -N {node} -n pgbaton-pgsql-sync -v no");
    let text = match (name, number) {
        ("nofailover", _) if is_on => format!("{node} may be promoted; {never_promoted}"),
        ("failover_priority", Some(..=0)) => format!("{node} may be promoted; {never_promoted}"),
        ("failover_priority", Some(number)) => format!("add {node}={number} to the parameter failover_priority"),
        ("nosync", _) if is_on => format!("{node} may confirm commits; {never_synchronous}"),
        ("sync_priority", Some(..=0)) => format!("{node} may confirm commits; {never_synchronous}"),
        ("sync_priority", Some(_)) => "for sync_method=first, see pgbaton-sync(7)".to_owned(),
        ("noloadbalance", _) if is_on => format!("{node} passes the health checks; take it out of the load balancer"),
        ("clonefrom", _) if is_on => format!("give pgbaton reinit --from {node}"),
        ("nofailover" | "nosync" | "noloadbalance" | "clonefrom", _) => return None,
        _ if is_set(value) => "it has no counterpart".to_owned(),
        _ => return None,
    };
    Some(Duty::left(format!("the tag {name} no longer applies: {text}")))
}

/// A replication slot that serves no standby of this cluster.
#[derive(Clone, Debug)]
pub struct OtherSlot {
    pub name: String,
    pub is_logical: bool,
    pub is_active: bool,
}

impl OtherSlot {
    /// Nobody would advance such a copy. It would hold back `VACUUM`, and offer consumed changes again.
    pub fn is_frozen_copy(&self, patroni: Option<&Patroni>) -> bool {
        self.is_logical && !self.is_active && patroni.is_some_and(|it| it.copies(&self.name))
    }

    pub fn duty(&self, is_standby: bool, patroni: Option<&Patroni>) -> Duty {
        let name = &self.name;
        if is_standby && self.is_frozen_copy(patroni) {
            let text = format!("Patroni's copy of the logical slot {name} is dropped, since nobody would advance it");
            return Duty { fate: Fate::ClearedAway, text };
        }
        let cure = match self.is_logical {
            true => "from PostgreSQL 17 on, make it a failover slot, see pgbaton-slots(7)",
            false => "have its consumer create it where it is missing, and drop it where it is unused",
        };
        Duty::left(format!("the slot {name} stays on this node, and does not follow the primary; {cure}"))
    }
}

/// The lines of a unit that limit or place the server's processes.
pub fn limits_in(unit: &str) -> Vec<&str> {
    const KINDS: [&str; 8] = ["Limit", "Nice", "CPU", "Memory", "IOScheduling", "IOWeight", "NUMA", "AllowedCPUs"];
    unit.lines().map(str::trim).filter(|line| KINDS.iter().any(|kind| line.starts_with(kind))).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn left(local: Value, shared: Value) -> Vec<String> {
        let duties = Patroni { local, shared }.duties(&"srv3".parse().unwrap());
        duties.into_iter().filter(|duty| duty.fate == Fate::Left).map(|duty| duty.text).collect()
    }

    #[test]
    fn tags_at_their_defaults_are_not_named() {
        let tags =
            json!({"nofailover": false, "nosync": "no", "clonefrom": false, "noloadbalance": "off", "nostream": false});
        assert_eq!(left(json!({"tags": tags}), json!({"synchronous_mode": false})), [""; 0]);
    }

    #[test]
    fn whatever_ends_with_patroni_is_named() {
        for (local, shared, words) in [
            (json!({"tags": {"nofailover": "yes"}}), json!({}), "nofailover no longer applies: srv3 may be promoted"),
            (json!({"tags": {"failover_priority": 0}}), json!({}), "srv3 may be promoted"),
            (json!({"tags": {"failover_priority": 2}}), json!({}), "add srv3=2"),
            (json!({"tags": {"nosync": true}}), json!({}), "-N srv3 -n pgbaton-pgsql-sync -v no"),
            (json!({"tags": {"datacenter": "east"}}), json!({}), "datacenter no longer applies"),
            (json!({"postgresql": {"callbacks": {"on_start": "/bin/x"}}}), json!({}), "Pacemaker alert"),
            (json!({}), json!({"postgresql": {"recovery_conf": {"archive_cleanup_command": "x"}}}), "archive_cleanup"),
            (json!({}), json!({"synchronous_mode": "quorum", "maximum_lag_on_failover": 1}), "maxlag"),
        ] {
            let texts = left(local, shared);
            assert!(texts.len() == 1 && texts[0].contains(words), "{words}: {texts:?}");
        }
    }

    #[test]
    fn the_restore_command_is_found_wherever_it_stands() {
        let under = |key: &str, command: &str| json!({"postgresql": {key: {"restore_command": command}}});
        for (local, shared, expected) in [
            (under("recovery_conf", "own"), under("recovery_conf", "shared"), Some("own")),
            (json!({}), under("recovery_conf", "shared"), Some("shared")),
            (json!({}), under("parameters", "shared"), Some("shared")),
            (Value::Null, json!({}), None),
        ] {
            assert_eq!(Patroni { local, shared }.restore_command(), expected);
        }
    }
}
