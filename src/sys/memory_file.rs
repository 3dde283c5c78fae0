//! A file for another program that vanishes with this process, however that ends.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsRawFd;

use nix::sys::memfd::{MFdFlags, memfd_create};

/// A file without a name (memfd_create(2)). Only this user and root can open it.
#[derive(Debug)]
pub struct MemoryFile(File);

impl MemoryFile {
    /// A file with this text.
    pub fn with(text: &str) -> io::Result<Self> {
        let mut file = File::from(memfd_create(c"pgbaton", MFdFlags::MFD_CLOEXEC)?);
        file.write_all(text.as_bytes())?;
        Ok(MemoryFile(file))
    }

    /// The path by which a child process opens it.
    pub fn path(&self) -> String {
        format!("/proc/{}/fd/{}", std::process::id(), self.0.as_raw_fd())
    }
}
