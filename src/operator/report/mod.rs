//! `pgbaton report`: one archive about this node and its cluster, without secrets.

mod parts;

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::write::GzEncoder;
use nix::unistd::gethostname;
use serde_json::{Value, json};

use super::error::{Error, Exit, Outcome};
use super::output::Tone;
use super::time;
use crate::operator::invocation::Invocation;
use crate::survey::snapshot::is_root;
use crate::sys::now;
use crate::types::{Moment, parse_span, size};
use parts::{Report, ServerLog};

const HOUR: u64 = 3600;

/// Collect logs and diagnostics in one tar file, for a colleague or a bug report
///
/// The report has this node's view of the cluster and its logs, without passwords, rows or queries.
///
/// The command changes nothing in the cluster. See pgbaton-troubleshooting(7).
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  pgbaton report\n  pgbaton report --since '2027-01-10 02:30' --until '2027-01-10 03:30'"
)]
pub(super) struct Arguments {
    /// Start of the logs: a time, or a span like 2h [default: 6h before the end]
    #[arg(long, value_name = "TIME", value_parser = earlier)]
    since: Option<Moment>,
    /// End of the logs [default: now]
    #[arg(long, value_name = "TIME", value_parser = earlier)]
    until: Option<Moment>,
    /// The file to write [default: pgbaton-report-NODE-TIME.tar.gz]
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Include all of PostgreSQL's log, which may quote rows and queries
    #[arg(long, conflicts_with = "no_server_log")]
    full_server_log: bool,
    /// Leave out PostgreSQL's log altogether
    #[arg(long)]
    no_server_log: bool,
    /// Print the whole report as text, instead of writing a file
    #[arg(long, conflicts_with_all = ["output", "json"])]
    print: bool,
}

fn earlier(text: &str) -> Result<Moment, &'static str> {
    let ago = parse_span(text).filter(|_| text.parse::<u64>().is_err()).and_then(|span| now().checked_sub(span));
    let time = ago.or_else(|| time::earlier(text, None).map(|time| time.since_epoch));
    time.map(Moment::from).ok_or("give a time like '2027-01-10 02:00', 'yesterday 23:00' or 2h")
}

pub(super) fn run(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    if invocation.options.cib.is_some() {
        return Err(Exit::Usage.because("a report is about this node and its own CIB; leave out --cib"));
    }
    if !is_root() {
        return Err(Exit::Forbidden.because("only root can read the logs and the instance; use sudo"));
    }
    let (out, at) = (invocation.out, Moment::from(now()));
    let until = arguments.until.unwrap_or(at);
    let since = arguments.since.unwrap_or(Moment(until.0.saturating_sub(6 * HOUR)));
    if since > until {
        let why = format!("--since is after --until: {} and {} UTC; swap them", since.plain(), until.plain());
        return Err(Exit::Usage.because(why));
    }
    let node = gethostname().unwrap_or_default().to_string_lossy().replace('/', "_");
    let name = format!("pgbaton-report-{node}-{}", at.compact());
    let path = arguments.output.clone().unwrap_or_else(|| format!("{name}.tar.gz").into());
    if path.symlink_metadata().is_ok() {
        return Err(cannot_write(&path, &ErrorKind::AlreadyExists.into()));
    }
    let server_log = match (arguments.no_server_log, arguments.full_server_log) {
        (true, _) => ServerLog::Nothing,
        (_, true) => ServerLog::Full,
        _ => ServerLog::OwnMessages,
    };
    let report = Report::gather(invocation, since..=until, server_log)?;
    let readme = report.readme(&node, at);
    let files: Vec<_> = [("README.txt", &readme)].into_iter().chain(report.files()).collect();
    if arguments.print {
        files.iter().for_each(|(name, text)| out.print(Tone::Plain, &format!("==== {name}\n{text}")));
        return Ok(Exit::Done);
    }
    let bytes = write_archive(&path, &name, &files).map_err(|error| cannot_write(&path, &error))?;
    out.print(Tone::Plain, &format!("Wrote {} ({}).", path.display(), size(bytes)));
    out.say(&format!(
        "It has this node's logs from {} to {} UTC; run it on the other nodes too.",
        since.plain(),
        until.plain()
    ));
    report.gaps.iter().for_each(|gap| out.labelled(Tone::Plain, "? ", gap));
    out.labelled(Tone::Warning, "! ", &report.caution());
    let names: Value = files.iter().map(|(name, _)| *name).collect();
    let (since, until) = (since.to_string(), until.to_string());
    let object = json!({"path": path.to_string_lossy(), "bytes": bytes, "since": since, "until": until, "files": names, "gaps": report.gaps});
    out.json("report", object);
    Ok(Exit::Done)
}

fn cannot_write(path: &Path, error: &io::Error) -> Error {
    Exit::Attention.because(format!("cannot write {}: {error}; name another file with --output", path.display()))
}

/// The file is new, so it is no link that somebody has planted. Returns its length.
fn write_archive(path: &Path, directory: &str, files: &[(&str, &String)]) -> io::Result<u64> {
    let file = File::options().write(true).create_new(true).mode(0o600).open(path)?;
    let write = || {
        let mut archive = tar::Builder::new(GzEncoder::new(file, Compression::default()));
        for (name, text) in files {
            let mut header = tar::Header::new_gnu();
            header.set_size(text.len() as u64);
            header.set_mode(0o600);
            header.set_uid(0);
            header.set_gid(0);
            header.set_mtime(now().as_secs());
            archive.append_data(&mut header, Path::new(directory).join(name), text.as_bytes())?;
        }
        let file = archive.into_inner()?.finish()?;
        file.sync_all()?;
        Ok(file.metadata()?.len())
    };
    write().inspect_err(|_| drop(fs::remove_file(path)))
}
