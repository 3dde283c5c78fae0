//! A chapter of the guide as a list of steps, which a scenario can neither skip nor reorder.
//!
//! A step is a paragraph of an `sh` block whose first line names its nodes: `# On srv2, srv3: ...`. What follows the
//! sentence that leads to the next chapter is for reference, and has no steps.

use std::collections::VecDeque;
use std::time::Duration;

use crate::error::{Result, unexpected};
use crate::harness::Lab;
use crate::harness::sites::demand;
use crate::scenario::Verdict;
use crate::scenario::readme_from_bare_machines::{MAJOR, type_in};
use crate::wait::{self, Seen};

pub(super) const LIMIT: Duration = Duration::from_mins(2);
const ON: &str = "# On ";

pub(super) struct Chapter<'a> {
    lab: &'a Lab,
    steps: VecDeque<&'static str>,
}

pub(super) struct Step<'a> {
    lab: &'a Lab,
    text: String,
}

impl<'a> Chapter<'a> {
    pub(super) fn open(lab: &'a Lab, page: &'static str) -> Self {
        Self { lab, steps: steps_of(page) }
    }

    /// The very next step, which must have these words.
    pub(super) fn step(&mut self, words: &str) -> Result<Step<'a>> {
        match self.steps.pop_front() {
            Some(text) if text.contains(words) => {
                Ok(Step { lab: self.lab, text: text.replace(MAJOR, &self.lab.plan.postgresql.major.to_string()) })
            }
            other => unexpected(format!("the chapter's next step should have '{words}', and is {other:?}")),
        }
    }

    pub(super) fn close(self) -> Verdict {
        demand(self.steps.is_empty(), format!("these steps of the chapter were not typed: {:?}", self.steps))
    }
}

impl Step<'_> {
    /// As the page has the reader put in another node, or a value of their own.
    pub(super) fn with(&self, example: &str, own: &str) -> Self {
        Self { lab: self.lab, text: self.text.replace(example, own) }
    }

    pub(super) fn followed_by(&self, words: &str) -> Self {
        Self { lab: self.lab, text: format!("{} {words}", self.text) }
    }

    /// On all of its nodes at once.
    pub(super) fn run(&self) -> Verdict {
        type_in(self.lab, &self.text, "")
    }

    /// One command on one node, which has to end with this code. Gives back what it has printed.
    pub(super) fn expect(&self, code: i32) -> Result<String> {
        self.lab.expect(self.node(), &self.text, &[code])
    }

    /// One command that asks a question, in a cluster that is well.
    pub(super) fn confirm(&self) -> Verdict {
        when_well(self.lab, self.node(), &format!("{} --yes", self.text))
    }

    /// Commands that only look, on one node after the other, until they succeed.
    pub(super) fn succeeds_soon(&self) -> Verdict {
        self.nodes().try_for_each(|node| {
            wait::until_settled(&format!("success on {node} of\n{}\n", self.text), LIMIT, || {
                let output = self.lab.type_in(node, &format!("set -e\n{}", self.text))?;
                Ok(if output.code == 0 { Seen::Yes(()) } else { Seen::NotYet(format!("{output:?}")) })
            })
        })
    }

    /// psql asks for a password, twice if it is a new one. In a session without a terminal, it reads standard input.
    pub(super) fn with_password(&self, password: &str) -> Result<String> {
        const DIALOGUE: &str = r#"printf '%s\n' "$1" "$1" | setsid --wait bash -ec "$0""#;
        self.lab.run(self.node(), &["bash", "-c", DIALOGUE, &self.text, password])
    }

    fn nodes(&self) -> impl Iterator<Item = &str> {
        self.text.trim_start_matches(ON).split(':').next().unwrap_or_default().split(", ")
    }

    fn node(&self) -> &str {
        self.nodes().next().unwrap_or_default()
    }
}

fn steps_of(page: &str) -> VecDeque<&str> {
    let story = page.split("\nNext, ").next().unwrap_or_default();
    let blocks = story.split("```sh\n").skip(1).filter_map(|rest| rest.split("\n```").next());
    blocks.flat_map(|block| block.split("\n\n")).filter(|paragraph| paragraph.starts_with(ON)).collect()
}

/// A warning about the archive may outlast its cause by a minute.
pub(super) fn wait_until_well(lab: &Lab, node: &str) -> Verdict {
    lab.wait_for_full_strength()?;
    wait::until_settled("a status without issues", LIMIT, || {
        lab.expect(node, "pgbaton status", &[0]).map(|_| Seen::Yes(()))
    })
}

pub(super) fn when_well(lab: &Lab, node: &str, line: &str) -> Verdict {
    wait_until_well(lab, node)?;
    lab.expect(node, line, &[0]).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_name_their_nodes_and_end_before_the_reference() {
        let page = "```sh\n# On a: one\nx\n\n# On a, b: two\ny\n```\n\n```sh\nz\n```\n\nNext, go on.\n\n\
                    ```sh\n# On a: three\nz\n```\n";
        assert_eq!(steps_of(page), ["# On a: one\nx", "# On a, b: two\ny"]);
    }
}
