use super::super::sending::tests::{look, sender};
use super::super::target::tests::{ON, any, node, nodes};
use super::*;

/// A primary with the standbys `a` and `b`, of which the setting names some.
#[derive(Default)]
struct Primary {
    is_strict: bool,
    hands_over: bool,
    awaits_replay: bool,
    named: &'static str,
    tracks: BTreeMap<NodeName, Track>,
    ranks: BTreeMap<NodeName, Rank>,
    leaving: Nodes,
    running: Option<Nodes>,
    overdue: Option<Lsn>,
    stalled: Option<Lsn>,
}

impl Primary {
    fn naming(named: &'static str) -> Self {
        Primary { named, ..Primary::default() }
    }

    /// The standings of `a` and `b` at a look after so many seconds, two after the previous one.
    fn at(&mut self, seconds: u64, end: u64, senders: &[Sender]) -> [Option<Out>; 2] {
        let (setting, now) = (any(1, self.named), 1_000_000 + seconds * 1000);
        let look = Look { awaits_replay: self.awaits_replay, ..look(&setting, end, senders) };
        for node in nodes::<Vec<_>>("ab") {
            let track = Track::after(self.tracks.get(&node), &node, &look, (now - 2000, now));
            self.tracks.insert(node, track);
        }
        let Primary { tracks, ranks, leaving, running, overdue, .. } = &*self;
        let (named, running, overdue) = (&setting.names, running.as_ref(), *overdue);
        let standings = judge(Facts {
            hands_over: self.hands_over,
            wish: &Wish { is_strict: self.is_strict, ..ON },
            look: &look,
            named,
            tracks,
            ranks,
            leaving,
            running,
            overdue,
            stalled: self.stalled,
            now,
        });
        ["a", "b"].map(|name| standings[&node(name)].clone())
    }
}

#[test]
fn a_named_standby_is_missed_after_the_timeout_or_at_once_if_it_is_stopped() {
    let (mut primary, only_a) = (Primary::naming("ab"), [sender("a", 5)]);
    assert_eq!(primary.at(0, 5, &[sender("a", 5), sender("b", 5)]), [None, None]);
    assert_eq!(primary.at(2, 5, &only_a), [None, None]);
    assert_eq!(primary.at(9, 5, &only_a), [None, None]);
    assert_eq!(primary.at(10, 5, &only_a), [None, Some(Out::Missing)]);
    let mut primary = Primary { running: Some(Nodes::new()), ..Primary::naming("ab") };
    assert_eq!(primary.at(0, 5, &only_a), [None, Some(Out::Stopped)], "a sender outweighs Pacemaker's view");
    primary.stalled = Some(Lsn(9));
    assert_eq!(primary.at(1, 9, &only_a)[0], Some(Out::Stopped), "unless commits wait for it");
    assert_eq!(primary.at(1, 9, &[sender("a", 9)])[0], None);
    (primary.named, primary.stalled) = ("", None);
    assert_eq!(primary.at(2, 5, &only_a)[0], Some(Out::Stopped), "but does not suffice to join");
}

#[test]
fn an_administrator_or_a_namesake_takes_a_standby_out_at_once() {
    let both = [sender("a", 5), sender("b", 5)];
    let mut primary =
        Primary { leaving: nodes("a"), ranks: [(node("b"), Rank::Excluded)].into(), ..Primary::naming("ab") };
    assert_eq!(primary.at(0, 5, &both), [Some(Out::Leaving), Some(Out::Excluded)]);
    assert_eq!(Primary::naming("").at(0, 5, &[sender("a", 6)])[0], Some(Out::Diverged));
    let three = [sender("a", 5), sender("A", 5), sender("b", 5)];
    assert_eq!(Primary::naming("ab").at(0, 5, &three), [Some(Out::Doubtful(vec![97, 65])), None]);
}

#[test]
fn an_overdue_commit_is_blamed_on_who_lacks_it_or_under_remote_apply_has_not_replayed_it() {
    let paused = Sender { replayed: Some(Lsn(5)), ..sender("a", 9) };
    let catching_up = Sender { state: SenderState::Catchup, ..sender("a", 9) };
    for (awaits_replay, senders, expected) in [
        (false, vec![paused.clone(), sender("b", 5)], [None, Some(Out::HoldsUp)]),
        (false, vec![paused.clone()], [None, Some(Out::Missing)]),
        (false, vec![catching_up, sender("b", 9)], [Some(Out::HoldsUp), None]),
        (true, vec![paused.clone(), sender("b", 9)], [Some(Out::HoldsUp), None]),
        (true, vec![paused, sender("b", 5)], [Some(Out::HoldsUp), Some(Out::HoldsUp)]),
    ] {
        let mut primary = Primary { awaits_replay, overdue: Some(Lsn(9)), ..Primary::naming("ab") };
        assert_eq!(primary.at(0, 9, &senders), expected);
    }
}

