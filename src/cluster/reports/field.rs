//! The text of one field in a report.

/// The most characters of one field.
const LONGEST_ABOUT: usize = 4000;

/// A field may quote the server, which must not be able to end the field, the value or the line.
pub(in crate::cluster) fn plain(text: &str) -> String {
    let harmless = |c| match c {
        '"' => '\'',
        '|' => ';',
        ' '..='~' => c,
        _ => '?',
    };
    text.chars().take(LONGEST_ABOUT).map(harmless).collect()
}
