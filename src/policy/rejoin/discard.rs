//! Giving up the old data of a clone, instead of keeping it aside.
//!
//! Only `pgbaton reinit --discard` asks for that, and only the worker that its order starts may begin it. The wish is
//! not stored, so neither a later attempt nor another release deletes an instance because of it.
//!
//! | the clone | the old data |
//! |---|---|
//! | is requested so, and has moved nothing yet | is discarded, be it an instance or half rewound |
//! | has begun to move it aside | stays, and the request is refused |
//! | has none | |
//!
//! The marker says "copying" before the first file goes, so from then on the directory neither votes nor is started. A
//! later attempt finishes the removal, unless the directory is no longer the one that was given up.

use super::plan::{CloneStep, Cloning, OldDirectory, Purpose, Work};

/// What becomes of the old data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disposal {
    KeepAside,
    Discard,
}

/// Applies the table.
pub fn disposal(wish: Disposal, work: &Work) -> Disposal {
    match work {
        Work::Clone(Cloning {
            purpose: Purpose::Requested { .. },
            step: CloneStep::Planned,
            old: OldDirectory::Instance | OldDirectory::HalfRewound(_),
            ..
        }) => wish,
        Work::Clone(_) | Work::Rewind(_) | Work::AwaitPrimary => Disposal::KeepAside,
    }
}

/// Whether the clone has begun to keep old data aside.
pub fn is_aside(work: &Work) -> bool {
    let Work::Clone(Cloning { old, step, .. }) = work else { return false };
    *step != CloneStep::Planned && matches!(old, OldDirectory::Instance | OldDirectory::HalfRewound(_))
}

/// What is found where a removal is to go on.
#[derive(Clone, Copy, Debug)]
pub struct Remains<'a> {
    /// Each directory is the one that it was, and a mount point if it was one.
    pub are_same_places: bool,
    /// The identity of the instance that was given up.
    pub given_up: Option<&'a str>,
    /// That of the instance which is there. There is none without `global`, which goes right after `PG_VERSION`.
    pub found: Option<&'a str>,
    pub has_version: bool,
}

/// Whether a removal goes on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Removal {
    GoOn,
    /// A volume is not mounted, or a directory was replaced.
    OtherPlace,
    /// Somebody has put a database there.
    OtherInstance,
}

pub fn removal(remains: Remains<'_>) -> Removal {
    let Remains { are_same_places, given_up, found, has_version } = remains;
    match found {
        _ if !are_same_places => Removal::OtherPlace,
        Some(_) if found == given_up => Removal::GoOn,
        None if !has_version => Removal::GoOn,
        Some(_) | None => Removal::OtherInstance,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::rejoin::plan::Primary;

    #[test]
    fn only_a_requested_clone_of_something_discards() {
        let primary = Primary::of(&"7 srv1 1@0/0".parse().unwrap(), None);
        let requested = Purpose::Requested { standby: None };
        for (old, purpose, expected) in [
            (OldDirectory::Instance, requested.clone(), Disposal::Discard),
            (OldDirectory::Empty, requested, Disposal::KeepAside),
            (OldDirectory::Instance, Purpose::Repair, Disposal::KeepAside),
        ] {
            let work = Work::clone_of(old, purpose, primary.clone());
            assert_eq!(disposal(Disposal::Discard, &work), expected);
            assert_eq!(disposal(Disposal::KeepAside, &work), Disposal::KeepAside);
        }
    }

    #[test]
    fn a_removal_goes_on_only_in_what_was_given_up() {
        let whole = Remains { are_same_places: true, given_up: Some("1"), found: Some("1"), has_version: true };
        for (remains, expected) in [
            (whole, Removal::GoOn),
            (Remains { found: None, has_version: false, ..whole }, Removal::GoOn),
            (Remains { found: Some("2"), has_version: false, ..whole }, Removal::OtherInstance),
            (Remains { found: None, ..whole }, Removal::OtherInstance),
            (Remains { are_same_places: false, ..whole }, Removal::OtherPlace),
        ] {
            assert_eq!(removal(remains), expected, "{remains:?}");
        }
    }
}
