//! The rules and constraints that read the old agent's node attributes.

use crate::cluster::cib::Cib;
use crate::policy::commands::convert::{Agent, Comparison, comparison_with_score};
use crate::types::Element;

/// What has to become of them.
#[derive(Default)]
pub(super) struct Rules {
    /// The expressions with the values that they need.
    pub(super) translated: Vec<Element>,
    /// Those without an equivalent: the attribute, and the id of the constraint or set that reads it.
    pub(super) untranslatable: Vec<(String, String)>,
}

/// `score` is the attribute with the promotion score, and `others` are those that only the old agent maintains.
pub(super) fn of(cib: &Cib, agent: Agent, score: &str, others: &[String]) -> Rules {
    let mut rules = Rules::default();
    for configuration in cib.root.at("configuration") {
        visit(configuration, "", &mut |element, holder| {
            for key in ["attribute", "score-attribute", "node-attribute"] {
                let name = element.get(key);
                let is_literal = key == "attribute" && matches!(element.get("value-source"), "" | "literal");
                let comparison = if name == score && is_literal {
                    comparison_with_score(agent, element.get("operation"), element.get("value"))
                } else if name == score || others.iter().any(|other| other == name) {
                    Comparison::Untranslatable
                } else {
                    Comparison::Same
                };
                match comparison {
                    Comparison::Same => {}
                    Comparison::With(score) => {
                        let attributes = [("id", element.get("id")), ("value", &score.to_string())];
                        rules.translated.push(Element::new("expression", &attributes));
                    }
                    Comparison::Untranslatable => rules.untranslatable.push((name.to_owned(), holder.to_owned())),
                }
            }
        });
    }
    rules.untranslatable.dedup();
    rules
}

/// `holder` is the nearest element that pcs and crmsh know by its id.
fn visit(element: &Element, holder: &str, see: &mut dyn FnMut(&Element, &str)) {
    let holder = if matches!(element.tag.as_str(), "rule" | "expression") { holder } else { element.get("id") };
    see(element, holder);
    element.children.iter().for_each(|child| visit(child, holder, see));
}
