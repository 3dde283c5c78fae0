//! Looks at all servers and at Pacemaker, before and after a command.

use std::collections::{BTreeMap, BTreeSet};
use std::thread;
use std::time::Duration;

use super::record::{Picture, Server};
use crate::harness::lab::is_reachable;
use crate::harness::{Kept, Lab};

const LIMIT: Duration = Duration::from_secs(5);

const ASK: &str = "select not pg_is_in_recovery(), pg_postmaster_start_time(), pg_conf_load_time(), \
    (select setting from pg_settings where name = 'work_mem'), \
    (select string_agg(substr(user_name[1], 5), ',') from pg_hba_file_rules where database[1] = 'nowhere'), \
    (select string_agg(application_name, ',') from pg_stat_replication where state in ('streaming', 'catchup')), \
    (select string_agg(application_name, ',') from pg_stat_replication where sync_state <> 'async' \
    and state in ('streaming', 'catchup'))";

pub(super) fn take(lab: &Lab) -> Picture {
    let nodes = lab.nodes();
    let (servers, state, configuration) = thread::scope(|scope| {
        let ask = |node| scope.spawn(move || Some((String::clone(node), server(lab, node)?)));
        let asked: Vec<_> = nodes.iter().map(ask).collect();
        let state = lab.state().unwrap_or_default();
        let configuration = lab.run_somewhere(&["cibadmin", "--query", "--scope", "configuration"]).unwrap_or_default();
        let servers: BTreeMap<_, _> = asked.into_iter().filter_map(|thread| thread.join().ok()?).collect();
        (servers, state, configuration)
    });
    let whole = |node: &String| {
        let kept = lab.kept_on(node).unwrap_or_default();
        (node.clone(), kept.into_iter().filter(Kept::is_whole).map(|kept| kept.name().to_owned()).collect())
    };
    Picture {
        servers,
        boots: lab.boots(),
        kept: nodes.iter().map(whole).collect(),
        standby_mode: state.standby_mode,
        bans: state.bans,
        is_paused: configuration.contains("pgbaton-paused-by"),
        is_drain_on_record: configuration.contains("pgbaton_drained"),
    }
}

fn server(lab: &Lab, node: &str) -> Option<Server> {
    if !is_reachable(node) {
        return None;
    }
    let row = lab.sql_within(node, ASK, LIMIT).ok()?;
    let [is_primary, started, reloaded, work_mem, roles, streaming, confirming] =
        row.split('|').collect::<Vec<_>>()[..]
    else {
        return None;
    };
    Some(Server {
        is_primary: is_primary == "t",
        started: started.to_owned(),
        reloaded: reloaded.to_owned(),
        work_mem: work_mem.parse().ok()?,
        roles: list(roles),
        streaming: list(streaming),
        confirming: list(confirming),
    })
}

fn list<T: std::str::FromStr + Ord>(text: &str) -> BTreeSet<T> {
    text.split(',').filter(|word| !word.is_empty()).filter_map(|word| word.parse().ok()).collect()
}
