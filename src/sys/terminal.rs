//! Text for a terminal.

/// Much of what is told comes from the owner's files, and root's terminal obeys what it is sent.
#[must_use]
pub fn for_terminal(text: &str) -> String {
    text.chars().filter(|c| *c == '\n' || !c.is_control()).collect()
}
