//! The rules of `pg_hba.conf`. A running server lists them itself; this reads them for one that cannot be asked, as
//! `tokenize_auth_file` in hba.c does. Whether a rule is valid is for the server to say.

use core::net::IpAddr;

/// One rule, as in `pg_hba_file_rules`. A name that stood in quotes keeps them, since it is then no keyword.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    pub line: usize,
    /// `local`, `host`, `hostssl` and so on.
    pub kind: String,
    pub databases: Vec<String>,
    pub users: Vec<String>,
    pub clients: Clients,
    pub method: String,
}

/// The clients that a rule is for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Clients {
    /// An address, and how many of its last bits may differ.
    Network(IpAddr, u32),
    /// A host name or a keyword; empty for the Unix socket.
    Named(String),
}

impl Clients {
    /// From `192.0.2.0/24`, an address and its mask, or a name.
    pub fn of(address: &str, mask: &str) -> Self {
        let network = || {
            let (ip, length) = address.split_once('/').unwrap_or((address, ""));
            let ip: IpAddr = ip.parse().ok()?;
            let length = length.parse().ok().or_else(|| Some(bits(mask.parse().ok()?).count_ones()))?;
            Some(Clients::Network(ip, u32::checked_sub(if ip.is_ipv4() { 32 } else { 128 }, length)?))
        };
        network().unwrap_or_else(|| Clients::Named(address.to_owned()))
    }

    /// Whether a host with these names and addresses is among them. Keywords are the caller's to add.
    pub fn include(&self, host: &[String]) -> bool {
        host.iter().any(|name| match self {
            Clients::Network(network, free) => name.parse().is_ok_and(|ip: IpAddr| {
                ip.is_ipv4() == network.is_ipv4() && (bits(ip) ^ bits(*network)).checked_shr(*free).unwrap_or(0) == 0
            }),
            Clients::Named(suffix) if suffix.starts_with('.') => name.to_lowercase().ends_with(&suffix.to_lowercase()),
            Clients::Named(named) => named.eq_ignore_ascii_case(name),
        })
    }
}

fn bits(ip: IpAddr) -> u128 {
    match ip {
        IpAddr::V4(ip) => ip.to_bits().into(),
        IpAddr::V6(ip) => ip.to_bits(),
    }
}

/// Whether a list of roles or databases has this one. `None` if that depends on a group, a file or a pattern.
pub fn lists(list: &[String], name: &str) -> Option<bool> {
    let is_indirect =
        |it: &String| it.starts_with(['+', '@', '/']) || it.starts_with("\"/") || it == "samerole" || it == "samegroup";
    let is_listed =
        list.iter().any(|it| it == "all" || it.trim_matches('"') == name || it.strip_prefix('+') == Some(name));
    (is_listed || !list.iter().any(is_indirect)).then_some(is_listed)
}

/// The rules in a file. Lines with too few fields are left out.
pub fn rules(text: &str) -> Vec<Rule> {
    logical_lines(text).into_iter().filter_map(|(number, line)| rule(number, &line)).collect()
}

/// The lines with their numbers, after those that end with a backslash were joined to the next.
pub(super) fn logical_lines(text: &str) -> Vec<(usize, String)> {
    let mut lines: Vec<(usize, String)> = Vec::new();
    for (line, number) in text.lines().zip(1..) {
        match lines.last_mut().filter(|(_, last)| last.ends_with('\\')) {
            Some((_, last)) => last.replace_range(last.len() - 1.., line),
            None => lines.push((number, line.to_owned())),
        }
    }
    lines
}

fn rule(line: usize, text: &str) -> Option<Rule> {
    let mut fields = fields(text).into_iter();
    let (kind, databases, users) = (fields.next()?.concat().replace('"', ""), fields.next()?, fields.next()?);
    let mut words = fields.map(|field| field.concat().replace('"', ""));
    let address = if kind == "local" { String::new() } else { words.next()? };
    let mask = if address.parse::<IpAddr>().is_ok() { words.next()? } else { String::new() };
    Some(Rule { line, kind, databases, users, clients: Clients::of(&address, &mask), method: words.next()? })
}

/// Each field is a list, which goes on after a comma that directly follows a name.
pub(super) fn fields(line: &str) -> Vec<Vec<String>> {
    let (mut fields, mut field, mut name, mut is_quoted) = (Vec::new(), Vec::new(), String::new(), false);
    for c in line.chars() {
        is_quoted ^= c == '"';
        match c {
            _ if is_quoted => name.push(c),
            '#' => break,
            ' ' | '\t' | '\r' | ',' if name.is_empty() => {}
            ',' => field.push(std::mem::take(&mut name)),
            ' ' | '\t' | '\r' => {
                field.push(std::mem::take(&mut name));
                fields.push(std::mem::take(&mut field));
            }
            _ => name.push(c),
        }
    }
    field.extend((!name.is_empty()).then_some(name));
    fields.extend((!field.is_empty()).then_some(field));
    fields
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(crate::types::seeded())]

        #[test]
        fn the_layout_of_a_line_does_not_matter(gap in "[ \t]{1,3}(\\\\\r?\n)?", end in "(#[ a\",]{0,5})?\r?\n?") {
            let text = ["host", "a,", "\"b #\"", "all", "192.0.2.0", "255.255.255.0", "md5"].join(&gap) + &end;
            let found = rules(&text);
            prop_assert_eq!(&found, &rules("host a,\"b #\" all 192.0.2.0/24 md5"));
            prop_assert_eq!(lists(&found[0].databases, "b #"), Some(true));
        }

        #[test]
        fn a_network_has_the_addresses_that_begin_like_it(ip: u32, length in 0..=32u32, bit in 0..32u32) {
            let [network, other] = [ip, ip ^ (1 << bit)].map(|bits| core::net::Ipv4Addr::from(bits).to_string());
            prop_assert_eq!(Clients::of(&format!("{network}/{length}"), "").include(&[other]), bit < 32 - length);
        }

        #[test]
        fn nonsense_never_panics(text in "(host |::/[0-9]{1,3} |[\",#\\\\\né ]){0,20}") {
            rules(&text).iter().for_each(|rule| _ = rule.clients.include(&["::1".to_owned()]));
        }
    }
}
