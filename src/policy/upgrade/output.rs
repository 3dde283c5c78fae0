//! What an administrator has to read of `pg_upgrade`'s output, and of `psql`'s in the rehearsal.
//!
//! It prints little more than the names of files, and those are in directories that the command removes.

use crate::types::joined;

/// A list of objects or a log that `pg_upgrade` has written. Of a long log it has the beginning and the end.
#[derive(Debug)]
pub struct Report {
    pub name: String,
    pub text: String,
}

const LISTED: usize = 12;
const LONGEST: usize = 700;

/// The cause of a failure, with the databases and objects.
pub fn failure(output: &str, reports: &[Report]) -> String {
    let mut lines: Vec<_> =
        output.lines().rev().take_while(|line| !line.ends_with(" ok")).map(without_options).collect();
    lines.reverse();
    let said = lines.join("\n");
    let mut errors: Vec<_> = named_in(&said, reports, ".log").filter_map(|log| error_in(&log.text)).collect();
    // After one database's error, the server is stopped under the jobs for the others.
    let effects = ["terminating connection due to administrator command", "server closed the connection unexpectedly"];
    let is_effect = |error: &String| effects.iter().any(|effect| error.contains(effect));
    if !errors.iter().all(is_effect) {
        errors.retain(|error| !is_effect(error));
    }
    if errors.is_empty() { with_lists(&said, reports) } else { joined(errors, "; ") }
}

/// `pg_upgrade` quotes the command of a server that did not start. Its options are from `start_opts`, with any password.
fn without_options(line: &str) -> &str {
    line.split_once(" -o \"").filter(|(command, _)| command.contains("pg_ctl")).map_or(line, |(command, _)| command)
}

/// What a run that has succeeded warns of.
pub fn warnings(output: &str, reports: &[Report]) -> Vec<String> {
    let ends_step = |line: &str| [" ok", " warning", " notice"].iter().any(|verdict| line.ends_with(verdict));
    let lines: Vec<_> = output.lines().map(str::trim_end).collect();
    let mut warnings = Vec::new();
    for (at, line) in lines.iter().enumerate() {
        if line.ends_with(" warning") {
            let text = lines[at + 1..].iter().take_while(|line| !ends_step(line) && !line.starts_with('*'));
            warnings.push(with_lists(&joined(text, "\n"), reports));
        } else if line.to_lowercase().starts_with("warning:") {
            warnings.push((*line).to_owned());
        }
    }
    warnings
}

/// The first error about a file or a locale in the output of a verbose `psql`. A locale has no SQLSTATE of its own.
pub fn missing_file(output: &str) -> Option<&str> {
    let mut errors = output.lines().filter_map(|line| line.split_once("ERROR:  ")?.1.split_once(": "));
    let is_of_locale = |text: &str| {
        ["collation \"", "could not create locale", "invalid locale"].iter().any(|it| text.starts_with(it))
    };
    let is_missing = |(code, text): &(&str, &str)| ["F0000", "58P01"].contains(code) || is_of_locale(text);
    errors.find(is_missing).map(|(_, text)| text)
}

fn named_in<'a>(text: &'a str, reports: &'a [Report], ending: &'a str) -> impl Iterator<Item = &'a Report> {
    reports.iter().filter(move |report| report.name.ends_with(ending) && text.contains(&report.name))
}

/// The sentences that name no file, or all if there are no others, and the beginnings of the lists that the others name.
fn with_lists(text: &str, reports: &[Report]) -> String {
    let is_filler = |line: &&str| line.ends_with(" fatal") || ["*failure*", "Failure, exiting"].contains(&line.trim());
    let text_of_lines = on_one_line(&joined(text.lines().filter(|line| !is_filler(line)), " "));
    let names_file = |sentence: &&str| sentence.contains(".txt") || sentence.contains(".log");
    let without_files = joined(text_of_lines.split(". ").filter(|it| !names_file(it)), ". ");
    let mut parts = vec![shortened(if without_files.is_empty() { &text_of_lines } else { &without_files })];
    for list in named_in(text, reports, ".txt") {
        let more = list.text.lines().count().saturating_sub(LISTED);
        let first = on_one_line(&joined(list.text.lines().take(LISTED), " "));
        parts.push(if more == 0 { first } else { format!("{first} and {more} more") });
    }
    joined(parts, ". ")
}

