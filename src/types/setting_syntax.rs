//! The text of the parameter `settings`: lines of `postgresql.conf`, which semicolons may separate.
//!
//! | text | value |
//! |---|---|
//! | `a = x # why` | `x` |
//! | `a = x y` | `x y`; blanks need no quotes |
//! | `a = 'it''s \'` | `it's \`; a backslash is itself, as in every release |
//! | `a = E'\u00e9 \\'` | `é \`, as in SQL |
//! | `a = x#y`, `a = x y # z`, `a = x b=y`, `a = "x y"` | all of it, as in every release; but that is in doubt |

use super::text::excerpt;

/// What ends a line. Pacemaker 2.1.5 stores line breaks as the last two.
const BREAKS: [&str; 3] = ["\n", "\\n", "\\r"];

pub(super) struct Assignment<'a> {
    pub(super) name: &'a str,
    pub(super) value: String,
    /// Why the value may not be what was meant.
    pub(super) doubt: Option<String>,
}

/// The assignments in a text.
pub(super) fn assignments(text: &str) -> Vec<Result<Assignment<'_>, String>> {
    let (mut found, mut rest) = (Vec::new(), after_separators(text));
    while !rest.is_empty() {
        let is_comment = rest.starts_with('#');
        let (part, after) = rest.split_at(if is_comment { end_of_comment(rest) } else { end_of_assignment(rest) });
        found.extend((!is_comment).then(|| assignment(part)));
        rest = after_separators(after);
    }
    found
}

/// One word of a command line. The shell has taken the quotes off `name='value '`, so all after the `=` is the value,
/// as for `postgres -c`. With quotes, or blanks around the `=`, it is a line of `postgresql.conf`.
pub(super) fn argument(word: &str) -> Result<Assignment<'_>, String> {
    let is_verbatim = |(name, value): &(&str, &str)| {
        !name.contains(char::is_whitespace) && ![" ", "'", "E'"].iter().any(|start| value.starts_with(start))
    };
    if let Some((name, value)) = word.split_once('=').filter(is_verbatim) {
        // Only `name=word # text` looks like a line with a comment. A shell drops one from a command by itself.
        let is_meant =
            value.split_once(" #").is_some_and(|(before, _)| name.ends_with("_command") || !is_word(before.trim()));
        let doubt = doubt(name, value).filter(|_| value.contains([' ', ',']) && !is_meant);
        let doubt = doubt.map(|doubt| doubt + ", which in a shell is \"name='value'\"");
        return Ok(Assignment { name, value: value.to_owned(), doubt });
    }
    let (before, after) = word.split_at(end_of_assignment(word));
    assignment(if after.starts_with('#') { before } else { word })
}

fn after_separators(mut text: &str) -> &str {
    loop {
        text = text.trim_start_matches(|c: char| c.is_whitespace() || c == ';' || c == '\u{feff}');
        let Some(rest) = BREAKS.iter().find_map(|it| text.strip_prefix(it)) else { return text };
        text = rest;
    }
}

fn is_break(text: &str) -> bool {
    BREAKS.iter().any(|it| text.starts_with(it))
}

fn begins_assignment(text: &str) -> bool {
    let rest = text.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || c == '_' || c == '.');
    text.starts_with(|c: char| c.is_ascii_alphabetic()) && rest.trim_start().starts_with('=')
}

/// A comment never hides a setting.
fn end_of_comment(text: &str) -> usize {
    let ends = |rest: &str| is_break(rest) || rest.starts_with(';') && begins_assignment(after_separators(rest));
    text.char_indices().map(|(at, _)| at).find(|at| ends(&text[*at..])).unwrap_or(text.len())
}

