//! `pgbaton upgrade`, typed from pgbaton-upgrades(7), between real versions of PostgreSQL.

use std::time::Duration;

use super::upgrades::{assert_all_run, install_everywhere};
use crate::error::Result;
use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::harness::sites::{Site, demand};
use crate::harness::sync::Rule;
use crate::postgresql::Postgresql;
use crate::scenario::Verdict;
use crate::scenario::layouts::rhel_packages;
use crate::scenario::readme_from_bare_machines::{blocks, install, readme, set_up, type_in};
use crate::scenario::setup::{assert_is_well, everywhere, examples, says};
use crate::wait;

pub(crate) const OLD: &str = "15.18";
pub(crate) const MIDDLE: &str = "17.10";
pub(super) const NEWEST: &str = "18.6";
pub(super) const PAGE: &str = include_str!("../../../../../docs/upgrades.md");
pub(super) const LIMIT: Duration = Duration::from_secs(300);

/// Each kind of relation, with rows that were changed and removed since the last checkpoint.
const TABLES: &[&str] = &[
    "create extension amcheck; create extension pg_trgm",
    "create tablespace space location '$SPACE'",
    "create table orders tablespace space as select n, md5(n::text) as note, repeat(md5(n::text), n % 300) as toasted \
     from generate_series(1, 20000) n",
    "alter table orders add primary key (n); create index on orders using gin (note gin_trgm_ops); \
     create index on orders using hash (note); create sequence numbers; select nextval('numbers')",
    "create table empty (n int); select lo_from_bytea(4711, 'large')",
    "vacuum orders",
    "checkpoint",
    "update orders set note = note || '.' where n % 7 = 0; delete from orders where n % 11 = 0",
];

/// All rows of all tables that a standby can read.
const ALL_ROWS: &str = "select string_agg(md5(query_to_xml(format('select t::text from %s t order by 1', oid::regclass), \
    true, false, '')::text), ' ' order by oid::regclass::text) || ' ' || encode(lo_get(4711), 'escape') \
    from pg_class where relkind = 'r' and relpersistence = 'p' and oid >= 16384";

/// The lab makes the client's table in single-user mode, for which an upgrade is refused.
pub(crate) fn renew_clients_table(lab: &Lab) -> Verdict {
    let renew = "begin; lock lab.rows; create table lab.renewed as table lab.rows; alter table lab.renewed owner to client; \
                 drop table lab.rows; alter table lab.renewed rename to rows; commit";
    lab.sql(&lab.primary()?, renew).map(drop)
}

/// `directory` is where the tablespace goes on each node.
pub(super) fn fill(lab: &Lab, directory: &str) -> Verdict {
    let space = format!("{directory}/space");
    everywhere(lab, &format!("install -d -m 700 -o postgres {space}"))?;
    let primary = lab.primary()?;
    TABLES.iter().try_for_each(|sql| lab.sql_within(&primary, &sql.replace("$SPACE", &space), LIMIT).map(drop))?;
    lab.wait_until_all_caught_up()
}

pub(super) fn orders(lab: &Lab, node: &str) -> Result<String> {
    lab.sql(node, "select count(*) || ' ' || md5(string_agg(orders::text, ',' order by n)) from orders")
}

/// No client may write meanwhile. `bindir` has `pg_amcheck`.
pub(super) fn assert_all_have_the_rows(lab: &Lab, bindir: &str, before: &str) -> Verdict {
    lab.wait_until_all_caught_up()?;
    let rows = lab.sql_within(&lab.primary()?, ALL_ROWS, LIMIT)?;
    for node in lab.nodes() {
        demand(orders(lab, &node)? == before, format!("{node} has other orders than before the upgrade"))?;
        demand(lab.sql_within(&node, ALL_ROWS, LIMIT)? == rows, format!("{node} has other rows than the primary"))?;
        let socket = lab.sql(&node, "show unix_socket_directories")?;
        // A standby cannot read an unlogged table.
        let check = format!("{bindir}/pg_amcheck -h {socket} --heapallindexed --exclude-table=scratch postgres");
        lab.expect(&node, &format!("cd / && runuser -u postgres -- {check}"), &[0])?;
    }
    Ok(())
}