#[test]
fn a_standby_that_stays_far_behind_is_dropped_unless_it_is_needed() {
    let (end, mut primary) = (FAR + 6, Primary::naming("ab"));
    assert_eq!(primary.at(0, end, &[sender("a", end), sender("b", 5)]), [None, None]);
    assert_eq!(primary.at(10, end, &[sender("a", end), sender("b", 5)]), [None, Some(Out::Behind)]);
    primary.leaving = nodes("a");
    assert_eq!(primary.at(12, end, &[sender("a", end), sender("b", 5)]), [Some(Out::Leaving), None]);
}

#[test]
fn a_standby_that_is_far_behind_is_needed_beside_one_that_is_no_better() {
    for others in [vec![], vec![sender("b", 4)]] {
        let (end, mut primary, senders) = (FAR + 6, Primary::naming("ab"), [vec![sender("a", 5)], others].concat());
        primary.at(0, end, &[sender("a", 5), sender("b", 4)]);
        assert_eq!(primary.at(10, end, &senders), [None, None]);
    }
}

#[test]
fn a_standby_joins_when_it_has_replayed_what_existed_and_later_after_each_loss() {
    let mut primary = Primary::naming("");
    assert_eq!(primary.at(0, 9, &[sender("a", 5)]), [Some(Out::Joining), Some(Out::Missing)]);
    assert_eq!(primary.at(2, 20, &[Sender { state: SenderState::Catchup, ..sender("a", 9) }])[0], Some(Out::Joining));
    assert_eq!(primary.at(3, FAR + 10, &[sender("a", 9)])[0], Some(Out::Joining));
    assert_eq!(primary.at(4, 20, &[sender("a", 9)])[0], None);
    let mut now = 4;
    for probation in [5, 10, 20, 40, 60, 60] {
        primary.tracks.get_mut(&node("a")).unwrap().note_dropped(&Out::HoldsUp, Lsn(20), 1_000_000 + now * 1000);
        now += probation;
        assert_eq!(primary.at(now - 1, 20, &[sender("a", 20)])[0], Some(Out::Joining), "{probation}");
        assert_eq!(primary.at(now, 20, &[sender("a", 19)])[0], Some(Out::Joining));
        assert_eq!(primary.at(now, 20, &[sender("a", 20)])[0], None, "{probation}");
    }
}

#[test]
fn strict_commits_do_not_wait_for_the_end_of_a_probation() {
    let mut primary = Primary { is_strict: true, ..Primary::naming("b") };
    primary.at(0, 5, &[sender("a", 5), sender("b", 5)]);
    primary.tracks.get_mut(&node("a")).unwrap().note_dropped(&Out::HoldsUp, Lsn(5), 1_000_000);
    assert_eq!(primary.at(1, 5, &[sender("a", 5), sender("b", 5)]), [Some(Out::Joining), None]);
    primary.running = Some(nodes("a"));
    assert_eq!(primary.at(2, 5, &[sender("a", 5)]), [None, Some(Out::Stopped)]);
}

#[test]
fn a_successor_counts_as_soon_as_it_streams() {
    let (ranks, replaying) =
        ([(node("b"), Rank::Excluded)].into(), Sender { replayed: Some(Lsn(1)), ..sender("a", 5) });
    let (mut primary, senders) = (Primary { ranks, ..Primary::naming("") }, [replaying, sender("b", 5)]);
    assert_eq!(primary.at(0, 5, &senders), [Some(Out::Joining), Some(Out::Excluded)]);
    primary.hands_over = true;
    assert_eq!(primary.at(0, 5, &senders), [None, None]);
    primary.leaving = nodes("b");
    assert_eq!(primary.at(0, 5, &senders), [None, Some(Out::Excluded)]);
}

#[test]
fn an_excluded_successor_is_dropped_like_any_other() {
    let ranks = [(node("a"), Rank::Excluded)].into();
    let mut primary = Primary { ranks, hands_over: true, overdue: Some(Lsn(9)), ..Primary::naming("a") };
    assert_eq!(primary.at(0, 9, &[sender("a", 5)])[0], Some(Out::HoldsUp));
}

#[test]
fn strict_commits_do_not_wait_for_a_stop_that_was_called_off() {
    let mut primary =
        Primary { is_strict: true, leaving: nodes("b"), running: Some(nodes("b")), ..Primary::naming("a") };
    assert_eq!(primary.at(0, 5, &[sender("a", 5), sender("b", 5)]), [None, Some(Out::Leaving)]);
    assert_eq!(primary.at(2, 5, &[sender("b", 5)]), [Some(Out::Stopped), None]);
}
