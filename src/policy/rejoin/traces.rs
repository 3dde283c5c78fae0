//! Is a directory the one that a rewind has begun to change, or a database that somebody has put there since?
//!
//! A backup that is restored in place leaves the directories' identity unchanged, so the files have to decide.
//! `pg_rewind` writes its own `backup_label` when everything else is done, and then the control file, which says "in
//! archive recovery".
//!
//! | `backup_label` | the control file | the directory |
//! |---|---|---|
//! | of `pg_rewind` | whatever | is half rewound |
//! | | is the kept one | is half rewound |
//! | of a backup | another | was restored |
//! | none | another, and a server has replayed since the rewind, whose label it used last | is half rewound |
//! | none | says "in archive recovery" | cannot be determined: after a loss of power the label may be missing |
//! | none | was being copied from the source | is half rewound |
//! | none | says anything else | was restored, and a server has run there |

/// Whose `backup_label` a file is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Label {
    /// `pg_rewind` has written it.
    Rewind,
    /// It belongs to a backup.
    Backup,
    /// There is none, or nothing in it.
    None,
}

impl Label {
    /// By the text of the file.
    #[must_use]
    pub fn of(text: &str) -> Label {
        match text {
            _ if text.contains("pg_rewind") => Label::Rewind,
            _ if text.contains("START WAL LOCATION") => Label::Backup,
            _ => Label::None,
        }
    }
}

/// How the control file compares with the kept one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Control {
    /// It is the one that was kept before the rewind.
    Kept,
    /// It is another one, and says "in archive recovery".
    Recovering,
    /// It is as `pg_rewind` 13 leaves it on its way, which copies it like any other file (filemap.c): empty at first, then
    /// "in production" although no server has left a `postmaster.opts` there. And `PG_VERSION`, which only a restore would
    /// replace, still has the time that the rewind gave it.
    Copied,
    /// It is another one, and says anything else.
    Other,
    /// One of the two cannot be read.
    Unknown,
}

/// The evidence in a directory's files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Traces {
    /// Of `backup_label`.
    pub label: Label,
    /// Of the label that a server has used last (`backup_label.old`).
    pub used: Label,
    /// Of `global/pg_control`.
    pub control: Control,
    /// The agent has started a server there after the rewind, which has replayed WAL.
    pub has_replayed: bool,
}

/// What a directory is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The half rewound one, or a copy of it.
    Rewind,
    /// Another database.
    Another,
    /// It cannot be determined.
    Unknown,
}

/// Decides by the table above.
#[must_use]
pub fn origin(traces: &Traces) -> Origin {
    match (traces.label, traces.control) {
        (Label::Rewind, _) | (_, Control::Kept) => Origin::Rewind,
        (_, Control::Unknown) => Origin::Unknown,
        (Label::Backup, _) => Origin::Another,
        (Label::None, _) if traces.has_replayed && traces.used == Label::Rewind => Origin::Rewind,
        (Label::None, Control::Copied) => Origin::Rewind,
        (Label::None, Control::Recovering) => Origin::Unknown,
        (Label::None, Control::Other) => Origin::Another,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_is_known_by_its_text() {
        for (text, label) in [
            ("START WAL LOCATION: 0/2000028\nBACKUP METHOD: pg_rewind\n", Label::Rewind),
            ("START WAL LOCATION: 0/2000028\nBACKUP METHOD: streamed\n", Label::Backup),
            ("", Label::None),
        ] {
            assert_eq!(Label::of(text), label);
        }
    }

    #[test]
    fn every_trace() {
        use Label::{Backup, None, Rewind};
        for (label, used, control, has_replayed, expected) in [
            (Rewind, None, Control::Recovering, false, Origin::Rewind),
            (None, Backup, Control::Kept, false, Origin::Rewind),
            (Backup, Rewind, Control::Other, true, Origin::Another),
            (Backup, None, Control::Recovering, false, Origin::Another),
            (None, Rewind, Control::Other, true, Origin::Rewind),
            (None, Backup, Control::Other, true, Origin::Another),
            (None, Rewind, Control::Other, false, Origin::Another),
            (None, Backup, Control::Recovering, false, Origin::Unknown),
            (None, None, Control::Copied, false, Origin::Rewind),
            (Backup, None, Control::Copied, false, Origin::Another),
            (None, None, Control::Unknown, false, Origin::Unknown),
        ] {
            let traces = Traces { label, used, control, has_replayed };
            assert_eq!(origin(&traces), expected, "{traces:?}");
        }
    }
}
