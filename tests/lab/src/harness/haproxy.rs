//! Debian's HAProxy with the examples as they are, on a machine of its own in the clients' network.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Stdio;
use std::time::Duration;

use super::machine::Machine;
use super::session::Patience;
use super::{Client, Lab};
use crate::error::{Doing, Result};
use crate::image::Root;
use crate::wait::{self, Seen};

const XINETD: &str = include_str!("../../../../packaging/examples/xinetd.conf");
const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 47];
const LIMIT: Duration = Duration::from_secs(60);

/// It runs until it is dropped.
#[derive(Debug)]
pub(crate) struct Haproxy {
    machine: Machine,
    pub(crate) address: String,
}

impl Haproxy {
    pub(crate) fn start(root: Root) -> Result<Self> {
        let program = ["haproxy", "-q", "-db", "-f", "haproxy.cfg", "-f", "haproxy-agent-check.cfg"];
        let machine = Machine::start_in(root, &program, Stdio::inherit())?;
        Ok(Self { address: machine.address.clone(), machine })
    }

    /// Also starts the nodes' health checks. At first HAProxy takes every server to be up.
    pub(crate) fn before_pgbaton(lab: &Lab, root: Root, primary: &str) -> Result<Self> {
        lab.nodes().iter().try_for_each(|node| start_xinetd(lab, node))?;
        let proxy = Self::start(root)?;
        proxy.wait_until("primary", "UP", &[primary.to_owned()])?;
        proxy.wait_until("primary-by-agent", "UP", &[primary.to_owned()])?;
        proxy.wait_until("standbys", "UP", &lab.standbys()?)?;
        Ok(proxy)
    }

    pub(super) fn into_machine(self) -> Machine {
        self.machine
    }

    /// A connection to that port, whose client has asked for TLS and waits for the answer.
    pub(crate) fn begin_login(&self, port: u16) -> Result<TcpStream> {
        self.machine.in_its_network(|| {
            let mut stream = TcpStream::connect(("127.0.0.1", port)).doing(|| "connect to HAProxy".to_owned())?;
            stream.write_all(&SSL_REQUEST).doing(|| "write to HAProxy".to_owned())?;
            Ok(stream)
        })
    }

    /// The example's checks are Patroni's too, so both get the same.
    pub(super) fn before_patroni(primary: &str) -> Result<Machine> {
        let proxy = Self::start(Root::Nodes)?;
        proxy.wait_until("primary", "UP", &[primary.to_owned()]).map(|()| proxy.machine)
    }

    /// A client that knows only this port of the proxy.
    pub(crate) fn writing_client(&self, lab: &Lab, port: u16) -> Result<Client> {
        Client::start_at(lab, vec![format!("{}:{port}", self.address)], Patience::Short)
    }

    /// Waits until exactly these servers of a backend have that status.
    pub(crate) fn wait_until(&self, backend: &str, status: &str, nodes: &[String]) -> Result<()> {
        wait::until(&format!("{nodes:?} {status} in {backend}"), LIMIT, || {
            let table = self.machine.in_its_network(|| statistics().doing(|| "ask HAProxy".to_owned()))?;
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
}

pub(crate) fn start_xinetd(lab: &Lab, node: &str) -> Result<()> {
    lab.run(node, &["sh", "-c", r#"printf %s "$0" >/etc/xinetd.d/pgbaton; pgrep -x xinetd || xinetd"#, XINETD])
        .map(drop)
}

fn statistics() -> std::io::Result<String> {
    let (mut stream, mut table) = (TcpStream::connect("127.0.0.1:7000")?, String::new());
    stream.set_read_timeout(Some(LIMIT))?;
    stream.write_all(b"GET /;csv HTTP/1.0\r\n\r\n")?;
    stream.read_to_string(&mut table)?;
    Ok(table)
}
