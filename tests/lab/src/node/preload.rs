//! Libraries that programs of the nodes load before all others.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use super::disk;
use crate::error::{Error, Result};
use crate::run;

const LIMIT: Duration = Duration::from_secs(30);

/// Builds `NAME.so` with the linker's driver that Rust needs as well. It is bound to no version of the C library
/// (`-nostdlib`): the nodes' may be older than the machine's.
pub(super) fn build(directory: &Path, name: &str, text: &str, options: &[String]) -> Result<PathBuf> {
    let [source, library] = ["c", "so"].map(|ending| directory.join(name).with_extension(ending));
    disk::write(&source, text)?;
    let mut compile = Command::new("cc");
    compile.args(["-O2", "-Wall", "-Werror", "-shared", "-fPIC", "-nostdlib"]).args(options).arg("-o");
    let built = run::check(compile.args([&library, &source]), LIMIT);
    built.map_err(|error| Error::Missing(format!("{name}.so cannot be built: {error}; it needs gcc and libc6-dev")))?;
    Ok(library)
}
