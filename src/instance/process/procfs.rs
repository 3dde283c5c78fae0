//! What `/proc` shows of a single process: its title, its state and when it began.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use crate::sys::read_text;

/// All processes of this machine.
pub(in crate::instance) fn process_ids() -> impl Iterator<Item = i32> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

/// Picks the postmaster when `postmaster.pid` does not name it: its children have changed their command line to
/// `postgres: ...`.
pub(in crate::instance) fn postmaster_among(pids: &[i32]) -> Option<i32> {
    let is_child = |pid: &i32| {
        let title = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        title.starts_with(b"postgres: ") || title.is_empty()
    };
    pids.iter().find(|pid| !is_child(pid)).copied()
}

/// The process title, with runs of blanks collapsed: version 12 puts several between some words.
pub(in crate::instance) fn title(pid: i32) -> String {
    let text = read_text(format!("/proc/{pid}/cmdline")).unwrap_or_default().replace('\0', " ");
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Whether this is the title of a login that waits for a lock: `postgres: user database host startup waiting`
/// (`WaitOnLock` in lock.c). The startup process names a segment in its title instead of a host.
pub(super) fn is_waiting_login(title: &str) -> bool {
    let words: Vec<_> = title.split_whitespace().collect();
    words.len() > 5 && matches!(words.as_slice(), ["postgres:", .., "startup" | "authentication", "waiting"])
}

/// Whether this is the title of a client backend: `postgres: user database host(port) idle`, with the host `[local]`
/// for a socket (`BackendInitialize`). The only other titles with a host are those of WAL senders.
pub(in crate::instance) fn is_client(title: &str) -> bool {
    let has_port = |word: &str| word.ends_with(')') && word.contains('(');
    // The text before the last colon may include a `cluster_name`, which can contain anything.
    let mut words = title.rsplit(": ").next().unwrap_or_default().split_whitespace();
    words.clone().any(|word| word == "[local]" || has_port(word)) && words.all(|word| word != "walsender")
}

/// The receiver's address in the title of a WAL sender: `postgres: walsender user 192.0.2.1(4711) streaming`. With
/// `log_hostname` there is a name instead.
pub(super) fn receiver_in(title: &str) -> Option<SocketAddr> {
    let words = title.split_whitespace().skip_while(|word| *word != "walsender");
    words
        .filter_map(|word| word.strip_suffix(')')?.split_once('('))
        .find_map(|(host, port)| Some(SocketAddr::new(host.parse().ok()?, port.parse().ok()?)))
}

/// Whether this is the title of a client backend whose login is complete. With `update_process_title` off, the title ends
/// with the host throughout.
pub(super) fn is_logged_in(title: &str) -> bool {
    let last = title.split_whitespace().last().unwrap_or_default();
    let is_login = matches!(last, "initializing" | "authentication" | "startup") || is_waiting_login(title);
    is_client(title) && !is_login && !is_client(last)
}

/// The states of a process that has ended.
const ENDED: [char; 3] = ['Z', 'X', 'x'];

/// What is needed of `/proc/PID/stat`. Times are in clock ticks.
pub(super) struct Stat {
    pub(super) state: char,
    pub(super) parent: i32,
    /// The CPU time of the process and of the children that it has reaped.
    pub(super) ticks: u64,
    began: u64,
}

impl Stat {
    /// `None` if the process has ended.
    pub(super) fn of_live(pid: i32) -> Option<Stat> {
        Stat::parse(&read_text(format!("/proc/{pid}/stat")).ok()?).filter(|stat| !ENDED.contains(&stat.state))
    }

    /// The command may contain anything. After its closing parenthesis comes the state, the third field of proc(5).
    fn parse(text: &str) -> Option<Stat> {
        let fields: Vec<_> = text.rsplit_once(')')?.1.split_whitespace().collect();
        Some(Stat {
            state: fields.first()?.chars().next()?,
            parent: fields.get(1)?.parse().ok()?,
            ticks: fields.get(11..15)?.iter().filter_map(|ticks| ticks.parse::<u64>().ok()).sum(),
            began: fields.get(19)?.parse().ok()?,
        })
    }
}

pub(super) fn is_alive(pid: i32) -> bool {
    Stat::of_live(pid).is_some()
}

/// The start time of a live process, in clock ticks since boot. Together with the process id it is unique.
pub(super) fn begin_of_live(pid: i32) -> Option<u64> {
    Stat::of_live(pid).map(|stat| stat.began)
}

/// Whether the process was stopped by SIGSTOP or a debugger. It then reacts only to SIGKILL.
pub(in crate::instance) fn is_suspended(pid: i32) -> bool {
    Stat::of_live(pid).is_some_and(|stat| matches!(stat.state, 'T' | 't'))
}

/// Whether the process sleeps and has no SIGHUP pending, which is the lowest bit of both masks (proc(5)).
pub(in crate::instance) fn is_asleep_without_hangup(pid: i32) -> bool {
    let status = read_text(format!("/proc/{pid}/status")).unwrap_or_default();
    let field = |name| status.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
    let is_clear =
        |name| field(name).and_then(|mask| u128::from_str_radix(mask, 16).ok()).is_some_and(|mask| mask & 1 == 0);
    field("State:").is_some_and(|state| state.starts_with('S')) && is_clear("SigPnd:") && is_clear("ShdPnd:")
}

/// Whether the process waits for room in a socket. PostgreSQL waits by epoll, whose events proc(5) shows as lines like
/// `tfd: 9 events: 1d data: ...`.
pub(super) fn waits_to_send(pid: i32) -> bool {
    let events = |line: &str| i32::from_str_radix(line.strip_prefix("tfd:")?.split_whitespace().nth(2)?, 16).ok();
    let files = fs::read_dir(format!("/proc/{pid}/fdinfo")).into_iter().flatten().flatten();
    let mut texts = files.filter_map(|file| read_text(file.path()).ok());
    texts.any(|text| text.lines().filter_map(events).any(|events| events & nix::libc::EPOLLOUT != 0))
}

/// Whether the program that this process runs has been replaced or removed, as an upgrade of its package does.
pub(in crate::instance) fn is_outdated(pid: i32) -> bool {
    fs::read_link(format!("/proc/{pid}/exe")).is_ok_and(|link| link.to_string_lossy().ends_with(" (deleted)"))
}

/// Whether the process has been reaped. Until then the kernel and PostgreSQL consider its id in use.
pub fn is_gone(pid: i32) -> bool {
    !Path::new(&format!("/proc/{pid}")).exists()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_that_waits_for_a_lock_shows_it() {
        for (title, waits) in [
            ("postgres: postgres postgres [local] startup waiting", true),
            ("postgres: main: postgres postgres 10.0.0.1(4711) authentication waiting", true),
            ("postgres: walsender postgres [local] startup waiting", true),
            ("postgres: postgres postgres [local] startup", false),
            ("postgres: postgres postgres [local] SELECT waiting", false),
            ("postgres: main: startup waiting", false),
            ("postgres: startup recovering 000000010000000000000005 waiting", false),
            ("postgres: startup waiting for 000000010000000000000005", false),
        ] {
            assert_eq!(is_waiting_login(title), waits, "{title}");
        }
    }

    #[test]
    fn the_fields_of_stat_are_counted_from_the_end_of_the_command() {
        let stat = Stat::parse("1 (a) Z (b) D 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23\n").unwrap();
        assert_eq!((stat.state, stat.parent, stat.ticks, stat.began), ('D', 4, 14 + 15 + 16 + 17, 22));
    }

    #[test]
    fn a_client_is_known_by_its_host() {
        for (title, is_one) in [
            ("postgres: postgres postgres [local] idle in transaction", true),
            ("postgres: main: app shop 10.0.0.1(4711) SELECT", true),
            ("postgres: app shop ::1(4711) idle", true),
            ("postgres: Shop (EU) prod: startup recovering 000000010000000000000005", false),
            ("postgres: Shop (EU) prod: app shop [local] idle", true),
            ("postgres: walsender replicator 10.0.0.1(4711) streaming 0/3000060", false),
            ("postgres: walsender replicator [local] streaming 0/3000060", false),
            ("postgres: startup recovering 000000010000000000000005 waiting", false),
            ("postgres: walreceiver streaming 0/3000060", false),
            ("postgres: checkpointer", false),
            ("/usr/lib/postgresql/15/bin/postgres -D /data", false),
        ] {
            assert_eq!(is_client(title), is_one, "{title}");
        }
    }

    #[test]
    fn only_a_wal_sender_has_a_receiver() {
        for (title, receiver) in [
            ("postgres: 17/main: walsender rep 192.0.2.1(4711) streaming 0/3000060", "192.0.2.1:4711"),
            ("postgres: walsender rep shop fd00::1(4711) START_REPLICATION", "[fd00::1]:4711"),
            ("postgres: walsender rep srv2(4711) streaming 0/3000060", ""),
            ("postgres: app shop 192.0.2.1(4711) idle", ""),
        ] {
            assert_eq!(receiver_in(title), receiver.parse().ok(), "{title}");
        }
    }
}
