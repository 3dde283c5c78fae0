//! Further links of Corosync. The first is by the node's name.

use std::net::{IpAddr, ToSocketAddrs};

use super::machine;
use crate::operator::error::{Error, refused};
use crate::policy::setup::corosync::{self, MOST_FURTHER_LINKS};
use crate::types::NodeName;

// clap would show a doc comment as the command's description.
#[derive(Clone, Debug, Default, clap::Args)]
pub(super) struct Links {
    /// A new node's address on an extra Corosync link; %n is the node's name
    #[arg(long = "link", value_name = "HOST", value_parser = pattern)]
    patterns: Vec<String>,
}

/// It becomes a line of `corosync.conf`.
fn pattern(text: &str) -> Result<String, &'static str> {
    let is_plain = text.replace("%n", "").chars().all(|c| c.is_ascii_alphanumeric() || "-._:".contains(c));
    (is_plain && !text.is_empty()).then(|| text.to_owned()).ok_or("give a host name like %n-heartbeat, or an address")
}

impl Links {
    pub(super) fn of(&self, node: &NodeName) -> Vec<String> {
        self.patterns.iter().map(|pattern| pattern.replace("%n", node.as_str())).collect()
    }

    /// The node as pcs takes it.
    pub(super) fn for_pcs(&self, node: &NodeName) -> Vec<String> {
        let mut words = vec![node.to_string()];
        if !self.patterns.is_empty() {
            words.extend([node.to_string()].into_iter().chain(self.of(node)).map(|host| format!("addr={host}")));
        }
        words
    }

    /// Every node has as many links as the others, each with an address of its own.
    pub(super) fn check(&self, new: &[NodeName]) -> Result<(), Error> {
        let file = machine::corosync_conf();
        let (given, present) = (self.patterns.len(), corosync::further_links(&file));
        if given > MOST_FURTHER_LINKS {
            return Err(refused(format!(
                "Corosync has room for {MOST_FURTHER_LINKS} links besides the first, and --link is given {given} times; \
                 leave some out"
            )));
        }
        if !new.is_empty() && !machine::members().is_empty() && given != present {
            return Err(refused(format!(
                "Corosync has {} links, and the new node would have {}; give --link for each but the first",
                present + 1,
                given + 1
            )));
        }
        let mut taken: Vec<_> =
            corosync::addresses_without(&file, new).iter().filter_map(|host| resolve(host)).collect();
        for host in new.iter().flat_map(|node| [vec![node.to_string()], self.of(node)].concat()).filter(|_| given > 0) {
            let Some(address) = resolve(&host) else {
                return Err(refused(format!(
                    "{host} resolves to no network address; add it to /etc/hosts on all nodes"
                )));
            };
            if taken.contains(&address) {
                return Err(refused(format!("{host} is {address}, like another link or node; put %n into --link")));
            }
            taken.push(address);
        }
        Ok(())
    }
}

fn resolve(host: &str) -> Option<IpAddr> {
    Some((host, 0).to_socket_addrs().ok()?.next()?.ip()).filter(|address| !address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_that_corosync_has_no_room_for_is_refused() {
        let links = |count| Links { patterns: (0..count).map(|number| format!("%n-{number}")).collect() };
        assert!(links(7).check(&[]).is_ok());
        assert!(format!("{:?}", links(8).check(&[])).contains("--link is given 8 times"));
    }
}
