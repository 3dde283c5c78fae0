//! A program that the system user has written gets nothing of root's: not the rights, the passwords or the terminal.

use std::fs;
use std::process::{Command, Stdio};

use crate::support::cluster::Cluster;
use crate::support::node::owner;
use crate::support::rejoin::bindir_with;

/// Notes its user, and whatever it finds of root's.
const TELLING: &str = r#"{
    id -u
    env | grep _PASSWORD
    (: </dev/tty) 2>/dev/null && echo a controlling terminal
    ls -l /proc/$$/fd | grep /dev/pts
} >>"$(dirname "$0")/told"
exec $real "$@""#;

#[test]
fn a_program_in_bindir_runs_as_the_system_user_and_away_from_the_terminal() {
    let node = Cluster::new().node("srv1");
    let bindir = bindir_with(&node, "postgres", TELLING);
    let (pgbaton, programs, data) = (env!("CARGO_BIN_EXE_pgbaton"), bindir.display(), node.data.display());
    for line in [
        format!("{pgbaton} create srv1 srv2 --dry-run --bindir {programs} --pgdata {data}"),
        format!("OCF_RESKEY_bindir={programs} OCF_RESKEY_pgdata={data} {pgbaton} ocf validate-all"),
    ] {
        let mut terminal = Command::new("script");
        terminal.args(["-qc", &format!("exec 7<&0; {line}"), "/dev/null"]).stdin(Stdio::null());
        let said = terminal.env("PGBATON_CLUSTER_PASSWORD", "hunter2").output().unwrap();
        let told = fs::read_to_string(bindir.join("told")).unwrap_or_else(|error| panic!("{error}: {said:?}"));
        assert!(!told.is_empty() && told.lines().all(|line| line == owner().uid.to_string()), "{line}:\n{told}");
        fs::remove_file(bindir.join("told")).unwrap();
    }
}
