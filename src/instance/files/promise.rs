//! The newest timeline that the agent created or was about to create by a promotion, and the last one that an
//! administrator was seen to create.
//!
//! The record in the cluster configuration is written by the new primary's first monitor, and reservations are lost
//! with the nodes. If all nodes lose power before that, this file distinguishes the agent's timeline from one created
//! manually. It is `<data directory>.timeline`, with the text `1 <timeline or -> [own=<timeline>]
//! [byhand=<timeline>@<lsn>[#<id>]] [wrote=<timeline>,<lsn>,<directory>]`. The 1 is the format's version, `own` is the
//! timeline of this node's own promotion, and `wrote` is where that directory was seen to start taking writes on
//! another node's timeline. An older agent ignores words it does not know, and drops them when it rewrites the file.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Once;

use nix::fcntl::{AT_FDCWD, AtFlags};
use nix::unistd::{AccessFlags, faccessat};

use super::as_owner::{self, AsOwnerError};
use super::io::{beside, read_if_there, replace};
use super::layout::identity;
use crate::instance::Instance;
use crate::sys::Deadline;
use crate::types::{History, Position, Stretch, Timeline};

/// The contents of the file. Anything missing or unreadable is `None`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Promise {
    timeline: Option<Timeline>,
    own: Option<Timeline>,
    by_hand: Option<History>,
    wrote: Option<(Position, String)>,
}

/// The newest timeline that the cluster created, or was about to create.
pub fn promised_timeline(instance: &Instance) -> Option<Timeline> {
    read(instance.data_directory()).timeline
}

/// The last timeline that the agent created, or was about to create, by promoting this node.
pub fn own_timeline(instance: &Instance) -> Option<Timeline> {
    read(instance.data_directory()).own
}

/// The last timeline that an administrator was seen to create on this instance.
pub fn timeline_by_hand(instance: &Instance) -> Option<Stretch> {
    read(instance.data_directory()).by_hand.map(|history| history.last())
}

/// Where this instance was seen to start taking writes on another node's timeline. It does not apply to a later copy at
/// the same path.
pub fn wrote_on(instance: &Instance) -> Option<Position> {
    let (from, of) = read(instance.data_directory()).wrote?;
    (of == directory(instance.data_directory())?).then_some(from)
}

/// Records or clears the position that [`wrote_on`] returns.
pub fn note_wrote_on(instance: &Instance, from: Option<Position>, deadline: Deadline) -> Result<(), AsOwnerError> {
    let data = instance.data_directory().to_owned();
    change_promise(instance, move |promise| promise.wrote = from.zip(directory(&data)), deadline)
}

/// Records a timeline of the cluster, durably and atomically.
pub fn promise_timeline(instance: &Instance, timeline: Timeline, deadline: Deadline) -> Result<(), AsOwnerError> {
    change_promise(instance, move |promise| promise.timeline = Some(timeline), deadline)
}

/// Like [`promise_timeline`], for a timeline that this node is about to create.
pub fn promise_own_timeline(instance: &Instance, timeline: Timeline, deadline: Deadline) -> Result<(), AsOwnerError> {
    let (timeline, own) = (Some(timeline), Some(timeline));
    change_promise(instance, move |promise| (promise.timeline, promise.own) = (timeline, own), deadline)
}

/// Records or clears a timeline that an administrator created.
pub fn note_timeline_by_hand(
    instance: &Instance,
    made: Option<Stretch>,
    deadline: Deadline,
) -> Result<(), AsOwnerError> {
    change_promise(instance, move |promise| promise.by_hand = made.map(History::of_stretch), deadline)
}

/// Whether the instance's system user may write beside the data directory.
pub fn may_write_beside(instance: &Instance, deadline: Deadline) -> Result<bool, AsOwnerError> {
    let path = promise_path(instance.data_directory());
    let parent = path.parent().unwrap_or(Path::new("/")).to_owned();
    let wanted = AccessFlags::W_OK | AccessFlags::X_OK;
    // Checked for the effective user, because the thread changes only that.
    as_owner::run(instance, move || Ok(faccessat(AT_FDCWD, &parent, wanted, AtFlags::AT_EACCESS).is_ok()), deadline)
}

