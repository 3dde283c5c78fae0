//! Files that the system user may have written, replaced or linked, and that one of root's commands has to read.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::mpsc;

use super::clock::Deadline;
use super::identity::Owner;

/// As the kernel's limit.
const MOST_LINKS: u32 = 40;

/// Reads a regular file of at most `limit` bytes. Root's rights are used only if `user` has no say in what the path
/// leads to; otherwise it is read with that user's.
pub fn read_untrusted(path: &Path, user: &Owner, limit: u64, deadline: Deadline) -> io::Result<Vec<u8>> {
    if is_beyond_reach(path, user)? {
        return read_regular(path, limit);
    }
    read_as(path, user, limit, deadline).map_err(|error| match error.kind() {
        ErrorKind::PermissionDenied => io::Error::new(
            error.kind(),
            format!("{} can replace it, but not read it; move it into a directory of root's", user.name()),
        ),
        _ => error,
    })
}

/// Like `read_untrusted`, with that user's rights in any case.
pub fn read_as(path: &Path, user: &Owner, limit: u64, deadline: Deadline) -> io::Result<Vec<u8>> {
    as_user(path, user, deadline, move |path| read_regular(path, limit))
}

/// Opens a regular file of any length, with the rights that [`read_untrusted`] would use.
pub fn open_untrusted(path: &Path, user: Option<&Owner>, deadline: Deadline) -> io::Result<File> {
    match user {
        Some(user) if !is_beyond_reach(path, user)? => as_user(path, user, deadline, open_regular),
        Some(_) | None => open_regular(path),
    }
}

fn as_user<T: Send + 'static>(
    path: &Path,
    user: &Owner,
    deadline: Deadline,
    work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    // That user may not be able to look into root's working directory.
    let (path, (sender, done)) = (std::path::absolute(path)?, mpsc::channel());
    user.spawn_thread(Box::new(move |became| drop(sender.send(became.and_then(|()| work(&path))))))?;
    done.recv_timeout(deadline.remaining()).map_err(|_| io::Error::from(ErrorKind::TimedOut))?
}

/// Opening a pipe must not block.
fn open_regular(path: &Path) -> io::Result<File> {
    let file = File::options().read(true).custom_flags(nix::libc::O_NONBLOCK | nix::libc::O_NOCTTY).open(path)?;
    if !file.metadata()?.is_file() {
        return Err(io::Error::new(ErrorKind::InvalidInput, "it is no regular file"));
    }
    Ok(file)
}

fn read_regular(path: &Path, limit: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    open_regular(path)?.take(limit + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > limit {
        return Err(io::Error::new(ErrorKind::FileTooLarge, format!("it has more than {limit} bytes")));
    }
    Ok(bytes)
}

/// Whether that user can replace none of the names on the way.
fn is_beyond_reach(path: &Path, user: &Owner) -> io::Result<bool> {
    const STICKY: u32 = 0o1000;
    let parts = |path: &Path| Vec::from_iter(path.iter().rev().map(ToOwned::to_owned));
    let (mut pending, mut at, mut links) = (parts(&std::path::absolute(path)?), PathBuf::from("/"), 0);
    while let Some(name) = pending.pop() {
        let (directory, next) = (fs::metadata(&at)?, at.join(name));
        let (found, mode) = (fs::symlink_metadata(&next)?, directory.mode());
        let may_write = mode & 0o002 != 0 || (mode & 0o020 != 0 && user.is_in_group(directory.gid()));
        let may_replace = may_write && (mode & STICKY == 0 || found.uid() == user.uid());
        if directory.uid() == user.uid() || may_replace || links > MOST_LINKS {
            return Ok(false);
        }
        if found.is_symlink() {
            links += 1;
            pending.extend(parts(&fs::read_link(&next)?));
        } else {
            at = next;
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt, chown, symlink};
    use std::time::Duration;

    use super::*;

    #[test]
    #[ignore = "needs root"]
    fn another_user_does_not_choose_what_root_reads() {
        let (top, user) = (tempfile::tempdir().unwrap(), Owner::lookup("nobody").unwrap());
        let at = |name: &str| top.path().join(name);
        fs::set_permissions(top.path(), fs::Permissions::from_mode(0o755)).unwrap();
        fs::create_dir(at("theirs")).unwrap();
        for (name, mode) in [("secret", 0o600), ("theirs/open", 0o644)] {
            fs::write(at(name), "text").unwrap();
            fs::set_permissions(at(name), fs::Permissions::from_mode(mode)).unwrap();
        }
        chown(at("theirs"), Some(user.uid()), None).unwrap();
        for (link, to) in [("own", "secret"), ("theirs/link", "../secret"), ("by-way-of", "theirs/link")] {
            symlink(to, at(link)).unwrap();
        }
        nix::unistd::mkfifo(&at("theirs/pipe"), nix::sys::stat::Mode::S_IROTH).unwrap();

        let read = |name, limit| read_untrusted(&at(name), &user, limit, Deadline::after(Duration::from_secs(60)));
        for name in ["secret", "own", "theirs/open"] {
            assert_eq!(read(name, 4).unwrap(), b"text", "{name}");
            assert_eq!(read(name, 3).unwrap_err().kind(), ErrorKind::FileTooLarge, "{name}");
        }
        for name in ["theirs/link", "by-way-of"] {
            assert_eq!(read(name, 4).unwrap_err().kind(), ErrorKind::PermissionDenied, "{name}");
        }
        assert_eq!(read("theirs/pipe", 4).unwrap_err().kind(), ErrorKind::InvalidInput);
    }
}
