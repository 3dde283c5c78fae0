//! Lines and sentences are of ordinary length.

use crate::{documents, lines_outside_examples, read};

#[test]
fn lines_outside_tables_have_at_most_120_columns() {
    for file in documents() {
        for line in read(&file).lines().filter(|line| !line.starts_with('|')) {
            assert!(line.chars().count() <= 120, "{}: {line}", file.display());
        }
    }
}

/// The numbers of words and of sentences in the running text: no examples, tables or headings.
fn count(markdown: &str) -> (usize, usize) {
    let is_prose = |line: &&str| !["    ", "|", "#", "<!--"].iter().any(|start| line.starts_with(start));
    let words = || lines_outside_examples(markdown).filter(is_prose).flat_map(str::split_whitespace);
    let ends = words().filter(|word| word.trim_end_matches(['*', ')']).ends_with(['.', '?']));
    (words().filter(|word| word.contains(char::is_alphanumeric)).count(), ends.count())
}

#[test]
fn sentences_have_at_most_25_words_on_average() {
    assert_eq!(count("# No.\n**It is 1.5 s.** Run\n```\nno.\n```\n| no. |\n`a.b`."), (6, 2));
    for file in documents() {
        let (words, sentences) = count(&read(&file));
        assert!(sentences > 0 && words <= 25 * sentences, "{}: {words} words in {sentences}", file.display());
    }
}
