//! What a profile has in the cluster beside the example, and has to be there before each round.

use super::lab::{CLONE, Lab};
use crate::error::Result;
use crate::profile::Constraint;

impl Lab {
    /// Keeps the last node from being promoted, when the profile says so and nothing does it yet.
    pub(crate) fn constrain(&self) -> Result<()> {
        let nodes = self.nodes();
        let Some(last) = nodes.last() else { return Ok(()) };
        match self.plan.profile.constraint {
            Constraint::No => return Ok(()),
            Constraint::Rule if self.has_rule()? => return Ok(()),
            Constraint::Rule => self.make_rule(last)?,
            Constraint::Ban if !self.state()?.bans.is_empty() => return Ok(()),
            Constraint::Ban => {
                let ban = ["crm_resource", "--resource", CLONE, "--ban", "--promoted", "--node", last];
                self.run_somewhere(&ban)?;
            }
        }
        self.wait_for_full_strength()
    }

    fn has_rule(&self) -> Result<bool> {
        Ok(self.run_somewhere(&["cibadmin", "--query", "--scope", "constraints"])?.contains("no-primary-here"))
    }

    fn make_rule(&self, node: &str) -> Result<()> {
        let rule = ["rule", "constraint-id=no-primary-here", "role=Promoted", "score=-INFINITY", "#uname", "eq", node];
        self.run_somewhere(&[&["pcs", "constraint", "location", CLONE][..], &rule].concat()).map(drop)
    }
}
