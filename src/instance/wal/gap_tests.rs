//! Breaks in made-up WAL.

use super::*;

#[test]
fn what_is_received_in_part_is_no_break() {
    let mut writer = Writer::new(MB);
    writer.fill(5 * MB - 3 * PAGE);
    let (replayed, last) = (writer.record(200), writer.record(9 * PAGE));
    for received in [5 * MB - PAGE, 5 * MB, 5 * MB + PAGE].into_iter().rev() {
        writer.put(received, &[0; 8 * PAGE as usize]);
        for from in [4 * MB, replayed, last] {
            assert_eq!(writer.break_between(from, received, u64::MAX), None, "{from:X} to {received:X}");
        }
    }
    assert_eq!(writer.break_between(replayed, 5 * MB, u64::MAX), Some(last));
}

#[test]
fn a_replay_goes_on_over_a_switch_and_a_fork() {
    let mut writer = Writer::new(MB);
    writer.fill(4 * MB + MB / 2);
    writer.switch();
    assert_eq!(writer.break_between(4 * MB, 5 * MB - 4 * PAGE, u64::MAX), None);
    writer.fill(5 * MB + MB / 2);
    writer.fork(2);
    writer.fill(7 * MB + PAGE);
    for (from, bytes) in [(4 * MB, u64::MAX), (4 * MB, MB / 3), (5 * MB, u64::MAX), (6 * MB, 1), (writer.before, MB)] {
        assert_eq!(writer.break_between(from, writer.at, bytes), None, "{bytes} from {from:X}");
    }
}

#[test]
fn a_damaged_record_is_found_as_far_as_is_read_and_a_missing_segment_anywhere() {
    let mut writer = Writer::new(MB);
    writer.fill(5 * MB + MB / 2);
    let damaged = writer.record(200);
    writer.fill(8 * MB + PAGE);
    writer.put(damaged + 100, &[0]);
    for (from, bytes, expected) in [(4 * MB, u64::MAX, Some(damaged)), (damaged, MB, Some(damaged)), (4 * MB, MB, None)]
    {
        assert_eq!(writer.break_between(from, writer.at, bytes), expected, "{bytes} from {from:X}");
    }
    fs::remove_file(writer.path(7)).unwrap();
    assert_eq!(writer.break_between(4 * MB, writer.at, MB), Some(7 * MB));
}

#[test]
fn wal_that_only_the_server_can_read_has_no_break() {
    let mut writer = Writer::new(MB);
    writer.fill(4 * MB + PAGE / 2);
    writer.put(4 * MB + LONG_PAGE_HEADER, &[7; PAGE as usize / 2]);
    assert_eq!(writer.break_between(writer.before, writer.at, u64::MAX), None);
}

#[test]
fn a_segment_that_is_emptied_or_cannot_be_read_is_a_break() {
    let mut writer = Writer::new(MB);
    writer.fill(4 * MB + MB / 2);
    let replayed = writer.record(200);
    writer.fill(6 * MB + MB / 2);
    fs::remove_file(writer.path(5)).unwrap();
    fs::create_dir(writer.path(5)).unwrap();
    assert!(writer.break_between(replayed, writer.at, u64::MAX).is_some_and(|at| at > replayed));
    fs::write(writer.path(4), "").unwrap();
    assert_eq!(writer.break_between(replayed, writer.at, u64::MAX), Some(replayed));
}

#[test]
fn a_last_record_that_began_in_the_segment_before_is_no_break() {
    let mut writer = Writer::new(MB);
    writer.fill(5 * MB - PAGE);
    writer.record(2 * PAGE);
    assert_eq!(writer.break_between(5 * MB, writer.at, MB), None);
}

/// A restarted server takes the break for the end.
#[test]
fn whole_records_in_a_later_segment_show_that_the_end_is_none() {
    let mut writer = Writer::new(MB);
    writer.fill(5 * MB + MB / 2);
    let damaged = writer.record(200);
    writer.fill(8 * MB + MB / 2);
    let torn = writer.record(200);
    writer.fill(8 * MB + 3 * MB / 4);
    recycle(&writer, 4, 9);
    assert_eq!(writer.break_between(damaged, damaged, MB), None, "it was received meanwhile");
    writer.put(torn + 100, &[0]);
    assert_eq!(writer.break_between(torn, torn, MB), None);
    writer.put(damaged + 100, &[0]);
    let (kind, at) = (Kind { segment_size: MB, system: None }, |end| Position { timeline: Timeline(1), end: Lsn(end) });
    let found =
        || break_in(writer.home.path(), Unreplayed { from: Lsn(damaged), until: at(damaged), kind }, MB).unwrap();
    assert_eq!(found(), Some((Lsn(damaged), at(torn))));
    fs::remove_file(writer.path(6)).unwrap();
    assert_eq!(found(), Some((Lsn(damaged), at(torn))));
}

#[test]
fn what_a_promotion_has_given_up_shows_no_break_under_its_new_name() {
    let mut writer = Writer::new(MB);
    writer.fill(4 * MB + MB / 2);
    let (fork, before) = (writer.at, writer.before);
    writer.fill(5 * MB + MB / 2);
    (writer.at, writer.before) = (fork, before);
    writer.fork(2);
    writer.record(200);
    fs::rename(writer.path_of(1, 5), writer.path(5)).unwrap();
    assert_eq!(writer.break_between(writer.at, writer.at, MB), None);
}
