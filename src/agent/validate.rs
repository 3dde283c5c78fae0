//! `validate-all`: everything that can be checked before the first start.

use std::path::Path;

use super::context::{Context, Outcome, print};
use super::steps::checks::{Checks, all_in_one};
use crate::cluster::members;
use crate::instance::files::{data_directory, promise, settings};
use crate::instance::process::processes;
use crate::instance::server::connect;
use crate::instance::{Instance, Session, SqlError};
use crate::ocf::Request;
use crate::policy::follow::FIRST_RELOADABLE_VERSION;
use crate::policy::login::hba::lets_itself_in;
use crate::policy::settings::{NEEDED_TO_SERVE, NEEDED_TO_START, Settings, is_local};
use crate::policy::slots::plan::{BOUNDED_FROM, advice};
use crate::policy::sync::checks::{advice_on_retry, advice_on_status};
use crate::policy::sync::memory::Warning;
use crate::policy::sync::target::Wish;
use crate::survey::node::{Node, ONE_LOOK};
use crate::survey::sync;
use crate::sys::{Deadline, Ownership};
use crate::types::{Conninfo, ExitCode, Failure, Follow};

/// The action `validate-all`.
pub(super) struct Validate<'a> {
    request: &'a Request,
    node: &'a Node,
    instance: &'a Instance,
    deadline: Deadline,
    checks: Checks<'a>,
}

