//! The issues of `status`, and the values from which Prometheus can foresee some of them.
//!
//! `status` takes a WAL sender on every node, so the timer does not compute these at each run. For a minute it takes them
//! from the file that it replaces.

use std::collections::BTreeMap;

use super::sample::Sample;
use crate::instance::Instance;
use crate::operator::context::Context;
use crate::policy::warnings::{Purpose, Readings};
use crate::survey::monitoring::node_warnings;
use crate::sys::now;
use crate::types::Moment;

/// For how many seconds the values are used again: the timer's fourth run may come a little early.
const LASTS: u64 = 55;

struct Gauge {
    name: &'static str,
    labels: &'static [&'static str],
    help: &'static str,
}

const ISSUE: Gauge =
    Gauge { name: "issue", labels: &["id", "severity"], help: "How many issues with this ID pgbaton status shows." };
const KNOWN: Gauge = Gauge { name: "issues_known", labels: &[], help: "Whether the issues could be computed." };
const TIME: Gauge = Gauge { name: "issues_timestamp_seconds", labels: &[], help: "When that was last tried." };
const FREE: Gauge =
    Gauge { name: "volume_free_bytes", labels: &["path"], help: "What the server may still write on a volume." };
const SIZE: Gauge = Gauge { name: "volume_size_bytes", labels: &["path"], help: "What is used or free on a volume." };
const UNARCHIVED: Gauge =
    Gauge { name: "unarchived_age_seconds", labels: &[], help: "How long the oldest WAL file waits for the archive." };
const CERTIFICATE: Gauge = Gauge {
    name: "certificate_end_timestamp_seconds",
    labels: &["purpose"],
    help: "When a certificate's file expires.",
};

const ALL: [Gauge; 7] = [ISSUE, KNOWN, TIME, FREE, SIZE, UNARCHIVED, CERTIFICATE];

impl Gauge {
    fn sample(&self, labels: &[&str], value: u64) -> Sample {
        let plain = |text: &&str| text.replace(|c: char| c == '"' || c == '\\' || c.is_control(), "?");
        let labels = self.labels.iter().copied().zip(labels.iter().map(plain)).collect();
        Sample { name: self.name, help: self.help, labels, value }
    }

    /// Reads one of its lines.
    fn parse(&self, resource: &str, line: &str) -> Option<Sample> {
        let mut rest = line.strip_prefix(&format!("pgbaton_{}{{resource=\"{resource}\"", self.name))?;
        let mut labels = Vec::new();
        for name in self.labels {
            let (value, after) = rest.strip_prefix(&format!(",{name}=\""))?.split_once('"')?;
            labels.push(value);
            rest = after;
        }
        Some(self.sample(&labels, rest.strip_prefix("} ")?.parse().ok()?))
    }
}

/// The samples in an earlier run's text, unless they are too old.
pub(super) fn still_valid(text: &str, resource: &str, now: Moment) -> Option<Vec<Sample>> {
    let of_gauge = |gauge: &'static Gauge| text.lines().filter_map(move |line| gauge.parse(resource, line));
    let age = now.0.checked_sub(of_gauge(&TIME).next()?.value)?;
    (age < LASTS).then(|| ALL.iter().flat_map(of_gauge).collect())
}

/// Neither part fails the other, nor the command.
pub(super) fn compute(context: &Context, instance: Instance) -> Vec<Sample> {
    let began = Moment::from(now());
    let issues = context.facts(context.deadline(3)).map(|facts| context.judge(&facts).issues(&facts));
    let mut counts = BTreeMap::new();
    for issue in issues.iter().flatten() {
        *counts.entry([issue.row.id, if issue.is_error() { "error" } else { "warning" }]).or_insert(0) += 1;
    }
    let mut samples: Vec<_> = counts.iter().map(|(labels, count)| ISSUE.sample(labels, *count)).collect();
    samples.push(KNOWN.sample(&[], issues.is_ok().into()));
    samples.push(TIME.sample(&[], began.0));
    samples.extend(of_readings(&node_warnings(instance, context.deadline(3)), now().into()));
    samples
}

fn of_readings(readings: &Readings, now: Moment) -> Vec<Sample> {
    let volumes = &readings.volumes;
    let mut samples: Vec<_> = volumes.iter().map(|it| FREE.sample(&[&it.path], it.bytes.free)).collect();
    samples.extend(volumes.iter().map(|it| SIZE.sample(&[&it.path], it.bytes.total)));
    let Some(server) = &readings.server else { return samples };
    if server.archives {
        let age = server.backlog.as_ref().map_or(0, |backlog| now.since(Moment(backlog.since)).as_secs());
        samples.push(UNARCHIVED.sample(&[], age));
    }
    for certificate in &server.certificates {
        let purpose = match certificate.purpose {
            Purpose::Server => "server",
            Purpose::Replication => "replication",
        };
        samples.push(CERTIFICATE.sample(&[purpose], certificate.ends));
    }
    samples
}

#[cfg(test)]
mod tests {
    use super::super::sample::exposition;
    use super::*;

    #[test]
    fn samples_are_used_again_for_less_than_a_minute() {
        let samples = vec![
            ISSUE.sample(&["low-space", "warning"], 2),
            TIME.sample(&[], 1000),
            FREE.sample(&["/a \"b\"} 1\n\\"], 7),
        ];
        let text = exposition("db", &samples) + "pgbaton_up{resource=\"db\"} 1\n";
        assert_eq!(still_valid(&text, "db", Moment(1054)), Some(samples));
        for (resource, now) in [("db", 1055), ("db", 999), ("other", 1000)] {
            assert_eq!(still_valid(&text, resource, Moment(now)), None);
        }
    }
}
