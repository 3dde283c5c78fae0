//! Gives the program its full version: the package's, and a checksum of the sources, such as `0.2.0+3f9a1c2e`.
//!
//! A commit's ID would not do: a source archive has none, and it is the same for a tree with local changes.

use std::path::{Path, PathBuf};
use std::{fs, io};

const SOURCES: [&str; 4] = ["Cargo.lock", "Cargo.toml", "ocf", "src"];

fn main() -> io::Result<()> {
    let mut files = Vec::new();
    for source in SOURCES {
        println!("cargo::rerun-if-changed={source}");
        collect_files(Path::new(source), &mut files)?;
    }
    files.sort();
    let mut checksum = 0;
    for file in files {
        checksum = crc32c::crc32c_append(checksum, file.as_os_str().as_encoded_bytes());
        checksum = crc32c::crc32c_append(checksum, &fs::read(&file)?);
    }
    println!("cargo::rustc-env=PGBATON_VERSION={}+{checksum:08x}", env!("CARGO_PKG_VERSION"));
    Ok(())
}

fn collect_files(path: &Path, files: &mut Vec<PathBuf>) -> io::Result<()> {
    if !path.is_dir() {
        files.push(path.to_owned());
        return Ok(());
    }
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        // Editors keep hidden files, and links that lead nowhere, beside the sources.
        if !entry.file_name().as_encoded_bytes().starts_with(b".") {
            collect_files(&entry.path(), files)?;
        }
    }
    Ok(())
}