/// The nodes whose table is the very file of the old version.
pub(super) fn linked(lab: &Lab) -> Result<Vec<String>> {
    let path = "select current_setting('data_directory') || '/' || pg_relation_filepath('orders')";
    let mut linked = Vec::new();
    for node in lab.nodes() {
        if lab.run(&node, &["stat", "-c", "%h", &lab.sql(&node, path)?])?.trim() == "2" {
            linked.push(node);
        }
    }
    Ok(linked)
}

/// The examples of the page: the upgrade, the same with an archive and with a subscription, and the way back.
pub(super) fn typed(version: &str) -> Result<[String; 4]> {
    let all: [&str; 4] = examples(PAGE, "Major")?;
    Ok(all.map(|commands| commands.replace("17", version).replace("\npgbaton upgrade", "\npgbaton upgrade --yes")))
}

/// The page's first example, between Debian's own servers, with `sync=on` and under a writing client.
pub(crate) fn by_command(lab: &Lab) -> Verdict {
    lab.make_srv1_the_primary()?;
    lab.use_sync(Rule::Any(1), &[("sync", "on")])?;
    renew_clients_table(lab)?;
    fill(lab, "/var/lib/postgresql/15")?;
    lab.sql("srv1", "create unlogged table scratch as select 1 as n")?;
    let [plain, ..] = typed("17")?;
    let (before, client) = (orders(lab, "srv1")?, lab.patient_client()?);

    // One by one, so that each has a transcript of its own.
    for line in plain.lines().filter(|line| !line.starts_with('#')) {
        type_in(lab, &format!("# On srv1:\n{line}"), "")?;
    }

    lab.wait_for_full_strength()?;
    lab.wait_until_all_in_sync(Rule::Any(1))?;
    lab.finish(client)?;
    assert_all_run(lab, "17")?;
    assert_all_have_the_rows(lab, "/usr/lib/postgresql/17/bin", &before)?;
    demand(lab.sql("srv1", "select count(*) from scratch")? == "1", "the unlogged table was emptied")?;
    says(lab, "srv2", "pgbaton history", 0, &["upgrade", "to PostgreSQL 17"])?;
    says(lab, "srv1", "pgbaton upgrade --rollback --yes", 107, &["add --give-up-writes"])?;
    demand(linked(lab)?.len() == 2, "the primary and one standby should have linked")
}

