//! Whether the source can be copied, for a clone that will have no old directory to put back.
//!
//! Only a whole copy would prove that, and take as long again. So a base backup is begun and called off: before its
//! first byte the server has made its checkpoint, accepted the compression, and walked all directories for its estimate.

use std::io::{BufRead, BufReader, Read};
use std::process::Stdio;
use std::time::Duration;

use super::complaints::Complaints;
use super::rewind::source_files::obstacle_to_clone;
use super::source::Source;
use crate::instance::Instance;
use crate::sys::{Background, Deadline, Owner};
use crate::types::Transfer;

/// For a listing of the source's files, and for its checkpoint and estimate.
const LONG: Duration = Duration::from_mins(15);
const SHORT: Duration = Duration::from_secs(5);

/// What `pg_basebackup` says once the server has answered with several tablespaces, which is as good as a first byte.
const HAS_TABLESPACES: &str = "single tablespace to stdout";

pub(super) fn refuse_unless_it_sends(
    source: &Source,
    instance: &Instance,
    owner: &Owner,
    transfer: &Transfer,
) -> Result<(), String> {
    let ask = |sql: &str| source.ask(instance, owner, sql, Deadline::after(LONG));
    if let Some(why) = obstacle_to_clone(&ask, instance.data_directory()) {
        return Err(why);
    }
    let program = source.program(instance, owner, "pg_basebackup").args(["--dbname", &source.conninfo()]);
    let program = program.args(["--format=tar", "--pgdata=-", "--wal-method=none", "--checkpoint=fast", "--progress"]);
    // It cannot add a manifest to what the server has compressed.
    let program = program.arg("--no-password").args(transfer.compression.as_ref().map(|_| "--no-manifest"));
    let mut command = program.args(Transfer { max_rate: None, ..transfer.clone() }.options()).command();
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().map_err(|cause| format!("cannot start pg_basebackup: {cause}"))?;
    let (stdout, stderr) = (child.stdout.take(), child.stderr.take());
    let said = Background::begin(move || {
        let mut complaints = Complaints::default();
        for line in stderr.into_iter().flat_map(|pipe| BufReader::new(pipe).split(b'\n').map_while(Result::ok)) {
            complaints.hear(&String::from_utf8_lossy(&line));
        }
        complaints.text().to_owned()
    });
    let first_byte = Background::begin(move || stdout.is_some_and(|mut pipe| pipe.read_exact(&mut [0]).is_ok()));
    let sends = first_byte.wait(Deadline::after(LONG));
    // It has said why it fails before its output ends.
    let _ = child.kill();
    let _ = child.wait();
    let why = said.wait(Deadline::after(SHORT)).unwrap_or_default();
    match sends {
        Some(true) => Ok(()),
        Some(false) if why.contains(HAS_TABLESPACES) => Ok(()),
        Some(false) => Err(format!("a trial of pg_basebackup failed: {why}")),
        None => Err(format!("a trial of pg_basebackup got nothing in {} s", LONG.as_secs())),
    }
}
