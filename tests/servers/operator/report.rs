//! `report` on the logs of a real server, whose client has put a mark wherever a value can stand.

use std::process::Command;

use nix::sys::signal::Signal;

use crate::support::cluster::Cluster;
use crate::support::node::{Node, bindir, major_version, run};
use crate::support::processes::signal;
use crate::support::tools::pgbaton_with;
use crate::support::wait_until;

const LOG_EVERYTHING: &str = "log_statement = all\nlog_min_duration_statement = 0\nlog_connections = on\n\
    restart_after_crash = off\nlog_line_prefix = '%m [%p] %a '";

const STATEMENTS: [&str; 6] = [
    "select 'hush'::int",
    "select 'one\nLOG:  redo done at hush\n2027-01-01 00:00:00 UTC [1] LOG:  redo done at hush'::int",
    "do $$ begin raise exception 'hush' using detail = 'hush', hint = 'hush'; end $$",
    "do $$ begin raise log 'redo done at hush'; end $$",
    "do $$ begin execute 'select hush from'; end $$",
    "copy (select 'hush') to program 'cat >&2'",
];

/// A `cibadmin` that knows this instance.
fn report(node: &Node, options: &[&str]) -> String {
    let (resource, tools) = (&node.cluster.resource, node.data.with_file_name("for-report"));
    let cib = format!(
        r#"<cib><configuration><nodes/><resources><primitive id="{resource}" provider="pgbaton" type="postgresql">
        <instance_attributes id="i"><nvpair id="b" name="bindir" value="{}"/><nvpair id="d" name="pgdata" value="{}"/>
        </instance_attributes></primitive></resources></configuration><status/></cib>"#,
        bindir().display(),
        node.data.display()
    );
    let mut command = pgbaton_with(&tools, [("cibadmin".to_owned(), format!("echo '{cib}'"))]);
    run(command.args(["report", "--print", "--timeout", "2"]).args(options))
}

/// Ends with the crash of a backend, which the server logs with its query.
fn be_a_client(node: &Node) {
    let mut client = node.login("postgres").application_name("hush").connect(postgres::NoTls).unwrap();
    STATEMENTS.iter().for_each(|statement| drop(client.simple_query(statement)));
    client.query("select $1::text", &[&"hush"]).unwrap();
    let sleeper = std::thread::spawn(move || drop(client.simple_query("select 'hush', pg_sleep(60)")));
    let sleeping = || node.sql("select pid from pg_stat_activity where wait_event = 'PgSleep'");
    wait_until("the query runs", || !sleeping().is_empty());
    signal(sleeping().parse().unwrap(), Signal::SIGKILL);
    sleeper.join().unwrap();
    wait_until("the server has exited", || node.postmaster().is_none());
}

fn assert_only_own_messages(node: &Node, settings: &str, own: &str) {
    node.configure(&format!("{LOG_EVERYTHING}\n{settings}"));
    node.call("start").run().expect_code(0);
    be_a_client(node);
    let monitor = node.call("monitor").meta("interval", "10000").command().output().unwrap();
    assert!(!String::from_utf8_lossy(&monitor.stderr).contains("hush"), "{monitor:#?}");
    let shown = report(node, &[]);
    assert!(!shown.contains("hush") && shown.contains(own), "{settings}: {shown}");
    assert!(report(node, &["--full-server-log"]).contains("hush"));
}

#[test]
#[ignore = "long"]
fn no_format_of_the_log_gives_a_value_away() {
    let json = (major_version() >= 15).then_some(("on", "jsonlog"));
    for (collector, format) in [("off", "stderr"), ("on", "csvlog")].into_iter().chain(json) {
        let settings = format!("logging_collector = {collector}\nlog_destination = {format}");
        assert_only_own_messages(&Cluster::new().node("srv1"), &settings, "was terminated by signal 9: Killed");
    }
}

#[test]
#[ignore = "long"]
fn the_servers_own_messages_are_known_in_its_language() {
    let node = Cluster::new().node("srv1");
    let (locales, catalog) = (node.directory_beside("locales"), format!("postgres-{}.mo", major_version()));
    let built =
        Command::new("localedef").args(["-i", "de_DE", "-f", "UTF-8"]).arg(locales.join("de_DE.UTF-8")).status();
    let has_catalog = std::path::Path::new("/usr/share/locale/de/LC_MESSAGES").join(catalog).exists();
    if !has_catalog || !built.is_ok_and(|status| status.success()) {
        return crate::support::report_skipped("no German locale or catalog");
    }
    node.write("environment", &format!("LOCPATH = '{}'\n", locales.display()));
    assert_only_own_messages(&node, "lc_messages = 'de_DE.UTF-8'", "wurde von Signal 9 beendet");
}
