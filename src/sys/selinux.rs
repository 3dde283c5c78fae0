//! SELinux labels. A new directory gets that of its parent, which the server may not use unless the policy says so for
//! that path too.

use std::ffi::CStr;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::path::Path;
use std::time::Duration;

use nix::libc;

use super::clock::Deadline;
use super::program::Program;

const RESTORECON: &str = "/usr/sbin/restorecon";
const LABEL: &CStr = c"security.selinux";

/// The program that restores labels, where there is one.
pub fn restorecon() -> Option<&'static str> {
    Path::new(RESTORECON).is_file().then_some(RESTORECON)
}

/// Gives a directory and all below it the labels that the policy has for their paths. What is created there inherits them.
pub fn restore_labels_below(directory: &Path) {
    let Some(program) = restorecon() else { return };
    // It is confined, and would be denied the lock that a rejoin passes on to its programs.
    let restore = Program::new(program).without_open_files().arg("-R").arg(directory);
    if let Err(error) = restore.run(Deadline::after(Duration::from_secs(600))) {
        log::warn!("{error}; run restorecon -R {} if the server is denied access", directory.display());
    }
}

/// Whether a directory has another label than the policy has for its path.
pub fn is_mislabelled(directory: &Path, deadline: Deadline) -> bool {
    let Some(program) = restorecon() else { return false };
    Program::new(program).args(["-n", "-v"]).arg(directory).run(deadline).is_ok_and(|said| !said.trim().is_empty())
}

/// Whether the policy is enforced, and confines this program as PostgreSQL's server.
pub fn confines(program: &Path) -> bool {
    let label = File::open(program).ok().and_then(|file| label_of(&file)).unwrap_or_default();
    let is_enforced = std::fs::read("/sys/fs/selinux/enforce").is_ok_and(|mode| mode.starts_with(b"1"));
    is_enforced && String::from_utf8_lossy(&label).contains(":postgresql_exec_t:")
}

/// Gives a file the label of a directory, if that has one.
pub fn label_like(file: &File, directory: &Path) -> io::Result<()> {
    let Some(label) = File::open(directory).ok().and_then(|directory| label_of(&directory)) else { return Ok(()) };
    if label_of(file).as_ref() == Some(&label) { Ok(()) } else { set_label(file, &label) }
}

fn label_of(file: &File) -> Option<Vec<u8>> {
    let mut label = vec![0_u8; 1024];
    // SAFETY: the name ends with a NUL, and the kernel writes no more than the buffer's length.
    let length = unsafe { libc::fgetxattr(file.as_raw_fd(), LABEL.as_ptr(), label.as_mut_ptr().cast(), label.len()) };
    label.truncate(usize::try_from(length).ok()?);
    Some(label)
}

fn set_label(file: &File, label: &[u8]) -> io::Result<()> {
    // SAFETY: the name ends with a NUL, and the kernel reads no more than the value's length.
    let result = unsafe { libc::fsetxattr(file.as_raw_fd(), LABEL.as_ptr(), label.as_ptr().cast(), label.len(), 0) };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "needs root"]
    fn a_file_gets_the_label_of_a_directory() {
        const OF_DATA: &[u8] = b"system_u:object_r:postgresql_db_t:s0\0";
        let (directory, file) = (tempfile::tempdir().unwrap(), tempfile::tempfile().unwrap());
        set_label(&File::open(directory.path()).unwrap(), OF_DATA).unwrap();
        label_like(&file, directory.path()).unwrap();
        assert_eq!(label_of(&file).unwrap(), OF_DATA);
    }
}
