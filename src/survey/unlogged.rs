//! The unlogged tables of all databases. The local server is asked: a standby has the catalogs too, and the replication
//! role is seldom let into every database.

use super::overview;
use crate::instance::Instance;
use crate::instance::peer::{Answer, Route, SQL};
use crate::policy::doctor::facts::Unlogged;
use crate::policy::overview::facts::Overview;
use crate::sys::Deadline;

/// A limit of -2 marks a database whose removal was interrupted.
const DATABASES: &str = "select datname from pg_database where datallowconn and datconnlimit <> -2 order by 1";

const TABLES: &str = "select count(*) as tables, min(oid::regclass::text) as first from pg_class \
     where relpersistence = 'u' and relkind = 'r'";

/// Asks one database after the other, to take only one connection.
pub(crate) fn gather(overview: &Overview, deadline: Deadline) -> Unlogged {
    let mut found = Unlogged::default();
    let databases = match ask(overview, &overview.definition.parameters().pgdatabase, DATABASES, deadline) {
        Ok(answer) => answer,
        Err(why) => return Unlogged { unknown: Some(why), ..found },
    };
    for database in databases.all("datname") {
        let read =
            |answer: Answer| answer.get("tables").zip(answer.get("first")).ok_or("pg_class cannot be read".to_owned());
        match ask(overview, database, TABLES, deadline).and_then(read) {
            Ok((0, _)) => {}
            Ok((count, first)) => found.tables.push((database.to_owned(), count, first)),
            Err(why) => _ = found.unknown.get_or_insert(format!("database {database}: {why}")),
        }
    }
    found
}

fn ask(overview: &Overview, database: &str, statement: &str, deadline: Deadline) -> Result<Answer, String> {
    overview::instance(overview.source, &overview.definition).map_err(|silence| silence.why().to_owned())?;
    // That it has answered also shows that its disk does not hang.
    overview.here.as_ref().and_then(|here| overview.server(here)).ok_or("no server answers on this node")?;
    if deadline.has_passed() {
        return Err("the time is up; raise --timeout".to_owned());
    }
    let mut parameters = overview.definition.parameters();
    database.clone_into(&mut parameters.pgdatabase);
    let instance = Instance::new(&parameters, &overview.definition.resource);
    Route::local(&instance).ok_or("the server does not run")?.ask(&instance, &[SQL], &[statement.to_owned()], deadline)
}
