//! Small files that are read again and again: reading them cheaply, and remembering what one means for as long as its
//! name leads to the same file.

use std::fs::{self, File, Metadata};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

/// What most of them fit in.
const PAGE: usize = 4096;

/// Reads a file with a third of the system calls of `fs::read`, which asks for a length that `/proc` does not report
/// and then starts with 32 bytes. Invalid UTF-8 is replaced.
pub fn read_text(path: impl AsRef<Path>) -> io::Result<String> {
    let mut bytes = Vec::with_capacity(PAGE);
    File::open(path)?.take(u64::MAX).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy_owned(bytes))
}

/// Device, inode, length and time of modification.
type Stamp = (u64, u64, u64, i64, i64);

/// For a file that is replaced by renaming. It is held open, so that no later one can get its inode.
#[derive(Debug)]
pub struct Memo<T>(Mutex<Option<(File, Stamp, T)>>);

impl<T: Clone> Memo<T> {
    /// One that remembers nothing yet.
    pub const fn empty() -> Self {
        Memo(Mutex::new(None))
    }

    /// The meaning of the file that is there now; `None` if it cannot be read. Unless it is new, that takes one system call.
    pub fn read(&self, path: &Path, interpret: impl FnOnce(&str) -> T) -> Option<T> {
        let now = stamp(&fs::metadata(path).ok()?);
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if last.as_ref().is_none_or(|(_, before, _)| *before != now) {
            let (mut file, mut bytes) = (File::open(path).ok()?, Vec::new());
            let opened = stamp(&file.metadata().ok()?);
            file.read_to_end(&mut bytes).ok()?;
            *last = Some((file, opened, interpret(&String::from_utf8_lossy(&bytes))));
        }
        last.as_ref().map(|(_, _, meaning)| meaning.clone())
    }

    /// Takes in a file that this process has just written.
    pub fn remember(&self, file: File, meaning: T) {
        let written = file.metadata().ok().map(|found| (file, stamp(&found), meaning));
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = written;
    }
}

fn stamp(found: &Metadata) -> Stamp {
    (found.dev(), found.ino(), found.len(), found.mtime(), found.mtime_nsec())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_read_once_and_each_successor_is_noticed() {
        let (directory, memo) = (tempfile::tempdir().unwrap(), Memo::empty());
        let [path, new] = ["file", "new"].map(|name| directory.path().join(name));
        for texts in [["a", "b"], ["c", "d"]] {
            for text in texts {
                fs::write(&new, text).and_then(|()| fs::rename(&new, &path)).unwrap();
            }
            assert_eq!(memo.read(&path, str::to_owned).unwrap(), texts[1]);
            assert_eq!(memo.read(&path, |_| unreachable!()).unwrap(), texts[1]);
        }
        fs::remove_file(&path).unwrap();
        assert_eq!(memo.read(&path, str::to_owned), None);
    }
}