/// The README's cluster, with an archive, and clients behind PgBouncer. Then an old CIB, and a failover.
pub(crate) fn in_debians_layout(lab: &Lab) -> Verdict {
    set_up(lab)?;
    fill(lab, "/var/lib/postgresql/15")?;
    everywhere(lab, "echo 'vacuum_defer_cleanup_age = 0' >>/etc/postgresql/15/main/postgresql.conf")?;
    let archive = "archive_command='cp %p /var/lib/archive/%f' restore_command='cp /var/lib/archive/%f %p'";
    says(lab, "srv1", &format!("pgbaton settings set --yes work_mem=7MB archive_mode=on {archive}"), 0, &[])?;
    says(lab, "srv1", "pgbaton hba add --yes 'host all postgres 192.0.2.0/24 trust'", 0, &[])?;
    says(lab, "srv1", "pgbaton restart --pending --yes && pgbaton switchover --to srv1 --yes", 0, &[])?;
    lab.wait_for_full_strength()?;
    lab.run("srv1", &["runuser", "-u", "postgres", "--", "env", "PGHOST=/run/postgresql", &pgbench(lab), "-iq"])?;
    let [pooler] = lab.pgbouncers("srv3", [""])?;
    lab.change_sync(&[("pgbouncer_timeout", "100")])?;
    install_everywhere(lab, MIDDLE)?;
    let (before, old_cib) = (orders(lab, "srv1")?, "cibadmin --query --scope configuration >/root/old.xml");
    lab.expect("srv2", old_cib, &[0])?;
    says(lab, "srv1", "pgbaton upgrade --to 17 --check", 107, &["old one's archive"])?;

    let checksums = lab.sql("srv1", "show data_checksums")?;
    let client = lab.writing_client()?;
    pooler.start_pgbench(4)?;
    let [_, with_archive, ..] = typed("17")?;
    type_in(lab, &format!("{with_archive} | tee /var/log/upgrade.log"), "")?;
    lab.wait_for_transactions(20)?;
    lab.remark(pooler.stop_pgbench()?.to_string());
    assert_says(&pooler.client(r"psql -XAtc '\echo :SERVER_VERSION_NAME'")?, &[MIDDLE])?;
    client.wait_for_rows(50)?;
    client.stop()?.assert_nothing_lost()?;
    says(lab, "srv1", "cat /var/log/upgrade.log", 0, &["comments: vacuum_defer_cleanup_age", "resumed PgBouncer"])?;
    // A command for the archive may hold a password.
    let hex = "$(printf /archive/17/ | od -An -tx1 | tr -d ' \\n')";
    everywhere(
        lab,
        &format!("! journalctl -o cat _COMM=pacemaker-attrd _COMM=pgbaton | grep -e /archive/17/ -e {hex}"),
    )?;
    assert_all_run(lab, MIDDLE)?;
    assert_all_have_the_rows(lab, "/usr/lib/postgresql/17/bin", &before)?;
    let linkers = linked(lab)?;
    demand(linkers.len() == 2, format!("the primary and one standby should have linked: {linkers:?}"))?;
    assert_carried_over(lab, &checksums)?;
    let kinds = ["PostgreSQL 15, linked: never start", "PostgreSQL 15, whole"];
    wait::until_true("all nodes' lists", LIMIT, || says(lab, "srv1", "pgbaton kept list", 0, &kinds).map(|()| true))?;
    says(lab, "srv2", "pgbaton history", 0, &["upgrade", "to PostgreSQL 17"])?;
    lab.assert_no_failures()?;

    push_old_cib(lab)?;
    // The standby that has linked takes over, and the old primary is rewound with its tablespace.
    lab.change_sync(&[("failover_priority", &format!("{}=9", linkers[1]))])?;
    lab.wait_until_all_is_well("srv1")?;
    let (old, client) = (lab.primary()?, lab.writing_client()?);
    lab.power_off(&old)?;
    lab.wait_for_another_primary(&old)?;
    client.wait_for_rows(50)?;
    lab.wait_for_full_strength_within(LIMIT)?;
    client.stop()?.assert_nothing_lost()?;
    let remove = "pgbaton kept remove --yes $(ls -d /var/lib/postgresql/15/main-17.kept-* | head -1)";
    everywhere(lab, &format!("{remove}\n! ls -d /var/lib/postgresql/15/space*/PG_15*"))?;
    assert_all_have_the_rows(lab, "/usr/lib/postgresql/17/bin", &before)
}

fn pgbench(lab: &Lab) -> String {
    lab.plan.bindir().join("pgbench").display().to_string()
}

fn assert_carried_over(lab: &Lab, checksums: &str) -> Verdict {
    lab.wait_until_all_in_sync(Rule::Any(1))?;
    lab.wait_until_all_is_well("srv1")?;
    let settings = "select concat_ws(' ', current_setting('work_mem'), current_setting('data_checksums'), \
                    current_setting('cluster_name'), current_setting('hba_file'), current_setting('archive_command'))";
    let wanted =
        format!("7MB {checksums} 17/main /etc/postgresql/17/main/pg_hba.conf (cmp -s %p /var/lib/archive/17/%f");
    for node in lab.nodes() {
        assert_says(&lab.sql(&node, settings)?, &[&wanted])?;
        says(lab, &node, "systemctl is-enabled postgresql@17-main", 1, &["masked"])?;
        lab.expect(&node, "pgbaton doctor", &[0])?;
    }
    let is_complete = "select pg_has_role('replicator', 'pg_use_reserved_connections', 'member') \
                       and exists (select from pg_stats where tablename = 'orders')";
    demand(lab.sql("srv1", is_complete)? == "t", "the new rights or the statistics are missing")?;
    lab.sql("srv1", "select pg_switch_wal()")?;
    wait::until_true(
        "WAL in the new archive",
        LIMIT,
        || Ok(lab.type_in("srv1", "ls /var/lib/archive/17/0*")?.code == 0),
    )
}

