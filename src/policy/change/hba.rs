//! Would a new `pg_hba.conf` shut out a connection that the cluster needs?
//!
//! PostgreSQL takes the first rule that matches. Whether a group, a pattern or an included file matches is not known
//! here, so all rules count that may match before one certainly does.
//!
//! | those rules | the connection |
//! |---|---|
//! | end with a certain one, and none rejects | is admitted |
//! | are the same as before, and one admits | is as it was |
//! | others | is shut out; that matters if it is required, or if a rule may have admitted it before |
//!
//! Whether the method will succeed can only be tried.

use crate::types::hba::{Clients, Rule, lists, rules};
use crate::types::{NodeName, SharedHba};

/// A connection to the server.
#[derive(Clone, Debug)]
pub struct Login {
    /// Who makes it, for the message.
    pub who: String,
    /// The node, unless it is this one.
    pub standby: Option<NodeName>,
    /// `None` for physical replication.
    pub database: Option<String>,
    pub role: String,
    /// The names, addresses and keywords that stand for the client. It has none on the Unix socket.
    pub client: Vec<String>,
    /// What it would try among `local`, `hostssl` and `hostnossl`.
    pub kinds: Vec<&'static str>,
    /// Whether it must be admitted even if the file does not admit it now.
    pub is_required: bool,
}

/// Why the rules cannot replace the old ones, with the cure.
pub fn objection(old: &SharedHba, new: &SharedHba, logins: &[Login]) -> Option<String> {
    let Login { who, database, role, .. } = logins.iter().find(|login| is_shut_out(login, old, new))?;
    let database = database.as_deref().unwrap_or("replication");
    Some(format!(
        "these rules would shut out {who}; admit the role {role} to {database} before any rule that may reject it, and \
         reject a node itself only by samehost"
    ))
}

pub fn is_shut_out(login: &Login, old: &SharedHba, new: &SharedHba) -> bool {
    let may_admit = |candidates: &[Candidate<'_>]| candidates.iter().any(|it| it.admits != Some(false));
    let passes = |kind: &&str| {
        let (before, after) = (candidates(old, login, kind), candidates(new, login, kind));
        let is_admitted =
            after.last().is_some_and(|it| it.is_certain) && after.iter().all(|it| it.admits == Some(true));
        is_admitted || after == before && may_admit(&after)
    };
    let matters = login.is_required || login.kinds.iter().any(|kind| may_admit(&candidates(old, login, kind)));
    matters && !login.kinds.iter().any(passes)
}

/// A line that may decide on a connection.
#[derive(PartialEq, Eq)]
struct Candidate<'a> {
    line: &'a str,
    is_certain: bool,
    admits: Option<bool>,
}

fn candidates<'a>(file: &'a SharedHba, login: &Login, kind: &str) -> Vec<Candidate<'a>> {
    let mut found = Vec::new();
    for line in &file.0 {
        // A line that is no rule includes a file.
        let rule = rules(line).pop();
        let (matches, admits) =
            (rule.as_ref().and_then(|it| matches(it, login, kind)), rule.map(|it| it.method != "reject"));
        found.extend((matches != Some(false)).then_some(Candidate { line, is_certain: matches.is_some(), admits }));
        if matches == Some(true) {
            break;
        }
    }
    found
}

/// As `check_hba` in hba.c. The nodes are taken to share a network.
fn matches(rule: &Rule, login: &Login, kind: &str) -> Option<bool> {
    let has = |keyword: &str| rule.databases.iter().any(|it| it == keyword);
    let is_for_any = matches!(&rule.clients, Clients::Named(name) if ["", "all", "samenet"].contains(&name.as_str()));
    let parts = [
        match rule.kind.as_str() {
            "host" | "hostnogssenc" => Some(kind != "local"),
            "hostgssenc" => (kind == "local").then_some(false),
            other => Some(other == kind),
        },
        Some(is_for_any || rule.clients.include(&login.client)),
        lists(&rule.users, &login.role),
        match &login.database {
            None if has("replication") => Some(true),
            None => rule.databases.iter().all(|it| !it.starts_with('@')).then_some(false),
            Some(name) if has("sameuser") && *name == login.role => Some(true),
            Some(name) => lists(&rule.databases, name),
        },
    ];
    if parts.contains(&Some(false)) { Some(false) } else { (!parts.contains(&None)).then_some(true) }
}

