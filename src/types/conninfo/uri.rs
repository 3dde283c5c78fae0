//! The URI form (`conninfo_uri_parse` in libpq).

use std::ops::Range;

use super::syntax::{ConninfoError, Form, Opt, checked};

pub(super) fn read_uri(text: &str, begin: usize) -> Result<(Form, Vec<Opt>), ConninfoError> {
    let mut options = Vec::new();
    let hosts = read_credentials(text, begin, &mut options)?;
    let path = read_hosts(text, hosts, &mut options)?;
    let query = find(text, path, &['?']);
    if query > path {
        push_part(text, "dbname", path + 1..query, path + 1..query, &mut options)?;
    }
    read_query(text, query + 1, &mut options)?;
    let query = (query < text.len()).then_some(query);
    Ok((Form::Uri { hosts: hosts..path, query }, options))
}

/// `user:password@`; returns where the hosts begin. As in libpq a `/` ends the search for the `@`, and a `?` does not.
fn read_credentials(text: &str, begin: usize, options: &mut Vec<Opt>) -> Result<usize, ConninfoError> {
    let at = find(text, begin, &['@', '/']);
    if !text[at..].starts_with('@') {
        return Ok(begin);
    }
    let user_end = find(text, begin, &[':', '@']);
    push_part(text, "user", begin..user_end, begin..user_end, options)?;
    if user_end < at {
        push_part(text, "password", user_end + 1..at, user_end..at, options)?;
    }
    Ok(at + 1)
}

/// `host:port,[host]:port`; returns where they end.
fn read_hosts(text: &str, begin: usize, options: &mut Vec<Opt>) -> Result<usize, ConninfoError> {
    let (mut hosts, mut ports) = (Vec::new(), Vec::new());
    let mut end = begin;
    loop {
        let host = read_host(text, end)?;
        let port_end =
            if text[host.end..].starts_with(':') { find(text, host.end, &['/', '?', ',']) } else { host.end };
        end = port_end;
        ports.push(host.end..port_end);
        hosts.push(host);
        if !text[end..].starts_with(',') {
            break;
        }
        end += 1;
    }
    if let ([host], [port]) = (hosts.as_slice(), ports.as_slice()) {
        push_host(text, host.clone(), options)?;
        let number = port.end.min(port.start + 1)..port.end;
        push_part(text, "port", number, port.clone(), options)?;
        return Ok(end);
    }
    let hosts: Vec<_> = hosts.iter().map(|host| without_brackets(&text[host.clone()])).collect();
    let ports: Vec<_> = ports.iter().map(|port| text[port.clone()].get(1..).unwrap_or_default()).collect();
    for (key, joined) in [("host", hosts.join(",")), ("port", ports.join(","))] {
        options.push(Opt { key: key.to_owned(), value: percent_decoded(&joined)?, raw: None, extent: begin..end });
    }
    Ok(end)
}

/// The range of the host that starts at `begin`, including its brackets.
fn read_host(text: &str, begin: usize) -> Result<Range<usize>, ConninfoError> {
    if !text[begin..].starts_with('[') {
        return Ok(begin..find(text, begin, &[':', '/', '?', ',']));
    }
    let close = find(text, begin, &[']']);
    let after = text.get(close + 1..).ok_or(ConninfoError::Bracket)?;
    // libpq would treat a '/' as part of the address, which makes the address invalid.
    if close == begin + 1
        || text[begin..close].contains('/')
        || !(after.is_empty() || after.starts_with([':', '/', '?', ',']))
    {
        return Err(ConninfoError::Bracket);
    }
    Ok(begin..close + 1)
}

fn without_brackets(host: &str) -> &str {
    host.strip_prefix('[').map_or(host, |rest| rest.strip_suffix(']').unwrap_or(rest))
}

fn push_host(text: &str, raw: Range<usize>, options: &mut Vec<Opt>) -> Result<(), ConninfoError> {
    let value = percent_decoded(without_brackets(&text[raw.clone()]))?;
    if !value.is_empty() {
        options.push(Opt { key: "host".to_owned(), value, raw: Some(raw.clone()), extent: raw });
    }
    Ok(())
}

/// Adds a part of a URI that precedes the query. An empty part counts as absent.
fn push_part(
    text: &str,
    key: &str,
    raw: Range<usize>,
    extent: Range<usize>,
    options: &mut Vec<Opt>,
) -> Result<(), ConninfoError> {
    let value = percent_decoded(&text[raw.clone()])?;
    if !value.is_empty() {
        options.push(Opt { key: key.to_owned(), value, raw: Some(raw), extent });
    }
    Ok(())
}

fn read_query(text: &str, first: usize, options: &mut Vec<Opt>) -> Result<(), ConninfoError> {
    let mut begin = first;
    while begin < text.len() {
        let end = find(text, begin, &['&']);
        let extent = match end < text.len() {
            true => begin..end + 1,
            false if begin > first => begin - 1..end,
            false => begin..end,
        };
        options.push(read_parameter(text, begin..end, extent)?);
        begin = end + 1;
    }
    Ok(())
}

fn read_parameter(text: &str, pair: Range<usize>, extent: Range<usize>) -> Result<Opt, ConninfoError> {
    let (key, value) = text[pair.clone()].split_once('=').ok_or(ConninfoError::NoEquals)?;
    if value.contains('=') {
        return Err(ConninfoError::ExtraEquals);
    }
    let raw = pair.start + key.len() + 1..pair.end;
    let (key, value) = (percent_decoded(key)?, percent_decoded(value)?);
    // For compatibility with JDBC URIs.
    if key == "ssl" && value == "true" {
        return Ok(Opt { key: "sslmode".to_owned(), value: "require".to_owned(), raw: None, extent });
    }
    Ok(Opt { key: checked(&key)?, value, raw: Some(raw), extent })
}

pub fn percent_decoded(text: &str) -> Result<String, ConninfoError> {
    let mut parts = text.split('%');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        let digits = part.get(..2).filter(|digits| digits.bytes().all(|b| b.is_ascii_hexdigit()));
        let byte = digits.and_then(|digits| u8::from_str_radix(digits, 16).ok()).filter(|byte| *byte != 0);
        bytes.push(byte.ok_or(ConninfoError::Percent)?);
        bytes.extend(&part.as_bytes()[2..]);
    }
    Ok(String::from_utf8_lossy_owned(bytes))
}

pub(super) fn percent_encoded(value: &str) -> String {
    let encoded = value.bytes().map(|byte| match byte {
        b if b.is_ascii_alphanumeric() || b"._-".contains(&b) => char::from(b).to_string(),
        b => format!("%{b:02X}"),
    });
    encoded.collect()
}

/// The offset of the first of these characters at or after `from`, or the end of the text.
fn find(text: &str, from: usize, wanted: &[char]) -> usize {
    text[from..].find(wanted).map_or(text.len(), |n| from + n)
}
