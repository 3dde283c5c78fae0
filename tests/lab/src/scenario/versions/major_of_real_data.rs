//! `pgbaton upgrade` of databases as people have them.

use std::time::Duration;

use super::major::{LIMIT, MIDDLE, NEWEST, renew_clients_table, typed};
use super::upgrades::{assert_all_run, install_everywhere};
use crate::error::{Result, unexpected};
use crate::harness::Lab;
use crate::harness::sites::demand;
use crate::scenario::Verdict;
use crate::scenario::readme_from_bare_machines::type_in;
use crate::scenario::setup::says;
use crate::wait;

const LONG: Duration = Duration::from_mins(30);

/// PostgreSQL's regression tests, one after the other, for the database that they leave. Without `regress.so` some of
/// their statements fail. Those that are left out only take long, or remove all that they make.
const REGRESSION: &str = r#"export PG_ABS_SRCDIR=/usr/src/regress PG_ABS_BUILDDIR=/tmp/regress PG_LIBDIR=/nonexistent PG_DLSUFFIX=.so
    mkdir -p /tmp/regress/results; createdb regression
    for name in $(sed -n 's/^test: //p' $PG_ABS_SRCDIR/parallel_schedule); do
        case $name in tablespace | stats | join_hash | tuplesort | partition_* | select_parallel | subscription) continue; esac
        psql -Xq regression <$PG_ABS_SRCDIR/sql/$name.sql >/dev/null 2>&1
    done; true"#;

const SHOP: &str = "create extension postgis;
    create table places as select n, st_setsrid(st_point(n % 180, n % 90), 4326) as at from generate_series(1, 5000) n;
    create index on places using gist (at);
    create table events (day int, note text) partition by list (day); create index on events (note);
    do $$ begin for day in 1..500 loop
        execute format('create table events_%s partition of events for values in (%s)', day, day);
    end loop; end $$;
    insert into events select n % 500 + 1, md5(n::text) from generate_series(1, 20000) n;
    select count(lo_from_bytea(0, md5(n::text)::bytea)) from generate_series(1, 2000) n";

const WRITES: &str =
    "insert into places values (0, st_setsrid(st_point(1, 1), 4326)); insert into events values (7, 'new');
    select lo_from_bytea(0, 'new')";

fn as_postgres(lab: &Lab, node: &str, script: &str) -> Result<String> {
    let script = format!("set -o pipefail; cd /; export PATH=/usr/lib/postgresql/17/bin:$PATH; {script}");
    let output = lab.try_run(node, &["runuser", "-u", "postgres", "--", "bash", "-ec", &script], LONG)?;
    if output.code == 0 { Ok(output.stdout) } else { unexpected(format!("`{script}` on {node}: {}", output.stderr)) }
}

/// The checksum of the new version's dump of all databases, with these options. The dump stays for a comparison.
fn dump(lab: &Lab, node: &str, name: &str, options: &str) -> Result<String> {
    let dump = format!("pg_dumpall --no-unlogged-table-data --restrict-key=lab {options} 2>/dev/null");
    as_postgres(lab, node, &format!("{dump} | grep -av '^--' | tee /tmp/{name}.sql | md5sum"))
}