/// The error in a log of `pg_dump`, `pg_restore` or the server, after the database and the object if it names them.
fn error_in(log: &str) -> Option<String> {
    let lines: Vec<_> = log.lines().collect();
    let at = lines.iter().rposition(|line| ["ERROR:", "FATAL:", ": error: "].iter().any(|it| line.contains(it)))?;
    let begin = ["ERROR:", "FATAL:"].iter().find_map(|level| lines[at].find(level)).unwrap_or(0);
    let details = lines[at + 1..].iter().take(3).filter(|line| line.starts_with("DETAIL:"));
    let error = shortened(&on_one_line(&format!("{} {}", &lines[at][begin..], joined(details, " "))));

    let last = |words: &str| lines[..at].iter().rev().find_map(|line| Some(line.split_once(words)?.1));
    let dumped = || last("dbname=")?.split(['\'', '"', ' ']).find(|name| !name.is_empty());
    let database = last("creating DATABASE \"").map(|name| name.trim_end_matches('"')).or_else(dumped);
    let mut place: Vec<_> = database.map(|name| format!("database {name}")).into_iter().collect();
    place.extend(last("pg_restore: creating ").map(str::to_owned));
    Some(if place.is_empty() { error } else { format!("{}: {error}", joined(place, ", ")) })
}

fn on_one_line(text: &str) -> String {
    joined(text.split_whitespace(), " ")
}

fn shortened(text: &str) -> String {
    text.trim_end_matches('.').chars().take(LONGEST).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_options_of_a_server_that_did_not_start_are_not_quoted() {
        let output = "could not connect to source postmaster started with the command:\n\
            \"/bin/pg_ctl\" -w -D \"/data\" -o \"-p 50432 -c primary_conninfo=password=swordfish\" start\n";
        let cause = failure(output, &[]);
        assert!(cause.contains("could not connect to source postmaster") && !cause.contains("swordfish"), "{cause}");
    }

    fn report(name: &str, text: &str) -> [Report; 1] {
        [Report { name: name.to_owned(), text: text.to_owned() }]
    }

    #[test]
    fn a_failed_restore_names_the_database_the_object_and_the_error() {
        let output = "Restoring global objects in the new cluster    ok\nRestoring database schemas in the new cluster\n\
            *failure*\n\nConsult the last few lines of \"/d/log/pg_upgrade_dump_5.log\" for\nthe probable cause of the \
            failure.\nFailure, exiting\n";
        let log = "pg_restore: creating DATABASE \"shop\"\npg_restore: creating VIEW \"public.collations\"\n\
            pg_restore: while PROCESSING TOC:\npg_restore: error: could not execute query: ERROR:  column \
            pg_collation.colliculocale does not exist\nLINE 20:  SELECT\nCommand was: CREATE VIEW\n";
        assert_eq!(
            failure(output, &report("pg_upgrade_dump_5.log", log)),
            "database shop, VIEW \"public.collations\": ERROR: column pg_collation.colliculocale does not exist"
        );
    }

    #[test]
    fn a_failed_check_lists_its_objects_in_the_place_of_a_file() {
        let output = "Checking database user    ok\nChecking data type usage    fatal\n\nYour installation contains one of \
            the reg* data types in user tables.\nA list of the problem columns is in the file:\n    \
            /d/tables_using_reg.txt\nFailure, exiting\n";
        assert_eq!(
            failure(output, &report("tables_using_reg.txt", "In database: shop\n  public.t.f\n")),
            "Your installation contains one of the reg* data types in user tables. In database: shop public.t.f"
        );
    }

    #[test]
    fn a_cause_that_names_a_file_is_kept_if_there_is_no_other() {
        let output = "\nconnection to server on socket \"/tmp/.s.PGSQL.50432\" failed: No such file or directory\n\n\
            could not connect to source postmaster started with the command:\n\
            \"pg_ctl\" -w -l \"/d/log/pg_upgrade_server.log\" start\nFailure, exiting\n";
        let cause = failure(output, &report("pg_upgrade_server.log", "server started\n"));
        assert!(cause.starts_with("connection to server on socket"), "{cause}");
    }

    #[test]
    fn only_an_error_about_a_file_or_a_locale_spoils_the_copy_of_the_schema() {
        let benign = "psql:schema.sql:16: ERROR:  42710: role \"postgres\" already exists\n";
        assert_eq!(missing_file(benign), None);
        for (code, text) in [("F0000", "could not open synonym file"), ("42704", "collation \"de_DE\" does not exist")]
        {
            assert_eq!(missing_file(&format!("{benign}psql:schema.sql:70: ERROR:  {code}: {text}\n")), Some(text));
        }
    }

    #[test]
    fn a_warning_is_passed_on_with_its_objects() {
        let output = "Checking for objects affected by Unicode update    warning\nYour installation contains relations that \
            might be affected by a new version of Unicode.\nA list of potentially-affected relations is in the file:\n    \
            /d/unicode_dependent_rels.txt\nChecking for presence of required libraries    ok\n\n*Clusters are compatible*\n";
        let list = report("unicode_dependent_rels.txt", &format!("In database: shop\n{}", "  public.i\n".repeat(20)));
        let [warning] = &warnings(output, &list)[..] else { panic!() };
        assert!(warning.contains("version of Unicode. In database: shop public.i") && warning.ends_with("and 9 more"));
        assert_eq!(warnings("Checking for extension updates    notice\nSome can be updated.\n", &[]), [""; 0]);
    }
}
