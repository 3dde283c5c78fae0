//! Commands that several rules advise, with this cluster's names in them. They are Pacemaker's own, which users of both
//! pcs and crmsh have.

use super::facts::Facts;
use crate::policy::overview::pacemaker::FailedAction;
use crate::types::{NodeName, Role, for_shell, for_xml};

/// Where no command is safe without a decision.
pub(crate) const READ_OPERATIONS: &str = "man pgbaton-operations";

/// Runs statements on the server of the node that it is typed on, as the system user, whose role `initdb` has made a
/// superuser. With root's own terminal, that user could type into it.
pub(crate) fn psql(facts: &Facts, statements: &[impl AsRef<str>]) -> String {
    let parameters = &facts.parameters;
    let user = for_shell(&parameters.system_user);
    let program = for_shell(&parameters.bindir.join("psql").to_string_lossy());
    let host = for_shell(&parameters.pghost);
    let port = parameters.pgport().unwrap_or(5432);
    let database = for_shell(&parameters.pgdatabase);
    let mut command = format!("runuser --pty -u {user} -- {program} -X -h {host} -p {port} -d {database}");
    for statement in statements {
        command += &format!(" -c {}", for_shell(statement.as_ref()));
    }
    command
}

/// A name in SQL.
pub(crate) fn identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Shows the last lines that the agent has logged on the node that it is typed on.
pub(crate) fn agents_log(facts: &Facts) -> String {
    format!("journalctl -n 20 _UID=0 -t 'pgbaton({})'", facts.resource())
}

/// Has Pacemaker forget a failure, and try again.
pub(crate) fn clean_up(FailedAction { resource, node, .. }: &FailedAction) -> String {
    format!("crm_resource --cleanup -r {} --node {}", for_shell(resource), for_shell(node))
}

/// Removes a meta attribute of the resource. `crm_resource` looks for it on the clone, too.
pub(crate) fn unset_meta(facts: &Facts, name: &str) -> String {
    format!("crm_resource -r {} --meta --delete-parameter {name}", facts.resource())
}

/// Changes one attribute in the CIB, where pcs would reset the element's others or cannot do it.
pub(crate) fn modify(tag: &str, id: &str, name: &str, value: &str) -> String {
    let id = for_xml(id);
    format!("cibadmin --modify --xml-text {}", for_shell(&format!(r#"<{tag} id="{id}" {name}="{value}"/>"#)))
}

/// Has the server of the node that it is typed on listen on all addresses after its next start. The parameter `settings`
/// cannot do it, since each node may have addresses of its own.
pub(crate) fn listen_everywhere(facts: &Facts) -> String {
    psql(facts, &[r#"ALTER SYSTEM SET listen_addresses = "*""#, "SELECT pg_reload_conf()"])
}

/// The same, with that start. A switchover would be refused if the standbys cannot reach the primary.
pub(crate) fn listen_everywhere_now(facts: &Facts, node: &NodeName, role: Option<Role>) -> String {
    let how = if role == Some(Role::Primary) { " --in-place" } else { "" };
    format!("{} && {}", listen_everywhere(facts), facts.own(&format!("restart{how} {node}")))
}
