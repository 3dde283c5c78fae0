//! The file of the notes, and what a failure to read or write it means.
//!
//! No such failure fails an action: a failed `stop` has the node fenced, and a failed `monitor` ends a primary that serves
//! its clients. The rules allow for missing notes, since a boot erases them, but they believe the notes that they find.
//! So a file that cannot be replaced is overwritten, which needs no free space. If that fails too, and a note that safety
//! depends on has changed, only the notes that cannot be found out again are kept. Failing that, the file is removed.
//!
//! Notes in a newer format, or malformed ones, are dropped with a warning, except for the field of [`Lasting`].

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::fcntl::{FallocateFlags, OFlag, fallocate};
use nix::unistd::geteuid;
use serde::Deserialize;

use super::{Notes, Version};
use crate::agent::event::Event;
use crate::agent::steps::server::notes::Postmaster;
use crate::agent::timer::Timer;
use crate::sys::{Memo, ms_since_boot, repeats, replace_atomically, write_new};

/// What must keep its name and form in every format. Without it a primary that was downgraded could not prove that the agent
/// promoted it, and might stop disqualifying the standbys that fall behind.
#[derive(Default, Deserialize)]
struct Lasting {
    promoted_server: Option<Postmaster>,
}

/// The notes in a text, unless they are malformed or in another format.
fn parse(text: &str) -> Option<Notes> {
    serde_json::from_str::<Notes>(text).ok().filter(|notes| notes.version == Version::default())
}

/// A monitor loads the notes two dozen times.
static LAST: Memo<Notes> = Memo::empty();

/// The file in which the notes of one resource are kept.
#[derive(Debug)]
pub struct Notebook {
    path: PathBuf,
}

impl Notebook {
    pub fn new(directory: &Path, resource: &str) -> Self {
        Notebook { path: directory.join(format!("pgbaton-{resource}.json")) }
    }

    /// Reads the notes; missing ones are empty.
    pub fn load(&self) -> Notes {
        let interpret = |text: &str| {
            let notes = parse(text);
            if notes.is_none() && !text.is_empty() {
                log::warn!("{} is in no known format; continuing with empty notes", self.path.display());
            }
            notes.unwrap_or_else(|| {
                let Lasting { promoted_server } = serde_json::from_str(text).unwrap_or_default();
                let mut notes = Notes::default();
                notes.origin.note_promoted_server(promoted_server);
                notes
            })
        };
        LAST.read(&self.path, interpret).unwrap_or_default()
    }

    /// Writes the notes when they differ from `before`.
    pub fn save(&self, notes: &Notes, before: &Notes) {
        if notes == before {
            return;
        }
        let Err(cause) = self.write(notes) else { return };
        let path = self.path.display();
        if notes.safety() == before.safety() {
            return log::warn!("cannot write {path}: {cause}; continuing without it");
        }
        let fewest = Notes { origin: notes.origin.clone(), presence: notes.presence.clone(), ..Notes::default() };
        let left = match self.write(&fewest).or_else(|_| fs::remove_file(&self.path)) {
            Err(_) if self.path.exists() => "outdated",
            _ => "incomplete",
        };
        log::error!(
            "cannot write {path}: {cause}; with {left} notes, a standby that lacks WAL may not be disqualified; make \
             that directory writable, or free space there"
        );
    }

    /// Reads, changes and writes the notes.
    pub fn change(&self, change: impl FnOnce(&mut Notes)) {
        let before = self.load();
        let mut notes = before.clone();
        change(&mut notes);
        self.save(&notes, &before);
    }

    /// Drops the notes that the event makes obsolete.
    pub fn forget_on(&self, event: Event) {
        self.change(|notes| notes.forget_on(event));
    }

    /// Whether this timer has run for `pause`, or was never started. If so, it starts again.
    pub fn restart_if_due(&self, timer: fn(&mut Notes) -> &mut Option<Timer>, pause: Duration) -> bool {
        let is_due = timer(&mut self.load()).is_none_or(|last| last.has_run(pause));
        if is_due {
            self.change(|notes| *timer(notes) = Some(Timer::now()));
        }
        is_due
    }

    /// Before a monitor, whose warnings are logged only when they begin to apply and when they end.
    pub fn omit_known_warnings(&self) {
        repeats::omit_warnings(self.load().logged.known_warnings());
    }

    /// After that monitor.
    pub fn note_warnings(&self) {
        let seen = repeats::take_warnings();
        self.change(|notes| {
            for ended in notes.logged.take_in(seen, ms_since_boot()) {
                log::info!("this warning has ended, after {} monitors: {}", ended.monitors, ended.text);
            }
        });
    }

    fn write(&self, notes: &Notes) -> io::Result<()> {
        let text = serde_json::to_string(notes)?;
        let file = self.replace(&text).or_else(|cause| self.overwrite(&text).map_err(|_| cause))?;
        LAST.remember(file, notes.clone());
        Ok(())
    }

    fn replace(&self, text: &str) -> io::Result<File> {
        self.path.parent().map_or(Ok(()), fs::create_dir_all)?;
        let temporary = self.path.with_extension(format!("{}.tmp", std::process::id()));
        replace_atomically(&self.path, &temporary, |new| write_new(new, 0o600, text.as_bytes()))
            .inspect_err(|_| drop(fs::remove_file(&temporary)))
    }

    /// One write into space that is already allocated. Blanks cover the rest of a longer text.
    fn overwrite(&self, text: &str) -> io::Result<File> {
        let flags = OFlag::O_NOFOLLOW | OFlag::O_NONBLOCK;
        let mut file = File::options().write(true).custom_flags(flags.bits()).open(&self.path)?;
        let found = file.metadata()?;
        if found.uid() != geteuid().as_raw() || found.nlink() != 1 {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        let (mut bytes, length) = (text.as_bytes().to_vec(), found.len().try_into().map_err(io::Error::other)?);
        if bytes.len() > length {
            fallocate(
                &file,
                FallocateFlags::FALLOC_FL_KEEP_SIZE,
                0,
                bytes.len().try_into().map_err(io::Error::other)?,
            )?;
        } else {
            bytes.resize(length, b' ');
        }
        file.write_all(&bytes).map(|()| file)
    }
}
