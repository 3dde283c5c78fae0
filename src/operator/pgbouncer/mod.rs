//! Holding the clients of PgBouncer while the primary moves or restarts: checkpoint, record the pause, pause all or
//! refuse, and resume when another server commits at the virtual address.

pub(super) mod checkpoint;
pub(super) mod hold;
pub(super) mod plan;
pub(super) mod reconnect;
mod resume;

use std::ffi::OsString;

use clap::Parser;

use super::context::Context;
use super::error::{Exit, Outcome};
use super::options::Options;
use crate::operator::command_line::CommandLine;
use crate::operator::invocation::Invocation;
use crate::survey::overview;
use crate::sys::{flush_log, start_log};
use crate::types::LogFormat;

#[derive(Debug, Parser)]
struct Arguments {
    #[command(flatten)]
    options: Options,
    task: Task,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Task {
    Checkpoint,
    Resume,
    Reconnect,
}

/// Nobody reads a worker's output, so it logs.
pub(super) fn work(words: &[OsString]) -> Outcome {
    let usage = |_| Exit::Usage.because("pgbouncer is a parameter of the resource; see pgbaton-pgbouncer(7)");
    let Arguments { options, task } = Arguments::try_parse_from(words).map_err(usage)?;
    let invocation = &Invocation::new(options, CommandLine::default());
    let context = Context::to_look(invocation, invocation.deadline(5))?;
    let resource = context.definition.resource.as_str();
    let instance = overview::instance(context.snapshot.source, &context.definition);
    let instance = instance.map_err(|silence| Exit::Forbidden.because(silence.why()))?;
    let fields = [("resource", resource), ("action", "pgbouncer")];
    let is_json = context.definition.parameters().log_format() == Ok(LogFormat::Json);
    start_log(&format!("pgbaton({resource})"), is_json.then_some(&fields));
    match task {
        Task::Checkpoint => checkpoint::make(&context, &instance),
        Task::Resume => resume::watch(&context, &instance),
        Task::Reconnect => reconnect::after_promotion(&context, &instance),
    }
    flush_log();
    Ok(Exit::Done)
}
