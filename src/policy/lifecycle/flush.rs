//! Does this primary's WAL still reach the disk?
//!
//! If not, no commit returns, while logins and reads may keep working. A slow disk is different: it makes progress.
//!
//! | in all monitors for a while | another node has all of it | verdict |
//! |---|---|---|
//! | nothing is to be flushed, nobody waits for it, or the flush position has moved | | it does |
//! | else, for less than [`HANGS`] | | it may |
//! | else | no | it does not, and nobody can take over |
//! | else | yes | it does not: the other node takes over |

use std::time::Duration;

/// How long a disk may complete no write. A path or replica switch, or a freeze for a backup, usually takes less, and a
/// failover costs more than waiting it out.
pub const HANGS: Duration = Duration::from_secs(30);

/// What a monitor saw while a flush was awaited: the server's identity and its flush position.
pub type Seen = ((i32, u64), u64);

/// The current observation, and since when it has been unchanged, in milliseconds since boot.
#[must_use]
pub fn since(before: Option<(Seen, u64)>, now: Option<Seen>, now_ms: u64) -> Option<(Seen, u64)> {
    let now = now?;
    // A time in the future was noted before a reboot.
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
