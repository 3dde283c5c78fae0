//! The field of the attribute `-about` that names the servers which a node cannot connect to:
//! `unreached=<node>[,cut-off][,other-route] ...`. Releases that lack it ignore it.

use crate::policy::reachability::Unreached;

const CUT_OFF: &str = ",cut-off";
const OTHER_ROUTE: &str = ",other-route";

/// The text to append to the attribute.
pub fn field(all: &[Unreached]) -> String {
    let entry = |it: &Unreached| {
        let cut_off = if it.is_cut_off { CUT_OFF } else { "" };
        let other_route = if it.has_other_route { OTHER_ROUTE } else { "" };
        format!("{}{cut_off}{other_route}", it.node)
    };
    let entries: Vec<_> = all.iter().map(entry).collect();
    if entries.is_empty() { String::new() } else { format!("|unreached={}", entries.join(" ")) }
}

/// Reads it from the whole attribute.
pub(super) fn parse(about: &str) -> Vec<Unreached> {
    let entry = |text: &str| {
        let node = text.split(',').next()?.parse().ok()?;
        Some(Unreached { node, is_cut_off: text.contains(CUT_OFF), has_other_route: text.contains(OTHER_ROUTE) })
    };
    let field = about.split('|').find_map(|it| it.strip_prefix("unreached=")).unwrap_or_default();
    field.split(' ').filter_map(entry).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_field_is_read_back_and_a_newer_word_is_passed_over() {
        let read = parse("agent=9|unreached=srv1,cut-off,newer,other-route srv2|port=1");
        assert_eq!(field(&read), "|unreached=srv1,cut-off,other-route srv2");
        assert_eq!(field(&parse("agent=0.3.0")), "");
    }
}
