//! Text within 100 columns: paragraphs, commands and tables.

/// No line is wider, unless a single word is.
pub const WIDTH: usize = 100;

/// Breaks text at blanks. The first line begins with `label`, and the others are indented as far.
pub fn paragraph(label: &str, text: &str) -> String {
    fill(label, text.split(' '), "")
}

/// Like `paragraph`, for a text that may end with a command of pgbaton's. If it is too wide, that gets lines of its
/// own, so that it can be pasted.
pub(super) fn advice(label: &str, text: &str) -> String {
    let is_too_wide = label.len() + text.len() > WIDTH;
    match text.rsplit_once(": pgbaton ") {
        Some((reason, arguments)) if is_too_wide && !arguments.contains("; ") && !arguments.contains(", ") => {
            let indent = " ".repeat(label.len() + 2);
            format!(
                "{}\n{}",
                paragraph(label, &format!("{reason}:")),
                command(&indent, &format!("pgbaton {arguments}"))
            )
        }
        Some(_) | None => paragraph(label, text),
    }
}

/// Like `paragraph`, for a command, so that a shell still takes it: lines end with a backslash, and not within quotes.
/// Only XML and queries are broken there, outside their values, where a line break means no more than a blank.
pub fn command(label: &str, text: &str) -> String {
    let mut open = None;
    let words = text.split(|c| {
        open = match (open, c) {
            (None, '"' | '\'') => Some(c),
            (open, _) => open.filter(|quote| *quote != c),
        };
        c == ' ' && open.is_none()
    });
    let indent = " ".repeat(label.len() + 2);
    let lines: Vec<_> = fill(label, words, " \\").split('\n').map(|line| break_quoted(line, &indent)).collect();
    lines.join("\n")
}

/// Breaks a line that is too wide, if it has nothing but XML or a query in single quotes.
fn break_quoted(line: &str, indent: &str) -> String {
    let quoted = line.trim_start();
    let text = quoted.trim_end_matches(" \\").strip_prefix('\'').and_then(|rest| rest.strip_suffix('\''));
    let text = text.filter(|text| !text.contains('\'')).unwrap_or_default();
    let is_xml = text.starts_with('<') && text.ends_with('>');
    if line.len() <= WIDTH || !(is_xml || text.starts_with("SELECT ")) {
        return line.to_owned();
    }
    let (mut is_in_quotes, mut is_in_dollars) = (false, false);
    let mut parts: Vec<String> = Vec::new();
    for part in quoted.split(' ') {
        match parts.last_mut() {
            Some(last) if is_in_quotes || is_in_dollars || part == "\\" => *last += &format!(" {part}"),
            _ => parts.push(part.to_owned()),
        }
        is_in_quotes ^= part.matches('"').count() % 2 == 1;
        is_in_dollars ^= part.matches("$$").count() % 2 == 1;
    }
    let filled = fill(indent, parts.iter().map(String::as_str), "");
    format!("{}{}", &line[..line.len() - quoted.len()], filled.trim_start())
}

fn fill<'a>(label: &str, mut words: impl Iterator<Item = &'a str>, ending: &str) -> String {
    let mut text = format!("{label}{}", words.next().unwrap_or(""));
    let mut column = text.len();
    for word in words {
        let fits = column + 1 + word.len() + ending.len() <= WIDTH;
        text += &if fits { format!(" {word}") } else { format!("{ending}\n{}{word}", " ".repeat(label.len())) };
        column = word.len() + if fits { column + 1 } else { label.len() };
    }
    text
}

/// The heading and the rows of a table. A title that begins with `>` is aligned right. Where the table is too wide, its
/// widest cells go on in further lines of the same row.
pub fn table(indent: &str, titles: &[&str], rows: &[Vec<String>]) -> Vec<String> {
    let heading: Vec<_> = titles.iter().map(|title| title.trim_start_matches('>').to_owned()).collect();
    let all = || std::iter::once(&heading).chain(rows);
    let widest = |column: usize| all().filter_map(|row| row.get(column)).map(|cell| cell.chars().count()).max();
    let mut widths: Vec<_> = (0..titles.len()).map(|column| widest(column).unwrap_or(0)).collect();
    for _ in WIDTH + 2..indent.len() + widths.iter().map(|width| width + 2).sum::<usize>() {
        widths.iter_mut().max().into_iter().for_each(|width| *width -= 1);
    }
    all().map(|cells| row(indent, titles, &widths, cells)).collect()
}

