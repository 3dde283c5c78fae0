//! Two sites as a scenario sees them. A [`Site`] is a [`Lab`] that has only its own cluster's nodes.

use std::ops::Deref;
use std::thread;
use std::time::Duration;

use serde_json::Value;

use super::lab::brief;
use super::operator::assert_says;
use super::session::Patience;
use super::sync::Rule;
use super::{Client, Lab, full_strength};
use crate::campaign::position;
use crate::campaign::writers::{Warning, Writers};
use crate::cluster::build::Wish;
use crate::cluster::sites::{self, A, B, Place};
use crate::cluster::state::RESOURCE;
use crate::error::{Result, unexpected};
use crate::net::UPLINK;
use crate::wait::{self, Seen};

pub(crate) const TICKET: &str = "pgsql-write";
/// The exit code of a command that has changed nothing.
pub(crate) const REFUSED: i32 = 107;
/// The boot of a site, a failure timeout and a rewind fit in.
const LIMIT: Duration = Duration::from_secs(180);
/// A look at two clusters starts a dozen programs.
const LOOK_PAUSE: Duration = Duration::from_millis(700);

/// The two sites that are up if they are well, or else new ones.
pub(crate) fn reach(wish: &Wish) -> Result<Lab> {
    let is_well = |lab: &Lab| -> Result<()> {
        let (active, standby) = Site::by_role(lab)?;
        [&active, &standby].into_iter().try_for_each(|site| {
            site.join()?;
            site.forget_failures()
        })?;
        standby.wait_until_it_follows()
    };
    match Lab::attach() {
        Ok(lab) if full_strength::is_as_wished(&lab, &sites::wish(wish)) => {
            is_well(&lab).map(|()| lab).or_else(|reason| {
                println!("    the lab is built anew: {reason}");
                build_anew(wish)
            })
        }
        _ => build_anew(wish),
    }
}

/// Site A takes writes, and B follows.
pub(crate) fn build_anew(wish: &Wish) -> Result<Lab> {
    sites::define_both(&sites::boot(wish, &[A, B])?)?;
    let lab = Lab::attach()?;
    Site::at(&lab, A).activate_first()?;
    Ok(lab)
}

/// Tries until it succeeds.
pub(crate) fn eventually<T>(what: &str, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    wait::until(what, LIMIT, || attempt().map(Seen::Yes).inspect_err(|_| thread::sleep(LOOK_PAUSE)))
}

pub(crate) fn demand(is_so: bool, otherwise: impl Into<String>) -> Result<()> {
    if is_so { Ok(()) } else { unexpected(otherwise) }
}

#[derive(Debug, Clone)]
pub(crate) struct Site {
    pub place: Place,
    cluster: Lab,
    whole: Lab,
}

impl Deref for Site {
    type Target = Lab;

    fn deref(&self) -> &Lab {
        &self.cluster
    }
}

impl Site {
    pub(crate) fn at(lab: &Lab, place: Place) -> Self {
        let mut cluster = lab.clone();
        cluster.plan = place.part_of(&lab.plan);
        Self { place, cluster, whole: lab.clone() }
    }

    /// The site that has the ticket, and the other one.
    pub(crate) fn by_role(lab: &Lab) -> Result<(Self, Self)> {
        let (a, b) = (Self::at(lab, A), Self::at(lab, B));
        match (a.has_ticket()?, b.has_ticket()?) {
            (true, false) => Ok((a, b)),
            (false, true) => Ok((b, a)),
            tickets => unexpected(format!("one site should have the ticket: {tickets:?}")),
        }
    }

    // --- looking ---------------------------------------------------------------------------------------------------

    pub(crate) fn other(&self) -> Self {
        Self::at(&self.whole, self.place.other())
    }

