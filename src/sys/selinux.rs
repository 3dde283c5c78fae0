//! SELinux labels. A new directory gets that of its parent, which the server may not use unless the policy says so for
//! that path too.

use std::path::Path;
use std::time::Duration;

use super::clock::Deadline;
use super::program::Program;

const RESTORECON: &str = "/usr/sbin/restorecon";

/// The program that restores labels, where there is one.
pub(crate) fn restorecon() -> Option<&'static str> {
    Path::new(RESTORECON).is_file().then_some(RESTORECON)
}

/// Gives a directory and all below it the labels that the policy has for their paths. What is created there inherits them.
pub(crate) fn restore_labels_below(directory: &Path) {
    let Some(program) = restorecon() else { return };
    if let Err(error) = Program::new(program).arg("-R").arg(directory).run(Deadline::after(Duration::from_secs(600))) {
        log::warn!("{error}; run restorecon -R {} if the server is denied access", directory.display());
    }
}

/// Whether a directory has another label than the policy has for its path.
pub(crate) fn is_mislabelled(directory: &Path, deadline: Deadline) -> bool {
    let Some(program) = restorecon() else { return false };
    Program::new(program).args(["-n", "-v"]).arg(directory).run(deadline).is_ok_and(|said| !said.trim().is_empty())
}
