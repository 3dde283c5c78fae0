//! The terminal of whoever runs a command: text for it, and keeping other users' programs from it.

use nix::libc;

use super::small_file::read_text;

/// Strips control characters. Much of the text comes from files of the instance's system user, and root's terminal
/// obeys escape sequences.
pub fn for_terminal(text: &str) -> String {
    text.chars().filter(|c| *c == '\n' || !c.is_control()).collect()
}

/// Whether this process has a controlling terminal, or cannot tell. `/dev/tty` may be missing or fail for other reasons,
/// so the kernel is asked: `tty_nr` is the fifth field after the name (proc(5)).
pub(super) fn may_have_terminal() -> bool {
    let stat = read_text("/proc/self/stat").unwrap_or_default();
    let number = stat.rsplit_once(") ").and_then(|(_, fields)| fields.split(' ').nth(4));
    number != Some("0")
}

/// Keeps programs from inheriting a terminal that the caller has left open besides the standard streams, as a shell does
/// after `exec 3>&1`. Whoever has that descriptor can read what root types. Other descriptors stay: the programs of a
/// rejoin inherit its lock.
pub(super) fn withhold_terminals() {
    let open = std::fs::read_dir("/proc/self/fd").into_iter().flatten().flatten();
    let numbers = open.filter_map(|entry| entry.file_name().to_str()?.parse::<libc::c_int>().ok());
    for number in numbers.filter(|number| *number > libc::STDERR_FILENO) {
        // SAFETY: the calls take integers only. If another thread has closed the descriptor they fail, and one that it
        // has opened under that number is close-on-exec already.
        unsafe {
            if libc::fcntl(number, libc::F_GETFD) == 0 && libc::isatty(number) == 1 {
                libc::fcntl(number, libc::F_SETFD, libc::FD_CLOEXEC);
            }
        }
    }
}
