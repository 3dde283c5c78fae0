//! As much HTTP as a health check needs, with the paths of Patroni's REST API. Nothing of a request is echoed or logged.

use std::io::{BufRead, Read};

use serde_json::Value;

use crate::policy::clients::health::{Replication, Wanted};
use crate::types::{Role, parse_size, percent_decoded};

/// A status code with its phrase.
type Status = &'static str;

pub(super) const OK: Status = "200 OK";
const MALFORMED: Status = "400 Bad Request";
const NOT_FOUND: Status = "404 Not Found";
const NOT_ALLOWED: Status = "405 Method Not Allowed";
pub(super) const TOO_SLOW: Status = "408 Request Timeout";
const TOO_LARGE: Status = "431 Request Header Fields Too Large";
pub(super) const UNAVAILABLE: Status = "503 Service Unavailable";

const PRIMARY_NAME: &str = "/primary-name";

/// The most bytes of a request that are read.
const LIMIT: u64 = 8192;
const STANDBY_LEADER: [&str; 2] = ["/standby-leader", "/standby_leader"];
/// The limit of a standby that need only stream.
const ANY_LAG: u64 = u64::MAX;

/// What a request asks for.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Request {
    /// `None` if it only asks whether anybody answers.
    pub(super) wanted: Option<Wanted>,
    pub(super) wants_body: bool,
    /// Whether it asks which node is the primary.
    pub(super) wants_name: bool,
    /// The standby must also lead a standby site.
    pub(super) wants_leader: bool,
}

/// The request line. The headers are read too: closing a socket with unread data resets it, and the answer may be lost.
pub(super) fn read(input: &mut impl BufRead) -> Result<String, Status> {
    let (mut input, mut head) = (input.take(LIMIT), Vec::new());
    while !head.ends_with(b"\n\r\n") && !head.ends_with(b"\n\n") {
        if input.read_until(b'\n', &mut head).unwrap_or(0) == 0 {
            return Err(if input.limit() == 0 { TOO_LARGE } else { MALFORMED });
        }
    }
    Ok(String::from_utf8_lossy(&head).trim_start().lines().next().unwrap_or_default().to_owned())
}

/// Adds what a request line asks for to what the command line has `given`.
pub(super) fn parse(line: &str, given: Wanted) -> Result<Request, Status> {
    let head = format!("{line}\r\n\r\n");
    let (method, target) = method_and_target(&head).ok_or(MALFORMED)?;
    if !matches!(method, "GET" | "HEAD" | "OPTIONS") {
        return Err(NOT_ALLOWED);
    }
    // A proxy sends the whole URL.
    let target = target.strip_prefix("http://").map_or(target, |url| url.trim_start_matches(|c| c != '/' && c != '?'));
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let path = path.trim_end_matches('/');
    let wanted = match path {
        "/liveness" | PRIMARY_NAME => None,
        path => Some(query.split('&').filter(|it| !it.is_empty()).try_fold(by_path(path, given)?, narrow)?),
    };
    Ok(Request {
        wanted,
        wants_body: method == "GET",
        wants_leader: STANDBY_LEADER.contains(&path),
        wants_name: path == PRIMARY_NAME,
    })
}

/// The headers are left out of `head`, so that none can make a check fail.
fn method_and_target(head: &str) -> Option<(&str, &str)> {
    let mut request = httparse::Request::new(&mut []);
    request.parse(head.as_bytes()).ok()?;
    request.method.zip(request.path)
}

fn by_path(path: &str, given: Wanted) -> Result<Wanted, Status> {
    let (role, replication) = match path {
        "" | "/primary" | "/master" | "/leader" | "/read-write" => (Some(Role::Primary), None),
        "/replica" => (Some(Role::Standby), None),
        "/sync" | "/synchronous" => (Some(Role::Standby), Some(Replication::Sync)),
        "/quorum" => (Some(Role::Standby), Some(Replication::Quorum)),
        "/async" | "/asynchronous" => (Some(Role::Standby), Some(Replication::Async)),
        "/read-only" => (None, None),
        "/read-only-sync" | "/read-only-synchronous" => (None, Some(Replication::Sync)),
        "/read-only-quorum" => (None, Some(Replication::Quorum)),
        "/health" => return Ok(Wanted { max_lag: None, accepts_unfit: true, ..given }),
        "/readiness" => return Ok(Wanted { max_lag: given.max_lag.or(Some(ANY_LAG)), accepts_unfit: true, ..given }),
        _ if STANDBY_LEADER.contains(&path) => (Some(Role::Standby), None),
        _ => return Err(NOT_FOUND),
    };
    Ok(Wanted { role, replication, accepts_unfit: STANDBY_LEADER.contains(&path), ..given })
}

