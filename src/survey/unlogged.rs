//! The unlogged data of all databases.
//!
//! The primary's files tell of it in one query, however many databases there are. That takes the rights for a rewind.
//! Without those, each database's catalog is read.

use super::databases;
use crate::instance::peer::Answer;
use crate::policy::doctor::facts::Known;
use crate::policy::findings::facts::Unlogged;
use crate::policy::findings::planned_move::NAMED_DATABASES;
use crate::policy::overview::facts::Overview;
use crate::sys::Deadline;
use crate::types::{NodeName, joined};

/// The file numbers of the unlogged data, by database. Each unlogged relation has an `_init` fork. A table's is empty, and
/// its main fork grows with the first row. A sequence's has one page that ends with `SEQ_MAGIC` (sequence.c). Its value
/// may be only in shared buffers, so it always counts. The other forks are indexes'. After `CREATE DATABASE`, both are
/// zeros until the next checkpoint, and count too.
pub(super) const FILES: &str = "with directories as (select datname, 'base/' || oid as directory from pg_database \
     union all select datname, format('pg_tblspc/%s/PG_%s_%s/%s', space.oid, \
     current_setting('server_version_num')::int / 10000, catalog_version_no, db.oid) \
     from pg_database db, pg_tablespace space, pg_control_system() where spcname not in ('pg_default', 'pg_global')), \
     forks as materialized (select datname, directory || '/' || left(name, -5) as main, left(name, -5) as file \
     from directories, pg_ls_dir(directory, true, false) as name where name ~ '^[0-9]+_init$'), \
     found as (select datname, json_agg(file::bigint) as files from forks, pg_stat_file(main || '_init', true) as init \
     where case when init.size = 0 then (pg_stat_file(main, true)).size > 0 else init.size = \
     current_setting('block_size')::int and encode(pg_read_binary_file(main || '_init', 0, init.size, true), 'hex') \
     ~ '^0*$|(17170000|00001717)0{8}$' end group by 1) \
     select coalesce(json_object_agg(datname, files), '{}') as unlogged_files from found";

const RELATIONS: &str = "oid::regclass::text as relation from pg_class where relpersistence = 'u'";

/// A standby cannot tell whether a table is empty.
const MAY_HAVE_DATA: &str = "case when relkind = 'r' and not pg_is_in_recovery() then pg_relation_size(oid) > 0 \
     else relkind in ('r', 'S') end";

/// `answer` is the primary's, to [`FILES`].
pub(super) fn gather(
    overview: &Overview,
    primary: &NodeName,
    answer: &Known<Answer>,
    deadline: Deadline,
) -> Known<Vec<Unlogged>> {
    let answer = answer.as_ref()?;
    let Some(Ok(files)) = answer.text("unlogged_files").map(serde_json::from_str::<Files>) else {
        return by_catalogs(overview, deadline).map_err(|why| format!("{primary} does not list its files, and {why}"));
    };
    let mut found = Vec::new();
    for (database, files) in files {
        let mut names = Vec::new();
        if found.len() < NAMED_DATABASES {
            let numbers = joined(&files, ",");
            let query = format!("select relkind, {RELATIONS} and relfilenode in ({numbers})");
            // Without this answer, or with that of a standby that lags, only the names are missing.
            let answer = databases::ask(overview, &database, &query, deadline).unwrap_or_default();
            let kinds = answer.all("relkind");
            if kinds.len() == files.len() && kinds.iter().all(|kind| *kind == "i") {
                continue;
            }
            let rows = kinds.into_iter().zip(answer.all("relation"));
            names.extend(rows.filter(|(kind, _)| matches!(*kind, "r" | "S")).map(|(_, name)| name.to_owned()));
            names.sort();
        }
        found.push(Unlogged { database, relations: names });
    }
    Ok(found)
}

type Files = std::collections::BTreeMap<String, Vec<u32>>;

/// Asks one database after the other, to take only one connection. What is found outweighs what cannot be read.
fn by_catalogs(overview: &Overview, deadline: Deadline) -> Known<Vec<Unlogged>> {
    let (mut found, mut unread) = (Vec::new(), None);
    for database in databases::all(overview, deadline)? {
        match relations(overview, &database, deadline) {
            Ok(relations) if relations.is_empty() => {}
            Ok(relations) => found.push(Unlogged { database, relations }),
            Err(why) => unread = unread.or(Some(why)),
        }
    }
    match unread {
        Some(why) if found.is_empty() => Err(why),
        Some(_) | None => Ok(found),
    }
}

fn relations(overview: &Overview, database: &str, deadline: Deadline) -> Known<Vec<String>> {
    let answer = databases::ask(overview, database, &format!("select {RELATIONS} and {MAY_HAVE_DATA}"), deadline)?;
    let mut names: Vec<_> = answer.all("relation").into_iter().filter(|it| !it.is_empty()).map(str::to_owned).collect();
    names.sort();
    Ok(names)
}
