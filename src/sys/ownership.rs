//! Who owns the file that a path leads to, when a user may have placed links along it.

use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use nix::fcntl::{AT_FDCWD, OFlag, openat, readlinkat};
use nix::sys::stat::Mode;

/// The kernel's own limit (path_resolution(7)).
const MOST_LINKS: usize = 40;

/// Who owns the file that a path leads to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ownership {
    /// This user does, and every link on the way belongs to root or to this user.
    Of(u32),
    /// The path goes through a link that belongs to neither root nor the file's owner.
    Misled,
    /// There is no such file, or it cannot be reached.
    Unknown,
}

impl Ownership {
    /// Walks the path. Each step is held by a descriptor, so a concurrent rename cannot change what was checked.
    pub fn of(path: &Path) -> Ownership {
        follow(path).map_or(Ownership::Unknown, |(_, ownership)| ownership)
    }
}

/// The target of the path, as a descriptor for `openat`, and its ownership.
pub(super) fn follow(path: &Path) -> io::Result<(File, Ownership)> {
    let reversed = |path: &Path| path.iter().rev().map(ToOwned::to_owned).collect::<Vec<_>>();
    let held = OFlag::O_PATH | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
    let mut at = File::from(openat(AT_FDCWD, ".", held, Mode::empty())?);
    let (mut steps, mut makers) = (reversed(path), Vec::new());
    // A step that is `/` leads to the root directory from everywhere.
    while let Some(step) = steps.pop() {
        let next = File::from(openat(&at, step.as_os_str(), held, Mode::empty())?);
        let found = next.metadata()?;
        if !found.is_symlink() {
            at = next;
            continue;
        }
        if makers.len() == MOST_LINKS {
            return Err(nix::Error::ELOOP.into());
        }
        makers.push(found.uid());
        steps.extend(reversed(Path::new(&readlinkat(&next, "")?)));
    }
    let owner = at.metadata()?.uid();
    let is_led = makers.iter().all(|maker| [0, owner].contains(maker));
    Ok((at, if is_led { Ownership::Of(owner) } else { Ownership::Misled }))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn links_are_followed_as_the_kernel_follows_them() {
        let home = tempfile::tempdir().unwrap();
        let (there, inside) = (home.path().join("there"), home.path().join("there/inside"));
        fs::create_dir_all(&inside).unwrap();
        let own = Ownership::Of(fs::metadata(&inside).unwrap().uid());
        symlink("there", home.path().join("relative")).unwrap();
        symlink(&inside, home.path().join("absolute")).unwrap();
        symlink("../relative", there.join("up")).unwrap();
        symlink("loop", home.path().join("loop")).unwrap();
        symlink("nowhere", home.path().join("dangling")).unwrap();
        for (path, expected) in [
            ("there", own),
            ("there/", own),
            ("relative/inside", own),
            ("relative/up/up/inside", own),
            ("absolute", own),
            ("absolute/../inside/.", own),
            ("loop", Ownership::Unknown),
            ("dangling", Ownership::Unknown),
            ("there/none", Ownership::Unknown),
        ] {
            assert_eq!(Ownership::of(&home.path().join(path)), expected, "{path}");
        }
        assert_eq!(Ownership::of(Path::new("/")), Ownership::Of(0));
        assert_eq!(Ownership::of(Path::new("")), Ownership::of(Path::new(".")));
    }

    #[test]
    #[ignore = "needs root"]
    fn a_link_to_what_is_anothers_is_believed_if_it_is_roots() {
        let home = tempfile::tempdir().unwrap();
        let link = home.path().join("link");
        symlink("/", &link).unwrap();
        assert_eq!(Ownership::of(&link), Ownership::Of(0));
        std::os::unix::fs::lchown(&link, Some(1), None).unwrap();
        assert_eq!(Ownership::of(&link), Ownership::Misled);
    }
}
