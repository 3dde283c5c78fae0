//! A dry run: each step of a restore in ordinary commands.

use serde_json::json;

use super::run::Run;
use crate::cluster::restore as in_cib;
use crate::instance::files::data_directory;
use crate::operator::error::Exit;
use crate::operator::held;
use crate::policy::restore::{Target, backup_time, expanded};
use crate::sys::now;
use crate::types::for_shell;

pub(super) fn show(Run { context, .. }: &Run<'_>, commands: &[String]) -> Exit {
    context.out.say("Nothing is changed. In outline, the command would do this:");
    commands.iter().for_each(|command| context.out.command("  ", command));
    context.json("restore", json!({"outcome": "dry-run", "commands": commands}));
    Exit::Done
}

pub(super) fn to_recover(run: &Run<'_>, target: &Target, command: &str) -> Vec<String> {
    let [data, pgdata] = [run.instance.data_directory(), &run.context.definition.parameters().pgdata]
        .map(|path| for_shell(&path.to_string_lossy()));
    let options = target.options(run.timeline(), data_directory::major_version(&run.instance).unwrap_or_default());
    let options: Vec<_> = options.iter().map(|word| for_shell(word)).collect();
    let mut commands = vec![
        held::switch(&run.context, "disable", "stop"),
        format!("mv {data} {data}.kept-TIME"),
        expanded(command, run.instance.data_directory(), &backup_time(Some(target), now())),
        format!("touch {data}/recovery.signal"),
        format!("postgres -D {pgdata} {}", options.join(" ")),
    ];
    if *target != Target::Latest {
        commands.push(pg_ctl(run, "promote"));
    }
    commands
}

pub(super) fn to_accept(run: &Run<'_>) -> Vec<String> {
    let mut commands = vec![pg_ctl(run, "stop")];
    commands.extend(in_cib::as_commands(&run.context.cluster, &run.node, run.is_synchronous()));
    commands.push(to_start(run));
    commands
}

pub(super) fn to_cancel(run: &Run<'_>) -> Vec<String> {
    let data = for_shell(&run.instance.data_directory().to_string_lossy());
    let mut commands = Vec::new();
    if let Some(kept) = run.state.as_ref().and_then(|state| state.kept.as_ref()).filter(|kept| kept.is_dir()) {
        let kept = for_shell(&kept.to_string_lossy());
        commands.extend([pg_ctl(run, "stop"), format!("rm -r {data}"), format!("mv {kept} {data}")]);
    }
    commands.push(to_start(run));
    commands
}

pub(super) fn to_start(run: &Run<'_>) -> String {
    held::switch(&run.context, "enable", "start")
}

fn pg_ctl(run: &Run<'_>, verb: &str) -> String {
    format!("pg_ctl -D {} {verb}", for_shell(&run.context.definition.parameters().pgdata.to_string_lossy()))
}
