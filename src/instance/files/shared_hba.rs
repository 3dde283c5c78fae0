//! `pg_hba.conf` as the parameter `hba` gives it. All files are handled as the instance's system user.
//!
//! | file beside it | holds |
//! |---|---|
//! | `.own` | the node's own file, which comes back when the parameter is removed |
//! | `.previous` | the file before a change, until the agent has logged in after it |

use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::as_owner;
use super::io::{beside, read_bytes, remove_file, replace};
use crate::instance::Instance;
use crate::sys::Deadline;
use crate::types::SharedHba;

const HEAD: &str = "# Written by pgbaton, which undoes changes. Use pgbaton hba edit; see pgbaton-hba(7).\n";
const OWN: &str = ".own";
const PREVIOUS: &str = ".previous";
const LONGEST: u64 = 1 << 20;

/// The file and those beside it, as they were read.
#[derive(Clone, Debug)]
pub struct HbaFiles {
    /// With links resolved.
    pub path: PathBuf,
    present: Vec<u8>,
    own: Option<Vec<u8>>,
    previous: Option<Vec<u8>>,
}

impl HbaFiles {
    pub fn read(instance: &Instance, path: &Path, deadline: Deadline) -> Result<Self, String> {
        let named = path.to_owned();
        let work = move || {
            let path = named.canonicalize().unwrap_or(named);
            let [present, own, previous] = ["", OWN, PREVIOUS].map(|suffix| read(&beside(&path, suffix)));
            Ok(HbaFiles { present: present?.unwrap_or_default(), own: own?, previous: previous?, path })
        };
        as_owner::run(instance, work, deadline).map_err(|error| format!("cannot read {}: {error}", path.display()))
    }

    pub fn rules(&self) -> SharedHba {
        rules_in(&self.present)
    }

    /// Like `rules`, if an agent has written them.
    pub fn shared_rules(&self) -> Option<SharedHba> {
        is_shared(&self.present).then(|| self.rules())
    }

    /// Whether the agent has yet to log in after a change.
    pub fn is_on_trial(&self) -> bool {
        self.previous.is_some()
    }

    /// The content that the file should have, if that is another.
    pub fn due(&self, shared: &SharedHba) -> Option<Vec<u8>> {
        let wanted = match shared.0[..] {
            [] => self.own.clone().filter(|_| is_shared(&self.present))?,
            _ => format!("{HEAD}{}", shared.text()).into_bytes(),
        };
        (wanted != self.present).then_some(wanted)
    }

    /// Replaces the file, on trial.
    pub fn install(&self, instance: &Instance, content: Vec<u8>, deadline: Deadline) -> Result<(), String> {
        self.change(instance, deadline, move |files| {
            if !is_shared(&files.present) && !files.present.is_empty() {
                files.write(OWN, &files.present)?;
            }
            if !files.is_on_trial() {
                files.write(PREVIOUS, &files.present)?;
            }
            files.write("", &content)
        })
    }

    /// Makes the file the one from before the trial, or the one on trial again.
    pub fn put_back(&self, instance: &Instance, previous: bool, deadline: Deadline) -> Result<(), String> {
        self.change(instance, deadline, move |files| {
            files.write("", files.previous.as_ref().filter(|_| previous).unwrap_or(&files.present))
        })
    }

    /// Ends the trial with the file as it is now.
    pub fn end_trial(&self, instance: &Instance, deadline: Deadline) -> Result<(), String> {
        self.change(instance, deadline, |files| {
            if read(&files.path)? == files.own {
                remove_file(&beside(&files.path, OWN))?;
            }
            remove_file(&beside(&files.path, PREVIOUS))
        })
    }

    fn change(
        &self,
        instance: &Instance,
        deadline: Deadline,
        work: impl FnOnce(&Self) -> io::Result<()> + Send + 'static,
    ) -> Result<(), String> {
        let files = self.clone();
        as_owner::run(instance, move || work(&files), deadline)
            .map_err(|error| format!("cannot replace {}: {error}", self.path.display()))
    }

    fn write(&self, suffix: &str, content: &[u8]) -> io::Result<()> {
        let mode = fs::metadata(&self.path).map_or(0o600, |found| found.mode() & 0o666);
        replace(&beside(&self.path, suffix), &beside(&self.path, ".pgbaton-new"), mode, content)
    }
}

pub fn rules_in(content: &[u8]) -> SharedHba {
    SharedHba::of_file(&String::from_utf8_lossy(content))
}

/// When a file was last changed in any way.
pub fn changed_at(path: &Path) -> Option<(i64, i64)> {
    fs::metadata(path).ok().map(|found| (found.ctime(), found.ctime_nsec()))
}

/// Somebody may have put a line before the agent's.
fn is_shared(content: &[u8]) -> bool {
    String::from_utf8_lossy(content).contains(HEAD)
}

fn read(path: &Path) -> io::Result<Option<Vec<u8>>> {
    match read_bytes(path, LONGEST) {
        Ok(content) if content.len() as u64 == LONGEST => Err(ErrorKind::FileTooLarge.into()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        content => content.map(Some),
    }
}
