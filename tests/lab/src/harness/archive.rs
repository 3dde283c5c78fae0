//! The two rules for a WAL archive, checked against what `stand-ins/recorded` has written down.
//!
//! 1. No file is sent by two nodes at once.
//! 2. No file that a restore needs is forgotten before `archive_command` has taken it.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use super::Lab;
use super::sites::demand;
use crate::error::{Doing, Result};
use crate::node::disk::{RECORDED, RECORDERS};
use crate::paths;

/// The segments of the primary's history that are complete, as a restore would ask for them, from the number `FIRST` on.
const NEEDED: &str = r"with own as (select ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int as id),
    forks as (select line[1]::int as id, line[2]::pg_lsn - '0/0' as ends from own, regexp_matches(
        pg_read_file('pg_wal/' || upper(lpad(to_hex(id), 8, '0')) || '.history', 0, 1000000, true),
        '^(\d+)\t(\S+)', 'gn') as line)
    select upper(lpad(to_hex(coalesce((select min(id) from forks where ends >= (number + 1) * 2^24), own.id)), 8, '0')
        || lpad(to_hex(number / 256), 8, '0') || lpad(to_hex(number % 256), 8, '0'))
    from own, generate_series(FIRST, div(pg_current_wal_flush_lsn() - '0/0', 16777216)::bigint - 1) as number";

/// One line of the record.
#[derive(Debug, PartialEq, Eq)]
struct Event<'a> {
    node: &'a str,
    what: &'a str,
    file: &'a str,
    other: Option<&'a str>,
}

fn record() -> PathBuf {
    paths::archive().join("senders/log")
}

fn events(text: &str) -> Vec<Event<'_>> {
    let mut events = Vec::new();
    for line in text.lines() {
        if let [_, node, what, file, ref rest @ ..] = line.split(' ').collect::<Vec<_>>()[..] {
            events.push(Event { node, what, file, other: rest.first().copied() });
        }
    }
    events
}

/// The files that the archive has accepted. A sender that was killed may have finished its file without a last word. That
/// counts if the archive has later refused the file, accepted a segment, and refused it again.
fn taken<'a>(events: &[Event<'a>]) -> BTreeSet<&'a str> {
    let mut taken: BTreeSet<_> = events.iter().filter(|it| it.what == "taken").map(|it| it.file).collect();
    let refused: BTreeSet<_> = events.iter().filter(|it| it.what == "refused").map(|it| it.file).collect();
    for file in refused {
        let count = |what| events.iter().filter(|it| it.file == file && it.what == what).count();
        let is_refusal = |it: &Event<'_>| it.file == file && it.what == "refused";
        let (first, last) = (events.iter().position(is_refusal), events.iter().rposition(is_refusal));
        let between = &events[first.unwrap_or(0)..last.unwrap_or(0)];
        let accepts_others = between.iter().any(|it| it.what == "taken" && it.file.len() == 24);
        if count("begins") > count("refused") && accepts_others {
            taken.insert(file);
        }
    }
    taken
}

/// The number of a segment of 16 MB.
fn number(name: &str) -> Option<u64> {
    let hex = |range| u64::from_str_radix(name.get(range)?, 16).ok();
    (name.len() == 24).then_some(hex(8..16)? * 256 + hex(16..24)?)
}

impl Lab {
    /// Puts the recorder in front of the backup tools on every node.
    pub(crate) fn record_senders(&self) -> Result<()> {
        let install = r#"for name; do printf %s "$0" >/usr/local/bin/$name; chmod +x /usr/local/bin/$name; done; sync"#;
        for node in self.nodes() {
            self.run(&node, &[&["sh", "-ec", install, RECORDED][..], &RECORDERS].concat())?;
        }
        Ok(())
    }

    /// Checks both rules, if anything has been recorded. The cluster must have a primary.
    pub(crate) fn assert_rules_of_the_archive(&self) -> Result<()> {
        if !record().exists() {
            return Ok(());
        }
        let primary = self.primary()?;
        let mode = self.sql(&primary, "show archive_mode")?;
        // In this order: a file that is archived in between is in the record.
        let needed = if mode == "off" { Vec::new() } else { self.needed_segments(&primary)? };
        let kept = [self.unarchived_files()?, self.unarchived_files()?].concat();
        let text = fs::read_to_string(record()).doing(|| "read the archive's record".to_owned())?;
        let events = events(&text);

        // With `always`, every node is meant to send each file.
        if let Some(met) = events.iter().find(|it| it.what == "meets" && mode != "always") {
            let Event { node, file, other, .. } = met;
            demand(false, format!("{node} and {} have sent {file} at the same time", other.unwrap_or_default()))?;
        }
        let taken = taken(&events);
        let forgotten: Vec<_> = needed.iter().filter(|it| !taken.contains(it.as_str()) && !kept.contains(it)).collect();
        demand(forgotten.is_empty(), format!("these segments are neither archived nor kept: {forgotten:?}"))
    }

    /// For the next scenario of this lab.
    pub(crate) fn forget_senders(&self) {
        let _ = fs::remove_file(record());
    }

    /// Those since the first segment that anybody has begun to send.
    fn needed_segments(&self, primary: &str) -> Result<Vec<String>> {
        let text = fs::read_to_string(record()).doing(|| "read the archive's record".to_owned())?;
        // A former primary may send what it had left over from before the archive was set up.
        let Some(first) = events(&text).iter().find_map(|it| number(it.file)) else { return Ok(Vec::new()) };
        Ok(self.sql(primary, &NEEDED.replace("FIRST", &first.to_string()))?.lines().map(str::to_owned).collect())
    }

    /// The files that an archiver has yet to send, and those that are set aside on any node.
    pub(crate) fn unarchived_files(&self) -> Result<Vec<String>> {
        let primary = self.primary()?;
        let mut names = Vec::new();
        for node in self.nodes() {
            let ready = if node == primary { "ls archive_status | sed -n 's/[.]ready$//p'" } else { ":" };
            let list = format!("cd \"$0/pg_wal\"; {ready}; ls unarchived 2>/dev/null | grep ^0; true");
            let listed = self.run(&node, &["sh", "-c", &list, &self.plan.pgdata().display().to_string()])?;
            names.extend(listed.lines().map(str::to_owned));
        }
        Ok(names)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_file_counts_only_if_a_killed_sender_may_have_finished_it() {
        let (old, new) = ("000000010000000000000005", "000000020000000000000006");
        let refusal = format!("1 srv2 begins {old}\n1 srv2 refused {old}\n");
        let (killed, accepted) =
            (format!("1 srv1 begins {old}\n"), format!("1 srv2 begins {new}\n1 srv2 taken {new}\n"));
        let is_taken = |parts: &[&str]| taken(&events(&parts.concat())).contains(old);
        assert!(is_taken(&[&killed, &refusal, &accepted, &refusal]));
        assert!(!is_taken(&[&killed, &refusal, &refusal, &accepted]));
        assert!(!is_taken(&[&refusal, &accepted, &refusal]));
    }
}
