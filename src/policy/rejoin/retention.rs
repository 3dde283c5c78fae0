//! Which kept-aside directories are removed when there are more than `keep_aside`?
//!
//! Directories that may hold commits which the primary lacks have the first claim; the others share what is left.
//!
//! | the directory | counts | is removed |
//! |---|---|---|
//! | is in use, was replaced on request, or is the data directory itself | no | never; it is not passed to this rule |
//! | was made by the current rejoin | yes | never |
//! | may hold commits that the primary lacks | yes | oldest first, and only to make way for others of its kind |
//! | holds no such commits | yes | oldest first, to make way for any other |

/// A kept-aside directory that is not in use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Directory {
    /// It may hold commits that the primary lacks.
    pub has_commits: bool,
    /// The current rejoin made it.
    pub is_current: bool,
}

/// The indexes of the directories to remove. `directories` are sorted by age, oldest first.
#[must_use]
pub fn surplus(keep: u32, directories: &[Directory]) -> Vec<usize> {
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
    use super::*;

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
            let one = |c: char| Directory { has_commits: c.eq_ignore_ascii_case(&'c'), is_current: c.is_uppercase() };
            assert_eq!(surplus(keep, &found.chars().map(one).collect::<Vec<_>>()), removed, "{keep} {found}");
        }
    }
}
