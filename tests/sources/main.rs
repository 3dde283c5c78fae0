//! What the sources promise beyond what the compiler checks: the architecture of `docs/internals/architecture.md`.
//!
//! Each rule is shown a made-up tree that breaks it, and then the real one.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod rules;
mod tree;

use tree::Tree;

/// Files above 500 lines before their tests, and functions above 70 as `file: name`, each with its reason.
const LONG: &[(&str, &str)] = &[];

const NOTHING: [&str; 0] = [];

fn made_up(files: &[(&str, &str)]) -> Tree {
    let roots = [("lib.rs", "")];
    Tree::of(roots.iter().chain(files).map(|(path, text)| ((*path).to_owned(), (*text).to_owned())))
}

#[test]
fn rooms_import_only_what_is_below_them() {
    let broken = made_up(&[
        ("policy/mod.rs", "fn f() { assert!(crate::sys::now() > 0) }"),
        ("sys/mod.rs", "pub use crate::types::Lsn;"),
        ("types/mod.rs", "mod tests { use crate::policy::f; }"),
        ("ocf/mod.rs", "use crate::{types::Lsn, policy};"),
        ("util.rs", ""),
    ]);
    let found = [
        "ocf/mod.rs imports policy/mod.rs",
        "policy/mod.rs imports sys/mod.rs",
        "sys/mod.rs imports types/mod.rs",
        "util.rs is in no room",
    ];
    assert_eq!(rules::forbidden_imports(&broken), found);
    assert_eq!(rules::forbidden_imports(&Tree::of_the_crate()), NOTHING);
}

#[test]
fn no_files_import_each_other_in_a_circle() {
    let broken = made_up(&[
        ("types/mod.rs", "pub use a::A; pub use b::B;"),
        ("types/a.rs", "use super::B;"),
        ("types/b.rs", "use super::c; fn f() { c::g() }"),
        ("types/c.rs", "fn g(_: crate::types::A) {}"),
    ]);
    assert_eq!(rules::circles(&broken), ["types/a.rs -> types/b.rs -> types/c.rs -> types/a.rs"]);
    assert_eq!(rules::circles(&Tree::of_the_crate()), NOTHING);
}

#[test]
fn policies_types_and_parameters_have_no_clock_and_do_no_io() {
    let broken = made_up(&[
        ("parameters/mod.rs", "fn f() { format!(\"{:?}\", std::env::args()); log::warn!(\"\") }"),
        ("policy/mod.rs", "use std::time::{self, Duration}; fn f() { time::Instant::now(); }"),
        ("types/mod.rs", "use std::{fmt, fs::File};"),
    ]);
    let found = [
        "parameters/mod.rs uses log",
        "parameters/mod.rs uses std::env",
        "policy/mod.rs uses std::time::Instant",
        "types/mod.rs uses std::fs",
    ];
    assert_eq!(rules::effects_in_pure_rooms(&broken), found);
    assert_eq!(rules::effects_in_pure_rooms(&Tree::of_the_crate()), NOTHING);
}

#[test]
fn the_survey_logs_nothing() {
    let broken = made_up(&[("survey/mod.rs", "use log::warn;")]);
    assert_eq!(rules::output_in_the_survey(&broken), ["survey/mod.rs uses log"]);
    assert_eq!(rules::output_in_the_survey(&Tree::of_the_crate()), NOTHING);
}

#[test]
fn only_sys_has_unsafe_code() {
    let code = "impl A { unsafe fn f() {} }";
    let broken = made_up(&[("sys/mod.rs", code), ("agent/mod.rs", code), ("types/mod.rs", "// not unsafe")]);
    assert_eq!(rules::unsafe_outside_of_sys(&broken), ["agent/mod.rs"]);
    assert_eq!(rules::unsafe_outside_of_sys(&Tree::of_the_crate()), NOTHING);
}

#[test]
fn root_runs_only_programs_that_the_source_names() {
    let broken = made_up(&[
        ("agent/mod.rs", "fn f() { Program::new(bindir.join(\"postgres\")).arg(\"--version\").run(soon) }"),
        ("cluster/mod.rs", "fn f() { Program::new(\"cibadmin\"); Program::new(psql).owned_by(owner).arg(sql); }"),
        ("instance/mod.rs", "use std::process::Command;"),
        ("survey/mod.rs", "fn f() { paths.map(sys::Program::new) }"),
    ]);
    assert_eq!(rules::unknown_programs_as_root(&broken), ["agent/mod.rs", "instance/mod.rs", "survey/mod.rs"]);
    assert_eq!(rules::unknown_programs_as_root(&Tree::of_the_crate()), NOTHING);
}

#[test]
fn one_function_prints_commands_for_the_system_user() {
    let printing = |tree: &Tree| {
        let code = |text: &str| text.split("#[cfg(test)]").next().unwrap().contains("runuser ");
        Vec::from_iter(tree.0.values().filter(|it| !it.is_tests() && code(&it.text)).map(|it| it.path.clone()))
    };
    assert_eq!(printing(&made_up(&[("agent/mod.rs", "const A: &str = \"runuser -u a\";")])), ["agent/mod.rs"]);
    assert_eq!(printing(&Tree::of_the_crate()), ["types/text.rs"]);
}

/// An entry for what is short again fails, too.
#[test]
fn what_is_long_is_listed_with_its_reason() {
    let function = |name: &str, lines: usize| format!("fn {name}() {{{}}}\n", "\n".repeat(lines - 1));
    let (methods, file) = (format!("impl A {{ {}{} }}", function("f", 70), function("g", 71)), "\n".repeat(501));
    let broken = made_up(&[("agent/mod.rs", &methods), ("sys/mod.rs", &file), ("types/mod.rs", &file[1..])]);
    assert_eq!(rules::long_files_and_functions(&broken), ["agent/mod.rs: g", "sys/mod.rs"]);
    let listed: Vec<_> = LONG.iter().filter(|(_, reason)| !reason.is_empty()).map(|(place, _)| *place).collect();
    assert_eq!(rules::long_files_and_functions(&Tree::of_the_crate()), listed);
}

#[test]
fn no_type_has_more_than_25_methods_or_any_in_another_file() {
    let big = format!("struct A; impl A {{ {} }} impl A {{ fn g() {{}} }}", "fn f() {}".repeat(25));
    let broken = made_up(&[("agent/mod.rs", &big), ("sys/mod.rs", "impl B { fn f() {} } impl Drop for C {}")]);
    let found = ["agent/mod.rs: A has 26 methods", "sys/mod.rs: B is defined elsewhere"];
    assert_eq!(rules::big_or_scattered_types(&broken), found);
    assert_eq!(rules::big_or_scattered_types(&Tree::of_the_crate()), NOTHING);
}
