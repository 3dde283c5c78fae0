//! When does a standby count as having lost its stream? Only then is it repaired, or stands for election by itself.
//!
//! | monitors in a row that found no stream | the stream |
//! |---|---|
//! | none or one | may come back: a receiver retries every few seconds, and the address moves with the primary |
//! | two or more | is lost |

/// How many monitors in a row must find no stream.
const LOST_AFTER: u32 = 2;

/// The count stops here, so that the notes are not rewritten by every monitor.
const MOST: u32 = 9;

/// How many monitors in a row have found no stream, including this one.
pub fn monitors_without(before: u32, streams: bool) -> u32 {
    if streams { 0 } else { before.saturating_add(1).min(MOST) }
}

/// Whether the stream is lost after this many monitors without it.
pub fn is_lost(monitors: u32) -> bool {
    monitors >= LOST_AFTER
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stream_is_lost_at_the_second_monitor_without_it() {
        for (before, streams, expected) in [
            (0, false, (1, false)),
            (1, false, (2, true)),
            (9, false, (9, true)),
            (u32::MAX, false, (9, true)),
            (9, true, (0, false)),
        ] {
            let monitors = monitors_without(before, streams);
            assert_eq!((monitors, is_lost(monitors)), expected, "{before} {streams}");
        }
    }
}
