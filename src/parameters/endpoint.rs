//! The hosts in the parameters `other_site` and `pgbouncer`.

use std::fmt;

/// A server's host, and its port if that is not the usual one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    pub host: String,
    pub port: Option<u16>,
}

impl Endpoint {
    /// Reads `host`, `host:port`, an IPv6 address, or `[address]:port`.
    pub fn parse(text: &str) -> Option<Self> {
        let (host, port) = match text.strip_prefix('[') {
            Some(rest) => match rest.split_once(']')? {
                (host, "") => (host, None),
                (host, port) => (host, Some(port.strip_prefix(':')?)),
            },
            None => match text.split_once(':') {
                Some((host, port)) if !port.contains(':') => (host, Some(port)),
                _ => (text, None),
            },
        };
        let port = port.map(str::parse).transpose().ok()?;
        let is_host = !host.is_empty() && host.chars().all(|c| c.is_ascii_alphanumeric() || ".-_:%".contains(c));
        (is_host && port != Some(0)).then(|| Endpoint { host: host.to_owned(), port })
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.port {
            None => f.write_str(&self.host),
            Some(port) if self.host.contains(':') => write!(f, "[{}]:{port}", self.host),
            Some(port) => write!(f, "{}:{port}", self.host),
        }
    }
}

/// Each is asked by a process of its own.
const MOST: usize = 16;

/// A list with commas or blanks between its entries. Only an empty text is an empty list.
pub(super) fn endpoints(text: &str) -> Option<Vec<Endpoint>> {
    let words = text.split(',').flat_map(str::split_whitespace);
    let all: Vec<_> = words.map(Endpoint::parse).collect::<Option<_>>()?;
    (all.len() <= MOST && all.is_empty() == text.is_empty()).then_some(all)
}

/// A name that PostgreSQL accepts for a replication slot, or nothing. It needs no quoting.
pub(super) fn slot_name(text: &str) -> Option<String> {
    let is_plain = text.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_');
    (is_plain && text.len() < 64).then(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_are_read_with_and_without_ports() {
        let read = endpoints("db1, 10.0.0.1:5433 fd00::1,[fd00::2]:6432,[::1]").unwrap();
        let written: Vec<_> = read.iter().map(ToString::to_string).collect();
        assert_eq!(written, ["db1", "10.0.0.1:5433", "fd00::1", "[fd00::2]:6432", "::1"]);
        assert_eq!(endpoints(""), Some(Vec::new()));
    }

    #[test]
    fn anything_else_is_malformed() {
        for text in [",", "db1:", "db1:0", "db1:70000", ":5432", "host=db1", "10.0.0.1/24", "[::1", "[::1]5432", "a'b"]
        {
            assert_eq!(endpoints(text), None, "{text}");
        }
    }
}
