//! Commands that several rules advise, with this cluster's names in them. They are Pacemaker's own, which users of both
//! pcs and crmsh have.

use super::facts::ClusterFacts;
use crate::policy::archive::readings::{ArchiveCause, Backlog};
use crate::policy::overview::pacemaker::FailedAction;
use crate::types::Element;
use crate::types::{NodeName, PSQL_OPTIONS, Role, as_user, for_shell};

/// Where no command is safe without a decision.
pub const READ_OPERATIONS: &str = "man pgbaton-operations";

/// Runs statements on the server of the node that it is typed on, as the system user, whose role `initdb` has made a
/// superuser.
pub fn psql(facts: &ClusterFacts, statements: &[impl AsRef<str>]) -> String {
    let (parameters, port) = (&facts.parameters, facts.port().to_string());
    let program = parameters.bindir.join("psql").display().to_string();
    let mut words = vec![program.as_str()];
    words.extend(PSQL_OPTIONS);
    words.extend(["-h", &parameters.pghost, "-p", &port, "-d", &parameters.pgdatabase]);
    words.extend(statements.iter().flat_map(|statement| ["-c", statement.as_ref()]));
    as_user(&parameters.system_user, &words)
}

/// A name in SQL.
pub fn identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Shows the last lines that the agent has logged on the node that it is typed on.
pub fn agents_log(facts: &ClusterFacts) -> String {
    format!("journalctl -n 20 _UID=0 -t 'pgbaton({})'", facts.resource())
}

/// Has Pacemaker forget a failure, and try again.
pub fn clean_up(FailedAction { resource, node, .. }: &FailedAction) -> String {
    format!("crm_resource --cleanup -r {} --node {}", for_shell(resource), for_shell(node))
}

/// Removes a meta attribute of the resource. `crm_resource` looks for it on the clone, too.
pub fn unset_meta(facts: &ClusterFacts, name: &str) -> String {
    format!("crm_resource -r {} --meta --delete-parameter {name}", facts.resource())
}

/// Sets a meta attribute of the resource or its clone.
pub fn set_meta(id: &str, name: &str, value: &str) -> String {
    format!("crm_resource -r {} --meta --set-parameter {name} --parameter-value {value}", for_shell(id))
}

pub fn set_parameter(facts: &ClusterFacts, name: &str, value: &str) -> String {
    set_parameter_of(facts.resource(), name, value)
}

pub fn set_parameter_of(id: &str, name: &str, value: &str) -> String {
    format!("crm_resource -r {} --set-parameter {name} --parameter-value {value}", for_shell(id))
}

pub fn set_property(name: &str, value: &str) -> String {
    format!("crm_attribute --name {name} --update {value}")
}

/// Lets a resource run again that `pcs resource disable` or `ban` has stopped.
pub(super) fn enable(id: &str) -> String {
    let id = for_shell(id);
    format!("crm_resource --clear -r {id} && crm_resource -r {id} --meta --delete-parameter target-role")
}

/// Overrides a setting on the node that it is typed on.
pub(super) fn alter_system(facts: &ClusterFacts, name: &str, value: &str) -> String {
    psql(facts, &[format!("ALTER SYSTEM SET {name} = $${value}$$").as_str(), "SELECT pg_reload_conf()"])
}

/// Changes one attribute of an element in the CIB, and leaves its others alone.
pub fn modify(tag: &str, id: &str, name: &str, value: &str) -> String {
    format!("cibadmin --modify --xml-text {}", for_shell(&Element::new(tag, &[("id", id), (name, value)]).to_string()))
}

/// Adds an operation to a primitive.
pub fn add_operation(primitive: &str, name: &str, interval: &str, options: &[(&str, &str)]) -> String {
    let id = format!("{primitive}-{name}-interval-{interval}");
    let op = Element::new("op", &[&[("id", id.as_str()), ("name", name), ("interval", interval)], options].concat());
    let xml =
        Element::new("primitive", &[("id", primitive)]).with(Element::new("operations", &[]).with(op)).to_string();
    format!("cibadmin --modify --scope resources --xml-text {}", for_shell(&xml))
}

/// Has the server of the node that it is typed on listen on all addresses after its next start. The parameter `settings`
/// cannot do it, since each node may have addresses of its own.
pub fn listen_everywhere(facts: &ClusterFacts) -> String {
    psql(facts, &[r#"ALTER SYSTEM SET listen_addresses = "*""#, "SELECT pg_reload_conf()"])
}

/// Like `listen_everywhere`, with that start. A switchover would be refused if the standbys cannot reach the primary.
pub fn listen_everywhere_now(facts: &ClusterFacts, node: &NodeName, role: Option<Role>) -> String {
    let how = if role == Some(Role::Primary) { " --in-place" } else { "" };
    format!("{} && {}", listen_everywhere(facts), facts.own(&format!("restart{how} {node}")))
}

/// Only the administrator can mend an archive. The command shows what is wrong with it.
pub(super) fn about_archiver(facts: &ClusterFacts, backlog: &Backlog) -> String {
    let log = for_shell(&backlog.log);
    match backlog.cause {
        ArchiveCause::NoCommand => "man pgbaton-backups".to_owned(),
        // What the command has printed precedes the server's line about it.
        ArchiveCause::Fails => format!("grep -ai -B2 archiv -- {log} | tail -20"),
        ArchiveCause::Hangs => {
            format!(
                "ps -ww --forest -o pid,etime,args -u {} | grep -A3 archiver",
                for_shell(&facts.parameters.system_user)
            )
        }
        ArchiveCause::Slow => {
            psql(facts, &["SELECT archived_count, last_archived_wal, failed_count FROM pg_stat_archiver"])
        }
        ArchiveCause::SetAside if backlog.log.is_empty() => "man pgbaton-backups".to_owned(),
        ArchiveCause::SetAside => format!("cat -- {log}"),
    }
}
