//! Debian's HAProxy with the examples as they are, on a machine of its own in the clients' network.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::Duration;

use nix::sched::{CloneFlags, setns};

use super::client::Ticket;
use super::session::Patience;
use super::{Client, Lab};
use crate::error::{Doing, Result, unexpected};
use crate::plan::client_address;
use crate::wait::{self, Seen};
use crate::{net, paths, switch};

const LIMIT: Duration = Duration::from_secs(60);

/// It runs until it is dropped.
#[derive(Debug)]
pub(crate) struct Haproxy {
    sandbox: Child,
    pub(crate) address: String,
}

impl Haproxy {
    pub(crate) fn start() -> Result<Self> {
        let mut command = Command::new(paths::SELF);
        command.args(["sandbox", "--", "haproxy", "-q", "-db", "-f", "haproxy.cfg", "-f", "haproxy-agent-check.cfg"]);
        command.current_dir(paths::repository().join("packaging/examples")).stdin(Stdio::null());
        let sandbox = command.spawn().doing(|| "start HAProxy".to_owned())?;
        let sequence = Ticket::draw().sequence;
        let proxy = Self { sandbox, address: client_address(sequence) };
        let ours = fs::read_link("/proc/thread-self/ns/net").ok();
        wait::until_true("HAProxy's network", LIMIT, || Ok(fs::read_link(proxy.network()).ok() != ours))?;
        switch::order(&format!("plug client{} {}", sequence % 1000, proxy.sandbox.id()))?;
        proxy.on_its_machine(|| net::address_eth0(&proxy.address))?;
        Ok(proxy)
    }

    /// A client that knows only this port of the proxy.
    pub(crate) fn writing_client(&self, lab: &Lab, port: u16) -> Result<Client> {
        Client::start_at(lab, vec![format!("{}:{port}", self.address)], Patience::Short)
    }

    /// Waits until exactly these servers of a backend have that status.
    pub(crate) fn wait_until(&self, backend: &str, status: &str, nodes: &[String]) -> Result<()> {
        wait::until(&format!("{nodes:?} {status} in {backend}"), LIMIT, || {
            let table = self.on_its_machine(|| statistics().doing(|| "ask HAProxy".to_owned()))?;
            let rows = table.lines().map(|line| line.split(',').collect::<Vec<_>>());
            let servers = rows.filter(|row| row[0] == backend && !row[1].ends_with("END"));
            let found: Vec<_> = servers.map(|row| (row[1].to_owned(), row[17])).collect();
            // `UP 1/3` is on its way down, and still gets clients.
            let is_right = |(node, is): &(String, &str)| match nodes.contains(node) {
                true => *is == status,
                false => !is.starts_with(status),
            };
            Ok(if !found.is_empty() && found.iter().all(is_right) {
                Seen::Yes(())
            } else {
                Seen::NotYet(format!("{found:?}"))
            })
        })
    }

    fn network(&self) -> String {
        format!("/proc/{}/ns/net", self.sandbox.id())
    }

    fn on_its_machine<T: Send>(&self, work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
        let network = File::open(self.network()).doing(|| "find HAProxy's network".to_owned())?;
        let there = || setns(network, CloneFlags::CLONE_NEWNET).doing(|| "enter it".to_owned()).and_then(|()| work());
        thread::scope(|scope| scope.spawn(there).join()).unwrap_or_else(|_| unexpected("a thread has panicked"))
    }
}

impl Drop for Haproxy {
    fn drop(&mut self) {
        let _ = self.sandbox.kill();
        let _ = self.sandbox.wait();
    }
}

fn statistics() -> std::io::Result<String> {
    let (mut stream, mut table) = (TcpStream::connect("127.0.0.1:7000")?, String::new());
    stream.set_read_timeout(Some(LIMIT))?;
    stream.write_all(b"GET /;csv HTTP/1.0\r\n\r\n")?;
    stream.read_to_string(&mut table)?;
    Ok(table)
}
