//! The table of findings. Causes stand above their effects, so the first command that `status` prints is the one to
//! type, and a refusal names the cause.

use super::row::Applies::{WithPgBouncer, WithTwoSites};
use super::row::Precedence::{FirstOfNode, HidesAdvice, HidesAll, Urgent};
use super::row::Step::{
    Change, Clone, Demote, GiveUp, Leave, Promote, Reconfigure, Restart, Restore, Return, StandIn, Stay, Stop, Succeed,
    TakeOver, Vote,
};
use super::row::{Check, Row, Step, brief_issue, check, issue, issue_under, local, obstacle, setup, setup_under};
use super::{
    access, archive, changes, cluster, instances, leftovers, maintenance, planned_move, quorum, sites, successors,
    upgrade, warnings,
};
use crate::policy::doctor::{
    clients, corosync, fencing, former_manager, hba, node, operations, pacemaker, pgbouncer, postgresql, replication,
    site, unequal_settings, zones,
};

const CONSTRAINTS: Check = check("constraints", "no constraint left by a move or ban");
const FAILED_ACTIONS: Check = check("failed-actions", "no failed action");
const FENCING: Check = check("fencing", "stonith-enabled=true");
const HBA: Check = check("hba", "the same rules in pg_hba.conf on all nodes");
const REACHABLE: Check = check("unreachable", "servers that the other nodes can connect to");
const MAINTENANCE: Check = check("maintenance", "a managed resource on all nodes");
const QUORUM: Check = check("quorum", "quorum, and no writes without it");
const SUCCESSOR: Check = check("successor", "a primary, and a standby that may be promoted");

/// Every step depends on an agent that Pacemaker calls.
const ANY_STEP: &[Step] = &[
    TakeOver,
    Promote,
    Demote,
    Vote,
    Restart,
    Clone,
    Change,
    Stop,
    Restore,
    Reconfigure,
    Leave,
    StandIn,
    Return,
    GiveUp,
];
const ANY_PROMOTION: &[Step] = &[TakeOver, Promote];
const ANY_MOVE: &[Step] = &[Demote, Succeed];
/// The server is stopped, and is meant to start again.
const ANY_STOP: &[Step] = &[Restart, Demote, Leave];

