//! The rules of `pg_hba.conf` for the replication role, which may read every file of the server.
//!
//! They concern only that role, and go before the administrator's. So they repeat what those demand of everybody:
//!
//! | the server | the role's rules |
//! |---|---|
//! | has TLS | are `hostssl`, and no later rule admits it in plain text |
//! | rejects other machines | reject them too |
//! | rejects this node's own network | admit the nodes all the same, of which the user is told |
//! | demands client certificates | demand one too |

use crate::types::hba::{Clients, Rule, lists};

/// From where the role is admitted, unless the administrator names networks.
pub const OWN_NETWORKS: &str = "samenet";
/// The databases of the role's rules, by which a second run knows them.
const OWN_DATABASES: [&str; 3] = ["replication", "replication,postgres", "all,replication"];
const DATABASES: [&str; 2] = ["postgres", "replication"];
const KINDS: [&str; 5] = ["host", "hostssl", "hostnossl", "hostgssenc", "hostnogssenc"];

/// A rule that the server has.
#[derive(Clone, Debug)]
pub struct Existing {
    pub rule: Rule,
    pub demands_certificate: bool,
}

/// Who is to be admitted.
#[derive(Clone, Copy, Debug)]
pub struct Request<'a> {
    pub role: &'a str,
    /// As `pg_hba.conf` takes them.
    pub networks: &'a [String],
    /// This node's name and addresses, which stand for those of all nodes.
    pub host: &'a [String],
    pub has_tls: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub struct Admission {
    /// For the top of the file.
    pub lines: String,
    /// The line of a rule that rejects the nodes' network, and now comes after the role's.
    pub overridden: Option<usize>,
    /// The line of a rule whose demand for a client certificate is repeated.
    pub certificate: Option<usize>,
}

pub fn admit(existing: &[Existing], request: &Request<'_>) -> Admission {
    let Request { role, host, has_tls, .. } = *request;
    let is_own = |rule: &Rule| rule.users == [role] && OWN_DATABASES.contains(&rule.databases.join(",").as_str());
    let is_reached = |rule: &Rule| rule.kind != "local" && rule.kind != if has_tls { "hostnossl" } else { "hostssl" };
    let theirs: Vec<_> = existing.iter().filter(|it| is_reached(&it.rule) && !is_own(&it.rule)).collect();
    let concerns_role = |rule: &Rule| DATABASES.iter().any(|database| concerns(rule, role, database));
    let (for_nodes, for_others): (Vec<&Existing>, Vec<&Existing>) =
        theirs.iter().filter(|it| concerns_role(&it.rule)).partition(|it| includes(&it.rule.clients, host));

    let first_for = |database: &&str| {
        for_nodes.iter().find(|it| it.rule.method != "reject" && concerns(&it.rule, role, database)).copied()
    };
    let mut deciding: Vec<_> = DATABASES.iter().filter_map(first_for).collect();
    let admitting = || theirs.iter().copied().filter(|it| admits_other_machines(&it.rule));
    if deciding.is_empty() && admitting().all(|it| it.demands_certificate) {
        deciding.extend(admitting());
    }
    let certificate = deciding.iter().find(|it| it.demands_certificate).map(|it| it.rule.line);
    let rejects = for_others.iter().map(|it| &it.rule).filter(|rule| rule.method == "reject");
    Admission {
        lines: lines(request, rejects, certificate.is_some()),
        overridden: for_nodes.iter().find(|it| it.rule.method == "reject").map(|it| it.rule.line),
        certificate,
    }
}

fn lines<'a>(request: &Request<'_>, rejects: impl Iterator<Item = &'a Rule>, demands_certificate: bool) -> String {
    let Request { role, networks, has_tls, .. } = *request;
    let mut lines = format!("host replication {role} samehost reject\n");
    for Rule { kind, clients, .. } in rejects {
        lines += &format!("{kind} replication,postgres {role} {} reject\n", as_written(clients));
    }
    let kind = if has_tls { "hostssl" } else { "host" };
    let option = if demands_certificate { " clientcert=verify-ca" } else { "" };
    for network in networks {
        lines += &format!("{kind} replication,postgres {role} {network} scram-sha-256{option}\n");
    }
    if has_tls {
        lines += &format!("hostnossl all,replication {role} all reject\n");
    }
    lines
}

/// How the lines begin that an earlier run may have written.
pub fn own_beginnings(role: &str) -> Vec<String> {
    KINDS.iter().flat_map(|kind| OWN_DATABASES.map(|databases| format!("{kind} {databases} {role} "))).collect()
}

