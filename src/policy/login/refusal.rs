//! What does an error say about the server that returned it?
//!
//! | SQLSTATE | meaning | why |
//! |---|---|---|
//! | 57P01 to 57P03 | not now | it starts, recovers or shuts down |
//! | 58000, 58030, XX... | failing | its disk fails, or returns corrupt data |
//! | 58P01, a file is missing | refused | a setting names a missing library; without its directory a server exits at its lock file check, every minute |
//! | 53..., connections, memory, disk | refused | open sessions go on; without space for WAL the server exits |
//! | everything else | refused | roles, databases, rules, passwords, settings: the server is healthy |
//!
//! One failure proves nothing: an unreadable block may affect only one database, and an error may be transient. So a
//! server counts as failing only if every check fails for some seconds, through another database too. It then cannot
//! serve any client: such a primary is better replaced, and such a standby is of no use as a primary. A server that
//! refuses the agent because of a configuration mistake is left alone, as a restart would not help.

/// What the server means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Meaning {
    /// It accepts no connections at this moment.
    NotNow,
    /// It is alive and refuses the agent's login or request.
    LoginRefused,
    /// It cannot do its work.
    Failing,
}

/// The meaning of an error's SQLSTATE (appendix A of PostgreSQL's documentation).
#[must_use]
pub fn meaning(sqlstate: &str) -> Meaning {
    match sqlstate {
        "57P01" | "57P02" | "57P03" => Meaning::NotNow,
        "58000" | "58030" => Meaning::Failing,
        code if code.starts_with("XX") => Meaning::Failing,
        _ => Meaning::LoginRefused,
    }
}

/// The database to try when the server fails in this one. initdb creates both.
#[must_use]
pub fn other_database(database: &str) -> &'static str {
    if database == "template1" { "postgres" } else { "template1" }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_of_error_has_its_meaning() {
        for (codes, expected) in [
            ("57P01 57P02 57P03", Meaning::NotNow),
            ("58000 58030 XX000 XX001 XX002", Meaning::Failing),
            ("58P01 58P02 53100 53200 53300 53400", Meaning::LoginRefused),
            ("28000 28P01 3D000 42501 55000 57014 25001 22023 08P01 0A000 42704 57P04 P0001", Meaning::LoginRefused),
            ("00000", Meaning::LoginRefused),
        ] {
            for code in codes.split(' ') {
                assert_eq!(meaning(code), expected, "{code}");
            }
        }
        assert_eq!(meaning(""), Meaning::LoginRefused);
    }

    #[test]
    fn another_database_is_another() {
        for database in ["postgres", "template1", "home", ""] {
            assert_ne!(other_database(database), database);
        }
    }
}
