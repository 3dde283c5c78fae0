//! Connecting and logging in to the local server.
//!
//! # The address
//!
//! Where does the agent connect to its server, and which answer counts?
//!
//! A live server's `postmaster.pid` says where it listens; a parameter may be wrong, or point to another instance. TCP
//! and socket connections match different rules of `pg_hba.conf`, so a configured host is not replaced by a socket.
//!
//! | pghost and pgport | asked, in this order |
//! |---|---|
//! | as the file says, or there is no file | there |
//! | another directory, or another port | where the file says; then as configured |
//! | a host, and the file's port or none is known | as configured; then where the file says |
//!
//! The address in the file is certainly this instance's. An answer from elsewhere counts only with proof of identity,
//! and a refusal from elsewhere is ignored while a certain address exists.
//!
//! # The password file
//!
//! Which password does a password file have for a connection?
//!
//! The file is read as libpq does ("The Password File" in PostgreSQL's documentation, `passwordFromFile` in
//! `fe-connect.c`): the first line whose four fields all match wins.
//!
//! | in a line | |
//! |---|---|
//! | `host:port:database:user:password` | lines of any other form are ignored |
//! | `*` as a whole field | matches everything |
//! | `\:` and `\\` | a colon and a backslash, in the password too |
//! | `#` in front | a comment |
//! | host `localhost` | a Unix socket in the default directory, too |
//!
//! libpq does not compare the default directory's own name with the lines; here it matches as well, because the default
//! differs between builds.
//!
//! # Errors
//!
//! What does an error say about the server that returned it?
//!
//! | SQLSTATE | meaning | why |
//! |---|---|---|
//! | 57P01 to 57P03 | not now | it starts, recovers or shuts down |
//! | 58000, 58030, XX... | failing | its disk fails, or returns corrupt data |
//! | 58P01 or 55000 about shared memory | failing | its files were removed, as logind's `RemoveIPC` does; a restart cures that |
//! | 58P01 about a catalog's file | failing | no setting causes that, and another node has the file |
//! | any other 58P01, a file is missing | refused | a setting names a missing library; without its directory a server exits at its lock file check, every minute |
//! | 53..., connections, memory, disk | refused | open sessions go on; without space for WAL the server exits |
//! | everything else | refused | roles, databases, rules, passwords, settings: the server is healthy |
//!
//! One failure proves nothing: an unreadable block may affect only one database, and an error may be transient. So a
//! server counts as failing only if every check fails for some seconds, through another database too. It then cannot
//! serve any client: such a primary is better replaced, and such a standby is of no use as a primary. A server that
//! refuses the agent because of a configuration mistake is left alone, as a restart would not help.
//!
//! # No answer
//!
//! What state is a server in whose postmaster is alive, but that gives the agent no answer?
//!
//! The first row that fits decides:
//!
//! | the attempt to ask it | `postmaster.pid` says | the server |
//! |---|---|---|
//! | is told "not now", finds nothing listening, or breaks | stopping | is stopping |
//! | is told "not now" | anything else | is starting |
//! | finds nothing listening | no known status | is starting |
//! | is refused the login | anything | works but is restricted; on a read-only volume, is failing |
//! | gets an error that means it cannot work | anything | is failing |
//! | finds nothing listening, breaks, or times out | anything | is silent |
//!
//! # Replication from the node itself
//!
//! Does `pg_hba.conf` let a node replicate from itself?
//!
//! An old primary whose node still has the service address would stream from its own server: it looks healthy and
//! receives nothing. So a line that rejects the node itself must precede the first one that allows replication. Lines
//! for loopback addresses, for other roles and for other hosts do not count.

use core::net::IpAddr;

use crate::types::PostmasterStatus;
use crate::types::hba::{Clients, Rule, lists};

/// A place to connect to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Place {
    /// A host, or the directory of a Unix socket.
    pub host: String,
    /// The port.
    pub port: u16,
    /// The server itself has said that it listens there.
    pub is_certain: bool,
}