/// The rules that can never match, each with the earlier one that decides instead. Both are without their secrets.
pub fn unreachable(file: &SharedHba) -> Vec<(String, String)> {
    let lines = file.0.iter().zip(file.without_secrets());
    let all: Vec<_> = lines.filter_map(|(line, shown)| Some((rules(line).pop()?, shown))).collect();
    let mut found = Vec::new();
    for (at, (rule, shown)) in all.iter().enumerate() {
        if let Some((_, earlier)) = all[..at].iter().find(|(earlier, _)| covers(earlier, rule)) {
            found.push((shown.clone(), earlier.clone()));
        }
    }
    found
}

/// Whether every connection that matches `later` matches `earlier` too, as far as the words show.
fn covers(earlier: &Rule, later: &Rule) -> bool {
    let has = |list: &[String], name: &String| list.contains(name) || list.iter().any(|it| it == "all");
    let has_database = |name: &String| {
        if name == "replication" { earlier.databases.contains(name) } else { has(&earlier.databases, name) }
    };
    let has_clients = match (&earlier.clients, &later.clients) {
        (Clients::Network(_, free), Clients::Network(network, fewer)) => {
            fewer <= free && earlier.clients.include(&[network.to_string()])
        }
        (ours, theirs) => ours == theirs || *ours == Clients::Named("all".to_owned()),
    };
    (earlier.kind == later.kind || (earlier.kind == "host" && later.kind != "local"))
        && has_clients
        && later.databases.iter().all(has_database)
        && later.users.iter().all(|user| has(&earlier.users, user))
}

/// The lines of one site that the other lacks, without their secrets. Those for replication may differ on purpose.
pub fn for_clients_only_in(these: &SharedHba, others: &SharedHba) -> Vec<String> {
    let is_for_replication =
        |line: &str| rules(line).iter().any(|it| it.databases.iter().any(|name| name == "replication"));
    let lines = these.0.iter().zip(these.without_secrets());
    lines.filter(|(line, _)| !others.0.contains(line) && !is_for_replication(line)).map(|(_, shown)| shown).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_row_of_the_table() {
        const IN: &str = "host replication rep 192.0.2.0/24 md5";
        let (client, kinds) = (vec!["srv2".to_owned(), "192.0.2.2".to_owned()], vec!["hostnossl"]);
        let login = Login {
            standby: None,
            who: String::new(),
            database: None,
            role: "rep".to_owned(),
            client,
            kinds,
            is_required: false,
        };
        let is_out = |login: &Login, old: &str, new: &str| {
            is_shut_out(login, &SharedHba::of_parameter(old).unwrap(), &SharedHba::of_parameter(new).unwrap())
        };
        for (old, new, expected) in [
            (IN, "host replication all samehost reject; host a,replication all SRV2 md5", false),
            (IN, "host all all all reject; host replication \"rep\" samenet md5; include more", false),
            (IN, "host all all all trust", true),
            (IN, "local replication all trust", true),
            (IN, "hostssl replication all all trust", true),
            (IN, "host replication rep 192.0.2.128/25 md5", true),
            (IN, "host replication +gone all reject; host replication all all md5", true),
            (IN, "include more; host replication all all md5", true),
            (IN, "host replication +group all md5", true),
            ("host replication +group all md5", "local all all peer; host replication +group all md5", false),
            ("local all all peer", "local all all trust", false),
        ] {
            assert_eq!(is_out(&login, old, new), expected, "{new}");
        }
        assert!(is_out(&Login { is_required: true, ..login }, "local all all peer", "local all all peer"));
    }

    #[test]
    fn a_rule_behind_one_that_matches_all_its_clients_is_unreachable() {
        for (earlier, later, is_unreachable) in [
            ("host all all all reject", "hostssl shop app 198.51.100.0/24 md5", true),
            ("host all all 0.0.0.0/0 reject", "host shop app 198.51.100.0/24 md5", true),
            ("host shop,crm app 198.51.100.0/24 md5", "host shop app 198.51.100.7/32 reject", true),
            ("host all all 0.0.0.0/0 reject", "host shop app ::1/128 md5", false),
            ("host all all 198.51.100.0/25 reject", "host shop app 198.51.100.0/24 md5", false),
            ("hostnossl all all all reject", "host shop app all md5", false),
            ("host all all all reject", "host replication app all md5", false),
            ("host all all all reject", "local all all peer", false),
            ("host all guest all reject", "host all all all md5", false),
        ] {
            let found = unreachable(&SharedHba::of_file(&format!("{earlier}\n{later}")));
            assert_eq!(found == [(later.to_owned(), earlier.to_owned())], is_unreachable, "{earlier}; {later}");
        }
    }
}
