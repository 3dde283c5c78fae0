//! What one check has found.

use crate::types::{for_shell, for_xml};

/// How a check has ended, from harmless to grave.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Grade {
    /// The user does not want it.
    Ignored,
    /// It is about something that this cluster does not use.
    Inapplicable,
    /// All is well.
    Ok,
    /// A fact is missing.
    Unchecked,
    /// A legitimate choice that has a price.
    Note,
    /// A failure takes longer, or a repair is manual.
    Warning,
    /// Data or availability is at stake.
    Error,
}

impl Grade {
    /// Its name in JSON.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Grade::Ignored => "ignored",
            Grade::Inapplicable => "inapplicable",
            Grade::Ok => "ok",
            Grade::Unchecked => "unchecked",
            Grade::Note => "note",
            Grade::Warning => "warning",
            Grade::Error => "error",
        }
    }
}

/// One statement of a check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// How grave it is.
    pub grade: Grade,
    /// The values and their consequence. Where no command can cure it, this also says what to do.
    pub found: String,
    /// A line for root's shell on this node. Its names may come from anybody, so they are quoted.
    pub cure: Option<String>,
}

impl Finding {
    pub(super) fn cure(&mut self, command: impl Into<String>) {
        self.cure = Some(command.into());
    }
}

/// Why a check ends early.
#[derive(Debug)]
pub(super) enum Skip {
    Inapplicable,
    Unknown(String),
}

impl From<&String> for Skip {
    fn from(why: &String) -> Self {
        Skip::Unknown(why.clone())
    }
}

/// The end of a check.
pub(super) type Checked = Result<(), Skip>;

/// Ends a check that does not apply.
pub(super) fn only_if(applies: bool) -> Checked {
    if applies { Ok(()) } else { Err(Skip::Inapplicable) }
}

/// The findings of one check.
#[derive(Debug, Default)]
pub(super) struct Sheet(pub(super) Vec<Finding>);

impl Sheet {
    /// Adds a finding, unless it is there already.
    pub(super) fn add(&mut self, grade: Grade, found: String) -> &mut Finding {
        let index = self.0.iter().position(|it| it.found == found).unwrap_or(self.0.len());
        if index == self.0.len() {
            self.0.push(Finding { grade, found, cure: None });
        }
        &mut self.0[index]
    }

    pub(super) fn error(&mut self, found: impl Into<String>) -> &mut Finding {
        self.add(Grade::Error, found.into())
    }

    pub(super) fn warn(&mut self, found: impl Into<String>) -> &mut Finding {
        self.add(Grade::Warning, found.into())
    }

    pub(super) fn note(&mut self, found: impl Into<String>) -> &mut Finding {
        self.add(Grade::Note, found.into())
    }

    pub(super) fn unchecked(&mut self, why: impl Into<String>) {
        self.add(Grade::Unchecked, why.into());
    }
}

/// The command that changes one attribute in the CIB, where pcs would reset the element's others or cannot do it.
pub(super) fn modify(tag: &str, id: &str, name: &str, value: &str) -> String {
    let id = for_xml(id);
    format!("cibadmin --modify --xml-text {}", for_shell(&format!(r#"<{tag} id="{id}" {name}="{value}"/>"#)))
}
