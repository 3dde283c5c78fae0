//! `validate-all`: everything that can be checked before the first start.

use super::context::{Context, Outcome, print};
use super::steps::checks::{self, all_in_one};
use super::steps::sync;
use crate::cluster::members;
use crate::instance::Session;
use crate::instance::files::{data_directory, settings};
use crate::instance::process::processes;
use crate::instance::server::connect;
use crate::policy::settings::Settings;
use crate::policy::slots::plan::{self, BOUNDED_FROM};
use crate::policy::sync::checks::{advice_on_retry, advice_on_status};
use crate::survey::node::ONE_LOOK;
use crate::survey::requirements;
use crate::types::{ExitCode, Follow};

/// Checks the installation, the parameters and then the server's settings. Each problem is logged, and all of them
/// are in the exit reason. If there are none, it prints advice on setups that work but are risky.
pub fn run(cx: &Context) -> Outcome {
    let (node, session) = (&cx.node, session_for_sync(cx));
    let of_instance = requirements::all_complaints(node, session.as_ref());
    let failures = [checks::check_clone(cx), node.parameters.complaints(), of_instance].concat();
    for failure in &failures {
        log::error!("{failure}");
    }
    if failures.is_empty() {
        advise_on_slots(cx);
        let nodes = || members::nodes(cx.deadline().at_most(ONE_LOOK)).unwrap_or_default();
        let on_node = [
            requirements::advice_on_login(node),
            requirements::advice_on_parent(node),
            requirements::advice_on_hba(node),
            Ok(requirements::advice_on_programs(node)),
            requirements::advice_on_upstream(node, &nodes),
            requirements::advice_on_listening(node),
            session.map_or(Ok(None), |session| requirements::advice_on_commits(node, &session)),
        ];
        let others = [
            advice_on_interval(cx, "wal_retrieve_retry_interval", advice_on_retry),
            advice_on_interval(cx, "wal_receiver_status_interval", advice_on_status),
            checks::check_order(cx),
        ];
        on_node.iter().flatten().chain(&others).flatten().for_each(|text| advise(text));
    }
    all_in_one(&failures).map(|()| ExitCode::Success)
}

/// A session with the running server, unless `sync` is off.
fn session_for_sync(cx: &Context) -> Option<Session> {
    (sync::mode::is_on(cx) && processes::is_running(cx.instance())).then_some(())?;
    connect::connect(cx.instance(), cx.deadline().at_most(ONE_LOOK)).ok()
}

fn advice_on_interval(cx: &Context, name: &'static str, advice: fn(u64) -> Option<String>) -> Option<String> {
    let parameters = &cx.request.parameters;
    (sync::mode::is_on(cx) && parameters.follow() == Ok(Follow::Conninfo)).then_some(())?;
    advice(settings::read_one(cx.instance(), name, cx.deadline())?.parse().ok()?)
}

fn advise_on_slots(cx: &Context) {
    let (Ok(wish), Ok(version)) = (cx.request.parameters.slots(), data_directory::version(cx.instance()).parse())
    else {
        return;
    };
    let bound = || settings::read(cx.instance(), &["max_slot_wal_keep_size"], cx.deadline()).ok();
    let unbounded = |settings: Settings| settings.values().any(|size| size == "-1");
    let bounded = version >= BOUNDED_FROM && bound().is_some_and(|settings| !unbounded(settings));
    if let Some(text) = plan::advice(wish, version, bounded) {
        advise(&text);
    }
}

/// Prints advice to standard output, which the cluster shells show, and logs it.
fn advise(text: &str) {
    log::info!("{text}");
    let _ = print(&format!("{text}\n"));
}