impl<'a> Validate<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            request: &context.request,
            node: &context.node,
            instance: &context.node.instance,
            deadline: context.node.deadline,
            checks: Checks::new(context),
        }
    }

    /// What keeps the agent from logging in to the running server.
    fn advice_on_login(&self) -> Option<String> {
        if !processes::is_running(self.instance) {
            return None;
        }
        match connect::connect(self.instance, self.deadline) {
            Err(SqlError::Refused(why)) => Some(format!("the server is alive and refuses the agent: {why}")),
            Err(error @ SqlError::Stranger(_)) => Some(error.to_string()),
            Err(_) | Ok(_) => None,
        }
    }

    /// Checks the installation, the parameters and then the server's settings. Each problem is logged, and all of them
    /// are in the exit reason. If there are none, it prints advice on setups that work but are risky.
    pub(crate) fn run(&self) -> Outcome {
        let mut failures = self.checks.complaints_of_start();
        failures.extend(self.complaints_of_parameters());
        failures.extend(self.complaint_of_owner());
        failures.extend(self.complaint_of_socket());
        let session = self.session_for_sync();
        failures.extend(session.as_ref().and_then(|session| self.checks.complaint_of_privileges(session)));
        if failures.is_empty() {
            failures.extend(self.checks.complaints_of_settings(&[&NEEDED_TO_START[..], &NEEDED_TO_SERVE[..]].concat()));
        }
        for failure in &failures {
            log::error!("{failure}");
        }
        if failures.is_empty() {
            self.advise_on_slots();
            let advice = [
                self.advice_on_login(),
                self.advice_on_parent(),
                self.advice_on_hba(),
                self.advice_on_programs(),
                self.advice_on_upstream(),
                self.advice_on_listening(),
                self.advice_on_interval("wal_retrieve_retry_interval", advice_on_retry),
                self.advice_on_interval("wal_receiver_status_interval", advice_on_status),
                session.and_then(|session| self.advice_on_commits(&session)),
                self.checks.advice_on_order(),
            ];
            advice.iter().flatten().for_each(|text| advise(text));
        }
        all_in_one(&failures).map(|()| ExitCode::Success)
    }

    /// A session with the running server, unless `sync` is off.
    fn session_for_sync(&self) -> Option<Session> {
        (Wish::is_on(&self.request.parameters) && processes::is_running(self.instance)).then_some(())?;
        connect::connect(self.instance, self.deadline.at_most(ONE_LOOK)).ok()
    }

    fn advice_on_commits(&self, session: &Session) -> Option<String> {
        sync::warning(self.node, session, &Warning::default(), self.deadline).ok()?.text
    }

    fn advice_on_interval(&self, name: &'static str, advice: fn(u64) -> Option<String>) -> Option<String> {
        let parameters = &self.request.parameters;
        (Wish::is_on(parameters) && parameters.follow() == Ok(Follow::Conninfo)).then_some(())?;
        advice(settings::read_one(self.instance, name, self.deadline)?.parse().ok()?)
    }

    fn advise_on_slots(&self) {
        let (Ok(wish), Ok(version)) = (self.request.parameters.slots(), data_directory::version(self.instance).parse())
        else {
            return;
        };
        let bound = || settings::read(self.instance, &["max_slot_wal_keep_size"], self.deadline).ok();
        let unbounded = |settings: Settings| settings.values().any(|size| size == "-1");
        let bounded = version >= BOUNDED_FROM && bound().is_some_and(|settings| !unbounded(settings));
        if let Some(text) = advice(wish, version, bounded) {
            advise(&text);
        }
    }

    fn advice_on_hba(&self) -> Option<String> {
        let (path, text) = settings::hba_file(self.instance, self.deadline)?;
        let line = lets_itself_in(&text)?;
        Some(format!(
            "line {line} of {} admits the replication role, and no earlier line rejects this node itself, which would \
             stream from its \
             own server while the address is still here; put 'host replication ROLE samehost reject' with its \
             role before it",
            path.display()
        ))
    }

    /// The server runs without these programs, but a node cannot rejoin. Some distributions package them separately.
    fn advice_on_programs(&self) -> Option<String> {
        let missing = ["pg_waldump", "pg_rewind", "pg_basebackup"].map(|name| self.instance.program(name));
        let missing = missing.iter().find(|path| !path.is_file())?.display();
        Some(format!(
            "{missing} is missing, so a node cannot rejoin automatically; install the package that contains it \
             (postgresql-contrib)"
        ))
    }

    /// Warns of a fixed upstream node: `pg_basebackup -R` writes the node that it copied from.
    fn advice_on_upstream(&self) -> Option<String> {
        if self.request.parameters.follow().ok()? != Follow::Conninfo {
            return None;
        }
        let settings = settings::read(self.instance, &["primary_conninfo"], self.deadline).ok()?;
        let conninfo: Conninfo = settings.get("primary_conninfo")?.parse().ok()?;
        let host = conninfo.get("host")?;
        let nodes = members::nodes(self.deadline.at_most(ONE_LOOK)).ok()?;
        nodes.iter().any(|node| node.is_named(host)).then(|| {
            format!(
                "primary_conninfo points only at {host}, even when another node is the primary; use the virtual \
                 address, list all nodes, or set \
                 follow=promoted; pg_basebackup -R writes it to postgresql.auto.conf, which overrides postgresql.conf"
            )
        })
    }

    /// Warns of local-only listening, which goes unnoticed on a standby because it only connects to others.
    fn advice_on_listening(&self) -> Option<String> {
        let settings = settings::read(self.instance, &["listen_addresses"], self.deadline).ok()?;
        let addresses = settings.get("listen_addresses").filter(|addresses| is_local(addresses))?;
        Some(format!(
            "listen_addresses is '{addresses}': as the primary this node would be unreachable for standbys and remote \
             clients; set it to '*'"
        ))
    }

    fn advice_on_parent(&self) -> Option<String> {
        let may = promise::may_write_beside(self.instance, self.deadline).unwrap_or(true);
        let (owner, data) = (self.instance.configured_owner().ok()?, self.instance.data_directory());
        let parent = data.parent().unwrap_or(Path::new("/")).display();
        (!may).then(|| {
            format!(
                "{0} may not write in {parent}, beside the data directory: a promotion cannot record its timeline \
                 there, and nothing \
                 can be kept aside, rewound, cloned or fetched from another node; move the data directory into a \
                 directory owned by {0}",
                owner.name()
            )
        })
    }

    fn complaints_of_parameters(&self) -> Vec<Failure> {
        let parameters = &self.request.parameters;
        let mut complaints = parameters.complaints();
        complaints.extend(parameters.follow().ok().and_then(|follow| self.complaint_of_follow(follow)));
        complaints
    }

    fn complaint_of_follow(&self, follow: Follow) -> Option<Failure> {
        let too_old =
            data_directory::major_version(self.instance).is_some_and(|major| major < FIRST_RELOADABLE_VERSION);
        (follow == Follow::Promoted && too_old).then(|| {
            let text = format!(
                "parameter follow is 'promoted', and this instance reads primary_conninfo only when it starts; \
                 set follow=conninfo, or upgrade to PostgreSQL {FIRST_RELOADABLE_VERSION}"
            );
            Failure::new(ExitCode::Arguments, text)
        })
    }

    fn complaint_of_owner(&self) -> Option<Failure> {
        let (owner, data) = (self.instance.configured_owner().ok()?, self.instance.data_directory());
        let (path, name) = (data.display(), owner.name());
        let text = match Ownership::of(data) {
            Ownership::Of(uid) if uid != owner.uid() => {
                format!(
                    "{path} belongs to user id {uid} and not to system_user '{name}'; chown it, or correct system_user"
                )
            }
            // A chown of the path would give away the link's target.
            Ownership::Misled => {
                format!(
                    "a link in {path} points to something that the link's owner does not own; check who created it, \
                     and remove it"
                )
            }
            Ownership::Of(_) | Ownership::Unknown => return None,
        };
        Some(Failure::new(ExitCode::NotInstalled, text))
    }

    fn complaint_of_socket(&self) -> Option<Failure> {
        let host = &self.request.parameters.pghost;
        let missing = host.starts_with('/') && !Path::new(host).is_dir();
        missing.then(|| {
            let text = format!(
                "the socket directory {host} does not exist; create it at boot (tmpfiles.d), or correct pghost"
            );
            Failure::new(ExitCode::NotInstalled, text)
        })
    }
}

/// Prints advice to standard output, which the cluster shells show, and logs it.
fn advise(text: &str) {
    log::info!("{text}");
    let _ = print(&format!("{text}\n"));
}