/// Where to ask, by the parameters (the port may be unusable) and by what `postmaster.pid` says. Directories are
/// compared as text: links are resolved by the caller.
pub fn places(configured: (&str, Option<u16>), file: (Option<&str>, Option<u16>)) -> Vec<Place> {
    let by_file = match file {
        (Some(directory), Some(port)) => Some(Place { host: directory.to_owned(), port, is_certain: true }),
        _ => None,
    };
    let (host, port) = configured;
    let by_parameters = port.map(|port| Place { host: host.to_owned(), port, is_certain: false });
    let (Some(by_file), Some(by_parameters)) = (by_file.clone(), by_parameters.clone()) else {
        return by_file.into_iter().chain(by_parameters).collect();
    };
    if (&by_file.host, by_file.port) == (&by_parameters.host, by_parameters.port) {
        return vec![by_file];
    }
    if host.starts_with('/') || by_file.port != by_parameters.port {
        return vec![by_file, by_parameters];
    }
    vec![by_parameters, by_file]
}

/// The connection for which a password is looked up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PassfileKey<'a> {
    /// The host, or the directory of the Unix socket.
    pub host: &'a str,
    /// The port.
    pub port: u16,
    /// The database.
    pub database: &'a str,
    /// The role.
    pub user: &'a str,
}

/// The default socket directories of PostgreSQL: upstream's, and the distributions'.
const DEFAULT_DIRECTORIES: [&str; 3] = ["/tmp", "/var/run/postgresql", "/run/postgresql"];

/// The password in the text of a password file.
pub fn password(text: &str, wanted: &PassfileKey<'_>) -> Option<String> {
    text.lines().filter(|line| !line.starts_with('#')).find_map(|line| password_in(line, wanted))
}

/// The roles that have a password for every host and database at this port, as `node prepare` stores one.
pub fn roles_for_all_hosts(text: &str, port: u16) -> Vec<String> {
    let beginning = format!("*:{port}:*:");
    let users = text.lines().filter_map(|line| field(line.strip_prefix(&beginning)?));
    users.filter(|(user, _)| !user.is_any).map(|(user, _)| user.text).collect()
}

fn password_in(line: &str, wanted: &PassfileKey<'_>) -> Option<String> {
    let (host, rest) = field(line.trim_end_matches('\r'))?;
    let (port, rest) = field(rest)?;
    let (database, rest) = field(rest)?;
    let (user, rest) = field(rest)?;
    let matches = |field: &Field, value: &str| field.is_any || field.text == value;
    let by_default = DEFAULT_DIRECTORIES.contains(&wanted.host) && host.text == "localhost";
    let all = (matches(&host, wanted.host) || by_default)
        && matches(&port, &wanted.port.to_string())
        && matches(&database, wanted.database)
        && matches(&user, wanted.user);
    let password = split(rest).0.text;
    (all && !password.is_empty()).then_some(password)
}

struct Field {
    text: String,
    is_any: bool,
}

/// A field ended by a colon, and the rest of the line.
fn field(line: &str) -> Option<(Field, &str)> {
    let (field, rest) = split(line);
    Some((field, rest?))
}

/// The text up to the first unescaped colon, and the rest after that colon, if there is one.
fn split(line: &str) -> (Field, Option<&str>) {
    let mut text = String::new();
    let mut characters = line.char_indices();
    while let Some((at, character)) = characters.next() {
        match character {
            ':' => return (Field { is_any: &line[..at] == "*", text }, line.get(at + 1..)),
            '\\' => text.push(characters.next().map_or('\\', |(_, escaped)| escaped)),
            other => text.push(other),
        }
    }
    (Field { is_any: line == "*", text }, None)
}

/// What the server means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorMeaning {
    /// It accepts no connections at this moment.
    NotNow,
    /// It is alive and refuses the agent's login or request.
    LoginRefused,
    /// It cannot do its work.
    Failing,
}

