//! The manual pages in `packaging/man` are those of today's `docs/`. This needs no pandoc.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::{files_below, manual, path, read};

fn check(tree: &Path) -> Result<(), String> {
    let output = Command::new("bash").arg(tree.join("packaging/generate/man")).arg("--check").output().unwrap();
    if output.status.success() { Ok(()) } else { Err(String::from_utf8(output.stderr).unwrap()) }
}

#[test]
fn no_page_is_stale() {
    assert_eq!(check(&path(".")), Ok(()));
    assert_eq!(files_below(&path("packaging/man")).len(), manual().len(), "a page has no source in docs/");
}

#[test]
fn editing_a_page_or_its_source_makes_it_stale() {
    let copy = tempfile::tempdir().unwrap();
    let copied = Command::new("cp").arg("-r").args(["docs", "packaging"].map(path)).arg(copy.path()).status();
    assert!(copied.unwrap().success());
    for file in ["docs/setup.md", "packaging/man/pgbaton.8"].map(|name| copy.path().join(name)) {
        fs::write(&file, format!("Edited.\n{}", read(&file))).unwrap();
    }
    let complaint = check(copy.path()).unwrap_err();
    assert!(complaint.contains(" pgbaton-setup.7") && complaint.contains(" pgbaton.8"), "{complaint}");
}