/// A condition that is not understood is refused: ignoring it would send clients where they are not wanted.
fn narrow(wanted: Wanted, condition: &str) -> Result<Wanted, Status> {
    let limit = match percent_decoded(&condition.replace('+', " ")).map_err(|_| MALFORMED)?.split_once('=') {
        Some(("lag", size)) => parse_size(size).ok_or(MALFORMED)?,
        Some(("replication_state", "streaming")) => wanted.max_lag.unwrap_or(ANY_LAG),
        // The lag is always that of the replay, which is never the smaller one.
        Some(("mode", "apply" | "write")) => return Ok(wanted),
        _ => return Err(MALFORMED),
    };
    Ok(Wanted { max_lag: Some(limit), ..wanted })
}

/// The whole response. Its body ends with the connection.
pub(super) fn response(status: Status, body: Option<Value>) -> String {
    let rest = match body {
        None => "\r\n".to_owned(),
        Some(Value::String(line)) => format!("Content-Type: text/plain\r\n\r\n{line}\n"),
        Some(body) => format!("Content-Type: application/json\r\n\r\n{body:#}\n"),
    };
    format!("HTTP/1.0 {status}\r\nAllow: GET, HEAD, OPTIONS\r\nCache-Control: no-store\r\n{rest}")
}

#[cfg(test)]
mod tests {
    use std::io::{BufReader, repeat};

    use super::*;

    #[test]
    fn a_request_is_read_to_its_blank_line_and_no_further_than_the_limit() {
        assert_eq!(read(&mut &b"GET /\r\nHost: \xff\r\n\r\nbody"[..]).as_deref(), Ok("GET /"));
        assert_eq!(read(&mut &b"GET /\n\n"[..]).as_deref(), Ok("GET /"));
        assert_eq!(read(&mut &b"GET /\r\n"[..]), Err(MALFORMED));
        assert_eq!(read(&mut BufReader::new(repeat(b'a'))), Err(TOO_LARGE));
        assert_eq!(read(&mut "a: b\r\n".repeat(2000).as_bytes()), Err(TOO_LARGE));
    }

    #[test]
    fn the_request_overrides_the_lag_and_never_the_quorum() {
        let given = Wanted { max_lag: Some(7), quorum: true, ..Wanted::default() };
        for (target, max_lag) in [
            ("/read-only", Some(7)),
            ("/read-only/?lag=1kB", Some(1024)),
            ("/read-only?lag=3&replication_state=streaming", Some(3)),
            ("http://srv1:8008/read-only?&lag=1%20kB&", Some(1024)),
            ("/readiness?lag=1+kB&mode=write", Some(1024)),
            ("/health", None),
        ] {
            let request = Request {
                wanted: Some(Wanted { max_lag, accepts_unfit: !target.contains("/read-only"), ..given }),
                wants_body: false,
                wants_leader: false,
                wants_name: false,
            };
            assert_eq!(parse(&format!("HEAD {target} HTTP/1.1"), given), Ok(request));
        }
    }

    proptest::proptest! {
        #![proptest_config(crate::types::seeded())]

        #[test]
        fn no_query_changes_the_wanted_role(query in "(lag=|mode=write|%[0-9a-g]{0,2}|[&+?/=é19]){0,6}") {
            if let Ok(request) = parse(&format!("GET /primary?{query} HTTP/1.1"), Wanted::default()) {
                assert_eq!(request.wanted.unwrap().role, Some(Role::Primary));
            }
        }
    }

    #[test]
    fn the_root_asks_for_the_primary() {
        let wanted = Some(Wanted { role: Some(Role::Primary), ..Wanted::default() });
        for line in ["OPTIONS / HTTP/1.0", "OPTIONS / HTTP/1.1"] {
            assert_eq!(
                parse(line, Wanted::default()),
                Ok(Request { wanted, wants_body: false, wants_leader: false, wants_name: false }),
                "{line}"
            );
        }
    }

    #[test]
    fn what_is_not_understood_is_refused() {
        for (line, status) in [
            ("", MALFORMED),
            ("GET /", MALFORMED),
            ("GET /\t HTTP/1.0", MALFORMED),
            ("PRI * HTTP/2.0", MALFORMED),
            ("POST /switchover HTTP/1.1", NOT_ALLOWED),
            ("GET /../primary HTTP/1.1", NOT_FOUND),
            ("GET /replica?lag=-1 HTTP/1.1", MALFORMED),
            ("GET /replica?lag=99999999999TB HTTP/1.1", MALFORMED),
            ("GET /replica?lag=1\u{e9} HTTP/1.1", MALFORMED),
            ("GET /replica?tag_site=a HTTP/1.1", MALFORMED),
        ] {
            assert_eq!(parse(line, Wanted::default()), Err(status), "{line}");
        }
    }
}
