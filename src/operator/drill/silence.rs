//! When a machine stops answering. A closed port is an answer too, so this does not depend on its server.

use std::io::ErrorKind;
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

const BETWEEN_TRIES: Duration = Duration::from_millis(50);
/// Long enough for TCP to repeat a lost packet.
const TIME_LIMIT: Duration = Duration::from_millis(1500);

/// Tries the machine until it is silent, or this is dropped.
pub(super) struct Silence(Arc<OnceLock<Instant>>);

impl Silence {
    pub(super) fn await_of(address: SocketAddr) -> Self {
        let since = Arc::new(OnceLock::new());
        let wanted = Arc::downgrade(&since);
        thread::spawn(move || {
            while let Some(since) = wanted.upgrade().filter(|since| since.get().is_none()) {
                let tried = Instant::now();
                if !answers(&address) {
                    since.get_or_init(|| tried);
                }
                thread::sleep(BETWEEN_TRIES);
            }
        });
        Silence(since)
    }

    /// When the first try began that got no answer.
    pub(super) fn since(&self) -> Option<Instant> {
        self.0.get().copied()
    }
}

/// An address of that host which answers now.
pub(super) fn answering(host: &str, port: u16) -> Option<SocketAddr> {
    (host, port).to_socket_addrs().ok()?.find(answers)
}

fn answers(address: &SocketAddr) -> bool {
    TcpStream::connect_timeout(address, TIME_LIMIT)
        .map_or_else(|error| error.kind() == ErrorKind::ConnectionRefused, |_| true)
}