fn row(indent: &str, titles: &[&str], widths: &[usize], cells: &[String]) -> String {
    let (mut rests, mut lines) = (cells.iter().map(String::as_str).collect::<Vec<_>>(), Vec::new());
    while rests.iter().take(titles.len()).any(|rest| !rest.is_empty()) {
        let mut line = indent.to_owned();
        for ((rest, &width), title) in rests.iter_mut().zip(widths).zip(titles) {
            let piece = take(rest, width);
            line += &if title.starts_with('>') { format!("{piece:>width$}  ") } else { format!("{piece:width$}  ") };
        }
        lines.push(line.trim_end().to_owned());
    }
    lines.join("\n")
}

/// Takes as many words as fit, or as much of the first one.
fn take<'a>(rest: &mut &'a str, width: usize) -> &'a str {
    let beyond = rest.char_indices().nth(width.max(1));
    let end = beyond.map_or(rest.len(), |(end, c)| rest[..end + c.len_utf8()].rfind(' ').unwrap_or(end));
    let (piece, tail) = rest.split_at(end);
    *rest = tail.trim_start();
    piece
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_xml_is_broken_only_between_its_attributes() {
        let xml = format!("'<order{}/>'", " first=\"a b\"".repeat(20));
        let text = command("cure: ", &format!("cibadmin --create --xml-text {xml} && true"));
        assert!(text.lines().all(|line| line.len() <= WIDTH && line.matches('"').count() % 2 == 0), "{text}");
        let as_read_by_a_shell = text.replace("\\\n", "").split_whitespace().collect::<Vec<_>>().join(" ");
        assert_eq!(as_read_by_a_shell, format!("cure: cibadmin --create --xml-text {xml} && true"));
        assert_eq!(text.matches('\\').count(), 2, "{text}");
    }

    #[test]
    fn a_long_query_is_broken_only_outside_its_values() {
        let line = format!("psql -c 'SELECT 1{}' -X", ", $$a b c$$".repeat(20));
        let text = command("cure: ", &line);
        assert!(text.lines().all(|line| line.len() <= WIDTH && line.matches("$$").count() % 2 == 0), "{text}");
        let as_read_by_a_shell = text.replace("\\\n", "").split_whitespace().collect::<Vec<_>>().join(" ");
        assert_eq!(as_read_by_a_shell, format!("cure: {line}"));
    }

    #[test]
    fn a_command_is_never_broken_within_quotes() {
        let long = "x".repeat(88);
        assert_eq!(command("  ", &format!("{long} -v \"1 2 it's\" -q")), format!("  {long} -v \\\n  \"1 2 it's\" -q"));
    }

    #[test]
    fn a_table_is_aligned_and_loses_nothing_to_its_width() {
        let rows = [vec!["srv1".to_owned(), "8".to_owned(), "ok".to_owned()]];
        assert_eq!(table(" ", &["N", ">TL", "WHY"], &rows), [" N     TL  WHY", " srv1   8  ok"]);
        let wide = table("", &["N", "WHY"], &[vec!["n".repeat(80), "word ".repeat(40)]]).join("\n");
        assert!(wide.lines().all(|line| line.len() <= WIDTH));
        assert_eq!((wide.matches('n').count(), wide.matches("word").count()), (80, 40));
    }

    #[test]
    fn an_advised_command_is_not_broken_like_prose() {
        let (reason, typed) = ("word ".repeat(16) + "there", "pgbaton node prepare --from srv1");
        assert_eq!(advice("", &format!("{reason}: {typed}")), format!("{reason}:\n  {typed}"));
        assert_eq!(advice("", &format!("there: {typed}")), format!("there: {typed}"));
    }
}
