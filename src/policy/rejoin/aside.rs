//! Data directories that are kept aside.
//!
//! # Moving one aside
//!
//! How is an old data directory moved aside, together with its external directories?
//!
//! `pg_wal` and the entries of `pg_tblspc` may be links to external directories. Those are renamed first, because that
//! is most likely to fail; then the old directory's links are pointed at the new names; then the directory itself is
//! renamed. Each step is one change of the file system, so an interruption leaves one of these states:
//!
//! | outside directories | links | old directory | next |
//! |---|---|---|---|
//! | some at their place | | at its place | rename the first of them |
//! | all aside | some lead to the old place | | make the first of them lead to the new one |
//! | all aside | all lead there | at its place | rename it |
//! | all aside | all lead there | aside | done |
//! | aside, and something new at the place | | | refuse: somebody else has put it there |
//!
//! If a step fails while the old directory is still in place, the earlier steps are undone in reverse order.
//!
//! # Retention
//!
//! Which kept-aside directories are removed when there are more than `keep_aside`?
//!
//! Directories with commits that were never acknowledged have the first claim; the others share what is left.
//!
//! | the directory | counts | is removed |
//! |---|---|---|
//! | may hold acknowledged commits, unarchived WAL or a file that somebody has added | no | never; it is not passed to this rule |
//! | is in use, was replaced on request, or is the data directory itself | no | the same |
//! | was made by the current rejoin | yes | never |
//! | holds commits that were never acknowledged | yes | oldest first, and only to make way for others of its kind |
//! | holds no commit that the primary lacks | yes | oldest first, to make way for any other |

/// Where the old data directory is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Old {
    /// There is none: the directory was empty.
    Nothing,
    /// Where it has always been.
    InPlace,
    /// It has its new name.
    Aside,
    /// It has its new name, and somebody else has put something in its place.
    Replaced,
}

/// An external directory that the old data directory links to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outside {
    /// Something is at its place.
    pub in_place: bool,
    /// Something has the name that it gets.
    pub is_aside: bool,
    /// The old directory's link leads to that name.
    pub linked: bool,
}

/// One change of the file system, by the number of the outside directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Give an outside directory its new name.
    Move(usize),
    /// Make the old directory's link lead to it.
    Link(usize),
    /// Give the old directory its new name.
    MoveData,
    /// Nothing is left to do.
    Done,
    /// Something else is at the place of an outside directory; `None`: of the data directory itself.
    Blocked(Option<usize>),
}

/// The next step.
pub fn next(old: Old, outside: &[Outside]) -> Step {
    let first = |holds: fn(&Outside) -> bool| outside.iter().position(holds);
    if let Some(at) = first(|place| place.in_place && place.is_aside) {
        return Step::Blocked(Some(at));
    }
    match (old, first(|place| place.in_place), first(|place| place.is_aside && !place.linked)) {
        (Old::Nothing, _, _) => Step::Done,
        (Old::Replaced, _, _) => Step::Blocked(None),
        (_, Some(at), _) => Step::Move(at),
        (_, None, Some(at)) => Step::Link(at),
        (Old::InPlace, None, None) => Step::MoveData,
        (Old::Aside, None, None) => Step::Done,
    }
}

/// Whether all of it is where it has always been: nothing was moved yet, or all of it is back.
pub fn is_in_place(old: Old, outside: &[Outside]) -> bool {
    old == Old::InPlace && outside.iter().all(|place| place.in_place && !place.is_aside && !place.linked)
}

/// One step of undoing the move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Back {
    /// Make the link lead to the place again.
    Link(usize),
    /// Give an outside directory its name again.
    Move(usize),
}

/// The next step of undoing the move; `None` if nothing is moved, or if the old directory is already aside and the move
/// must be finished.
pub fn next_back(old: Old, outside: &[Outside]) -> Option<Back> {
    if old != Old::InPlace {
        return None;
    }
    let linked = outside.iter().position(|place| place.linked);
    let moved = || outside.iter().position(|place| place.is_aside && !place.in_place);
    linked.map(Back::Link).or_else(|| moved().map(Back::Move))
}

/// What is known of a directory that is to be renamed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Site {
    /// What it is to the instance, for instance `pg_wal`.
    pub what: String,
    /// Where it is.
    pub place: String,
    /// It is a mount point: a rename of it fails.
    pub is_mount_point: bool,
    /// Its parent directory, if the system user may not write there.
    pub closed_parent: Option<String>,
    /// The data directory or external directory that contains it, or that it contains.
    pub within: Option<String>,
    /// Something in it that is not this instance's.
    pub foreign: Option<String>,
}

/// Why it cannot be renamed, with the values and the cure.
pub fn refusal(site: &Site) -> Option<String> {
    const BY_HAND: &str = "or clone the node manually";
    let Site { what, place, .. } = site;
    let why = match site {
        Site { within: Some(other), .. } => format!("overlaps {other}; move it elsewhere"),
        Site { foreign: Some(foreign), .. } => {
            format!("has {foreign} in it, which does not belong to this instance; move that away")
        }
        Site { is_mount_point: true, .. } => {
            "is a mount point or has one in it, and cannot be renamed; use directories below the mount points, and links to them, or pgbaton reinit --discard".to_owned()
        }
        Site { closed_parent: Some(parent), .. } => {
            format!("cannot be renamed: the system user may not write in {parent}; move it into a directory that this \
             user owns")
        }
        _ => return None,
    };
    Some(format!("{what} at {place} {why}, {BY_HAND}"))
}

/// A kept-aside directory that is not in use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeptDirectory {
    /// It holds commits that the primary lacks, and that were never acknowledged.
    pub has_commits: bool,
    /// The current rejoin made it.
    pub is_current: bool,
}