/// The schema of PostgreSQL's regression tests, PostGIS, partitions and large objects, between Debian's own packages.
pub(crate) fn of_debians_packages(lab: &Lab) -> Verdict {
    let primary = lab.primary()?;
    renew_clients_table(lab)?;
    as_postgres(lab, &primary, &format!("PATH=/usr/lib/postgresql/15/bin:$PATH; {REGRESSION}"))?;
    lab.sql_within(&primary, SHOP, LIMIT)?;
    lab.wait_until_all_caught_up()?;
    lab.wait_until_all_is_well(&primary)?;
    // Version 16 has changed that type's format, so pg_upgrade's own test removes the column too.
    says(lab, &primary, "pgbaton upgrade --to 17 --check", 107, &["aclitem", "regression public.tab_core_types"])?;
    as_postgres(lab, &primary, "psql -Xq regression -c 'alter table tab_core_types drop column aclitem'")?;
    // It also forbids what these tables do, which only the rehearsal shows.
    let error = ["refuses: database regression, TABLE \"public.gtest_normal_child", "must not be a generated column"];
    says(lab, &primary, "pgbaton upgrade --to 17 --check", 107, &error)?;
    as_postgres(
        lab,
        &primary,
        "psql -Xq regression -c 'drop table if exists gtest_normal_child, gtest_normal_child2'",
    )?;
    let relations =
        as_postgres(lab, &primary, "psql -XAt regression -c 'select count(*) from pg_class where oid >= 16384'")?;
    demand(relations.trim().parse::<u32>().is_ok_and(|count| count > 1000), format!("only {relations} relations"))?;
    let rows = dump(lab, &primary, "before", "--data-only")?;

    let said = lab.try_run(&primary, &["pgbaton", "--json", "upgrade", "--to", "17", "--yes"], LONG)?;
    demand(said.code == 0, format!("{said:?}"))?;
    lab.remark(format!("{} relations; {}", relations.trim(), said.stdout.split_whitespace().collect::<String>()));
    assert_all_run(lab, "17")?;
    lab.wait_until_all_caught_up()?;
    demand(dump(lab, &primary, "after", "--data-only")? == rows, "the rows have changed; see /tmp/*.sql")?;
    let all = dump(lab, &primary, "all", "")?;
    for node in lab.standbys()? {
        demand(
            dump(lab, &node, "all", "")? == all,
            format!("{node} has another dump than the primary; see /tmp/all.sql"),
        )?;
    }
    let has_statistics = "select count(*) > 0 from pg_stats where tablename = 'events' and inherited";
    demand(lab.sql(&primary, has_statistics)? == "t", "the partitioned table lacks statistics")?;

    for node in lab.standbys()?.iter().chain([&primary]) {
        lab.wait_until_all_is_well(node)?;
        says(lab, node, &format!("pgbaton switchover --to {node} --ignore unlogged --yes"), 0, &[])?;
        lab.sql(node, WRITES)?;
        as_postgres(lab, node, "psql -Xq regression -c 'insert into tenk1 select * from tenk1 limit 10'")?;
    }
    lab.assert_no_failures()
}

const PUBLISHER: &str = "export PATH=/usr/lib/postgresql/15/bin:$PATH PGPORT=5499 PGHOST=localhost";

/// It is refused, and then goes the manual's way while the publisher takes writes.
pub(crate) fn of_a_subscriber(lab: &Lab) -> Verdict {
    let [primary, _, host] = lab.cast()?;
    renew_clients_table(lab)?;
    install_everywhere(lab, MIDDLE)?;
    let publish = |script: &str| as_postgres(lab, &host, &format!("{PUBLISHER}; {script}"));
    let order =
        |from: u32| publish(&format!("psql -Xqc 'insert into orders select generate_series({from}, {from} + 99)'"));
    let has_all = |count: &str| {
        let has = |node: &String| lab.sql(node, "select count(*) from orders").is_ok_and(|found| found == count);
        wait::until_true("all orders", LIMIT, || Ok(lab.nodes().iter().all(has)))
    };
    publish(
        "initdb -A trust --no-sync /tmp/publisher >/dev/null; echo 'host all all all trust' >>/tmp/publisher/pg_hba.conf
         pg_ctl -D /tmp/publisher -l /tmp/publisher/log -o '-c wal_level=logical -c listen_addresses=*' start
         psql -Xqc 'create table orders (n int primary key); create publication shop for table orders'",
    )?;
    let connection = format!("host={host} port=5499");
    lab.sql(&primary, "create table orders (n int primary key)")?;
    lab.sql(&primary, &format!("create subscription shop connection '{connection} user=postgres' publication shop"))?;
    order(1)?;
    has_all("100")?;
    order(101)?;
    has_all("200")?;
    says(
        lab,
        &primary,
        "pgbaton upgrade --to 17 --yes",
        107,
        &["subscriptions postgres.shop would silently skip rows"],
    )?;

    let [_, _, steps, _] = typed("17")?;
    let steps = steps.replace("srv1", &primary).replace("host=publisher", &connection);
    let Some((before, after)) = steps.split_once("\n\n") else { return unexpected(steps) };
    type_in(lab, before, "")?;
    order(201)?;
    type_in(lab, after, "")?;
    order(301)?;
    has_all("400")?;

    // From this version on the subscription goes on by itself, and after a rollback it would lack these rows.
    install_everywhere(lab, NEWEST)?;
    lab.wait_until_all_is_well(&primary)?;
    says(lab, &primary, "pgbaton upgrade --to 18 --yes", 0, &[])?;
    order(401)?;
    has_all("500")?;
    let warning = "the subscriptions shop go on by themselves, and never get the rows";
    says(lab, &primary, "pgbaton upgrade --rollback --give-up-writes --yes", 0, &[warning])?;
    lab.wait_for_full_strength_within(LIMIT)?;
    let anew = format!("create subscription shop connection '{connection} user=postgres' publication shop");
    for sql in ["drop subscription shop", "truncate orders", &anew] {
        lab.sql(&lab.primary()?, sql)?;
    }
    has_all("500")
}
