//! The ways from an application to the database, and the settings that `docs/applications.md` gives for them.

use serde_json::{Value, json};

use super::Lab;
use super::applications::Applications;
use super::haproxy::Haproxy;
use crate::error::{Doing, Result, unexpected};
use crate::image::Root;
use crate::plan::VIP;

const PAGE: &str = include_str!("../../../../docs/applications.md");
pub(crate) const PORT_FOR_READS: u16 = 5001;

/// Each function returns what tells one run of a server from any other.
const SCHEMA: &str = "create table if not exists lab.orders (item int);
    create or replace function lab.look_up(item int) returns text language sql
        as 'select extract(epoch from pg_postmaster_start_time())::text';
    create or replace function lab.place_order(item int) returns text language sql security definer as $$
        insert into lab.orders values (item); select pg_notify('orders', lab.look_up(item)); select lab.look_up(item) $$";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Route {
    Address,
    HostList,
    Haproxy(u16),
    HaproxyOfPatroni,
    /// Debian 12's is 1.18, which keeps no prepared statements.
    PgbouncerOfNodes,
    /// Debian 13's.
    CurrentPgbouncer,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Settings {
    Defaults,
    OfThePage,
}

impl Route {
    pub(crate) fn is_pgbouncer(self) -> bool {
        matches!(self, Route::PgbouncerOfNodes | Route::CurrentPgbouncer)
    }
}

impl Lab {
    /// psql at the virtual address, with libpq's defaults.
    pub(crate) fn waiting_client(&self) -> Result<Applications> {
        let conninfo = format!("host={} user=client dbname=postgres", self.plan.client_hosts().join(","));
        let variables = [("LIBPQ", conninfo), ("LONG_SECONDS", "2".to_owned())];
        Applications::start(Root::Nodes, &["libpq"], &["long"], &variables, None)
    }

    /// The drivers, with a long statement of 2 s, and the proxy that their route needs.
    pub(crate) fn applications(&self, route: Route, settings: Settings) -> Result<Applications> {
        self.applications_with(route, settings, 2)
    }

    pub(crate) fn applications_with(
        &self,
        route: Route,
        settings: Settings,
        long_seconds: u64,
    ) -> Result<Applications> {
        let takes_writes = |node: &String| self.sql(node, "select pg_is_in_recovery()").is_ok_and(|it| it == "f");
        let Some(primary) = self.nodes().into_iter().find(takes_writes) else { return unexpected("no primary") };
        self.sql(&primary, SCHEMA)?;
        let (proxy, port) = match route {
            Route::Address | Route::HostList => (None, 5432),
            Route::Haproxy(port) => (Some(Haproxy::before_pgbaton(self, Root::Nodes, &primary)?.into_machine()), port),
            Route::HaproxyOfPatroni => (Some(Haproxy::before_patroni(&primary)?), 5000),
            Route::PgbouncerOfNodes => (self.pgbouncer_machines(&[""])?.pop(), 6432),
            Route::CurrentPgbouncer => (self.pgbouncer_machines_in(Root::Applications, &[""])?.pop(), 6432),
        };
        let (mut drivers, mut sessions) = (vec!["psycopg", "pgjdbc"], vec!["short1", "short2", "long"]);
        let mut hosts = vec![proxy.as_ref().map_or(VIP, |proxy| &proxy.address)];
        if route == Route::HostList {
            // The worst case: each new connection tries the host first that will be lost.
            let mut nodes: Vec<_> = self.plan.cluster_nodes().collect();
            nodes.sort_by_key(|node| node.name != primary);
            hosts = nodes.iter().map(|node| node.address.as_str()).collect();
        } else {
            drivers.push("node");
        }

        let mut variables = connection_settings(route, settings, &hosts, port)?;
        let writes = port != PORT_FOR_READS;
        variables.push(("FUNCTION", if writes { "lab.place_order" } else { "lab.look_up" }.to_owned()));
        variables.push(("LONG_SECONDS", long_seconds.to_string()));
        if writes && !route.is_pgbouncer() {
            variables.push(("CHANNEL", "orders".to_owned()));
            sessions.push("listen");
        }
        Applications::start(Root::Applications, &drivers, &sessions, &variables, proxy)
    }
}

fn connection_settings(
    route: Route,
    settings: Settings,
    hosts: &[&str],
    port: u16,
) -> Result<Vec<(&'static str, String)>> {
    let examples: Vec<_> = PAGE.split("```text\n").skip(1).filter_map(|rest| rest.split("\n```").next()).collect();
    let [
        for_libpq,
        for_libpq_hosts,
        for_psycopg_pool,
        for_jdbc,
        for_jdbc_hosts,
        sysctl,
        for_hikari,
        for_node,
        unprepared,
    ] = examples[..]
    else {
        return unexpected("applications.md should have nine blocks of settings");
    };
    // Only PgBouncer asks for the password.
    let (user, password) = (if route.is_pgbouncer() { "postgres" } else { "client" }, "pooled");
    let places: Vec<_> = hosts.iter().map(|host| format!("{host}:{port}")).collect();
    let conninfo = format!("host={} port={port} dbname=postgres user={user} password={password}", hosts.join(","));
    let url = format!("jdbc:postgresql://{}/postgres?user={user}&password={password}", places.join(","));
    let (mut libpq, mut jdbc, mut node, mut variables) = (vec![&conninfo[..]], vec![&url[..]], json!({}), Vec::new());
    if settings == Settings::OfThePage {
        libpq.push(for_libpq);
        jdbc.push(for_jdbc);
        node = serde_json::from_str::<Value>(for_node).doing(|| "read the settings for node-postgres".to_owned())?;
        variables.push(("SYSCTL", sysctl.to_owned()));
        variables.extend([("PSYCOPG_POOL", for_psycopg_pool.to_owned()), ("HIKARI", for_hikari.to_owned())]);
    }
    if route == Route::HostList {
        libpq.push(for_libpq_hosts);
        jdbc.push(for_jdbc_hosts);
    }
    if route == Route::PgbouncerOfNodes {
        jdbc.push(unprepared);
        variables.push(("UNPREPARED", "yes".to_owned()));
    }
    node["connectionString"] = json!(format!("postgresql://{user}:{password}@{}/postgres", places[0]));
    variables.extend([("LIBPQ", libpq.join(" ")), ("JDBC", jdbc.join("&")), ("NODE", node.to_string())]);
    Ok(variables)
}