/// The indexes of the directories to remove. `directories` are sorted by age, oldest first.
pub fn surplus(keep: u32, directories: &[KeptDirectory]) -> Vec<usize> {
    let (mut left, mut surplus) = (usize::try_from(keep).unwrap_or(usize::MAX), Vec::new());
    for has_commits in [true, false] {
        let of_kind = (0..directories.len()).filter(|at| directories[*at].has_commits == has_commits);
        let (current, older): (Vec<_>, Vec<_>) = of_kind.partition(|at| directories[*at].is_current);
        left = left.saturating_sub(current.len());
        let staying = older.len().min(left);
        surplus.extend(&older[..older.len() - staying]);
        left -= staying;
    }
    surplus
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn what_was_not_moved_is_in_place() {
        for (old, places, in_place) in [
            (Old::InPlace, "", true),
            (Old::InPlace, "p p", true),
            (Old::InPlace, "a p", false),
            (Old::InPlace, "pl", false),
            (Old::InPlace, "-", false),
            (Old::Aside, "", false),
            (Old::Nothing, "", false),
        ] {
            assert_eq!(is_in_place(old, &outside(places)), in_place, "{old:?} {places}");
        }
    }

    fn outside(text: &str) -> Vec<Outside> {
        let one = |word: &str| Outside {
            in_place: word.contains('p'),
            is_aside: word.contains('a'),
            linked: word.contains('l'),
        };
        text.split_whitespace().map(one).collect()
    }

    /// `p`: at its place, `a`: aside, `l`: the link leads to the new name, `-`: nowhere.
    #[test]
    fn every_state_has_its_step() {
        for (old, places, step, back) in [
            (Old::Nothing, "", Step::Done, None),
            (Old::InPlace, "", Step::MoveData, None),
            (Old::InPlace, "p p", Step::Move(0), None),
            (Old::InPlace, "a p", Step::Move(1), Some(Back::Move(0))),
            (Old::InPlace, "a a", Step::Link(0), Some(Back::Move(0))),
            (Old::InPlace, "al a", Step::Link(1), Some(Back::Link(0))),
            (Old::InPlace, "al al", Step::MoveData, Some(Back::Link(0))),
            (Old::InPlace, "a al", Step::Link(0), Some(Back::Link(1))),
            (Old::Aside, "al al", Step::Done, None),
            (Old::Aside, "al a", Step::Link(1), None),
            (Old::Aside, "", Step::Done, None),
            // Somebody else's.
            (Old::InPlace, "pa", Step::Blocked(Some(0)), None),
            (Old::Aside, "al pal", Step::Blocked(Some(1)), None),
            (Old::Replaced, "al", Step::Blocked(None), None),
            // Its link led nowhere from the beginning.
            (Old::InPlace, "-", Step::MoveData, None),
        ] {
            assert_eq!(
                (next(old, &outside(places)), next_back(old, &outside(places))),
                (step, back),
                "{old:?} {places}"
            );
        }
    }

    #[test]
    fn a_refusal_has_the_values_and_the_cure() {
        let site = Site { what: "pg_wal".to_owned(), place: "/wal/15".to_owned(), ..Site::default() };
        assert_eq!(refusal(&site), None);
        for (site, words) in [
            (Site { is_mount_point: true, ..site.clone() }, "mount point"),
            (Site { closed_parent: Some("/wal".to_owned()), ..site.clone() }, "may not write in /wal"),
            (Site { within: Some("/data".to_owned()), ..site.clone() }, "overlaps /data"),
            (Site { foreign: Some("PG_14_1".to_owned()), ..site }, "has PG_14_1 in it"),
        ] {
            let why = refusal(&site).unwrap();
            assert!(why.starts_with("pg_wal at /wal/15 ") && why.contains(words) && why.contains("manually"), "{why}");
        }
    }

    proptest! {
        #![proptest_config(crate::types::seeded())]

        /// From every state that an interruption can leave, the steps end with everything aside.
        #[test]
        fn the_steps_end(moved in 0_usize..4, linked in 0_usize..4, all in 0_usize..4) {
            let (moved, linked) = (moved.min(all), if moved >= all { linked.min(all) } else { 0 });
            let mut places: Vec<_> = (0..all)
                .map(|i| Outside { in_place: i >= moved, is_aside: i < moved, linked: i < linked })
                .collect();
            let mut old = Old::InPlace;
            for _ in 0..=2 * all + 1 {
                match next(old, &places) {
                    Step::Move(i) => places[i] = Outside { in_place: false, is_aside: true, linked: false },
                    Step::Link(i) => places[i].linked = true,
                    Step::MoveData => old = Old::Aside,
                    Step::Done => break,
                    Step::Blocked(at) => prop_assert!(false, "blocked at {:?}", at),
                }
            }
            prop_assert_eq!(old, Old::Aside);
            prop_assert!(places.iter().all(|place| place.is_aside && place.linked && !place.in_place));
        }
    }

    /// Oldest first. `c`: with commits, `n`: with none; upper case: made by the current rejoin.
    #[test]
    fn the_oldest_go_first_and_commits_go_last() {
        for (keep, found, removed) in [
            (3, "", &[][..]),
            (3, "ccC", &[]),
            (2, "ccC", &[0]),
            (1, "cCC", &[0]),
            (0, "CN", &[]),
            (0, "cn", &[0, 1]),
            (2, "cnC", &[1]),
            (2, "ccN", &[]),
            (1, "ccN", &[0]),
            (3, "cnnN", &[1]),
        ] {
            let one =
                |c: char| KeptDirectory { has_commits: c.eq_ignore_ascii_case(&'c'), is_current: c.is_uppercase() };
            assert_eq!(surplus(keep, &found.chars().map(one).collect::<Vec<_>>()), removed, "{keep} {found}");
        }
    }
}