/// The meaning of an error, by its SQLSTATE (appendix A of PostgreSQL's documentation) and the server's source file that
/// has raised it. Unlike the message, that is never translated.
pub fn error_meaning(sqlstate: &str, source_file: Option<&str>) -> ErrorMeaning {
    match (sqlstate, source_file) {
        ("57P01" | "57P02" | "57P03", _) => ErrorMeaning::NotNow,
        ("58000" | "58030", _) => ErrorMeaning::Failing,
        ("58P01" | "55000", Some("dsm_impl.c" | "dsm.c" | "dsa.c")) => ErrorMeaning::Failing,
        ("58P01", Some("relmapper.c" | "md.c")) => ErrorMeaning::Failing,
        (code, _) if code.starts_with("XX") => ErrorMeaning::Failing,
        _ => ErrorMeaning::LoginRefused,
    }
}

/// The database to try when the server fails in this one. initdb creates both.
pub fn other_database(database: &str) -> &'static str {
    if database == "template1" { "postgres" } else { "template1" }
}

/// How the attempt to ask the server failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Attempt {
    /// The server said that it is starting or stopping.
    NotNow,
    /// The server refused the login.
    Refused {
        /// The volume of the data directory is read-only, which may be the real cause.
        is_read_only: bool,
    },
    /// The server answered with an error that means it cannot work.
    Failing,
    /// Nothing listens, or another instance does.
    NotListening,
    /// The connection broke.
    Broken,
    /// There was no answer in time.
    Timeout,
}

/// What the failed attempt says about the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Diagnosis {
    /// It is starting.
    Starting,
    /// It is shutting down.
    Stopping,
    /// It works, but refuses the agent's login.
    Restricted,
    /// It cannot work, unless the trouble is limited to one database.
    Failing,
    /// It does not answer, and nothing explains that.
    Silent,
}

/// Combines the failure with the status line of `postmaster.pid`.
pub fn diagnose(attempt: Attempt, status: PostmasterStatus) -> Diagnosis {
    match attempt {
        Attempt::NotNow | Attempt::NotListening | Attempt::Broken if status == PostmasterStatus::Stopping => {
            Diagnosis::Stopping
        }
        Attempt::NotNow => Diagnosis::Starting,
        Attempt::NotListening if status == PostmasterStatus::Unknown => Diagnosis::Starting,
        Attempt::Refused { is_read_only: false } => Diagnosis::Restricted,
        Attempt::Refused { is_read_only: true } | Attempt::Failing => Diagnosis::Failing,
        Attempt::NotListening | Attempt::Broken | Attempt::Timeout => Diagnosis::Silent,
    }
}

/// The number of the first line that lets this node stream from itself, unless an earlier one rejects that. The
/// replication role and this node's names and addresses count as far as they are known.
pub fn line_admitting_itself(rules: &[Rule], role: Option<&str>, own: Option<&[String]>) -> Option<usize> {
    // A rule that rejects one role says nothing about another.
    let Some(role) = role else {
        let roles = rules.iter().flat_map(|rule| &rule.users);
        return roles.filter_map(|role| line_admitting_itself(rules, Some(role), own)).min();
    };
    let may_be_own = |clients: &Clients| match clients {
        Clients::Network(ip, _) if ip.is_loopback() => false,
        Clients::Named(name) if name == "localhost" => false,
        Clients::Network(_, 1..) if !own.into_iter().flatten().any(|name| name.parse::<IpAddr>().is_ok()) => true,
        Clients::Named(name) if ["all", "samehost", "samenet"].contains(&name.as_str()) => true,
        others => own.is_none_or(|own| others.include(own)),
    };
    let applies = |rule: &&Rule| {
        rule.kind.starts_with("host")
            && rule.databases.iter().any(|name| name == "replication")
            // Who is in a group or a file is not known here.
            && lists(&rule.users, role).unwrap_or(rule.method != "reject")
            && may_be_own(&rule.clients)
    };
    let deciding = ["hostssl", "hostnossl"].map(|other| rules.iter().filter(applies).find(|rule| rule.kind != other));
    deciding.into_iter().flatten().filter(|rule| rule.method != "reject").map(|rule| rule.line).min()
}

