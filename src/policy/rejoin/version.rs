//! What does a marker mean that an older or a newer agent wrote?
//!
//! Nodes are upgraded, and downgraded, one by one, possibly in the middle of a rejoin. A field that an older agent can
//! safely ignore is added with a default and without a new version. The version rises only when ignoring a field would do
//! harm, and a marker gets the lowest version that expresses it.

/// The format of a marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Version {
    /// Version 1, or no version at all. It does not record whether a rewind has changed the directory, so that is assumed
    /// unless a rewind was only planned. It is read but never written.
    Older,
    /// Version 2. It is read as it is, and written unless version 3 is needed.
    Usual,
    /// Version 3: a server has replayed WAL since the rewind. An agent that ignored this would rewind the directory to any
    /// primary. It is read as it is.
    Replayed,
    /// Any other number, or (`None`) something that is not a number. Nothing else in the marker is trusted: the directory is
    /// neither started nor changed until the agent that wrote it is installed, or an administrator abandons the rejoin.
    Newer(Option<u64>),
}

impl Version {
    /// The highest version that this agent understands.
    pub const LATEST: u64 = 3;

    /// The version with this number.
    #[must_use]
    pub fn of(number: u64) -> Version {
        match number {
            1 => Version::Older,
            2 => Version::Usual,
            Version::LATEST => Version::Replayed,
            other => Version::Newer(Some(other)),
        }
    }

    /// The number to write: the lowest that expresses the marker.
    #[must_use]
    pub fn to_write(has_replayed: bool) -> u64 {
        if has_replayed { Version::LATEST } else { 2 }
    }

    /// Why a marker of this version must not be used, with the cure.
    #[must_use]
    pub fn refusal(self) -> Option<String> {
        let Version::Newer(number) = self else { return None };
        let (version, latest) = (number.map_or("unknown".to_owned(), |number| number.to_string()), Version::LATEST);
        Some(format!("it has version {version}, and this agent knows up to {latest}; install the agent that wrote it"))
    }

    /// Whether a rewind may have changed the directory, given what the marker `says` about that. In version 1 a planned clone
    /// may be the replacement for an interrupted rewind.
    #[must_use]
    pub fn is_touched(self, says: bool, is_planned_rewind: bool) -> bool {
        match self {
            Version::Older => says || !is_planned_rewind,
            Version::Usual | Version::Replayed => says,
            Version::Newer(_) => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_version_has_its_rule() {
        for (number, version, is_refused, planned_rewind_is_touched, other_is_touched) in [
            (0, Version::Newer(Some(0)), true, true, true),
            (1, Version::Older, false, false, true),
            (2, Version::Usual, false, false, false),
            (3, Version::Replayed, false, false, false),
            (4, Version::Newer(Some(4)), true, true, true),
        ] {
            assert_eq!((Version::of(number), version.refusal().is_some()), (version, is_refused));
            assert_eq!(version.is_touched(false, true), planned_rewind_is_touched, "{number}");
            assert_eq!(version.is_touched(false, false), other_is_touched, "{number}");
            assert!(version.is_touched(true, true), "{number}");
        }
        assert!(Version::Newer(None).refusal().unwrap().contains("version unknown"));
        assert_eq!([false, true].map(Version::to_write), [2, 3]);
    }
}
