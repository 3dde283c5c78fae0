//! `tickle_tcp` of resource-agents, which sends the acknowledgements of [`crate::policy::connections`].

use std::io::Write;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use nix::unistd::{AccessFlags, access};

use crate::policy::connections::Clients;
use crate::sys::{Deadline, Program, ProgramError};

/// The distributions' values of `HA_BIN`.
const DIRECTORIES: [&str; 3] = ["/usr/libexec/heartbeat", "/usr/lib/heartbeat", "/usr/lib64/heartbeat"];

pub(crate) fn program() -> Option<PathBuf> {
    let paths = DIRECTORIES.map(|directory| Path::new(directory).join("tickle_tcp"));
    paths.into_iter().find(|path| access(path, AccessFlags::X_OK).is_ok())
}

/// Sends each client one packet in the name of `server`. Returns the last error, if a machine was left out.
pub(crate) fn send(
    program: &Path,
    server: SocketAddr,
    clients: &Clients,
    deadline: Deadline,
) -> Result<(), ProgramError> {
    let mut lines_by_machine = Vec::new();
    for (host, ports) in clients {
        // It takes no brackets around an IPv6 address.
        let lines = ports.iter().map(|port| format!("{}:{} {host}:{port}\n", server.ip(), server.port()));
        lines_by_machine.push(lines.collect::<Vec<_>>().concat());
    }
    let mut result = run(program, &lines_by_machine.concat(), deadline);
    // It ends at the first machine to which there is no route.
    if result.is_err() {
        for lines in lines_by_machine.iter().take_while(|_| !deadline.has_passed()) {
            result = run(program, lines, deadline).and(result);
        }
    }
    result
}

fn run(program: &Path, lines: &str, deadline: Deadline) -> Result<(), ProgramError> {
    let (running, mut input) = Program::new(program).spawn_with_input()?;
    // If it stops reading, its exit or its silence says more than the failed write.
    let _ = input.set_write_timeout(Some(deadline.remaining())).and_then(|()| input.write_all(lines.as_bytes()));
    drop(input);
    running.finish(deadline).map(drop)
}
