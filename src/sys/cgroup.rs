//! Control groups, which decide when systemd terminates a process.
//!
//! A server started from a shell is in the scope of that login. At shutdown systemd stops scopes and services at the
//! same time, so the server would be signalled before Pacemaker has handed its role over. One that was adopted is still
//! in the group of its former unit, whose limits apply, and whose next start or stop may kill it.

use std::path::{Path, PathBuf};
use std::{fs, io};

use super::small_file::read_text;

/// The slice that holds the login sessions.
const SESSIONS: &str = "/user.slice/";

/// The services of Pacemaker and of Pacemaker Remote.
const CLUSTER: &str = "/pacemaker";

/// Moves these processes from a login's scope, or from another service than Pacemaker's, into this program's service. Returns whether any was moved.
pub fn take_out_of_sessions(pids: &[i32]) -> io::Result<bool> {
    let mut moved = false;
    for pid in pids {
        // A process that has exited is in no group.
        let theirs = read_text(format!("/proc/{pid}/cgroup")).unwrap_or_default();
        if !theirs.contains(SESSIONS) && !theirs.lines().any(is_other_service) {
            continue;
        }
        for group in moves(&read_text("/proc/self/cgroup")?, &theirs) {
            enter(&group, *pid)?;
            moved = true;
        }
    }
    Ok(moved)
}

fn is_other_service(group: &str) -> bool {
    group.ends_with(".service") && !group.contains(CLUSTER)
}

fn enter(group: &Path, pid: i32) -> io::Result<()> {
    match fs::write(group.join("cgroup.procs"), pid.to_string()) {
        // It has ended.
        Err(error) if error.raw_os_error() == Some(nix::libc::ESRCH) => Ok(()),
        entered => entered,
    }
}

/// The groups to enter, in the hierarchies that systemd uses: the unified one, and the one named `systemd` in version 1
/// (cgroups(7)).
fn moves(own: &str, theirs: &str) -> Vec<PathBuf> {
    let is_astray = |hierarchy: &str, own: &str| {
        let mut paths = theirs.lines().filter_map(|line| line.strip_prefix(hierarchy));
        paths.any(|path| path.starts_with(SESSIONS) || (own.contains(CLUSTER) && is_other_service(path)))
    };
    let target = |line: &str| {
        let at = line.match_indices(':').nth(1)?.0 + 1;
        let (hierarchy, path) = line.split_at(at);
        let root = match hierarchy {
            "0::" => ["/sys/fs/cgroup/unified", "/sys/fs/cgroup"].into_iter().find(|root| Path::new(root).is_dir())?,
            _ if hierarchy.ends_with(":name=systemd:") => "/sys/fs/cgroup/systemd",
            _ => return None,
        };
        let moves = is_astray(hierarchy, path) && !path.starts_with(SESSIONS);
        moves.then(|| PathBuf::from(format!("{root}{path}")))
    };
    own.lines().filter_map(target).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_who_belongs_to_a_login_is_moved_and_only_into_a_service() {
        let (service, scope) = ("/system.slice/pacemaker.service", "/user.slice/user-0.slice/session-1.scope");
        for (own, theirs, expected) in
            [(service, scope, 1), (service, service, 0), (scope, scope, 0), (scope, service, 0)]
        {
            let found = moves(&format!("0::{own}\n"), &format!("0::{theirs}\n"));
            assert_eq!(found.len(), expected, "{own} {theirs}");
            assert!(found.iter().all(|group| group.ends_with("system.slice/pacemaker.service")), "{found:?}");
        }
        let (former, cron) = ("0::/system.slice/patroni.service\n", "0::/system.slice/cron.service\n");
        assert_eq!((moves(&format!("0::{service}\n"), former).len(), moves(cron, former).len()), (1, 0));
        let of = |path: &str| format!("9:name=systemd:{path}\n4:memory:{path}\n0::{path}\n");
        assert_eq!(moves(&of(service), &of(scope)).len(), 2);
    }

    /// Run from a login, there is no service to move the process to, and it stays.
    #[test]
    #[ignore = "needs root and writable control groups"]
    fn a_process_leaves_the_scope_of_its_login() {
        let root = ["/sys/fs/cgroup/unified", "/sys/fs/cgroup"].into_iter().map(Path::new).find(|root| root.is_dir());
        let is_in_session = fs::read_to_string("/proc/self/cgroup").unwrap().contains(SESSIONS);
        let scope = root.unwrap().join(format!("user.slice/pgbaton-{}.scope", std::process::id()));
        fs::create_dir_all(&scope).unwrap();
        let mut child = std::process::Command::new("sleep").arg("60").spawn().unwrap();
        let pid = i32::try_from(child.id()).unwrap();
        enter(&scope, pid).unwrap();
        let group = || fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap();
        assert!(group().contains(SESSIONS), "{}", group());
        assert_eq!(take_out_of_sessions(&[pid]).unwrap(), !is_in_session);
        assert_eq!(group().contains(SESSIONS), is_in_session, "{}", group());
        assert!(!take_out_of_sessions(&[pid]).unwrap());
        child.kill().unwrap();
        child.wait().unwrap();
        fs::remove_dir(&scope).unwrap();
        // A machine without systemd had none.
        let _ = fs::remove_dir(scope.with_file_name(""));
    }
}
