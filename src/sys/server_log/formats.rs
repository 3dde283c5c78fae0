//! The records of `csvlog` and `jsonlog`.

use serde_json::Value;

/// What is absent is empty.
#[derive(Debug)]
pub struct Record {
    pub pid: Option<u32>,
    pub level: String,
    pub code: String,
    pub text: String,
    pub detail: String,
    pub hint: String,
    pub context: String,
    pub statement: String,
}

/// The columns are those of "Using CSV-Format Log Output" in PostgreSQL's manual.
pub fn of_csv(row: &str) -> Option<Record> {
    let mut is_quoted = false;
    let fields = row.split(|c| {
        is_quoted ^= c == '"';
        c == ',' && !is_quoted
    });
    let unquoted = |field: &str| {
        field.strip_prefix('"').map_or(field, |rest| rest.strip_suffix('"').unwrap_or(rest)).replace("\"\"", "\"")
    };
    let fields: Vec<_> = fields.collect();
    let field = |at: usize| fields.get(at).map(|it| unquoted(it)).unwrap_or_default();
    (fields.len() > 13 && is_sqlstate(fields[12])).then(|| Record {
        pid: field(3).parse().ok(),
        level: field(11),
        code: field(12),
        text: field(13),
        detail: field(14),
        hint: field(15),
        context: field(18),
        statement: field(19),
    })
}

pub fn of_json(line: &str) -> Option<Record> {
    let object: Value = serde_json::from_str(line).ok()?;
    let field = |name: &str| Some(object.get(name)?.as_str()?.to_owned());
    Some(Record {
        pid: object["pid"].as_u64().and_then(|pid| pid.try_into().ok()),
        level: field("error_severity")?,
        code: field("state_code").unwrap_or_default(),
        text: field("message")?,
        detail: field("detail").unwrap_or_default(),
        hint: field("hint").unwrap_or_default(),
        context: field("context").unwrap_or_default(),
        statement: field("statement").unwrap_or_default(),
    })
}

/// With `log_error_verbosity = verbose`, the text of a message begins with its SQLSTATE.
pub fn without_sqlstate(text: &str) -> &str {
    text.split_once(": ").filter(|(code, _)| is_sqlstate(code)).map_or(text, |(_, text)| text)
}

fn is_sqlstate(word: &str) -> bool {
    word.len() == 5 && word.bytes().all(|byte| byte.is_ascii_digit() || byte.is_ascii_uppercase())
}
