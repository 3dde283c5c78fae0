//! A program's output in files in memory, which can be read while the program's children still have them open.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::process::Command;

use nix::sys::memfd::{MFdFlags, memfd_create};

/// How many bytes are read of each stream, from its end.
const LONGEST: u64 = 64 << 10;

/// Standard output and standard error.
pub(super) struct Captured([File; 2]);

impl Captured {
    /// Redirects both streams of the command.
    pub(super) fn of(command: &mut Command) -> io::Result<Self> {
        let stdout = File::from(memfd_create("stdout", MFdFlags::MFD_CLOEXEC)?);
        let stderr = File::from(memfd_create("stderr", MFdFlags::MFD_CLOEXEC)?);
        command.stdout(stdout.try_clone()?).stderr(stderr.try_clone()?);
        Ok(Captured([stdout, stderr]))
    }

    pub(super) fn texts(&self) -> io::Result<[String; 2]> {
        Ok([text(&self.0[0])?, text(&self.0[1])?])
    }
}

fn text(file: &File) -> io::Result<String> {
    let begin = file.metadata()?.len().saturating_sub(LONGEST);
    let mut bytes = vec![0; LONGEST as usize];
    let length = file.read_at(&mut bytes, begin)?;
    Ok(String::from_utf8_lossy(&bytes[..length]).into_owned())
}
