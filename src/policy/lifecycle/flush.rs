//! Does the WAL of this primary still get to disk?
//!
//! Where it does not, no commit comes back, while logins and reads may go on for ever. A slow disk is something else: it moves.
//!
//! | in all monitors for a while | another node has all of it | verdict |
//! |---|---|---|
//! | nothing is to be flushed, nobody waits for it, or the end of what is on disk has moved | | it does |
//! | else, for less than [`HANGS`] | | it may |
//! | else | no | it does not, and nobody can go on |
//! | else | yes | it does not: the other one goes on |

use std::time::Duration;

/// How long a disk may bring nothing to an end. Storage that changes over to another path or copy, or is frozen for a backup, mostly
/// takes less, and a failover costs more than the rest of that.
pub const HANGS: Duration = Duration::from_secs(30);

/// What one monitor has seen of WAL for which somebody waits: the server, and the end of what is on disk.
pub type Seen = ((i32, u64), u64);

/// Since when the same is seen: what was seen before, what is seen now, and the time, in milliseconds since boot.
#[must_use]
pub fn since(before: Option<(Seen, u64)>, now: Option<Seen>, now_ms: u64) -> Option<(Seen, u64)> {
    let now = now?;
    // What seems to come from the future was noted before a boot.
    before.filter(|(seen, since)| *seen == now && *since <= now_ms).or(Some((now, now_ms)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_hangs_as_long_as_the_same_is_seen() {
        let seen: Seen = ((1, 1), 100);
        for (before, now, expected) in [
            (None, None, None),
            (None, Some(seen), Some((seen, 90))),
            (Some((seen, 50)), Some(seen), Some((seen, 50))),
            (Some((seen, 50)), None, None),
            (Some((seen, 91)), Some(seen), Some((seen, 90))),
        ] {
            assert_eq!(since(before, now, 90), expected, "{before:?} {now:?}");
        }
        for moved in [((2, 1), 100), ((1, 1), 101)] {
            assert_eq!(since(Some((seen, 50)), Some(moved), 90), Some((moved, 90)), "{moved:?}");
        }
    }
}
