//! The generated files are fresh, and the help that they are made from is fit to be read.

use std::{fs, process};

use clap::Command;
use pgbaton::internals::operator::parser;

use crate::{files, manual, packaging};

/// The program and its visible commands at all depths.
fn commands() -> Vec<Command> {
    fn with_those_below(command: &Command) -> Vec<Command> {
        let below = command.get_subcommands().filter(|it| !it.is_hide_set() && it.get_name() != "help");
        [command.clone()].into_iter().chain(below.flat_map(with_those_below)).collect()
    }
    let mut program = parser();
    program.build();
    with_those_below(&program)
}

fn bash(script: &str) -> String {
    let output = process::Command::new("bash").args(["-c", script]).output().unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn the_files_are_not_stale() {
    for (path, text) in files().unwrap() {
        assert!(fs::read(&path).unwrap() == text, "{} is stale; run `make docs`", path.display());
    }
}

#[test]
fn no_help_is_wider_than_100_columns() {
    let both = |command: &mut Command| format!("{}{}", command.render_help(), command.render_long_help());
    let all: String = commands().iter_mut().map(both).collect();
    assert_eq!(all.lines().filter(|line| line.len() > 100 || !line.is_ascii()).collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn every_command_has_an_example_and_every_example_parses() {
    for command in commands() {
        let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
        let name = command.get_bin_name().unwrap_or("pgbaton");
        assert!(help.contains("Example") && name.split(' ').all(|word| help.contains(word)), "{name} has no example");
        for (_, rest) in help.lines().filter(|line| line.starts_with("  ")).filter_map(|it| it.split_once("pgbaton ")) {
            let words = bash(&format!("printf '%s\\n' pgbaton {}", rest.split(['>', '|', ')']).next().unwrap()));
            parser().try_get_matches_from(words.lines()).unwrap_or_else(|e| panic!("{rest}: {e}"));
        }
    }
}

#[test]
fn bash_completes_commands_options_and_values() {
    let file = packaging("completions/pgbaton.bash");
    for (typed, offered) in [("hea", "health"), ("health --max", "--max-lag"), ("health pri", "primary"), ("rej", "")] {
        let script = format!(
            r#". '{}'; COMP_WORDS=(pgbaton {typed}); COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1))
            _pgbaton pgbaton "${{COMP_WORDS[-1]}}" "${{COMP_WORDS[-2]}}"; echo "${{COMPREPLY[*]}}""#,
            file.display()
        );
        assert_eq!(bash(&script).trim(), offered);
    }
}

#[test]
fn the_page_explains_every_exit_code() {
    let read = |name| fs::read_to_string(packaging(name)).unwrap();
    let (page, source) = (read("../docs/commands.md"), read("../src/operator/error.rs"));
    let table = page.split_once("## Exit status").unwrap().1.split_once("|\n\n").unwrap().0;
    let explained = table.lines().filter_map(|line| line.split('|').nth(1)).skip(2).map(str::trim);
    let defined = source.lines().filter_map(|line| line.split_once(" = ")?.1.strip_suffix(','));
    assert_eq!(explained.collect::<Vec<_>>(), defined.collect::<Vec<_>>());
}

#[test]
fn help_never_becomes_markup() {
    assert_eq!(manual::prose("a|b <c> *\n\nd\\e."), "a\\|b \\<c> \\*.\n\nd\\\\e.");
}
