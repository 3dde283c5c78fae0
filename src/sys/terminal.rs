//! Text for a terminal.

/// Strips control characters. Much of the text comes from files of the instance's system user, and root's terminal
/// obeys escape sequences.
#[must_use]
pub fn for_terminal(text: &str) -> String {
    text.chars().filter(|c| *c == '\n' || !c.is_control()).collect()
}