fn change_promise(
    instance: &Instance,
    change: impl FnOnce(&mut Promise) + Send + 'static,
    deadline: Deadline,
) -> Result<(), AsOwnerError> {
    let data = instance.data_directory().to_owned();
    let work = move || {
        let mut promise = read(&data);
        change(&mut promise);
        write(&data, &promise)
    };
    as_owner::run(instance, work, deadline)
}

fn promise_path(data: &Path) -> PathBuf {
    beside(data, ".timeline")
}

/// The identity of the directory, as one word.
fn directory(data: &Path) -> Option<String> {
    Some(identity(data)?.replace(' ', "-"))
}

fn read(data: &Path) -> Promise {
    static TOLD: Once = Once::new();
    match read_if_there(&promise_path(data)) {
        Ok(text) => parse(&text.unwrap_or_default()),
        Err(why) => {
            TOLD.call_once(|| log::warn!("{why}; only the cluster's records tell who has created a timeline"));
            Promise::default()
        }
    }
}

fn write(data: &Path, promise: &Promise) -> io::Result<()> {
    let timeline = promise.timeline.map_or_else(|| "-".to_owned(), |timeline| timeline.to_string());
    let own = promise.own.map_or_else(String::new, |own| format!(" own={own}"));
    let by_hand = promise.by_hand.as_ref().map_or_else(String::new, |made| format!(" byhand={made}"));
    let wrote =
        promise.wrote.as_ref().map_or_else(String::new, |(at, of)| format!(" wrote={},{},{of}", at.timeline, at.end));
    let text = format!("1 {timeline}{own}{by_hand}{wrote}\n");
    replace(&promise_path(data), &beside(data, ".timeline.new"), 0o600, text.as_bytes())
}

/// A later version may append more words.
fn parse(text: &str) -> Promise {
    let mut words = text.split_whitespace();
    if words.next().is_none_or(|version| version.parse::<u32>().is_err()) {
        return Promise::default();
    }
    let timeline = words.next().and_then(|word| word.parse().ok());
    let own = words.clone().find_map(|word| word.strip_prefix("own=")?.parse().ok());
    let wrote = words.clone().find_map(|word| {
        let mut parts = word.strip_prefix("wrote=")?.split(',');
        let from = Position { timeline: parts.next()?.parse().ok()?, end: parts.next()?.parse().ok()? };
        Some((from, parts.next()?.to_owned()))
    });
    let by_hand = words.find_map(|word| word.strip_prefix("byhand=")?.parse().ok());
    Promise { timeline, own, by_hand, wrote }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_promise_is_read_as_it_was_written() {
        let directory = tempfile::tempdir().unwrap();
        let data = directory.path().join("main");
        let (path, temporary) = (directory.path().join("main.timeline"), directory.path().join("main.timeline.new"));
        fs::write(&temporary, "1 7").unwrap();
        let made: History = "3@0/500#a".parse().unwrap();
        for (timeline, own, by_hand, text) in [
            (Some(2), None, None, "1 2\n"),
            (Some(3), Some(2), None, "1 3 own=2\n"),
            (Some(12), Some(12), Some(made.clone()), "1 12 own=12 byhand=3@0/500#000000000000000a\n"),
            (None, None, Some(made), "1 - byhand=3@0/500#000000000000000a\n"),
            (None, None, None, "1 -\n"),
        ] {
            let promise = Promise { timeline: timeline.map(Timeline), own: own.map(Timeline), by_hand, wrote: None };
            write(&data, &promise).unwrap();
            assert_eq!((fs::read_to_string(&path).unwrap().as_str(), read(&data)), (text, promise));
        }
        assert!(!temporary.exists());
    }

    #[test]
    fn what_another_version_wrote_is_read_for_what_is_known_in_it() {
        let later = parse("2 5 color=blue byhand=3@0/500 and more");
        assert_eq!((later.timeline, later.by_hand.unwrap().to_string()), (Some(Timeline(5)), "3@0/500".to_owned()));
        for text in ["", "1", "1 0", "x 5", "1 -5", "1 - byhand=3", "x 5 byhand=3@0/500"] {
            assert_eq!(parse(text), Promise::default(), "{text}");
        }
    }
}
