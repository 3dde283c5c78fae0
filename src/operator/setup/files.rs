//! Steps that change files. A dry run prints each as a command, but no such program is run: they differ between
//! distributions.

use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::mpsc;

use super::runner::{Call, soon};
use crate::sys::{Owner, replace_atomically, write_new};

/// Writes a file of root's, and makes the directories above it. The modes do not depend on the umask.
pub(super) fn write(path: impl AsRef<Path>, mode: u32, text: &str) -> Call {
    let (path, text) = (path.as_ref().to_owned(), text.to_owned());
    Call::of(&format!("install -D -m {mode:o} /dev/stdin")).arg(&path).input(&text).done_by(move || {
        let missing: Vec<_> = path.ancestors().skip(1).take_while(|directory| !directory.exists()).collect();
        for directory in missing.into_iter().rev() {
            fs::create_dir(directory)?;
            fs::set_permissions(directory, Permissions::from_mode(0o755))?;
        }
        replace_atomically(&path, &path.with_added_extension("new"), |new| {
            let file = write_new(new, mode, text.as_bytes())?;
            file.set_permissions(Permissions::from_mode(mode))?;
            file.sync_all()
        })
    })
}

pub(super) fn rename(from: &str, to: &str) -> Call {
    let (from, to) = (from.to_owned(), to.to_owned());
    Call::of("mv").args([&from, &to]).done_by(move || fs::rename(&from, &to))
}

pub(super) fn remove(path: &str) -> Call {
    let path = path.to_owned();
    Call::of("rm").arg(&path).done_by(move || fs::remove_file(&path))
}

/// Has `owner` rename a file or directory.
pub(super) fn rename_by(owner: &Owner, from: &Path, to: &Path) -> Call {
    let target = to.to_owned();
    by(owner, Call::by(owner, "mv").arg("-T").args([from, to]), from, move |from| fs::rename(from, &target))
}

/// Removes the files in a directory.
pub(super) fn remove_all_in(directory: &'static str) -> Call {
    Call::of("find").arg(directory).args(["-maxdepth", "1", "-type", "f", "-delete"]).done_by(move || {
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            if entry.file_type()?.is_file() {
                fs::remove_file(entry.path())?;
            }
        }
        Ok(())
    })
}

/// Makes a directory that only its owner may enter, unless it is there.
pub(super) fn make_directory(owner: &Owner, path: &Path) -> Call {
    let make = |path: &Path| DirBuilder::new().recursive(true).mode(0o700).create(path);
    by(owner, Call::by(owner, "mkdir").args(["-p", "-m700"]).arg(path), path, make)
}

/// Has `owner` do that `work` at `path`, in place of the `call`.
pub(super) fn by(
    owner: &Owner,
    call: Call,
    path: &Path,
    work: impl Fn(&Path) -> io::Result<()> + Clone + Send + 'static,
) -> Call {
    let (owner, path): (_, PathBuf) = (owner.clone(), path.to_owned());
    call.done_by(move || as_owner(&owner, &path, work.clone()))
}

/// Works at `path` with the rights of `owner`, and none of root's.
pub(super) fn as_owner(
    owner: &Owner,
    path: &Path,
    work: impl FnOnce(&Path) -> io::Result<()> + Send + 'static,
) -> io::Result<()> {
    let ((sender, done), path) = (mpsc::channel(), path.to_owned());
    owner.spawn_thread(Box::new(move |became| _ = sender.send(became.and_then(|()| work(&path)))))?;
    done.recv_timeout(soon().remaining()).map_err(|_| io::Error::other("the file system does not answer"))?
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operator::output::Output;

    #[test]
    fn a_file_is_written_with_its_directories_and_over_an_older_one() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("a/b/file");
        for (mode, text) in [(0o600, "first"), (0o755, "second")] {
            write(&path, mode, text).execute(Output::plain(false)).unwrap();
            assert_eq!(fs::read_to_string(&path).unwrap(), text);
            assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, mode);
        }
    }
}
