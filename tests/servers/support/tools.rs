//! An administrator's command with stand-ins for Pacemaker's tools. It ignores its caller's `PATH` and `CIB_file`, so they
//! are mounted where it looks first.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

/// `pgbaton`, for which each of these names is a shell script. They are kept in the `directory`.
pub(crate) fn pgbaton_with(directory: &Path, tools: impl IntoIterator<Item = (String, String)>) -> Command {
    fs::create_dir_all(directory).unwrap();
    for (name, script) in tools {
        let (path, text) = (directory.join(name), format!("#!/bin/sh\n{script}\n"));
        // A test may have put another program in its place.
        if path.symlink_metadata().is_err() {
            fs::write(&path, text).unwrap();
            fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
        }
    }
    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-c", r#"mount --bind "$0" /usr/local/sbin && exec "$@""#]);
    command.arg(directory).arg(env!("CARGO_BIN_EXE_pgbaton"));
    command
}

/// Pacemaker's real tools, for a cluster that is this file.
pub(crate) fn reading(cib: &Path) -> Vec<(String, String)> {
    let tool = |name: &str| format!("CIB_file=${{CIB_file:-{}}} exec /usr/sbin/{name} \"$@\"", cib.display());
    ["cibadmin", "crm_mon", "crm_simulate", "crm_node", "crm_attribute"]
        .map(|name| (name.to_owned(), tool(name)))
        .to_vec()
}

/// A tool of the scripted cluster.
pub(crate) fn scripted(path: &Path) -> (String, String) {
    (path.file_name().unwrap().to_str().unwrap().to_owned(), format!("exec {} \"$@\"", path.display()))
}
