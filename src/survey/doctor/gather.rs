//! Gathers all facts side by side, so that one source that hangs costs only its own checks.

use std::time::Duration;

use super::{configuration, machine, servers};
use crate::cluster::cib::Cib;
use crate::cluster::corosync;
use crate::instance::peer::{NO_PASSWORD, Route, SQL};
use crate::instance::server::connect;
use crate::policy::doctor::facts::{Facts, Known, Local};
use crate::policy::overview::facts::{Overview, Source};
use crate::survey::advice::{self, Advice};
use crate::survey::node::{Node, ONE_LOOK};
use crate::survey::{overview, requirements};
use crate::sys::{Background, Deadline, concurrently};
use crate::types::NodeName;

/// Completes an overview. See [`Facts`] for `program` and `advised`.
#[must_use]
pub fn facts(
    cib: &Cib,
    overview: Overview,
    program: String,
    advised: Vec<(&'static str, Duration)>,
    deadline: Deadline,
) -> Facts {
    let (parameters, half) = (overview.definition.parameters(), deadline.remaining() / 2);
    let local = begin_local(&overview, deadline);
    let here = || if overview.source == Source::File { Err("the CIB is from a file".to_owned()) } else { Ok(()) };
    // One after the other, to take no more than one of a server's WAL senders.
    let of_servers = || {
        let settings = servers::settings(&overview, deadline.at_most(half));
        (settings, concurrently(|| servers::streaming(&overview, deadline), || servers::rewinding(&overview, deadline)))
    };
    let of_machine = || {
        let corosync = here().and_then(|()| corosync::read(deadline.at_most(half)));
        (corosync, here().and_then(|()| machine::systemd(&parameters, servers::oldest_version(&overview), deadline)))
    };
    let ((servers, (streaming, rewinding)), (corosync, systemd)) = concurrently(of_servers, of_machine);
    let local = local.wait(deadline).flatten();
    Facts {
        configuration: configuration::read(cib, &overview.definition),
        local: local.unwrap_or_else(|| Err("this node's instance cannot be examined in time".to_owned())),
        sbd: here().and_then(|()| machine::sbd()),
        overview,
        parameters,
        program,
        advised,
        servers,
        streaming,
        rewinding,
        corosync,
        systemd,
    }
}

/// On a thread that is left behind if the instance's disk hangs. A late result is dropped: it would take the programs
/// that were cut off for faults.
fn begin_local(overview: &Overview, deadline: Deadline) -> Background<Option<Known<Local>>> {
    let overview = overview.clone();
    Background::begin(move || Some(local(&overview, deadline)).filter(|_| !deadline.has_passed()))
}

fn local(overview: &Overview, deadline: Deadline) -> Known<Local> {
    let (definition, members) = (&overview.definition, &overview.status.members);
    overview::instance(overview.source, definition).map_err(|silence| silence.why().to_owned())?;
    if !members.iter().any(|member| Some(&member.name) == overview.here.as_ref() && overview.is_expected(member)) {
        return Err("this node is not meant to run the resource".to_owned());
    }
    let node = &Node::new(&definition.resource, &definition.parameters(), overview.here.clone(), deadline);
    let session = connect::connect(&node.instance, deadline.at_most(ONE_LOOK)).map_err(|error| error.to_string());
    let names = || members.iter().map(|member| member.name.clone()).collect::<Vec<NodeName>>();
    let known = |advice: Advice| advice.map_err(|why| why.0);
    let conninfo = advice::conninfo(node).ok();
    let option = |name| conninfo.as_ref()?.get(name).map(str::to_owned);
    Ok(Local {
        complaints: requirements::all_complaints(node, session.as_ref().ok()).iter().map(ToString::to_string).collect(),
        login: known(advice::on_login(node)),
        needs_password: session.is_ok() && needs_password(node),
        parent: known(advice::on_parent(node)),
        programs: advice::on_programs(node),
        hba: known(advice::on_hba(node)),
        host: option("host"),
        role: option("user"),
        lacks_database: conninfo.is_some() && option("dbname").is_none(),
        upstream: known(advice::on_upstream(node, &names)),
        listening: known(advice::on_listening(node)),
        commits: session.and_then(|session| known(advice::on_commits(node, &session))),
    })
}

/// libpq's message for a missing password is never translated (`PQnoPasswordSupplied`).
fn needs_password(node: &Node) -> bool {
    let ask =
        |route: Route| route.without_passfile().ask(&node.instance, &[SQL], &["select".to_owned()], node.deadline);
    Route::local(&node.instance).map(ask).is_some_and(|answer| answer.is_err_and(|why| why.contains(NO_PASSWORD)))
}