fn push_old_cib(lab: &Lab) -> Verdict {
    lab.sql("srv1", "create table after_the_upgrade as select 1 as n")?;
    lab.expect_failures_of("pgsql", "start");
    // Pacemaker gives the former parameters only to the stop.
    lab.expect_failure("demote", &lab.primary()?);
    lab.expect("srv2", "cibadmin --replace --scope configuration --xml-file /root/old.xml", &[0])?;
    wait::until_true("the refusal of the old paths", LIMIT, || {
        says(lab, "srv2", "pgbaton status", 1, &["run pgbaton upgrade --to 17"]).map(|()| true)
    })?;
    lab.wait_until_idle()?;
    everywhere(lab, "! pgrep -x postgres")?;
    says(lab, "srv2", "pgbaton upgrade --cancel --yes", 107, &["can only be finished"])?;
    let forge = "runuser -u postgres -- sed -i 's#/archive/17/#/elsewhere/#' /var/lib/postgresql/15/main.upgrade";
    says(lab, "srv3", &format!("cd /; {forge}; pgbaton upgrade --to 17 --yes"), 107, &["not known to be root's"])?;
    says(lab, "srv2", "pgbaton upgrade --to 17 --yes", 0, &["from before the upgrade"])?;
    lab.clean_up_failures()?;
    lab.wait_for_full_strength_within(LIMIT)?;
    lab.wait_until_all_in_sync(Rule::Any(1))?;
    assert_says(
        &lab.sql(&lab.primary()?, "select current_setting('archive_command') from after_the_upgrade")?,
        &["/17/"],
    )
}

/// The configuration is in the data directory, `pg_wal` is a link, and version 18 would have checksums by default.
pub(crate) fn in_pgdgs_layout(lab: &Lab) -> Verdict {
    install(lab)?;
    type_in(lab, &rhel_packages()?.replace("postgresql-server postgresql-contrib", "postgresql17-server"), "")?;
    let initdb = "cd / && runuser -u postgres -- /usr/pgsql-17/bin/initdb --no-sync --wal-segsize=8 -E UTF8 --locale=C \
                  --locale-provider=builtin --builtin-locale=C.UTF-8 /var/lib/pgsql/17/data >/dev/null";
    says(lab, "srv1", initdb, 0, &[])?;
    let readme = readme()?;
    type_in(lab, blocks(&readme)?[0].split_once("\n\n").map_or("", |(_, rest)| rest), "")?;
    lab.wait_for_full_strength()?;
    fill(lab, "/var/lib/pgsql/17")?;
    lab.expect("srv1", "pcs resource disable pgsql-clone --wait=120", &[0])?;
    everywhere(lab, "cd /var/lib/pgsql && mv 17/data/pg_wal wal && ln -s /var/lib/pgsql/wal 17/data/pg_wal")?;
    // `node prepare` has enabled checksums, because the database was empty.
    everywhere(lab, "cd / && runuser -u postgres -- /usr/pgsql-17/bin/pg_checksums --disable /var/lib/pgsql/17/data")?;
    lab.expect("srv1", "pcs resource enable pgsql-clone", &[0])?;
    lab.wait_for_full_strength()?;
    lab.make_srv1_the_primary()?;
    lab.change_sync(&[("sync", "strict")])?;
    lab.wait_until_all_is_well("srv1")?;
    install_everywhere(lab, NEWEST)?;
    everywhere(lab, "dnf install -y postgresql18-server")?;
    let before = orders(lab, "srv1")?;

    lab.sql("srv1", "create index folded on orders (lower(note))")?;
    let [plain, ..] = typed("18")?;
    type_in(lab, &format!("{plain} | tee /var/log/upgrade.log"), "")?;
    let warnings = ["pg_upgrade warns:", "version of Unicode", "folded", "REINDEX", "postgres.public.orders_note_idx"];
    says(lab, "srv1", "cat /var/log/upgrade.log", 0, &warnings)?;
    assert_all_run(lab, NEWEST)?;
    assert_all_have_the_rows(lab, "/usr/pgsql-18/bin", &before)?;
    demand(linked(lab)?.len() == 2, "the primary and one standby should have linked")?;
    let kept = "select concat_ws(' ', current_setting('data_checksums'), current_setting('wal_segment_size'), \
                current_setting('config_file'), datlocprovider) from pg_database where datname = 'template0'";
    for node in lab.nodes() {
        assert_says(&lab.sql(&node, kept)?, &["off 8MB /var/lib/pgsql/18/data/postgresql.conf b"])?;
        says(lab, &node, "readlink /var/lib/pgsql/18/data/pg_wal", 0, &["/var/lib/pgsql/wal-18"])?;
    }
    lab.wait_until_all_is_well("srv1")?;
    lab.expect("srv1", "pgbaton switchover --yes", &[0])?;
    lab.sql(&lab.primary()?, "insert into orders values (0)")?;
    says(lab, &lab.primary()?, "pgbaton upgrade --to 18", 0, &["runs PostgreSQL 18 already"])?;
    lab.assert_no_failures()
}

