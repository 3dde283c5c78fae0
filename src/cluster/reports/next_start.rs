//! The fields of the attribute `-about` that tell what a node's files would bring about: `mistake=<why>`,
//! `listen=<listen_addresses>`, `upstream=<host>`, `port=<port>`, `shuts-out=<node> ...` and
//! `stuck-with=<synchronous_standby_names>`. Releases that lack them ignore them.

use super::field::plain;
use crate::policy::next_start::NextStart;
use crate::types::joined;

/// The text to append to the attribute.
pub fn fields(next: &NextStart) -> String {
    let nodes = (!next.shuts_out.is_empty()).then(|| joined(&next.shuts_out, " "));
    let port = next.port.map(|port| port.to_string());
    let stuck_with = next.stuck_with.as_ref().map(ToString::to_string);
    let all = [
        ("mistake", &next.mistake),
        ("listen", &next.listens_on),
        ("upstream", &next.upstream),
        ("port", &port),
        ("shuts-out", &nodes),
        ("stuck-with", &stuck_with),
    ];
    let present = all.into_iter().filter_map(|(name, value)| Some(format!("|{name}={}", plain(value.as_ref()?))));
    present.collect()
}

/// Reads them from the whole attribute.
pub(super) fn parse(about: &str) -> NextStart {
    let field = |name: &str| about.split('|').find_map(|it| it.strip_prefix(name)?.strip_prefix('=')).map(plain);
    let nodes = field("shuts-out").unwrap_or_default();
    NextStart {
        mistake: field("mistake"),
        // A field has single quotes for double ones.
        stuck_with: field("stuck-with").and_then(|names| names.replace('\'', "\"").parse().ok()),
        listens_on: field("listen"),
        upstream: field("upstream"),
        port: field("port").and_then(|port| port.parse().ok()),
        shuts_out: nodes.split(' ').filter_map(|node| node.parse().ok()).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::reports::parse_about;

    #[test]
    fn the_fields_are_read_back_and_leave_the_released_ones_alone() {
        let shuts_out = ["srv1", "srv3"].map(|node| node.parse().unwrap()).into();
        let next = NextStart {
            mistake: Some("port is 1".to_owned()),
            listens_on: Some(String::new()),
            upstream: Some("vip".to_owned()),
            port: Some(5433),
            shuts_out,
            stuck_with: None,
        };
        let about = format!("agent=0.1.0|version=15.8{}", fields(&next));
        assert_eq!(
            about,
            "agent=0.1.0|version=15.8|mistake=port is 1|listen=|upstream=vip|port=5433|shuts-out=srv1 srv3"
        );
        assert_eq!(parse(&about), next);
        for names in ["", "ANY 1 (\"srv1\", \"srv3\")"] {
            let stuck = NextStart { stuck_with: Some(names.parse().unwrap()), ..NextStart::default() };
            assert_eq!(parse(&fields(&stuck)), stuck);
        }
        assert_eq!(parse_about(&about), parse_about("agent=0.1.0|version=15.8"));
        assert_eq!((fields(&NextStart::default()).as_str(), parse("agent=0.1.0")), ("", NextStart::default()));
    }
}
