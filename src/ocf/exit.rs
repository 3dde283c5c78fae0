//! The exit reason, as Pacemaker reads and shows it.

use std::io::Write;

use nix::errno::Errno;

use crate::types::{Failure, NO_SPACE};

/// Writes the reason in the form that Pacemaker reads: the last `ocf-exit-reason:` line on stderr.
pub fn report(failure: &Failure) {
    let line = format!("ocf-exit-reason:{}\n", exit_reason(failure));
    let _ = std::io::stderr().write_all(line.as_bytes());
}

/// The text that Pacemaker gets, and that other nodes read in the CIB.
pub fn exit_reason(failure: &Failure) -> String {
    let reason: String = failure.to_string().chars().map(|c| if c.is_control() { ' ' } else { c }).take(KEPT).collect();
    fitted(&reason)
}

/// Before version 3.0.2 Pacemaker shows only this many bytes of a reason (`EXIT_REASON_MAX_LEN` in services_linux.c).
const SHOWN: usize = 128;

/// The characters that are kept of a reason. With the summary before them, they make a thousand.
const KEPT: usize = 1000 - SHOWN;

/// Points to the full text of a long reason, whose cure an administrator must not miss. The first that fits is used.
const POINTERS: [&str; 2] = [" [full text: journalctl _UID=0 | grep pgbaton]", " [more in the log]"];

/// Ends a cause that has to be cut after all.
const ELLIPSIS: &str = " ...";

/// A path of more bytes is cut down to its file name, if the cause is too long.
const LONG_PATH: usize = 40;

/// Errors of the system that administrators can cure. They come last in a message, after the paths.
const CURABLE: [Errno; 7] =
    [Errno::ENOSPC, Errno::EACCES, Errno::EPERM, Errno::ENOENT, Errno::EROFS, Errno::ENOTDIR, Errno::EADDRINUSE];

/// Puts a summary before a long reason, which fills the part that is shown exactly. The cut then splits no sentence, and no
/// character either: versions 3.0.0 and 3.0.1 would lose the whole result, including the exit code (`pcmk__xml_parse`).
fn fitted(reason: &str) -> String {
    if reason.len() <= SHOWN {
        return reason.to_owned();
    }
    let summary = summary(reason);
    format!("{summary}{} {reason}", " ".repeat(SHOWN.saturating_sub(summary.len())))
}

/// As many whole clauses as fit. The first is the cause; if even that is too long, it is condensed.
fn summary(reason: &str) -> String {
    let cause = reason.split("; ").next().unwrap_or(reason);
    let clauses = reason.rmatch_indices("; ").map(|(at, _)| reason[..at].to_owned());
    let condensed = condensed(cause);
    let beginnings = condensed.char_indices().rev().filter(|(at, _)| *at <= SHOWN);
    let (words, characters): (Vec<_>, Vec<_>) = beginnings.partition(|(at, c)| *c == ' ' && *at > SHOWN / 4);
    let cut = words.into_iter().chain(characters).map(|(at, _)| format!("{}{ELLIPSIS}", &condensed[..at]));
    // The server's details and hints stand in parentheses, and are cut after a sentence, or left out.
    let ends = condensed.rmatch_indices(['.', '?']).filter(|(at, _)| condensed[at + 1..].starts_with(' '));
    let sentences = ends.map(|(at, _)| &condensed[..=at]).filter(|text| is_in_parentheses(text));
    let with_sentences = sentences.map(|text| format!("{text})"));
    let without_details = condensed.rmatch_indices(" (").map(|(at, _)| condensed[..at].to_owned());
    let shorter = with_sentences.chain(without_details.filter(|text| text.len() > SHOWN / 4));
    let whole = clauses.chain([condensed.clone()]).chain(shorter);
    let mut texts = whole.filter(|text| !is_in_parentheses(text)).chain(cut);
    texts.find_map(|text| with_pointer(&text, reason)).unwrap_or_default()
}

fn is_in_parentheses(beginning: &str) -> bool {
    beginning.matches('(').count() > beginning.matches(')').count()
}