/// A `#` ends only what `postgresql.conf` would take, and `\n` only counts before what can begin a line.
fn end_of_assignment(text: &str) -> usize {
    let mut is_quoted = false;
    let ends = |&(at, c): &(usize, char)| {
        is_quoted ^= c == '\'';
        let (before, rest) = text.split_at(at);
        match c {
            _ if is_quoted => false,
            ';' | '\n' => true,
            '#' => before.ends_with([' ', '\t', '\'']) && split(before).is_some_and(|(_, value)| is_token(value)),
            _ if is_break(rest) => {
                let next = after_separators(rest);
                next.is_empty() || next.starts_with('#') || begins_assignment(next)
            }
            _ => false,
        }
    };
    text.char_indices().find(ends).map_or(text.len(), |(at, _)| at)
}

fn assignment(text: &str) -> Result<Assignment<'_>, String> {
    let (name, written) = split(text).ok_or_else(|| malformed(text))?;
    let value = unquoted(written).ok_or_else(|| malformed(text))?;
    Ok(Assignment { name, doubt: doubt(name, written).filter(|_| value == written), value })
}

/// The `=` is optional, but not after a name with a dot: PostgreSQL would accept any, even half of a command.
fn split(text: &str) -> Option<(&str, &str)> {
    let text = text.trim();
    let (name, rest) = text.split_at(text.find([' ', '\t', '='])?);
    let rest = rest.trim_start();
    Some((name, rest.strip_prefix('=').or((is_token(rest) && !name.contains('.')).then_some(rest))?.trim_start()))
}

/// For a value without quotes.
fn doubt(name: &str, value: &str) -> Option<String> {
    let (first, rest) = value.split_once([' ', ',', ';']).unwrap_or((value, ""));
    let is_phrase = |inner: &str| inner.contains(' ') && !inner.contains('"') && name != "search_path";
    let why = if value.contains(" #") || value.split_once('#').is_some_and(|(before, _)| is_word(before)) {
        "its # begins no comment"
    } else if is_word(first) && !name.ends_with("_command") && begins_assignment(rest.trim_start()) {
        "what follows its first word is no setting of its own"
    } else {
        value.strip_prefix('"')?.strip_suffix('"').filter(|inner| is_phrase(inner))?;
        "its double quotes are part of it"
    };
    Some(format!("the value of {} has no single quotes, and {why}; write name = 'value'", excerpt(name)))
}

fn is_token(text: &str) -> bool {
    text.ends_with('\'') || !text.is_empty() && is_word(text)
}

/// Whether `postgresql.conf` takes this without quotes.
fn is_word(text: &str) -> bool {
    text.chars().all(|c| c.is_alphanumeric() || "_-.:/".contains(c))
}

fn unquoted(value: &str) -> Option<String> {
    if value.starts_with("E'") {
        return unescaped(&unquoted(&value[1..])?);
    }
    let Some(rest) = value.strip_prefix('\'') else { return (!value.contains('\'')).then(|| value.to_owned()) };
    let inner = rest.strip_suffix('\'')?;
    (!inner.replace("''", "").contains('\'')).then(|| inner.replace("''", "'"))
}

/// The text in ASCII, with the escapes of an SQL string constant. Quotes stay as they are.
pub(super) fn escaped(text: &str) -> String {
    let escape = |c: char| match u32::from(c) {
        0x5c => "\\\\".to_owned(),
        ..0x80 => c.to_string(),
        code @ 0x80..0x1_0000 => format!("\\u{code:04x}"),
        code => format!("\\U{code:08x}"),
    };
    text.chars().map(escape).collect()
}

pub(super) fn unescaped(mut text: &str) -> Option<String> {
    let mut value = String::new();
    while let Some((before, rest)) = text.split_once('\\') {
        let by_code = |end| Some((char::from_u32(u32::from_str_radix(rest.get(1..end)?, 16).ok()?)?, end));
        let (character, end) = match rest.chars().next()? {
            '\\' => ('\\', 1),
            'u' => by_code(5)?,
            'U' => by_code(9)?,
            _ => return None,
        };
        value.extend(before.chars().chain([character]));
        text = &rest[end..];
    }
    Some(value + text)
}

pub(super) fn malformed(text: &str) -> String {
    format!("'{}' is not of the form name = 'value'", excerpt(text.trim()))
}
