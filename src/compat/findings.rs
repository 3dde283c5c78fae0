//! `status`, `doctor` and the checks before a switchover or a new copy, from the facts that the released functions take.

use std::time::Duration;

use crate::cluster::cib::Cib;
use crate::cluster::{Cluster, reason_kinds};
use crate::parameters::Parameters;
use crate::policy::doctor::facts::{Answers, Configuration, Corosync, Known, Local, Systemd};
use crate::policy::findings::facts;
use crate::policy::findings::row::Check;
use crate::policy::findings::sheet::Grade;
use crate::policy::findings::table::TABLE;
use crate::policy::findings::views::Findings;
use crate::policy::overview::definition::Pairs;
use crate::policy::overview::facts::{Overview, Published};
use crate::policy::overview::pacemaker::Member;
use crate::policy::overview::reinit::{self, Permit};
use crate::policy::overview::switchover;
use crate::survey;
use crate::sys::Deadline;
use crate::types::{HbaReport, NodeName};

/// What is wrong, and what to type next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Issue {
    /// A name that scripts may rely on.
    pub id: &'static str,
    /// Whether the database is without a primary, or without the protection of the cluster.
    pub is_error: bool,
    /// The cause, with its values.
    pub text: String,
    /// The next command. It never gives data up.
    pub command: String,
    /// The node to type it on, if that matters.
    pub on: Option<NodeName>,
}

/// All issues. `program` is how pgbaton is called for this resource.
#[must_use]
pub fn issues(overview: &Overview, published: &Published, program: &str) -> Vec<Issue> {
    let cluster = Cluster::new(&overview.definition.resource);
    let facts = facts::Facts {
        published: published.clone(),
        reason_kinds: reason_kinds::of_failures(&cluster, None, &overview.status.failures),
        ..facts::Facts::of(overview.clone(), program.to_owned())
    };
    let issues = Findings::of(&facts).issues(&facts).into_iter().map(|found| Issue {
        id: found.row.id,
        is_error: found.is_error(),
        command: found.finding.command().unwrap_or_default().to_owned(),
        text: found.finding.cause,
        on: found.finding.on,
    });
    issues.collect()
}

