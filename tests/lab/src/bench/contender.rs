//! What is compared, and how each is brought onto the same nodes.

use std::path::Path;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use crate::cluster::build::{STATEFUL, USUAL_EXAMPLE, Wish};
use crate::node::power_cut::Disks;
use crate::profile::Profile;

const NODES: [&str; 3] = ["srv1", "srv2", "srv3"];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Contender {
    Pgbaton,
    /// This agent with `sync=off`, which `--without-sync` asks for.
    #[value(skip)]
    Asynchronous,
    /// The version that `--earlier` names.
    #[value(skip)]
    Earlier,
    /// An agent that does nothing, in pgbaton's cluster.
    Floor,
    Paf,
    Shell,
    /// With the shortest times that it allows.
    Patroni,
}

impl Contender {
    pub(super) const OF_GOALS: [Self; 4] = [Self::Pgbaton, Self::Floor, Self::Paf, Self::Patroni];

    pub(super) fn is_pgbaton(self) -> bool {
        matches!(self, Self::Pgbaton | Self::Asynchronous | Self::Earlier)
    }

    pub(super) fn is_patroni(self) -> bool {
        self == Self::Patroni
    }

    pub(super) fn title(self) -> &'static str {
        match self {
            Self::Pgbaton => "pgbaton",
            Self::Asynchronous => "pgbaton, sync=off",
            Self::Earlier => "earlier pgbaton",
            Self::Paf => "PAF",
            Self::Shell => "shell agent",
            Self::Floor => "floor (Stateful)",
            Self::Patroni => "Patroni 5, tuned",
        }
    }

    pub(super) fn agent(self) -> &'static str {
        match self {
            Self::Pgbaton | Self::Asynchronous | Self::Earlier => "ocf:pgbaton:postgresql",
            Self::Paf => "ocf:heartbeat:pgsqlms",
            Self::Shell => "ocf:heartbeat:pgsql",
            Self::Floor => STATEFUL,
            Self::Patroni => "none",
        }
    }

    /// The agent as a program in the nodes.
    pub(super) fn program(self) -> String {
        let mut parts = self.agent().split(':').skip(1);
        let (provider, name) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
        format!("/usr/lib/ocf/resource.d/{provider}/{name}")
    }

    fn example(self) -> &'static str {
        match self {
            Self::Pgbaton | Self::Asynchronous | Self::Earlier | Self::Floor | Self::Patroni => USUAL_EXAMPLE,
            Self::Paf => "paf",
            Self::Shell => "shell-agent",
        }
    }

    /// Seconds between two monitors of the promoted instance, as in the definition that is run; Patroni's `loop_wait`.
    pub(super) fn promoted_interval(self) -> u32 {
        match self {
            Self::Pgbaton | Self::Asynchronous | Self::Earlier | Self::Floor => 2,
            Self::Patroni => 1,
            Self::Paf => 15,
            Self::Shell => 3,
        }
    }

    /// The same of an unpromoted instance.
    pub(super) fn unpromoted_interval(self) -> u32 {
        match self {
            Self::Pgbaton | Self::Asynchronous | Self::Earlier | Self::Floor => 10,
            Self::Patroni => self.promoted_interval(),
            Self::Paf => 16,
            Self::Shell => 4,
        }
    }

    /// In synchronous mode the shell agent makes one standby of several promotable.
    pub(super) fn promotable_standbys(self, standbys: usize) -> usize {
        if self == Self::Shell { standbys.min(1) } else { standbys }
    }

    /// The shell agent wants a fresh base backup before it starts a crashed primary again.
    pub(super) fn takes_crashed_primary_back(self) -> bool {
        self != Self::Shell
    }

    /// The other agents' lost nodes need a fresh base backup.
    pub(super) fn takes_lost_node_back(self) -> bool {
        !matches!(self, Self::Paf | Self::Shell)
    }

    /// What was done for it that its users would have to do, or that the reader has to know.
    pub(super) fn remarks(self) -> &'static [&'static str] {
        match self {
            Self::Asynchronous => &["in turn with sync=on in one cluster"],
            Self::Pgbaton | Self::Earlier => &["sync=on; monitors every 2 s (promoted) and 10 s (unpromoted)"],
            Self::Paf => &[
                "asynchronous replication; monitors every 15 s (promoted) and 16 s (unpromoted), as its documentation \
                 advises",
                "if a standby has no score before a round, a monitor is run by hand on the primary to set it at \
                 once and not after up to 15 s",
                "the WAL senders that a switchover leaves on the old primary are ended before the next round",
                "after a lost node the cluster is built anew, outside of the measurement: it cannot take the old primary \
                 back",
            ],
            Self::Floor => {
                &["each node has a writable server of its own; a switchover counts from the begin of demote"]
            }
            Self::Patroni => &["ttl=20, loop_wait=1, retry_timeout=3, synchronous_mode=quorum; no address or fencing"],
            Self::Shell => &[
                "rep_mode=sync; monitors every 3 s (promoted) and 4 s (unpromoted)",
                "ocf-shellfuncs is repaired in the nodes: with Debian 12's own the agent cannot set a score of -INFINITY \
                 and does not start",
                "PGSQL.lock is removed by hand after each switchover and each shutdown, and after a crash or a lost \
                 node the cluster is built anew, outside of the measurement",
            ],
        }
    }

    /// Its cluster, on nodes that have that package of pgbaton.
    pub(crate) fn wish(self, install: Option<&Path>) -> Wish {
        Wish {
            nodes: NODES.map(str::to_owned).to_vec(),
            example: self.example().to_owned(),
            agent: self.agent().to_owned(),
            install: install.map(Path::to_path_buf),
            checksums: true,
            clocks: false,
            systemd: false,
            sbd: false,
            // A loop device would add to the cost of each flush.
            disks: Disks::Directories,
            profile: Profile::default().without_sync(),
            version: None,
        }
    }
}
