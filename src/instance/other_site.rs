//! Asking the other site. This takes only PostgreSQL's protocol, so that site need not run pgbaton.

use super::files::data_directory;
use super::peer::{Answer, PHYSICAL, Route, SQL};
use super::server::upstream::{self, Upstream};
use super::upgrade::marker::waiting_conninfo;
use super::wal::segments::parse_segment_name;
use super::{Instance, prepared};
use crate::parameters::Endpoint;
use crate::policy::silence::{Complaint, SilenceKind};
use crate::policy::site::adoption::Identity;
use crate::policy::site::facts::Other;
use crate::policy::site::upstream::to_other_site;
use crate::sys::{Deadline, each_concurrently};
use crate::types::{Conninfo, History, Lsn, Position, Role, Timeline, joined};

/// This instance's credentials for replication, for use at the other site.
#[derive(Debug)]
pub struct Client<'a> {
    instance: &'a Instance,
    /// Tried in turn.
    logins: Vec<Conninfo>,
}

impl<'a> Client<'a> {
    /// By `primary_conninfo`. An empty data directory may have none, and then connects as a clone does.
    pub fn new(instance: &'a Instance, deadline: Deadline) -> Result<Self, String> {
        let read = match (waiting_conninfo(instance, deadline), upstream::read_from_files(instance, deadline)) {
            (Some(text), _) => text.parse(),
            (None, Ok(upstream)) => upstream.conninfo,
            (None, Err(_)) if data_directory::missing(instance).is_some() => "".parse(),
            (None, Err(error)) => return Err(error.to_string()),
        };
        let conninfo = read.map_err(|e| format!("primary_conninfo cannot be used: {e}"))?;
        let logins = if conninfo.expose().is_empty() { prepared::logins(instance, &conninfo) } else { vec![conninfo] };
        Ok(Client { instance, logins })
    }

    /// The hosts of `other_site` that answer, or why none does.
    pub fn identify_all(&self, deadline: Deadline) -> Result<Vec<Other>, Complaint> {
        let endpoints = self.instance.parameters.other_site().map_err(|e| e.to_string())?;
        // All at once, so that a host that is down hides no other.
        let answers = each_concurrently(&endpoints, |endpoint| self.identify(endpoint, deadline));
        if answers.iter().any(Result::is_ok) {
            return Ok(answers.into_iter().flatten().collect());
        }
        Err(all_of(answers.into_iter().filter_map(Result::err).collect()))
    }

    fn identify(&self, endpoint: &Endpoint, deadline: Deadline) -> Result<Other, Complaint> {
        // The role comes first: the timeline of a server that is promoted in between is then not taken for a primary's.
        let answer = self.ask(endpoint, PHYSICAL, &["SHOW transaction_read_only", "IDENTIFY_SYSTEM"], deadline)?;
        let server = identity(&answer).ok_or_else(|| format!("{endpoint} names no position"))?;
        Ok(Other { endpoint: endpoint.clone(), server })
    }

    /// The history of that server's timeline.
    pub fn history(&self, other: &Other, deadline: Deadline) -> Result<History, Complaint> {
        history_by(other.server.position.timeline, |command| self.ask(&other.endpoint, PHYSICAL, &[command], deadline))
    }

    /// The start of that server's oldest WAL segment. This takes one of the rights for a rewind.
    pub fn oldest_wal(&self, other: &Other, deadline: Deadline) -> Option<Lsn> {
        let sql = "select min(substr(name, 9)) as oldest, pg_size_bytes(current_setting('wal_segment_size')) as size \
            from pg_ls_dir('pg_wal', true, false) as name where name ~ '^[0-9A-F]{24}$'";
        let answer = self.ask(&other.endpoint, SQL, &[sql], deadline).ok()?;
        let size = answer.get("size")?;
        let (_, number) = parse_segment_name(&format!("00000001{}", answer.text("oldest")?), size)?;
        Some(Lsn(number.saturating_mul(size)))
    }

    /// Runs statements over this kind of connection.
    pub fn ask(&self, to: &Endpoint, kind: &str, sql: &[&str], deadline: Deadline) -> Result<Answer, Complaint> {
        let sql: Vec<_> = sql.iter().map(|&statement| statement.to_owned()).collect();
        let mut complaints = Vec::new();
        for login in &self.logins {
            let conninfo = Ok(to_other_site(login, to, &self.instance.parameters));
            let route = Route::by(self.instance, Upstream { conninfo, fixed: false })?;
            match route.ask(self.instance, &[kind], &sql, deadline) {
                Ok(answer) => return Ok(answer),
                Err(why) => complaints.push(why),
            }
            if deadline.has_passed() {
                break;
            }
        }
        complaints.dedup();
        let complaint = all_of(complaints);
        if complaint.kind.is_own_fault() {
            return Err(Complaint::new(SilenceKind::NotAsked, format!("this node could not ask {to}: {complaint}")));
        }
        Err(Complaint::new(complaint.kind, format!("{to}: {complaint}")))
    }
}

/// The cause is this node's only if it is so for all of them.
fn all_of(mut complaints: Vec<Complaint>) -> Complaint {
    complaints.sort_by_key(|complaint| complaint.kind.is_own_fault());
    let kind = complaints.first().map_or(SilenceKind::NotAsked, |first| first.kind);
    Complaint::new(kind, joined(&complaints, "; "))
}

fn identity(answer: &Answer) -> Option<Identity> {
    Some(Identity {
        system: answer.get("systemid")?,
        role: if answer.text("transaction_read_only")? == "on" { Role::Standby } else { Role::Primary },
        position: Position { timeline: answer.get("timeline")?, end: answer.get("xlogpos")? },
    })
}

/// The history of a timeline, from any server to which `ask` sends a replication command.
pub fn history_by(
    timeline: Timeline,
    ask: impl FnOnce(&str) -> Result<Answer, Complaint>,
) -> Result<History, Complaint> {
    if timeline == Timeline(1) {
        return Ok(History::of_first(timeline));
    }
    let answer = ask(&format!("TIMELINE_HISTORY {timeline}"))?;
    let history = answer.text("content").and_then(|text| History::of_file(timeline, text).ok());
    history.ok_or_else(|| format!("the server sends no history of its timeline {timeline}").into())
}