/// Everything that was gathered.
#[derive(Debug)]
pub struct Facts {
    /// The resource and Pacemaker's status.
    pub overview: Overview,
    /// The resource's parameters.
    pub parameters: Parameters,
    /// How a cure by pgbaton begins.
    pub program: String,
    /// The timeout that the meta-data advises for each action.
    pub advised: Vec<(&'static str, Duration)>,
    /// The rest of the CIB.
    pub configuration: Configuration,
    /// The servers' settings and statistics.
    pub servers: Answers,
    /// The result of connecting as this node's standby would.
    pub streaming: Answers,
    /// The result of connecting as `pg_rewind` would.
    pub rewinding: Answers,
    /// This node's instance.
    pub local: Known<Local>,
    /// This node's Corosync.
    pub corosync: Known<Corosync>,
    /// This node's systemd.
    pub systemd: Known<Systemd>,
    /// The variables in this node's configuration of SBD.
    pub sbd: Known<Pairs>,
}

/// Completes an overview. See [`Facts`] for `program` and `advised`.
#[must_use]
pub fn gather(
    cib: &Cib,
    overview: Overview,
    program: String,
    advised: Vec<(&'static str, Duration)>,
    deadline: Deadline,
) -> Facts {
    let mut all = survey::findings::from_cib(cib, overview, program);
    all.hba = survey::findings::read_reports(all.overview.source, all.resource(), deadline).hba;
    survey::doctor::add_setup(&mut all, deadline);
    for (node, answer) in &mut all.servers {
        if let Ok(columns) = answer {
            columns.insert(HBA.to_owned(), all.hba.get(node).map(HbaReport::text).unwrap_or_default());
        }
    }
    let facts::Facts { overview, parameters, program, configuration, servers, streaming, rewinding, .. } = all;
    let facts::Facts { local, corosync, systemd, sbd, .. } = all;
    Facts {
        overview,
        parameters,
        program,
        advised,
        configuration,
        servers,
        streaming,
        rewinding,
        local,
        corosync,
        systemd,
        sbd,
    }
}

/// The column of [`Facts::servers`] that has the agent's report on `pg_hba.conf`.
const HBA: &str = "hba";

/// One statement of a check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// How grave it is.
    pub grade: Grade,
    /// The values and their consequence. Where no command can cure it, this also says what to do.
    pub found: String,
    /// A line for root's shell on this node.
    pub cure: Option<String>,
}

/// How a check has ended.
#[derive(Debug)]
pub struct Report {
    /// The check.
    pub check: &'static Check,
    /// The grade of its gravest finding.
    pub grade: Grade,
    /// What it has found, and what it could not look at.
    pub findings: Vec<Finding>,
}

macro_rules! checks {
    ($($id:literal)*) => { &[$(released($id)),*] };
}

/// The checks of version 0.1.0, in their order.
pub static ALL: &[Check] = checks! {
    "versions" "standby-settings" "rewindable" "slot-bound" "slot-name" "archiver" "unlogged" "slot-sync" "hba" "instance"
    "agent-login" "upstream" "replication" "self-replication" "rewind-rights" "rejoin" "sync-standbys" "sync-zone"
    "sync-commit" "sync-intervals" "crash-restart" "parameters" "clone" "monitors" "timeouts" "reload-timeout"
    "stop-timeout" "durations" "start-failure" "thresholds" "constraints" "address-order" "failed-actions" "maintenance"
    "successor" "quorum" "record" "token" "two-nodes" "quorum-device" "links" "fencing" "fence-devices" "fence-monitors"
    "watchdog" "systemd" "socket-directory" "memory"
};

/// Does not compile if the table has lost the check.
const fn released(id: &str) -> Check {
    let mut index = 0;
    loop {
        if let Some(check) = TABLE[index].check {
            if is_same(check.id.as_bytes(), id.as_bytes()) {
                return check;
            }
        }
        index += 1;
    }
}

const fn is_same(one: &[u8], other: &[u8]) -> bool {
    match (one, other) {
        ([], []) => true,
        ([first, rest @ ..], [other_first, other_rest @ ..]) => *first == *other_first && is_same(rest, other_rest),
        _ => false,
    }
}

/// Makes the checks of [`ALL`], but not the `ignored` ones.
#[must_use]
pub fn examine(released: &Facts, ignored: &[String]) -> Vec<Report> {
    let report_on_hba = |(node, answer): &(NodeName, Result<Pairs, _>)| {
        Some((node.clone(), HbaReport::parse(answer.as_ref().ok()?.get(HBA)?)?))
    };
    let facts = facts::Facts {
        parameters: released.parameters.clone(),
        advised: released.advised.clone(),
        configuration: released.configuration.clone(),
        hba: released.servers.iter().filter_map(report_on_hba).collect(),
        servers: released.servers.clone(),
        streaming: released.streaming.clone(),
        rewinding: released.rewinding.clone(),
        local: released.local.clone(),
        corosync: released.corosync.clone(),
        systemd: released.systemd.clone(),
        sbd: released.sbd.clone(),
        ..facts::Facts::of(released.overview.clone(), released.program.clone())
    };
    let reports = Findings::of(&facts).checks(ignored);
    let of_check = |check: &'static Check| {
        let report = reports.iter().find(|report| report.check.id == check.id)?;
        let findings = report.findings.iter().map(|it| Finding {
            grade: it.grade,
            found: it.cause.clone(),
            cure: it.cure_on(facts.overview.here.as_ref()).map(str::to_owned),
        });
        Some(Report { check, grade: report.grade, findings: findings.collect() })
    };
    ALL.iter().filter_map(of_check).collect()
}

fn findings_of(overview: &Overview) -> Findings {
    Findings::of(&facts::Facts::of(overview.clone(), "pgbaton".to_owned()))
}

/// The primary, if it can be moved at all.
///
/// # Errors
/// Why not, with the cure.
pub fn origin(overview: &Overview) -> Result<&Member, String> {
    switchover::movable_primary(overview, &findings_of(overview)).map_err(|refusal| refusal.to_string())
}

/// Why this node cannot take over, if there is a reason.
#[must_use]
pub fn objection(overview: &Overview, target: &Member) -> Option<String> {
    switchover::check_target(overview, &findings_of(overview), target).err().map(|refusal| refusal.to_string())
}

/// The standby to take if none is named.
///
/// # Errors
/// When none can take over.
pub fn best<'a>(overview: &'a Overview, primary: &NodeName) -> Result<&'a Member, String> {
    switchover::choose_target(overview, &findings_of(overview), primary).map_err(|refusal| refusal.to_string())
}

/// Judges a new copy on `target`.
///
/// # Errors
/// The refusal, with the cure.
pub fn permit(overview: &Overview, target: &Member) -> Result<Permit, String> {
    reinit::judge(overview, &findings_of(overview), target).map_err(|refusal| refusal.to_string())
}