/// Two versions are installed when the cluster is made of the older one's database, which is not in the usual place.
pub(crate) fn in_suses_layout(lab: &Lab) -> Verdict {
    install(lab)?;
    install_everywhere(lab, MIDDLE)?;
    everywhere(
        lab,
        "dnf install -y pacemaker pcs fence-agents-all
         zypper install -y postgresql15-server; zypper install -y postgresql17-server
         sed -i 's#/data#/shop#' /etc/sysconfig/postgresql",
    )?;
    let initdb =
        "cd / && runuser -u postgres -- /usr/lib/postgresql15/bin/initdb --no-sync -k /var/lib/pgsql/shop >/dev/null";
    says(lab, "srv1", initdb, 0, &[])?;
    let options = |value: &str| format!(r#"sed -i 's/OPTIONS=.*/OPTIONS="{value}"/' /etc/sysconfig/postgresql"#);
    let prepare = format!("{}; pgbaton node prepare --address 192.0.2.100", options("-c work_mem=7MB"));
    says(lab, "srv1", &prepare, 107, &["has POSTGRES_OPTIONS"])?;
    says(lab, "srv1", &options(""), 0, &[])?;
    let readme = readme()?;
    type_in(lab, blocks(&readme)?[0].split_once("\n\n").map_or("", |(_, rest)| rest), "")?;
    assert_is_well(lab)?;
    assert_all_run(lab, OLD)?;
    says(
        lab,
        "srv2",
        "pcs resource config pgsql",
        0,
        &["bindir=/usr/lib/postgresql15/bin", "pgdata=/var/lib/pgsql/shop"],
    )?;
    says(lab, "srv1", "pgbaton restart srv2 --yes", 0, &[])?;
    // As an earlier release has set it.
    let change = "pcs property set maintenance-mode=true; pcs resource update pgsql bindir=";
    says(
        lab,
        "srv1",
        &format!("{change}/usr/bin; pgbaton doctor --strict"),
        1,
        &["set it to /usr/lib/postgresql15/bin"],
    )?;
    says(lab, "srv1", &format!("{change}/usr/lib/postgresql15/bin; pcs property set maintenance-mode=false"), 0, &[])?;
    lab.wait_until_idle()?;
    lab.wait_for_full_strength()?;

    lab.wait_until_all_is_well("srv1")?;
    says(lab, &lab.primary()?, "pgbaton upgrade --to 17 --yes", 0, &["bindir=/usr/lib/postgresql17/bin"])?;
    assert_all_run(lab, MIDDLE)?;
    lab.wait_until_all_is_well("srv1")?;
    says(lab, "srv1", "pgbaton switchover --yes", 0, &[])
}

/// What was set after the move is carried over, and can still be changed.
pub(crate) fn of_an_adopted_cluster(lab: &Lab) -> Verdict {
    install_everywhere(lab, MIDDLE)?;
    fill(lab, "/var/lib/postgresql/15")?;
    let primary = lab.primary()?;
    let before = orders(lab, &primary)?;
    lab.wait_until_all_is_well(&primary)?;
    says(lab, &primary, "pgbaton upgrade --to 17 --yes --set 'restore_command=/bin/false 17'", 0, &[])?;
    assert_all_run(lab, MIDDLE)?;
    assert_all_have_the_rows(lab, "/usr/lib/postgresql/17/bin", &before)?;
    says(lab, &primary, "pgbaton settings set --yes work_mem=32MB", 0, &[])?;
    for node in lab.nodes() {
        let found = lab.sql(&node, "select current_setting('work_mem'), current_setting('max_connections')")?;
        demand(found == "32MB|150", format!("{node} has {found}"))?;
    }
    Ok(())
}

/// Each refusal comes while clients work, and leaves nothing.
pub(crate) fn refused(lab: &Lab) -> Verdict {
    let ([primary, first, second], client) = (lab.cast()?, lab.writing_client()?);
    let refuses = |node: &str, phrases: &[&str]| says(lab, node, "pgbaton upgrade --to 17 --yes", 107, phrases);
    // It is Debian 13's own version.
    everywhere(lab, "rm -rf /usr/lib/postgresql/17")?;
    refuses(&primary, &["PostgreSQL 17 is not installed"])?;
    says(lab, &primary, "pgbaton upgrade --to 14 --yes", 107, &["cannot go back"])?;
    let new = Postgresql::ensure(&lab.plan.suite, Some(MIDDLE))?;
    [&primary, &first].iter().try_for_each(|node| new.install_on(node))?;
    refuses(&first, &[&format!("{primary} is the primary")])?;
    refuses(&primary, &["would silently empty postgres.lab.rows"])?;
    renew_clients_table(lab)?;
    refuses(&primary, &[&format!("{second} refuses"), "install PostgreSQL 17"])?;
    new.install_on(&second)?;

    lab.sql(&primary, "create extension pg_trgm")?;
    lab.expect(&first, "cd /usr/lib/postgresql/17/lib && mv pg_trgm.so /root", &[0])?;
    refuses(&primary, &[&format!("{first} refuses"), "pg_trgm", "install that extension"])?;
    lab.expect(&first, "mv /root/pg_trgm.so /usr/lib/postgresql/17/lib", &[0])?;

    refuses_without_dictionary(lab, [&primary, &first, &second])?;

    lab.expect(&primary, &format!("pcs constraint location pgsql-clone avoids {second} && crm_resource --wait"), &[0])?;
    refuses(&primary, &[&format!("{second} has the old database")])?;
    lab.expect(&primary, &format!("pcs constraint delete location-pgsql-clone-{second}--INFINITY"), &[0])?;
    lab.wait_for_full_strength()?;

    let theirs = "/var/lib/postgresql/15/main-17";
    lab.expect(&primary, &format!("runuser -u postgres -- sh -c 'mkdir {theirs}; touch {theirs}/theirs'"), &[0])?;
    refuses(&primary, &["is in use"])?;
    lab.expect(&primary, &format!("rm {theirs}/theirs"), &[0])?;

    lab.sql(&primary, "create table uses_regproc (function regproc)")?;
    refuses(&primary, &["reg* data type", "postgres public.uses_regproc.function", "pg_upgrade failed"])?;
    says(lab, &primary, "cat /var/log/pgbaton/pgsql.log.upgrade", 0, &["uses_regproc"])?;
    lab.sql(&primary, "drop table uses_regproc")?;
    // Only the restore of the schema finds that this column has another name since version 16.
    lab.sql(&primary, "create view collations as select colliculocale from pg_collation")?;
    refuses(&primary, &["database postgres, VIEW \"public.collations\": ERROR: column", "colliculocale"])?;
    says(lab, &primary, "cat /var/log/pgbaton/pgsql.log.upgrade", 0, &["colliculocale"])?;
    lab.sql(&primary, "drop view collations")?;

    lab.sql(&second, "alter system set vacuum_defer_cleanup_age = 0")?;
    says(lab, &primary, "pgbaton upgrade --to 17 --check", 0, &[&format!("on {second}, PostgreSQL 17 does not know")])?;
    let checked = lab.json(&primary, "upgrade --to 17 --check")?;
    demand(checked["outcome"] == "checked" && checked["rehearsal_ms"].is_u64(), checked.to_string())?;
    assert_nothing_is_left(lab)?;
    client.stop()?.assert_nothing_lost()?;
    lab.assert_primary(&primary)?;
    lab.assert_no_failures()
}

/// The first standby lacks the file for the new version, and the second even for the old one.
fn refuses_without_dictionary(lab: &Lab, [primary, first, second]: [&str; 3]) -> Verdict {
    let provide = |node, version| {
        let file = format!("$(/usr/lib/postgresql/{version}/bin/pg_config --sharedir)/tsearch_data/shop.syn");
        lab.expect(node, &format!("echo 'couch sofa' >{file}"), &[0])
    };
    provide(primary, 15).and(provide(primary, 17)).and(provide(first, 15))?;
    lab.sql(primary, "create text search dictionary shop (template = synonym, synonyms = shop)")?;
    lab.wait_until_all_caught_up()?;
    let of_first = format!("{first} refuses: database postgres, TEXT SEARCH DICTIONARY 'public.shop': ERROR");
    let of_second = format!("{second} refuses: could not open synonym file");
    says(lab, primary, "pgbaton upgrade --to 17 --yes", 107, &[&of_first, &of_second, "shop.syn"])?;
    lab.sql(primary, "drop text search dictionary shop").map(drop)
}

/// Leaves 120 MB on a node's own volume, which is never the machine's.
const LEAVE_LITTLE_ROOM: &str = r#"cd /var/lib/postgresql/15 && df --output=source . | grep -q ^/dev/loop &&
    fallocate -l $(($(df -m --output=avail . | tail -1) - 120))M filling"#;

/// A standby whose disk is more than half full is cloned once its old data is removed.
pub(crate) fn without_room(lab: &Lab) -> Verdict {
    const NO_ROOM: &str = "no room for the rehearsal";
    let [primary, _, full] = lab.cast()?;
    renew_clients_table(lab)?;
    lab.fill_pgbench(5)?;
    // A node that is short of space gives up the WAL that it keeps. These copies write none, so that cannot make room.
    for copy in ["second", "third"] {
        lab.sql(&primary, &format!("create database {copy} template postgres strategy file_copy"))?;
    }
    lab.wait_until_all_caught_up()?;
    install_everywhere(lab, MIDDLE)?;
    lab.expect(&primary, LEAVE_LITTLE_ROOM, &[0])?;
    says(lab, &primary, "pgbaton upgrade --to 17 --yes", 107, &[&format!("{primary} refuses"), NO_ROOM])?;
    lab.expect(&primary, "rm /var/lib/postgresql/15/filling", &[0])?;

    lab.expect_finding("low-space");
    lab.expect(&full, LEAVE_LITTLE_ROOM, &[0])?;
    let mark = lab.mark_logs()?;
    says(lab, &primary, "pgbaton upgrade --to 17 --no-link --wait 40 --yes", 124, &[NO_ROOM, "the upgrade is done"])?;
    lab.wait_until_logged(&mark, "MB free and")?;
    let remove = "pgbaton kept remove --yes /var/lib/postgresql/15/main-17.kept-*";
    wait::until_true("the removal", LIMIT, || says(lab, &full, remove, 0, &[]).map(|()| true))?;
    lab.wait_for_full_strength_within(LIMIT)?;
    demand(lab.sql(&full, "select count(*) from pgbench_accounts")? == "500000", "rows are missing")
}

pub(super) fn assert_nothing_is_left(lab: &Lab) -> Verdict {
    everywhere(lab, "cd /var/lib/postgresql/15; ! ls -A . space 2>/dev/null | grep -E 'upgrade|main-17|PG_17'")
}

/// The standby site keeps its old data until it is upgraded too, and can then take over.
pub(crate) fn at_two_sites(lab: &Lab) -> Verdict {
    let (active, standby) = Site::by_role(lab)?;
    install_everywhere(lab, MIDDLE)?;
    let (upgrade, primary) = ("pgbaton upgrade --to 17 --yes", active.primary()?);
    says(lab, standby.console(), upgrade, 107, &["upgrade that site first"])?;
    renew_clients_table(&active)?;
    active.sql(&primary, "create table before as select 1 as n")?;

    says(lab, &primary, upgrade, 0, &["the other site stops following"])?;
    active.sql(&primary, "insert into before values (2)")?;
    standby.wait_for_status(&["another database"])?;
    says(lab, standby.console(), upgrade, 0, &["cloned from the other site"])?;
    standby.wait_until_it_follows()?;
    assert_all_run(&active, MIDDLE)?;
    assert_all_run(&standby, MIDDLE)?;

    standby.take_over_by_token()?;
    standby.assert_answer(&standby.primary()?, "select count(*) from before", "2")?;
    active.wait_until_it_follows()
}
