//! One value of a gauge, and its text.

use serde_json::{Value, json};

/// Those of one gauge follow each other.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Sample {
    pub name: &'static str,
    pub help: &'static str,
    /// Beside the resource. No value has a character that would need escaping.
    pub labels: Vec<(&'static str, String)>,
    pub value: u64,
}

pub(super) fn exposition(resource: &str, samples: &[Sample]) -> String {
    let (mut text, mut last) = (String::new(), "");
    for Sample { name, help, labels, value } in samples {
        if std::mem::replace(&mut last, name) != *name {
            text += &format!("# HELP pgbaton_{name} {help}\n# TYPE pgbaton_{name} gauge\n");
        }
        let labels: String = labels.iter().map(|(name, value)| format!(",{name}=\"{value}\"")).collect();
        text += &format!("pgbaton_{name}{{resource=\"{resource}\"{labels}}} {value}\n");
    }
    text
}

pub(super) fn json(Sample { name, labels, value, .. }: &Sample) -> Value {
    let labels: Value = labels.iter().cloned().collect();
    json!({"name": format!("pgbaton_{name}"), "labels": labels, "value": value})
}
