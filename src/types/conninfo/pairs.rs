//! The `key=value` form (`conninfo_parse` in libpq).

use std::ops::Range;

use super::syntax::{ConninfoError, Opt, checked};

/// C's `isspace`, as `conninfo_parse` uses it.
fn is_blank(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\n' | '\x0b' | '\x0c' | '\r')
}

fn skip_blanks(text: &str, from: usize) -> usize {
    text[from..].find(|c| !is_blank(c)).map_or(text.len(), |n| from + n)
}

pub(super) fn read_pairs(text: &str) -> Result<Vec<Opt>, ConninfoError> {
    let mut options = Vec::new();
    let mut begin = skip_blanks(text, 0);
    let mut previous_end = begin;
    while begin < text.len() {
        let (key, raw) = read_pair(text, begin)?;
        let next = skip_blanks(text, raw.end);
        let end = raw.end;
        // A pair is removed with the blanks after it; the last pair with the blanks before it.
        let extent = if next < text.len() { begin..next } else { previous_end..end };
        options.push(Opt { key, value: unescaped(&text[raw.clone()]), raw: Some(raw), extent });
        (begin, previous_end) = (next, end);
    }
    Ok(options)
}

/// The keyword that begins at `begin`, and the range of its value.
fn read_pair(text: &str, begin: usize) -> Result<(String, Range<usize>), ConninfoError> {
    let key_end = text[begin..].find(|c| c == '=' || is_blank(c)).map_or(text.len(), |n| begin + n);
    let equals = skip_blanks(text, key_end);
    if !text[equals..].starts_with('=') {
        return Err(ConninfoError::NoEquals);
    }
    let value = skip_blanks(text, equals + 1);
    let length = raw_length(&text[value..])?;
    Ok((checked(&text[begin..key_end])?, value..value + length))
}

/// The length of the value at the beginning of the text: up to its closing quote, or to the next blank.
fn raw_length(text: &str) -> Result<usize, ConninfoError> {
    let quoted = text.starts_with('\'');
    let mut escaped = false;
    for (index, c) in text.char_indices().skip(usize::from(quoted)) {
        match c {
            _ if escaped => escaped = false,
            '\\' => escaped = true,
            '\'' if quoted => return Ok(index + 1),
            c if !quoted && is_blank(c) => return Ok(index),
            _ => {}
        }
    }
    if quoted { Err(ConninfoError::OpenQuote) } else { Ok(text.len()) }
}

/// Strips the enclosing quotes; every `\` makes the next character literal.
fn unescaped(raw: &str) -> String {
    let inner = raw.strip_prefix('\'').map_or(raw, |rest| rest.strip_suffix('\'').unwrap_or(rest));
    let mut escape = false;
    let keep = |c: &char| {
        escape = *c == '\\' && !escape;
        !escape
    };
    inner.chars().filter(keep).collect()
}

/// A value for a pair, in quotes where it needs them.
pub(super) fn quoted(value: &str, always: bool) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "._:/,@%+-".contains(c);
    if !always && !value.is_empty() && value.chars().all(plain) {
        return value.to_owned();
    }
    format!("'{}'", value.replace('\\', "\\\\").replace('\'', "\\'"))
}
