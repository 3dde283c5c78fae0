//! Connection strings: parsed as libpq parses them, and edited without touching the rest of the text.
//!
//! Both forms in libpq's "Connection Strings" are supported: `key=value` pairs and URIs. The details follow
//! `conninfo_parse` and `conninfo_uri_parse` in PostgreSQL's `fe-connect.c`. Keywords are not checked against
//! libpq's list, which differs between versions.

mod pairs;
mod syntax;
#[cfg(test)]
mod tests;
mod uri;

use std::fmt;
use std::ops::Range;
use std::str::FromStr;

use pairs::{quoted, read_pairs};
pub use syntax::ConninfoError;
use syntax::{Form, Opt};
pub use uri::percent_decoded;
use uri::{percent_encoded, read_uri};

/// The options whose value is a secret.
const SECRETS: [&str; 5] = ["password", "sslpassword", "oauth_client_secret", "scram_client_key", "scram_server_key"];
const URI_PREFIXES: [&str; 2] = ["postgresql://", "postgres://"];

/// A connection string. It may hold a password: `Debug` shows no value, and [`Conninfo::expose`] must not be logged.
#[derive(Clone, PartialEq, Eq)]
pub struct Conninfo {
    text: String,
    form: Form,
    options: Vec<Opt>,
}

impl Default for Conninfo {
    fn default() -> Self {
        Conninfo { text: String::new(), form: Form::Pairs, options: Vec::new() }
    }
}

impl FromStr for Conninfo {
    type Err = ConninfoError;

    fn from_str(text: &str) -> Result<Self, ConninfoError> {
        let prefix = URI_PREFIXES.iter().find(|prefix| text.starts_with(**prefix));
        let (form, options) = match prefix {
            Some(prefix) => read_uri(text, prefix.len())?,
            None => (Form::Pairs, read_pairs(text)?),
        };
        Ok(Conninfo { text: text.to_owned(), form, options })
    }
}

impl fmt::Debug for Conninfo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.options.iter().map(|option| &option.key)).finish()
    }
}

impl Conninfo {
    /// The value of an option. When it is given more than once, the last one wins.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.last(key).map(|option| option.value.as_str())
    }

    /// In their order, and as often as they are given.
    pub fn keywords(&self) -> Vec<&str> {
        self.options.iter().map(|option| option.key.as_str()).collect()
    }

    /// A copy with this option replaced or added. Every other byte of the text is preserved. The key must be
    /// one of libpq's keywords.
    pub fn with(&self, key: &str, value: &str) -> Conninfo {
        let before = self.with_path();
        let raw = before.last(key).and_then(|option| option.raw.clone());
        match (&before.form, raw) {
            (Form::Pairs, Some(raw)) => {
                let value = quoted(value, before.text[raw.clone()].starts_with('\''));
                before.replaced(raw, &value)
            }
            // Before the query of a URI, an empty value means that the option is unset.
            (Form::Uri { .. }, Some(raw)) if !value.is_empty() => before.replaced(raw, &percent_encoded(value)),
            _ => before.added(key, value),
        }
    }

    /// A copy without any occurrence of these options.
    pub fn without(&self, keys: &[&str]) -> Conninfo {
        let mut rest = self.with_path();
        while let Some(option) = rest.options.iter().find(|option| keys.contains(&option.key.as_str())) {
            let shared = option.raw.is_none() && ["host", "port"].contains(&option.key.as_str());
            let extent = option.extent.clone();
            rest = if shared { rest.with_hosts_in_query() } else { rest.replaced(extent, "") };
        }
        rest
    }

    /// A copy without passwords and other secrets.
    pub fn without_secrets(&self) -> Conninfo {
        self.without(&SECRETS)
    }

    /// The secrets, with their names.
    pub fn secrets(&self) -> Vec<(&'static str, &str)> {
        SECRETS.iter().filter_map(|key| Some((*key, self.get(key)?))).collect()
    }

    /// The text for libpq, secrets included: never for a log, an argument list or an attribute.
    pub fn expose(&self) -> &str {
        &self.text
    }

    /// The line that sets `primary_conninfo` to it in a configuration file. It includes any password.
    pub fn as_setting(&self) -> String {
        format!("primary_conninfo = {}", super::text::quoted(self.expose()))
    }

    fn last(&self, key: &str) -> Option<&Opt> {
        self.options.iter().rev().find(|option| option.key == key)
    }

    /// A pair is put at the front: at the end it could become a part of the last value, as in `host=` or `user=a\`.
    fn added(&self, key: &str, value: &str) -> Conninfo {
        let text = &self.text;
        match &self.form {
            Form::Pairs => {
                let pair = format!("{key}={}", quoted(value, false));
                Conninfo::of(if text.is_empty() { pair } else { format!("{pair} {text}") })
            }
            Form::Uri { query, .. } => {
                let separator = match query {
                    None => "?",
                    Some(query) if text.len() == query + 1 || text.ends_with('&') => "",
                    Some(_) => "&",
                };
                Conninfo::of(format!("{text}{separator}{key}={}", percent_encoded(value)))
            }
        }
    }

    /// In a URI without a path, an `@` in a parameter ends the user name unless a `/` precedes it. An edit could remove
    /// that `/`, so this inserts an empty path, which does not change the meaning. Such URIs are very unusual.
    fn with_path(&self) -> Conninfo {
        match &self.form {
            Form::Uri { hosts, query: Some(query) } if hosts.end == *query && self.text[*query..].contains('@') => {
                self.replaced(*query..*query, "/")
            }
            _ => self.clone(),
        }
    }

    fn replaced(&self, range: Range<usize>, by: &str) -> Conninfo {
        Conninfo::of([&self.text[..range.start], by, &self.text[range.end..]].concat())
    }

    /// Moves a URI's list of hosts and ports into its query, so that either can be removed alone. They come first, so
    /// existing parameters still win.
    fn with_hosts_in_query(&self) -> Conninfo {
        let Form::Uri { hosts, query } = &self.form else { return self.clone() };
        let end = query.unwrap_or(self.text.len());
        let before = self.options.iter().filter(|option| option.raw.is_none() && option.extent == *hosts);
        let mut parameters: Vec<_> =
            before.map(|option| format!("{}={}", option.key, percent_encoded(&option.value))).collect();
        let rest = self.text.get(end + 1..).unwrap_or_default();
        parameters.extend((!rest.is_empty()).then(|| rest.to_owned()));
        let (start, path) = (&self.text[..hosts.start], &self.text[hosts.end..end]);
        Conninfo::of(format!("{start}{path}?{}", parameters.join("&")))
    }

    /// Parses the result of an edit, which is always a valid connection string.
    fn of(text: String) -> Conninfo {
        text.parse().unwrap_or(Conninfo { text, form: Form::Pairs, options: Vec::new() })
    }
}