    /// The node on which the administrator types.
    pub(crate) fn console(&self) -> &'static str {
        let [first, second] = self.place.nodes;
        if self.has_power(first).unwrap_or(false) { first } else { second }
    }

    pub(crate) fn has_ticket(&self) -> Result<bool> {
        let ask = ["crm_ticket", "--ticket", TICKET, "--get-attr", "granted", "--default", "false"];
        Ok(self.run(self.console(), &ask)?.trim() == "true")
    }

    /// The node that has the site's address, and the other one.
    pub(crate) fn leader_and_follower(&self) -> Result<[&'static str; 2]> {
        let ([first, second], state) = (self.place.nodes, self.state()?);
        match &state.address {
            Some(node) if node == first => Ok([first, second]),
            Some(_) => Ok([second, first]),
            None => unexpected(format!("no node has the site's address: {}", brief(&state))),
        }
    }

    pub(crate) fn assert_answer(&self, node: &str, query: &str, wanted: &str) -> Result<()> {
        let answer = self.sql(node, query)?;
        demand(answer == wanted, format!("{node} answers '{answer}', not '{wanted}', to: {query}"))
    }

    // --- waiting ---------------------------------------------------------------------------------------------------

    /// Waits until the other site is at full strength, and both nodes of this one stream what it writes.
    pub(crate) fn wait_until_it_follows(&self) -> Result<()> {
        let active = self.other();
        eventually(&format!("site {} following the other one", self.place.name), || {
            self.assert_follows(&active.primary()?, active.place.address)?;
            full_strength::missing(&active)?.map_or(Ok(()), unexpected)
        })
    }

    /// The standby leader streams from that primary at that address, and feeds the other node.
    pub(crate) fn assert_follows(&self, primary: &str, address: &str) -> Result<()> {
        let (timeline, end) = (self.timeline(primary)?, self.sql(primary, "select pg_current_wal_flush_lsn()")?);
        let [leader, follower] = self.leader_and_follower()?;
        let ask =
            format!("select sender_host, received_tli, pg_last_wal_replay_lsn() >= '{end}' from pg_stat_wal_receiver");
        self.assert_answer(leader, &ask, &format!("{address}|{timeline}|t"))?;
        self.assert_answer(follower, &ask, &format!("{leader}|{timeline}|t"))?;
        self.assert_runs_standbys()
    }

    /// Pacemaker runs a standby on both nodes, and has nothing to do.
    pub(crate) fn assert_runs_standbys(&self) -> Result<()> {
        let state = self.state()?;
        demand(state.unpromoted.len() == 2 && state.troubled.is_empty() && state.address.is_some(), brief(&state))?;
        full_strength::work_in_hand(&state)?.map_or(Ok(()), unexpected)
    }

    /// Waits until `status` has all these phrases.
    pub(crate) fn wait_for_status(&self, phrases: &[&str]) -> Result<()> {
        eventually("the status", || assert_says(&self.type_in(self.console(), "pgbaton status")?.stdout, phrases))
    }

    // --- breaking --------------------------------------------------------------------------------------------------

    /// Cuts the site from the other one, the arbitrator and the clients. Its nodes still see and fence each other.
    pub(crate) fn cut_off(&self) -> Result<()> {
        self.cut(&format!("{UPLINK}{}", self.place.number))
    }

    pub(crate) fn join(&self) -> Result<()> {
        self.heal(&format!("{UPLINK}{}", self.place.number))
    }

    pub(crate) fn lose_power(&self) -> Result<()> {
        self.place.nodes.iter().try_for_each(|node| self.power_off(node))
    }

    pub(crate) fn regain_power(&self) -> Result<()> {
        self.place.nodes.iter().try_for_each(|node| self.power_on(node))
    }

    // --- operating -------------------------------------------------------------------------------------------------

    /// Types `pgbaton site ARGUMENTS --yes`, which has to succeed.
    pub(crate) fn order(&self, arguments: &str) -> Result<Value> {
        let output = self.type_in(self.console(), &format!("pgbaton --json site {arguments} --yes"))?;
        match serde_json::from_str(&output.stdout) {
            Ok(answer) if output.code == 0 => Ok(answer),
            _ => unexpected(format!("`site {arguments}` on {}: {output:?}", self.console())),
        }
    }

    /// The same, which has to be refused in these words, with the ticket as it was.
    pub(crate) fn assert_refuses(&self, arguments: &str, phrases: &[&str]) -> Result<()> {
        let had_ticket = self.has_ticket()?;
        assert_says(&self.expect(self.console(), &format!("pgbaton site {arguments} --yes"), &[REFUSED])?, phrases)?;
        demand(self.has_ticket()? == had_ticket, format!("the refused `site {arguments}` has changed the ticket"))
    }

    /// The first grant, after which the agent fills three empty nodes.
    pub(crate) fn activate_first(&self) -> Result<()> {
        eventually("the start of the instances", || self.assert_runs_standbys())?;
        self.order("activate --other-site-is-lost")?;
        self.other().wait_until_it_follows()
    }

    /// Gives up the ticket, and returns the token.
    pub(crate) fn release(&self) -> Result<String> {
        let answer = self.order("release")?;
        answer["token"].as_str().map_or_else(|| unexpected(format!("no token: {answer}")), |token| Ok(token.to_owned()))
    }

    pub(crate) fn take_over_by_token(&self) -> Result<()> {
        self.order(&format!("activate --token {}", self.other().release()?)).map(drop)
    }

    /// Lets root log in to the other site by ssh, and returns the arguments that swap the sites in one command.
    pub(crate) fn activation_by_ssh(&self) -> Result<String> {
        // ssh would rewrite `known_hosts` without a flush.
        const CLIENT: &str = "test -e ~/.ssh/id_ed25519 || ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519
            echo 'UpdateHostKeys no' >~/.ssh/config; echo \"$0 $1\" >~/.ssh/known_hosts; cat ~/.ssh/id_ed25519.pub";
        const SERVER: &str = "mkdir -p ~/.ssh /run/sshd; echo \"$0\" >~/.ssh/authorized_keys
            test -e /run/sshd.pid || /usr/sbin/sshd -o UsePAM=no";
        let there = self.whole.plan.node(self.other().console())?;
        let host_key = self.run(&there.name, &["cat", "/etc/ssh/ssh_host_ed25519_key.pub"])?;
        let key = self.run(self.console(), &["bash", "-ec", CLIENT, &there.address, &host_key])?;
        self.run(&there.name, &["bash", "-ec", SERVER, &key])?;
        self.whole.flush_disks();
        eventually("sshd", || self.run(&there.name, &["test", "-e", "/run/sshd.pid"]))?;
        Ok(format!("activate --via 'ssh root@{}'", there.address))
    }

    /// Activates this site without the other one. The warning must not cover anything that has arrived here.
    pub(crate) fn take_over_from_lost_site(&self) -> Result<Warning> {
        let received = self.end_of_replay()?;
        let answer = self.order("activate --other-site-is-lost")?;
        match answer["accepted"]["lsn"].as_str().and_then(position) {
            Some(beyond) if beyond >= received => Ok(Warning { nodes: self.other().nodes(), beyond }),
            _ => unexpected(format!("the site had replayed {received:X}, and the activation says {answer}")),
        }
    }

    /// How far the best node that answers has replayed.
    pub(crate) fn end_of_replay(&self) -> Result<u64> {
        let replayed = |node| position(&self.sql(node, "select pg_last_wal_replay_lsn()").ok()?);
        self.place.nodes.into_iter().filter_map(replayed).max().map_or_else(|| unexpected("no standby answers"), Ok)
    }

    /// Sets a parameter of the agent for good.
    pub(crate) fn set(&self, name: &str, value: &str) -> Result<()> {
        self.change(&["crm_resource", "--resource", RESOURCE, "--set-parameter", name, "--parameter-value", value])
    }

    /// Sets `sync=on` at this site, which takes writes, and at the other one.
    pub(crate) fn use_sync_at_both(&self) -> Result<()> {
        self.set("sync", "on")?;
        self.other().set("sync", "on")?;
        self.wait_until_all_in_sync(Rule::Any(1))?;
        self.other().wait_until_it_follows()
    }

    pub(crate) fn forget_failures(&self) -> Result<()> {
        if self.state()?.failures.is_empty() { Ok(()) } else { self.clean_up_failures() }
    }
}

impl Lab {
    /// A writer on each node of both sites.
    pub(crate) fn writers_at_both_sites(&self) -> Result<Writers> {
        Writers::start(&Vec::from_iter(A.nodes.into_iter().chain(B.nodes).map(str::to_owned)))
    }

    /// A client that knows both sites' addresses. [`Self::writing_client`] knows only the shared one.
    pub(crate) fn client_of_both_sites(&self) -> Result<Client> {
        let client = Client::start_at(self, vec![A.address.to_owned(), B.address.to_owned()], Patience::Short)?;
        client.wait_for_first_row().map(|()| client)
    }
}