/// `None` if the text does not fit. The pointer may be left out for lack of room, unless it has to tell `status` of a
/// full volume.
fn with_pointer(text: &str, reason: &str) -> Option<String> {
    let endings = if reason.contains(NO_SPACE) && !text.contains(NO_SPACE) {
        vec![format!(" [in the log: {NO_SPACE}]")]
    } else {
        POINTERS.into_iter().chain([""]).map(str::to_owned).collect()
    };
    endings.into_iter().map(|ending| format!("{text}{ending}")).find(|line| line.len() <= SHOWN)
}

/// The cause without the directories of long paths, and with the system's error first if that would still be cut off.
fn condensed(cause: &str) -> String {
    let short = |part: &str| match part.rsplit_once('/') {
        Some((_, name)) if part.starts_with('/') && part.len() > LONG_PATH => format!(".../{name}"),
        _ => part.to_owned(),
    };
    let cause: String = cause.split_inclusive(['"', ' ']).map(short).collect();
    let room = if cause.len() <= SHOWN { SHOWN } else { SHOWN - ELLIPSIS.len() };
    let is_cut_off = |words: &&str| cause.find(words).is_some_and(|at| at + words.len() > room);
    match CURABLE.map(Errno::desc).into_iter().find(is_cut_off) {
        Some(words) => format!("{words}: {cause}"),
        None => cause,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What Pacemaker shows. Slicing panics if that splits a character.
    fn shown(reason: &str) -> String {
        let line = fitted(reason);
        assert!(line.ends_with(reason), "{line}");
        line[..SHOWN].trim_end().to_owned()
    }

    #[test]
    fn what_is_shown_of_a_long_reason_ends_with_a_clause() {
        let short = "x".repeat(SHOWN);
        assert_eq!(fitted(&short), short);
        let [pointer, brief] = POINTERS;
        for word in ["the system user ", "ä ö ", "无法 ", "x 🐘🐘 "] {
            let long = word.repeat(30);
            let cause = "cannot write beside the data directory: Permission denied";
            assert_eq!(shown(&format!("{cause}; {long}")), format!("{cause}{pointer}"));
            let both = format!("{cause}; let postgres write in /var/lib/postgresql");
            assert_eq!(shown(&format!("{both}; {long}")), format!("{both}{brief}"));
            assert!(shown(&long).contains(" ...") && shown(&long.replace(' ', "").repeat(2)).contains(" ..."));
        }
    }

    #[test]
    fn neither_the_pointer_nor_a_path_displaces_the_cause() {
        let (path, wordy) = ("/volume".repeat(20), "word ".repeat(24) + "end");
        for (cause, begin) in [
            (wordy.clone(), wordy.as_str()),
            (format!("key \"{path}/server.key\" has world access"), "key \".../server.key\" has world access ["),
            (format!("cannot create {path}: Permission denied"), "cannot create .../volume: Permission denied ["),
            (format!("cannot bind: Address already in use ({wordy})"), "cannot bind: Address already in use ["),
            (format!("{wordy}: No space left on device"), "No space left on device: word word"),
        ] {
            let line = shown(&format!("{cause}; and here is the cure"));
            assert!(line.starts_with(begin), "{line}");
        }
    }

    proptest::proptest! {
        #![proptest_config(crate::types::seeded())]

        #[test]
        fn a_full_volume_is_shown(before in "[xä /;\"]{0,400}", after in "[xä /;\"]{0,400}") {
            let line = shown(&format!("{before}{NO_SPACE}{after}{}", " and more".repeat(15)));
            assert!(line.contains(NO_SPACE), "{line}");
        }
    }

    #[test]
    fn a_hint_that_does_not_fit_is_left_out_whole() {
        let error = "FATAL: could not map anonymous shared memory: Cannot allocate memory";
        let reason =
            format!("{error} (This error usually means that the request was too large; reduce shared_buffers)");
        assert_eq!(shown(&reason), format!("{error}{}", POINTERS[0]));
    }

    #[test]
    fn a_hint_keeps_the_sentences_that_fit() {
        let kept = "could not bind IPv4 address \"127.0.0.1\": Address already in use (Is another postmaster already \
                    running on port 39541?";
        assert_eq!(shown(&format!("{kept} If not, wait a few seconds and retry); FATAL")), format!("{kept})"));
    }
}
