//! What a new client would meet on a server. The question needs no privilege.

use super::peer::Answer;
use crate::policy::findings::facts::Admission;

/// WAL senders and workers have connections of their own. Only `pg_monitor` sees `backend_type`.
const CONNECTIONS: &str = "select count(*) as used, current_setting('max_connections')::int \
    - current_setting('superuser_reserved_connections')::int \
    - coalesce(current_setting('reserved_connections', true), '0')::int as allowed \
    from pg_stat_activity where datid is not null and usesysid is not null and pid <> pg_backend_pid() \
    and coalesce(backend_type, 'client backend') = 'client backend' and pid not in (select pid from pg_stat_replication)";

/// One database or role that may write is enough. This session's value tells of the server's only if neither its role nor
/// its database has one.
const READ_ONLY: &str = "with own as (select setdatabase, setrole, split_part(entry, '=', 2)::bool as is_on \
    from pg_db_role_setting, unnest(setconfig) as entry where entry like 'default_transaction_read_only=%') \
    select not exists (select from own where not is_on) and bool_and(oid in (select setdatabase from own where setrole = 0) \
    or (select setting::bool and source not in ('database', 'user', 'database user') from pg_settings \
    where name = 'default_transaction_read_only')) as read_only from pg_database where datallowconn and not datistemplate";

/// A database's value outranks the server's. `ALTER ROLE ALL` has no database.
const READ_ONLY_DATABASES: &str = "select datname as read_only_database from pg_db_role_setting \
    left join pg_database on oid = setdatabase where setrole = 0 \
    and exists (select from unnest(setconfig) as entry where entry like 'default_transaction_read_only=%')";

/// The statements for [`read`], for a session that has kept the server's defaults.
pub fn statements() -> Vec<String> {
    vec![CONNECTIONS.to_owned(), READ_ONLY.to_owned(), READ_ONLY_DATABASES.to_owned()]
}

pub fn read(answer: &Answer) -> Option<Admission> {
    let is_read_only = answer.text("read_only")? == "t";
    let name = |name: &str| (!name.is_empty()).then(|| name.to_owned());
    let read_only_in = answer.all("read_only_database").into_iter().map(name).collect();
    Some(Admission { used: answer.get("used")?, allowed: answer.get("allowed")?, is_read_only, read_only_in })
}
