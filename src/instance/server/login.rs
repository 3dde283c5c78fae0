//! The agent's own login: its settings, and what a failure means.
//!
//! All of it runs in a thread with the rights of the instance's system user. `peer` authentication requires that, and
//! so does reading that user's password file.

use std::error::Error;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, TcpStream, ToSocketAddrs};
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use postgres::{Client, Config, NoTls};

use super::error::SqlError;
use crate::instance::Instance;
use crate::instance::files::{as_owner, pidfile};
use crate::instance::session_options::to_work;
use crate::policy::login::{ErrorMeaning, PassfileKey, error_meaning, password};
use crate::sys::Deadline;

/// The name of the password file in the owner's home, where `psql` looks for it, too. Pacemaker sets no PGPASSFILE.
const PASSWORD_FILE: &str = ".pgpass";

/// The size limit for the password file.
const LONGEST_PASSWORD_FILE: u64 = 1 << 20;

/// What a login needs to know.
#[derive(Clone, Debug)]
pub(super) struct Login {
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) user: String,
    pub(super) database: String,
    /// The owner's home, for the password file.
    pub(super) home: PathBuf,
    /// The users whose servers may receive a password over a Unix socket.
    pub(super) owners: Vec<u32>,
    /// The server's major version, where it is known.
    pub(super) version: Option<u32>,
    /// The time limit for connecting and for each query. The server gets it too, so that it cancels what the agent has
    /// given up on.
    pub(super) bound: Duration,
}

