//! Questions to each database. The local server is asked: a standby has the catalogs too, and the replication role is
//! seldom let into every database.

use super::overview;
use crate::instance::Instance;
use crate::instance::peer::{Answer, Route, SQL};
use crate::policy::doctor::facts::Known;
use crate::policy::overview::facts::Overview;
use crate::sys::Deadline;

/// A limit of -2 marks a database whose removal was interrupted.
const DATABASES: &str = "select datname, pg_last_wal_replay_lsn() as replayed from pg_database \
     where datname <> 'template0' and datconnlimit <> -2 order by 1";

/// Their names, unless the local server is a standby whose catalogs are older than the overview.
pub(super) fn all(overview: &Overview, deadline: Deadline) -> Known<Vec<String>> {
    let answer = ask(overview, &overview.definition.parameters().pgdatabase, DATABASES, deadline)?;
    let primary = overview.serving().map(|primary| &primary.name);
    if primary != overview.here.as_ref() {
        let end = primary.and_then(|primary| overview.server(primary)).map(|server| server.position.end);
        if end.is_none() || answer.get("replayed") < end {
            return Err("this node's standby may lack the latest changes".to_owned());
        }
    }
    Ok(answer.all("datname").into_iter().map(str::to_owned).collect())
}

/// Runs a query. One that finds nothing gives a row of empty values.
pub(super) fn ask(overview: &Overview, database: &str, statement: &str, deadline: Deadline) -> Known<Answer> {
    overview::instance(overview.source, &overview.definition).map_err(|silence| silence.why().to_owned())?;
    // That it has answered also shows that its disk does not hang.
    overview.here.as_ref().and_then(|here| overview.server(here)).ok_or("no server answers on this node")?;
    if deadline.has_passed() {
        return Err("the time is up; raise --timeout".to_owned());
    }
    let mut parameters = overview.definition.parameters();
    database.clone_into(&mut parameters.pgdatabase);
    let instance = Instance::new(&parameters, &overview.definition.resource);
    let route = Route::local(&instance).ok_or("the server does not run")?;
    // That row tells it from a query that has failed.
    let statement = format!("select true as has_run, it.* from (select) one left join ({statement}) it on true");
    match route.ask(&instance, &[SQL], &[statement], deadline) {
        Ok(answer) if answer.text("has_run").is_some() => Ok(answer),
        Ok(_) => Err(format!("the catalogs of database {database} cannot be read")),
        Err(why) => Err(format!("database {database}: {why}")),
    }
}