#[cfg(test)]
mod tests {
    use Diagnosis::{Failing, Restricted, Silent, Starting, Stopping};
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_order_in_which_places_are_asked() {
        let file = (Some("/run/a"), Some(5432));
        for (configured, file, expected) in [
            (("/run/a", Some(5432)), file, "/run/a:5432!"),
            (("/run/b", Some(5432)), file, "/run/a:5432! /run/b:5432"),
            (("/run/a", Some(5433)), file, "/run/a:5432! /run/a:5433"),
            (("/run/a", None), file, "/run/a:5432!"),
            (("db", Some(5432)), file, "db:5432 /run/a:5432!"),
            (("db", Some(5433)), file, "/run/a:5432! db:5433"),
            (("db", Some(5432)), (None, Some(5432)), "db:5432"),
            (("/run/a", Some(5432)), (None, None), "/run/a:5432"),
            (("/run/a", Some(5432)), (Some("/run/b"), None), "/run/a:5432"),
            (("/run/a", None), (None, None), ""),
        ] {
            let word =
                |place: &Place| format!("{}:{}{}", place.host, place.port, if place.is_certain { "!" } else { "" });
            let found: Vec<_> = places(configured, file).iter().map(word).collect();
            assert_eq!(found.join(" "), expected, "{configured:?} {file:?}");
        }
    }

    const WANTED: PassfileKey<'_> = PassfileKey { host: "/run/pg", port: 5432, database: "postgres", user: "agent" };

    #[test]
    fn a_line_matches_as_for_psql() {
        for (line, expected) in [
            ("/run/pg:5432:postgres:agent:secret", Some("secret")),
            ("*:*:*:*:secret", Some("secret")),
            ("*:*:*:agent:with\\:colon and \\\\", Some("with:colon and \\")),
            ("*:*:*:agent:ends at:a colon", Some("ends at")),
            ("*:*:*:agent:*", Some("*")),
            ("*:*:*:agent:trailing\\", Some("trailing\\")),
            ("*:*:*:agent:secret\r", Some("secret")),
            ("*:*:*:agent:", None),
            ("*:*:*:agent", None),
            ("", None),
            ("localhost:*:*:*:secret", None),
            ("/run:*:*:*:secret", None),
            ("/run/pg:5433:*:*:secret", None),
            ("/run/pg:5432:other:*:secret", None),
            ("/run/pg:5432:*:Agent:secret", None),
            ("**:5432:*:agent:secret", None),
            ("\\*:5432:*:agent:secret", None),
            ("#*:*:*:*:secret", None),
            ("/run\\/pg:*:*:*:secret", Some("secret")),
        ] {
            assert_eq!(password(line, &WANTED).as_deref(), expected, "{line}");
        }
    }

    #[test]
    fn localhost_is_the_socket_in_a_default_directory_too() {
        for (host, expected) in [
            ("/var/run/postgresql", Some("secret")),
            ("/run/postgresql", Some("secret")),
            ("/tmp", Some("secret")),
            ("localhost", Some("secret")),
            ("/var/run/postgresql2", None),
            ("127.0.0.1", None),
        ] {
            let wanted = PassfileKey { host, ..WANTED };
            assert_eq!(password("localhost:*:*:*:secret", &wanted).as_deref(), expected, "{host}");
            assert_eq!(password(&format!("{host}:*:*:*:own"), &wanted).as_deref(), Some("own"), "{host}");
        }
    }

    #[test]
    fn an_address_with_colons_is_escaped() {
        let wanted = PassfileKey { host: "fd00::1", ..WANTED };
        assert_eq!(password("fd00\\:\\:1:*:*:*:secret", &wanted).as_deref(), Some("secret"));
        assert_eq!(password("fd00::1:*:*:*:secret", &wanted), None);
    }

    #[test]
    fn the_first_line_that_matches_counts() {
        let text = "# for the agent\nother:*:*:*:first\n\n*:*:*:agent:second\n*:*:*:*:third\n";
        assert_eq!(password(text, &WANTED).as_deref(), Some("second"));
    }

    proptest! {
        #![proptest_config(crate::types::seeded())]

        #[test]
        fn nonsense_never_panics(text in "([*:\\\\a#\n]|\\PC)*") {
            let _ = password(&text, &WANTED);
        }

        #[test]
        fn a_password_is_read_as_it_was_escaped(secret in "[^\r\n\u{0}]{1,20}") {
            let escaped = secret.replace('\\', "\\\\").replace(':', "\\:");
            let line = format!("*:*:*:*:{escaped}");
            prop_assume!(line.lines().count() == 1);
            let found = password(&line, &WANTED);
            prop_assert_eq!(found.as_deref(), Some(secret.as_str()));
        }
    }