pub static TABLE: &[Row] = &[
    // The two sites.
    brief_issue("site-ticket", sites::ticket).only(WithTwoSites).forbids(&[Demote]),
    brief_issue("site-address", sites::address).only(WithTwoSites),
    brief_issue("other-site-silent", sites::silence).only(WithTwoSites),
    brief_issue("other-site-refused", sites::refusal).only(WithTwoSites),
    issue("two-writers", sites::two_writers, "at most one site that takes writes").only(WithTwoSites),
    obstacle("two-writers", sites::two_writers_seen_by_agent).forbids(&[Demote]),
    issue("no-writer", sites::no_writer, "a site that takes writes").only(WithTwoSites),
    issue("site-behind", sites::behind, "a standby site that keeps up").only(WithTwoSites),
    issue("other-site-behind", sites::other_behind, "another site that keeps up").only(WithTwoSites),
    obstacle("standby-site", sites::standby_site).forbids(&[Demote, GiveUp]),
    // The cluster and its nodes.
    issue_under(SUCCESSOR, "two-primaries", cluster::two_primaries),
    brief_issue("cluster-down", cluster::down).with(HidesAll),
    issue("outside-primary", cluster::outsider, "no primary outside of Pacemaker's control").with(HidesAdvice),
    issue("node-unclean", quorum::unclean_nodes, "no lost node that waits for fencing").with(FirstOfNode).forbids(&[
        TakeOver,
        Restart,
        Clone,
        Change,
        Stop,
        Reconfigure,
        Leave,
        Stay,
        GiveUp,
    ]),
    issue_under(SUCCESSOR, "node-drained", cluster::drained_node)
        .lasting()
        .with(FirstOfNode)
        .forbids(&[TakeOver, Restart, Clone, Change, Restore, Stay, StandIn]),
    issue_under(SUCCESSOR, "node-drained", cluster::unfinished_drain).forbids(&[TakeOver, Stay]),
    issue_under(SUCCESSOR, "node-away", cluster::absent_nodes).with(FirstOfNode).forbids(&[
        TakeOver,
        Restart,
        Clone,
        Change,
        Reconfigure,
        Stay,
    ]),
    obstacle("node-pending", cluster::pending_nodes).forbids(&[Stop, GiveUp]),
    issue_under(SUCCESSOR, "node-standby", cluster::nodes_in_standby_mode)
        .lasting()
        .with(FirstOfNode)
        .forbids(&[TakeOver, Restart, Clone, Change, Restore, Leave, StandIn, Return]),
    issue_under(MAINTENANCE, "node-maintenance", maintenance::of_nodes).forbids(ANY_STEP),
    brief_issue("no-failover", quorum::device),
    issue_under(QUORUM, "no-quorum", quorum::quorum).with(Urgent),
    issue("agent-entry", cluster::entry, "an entry under resource.d by which Pacemaker runs the agent"),
    // What somebody has asked of Pacemaker, or a command has left behind.
    issue("unfinished-upgrade", upgrade::unfinished, "no unfinished major upgrade").forbids(&[
        TakeOver,
        Promote,
        Demote,
        Restart,
        Clone,
        Change,
        Restore,
        Reconfigure,
        Leave,
    ]),
    obstacle("unfinished-upgrade", upgrade::before_restore).forbids(&[Restore]),
    issue("unfinished-upgrade", instances::upgrade_unknown_to_cib, "no unfinished major upgrade"),
    issue("disabled", leftovers::restore_or_target_role, "no unfinished restore, and no target-role against a primary")
        .forbids(&[TakeOver, Promote, Leave, GiveUp]),
    issue("disabled", instances::restore_unknown_to_cib, "no unfinished restore, and no target-role against a primary"),
    issue_under(REACHABLE, "unreachable", access::source).with(FirstOfNode),
    issue_under(CONSTRAINTS, "constraint", leftovers::constraints).forbids(&[Demote, Leave]),
    obstacle("banned", leftovers::bans)
        .shown_under(CONSTRAINTS)
        .lasting()
        .with(FirstOfNode)
        .forbids(&[TakeOver, Restart, Clone, Change, Restore]),
    obstacle("unpromotable", leftovers::bans_of_the_primary).shown_under(CONSTRAINTS).forbids(&[TakeOver, Restore]),
    issue("pgbouncer-paused", leftovers::pgbouncer, "no pause or checkpoint for PgBouncer under way"),
    issue("unfinished-change", leftovers::request, "nothing left of a request to a node"),
    issue_under(MAINTENANCE, "maintenance", maintenance::of_cluster).forbids(ANY_STEP),
    issue_under(MAINTENANCE, "paused", maintenance::pause).with(Urgent).forbids(ANY_STEP),
    issue_under(MAINTENANCE, "unmanaged", maintenance::of_resource).forbids(ANY_STEP),
    brief_issue("unmonitored", maintenance::of_monitor),
    // Each instance.
    issue("not-listening", access::not_listening, "a primary that listens on its virtual IP"),
    issue_under(REACHABLE, "unreachable", access::primary)
        .with(FirstOfNode)
        .forbids(&[Restart, Promote, StandIn])
        .unless_ignored(),
    issue("no-connections", access::connections, "a free connection on the primary"),
    issue("read-only", access::read_only, "a primary whose transactions may write"),
    obstacle("starting", instances::returning_primary).with(FirstOfNode),
    issue("disk-full", instances::full_disk, "no instance that has run out of space").lasting().with(FirstOfNode),
    issue("needs-clone", instances::need_of_clone, "no standby that needs a new copy").lasting().with(FirstOfNode),
    issue("rejoining", instances::rejoin, "no unfinished rewind or clone").with(FirstOfNode),
    obstacle("rebuilding", instances::rebuild).forbids(&[Clone]),
    issue("degraded", instances::hidden_trouble, "no trouble that only an agent sees").with(FirstOfNode),
    issue_under(REACHABLE, "unreachable", access::standbys)
        .with(FirstOfNode)
        .forbids(&[TakeOver, StandIn])
        .unless_ignored(),
    issue("no-answer", instances::silence, "an answer from every server")
        .with(FirstOfNode)
        .forbids(&[TakeOver, StandIn])
        .unless_ignored(),
    issue_under(SUCCESSOR, "stopped", instances::stopped)
        .with(FirstOfNode)
        .forbids(&[TakeOver, Restart, Change, StandIn]),
    obstacle("login-refused", successors::refused_login).forbids(&[TakeOver]).unless_ignored(),
    issue("replay-paused", instances::paused_replay, "no paused replay")
        .lasting()
        .with(FirstOfNode)
        .forbids(&[TakeOver, StandIn]),
    obstacle("not-streaming", instances::held_replay).lasting(),
    issue("not-streaming", instances::stream, "standbys that stream").with(FirstOfNode).forbids(&[TakeOver, StandIn]),
    issue("behind", instances::behind, "standbys that keep up in receiving")
        .with(FirstOfNode)
        .forbids(&[TakeOver, StandIn])
        .unless_ignored(),
    issue("unreplayed", instances::backlog, "standbys that keep up in replay")
        .with(FirstOfNode)
        .forbids(&[TakeOver])
        .unless_ignored(),
    issue("no-score", instances::score, "a promotion score on every standby").with(FirstOfNode).forbids(&[TakeOver]),
    obstacle("failed-action", instances::given_up).lasting(),
    issue_under(FAILED_ACTIONS, "failed-action", instances::failures).forbids(&[TakeOver]),
    issue("placement", successors::placement, "nothing in the CIB that keeps the primary from a standby")
        .forbids(&[TakeOver]),
    // What clients get, now and after a failure.
    brief_issue("site-address", sites::standby_leader).only(WithTwoSites),
    issue_under(SUCCESSOR, "no-primary", cluster::no_primary),
    issue("dependent-stopped", cluster::stopped_dependent, "a running address, and all else that follows the primary"),
    issue_under(FENCING, "no-fencing", fencing::enabled),
    brief_issue("no-fencing", cluster::broken_fence_device),
    issue_under(SUCCESSOR, "no-failover", successors::no_failover),
    issue("name-in-use", cluster::shared_names, "no other WAL receiver with the name of a node"),
    issue("sync", cluster::commits, "synchronous commits that neither wait nor lack their standbys"),
    brief_issue("sync-zone", cluster::zones),
    obstacle("could-not-reconnect", successors::could_not_reconnect).forbids(&[Restart]).unless_ignored(),
    obstacle("could-not-reconnect", successors::outdated_password).forbids(&[Demote]).unless_ignored(),
    obstacle("waits-for-itself", successors::waits_for_itself).forbids(&[TakeOver]).unless_ignored(),
    obstacle("waits-for-zone", successors::waits_for_zone).forbids(&[TakeOver]).unless_ignored(),
    issue("record", cluster::records, "readable entries of pgbaton in the CIB").forbids(&[Vote, Stop]),
    // Changes that have not taken effect.
    issue("parameters", changes::parameters, "well-formed parameters"),
    issue("settings", changes::settings, "the parameter settings in effect on all nodes"),
    issue_under(HBA, "hba", changes::hba),
    issue("next-start", changes::next_start, "files with which each server would return from a restart")
        .forbids(ANY_STOP)
        .unless_ignored(),
    issue("standby-shut-out", changes::shut_out_standbys, "a pg_hba.conf on each standby that admits the other nodes")
        .forbids(&[TakeOver])
        .unless_ignored(),
    issue("pending-restart", changes::pending_restart, "no setting that waits for a restart"),
    issue("scheduled", changes::scheduled, "no scheduled command that has failed or cannot run"),
    // Warnings before an outage.
    issue("archive-gap", archive::gaps, "an archive that no failover has left a gap in"),
    issue("archive-behind", archive::behind, "no WAL that waits long for the archive"),
    issue("archive-not-retained", archive::not_retained, "a standby with all the WAL that is not archived yet"),
    issue("slot-retains", warnings::slots, "no unused slot that retains WAL"),
    issue("slot-stops-vacuum", warnings::old_xmins, "no unused slot with an old xmin"),
    issue("low-space", warnings::space, "free space and inodes for the data, the WAL and the tablespaces"),
    obstacle("low-space", warnings::full_system_volume).forbids(&[TakeOver]).unless_ignored(),
    issue("certificate-expires", warnings::expiring_certificates, "certificates that last another 14 days"),
    issue(
        "certificate-not-loaded",
        warnings::unloaded_certificates,
        "servers that use the certificates in their files",
    )
    .forbids(ANY_STOP)
    .unless_ignored(),
    issue("certificate-lacks-name", warnings::unnamed_certificates, "certificates with the names that standbys verify")
        .forbids(&[TakeOver])
        .unless_ignored(),
    issue("password-expires", warnings::passwords, "a password for replication that lasts another 14 days")
        .forbids(&[Restart, Demote])
        .unless_ignored(),
    issue("password-refused", warnings::refused_passwords, "the present password for replication on all nodes")
        .forbids(&[Restart, Demote])
        .unless_ignored(),
    issue("collation-versions", warnings::collations, "the same version of each locale on all nodes"),
    issue("collation-changed", warnings::changed_collations, "the collation version that each database has recorded"),
    // The setup of PostgreSQL.
    setup("versions", postgresql::versions, "one version of PostgreSQL"),
    setup("listen-addresses", postgresql::listen_addresses, "servers that clients could reach after a promotion")
        .forbids(ANY_PROMOTION)
        .unless_ignored(),
    setup("standby-settings", postgresql::standby_settings, "the five standby settings equal on all nodes")
        .forbids(&[TakeOver])
        .unless_ignored(),
    setup("unequal-settings", unequal_settings::between_nodes, "the same settings on all nodes"),
    setup("rewindable", postgresql::rewindable, "checksums or wal_log_hints, and full_page_writes"),
    setup("fsync", postgresql::fsync, "fsync on"),
    setup("slot-bound", postgresql::slot_bound, "a max_slot_wal_keep_size"),
    setup("slot-name", postgresql::slot_name, "no primary_slot_name that another node lacks")
        .forbids(&[TakeOver])
        .unless_ignored(),
    setup("archiver", postgresql::archiver, "a working archiver on all nodes, or on none"),
    // What a planned move would destroy.
    setup("unlogged", planned_move::unlogged, "no unlogged data, unless it is a cache")
        .forbids(ANY_MOVE)
        .unless_ignored(),
    obstacle("lacks-failover-slot", planned_move::logical_slots).forbids(&[Succeed]).unless_ignored(),
    obstacle("collation-versions", planned_move::collations).forbids(&[Succeed]).unless_ignored(),
    obstacle("loss-unknown", planned_move::unknown).forbids(ANY_MOVE).unless_ignored(),
    // The setup of replication.
    setup("slot-sync", replication::slot_sync, "logical slots that survive a failover"),
    setup("receiver-slots", replication::receivers_slots, "no WAL receiver that depends on a slot of one node"),
    setup_under(HBA, hba::alike),
    local("instance", node::instance, "an instance that validate-all accepts"),
    local("agent-login", node::login, "a login for the agent, without a password"),
    local("upstream", node::upstream, "a primary_conninfo that finds any primary"),
    local("replication", replication::to_others, "a replication connection to every other node")
        .forbids(&[TakeOver])
        .unless_ignored(),
    setup("replication-tls", replication::encrypted, "replication over TLS"),
    local("self-replication", replication::to_itself, "no replication connection to the node itself"),
    local("rewind-rights", replication::rewind_rights, "the login and rights that pg_rewind needs"),
    local("rejoin", node::rejoin, "the programs and the directory for a rejoin"),
    setup("sync-standbys", postgresql::sync_standbys, "enough nodes for sync_standbys"),
    setup("sync-zone", zones::sync_zone, "standbys and quorum outside of each zone"),
    setup("sync-commit", postgresql::sync_commit, "synchronous_commit on, or remote_apply").forbids(&[TakeOver]),
    setup("sync-intervals", postgresql::sync_intervals, "standbys that reconnect within a second"),
    setup("crash-restart", postgresql::restart_after_crash, "restart_after_crash off"),
    // The setup of Pacemaker.
    setup("clone", pacemaker::clone, "promotable=true, notify=true and promoted-max=1").forbids(ANY_PROMOTION),
    setup("monitors", operations::monitors, "a monitor for each role, at different intervals"),
    setup("timeouts", operations::timeouts, "at least the advised timeouts"),
    setup("reload-timeout", operations::reload_timeout, "at least the advised timeout for reload-agent"),
    setup("stop-timeout", operations::stop_timeout, "time for a shutdown checkpoint"),
    setup("durations", operations::durations, "actions that take at most half their timeout"),
    setup("start-failure", pacemaker::start_failure, "start-failure-is-fatal=false"),
    setup("thresholds", pacemaker::thresholds, "a migration-threshold above 1, and a failure-timeout"),
    setup("speed", pacemaker::speed, "no default of Pacemaker or IPaddr2 that makes clients wait"),
    setup("stickiness", pacemaker::stickiness, "a resource-stickiness above the promotion scores"),
    setup("pacemaker-versions", pacemaker::versions, "no node whose Pacemaker is too old to rejoin"),
    setup("address-managed", pacemaker::managed_address, "an address that Pacemaker manages"),
    setup("address-order", pacemaker::orders, "an address that comes after promotion and goes after demotion")
        .forbids(&[Demote])
        .unless_ignored(),
    setup("wake-clients", clients::waking, "a failover that resets the clients' connections"),
    setup_under(QUORUM, pacemaker::quorum_policy),
    // The setup of Corosync, fencing and systemd.
    setup("token", corosync::token, "a token that suits the machines"),
    setup("two-nodes", corosync::two_nodes, "a quorum device, or two_node with a fencing delay"),
    local("quorum-device", corosync::quorum_device, "a quorum device that votes"),
    local("links", corosync::links, "two links, both up"),
    setup("fence-devices", fencing::devices, "a fence device for every node"),
    setup("fence-monitors", fencing::monitors, "fence devices whose monitors succeed"),
    setup("fence-timeouts", fencing::timeouts, "timeouts that suit the fence devices and their levels"),
    setup("fence-reaction", fencing::reaction, "a fence-reaction, for a node that boots quickly"),
    setup("drill", fencing::drills, "a drill of each node's fencing"),
    local("watchdog", fencing::watchdog, "timeouts that leave SBD a margin"),
    local("systemd", node::units, "Pacemaker started at boot, and PostgreSQL not"),
    local("socket-directory", node::socket_directory, "a socket directory that is created at boot"),
    local("memory", node::memory, "no memory limit for Pacemaker, and OOMPolicy=continue"),
    local("remove-ipc", node::remove_ipc, "shared memory that logind leaves alone"),
    local("restore-command", node::restore_command, "a restore_command that the shell can run"),
    local("backup-tool", node::backup_tool, "a backup tool that reaches the archive from this node"),
    local("patroni-file", former_manager::patronis_file, "no file of Patroni's that overrides the shared settings"),
    local("address-manager", former_manager::address_manager, "no vip-manager or keepalived for Pacemaker's address"),
    // The setup of two sites, and of PgBouncer.
    setup("site-ticket", site::ticket, "a ticket constraint that demotes the primary").only(WithTwoSites),
    setup("site-address", site::address, "a site_address that also runs without a primary").only(WithTwoSites),
    local("other-site", site::other_site, "the same database at the other site, and logins there").only(WithTwoSites),
    local("site-hba", site::hba, "the other site's rules for clients in pg_hba.conf").only(WithTwoSites),
    local("pgbouncer", pgbouncer::pausable, "PgBouncers that this node can pause").only(WithPgBouncer),
    setup("pgbouncer-times", pgbouncer::timeouts, "timeouts that outlast a pause, and a short server_login_retry")
        .only(WithPgBouncer),
];
