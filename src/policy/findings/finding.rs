//! What one rule has found.

use crate::types::NodeName;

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

/// One statement of a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    pub grade: Grade,
    /// The grade in `doctor`. Scripts rely on the exit status of both commands, and some grades were released unequal.
    pub doctors_grade: Grade,
    /// The cause with its values, and its consequence. Where no command can cure it, this also says what to do.
    pub cause: String,
    /// A line for root's shell that ends it, and gives up no data. Its names may come from anybody, so they are quoted.
    pub cure: Option<String>,
    /// A line that only shows more, for a finding without a cure.
    pub see: Option<String>,
    /// For when that line leads nowhere, as when a machine is gone for good.
    pub last_resort: Option<LastResort>,
    /// The node to type that line on, if it matters.
    pub on: Option<NodeName>,
    /// Where it forbids the steps that its row names.
    pub scope: Scope,
}

/// A command that can lose data unless its condition holds, which only an administrator can know.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LastResort {
    /// The words after "only if".
    pub condition: String,
    pub command: String,
    /// The node to type it on. Otherwise that is the one that has printed it, since the finding's own may be gone.
    pub on: Option<NodeName>,
}

/// The nodes that a finding is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scope {
    /// It forbids nothing.
    Nowhere,
    Nodes(Vec<NodeName>),
    Cluster,
}

impl Finding {
    /// Adds a node that it is about.
    pub fn about(&mut self, node: &NodeName) -> &mut Self {
        match &mut self.scope {
            Scope::Nowhere => self.scope = Scope::Nodes(vec![node.clone()]),
            Scope::Nodes(nodes) => nodes.push(node.clone()),
            Scope::Cluster => {}
        }
        self
    }

    pub fn about_all_nodes(&mut self) -> &mut Self {
        self.scope = Scope::Cluster;
        self
    }

    pub fn in_doctor(&mut self, grade: Grade) -> &mut Self {
        self.doctors_grade = grade;
        self
    }

    pub fn on(&mut self, node: &NodeName) -> &mut Self {
        self.on = Some(node.clone());
        self
    }

    pub fn cure(&mut self, command: impl Into<String>) {
        self.cure = Some(command.into());
    }

    pub fn see(&mut self, command: impl Into<String>) {
        self.see = Some(command.into());
    }

    pub fn last_resort(&mut self, condition: impl Into<String>, command: impl Into<String>) {
        self.last_resort = Some(LastResort { condition: condition.into(), command: command.into(), on: None });
    }

    /// Like `last_resort`, for a command that reaches only the server of its own node.
    pub fn last_resort_on(&mut self, node: &NodeName, condition: impl Into<String>, command: String) {
        self.last_resort = Some(LastResort { condition: condition.into(), command, on: Some(node.clone()) });
    }

    /// The line to type next.
    pub fn command(&self) -> Option<&str> {
        self.cure.as_deref().or(self.see.as_deref())
    }

    /// The cure, unless it has to be typed on another node than this.
    pub fn cure_on(&self, here: Option<&NodeName>) -> Option<&str> {
        if self.on.is_some() && self.on.as_ref() != here { None } else { self.cure.as_deref() }
    }

    /// The nodes that it names; none if it is about the whole cluster.
    pub fn nodes(&self) -> &[NodeName] {
        match &self.scope {
            Scope::Nodes(nodes) => nodes,
            Scope::Nowhere | Scope::Cluster => &[],
        }
    }
}

/// Why a rule ends early.
#[derive(Debug)]
pub enum Skip {
    Inapplicable,
    Unknown(String),
}

impl From<&String> for Skip {
    fn from(why: &String) -> Self {
        Skip::Unknown(why.clone())
    }
}

/// The end of a rule.
pub type Checked = Result<(), Skip>;

/// Ends a rule that does not apply.
pub fn only_if(applies: bool) -> Checked {
    if applies { Ok(()) } else { Err(Skip::Inapplicable) }
}

/// The findings of one rule.
#[derive(Debug, Default)]
pub struct FindingList(pub Vec<Finding>);

impl FindingList {
    /// Adds a finding, unless it is there already.
    pub fn add(&mut self, grade: Grade, cause: String) -> &mut Finding {
        let index = self.0.iter().position(|it| it.cause == cause).unwrap_or(self.0.len());
        if index == self.0.len() {
            let (cure, see, last_resort, scope) = (None, None, None, Scope::Nowhere);
            self.0.push(Finding { grade, doctors_grade: grade, cause, cure, see, last_resort, on: None, scope });
        }
        &mut self.0[index]
    }

    pub fn error(&mut self, cause: impl Into<String>) -> &mut Finding {
        self.add(Grade::Error, cause.into())
    }

    pub fn warn(&mut self, cause: impl Into<String>) -> &mut Finding {
        self.add(Grade::Warning, cause.into())
    }

    pub fn note(&mut self, cause: impl Into<String>) -> &mut Finding {
        self.add(Grade::Note, cause.into())
    }

    /// Something that needs nobody's attention, and is only told if it forbids an operation.
    pub fn normal(&mut self, cause: impl Into<String>) -> &mut Finding {
        self.add(Grade::Ok, cause.into())
    }

    pub fn unchecked(&mut self, why: impl Into<String>) {
        self.add(Grade::Unchecked, why.into());
    }
}