impl Login {
    /// The address, for messages.
    pub(super) fn target(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    /// Connects. The password file is read only if the server asks for a password, so a home directory that hangs does
    /// not affect other logins.
    pub(super) fn open(&self) -> Result<Client, SqlError> {
        let mut config = self.config();
        match config.connect(NoTls) {
            Err(error) if wants_password(&error) => {
                if self.is_strangers_socket() {
                    return Err(SqlError::Stranger(self.target()));
                }
                let secret = self.password().map_err(SqlError::Refused)?;
                config.password(secret).connect(NoTls).map_err(|error| self.classify(&error))
            }
            result => result.map_err(|error| self.classify(&error)),
        }
    }

    /// While the server is down, anybody can listen in its place in a public directory such as `/tmp` and receive the
    /// password in clear text. A socket file belongs to the user who listens on it.
    fn is_strangers_socket(&self) -> bool {
        let socket = Path::new(&self.host).join(format!(".s.PGSQL.{}", self.port));
        let is_owners = || std::fs::symlink_metadata(socket).is_ok_and(|file| self.owners.contains(&file.uid()));
        self.host.starts_with('/') && !is_owners()
    }

    fn config(&self) -> Config {
        let bound = self.bound.max(Duration::from_millis(1));
        let mut config = Config::new();
        config.host(&self.host).port(self.port).user(name(&self.user)).dbname(name(&self.database));
        config.connect_timeout(bound).application_name("pgbaton").options(&to_work(Some(bound), self.version));
        config
    }

    /// The password from the owner's file, or why there is none, with the cure.
    fn password(&self) -> Result<String, String> {
        let file = self.home.join(PASSWORD_FILE);
        let (shown, Login { host, port, user, database, .. }) = (file.display(), self);
        let wanted = PassfileKey { host, port: *port, database: name(database), user: name(user) };
        let why = match read_private(&file) {
            Ok(text) => match password(&text, &wanted) {
                Some(secret) => return Ok(secret),
                None => format!("{shown} has no line for {host}:{port}:{database}:{user}"),
            },
            Err(why) => format!("{shown} {why}"),
        };
        Err(format!(
            "it asks for a password for role '{user}', and {why}; correct that file, or use 'peer' for the role in pg_hba.conf"
        ))
    }

    /// Classifies a failed connection or query.
    pub(super) fn classify(&self, error: &postgres::Error) -> SqlError {
        if let Some(server) = error.as_db_error() {
            let text = server.message().to_owned();
            return match error_meaning(server.code().code(), server.file()) {
                ErrorMeaning::NotNow => SqlError::NotNow(text),
                ErrorMeaning::LoginRefused => SqlError::Refused(text),
                ErrorMeaning::Failing => SqlError::Failing(text),
            };
        }
        if let Some(cause) = unsupported_authentication(error) {
            return SqlError::Refused(format!(
                "it requires an authentication that the agent cannot provide: {cause}; use 'peer' for the role in pg_hba.conf"
            ));
        }
        let cause = error.source().and_then(|cause| cause.downcast_ref::<std::io::Error>());
        match cause.map(std::io::Error::kind) {
            Some(ErrorKind::NotFound | ErrorKind::ConnectionRefused) => SqlError::NoListener(self.target()),
            Some(ErrorKind::TimedOut) => SqlError::Timeout(self.target(), self.bound.as_millis()),
            _ => SqlError::Broken(in_words(error)),
        }
    }

    /// The first reply of a server that gave no connection. Any reply shows that it is alive.
    pub(super) fn first_reply(&self, bound: Duration) -> Option<String> {
        ask_first_reply(&self.host, self.port, name(&self.user), name(&self.database), bound).ok().flatten()
    }
}

/// Truncates a name as PostgreSQL does (NAMEDATALEN). The server closes the connection on an oversized start-up packet,
/// which looks like a crash.
fn name(text: &str) -> &str {
    let end = (0..=63).rev().find(|end| text.is_char_boundary(*end)).unwrap_or(0);
    text.get(..end.min(text.len())).unwrap_or(text)
}

/// Reads a file that group and others must not be able to access, as libpq requires.
pub(in crate::instance) fn read_private(path: &Path) -> Result<String, String> {
    use std::io::Read;
    use std::os::unix::fs::PermissionsExt;
    let open = |path| std::fs::OpenOptions::new().read(true).open(path);
    // Opening a pipe would block.
    let found = std::fs::metadata(path).map_err(|e| format!("cannot be read: {e}"))?;
    if !found.is_file() {
        return Err("is not a plain file".to_owned());
    }
    if found.permissions().mode() & 0o077 != 0 {
        return Err("is ignored because group or others can access it: chmod 0600".to_owned());
    }
    let mut text = Vec::new();
    let read = open(path).and_then(|file| file.take(LONGEST_PASSWORD_FILE).read_to_end(&mut text));
    read.map_err(|e| format!("cannot be read: {e}"))?;
    Ok(String::from_utf8_lossy_owned(text))
}

/// Whether a password was required and none given. The client library raises that error, not the server, and offers
/// only its text to match; a test pins that text.
fn wants_password(error: &postgres::Error) -> bool {
    error.to_string() == "invalid configuration" && source_of(error).as_deref() == Some("password missing")
}

/// The cause, if the server asked for an authentication that the client library or the agent cannot provide.
fn unsupported_authentication(error: &postgres::Error) -> Option<String> {
    matches!(error.to_string().as_str(), "authentication error" | "invalid configuration")
        .then(|| source_of(error).unwrap_or_default())
}

fn source_of(error: &postgres::Error) -> Option<String> {
    error.source().map(ToString::to_string)
}

fn in_words(error: &postgres::Error) -> String {
    match source_of(error) {
        Some(cause) => format!("{error}: {cause}"),
        None => error.to_string(),
    }
}

/// Version 3.0 of the protocol.
const PROTOCOL: u32 = 196_608;

/// The size limit for an error message.
const LONGEST_REPLY: u64 = 2_000;

/// Describes the first reply if it shows that the server is alive and this login cannot proceed. `None` if it can.
///
/// A login can get stuck although the server is healthy: its authentication waits for a directory service, or it cannot
/// fork another process. The first reply distinguishes such a server from a hung one, which sends nothing. See "Message
/// Flow: Start-up" in PostgreSQL's documentation, and `report_fork_failure_to_client` in `postmaster.c` for the error
/// without a length.
fn ask_first_reply(host: &str, port: u16, user: &str, database: &str, bound: Duration) -> io::Result<Option<String>> {
    let packet = start_up(user, database);
    if host.starts_with('/') {
        let stream = UnixStream::connect(Path::new(host).join(format!(".s.PGSQL.{port}")))?;
        stream.set_read_timeout(Some(bound))?;
        return listen(stream, &packet);
    }
    let address = (host, port).to_socket_addrs()?.next().ok_or(io::ErrorKind::NotFound)?;
    let stream = TcpStream::connect_timeout(&address, bound)?;
    stream.set_read_timeout(Some(bound))?;
    listen(stream, &packet)
}

/// Whether the postmaster answers a connection with the error of a failed fork. It sends that unasked, and a backend that
/// is sent nothing exits without a word.
pub fn cannot_fork(instance: &Instance) -> bool {
    let Some(file) = pidfile::read(instance) else { return false };
    let Some((directory, port)) = file.socket_directory.zip(file.port) else { return false };
    let listen = move || {
        let mut stream = UnixStream::connect(directory.join(format!(".s.PGSQL.{port}")))?;
        stream.shutdown(Shutdown::Write)?;
        let mut kind = [0];
        stream.read_exact(&mut kind).map(|()| kind == *b"E")
    };
    as_owner::run(instance, listen, Deadline::after(Duration::from_millis(500))).unwrap_or(false)
}

fn start_up(user: &str, database: &str) -> Vec<u8> {
    let mut body = PROTOCOL.to_be_bytes().to_vec();
    for text in ["user", user, "database", database, ""] {
        body.extend_from_slice(text.as_bytes());
        body.push(0);
    }
    let length = u32::try_from(body.len() + 4).unwrap_or(u32::MAX);
    [&length.to_be_bytes()[..], &body].concat()
}

fn listen(mut stream: impl Read + Write, packet: &[u8]) -> io::Result<Option<String>> {
    stream.write_all(packet)?;
    let mut kind = [0];
    stream.read_exact(&mut kind)?;
    match kind {
        [b'R'] => {
            let mut rest = [0; 8];
            stream.read_exact(&mut rest)?;
            Ok(authentication_request(&rest))
        }
        [b'E'] => {
            let mut rest = Vec::new();
            // The server closes the connection after an error; if it does not, the message has still arrived.
            let _ = stream.take(LONGEST_REPLY).read_to_end(&mut rest);
            Ok(complaint(&rest))
        }
        _ => Ok(None),
    }
}

/// The message type is followed by the length and the requested method; 0 means none.
fn authentication_request(rest: &[u8; 8]) -> Option<String> {
    let method = rest.get(4..)?;
    (method != [0; 4]).then(|| "it requests an authentication that never completes".to_owned())
}

/// Reads an error in either form: bare text, or a length and fields. "Starting" and "stopping" are not refusals.
fn complaint(rest: &[u8]) -> Option<String> {
    let fields = match rest {
        [0, _, _, _, fields @ ..] => fields,
        text => return Some(printable(text.split(|byte| *byte == 0).next().unwrap_or_default())),
    };
    let field = |name: u8| fields.split(|byte| *byte == 0).find(|field| field.first() == Some(&name));
    if field(b'C').is_some_and(|code| code.starts_with(b"C57P")) {
        return None;
    }
    field(b'M').map(|message| printable(&message[1..]))
}

fn printable(text: &[u8]) -> String {
    String::from_utf8_lossy(text).trim().chars().filter(|c| !c.is_control()).take(300).collect()
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use proptest::prelude::*;

    use super::*;

    /// A server that reads the start-up packet, says this, and reads on.
    fn says(answer: &'static [u8]) -> Login {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        std::thread::spawn(move || {
            for stream in listener.incoming().map_while(Result::ok) {
                std::thread::spawn(move || {
                    let (mut stream, mut packet) = (stream, [0; 4096]);
                    let _ = stream.read(&mut packet);
                    let _ = stream.write_all(answer);
                    while stream.read(&mut packet).is_ok_and(|n| n > 0) {}
                });
            }
        });
        Login {
            host: "127.0.0.1".to_owned(),
            port,
            user: "agent".to_owned(),
            database: "postgres".to_owned(),
            home: "/nowhere".into(),
            owners: Vec::new(),
            version: Some(15),
            bound: Duration::from_secs(60),
        }
    }

    fn error_of(answer: &'static [u8]) -> SqlError {
        says(answer).open().err().unwrap()
    }

    #[test]
    fn an_authentication_that_the_agent_cannot_give_is_an_answer() {
        for (answer, words) in [
            (&b"R\0\0\0\x08\0\0\0\x03"[..], "asks for a password"),
            (b"R\0\0\0\x0c\0\0\0\x05salt", "asks for a password"),
            (b"R\0\0\0\x17\0\0\0\x0aSCRAM-SHA-256\0\0", "asks for a password"),
            (b"R\0\0\0\x08\0\0\0\x07", "unsupported authentication method"),
            (b"R\0\0\0\x08\0\0\0\x09", "unsupported authentication method"),
        ] {
            let error = error_of(answer);
            assert!(matches!(&error, SqlError::Refused(why) if why.contains(words)), "{error}");
        }
    }

    #[test]
    fn an_error_that_the_server_sends_is_told_by_its_code() {
        let refused = error_of(b"E\0\0\0\x1dSFATAL\0C28000\0Mno entry\0\0");
        assert!(matches!(&refused, SqlError::Refused(why) if why == "no entry"), "{refused}");
        let failing = error_of(b"E\0\0\0\x1cSFATAL\0C58030\0Mno disk\0\0");
        assert!(matches!(&failing, SqlError::Failing(why) if why == "no disk"), "{failing}");
    }

    /// As the postmaster answers when the system gives it no process for the connection.
    #[test]
    fn a_server_that_has_no_process_left_is_alive() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let login = Login { port: listener.local_addr().unwrap().port(), ..says(b"") };
        std::thread::spawn(move || {
            for mut stream in listener.incoming().map_while(Result::ok) {
                let _ = stream.read(&mut [0; 4096]);
                let _ = stream.write_all(b"Ecould not fork new process for connection: no room\n\0");
            }
        });
        assert!(matches!(login.open(), Err(SqlError::Broken(_))));
        let words = login.first_reply(login.bound);
        assert_eq!(words.as_deref(), Some("could not fork new process for connection: no room"));
    }

    #[test]
    fn what_is_no_answer_is_none() {
        let login = Login { bound: Duration::from_millis(200), ..says(b"") };
        assert_eq!(login.first_reply(login.bound), None);
    }

    #[test]
    fn a_password_file_is_used_only_when_it_is_private() {
        use std::os::unix::fs::PermissionsExt;
        let home = tempfile::tempdir().unwrap();
        let login = Login { home: home.path().to_owned(), ..says(b"") };
        let file = home.path().join(PASSWORD_FILE);
        assert!(login.password().unwrap_err().contains("cannot be read"));
        std::fs::write(&file, "*:*:*:other:secret\n").unwrap();
        for (mode, words) in [(0o640, "chmod 0600"), (0o604, "chmod 0600"), (0o600, "has no line for 127.0.0.1:")] {
            std::fs::set_permissions(&file, PermissionsExt::from_mode(mode)).unwrap();
            assert!(login.password().unwrap_err().contains(words), "{mode:o}");
        }
        std::fs::write(&file, "*:*:*:agent:secret\n").unwrap();
        assert_eq!(login.password().as_deref(), Ok("secret"));
        std::fs::remove_file(&file).unwrap();
        std::fs::create_dir(&file).unwrap();
        assert!(login.password().unwrap_err().contains("not a plain file"));
    }

    #[test]
    fn a_password_is_told_over_a_socket_only_to_the_owners_server() {
        use std::os::unix::fs::PermissionsExt;
        let home = tempfile::tempdir().unwrap();
        let file = home.path().join(PASSWORD_FILE);
        std::fs::write(&file, "*:*:*:*:secret\n").unwrap();
        std::fs::set_permissions(&file, PermissionsExt::from_mode(0o600)).unwrap();
        let listener = std::os::unix::net::UnixListener::bind(home.path().join(".s.PGSQL.5999")).unwrap();
        let (sender, heard) = std::sync::mpsc::channel();
        std::thread::spawn(move || {
            for mut stream in listener.incoming().map_while(Result::ok) {
                let mut packet = [0; 4096];
                let _ = stream.read(&mut packet);
                let _ = stream.write_all(b"R\0\0\0\x08\0\0\0\x03");
                let length = stream.read(&mut packet).unwrap_or(0);
                let _ = sender.send(String::from_utf8_lossy(&packet[..length]).contains("secret"));
            }
        });
        let own = nix::unistd::geteuid().as_raw();
        for (owner, is_stranger) in [(own + 1, true), (own, false)] {
            let host = home.path().to_str().unwrap().to_owned();
            let login = Login { host, port: 5999, home: home.path().into(), owners: vec![owner], ..says(b"") };
            let error = login.open().err().unwrap();
            assert_eq!(matches!(error, SqlError::Stranger(_)), is_stranger, "{error}");
        }
        // One connection of the first login, two of the second.
        assert_eq!(heard.try_iter().collect::<Vec<_>>(), [false, false, true]);
    }

    #[test]
    fn a_name_is_cut_where_the_server_cuts_it() {
        assert_eq!(name(&"x".repeat(70)).len(), 63);
        assert_eq!(name(&"ä".repeat(40)).len(), 62);
        assert_eq!(name("agent"), "agent");
    }

    #[test]
    fn an_error_of_either_form_is_read() {
        let fork = b"could not fork new process for connection: Resource temporarily unavailable\n\0";
        assert_eq!(
            complaint(fork).as_deref(),
            Some("could not fork new process for connection: Resource temporarily unavailable")
        );
        assert_eq!(complaint(b"\0\0\0\x20SFATAL\0C53300\0Mtoo many\0\0").as_deref(), Some("too many"));
        assert_eq!(complaint(b"\0\0\0\x20SFATAL\0C57P03\0Mstarting\0\0"), None);
        assert_eq!(complaint(b"\0\0\0\x20SFATAL\0"), None);
    }

    #[test]
    fn a_wish_is_one_when_it_is_not_granted_already() {
        assert!(authentication_request(b"\0\0\0\x08\0\0\0\x03").is_some());
        assert!(authentication_request(b"\0\0\0\x08\0\0\0\0").is_none());
    }

    #[test]
    fn the_start_up_packet() {
        assert_eq!(start_up("a", "b"), b"\0\0\0\x1b\0\x03\0\0user\0a\0database\0b\0\0");
    }

    proptest! {
        #![proptest_config(crate::types::seeded())]

        #[test]
        fn nonsense_never_panics(bytes in proptest::collection::vec(any::<u8>(), 0..60)) {
            let _ = complaint(&bytes);
        }
    }
}
