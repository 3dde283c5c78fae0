//! What the fencer knows of its attempts to fence a node.

use super::bounded;
use crate::policy::overview::votes::FailedFencing;
use crate::sys::{Deadline, Program};
use crate::types::NodeName;
use crate::types::xml_document;

/// `None` if no attempt has failed, or if the fencer does not answer.
pub fn failures(node: &NodeName, deadline: Deadline) -> Option<FailedFencing> {
    let history = Program::new("stonith_admin").args(["--history", node.as_str(), "--verbose", "--output-as=xml"]);
    failures_in(&history.run(bounded(deadline)).ok()?)
}

/// The times have one format and one zone, so they compare as texts.
fn failures_in(xml: &str) -> Option<FailedFencing> {
    let document = xml_document(xml).ok()?;
    let events = |status| {
        let all = document.descendants().filter(|it| it.has_tag_name("fence_event"));
        all.filter(move |it| it.attribute("status") == Some(status))
    };
    let last_success = events("success").map(|it| it.attribute("completed")).max().flatten();
    let failed: Vec<_> = events("failed").filter(|it| it.attribute("completed") > last_success).collect();
    let last = failed.iter().max_by_key(|it| it.attribute("completed"))?;
    Some(FailedFencing { attempts: failed.len(), reason: last.attribute("exit-reason").map(str::to_owned) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_failures_since_the_last_success_count() {
        let event = |status, second| {
            format!(
                r#"<fence_event status="{status}" exit-reason="at {second}" completed="2027-01-05 04:00:0{second}Z"/>"#
            )
        };
        let found = |events: &[String]| failures_in(&format!("<result>{}</result>", events.concat()));
        assert_eq!(found(&[event("success", 2), event("failed", 1)]), None);
        assert_eq!(
            found(&[event("failed", 4), event("failed", 3), event("success", 2), event("failed", 1)]),
            Some(FailedFencing { attempts: 2, reason: Some("at 4".to_owned()) })
        );
    }
}
