//! `pgbaton health`: whether clients should come to this node. It runs no tool of the cluster unless it is asked for
//! quorum, so that trouble of the cluster does not become trouble of the database.

mod http;

use std::io::{self, Write};
use std::path::PathBuf;

use serde_json::{Value, json};

use super::error::{Exit, Outcome};
use super::output::Tone;
use crate::instance::listener::Socket;
use crate::operator::invocation::Invocation;
use crate::policy::clients::health::{Health, ServerFacts, Wanted, judge, judge_draining};
use crate::survey::monitoring::{health_facts, is_draining, is_standby_leader, primary_name};
use crate::survey::snapshot::is_root;
use crate::sys::{Deadline, in_time};
use crate::types::{Role, parse_size};

/// Health check of the local server, for a load balancer or a script
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  pgbaton health standby --max-lag 16MB")]
pub struct Arguments {
    /// The role that the server must have
    #[arg(default_value = "any", conflicts_with = "http")]
    role: WantedRole,
    /// Fail a standby that has more replay lag than this, or is not streaming
    #[arg(long, value_name = "SIZE", value_parser = bytes)]
    max_lag: Option<u64>,
    /// Also fail if this node has no quorum, according to Pacemaker
    #[arg(long)]
    quorum: bool,
    /// Also accept a primary that Pacemaker has not promoted
    #[arg(long)]
    unmanaged: bool,
    /// Answer one HTTP request from stdin; the URL path selects the check
    #[arg(long, conflicts_with = "agent")]
    http: bool,
    /// Answer in the protocol of HAProxy's agent-check
    #[arg(long)]
    agent: bool,
    /// The directory of the server's socket
    #[arg(long, value_name = "DIR", default_value = "/var/run/postgresql")]
    pghost: PathBuf,
    /// The server's port
    #[arg(long, value_name = "PORT", default_value = "5432", value_parser = port)]
    pgport: u16,
    /// The role to log in as; by default the server's system user
    #[arg(long, value_name = "NAME")]
    pguser: Option<String>,
    /// The database to log in to
    #[arg(long, value_name = "NAME", default_value = "postgres")]
    pgdatabase: String,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum WantedRole {
    Primary,
    Standby,
    Any,
}

fn bytes(text: &str) -> Result<u64, &'static str> {
    parse_size(text).ok_or("give a size like 512kB or 16MB")
}

fn port(text: &str) -> Result<u16, &'static str> {
    text.parse().map_err(|_| "give a number up to 65535")
}

impl Arguments {
    fn wanted(&self) -> Wanted {
        let role = match self.role {
            WantedRole::Primary => Some(Role::Primary),
            WantedRole::Standby => Some(Role::Standby),
            WantedRole::Any => None,
        };
        Wanted {
            role,
            max_lag: self.max_lag,
            replication: None,
            quorum: self.quorum,
            accepts_unmanaged: self.unmanaged,
            accepts_unfit: false,
        }
    }

    fn socket(&self) -> Socket {
        let (user, database) = (self.pguser.clone(), self.pgdatabase.clone());
        Socket { directory: self.pghost.clone(), port: self.pgport, user, database }
    }
}

/// A check that was made.
struct Check {
    health: Health,
    reason: String,
    facts: Option<ServerFacts>,
}

impl Check {
    fn make(socket: Socket, wanted: Wanted, deadline: Deadline) -> Self {
        let is_draining = is_draining(socket.clone(), deadline.at_most(deadline.remaining() / 4));
        let facts = health_facts(socket, wanted, deadline);
        let (health, reason) = match &facts {
            Ok(facts) if is_draining => judge_draining(&wanted, facts),
            Ok(facts) => judge(&wanted, facts),
            Err(why) => (Health::Down, why.clone()),
        };
        Check { health, reason, facts: facts.ok() }
    }

    /// Strangers on the network are told no paths, and no errors of a server.
    fn without_details(self) -> Self {
        let reason = self.facts.as_ref().and(self.reason.split(':').next()).unwrap_or("no server answers").to_owned();
        Check { reason, ..self }
    }

    fn passes(&self) -> bool {
        self.health == Health::Up
    }

    fn json(&self) -> Value {
        json!({
            "ok": self.passes(),
            "reason": self.reason.as_str(),
            "role": self.facts.as_ref().map(|facts| facts.role.to_string()),
            "lag_bytes": self.facts.as_ref().and_then(|facts| facts.lag.clone()?.ok()),
        })
    }

    /// Only `ready` ends a `maint`, which would hide that the server has gone down since.
    fn for_haproxy(&self) -> String {
        match self.health {
            Health::Up => "up ready\n".to_owned(),
            Health::OtherRole => "maint\n".to_owned(),
            Health::Down => format!("down ready #{}\n", self.reason),
        }
    }
}

/// It is run as root or as the instance's system user.
pub(super) fn run(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    if invocation.options.resource.is_some() || invocation.options.cib.is_some() {
        return Err(Exit::Usage.because("health reads no CIB, so it takes no -r or --cib; choose with --pgport"));
    }
    let deadline = invocation.deadline(2);
    if arguments.http {
        return Ok(send(&respond(arguments, deadline)));
    }
    // "No" would send a script's clients away from a healthy server.
    if !arguments.agent && !is_root() && arguments.socket().is_forbidden() {
        let lock = arguments.socket().lock_file();
        return Err(Exit::Forbidden.because(format!("no right to read {}; ask as root or its owner", lock.display())));
    }
    let (out, check) = (invocation.out, Check::make(arguments.socket(), arguments.wanted(), deadline));
    if arguments.agent {
        return Ok(send(&check.without_details().for_haproxy()));
    }
    out.labelled(Tone::Plain, if check.passes() { "yes: " } else { "no: " }, &check.reason);
    out.json("health", check.json());
    Ok(if check.passes() { Exit::Done } else { Exit::Attention })
}

const NO_NAME: &str = "no primary answers, or the replication role lacks pg_monitor";

fn respond(arguments: &Arguments, deadline: Deadline) -> String {
    let read = in_time(deadline.at_most(deadline.remaining() / 2), || http::read(&mut io::stdin().lock()));
    match read.unwrap_or(Err(http::TOO_SLOW)).and_then(|line| http::parse(&line, arguments.wanted())) {
        Ok(http::Request { wants_name: true, wants_body, .. }) => {
            match primary_name(arguments.socket(), arguments.wanted(), deadline) {
                Some(name) => http::response(http::OK, wants_body.then(|| name.as_str().into())),
                None => http::response(http::UNAVAILABLE, wants_body.then(|| NO_NAME.into())),
            }
        }
        Ok(http::Request { wanted: Some(wanted), wants_body, wants_leader, .. }) => {
            let mut check = Check::make(arguments.socket(), wanted, deadline);
            if wants_leader && check.passes() && !is_standby_leader(arguments.socket(), deadline) {
                (check.health, check.reason) = (Health::OtherRole, "standby, not a standby leader".to_owned());
            }
            let status = if check.passes() { http::OK } else { http::UNAVAILABLE };
            http::response(status, wants_body.then(|| check.without_details().json()))
        }
        Ok(http::Request { wanted: None, .. }) => http::response(http::OK, None),
        Err(status) => http::response(status, None),
    }
}

/// Any answer is a success, or systemd would list a failed unit for each check of a standby.
fn send(answer: &str) -> Exit {
    let _ = io::stdout().write_all(answer.as_bytes());
    Exit::Done
}
