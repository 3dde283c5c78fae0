//! booth, the ticket manager. It would undo what `crm_ticket` does to one of its tickets.

use std::fs;
use std::path::PathBuf;

use super::cib::Cib;
use super::site::resource_with_ip;
use crate::sys::{Deadline, Program, ProgramError, read_text};

const CONFIGURATIONS: &str = "/etc/booth";

/// What becomes of a ticket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// While a site cannot be reached, booth delays this until the ticket would have expired there.
    Grant,
    /// Without that delay. booth still refuses a ticket that it knows to be another site's.
    GrantAtOnce,
    /// booth does this at whichever site has the ticket.
    Revoke,
}

/// The booth that manages a ticket.
#[derive(Debug)]
pub struct Booth {
    file: PathBuf,
    /// This cluster's address among its sites. booth would guess by the subnet, which both sites may share.
    site: Option<String>,
}

impl Booth {
    /// By the configuration on this node that names the ticket.
    pub fn of(ticket: &str, cib: &Cib) -> Option<Self> {
        let files = fs::read_dir(CONFIGURATIONS).ok()?.flatten().map(|entry| entry.path());
        files.filter(|file| file.extension().is_some_and(|it| it == "conf")).find_map(|file| {
            let text = read_text(&file).ok()?;
            let site = values(&text, "site").into_iter().find(|address| resource_with_ip(cib, address).is_some());
            values(&text, "ticket").contains(&ticket).then(|| Booth { file, site: site.map(str::to_owned) })
        })
    }

    pub fn set_ticket(&self, ticket: &str, change: Change, deadline: Deadline) -> Result<(), ProgramError> {
        let words: &[&str] = match change {
            Change::Grant => &["grant"],
            Change::GrantAtOnce => &["grant", "-F"],
            Change::Revoke => &["revoke"],
        };
        let booth = Program::new("booth").args(words).arg("-c").arg(&self.file);
        booth.args(self.site.iter().flat_map(|site| ["-s", site])).arg(ticket).run(deadline).map(drop)
    }
}

/// The values of the lines `key = value` and `key = "value"`.
fn values<'a>(text: &'a str, key: &str) -> Vec<&'a str> {
    let pairs = text.lines().filter_map(|line| line.split('#').next()?.split_once('='));
    pairs.filter(|(name, _)| name.trim() == key).map(|(_, value)| value.trim().trim_matches('"')).collect()
}