    #[test]
    fn every_kind_of_error_has_its_meaning() {
        for (codes, expected) in [
            ("57P01 57P02 57P03", ErrorMeaning::NotNow),
            ("58000 58030 XX000 XX001 XX002", ErrorMeaning::Failing),
            ("58P01 58P02 53100 53200 53300 53400", ErrorMeaning::LoginRefused),
            (
                "28000 28P01 3D000 42501 55000 57014 25001 22023 08P01 0A000 42704 57P04 P0001",
                ErrorMeaning::LoginRefused,
            ),
            ("00000", ErrorMeaning::LoginRefused),
        ] {
            for code in codes.split(' ') {
                assert_eq!(error_meaning(code, None), expected, "{code}");
            }
        }
        assert_eq!(error_meaning("", None), ErrorMeaning::LoginRefused);
    }

    #[test]
    fn another_database_is_another() {
        for database in ["postgres", "template1", "home", ""] {
            assert_ne!(other_database(database), database);
        }
    }

    #[test]
    fn each_row_of_the_table() {
        let statuses = [PostmasterStatus::Ready, PostmasterStatus::Stopping, PostmasterStatus::Unknown];
        for (attempt, expected) in [
            (Attempt::NotNow, [Starting, Stopping, Starting]),
            (Attempt::Refused { is_read_only: false }, [Restricted; 3]),
            (Attempt::Refused { is_read_only: true }, [Failing; 3]),
            (Attempt::Failing, [Failing; 3]),
            (Attempt::NotListening, [Silent, Stopping, Starting]),
            (Attempt::Broken, [Silent, Stopping, Silent]),
            (Attempt::Timeout, [Silent; 3]),
        ] {
            assert_eq!(statuses.map(|status| diagnose(attempt, status)), expected, "{attempt:?}");
        }
    }

    #[test]
    fn only_lines_for_this_nodes_addresses_and_kind_of_connection_count() {
        for (first, second, expected) in [
            ("hostnossl replication all all reject", "all md5", Some(2)),
            ("host replication all 10.0.1.0/24 reject", "all md5", Some(2)),
            ("host replication all 10.0.1.0/24 md5", "samehost reject", None),
            ("host replication all 10.0.0.1/32 reject", "all md5", None),
        ] {
            let rules = crate::types::hba::rules(&format!("{first}\nhost replication all {second}"));
            assert_eq!(line_admitting_itself(&rules, None, Some(&["10.0.0.1".to_owned()])), expected, "{first}");
        }
    }

    #[test]
    fn each_kind_of_line() {
        const ADVISED: &str = "host replication all samehost reject\n";
        const IN: &str = "host replication all 10.0.0.0/24 scram-sha-256\n";
        for (text, expected) in [
            (String::new(), None),
            (IN.to_owned(), Some(1)),
            (format!("{ADVISED}{IN}"), None),
            (format!("{IN}{ADVISED}"), Some(1)),
            (format!("# {ADVISED}{IN}"), Some(2)),
            (format!("host replication barman samehost reject\n{IN}"), Some(2)),
            (format!("{ADVISED}{IN}").replace(" all ", " rep "), None),
            ("local replication all peer\nhost replication all 127.0.0.1/32 trust\nhost replication all ::1/128 trust".to_owned(), None),
            ("hostssl all,replication rep 10.0.0.0 255.255.255.0 trust".to_owned(), Some(1)),
            ("host replication all 10.0.0.7 255.255.255.255 reject\nhost replication all all md5".to_owned(), None),
            // `all` does not match replication (documentation, "The pg_hba.conf File").
            ("host all all all md5\nhost \"replication\" all all md5\nhost replication all".to_owned(), None),
        ] {
            assert_eq!(line_admitting_itself(&crate::types::hba::rules(&text), None, None), expected, "{text}");
        }
    }
}
