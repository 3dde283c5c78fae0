//! Small files that are read again and again, those of `/proc` above all.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// What most of them fit in.
const PAGE: usize = 4096;

/// Reads a file with a third of the system calls of `fs::read`, which asks for a length that `/proc` does not report
/// and then starts with 32 bytes. Invalid UTF-8 is replaced.
///
/// # Errors
/// When it cannot be read.
pub fn read_text(path: impl AsRef<Path>) -> io::Result<String> {
    let mut bytes = Vec::with_capacity(PAGE);
    File::open(path)?.take(u64::MAX).read_to_end(&mut bytes)?;
    Ok(String::from_utf8(bytes).unwrap_or_else(|invalid| String::from_utf8_lossy(invalid.as_bytes()).into_owned()))
}