/// The lines that let other machines in once the server listens to them, except those for this role alone.
pub fn open_lines(existing: &[Existing], role: &str) -> Vec<usize> {
    let rules = existing.iter().map(|it| &it.rule);
    rules.filter(|rule| admits_other_machines(rule) && rule.users != [role]).map(|rule| rule.line).collect()
}

/// `all` does not include replication.
fn concerns(rule: &Rule, role: &str, database: &str) -> bool {
    let has_database = rule.databases.iter().any(|it| it == database || (it == "all" && database != "replication"));
    has_database && lists(&rule.users, role) == Some(true)
}

fn includes(clients: &Clients, host: &[String]) -> bool {
    clients.include(host) || matches!(clients, Clients::Named(word) if word == "all" || word == "samenet")
}

fn admits_other_machines(rule: &Rule) -> bool {
    let is_this_machine = match &rule.clients {
        Clients::Network(address, _) => address.is_loopback(),
        Clients::Named(name) => name == "localhost" || name == "samehost",
    };
    rule.kind != "local" && rule.method != "reject" && !is_this_machine
}

fn as_written(clients: &Clients) -> String {
    match clients {
        Clients::Network(address, free) => format!("{address}/{}", if address.is_ipv4() { 32 } else { 128 } - free),
        Clients::Named(name) => name.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::hba::rules;

    const FIRST: &str = "host replication r samehost reject\n";
    const ENCRYPTED: &str =
        "hostssl replication,postgres r samenet scram-sha-256\nhostnossl all,replication r all reject\n";

    fn existing(file: &str) -> Vec<Existing> {
        rules(file).into_iter().map(|rule| Existing { demands_certificate: rule.method == "cert", rule }).collect()
    }

    fn admitted(file: &str, has_tls: bool) -> Admission {
        let (networks, host) = (["samenet".to_owned()], ["srv1", "192.0.2.11"].map(str::to_owned));
        admit(&existing(file), &Request { role: "r", networks: &networks, host: &host, has_tls })
    }

    #[test]
    fn with_tls_the_role_is_never_admitted_in_plain_text() {
        for file in ["", "hostnossl all all all reject", "host all all 0.0.0.0/0 md5"] {
            let lines = format!("{FIRST}{ENCRYPTED}");
            assert_eq!(admitted(file, true), Admission { lines, overridden: None, certificate: None }, "{file}");
        }
        assert_eq!(admitted("", false).lines, format!("{FIRST}host replication,postgres r samenet scram-sha-256\n"));
    }

    #[test]
    fn rejected_machines_stay_rejected() {
        let file = "host all all 192.0.2.128 255.255.255.192 reject\nhost shop all 192.0.2.7/32 reject";
        let lines = format!("{FIRST}host replication,postgres r 192.0.2.128/26 reject\n{ENCRYPTED}");
        assert_eq!(admitted(file, true).lines, lines);
        assert_eq!(admitted(&format!("{lines}{file}"), true).lines, lines);
    }

    #[test]
    fn a_rule_that_rejects_the_nodes_is_named() {
        for (file, has_tls, line) in [
            ("host shop app all md5\nhost all all 0.0.0.0/0 reject", true, Some(2)),
            ("hostnossl all all all reject", false, Some(1)),
            ("host all all 192.0.2.0/24 md5\nhost all all all reject", true, Some(2)),
            ("host all all samenet md5\nhost replication all samenet reject", true, Some(2)),
            ("host shop all all reject", true, None),
        ] {
            assert_eq!(admitted(file, has_tls).overridden, line, "{file}");
        }
    }

    #[test]
    fn a_demand_for_client_certificates_is_repeated() {
        for (file, line) in [
            ("host all all 127.0.0.1/32 md5\nhostssl all all all cert", Some(2)),
            ("host all all ::1/128 md5\nhostssl shop app all cert", Some(2)),
            ("host all all samenet md5\nhostssl replication all samenet cert", Some(2)),
            ("hostssl shop app all cert\nhostssl shop report all md5", None),
            ("hostssl all r samenet md5\nhostssl all all all cert", None),
        ] {
            let admission = admitted(file, true);
            assert_eq!(admission.certificate, line, "{file}");
            assert_eq!(admission.lines.contains("clientcert=verify-ca"), line.is_some());
        }
    }

    #[test]
    fn rules_for_other_machines_are_found() {
        let file = "local all all peer\nhost all all ::1/128 trust\nhost all all 0.0.0.0/0 trust\nhost all r all md5";
        assert_eq!(open_lines(&existing(file), "r"), [3]);
    }
}
