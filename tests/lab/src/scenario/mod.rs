//! The scenarios, a file for each subject, and their list.

mod address_after_a_plan_given_up;
mod address_is_changed;
mod advice_report;
mod agent_killed;
mod ansible;
mod applications;
mod asynchronous;
mod best_may_not_be_promoted;
mod clone_interrupted_by_power_loss;
mod cloud_address;
mod cold_start;
mod cold_start_after_power_loss_of_all;
mod crash_while_a_standbys_node_is_cut;
mod crmsh_example;
mod degraded_is_told;
mod directory_of_another_cluster;
mod empty_data_directory;
mod encrypted;
mod fencing;
mod gone_for_good;
mod guide;
mod installed_by_cargo;
mod ipv6_address;
mod journal;
mod layouts;
mod life_of_a_large_database;
mod life_with_defaults;
mod links_and_volumes;
mod moving_in;
mod moving_in_from_patroni_4;
mod names_that_are_prefixes;
mod node_in_maintenance;
mod operator;
mod optional_faults;
mod power_cuts;
mod power_loss_of_a_standbys_node;
mod power_loss_of_all_after_a_failover;
mod power_loss_of_the_primarys_node;
mod power_loss_right_after_promotion;
mod power_loss_while_a_standby_is_behind;
mod primary_changes_while_a_standby_is_away;
mod primary_out_of_connections;
mod primarys_node_cut_from_the_network;
mod primarys_node_frozen;
mod process_that_hangs;
mod readme_from_bare_machines;
mod reads;
mod remote_node;
mod return_by_rewind;
mod return_of_a_short_primary;
mod rewind_impossible;
mod rewind_interrupted_by_power_loss;
mod rewind_of_a_large_instance;
mod runner;
mod scheduled;
mod scores_erased;
mod setup;
mod shard;
mod shared_cluster;
mod shared_hba;
mod sigkill_of_a_standbys_processes;
mod sigkill_of_the_attribute_daemon;
mod sigkill_of_the_controller;
mod sigkill_of_the_primarys_postmaster;
mod sigkill_of_the_primarys_processes;
mod sigstop_of_the_primarys_postmaster;
mod sites;
mod slots_and_their_bound;
mod slow_replay;
mod standby_mode_of_the_primarys_node;
mod switchover_and_back;
mod switchover_to_a_lagging_standby;
mod switchover_with_a_large_dirty_buffer;
mod switchovers_round;
mod sync;
mod three_nodes_without_vip;
mod throttled;
mod two_nodes;
mod two_nodes_with_a_quorum_device;
mod two_of_three_nodes_lost;
mod two_primaries_without_fencing;
mod typed_values;
mod under_systemd;
mod upgrade_and_downgrade;
pub(crate) mod versions;
mod wal_is_gone;
mod wal_volume_full;
mod wrong_application_name;

use crate::bench::contender::Contender;
use crate::cluster::build::{PCS_EXAMPLE, Wish};
use crate::error::Result;
use crate::harness::routes::Route;
use crate::harness::{self, Lab};
use crate::node::power_cut::Disks;
use crate::postgresql::{TWO_RELEASES, TWO_SERVERS};

pub(crate) use advice_report::report as report_advice;
#[cfg(test)]
pub(crate) use runner::exists;
pub(crate) use runner::{Choice, list, run};

/// What a scenario comes to: nothing to say, or what went otherwise than told.
pub(crate) type Verdict = Result<()>;

/// A story and what it is called.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Scenario {
    pub name: &'static str,
    tell: fn(&Lab) -> Verdict,
    /// The nodes it needs, when their names matter.
    nodes: Option<&'static [&'static str]>,
    /// The cluster definition it needs, when it is not the usual one.
    example: Option<&'static str>,
    /// Whether its servers have PostgreSQL's defaults, instead of the settings of `node prepare`.
    defaults: bool,
    /// Whether its instances have data checksums.
    checksums: bool,
    /// Whether it sets the clocks of its nodes.
    clocks: bool,
    /// Whether PID 1 of its nodes is systemd. That of bare nodes always is.
    systemd: bool,
    /// Whether SBD fences its nodes, with watchdogs alone.
    sbd: bool,
    /// What its nodes' files lie on, when that matters.
    disks: Option<Disks>,
    /// Whether it needs a new cluster, with nothing left of other scenarios.
    fresh: bool,
    /// Whether it begins with nodes that have neither a database nor a cluster.
    bare: bool,
    /// Whether its cluster is set up by the released agent, and the one under test is only offered as an upgrade.
    upgrades: bool,
    /// The other agent that its cluster begins with.
    converts: Option<Contender>,
    /// The version of PostgreSQL that it begins with.
    version: Version,
    /// Whether it changes its cluster beyond mending.
    spoils: bool,
    /// What makes its lab, where that is more than one cluster.
    prepare: Option<fn(&Wish) -> Result<Lab>>,
}

#[derive(Debug, Clone, Copy)]
enum Version {
    Exactly(&'static str),
    /// The lab's, unless that is older than this major version.
    AtLeast(&'static str),
}

const fn scenario(name: &'static str, tell: fn(&Lab) -> Verdict) -> Scenario {
    Scenario {
        name,
        tell,
        nodes: None,
        example: None,
        defaults: false,
        checksums: true,
        clocks: false,
        systemd: false,
        sbd: false,
        disks: None,
        fresh: false,
        bare: false,
        upgrades: false,
        converts: None,
        version: Version::AtLeast("13"),
        spoils: false,
        prepare: None,
    }
}

/// In the cluster of somebody who has followed the example for pcs, and left PostgreSQL's defaults alone.
const fn by_hand(name: &'static str, tell: fn(&Lab) -> Verdict) -> Scenario {
    Scenario { example: Some(PCS_EXAMPLE), defaults: true, ..scenario(name, tell) }
}

const fn without_address(name: &'static str, tell: fn(&Lab) -> Verdict) -> Scenario {
    Scenario { example: Some(three_nodes_without_vip::EXAMPLE), ..scenario(name, tell) }
}

const fn with_systemd(name: &'static str, tell: fn(&Lab) -> Verdict) -> Scenario {
    Scenario { systemd: true, ..scenario(name, tell) }
}

const fn spoiling(name: &'static str, tell: fn(&Lab) -> Verdict, version: Version) -> Scenario {
    Scenario { version, fresh: true, spoils: true, ..scenario(name, tell) }
}

const fn before_upgrade(name: &'static str, tell: fn(&Lab) -> Verdict) -> Scenario {
    spoiling(name, tell, Version::Exactly(versions::major::OLD))
}

const fn on_bare_machines(name: &'static str, tell: fn(&Lab) -> Verdict) -> Scenario {
    Scenario { bare: true, ..scenario(name, tell) }
}

const fn in_shared_cluster(name: &'static str, tell: fn(&Lab) -> Verdict) -> Scenario {
    Scenario { prepare: Some(shared_cluster::prepare), spoils: true, ..scenario(name, tell) }
}

const fn under_sbd(name: &'static str, tell: fn(&Lab) -> Verdict) -> Scenario {
    Scenario { sbd: true, ..scenario(name, tell) }
}

const fn on_these_machines(name: &'static str, tell: fn(&Lab) -> Verdict, nodes: &'static [&'static str]) -> Scenario {
    Scenario { nodes: Some(nodes), ..on_bare_machines(name, tell) }
}

const fn on_two_nodes(name: &'static str, tell: fn(&Lab) -> Verdict) -> Scenario {
    Scenario { nodes: Some(two_nodes_with_a_quorum_device::NODES), ..scenario(name, tell) }
}

const fn with_quorum_device(name: &'static str, tell: fn(&Lab) -> Verdict) -> Scenario {
    Scenario { example: Some(two_nodes_with_a_quorum_device::EXAMPLE), ..on_two_nodes(name, tell) }
}

const fn on_xfs(name: &'static str, tell: fn(&Lab) -> Verdict) -> Scenario {
    Scenario { disks: Some(Disks::Xfs), ..scenario(name, tell) }
}

const fn at_two_sites(name: &'static str, tell: fn(&Lab) -> Verdict) -> Scenario {
    Scenario { prepare: Some(harness::sites::reach), ..scenario(name, tell) }
}

/// What `--short` runs, in this order: the promises of the README. The first 25 share one cluster, and the next three one with `sync=off`.
/// Two labs take them in turns, so that one of them gets both scenarios of two sites.
const SHORT: &[&str] = &[
    "status_of_a_healthy_cluster",
    "doctor_accepts_what_create_makes",
    "pgbouncer_switchover",
    "drain_and_return",
    "switchover_and_back_by_command",
    "switchover_by_command",
    "two_drills_at_once",
    "sigkill_of_the_primarys_processes",
    "sigstop_of_the_primarys_postmaster",
    "sigkill_of_a_standbys_processes",
    "settings_mistakes",
    "power_loss_while_a_standby_is_behind",
    "best_node_is_banned",
    "primarys_node_cut_from_the_network",
    "primarys_node_frozen",
    "power_loss_of_a_standbys_node",
    "power_cut_loses_what_was_not_flushed",
    "both_standbys_nodes_lost",
    "cold_start_after_power_loss_of_all",
    "sync_strict_waits",
    "sync_failover_without_cib_write",
    "sync_degraded_primary_lost",
    "sync_saved_configuration_pushed",
    "libpq_client_does_not_hang",
    "restore_everything",
    "return_by_rewind",
    "accept_loss_of_a_stopped_node",
    "broken_nobody_may_be_promoted",
    "doctor_accepts_the_example",
    "sites_swap",
    "sbd_primary_cut_off",
    "sites_disaster",
    "major_upgrade_by_command",
    "readme_from_bare_machines",
    "two_nodes_from_creation_to_three",
    "moving_in_of_plain_servers",
    "life_with_defaults",
];

/// These repeat another scenario many times, or with other seeds. They run with the campaigns, or by name.
const REPETITIONS: &[Scenario] = &[
    scenario("switchover_ten_times_round", switchovers_round::switchovers::<10>),
    scenario("sync_switchover_ten_times", sync::operating::switchovers::<10>),
    scenario("pgbouncer_twenty_switchovers", operator::pgbouncer::switchovers::<20>),
    scenario("pgbouncer_twenty_switchovers_with_sync", operator::pgbouncer::switchovers_with_sync::<20>),
    scenario("drivers_thirty_times", applications::by_the_address::<20, 10>),
    scenario("explain_predicts_2", operator::prediction::ten_losses::<2>),
    scenario("explain_predicts_3", operator::prediction::ten_losses::<3>),
    scenario("explain_predicts_4", operator::prediction::ten_losses::<4>),
    scenario("explain_predicts_5", operator::prediction::ten_losses::<5>),
];

/// All others, in the order in which they run. Those that need a cluster of their own come last.
pub(crate) const ALL: &[Scenario] = &[
    scenario("cold_start", cold_start::cold_start),
    scenario("switchover_and_back", switchover_and_back::switchover_and_back),
    scenario("doctor_accepts_what_create_makes", operator::doctor::doctor_accepts_what_create_makes),
    scenario("libpq_client_does_not_hang", applications::libpq_client_does_not_hang),
    scenario("primary_wakes_its_own_clients", applications::primary_wakes_its_own_clients),
    scenario("address_stopped_after_the_promotion", applications::address_stopped_after_the_promotion),
    scenario("slow_address_and_a_silent_standby", applications::slow_address_and_a_silent_standby),
    scenario("drivers_by_the_address", applications::by_the_address::<2, 1>),
    scenario("drivers_with_a_slow_address", applications::moved_by_pacemaker_with_a_slow_address),
    scenario("drivers_through_pgbouncer", |lab| applications::through_pgbouncer(lab, Route::PgbouncerOfNodes)),
    scenario("drivers_with_prepared_statements", |lab| applications::through_pgbouncer(lab, Route::CurrentPgbouncer)),
    scenario("drivers_keep_long_statements", applications::settings_end_no_long_statement),
    scenario("address_after_a_plan_given_up", address_after_a_plan_given_up::address_after_a_plan_given_up),
    scenario("sigkill_of_the_primarys_processes", sigkill_of_the_primarys_processes::sigkill_of_the_primarys_processes),
    scenario("recovery_restarts_no_standby", sigkill_of_the_primarys_processes::recovery_restarts_no_standby),
    scenario("power_loss_of_the_primarys_node", power_loss_of_the_primarys_node::power_loss_of_the_primarys_node),
    scenario(
        "cold_start_after_power_loss_of_all",
        cold_start_after_power_loss_of_all::cold_start_after_power_loss_of_all,
    ),
    scenario(
        "cold_start_without_the_old_primary",
        cold_start_after_power_loss_of_all::cold_start_without_the_old_primary,
    ),
    scenario(
        "switchover_with_a_large_dirty_buffer",
        switchover_with_a_large_dirty_buffer::switchover_with_a_large_dirty_buffer,
    ),
    scenario("switchover_to_a_lagging_standby", switchover_to_a_lagging_standby::switchover_to_a_lagging_standby),
    scenario("standby_mode_of_the_primarys_node", standby_mode_of_the_primarys_node::standby_mode_of_the_primarys_node),
    scenario("standby_mode_right_after_a_crash", standby_mode_of_the_primarys_node::standby_mode_right_after_a_crash),
    scenario(
        "power_loss_while_a_standby_is_behind",
        power_loss_while_a_standby_is_behind::power_loss_while_a_standby_is_behind,
    ),
    scenario(
        "power_loss_while_restarted_standbys_differ",
        power_loss_while_a_standby_is_behind::power_loss_while_restarted_standbys_differ,
    ),
    scenario("power_loss_during_a_slow_replay", slow_replay::power_loss_during_a_slow_replay),
    scenario("best_node_is_banned", best_may_not_be_promoted::best_node_is_banned),
    scenario("best_node_is_excluded_by_a_rule", best_may_not_be_promoted::best_node_is_excluded_by_a_rule),
    scenario("best_node_delays_its_replay", best_may_not_be_promoted::best_node_delays_its_replay),
    scenario("power_loss_right_after_promotion", power_loss_right_after_promotion::power_loss_right_after_promotion),
    scenario("both_standbys_nodes_lost", two_of_three_nodes_lost::both_standbys_nodes_lost),
    scenario("primarys_and_a_standbys_node_lost", two_of_three_nodes_lost::primarys_and_a_standbys_node_lost),
    scenario(
        "sigkill_of_the_primarys_postmaster",
        sigkill_of_the_primarys_postmaster::sigkill_of_the_primarys_postmaster,
    ),
    scenario(
        "crash_while_a_standbys_node_is_cut",
        crash_while_a_standbys_node_is_cut::crash_while_a_standbys_node_is_cut,
    ),
    scenario("sigkill_of_a_standbys_processes", sigkill_of_a_standbys_processes::sigkill_of_a_standbys_processes),
    scenario("power_loss_of_a_standbys_node", power_loss_of_a_standbys_node::power_loss_of_a_standbys_node),
    scenario(
        "primarys_node_cut_from_the_network",
        primarys_node_cut_from_the_network::primarys_node_cut_from_the_network,
    ),
    scenario("primarys_node_frozen", primarys_node_frozen::primarys_node_frozen),
    scenario("primarys_node_thawed_too_late", primarys_node_frozen::primarys_node_thawed_too_late),
    scenario(
        "sigstop_of_the_primarys_postmaster",
        sigstop_of_the_primarys_postmaster::sigstop_of_the_primarys_postmaster,
    ),
    scenario("candidates_startup_process_hangs", process_that_hangs::candidates_startup_process_hangs),
    scenario(
        "primarys_checkpointer_hangs_at_a_switchover",
        process_that_hangs::primarys_checkpointer_hangs_at_a_switchover,
    ),
    scenario(
        "archive_command_never_returns_at_a_switchover",
        process_that_hangs::archive_command_never_returns_at_a_switchover,
    ),
    scenario("primarys_data_cannot_be_written", process_that_hangs::primarys_data_cannot_be_written),
    scenario("primary_out_of_connections", primary_out_of_connections::primary_out_of_connections),
    scenario("wal_volume_full", wal_volume_full::wal_volume_full),
    scenario("wal_volume_full_where_most_wal_is", wal_volume_full::wal_volume_full_where_most_wal_is),
    scenario("client_of_a_crashed_primary_does_not_hang", wal_volume_full::client_of_a_crashed_primary_does_not_hang),
    scenario(
        "client_does_not_wait_for_the_old_primarys_replay",
        wal_volume_full::client_does_not_wait_for_the_old_primarys_replay,
    ),
    scenario("wrong_application_name", wrong_application_name::wrong_application_name),
    scenario("sigkill_of_the_controller", sigkill_of_the_controller::sigkill_of_the_controller),
    scenario("throttled_slow_recovery", throttled::slow_recovery),
    scenario("scores_erased", scores_erased::scores_erased),
    scenario("sigkill_of_the_attribute_daemon", sigkill_of_the_attribute_daemon::sigkill_of_the_attribute_daemon),
    scenario("crash_while_a_standby_is_in_maintenance", node_in_maintenance::crash_while_a_standby_is_in_maintenance),
    scenario("reload_then_maintenance", operator::reload::then_maintenance),
    scenario("reload_then_another_dc", operator::reload::then_another_dc),
    scenario("reload_overtaken", operator::reload::overtaken),
    scenario("reload_overtaken_on_one_node", operator::reload::overtaken_on_one_node),
    scenario("reload_overtaken_for_the_resource", operator::reload::overtaken_for_the_resource),
    scenario("reload_takes_effect", operator::reload::takes_effect),
    scenario("reload_fails_on_a_standby", operator::reload::fails_on_a_standby),
    scenario("reload_after_an_upgrade", operator::reload::after_an_upgrade),
    scenario("reload_after_probes", operator::reload::after_probes),
    scenario("reload_by_command", operator::reload::by_command),
    scenario("settings_set_and_restart_a_standby", operator::settings::set_and_restart_a_standby),
    scenario("settings_mistakes", operator::settings::mistakes),
    scenario("typed_values", typed_values::typed_values),
    scenario("shared_hba", shared_hba::shared_hba),
    scenario("settings_keep_the_primary_from_starting", operator::settings::keep_the_primary_from_starting),
    scenario("restart_of_a_needed_standby", operator::settings::restart_of_a_needed_standby),
    scenario("restart_on_a_busy_node", operator::settings::restart_on_a_busy_node),
    scenario("settings_up_and_down", operator::settings::up_and_down),
    scenario("refresh_of_a_primary_in_maintenance", node_in_maintenance::refresh_of_a_primary_in_maintenance),
    scenario("degraded_is_told", degraded_is_told::degraded_is_told),
    scenario("agent_killed_in_start", agent_killed::agent_killed_in_start),
    scenario("agent_killed_in_stop", agent_killed::agent_killed_in_stop),
    scenario("agent_killed_in_promote", agent_killed::agent_killed_in_promote),
    scenario("agent_killed_in_demote", agent_killed::agent_killed_in_demote),
    // Nodes that come back.
    scenario("return_by_rewind", return_by_rewind::return_by_rewind),
    Scenario {
        fresh: true,
        ..scenario("return_by_rewind_three_times", return_by_rewind::return_by_rewind_three_times)
    },
    scenario("return_of_a_short_primary", return_of_a_short_primary::return_of_a_short_primary),
    scenario("rewind_interrupted_by_power_loss", rewind_interrupted_by_power_loss::rewind_interrupted_by_power_loss),
    scenario(
        "rewind_interrupted_by_power_loss_of_its_source",
        rewind_interrupted_by_power_loss::rewind_interrupted_by_power_loss_of_its_source,
    ),
    scenario("rewind_of_a_large_instance", rewind_of_a_large_instance::rewind_of_a_large_instance),
    scenario(
        "power_loss_of_all_after_a_failover",
        power_loss_of_all_after_a_failover::power_loss_of_all_after_a_failover,
    ),
    scenario("two_primaries_without_fencing", two_primaries_without_fencing::two_primaries_without_fencing),
    scenario("switchovers_round", switchovers_round::switchovers::<3>),
    scenario("wal_is_gone", wal_is_gone::wal_is_gone),
    scenario("wal_is_gone_and_no_clone_is_wanted", wal_is_gone::wal_is_gone_and_no_clone_is_wanted),
    scenario("clone_interrupted_by_power_loss", clone_interrupted_by_power_loss::clone_interrupted_by_power_loss),
    scenario("empty_data_directory", empty_data_directory::empty_data_directory),
    scenario(
        "empty_data_directory_and_no_clone_is_wanted",
        empty_data_directory::empty_data_directory_and_no_clone_is_wanted,
    ),
    scenario("directory_of_another_cluster", directory_of_another_cluster::directory_of_another_cluster),
    // Power cuts just after a write.
    scenario("power_cut_loses_what_was_not_flushed", power_cuts::loses_what_was_not_flushed),
    scenario("power_cuts_in_a_rewind", power_cuts::in_a_rewind),
    scenario("power_cuts_in_a_clone", power_cuts::in_a_clone),
    // Replication slots.
    scenario("slot_keeps_wal_within_the_bound", slots_and_their_bound::slot_keeps_wal_within_the_bound),
    scenario("slot_keeps_no_wal_beyond_the_bound", slots_and_their_bound::slot_keeps_no_wal_beyond_the_bound),
    scenario(
        "failover_while_a_standby_is_away_keeps_its_wal",
        primary_changes_while_a_standby_is_away::failover_while_a_standby_is_away_keeps_its_wal,
    ),
    scenario(
        "switchover_while_a_standby_is_away_keeps_its_wal",
        primary_changes_while_a_standby_is_away::switchover_while_a_standby_is_away_keeps_its_wal,
    ),
    // Looking at the cluster, and acting on it.
    scenario("status_of_a_healthy_cluster", operator::status::of_a_healthy_cluster),
    scenario("status_shows_lag_without_root", operator::status::shows_lag_without_root),
    scenario("status_is_quick", operator::status::is_quick),
    scenario("status_answers_whatever_hangs", operator::status::answers_whatever_hangs),
    scenario("bad_input_in_a_healthy_cluster", operator::bad_input::in_a_healthy_cluster),
    scenario("bad_input_with_damaged_entries", operator::bad_input::with_damaged_entries),
    scenario("bad_input_with_two_resources", operator::bad_input::with_two_resources),
    scenario("bad_input_without_a_cluster", operator::bad_input::without_a_cluster),
    Scenario { fresh: true, ..scenario("pgbouncer_restart", operator::pgbouncer::restart) },
    scenario("pgbouncer_switchover", operator::pgbouncer::switchovers::<1>),
    scenario("pgbouncer_switchovers_round", operator::pgbouncer::switchovers::<3>),
    scenario("pgbouncer_switchovers_round_with_sync", operator::pgbouncer::switchovers_with_sync::<3>),
    scenario("pgbouncer_arrivals", operator::pgbouncer::arrivals),
    scenario("pgbouncer_answers_late", operator::pgbouncer::answers_late),
    scenario("pgbouncer_refusals", operator::pgbouncer::refusals),
    scenario("pgbouncer_command_killed", operator::pgbouncer::command_killed),
    scenario("pgbouncer_failover", operator::pgbouncer::failover),
    scenario("pgbouncer_login_during_a_failover", operator::pgbouncer::login_during_a_failover),
    scenario("pgbouncer_node_lost", operator::pgbouncer::node_lost),
    scenario("switchover_by_command", operator::switchover::by_command),
    scenario("switchover_and_back_by_command", operator::together::switchover_and_back),
    scenario("switchover_with_a_slow_address", operator::together::slow_address),
    scenario("status_with_a_slow_resolver", operator::together::slow_resolver),
    scenario("slot_after_a_cut", operator::together::slot_after_a_cut),
    scenario("two_drills_at_once", operator::together::two_drills),
    scenario("turn_of_a_killed_command", operator::together::turn_of_a_killed_command),
    scenario("turn_during_a_question", operator::together::turn_during_a_question),
    scenario("turn_without_the_attribute_daemon", operator::together::turn_without_the_attribute_daemon),
    scenario("turn_holds_up_no_failover", operator::together::failover_during_a_command),
    scenario("switchover_is_refused", operator::switchover::is_refused),
    scenario("switchover_twice_at_once", operator::switchover::twice_at_once),
    scenario("switchover_follows_an_abandoned_one", operator::switchover::follows_an_abandoned_one),
    scenario("unlogged_tables_are_named", operator::causes::unlogged_tables),
    scenario("status_names_the_cause", operator::causes::in_status),
    scenario("switchover_is_taken_back", operator::switchover::is_taken_back),
    scenario("switchover_leaves_nothing", operator::switchover::leaves_nothing),
    scenario("switchover_costs_what_a_move_costs", operator::switchover::costs_what_a_move_costs),
    scenario("history_tells_each_kind_of_promotion", operator::history::tells_each_kind_of_promotion),
    scenario("reinit_of_a_healthy_standby", operator::reinit::of_a_healthy_standby),
    scenario("reinit_of_a_former_primary", operator::reinit::of_a_former_primary),
    scenario("reinit_of_a_refused_instance", operator::reinit::of_a_refused_instance),
    scenario("reinit_from_a_standby_when_wal_is_gone", operator::reinit::from_a_standby_when_wal_is_gone),
    scenario("reinit_of_a_synchronous_standby", operator::reinit::of_a_synchronous_standby),
    scenario("reinit_of_the_last_synchronous_standby", operator::reinit::of_the_last_synchronous_standby),
    spoiling("reinit_discard_without_room", operator::large_copies::discard_without_room, Version::AtLeast("15")),
    spoiling(
        "reinit_discard_on_a_mount_point",
        operator::large_copies::discard_on_a_mount_point,
        Version::AtLeast("13"),
    ),
    scenario("reinit_discard_of_a_diverged_instance", operator::large_copies::discard_of_a_diverged_instance),
    Scenario {
        version: Version::AtLeast("15"),
        ..scenario("reinit_limited_and_compressed", operator::large_copies::limited_and_compressed)
    },
    scenario("broken_no_primary", operator::broken::no_primary),
    scenario("broken_nobody_may_be_promoted", operator::broken::nobody_may_be_promoted),
    scenario("accept_loss_of_a_primary_that_was_alone", operator::accept_loss::of_a_primary_that_was_alone),
    scenario("accept_loss_of_a_stopped_node", operator::accept_loss::of_a_stopped_node),
    scenario("accept_loss_of_a_crashed_primary", operator::accept_loss::of_a_crashed_primary),
    scenario("accept_loss_of_a_timeline", operator::accept_loss::of_a_timeline),
    scenario("accept_loss_of_records_that_cannot_be_read", operator::accept_loss::of_records_that_cannot_be_read),
    scenario("accept_loss_after_a_promotion_by_hand", operator::accept_loss::after_a_promotion_by_hand),
    Scenario {
        spoils: true,
        ..scenario("accept_loss_of_wal_that_cannot_be_read", operator::accept_loss::of_wal_that_cannot_be_read)
    },
    scenario("accept_loss_of_a_promotion_by_hand", operator::accept_loss::of_a_promotion_by_hand),
    scenario("accept_loss_without_a_synchronous_commit", operator::accept_loss::without_a_synchronous_commit),
    scenario("accept_loss_after_a_crash_without_standbys", operator::accept_loss::after_a_crash_without_standbys),
    scenario("accept_loss_after_maintenance", operator::accept_loss::after_maintenance),
    scenario("accept_loss_that_does_not_happen", operator::access::loss_that_does_not_happen),
    scenario("unreachable_primary_without_new_commits", operator::access::primary_without_new_commits),
    scenario("unreachable_primary_with_new_commits", operator::access::primary_with_new_commits),
    scenario("unreachable_standby", operator::access::standby),
    scenario("status_of_writes_that_would_fail", operator::access::writes_that_would_fail),
    scenario("status_of_slow_answers", operator::access::slow_answers),
    scenario("accept_loss_in_a_minority", operator::accept_loss::in_a_minority),
    scenario("switchover_despite_findings", operator::ignoring::switchover_despite_findings),
    scenario("broken_diverged_and_refused", operator::broken::diverged_and_refused),
    scenario("broken_diverged_and_running", operator::broken::diverged_and_running),
    scenario("broken_replay_paused", operator::broken::replay_paused),
    scenario("broken_slot_lost", operator::broken::slot_lost),
    scenario("broken_disk_full", operator::broken::disk_full),
    scenario("broken_pending_restart", operator::broken::pending_restart),
    scenario("findings_of_listen_addresses", operator::findings::listen_addresses),
    scenario("findings_name_causes", operator::findings::causes_on_another_node),
    scenario("findings_of_killed_commands", operator::findings::leftovers),
    scenario("broken_leftover_ban", operator::broken::leftover_ban),
    scenario("broken_maintenance_left_on", operator::broken::maintenance_left_on),
    scenario("switchover_left_behind_is_harmless", operator::switchover::left_behind_is_harmless),
    scenario("status_sees_what_pacemaker_does_not", operator::status::sees_what_pacemaker_does_not),
    scenario("pause_and_resume", operator::switchover::pause_and_resume),
    scenario("explain_with_a_standby_in_maintenance", operator::prediction::with_a_standby_in_maintenance),
    scenario("explain_predicts_1", operator::prediction::ten_losses::<1>),
    // Synchronous commits that the agent manages.
    scenario("sync_switched_on_while_rows_are_written", sync::operating::switched_on_while_rows_are_written),
    scenario("sync_standby_stopped_as_planned", sync::standbys::standby_stopped_as_planned),
    scenario("sync_last_standby_stopped_as_planned", sync::standbys::last_standby_stopped_as_planned),
    scenario("sync_last_standby_killed", sync::standbys::last_standby_killed),
    scenario("sync_standby_receiver_suspended", sync::standbys::standby_receiver_suspended),
    scenario("sync_strict_waits", sync::standbys::strict_waits),
    scenario("sync_setting_emptied_by_hand", sync::meddling::setting_emptied_by_hand),
    scenario("sync_duplicate_name", sync::meddling::duplicate_name),
    scenario("sync_record_damaged", sync::meddling::record_damaged),
    scenario("sync_record_of_a_fenced_node_wins", sync::meddling::record_of_a_fenced_node_wins),
    scenario("sync_checkpointer_suspended_on_return", sync::interrupted::checkpointer_suspended_on_return),
    scenario("sync_checkpointer_suspended_at_promotion", sync::interrupted::checkpointer_suspended_at_promotion),
    scenario("sync_agent_killed_at_every_step", sync::interrupted::agent_killed_at_every_step),
    scenario("sync_failover_without_cib_write", sync::primary_lost::failover_without_cib_write),
    scenario("sync_degraded_primary_lost", sync::primary_lost::degraded_primary_lost),
    scenario("sync_saved_configuration_pushed", sync::replaced::saved_configuration_pushed),
    scenario("sync_configuration_pushed_after_restart", sync::replaced::pushed_after_restart),
    scenario("sync_records_erased", sync::replaced::records_erased),
    scenario("sync_primary_stopped_while_commits_wait", sync::primary_lost::stopped_while_commits_wait),
    scenario("sync_strict_primary_lost_long_after_its_standbys", sync::primary_lost::lost_long_after_its_standbys),
    scenario("sync_primary_cut", sync::primary_lost::primary_cut),
    scenario("sync_cancelled_wait", sync::primary_lost::cancelled_wait),
    scenario("sync_switchovers_round", sync::operating::switchovers::<3>),
    scenario("sync_costs_what_postgresql_costs", sync::cost::costs_what_postgresql_costs),
    scenario("package_touches_no_server", versions::package::touches_no_server),
    // Backups.
    spoiling("standby_from_a_backup", operator::backups::standby_from_a_backup, Version::AtLeast("13")),
    spoiling("restore_twice", operator::backups::restore_twice, Version::AtLeast("13")),
    spoiling("restore_called_off", operator::backups::restore_called_off, Version::AtLeast("13")),
    spoiling("restore_at_a_terminal", operator::backups::restore_at_a_terminal, Version::AtLeast("13")),
    spoiling("archive_is_whole_with_pgbackrest", operator::archive::with_pgbackrest, Version::AtLeast("13")),
    spoiling("archive_is_whole_with_cp", operator::archive::with_cp, Version::AtLeast("13")),
    spoiling("restore_everything", operator::restores::everything, Version::AtLeast("13")),
    spoiling("restore_after_a_restore", operator::restores::after_a_restore, Version::AtLeast("13")),
    spoiling("restore_with_barman", operator::restores::with_barman, Version::AtLeast("13")),
    spoiling("interrupted_restores", operator::interrupted::in_a_restore, Version::AtLeast("13")),
    spoiling("interrupted_commands", operator::interrupted::in_a_cluster, Version::AtLeast("13")),
    scenario("pgbackrest_backs_up_the_primary", operator::monitoring::pgbackrest_backs_up_the_primary),
    spoiling("power_cuts_in_a_restore", power_cuts::in_a_restore, Version::AtLeast("13")),
    // Drains.
    scenario("drain_and_return", operator::drain::of_the_primary),
    scenario("drain_lets_queries_end", operator::drain::lets_queries_end),
    scenario("drain_is_refused", operator::drain::is_refused),
    scenario("drain_twice_at_once", operator::drain::twice_at_once),
    scenario("drain_is_killed", operator::drain::is_killed),
    scenario("drain_with_strict_sync", operator::drain::with_strict_sync),
    Scenario {
        version: Version::AtLeast("15"),
        ..scenario("drain_ends_with_other_collations", operator::drain::ends_with_other_collations)
    },
    scenario("interrupted_drains", operator::interrupted::in_a_drain),
    // Drills.
    spoiling("drill_of_each_node", fencing::drill::of_each_node, Version::AtLeast("13")),
    spoiling("drill_with_two_plugs_swapped", fencing::drill::with_two_plugs_swapped, Version::AtLeast("13")),
    spoiling("drill_hits_the_fence_agents_node", fencing::drill::hits_the_fence_agents_node, Version::AtLeast("13")),
    spoiling("drill_with_a_dead_device", fencing::drill::with_a_dead_device, Version::AtLeast("13")),
    // Two sites.
    at_two_sites("sites_are_described", sites::commands::describe_both),
    at_two_sites("sites_without_a_writer", sites::commands::without_a_writer),
    at_two_sites("sites_swap", sites::swap::by_one_command),
    at_two_sites("sites_disaster", sites::lost::and_the_way_back),
    at_two_sites("sites_swap_by_token", sites::swap::by_token),
    at_two_sites("sites_swap_without_the_tokens_wal", sites::swap::without_the_tokens_wal),
    at_two_sites("sites_follow_failovers", sites::following::failovers),
    at_two_sites("sites_standby_leader_lost", sites::following::standby_leader_lost),
    at_two_sites("sites_disaster_after_a_promotion", sites::lost::after_a_promotion),
    at_two_sites("sites_activated_by_mistake", sites::lost::by_mistake),
    at_two_sites("sites_ticket_granted_by_mistake", sites::setbacks::ticket_granted_by_mistake),
    at_two_sites("sites_return_with_the_ticket", sites::setbacks::return_with_the_ticket),
    at_two_sites("sites_swap_taken_back", sites::setbacks::swap_taken_back),
    at_two_sites("sites_maintenance", sites::commands::maintain_the_standby_site),
    at_two_sites("sites_drain", operator::drain::at_both_sites),
    at_two_sites("sites_refuse_mistakes", sites::commands::refuse_mistakes),
    at_two_sites("sites_slot", sites::following::slot),
    Scenario { spoils: true, ..at_two_sites("restore_at_two_sites", operator::restores::at_two_sites) },
    Scenario {
        prepare: Some(harness::sites::build_anew),
        ..scenario("interrupted_swaps", operator::interrupted::at_two_sites)
    },
    Scenario { spoils: true, ..at_two_sites("power_cuts_in_an_activation", power_cuts::in_an_activation) },
    Scenario { spoils: true, ..at_two_sites("sites_swap_with_sync", sites::swap::with_sync) },
    Scenario { spoils: true, ..at_two_sites("sites_on_the_dashboard", sites::dashboard::shows_both) },
    Scenario {
        prepare: Some(sites::booth::machines),
        spoils: true,
        ..scenario("sites_booth", sites::booth::across_a_cut)
    },
    Scenario { prepare: Some(sites::patroni::machines), ..scenario("sites_from_patroni", sites::patroni::moves_in) },
    // PostgreSQL's defaults, and the example for pcs.
    by_hand("doctor_accepts_the_example", operator::doctor::doctor_accepts_the_example),
    by_hand("by_hand_switchover_and_back", switchover_and_back::switchover_and_back),
    by_hand("by_hand_return_by_rewind", return_by_rewind::return_by_rewind),
    by_hand(
        "by_hand_power_loss_while_a_standby_is_behind",
        power_loss_while_a_standby_is_behind::power_loss_while_a_standby_is_behind,
    ),
    // Instances of their own.
    Scenario {
        checksums: false,
        ..scenario("rewind_impossible_is_refused", rewind_impossible::rewind_impossible_is_refused)
    },
    Scenario {
        checksums: false,
        ..scenario("rewind_impossible_is_cloned", rewind_impossible::rewind_impossible_is_cloned)
    },
    on_xfs("xfs_loses_what_was_not_flushed", power_cuts::loses_what_was_not_flushed),
    on_xfs("xfs_power_cuts_in_a_rewind", power_cuts::in_a_rewind),
    on_xfs("xfs_power_cuts_in_a_clone", power_cuts::in_a_clone),
    // SBD.
    under_sbd("sbd_primary_cut_off", fencing::sbd::primary_cut_off),
    under_sbd("sbd_primary_frozen", fencing::sbd::primary_frozen),
    under_sbd("sbd_primary_fails_to_stop", fencing::sbd::primary_fails_to_stop),
    under_sbd("sbd_two_of_three_lost", fencing::sbd::two_of_three_lost),
    // Nodes with systemd.
    with_systemd("broken_two_nodes_away", operator::broken::two_nodes_away),
    with_systemd("doctor_cures_systemd", operator::doctor::doctor_cures_systemd),
    Scenario { spoils: true, ..with_systemd("units_and_a_clean_reboot", under_systemd::units_and_a_clean_reboot) },
    Scenario { spoils: true, ..with_systemd("drain_and_reboot_all", operator::drain::and_reboot_all) },
    // Clusters of their own.
    with_systemd("pgbouncer_scheduled", operator::pgbouncer::scheduled),
    with_systemd("scheduled_switchover_and_restart", scheduled::switchover_and_restart),
    Scenario { spoils: true, ..with_systemd("failover_by_priority", scheduled::failover_by_priority) },
    Scenario { clocks: true, ..scenario("restart_with_other_clocks", operator::settings::restart_with_other_clocks) },
    Scenario {
        nodes: Some(names_that_are_prefixes::NODES),
        ..scenario("names_that_are_prefixes", names_that_are_prefixes::names_that_are_prefixes)
    },
    Scenario { nodes: Some(sync::five_nodes::NODES), ..scenario("sync_zone_lost", sync::zones::zone_lost) },
    Scenario { nodes: Some(sync::five_nodes::NODES), ..scenario("sync_k2_of_three", sync::five_nodes::k2_of_three) },
    Scenario {
        nodes: Some(sync::five_nodes::NODES),
        ..scenario("sync_power_loss_of_the_only_holder_pair", sync::five_nodes::power_loss_of_the_only_holder_pair)
    },
    Scenario {
        nodes: Some(sync::five_nodes::NODES),
        ..scenario("sync_only_holder_pair_given_up", sync::five_nodes::only_holder_pair_given_up)
    },
    Scenario { example: Some(crmsh_example::EXAMPLE), ..scenario("crmsh_example", crmsh_example::crmsh_example) },
    Scenario {
        example: Some(three_nodes_without_vip::EXAMPLE),
        ..scenario("three_nodes_without_vip", three_nodes_without_vip::three_nodes_without_vip)
    },
    Scenario {
        example: Some(three_nodes_without_vip::EXAMPLE),
        ..scenario("pgbouncer_without_an_address", operator::pgbouncer::without_an_address)
    },
    Scenario { example: Some(three_nodes_without_vip::EXAMPLE), ..scenario("sync_gate", sync::primary_lost::gate) },
    Scenario {
        example: Some(three_nodes_without_vip::EXAMPLE),
        ..scenario("haproxy_follows", operator::monitoring::haproxy_follows)
    },
    without_address("drivers_by_a_list_of_hosts", applications::by_a_list_of_hosts),
    without_address("drivers_through_haproxy", applications::through_haproxy::<5000>),
    without_address("drivers_through_haproxy_by_agent", applications::through_haproxy::<5002>),
    without_address("haproxy_logins_during_a_failover", applications::logins_through_haproxy_during_a_failover),
    without_address("drivers_read_through_haproxy", applications::reading_through_haproxy),
    Scenario {
        converts: Some(Contender::Paf),
        defaults: true,
        ..scenario("convert_from_paf", operator::convert::convert)
    },
    Scenario {
        converts: Some(Contender::Shell),
        defaults: true,
        ..scenario("convert_from_the_shell_agent", operator::convert::convert)
    },
    with_quorum_device(
        "two_nodes_with_a_quorum_device",
        two_nodes_with_a_quorum_device::two_nodes_with_a_quorum_device,
    ),
    with_quorum_device("sync_two_nodes_device_boots_alone", sync::primary_lost::two_nodes_device_boots_alone),
    with_quorum_device("drain_one_of_two", operator::drain::one_of_two),
    with_quorum_device("accept_loss_after_booting_alone", operator::accept_loss::after_booting_alone),
    with_quorum_device(
        "accept_loss_after_the_primary_boots_alone",
        operator::accept_loss::after_the_primary_boots_alone,
    ),
    with_quorum_device("gone_quorum_device_and_standby", gone_for_good::quorum_device_and_standby),
    on_two_nodes("gone_standby_of_two_after_a_power_loss", gone_for_good::primary_of_two_boots_alone),
    on_two_nodes("gone_primary_of_two", gone_for_good::primary_and_its_bmc),
    scenario("gone_both_standbys", gone_for_good::both_standbys),
    scenario("outages_of_clients", gone_for_good::outages::of_clients),
    scenario("outages_without_failover", gone_for_good::outages::without_failover),
    with_systemd("outages_of_the_cluster", gone_for_good::outages::of_the_cluster),
    on_two_nodes("lasting_fault_of_two", gone_for_good::drawn::round),
    with_quorum_device("lasting_fault_of_two_and_a_device", gone_for_good::drawn::round),
    with_systemd("lasting_fault_of_three", gone_for_good::drawn::round),
    scenario("optional_fault", optional_faults::round),
    in_shared_cluster("commands_in_a_shared_cluster", shared_cluster::commands),
    in_shared_cluster("unasked_move_in_a_shared_cluster", shared_cluster::unasked_move),
    in_shared_cluster("switchover_beside_a_banned_node", shared_cluster::beside_a_banned_node),
    in_shared_cluster("advice_that_moves_the_primary", shared_cluster::advice_is_safe),
    in_shared_cluster("service_is_not_installed", shared_cluster::service_is_not_installed),
    in_shared_cluster("looking_without_root", shared_cluster::looking_without_root),
    on_bare_machines("ipv6_address", ipv6_address::from_creation_to_a_switchover),
    on_these_machines("two_nodes_from_creation_to_three", two_nodes::without_a_device, fencing::create::THREE),
    on_these_machines(
        "two_nodes_and_a_device_from_creation_to_three",
        two_nodes::with_a_device,
        fencing::create::THREE_WITH_WITNESS,
    ),
    Scenario { spoils: true, ..scenario("report_without_secrets", operator::report::without_secrets) },
    Scenario { upgrades: true, fresh: true, ..scenario("drain_a_released_node", operator::drain::a_released_node) },
    Scenario {
        upgrades: true,
        fresh: true,
        ..scenario("upgrade_and_downgrade", upgrade_and_downgrade::upgrade_and_downgrade)
    },
    Scenario {
        upgrades: true,
        fresh: true,
        ..scenario("pgbouncer_beside_released_nodes", operator::pgbouncer::beside_released_nodes)
    },
    Scenario {
        upgrades: true,
        fresh: true,
        ..scenario("upgrade_with_a_backlog", operator::archive::across_an_upgrade)
    },
    Scenario { upgrades: true, fresh: true, ..scenario("sync_upgrade", sync::versions::upgrade) },
    Scenario { upgrades: true, fresh: true, ..scenario("sync_default_upgrade", sync::new_default::upgrade) },
    Scenario {
        upgrades: true,
        fresh: true,
        ..scenario("sync_default_upgrade_with_own_setting", sync::new_default::upgrade_with_own_setting)
    },
    Scenario {
        upgrades: true,
        fresh: true,
        ..scenario("sync_monitor_costs_what_it_did", sync::cost::monitor_costs_what_it_did)
    },
    spoiling("clients_network_lost", operator::access::clients_network_lost, Version::AtLeast("13")),
    spoiling("reads_address", reads::address, Version::AtLeast("13")),
    spoiling("reads_delayed_standby", reads::delayed_standby, Version::AtLeast("13")),
    Scenario { fresh: true, ..scenario("doctor_in_a_failing_cluster", operator::doctor::doctor_in_a_failing_cluster) },
    Scenario {
        fresh: true,
        spoils: true,
        ..scenario("doctor_cures_the_cluster", operator::doctor::doctor_cures_the_cluster)
    },
    Scenario { fresh: true, ..by_hand("doctor_cures_postgresql", operator::doctor::doctor_cures_postgresql) },
    spoiling("minor_upgrade", versions::upgrades::minor, Version::Exactly(versions::upgrades::MINOR[0])),
    Scenario { bare: true, ..before_upgrade("major_upgrade", versions::major::in_debians_layout) },
    Scenario {
        bare: true,
        ..before_upgrade("major_upgrade_and_an_old_cib", versions::major_old_cib::with_a_lost_node)
    },
    Scenario {
        bare: true,
        ..spoiling("major_upgrade_of_pgdg", versions::major::in_pgdgs_layout, Version::Exactly(versions::major::MIDDLE))
    },
    Scenario { bare: true, ..before_upgrade("major_upgrade_on_suse", versions::major::in_suses_layout) },
    spoiling("major_upgrade_by_command", versions::major::by_command, Version::Exactly(TWO_SERVERS)),
    before_upgrade("major_upgrade_refused", versions::major::refused),
    spoiling(
        "major_upgrade_of_debians_packages",
        versions::major_of_real_data::of_debians_packages,
        Version::Exactly(TWO_RELEASES),
    ),
    before_upgrade("major_upgrade_of_a_subscriber", versions::major_of_real_data::of_a_subscriber),
    before_upgrade("major_upgrade_loses_the_primary", versions::major_rolled_back::after_loss_at_each_step),
    before_upgrade("major_upgrade_rolled_back", versions::major_rolled_back::with_the_primary),
    before_upgrade("major_upgrade_rolled_back_twice", versions::major_rolled_back::after_tablespaces_have_changed),
    before_upgrade("major_upgrade_without_room", versions::major::without_room),
    before_upgrade("life_of_a_large_database", life_of_a_large_database::life_of_a_large_database),
    before_upgrade("major_upgrade_cancelled", versions::major_interrupted::cancelled),
    before_upgrade("major_upgrade_killed", versions::major_interrupted::killed),
    before_upgrade("major_upgrade_with_power_cuts", versions::major_interrupted::with_power_cuts),
    Scenario {
        prepare: Some(harness::sites::build_anew),
        ..before_upgrade("major_upgrade_of_two_sites", versions::major::at_two_sites)
    },
    Scenario {
        defaults: true,
        ..spoiling("subscriber_survives", versions::subscriber::survives, Version::AtLeast("17"))
    },
    Scenario {
        defaults: true,
        ..spoiling("subscribers_slot_is_preferred", versions::subscriber::slot_is_preferred, Version::AtLeast("17"))
    },
    spoiling("remote_node", remote_node::remote_node, Version::AtLeast("13")),
    on_bare_machines("create_adopts_a_server", setup::create_adopts_a_server),
    on_bare_machines("moving_in_of_plain_servers", moving_in::of_plain_servers),
    on_bare_machines("moving_in_from_patroni", moving_in::from_patroni),
    Scenario { bare: true, ..before_upgrade("moving_in_as_percona_does", moving_in_from_patroni_4::as_percona_does) },
    Scenario { bare: true, ..before_upgrade("moving_in_as_autobase_does", moving_in_from_patroni_4::as_autobase_does) },
    on_bare_machines("moving_in_from_repmgr", moving_in::from_repmgr),
    Scenario {
        version: Version::AtLeast("15"),
        ..on_bare_machines("create_slowly_and_from_a_backup", operator::large_copies::prepare_slowly_and_from_a_backup)
    },
    on_bare_machines("create_with_a_large_database", life_of_a_large_database::create_with_a_large_database),
    on_bare_machines("create_with_crmsh", setup::create_with_crmsh),
    on_bare_machines("create_with_links_and_volumes", links_and_volumes::with_pcs),
    on_bare_machines("create_with_links_and_crmsh", links_and_volumes::with_crmsh),
    on_bare_machines("created_node_hears_of_its_fencing", links_and_volumes::node_hears_of_its_fencing),
    on_bare_machines("create_with_tls", encrypted::from_the_start),
    on_bare_machines("create_without_an_address", layouts::without_an_address),
    on_bare_machines("address_is_changed", address_is_changed::address_is_changed),
    on_bare_machines("cloud_address", cloud_address::cloud_address),
    on_bare_machines("layout_of_red_hat", layouts::red_hat),
    on_bare_machines("layout_of_pgdg", layouts::pgdg),
    on_bare_machines("interrupted_setup", operator::interrupted::on_bare_machines),
    on_these_machines("power_cuts_in_prepare_and_create", power_cuts::in_prepare_and_create, fencing::create::TWO),
    on_these_machines("create_with_watchdogs", fencing::create::with_watchdogs, fencing::create::FOUR),
    on_these_machines("create_with_a_shared_disk", fencing::create::with_a_shared_disk, fencing::create::TWO),
    on_these_machines("two_nodes_lose_their_device", two_nodes::device_that_is_lost, fencing::create::WITH_WITNESS),
    on_these_machines(
        "create_with_a_quorum_device",
        fencing::create::with_a_quorum_device,
        fencing::create::WITH_WITNESS,
    ),
    on_these_machines(
        "create_with_a_disk_and_a_quorum_device",
        fencing::create::with_a_disk_and_a_quorum_device,
        fencing::create::WITH_WITNESS,
    ),
    on_these_machines("ansible_creates", ansible::creates, ansible::MACHINES),
    on_these_machines("ansible_updates", ansible::updates, ansible::MACHINES),
    on_bare_machines("create_with_two_levels", fencing::create::with_two_levels),
    on_these_machines("create_sbd_with_crmsh", fencing::create::with_crmsh, fencing::create::THREE_WITH_WITNESS),
    Scenario { nodes: Some(layouts::SITES), ..on_bare_machines("create_two_sites", layouts::two_sites) },
    Scenario { nodes: Some(layouts::SITES), ..on_bare_machines("create_a_site_later", layouts::second_site_later) },
    Scenario { nodes: Some(readme_from_bare_machines::NODES), ..on_bare_machines("the_guide", guide::the_guide) },
    Scenario {
        nodes: Some(readme_from_bare_machines::NODES),
        ..on_bare_machines("installed_by_cargo", installed_by_cargo::installed_by_cargo)
    },
    Scenario {
        version: Version::AtLeast("17"),
        ..on_these_machines(
            "life_with_defaults",
            life_with_defaults::life_with_defaults,
            readme_from_bare_machines::NODES,
        )
    },
    Scenario { nodes: Some(setup::FIVE), ..on_bare_machines("nodes_come_and_go", setup::nodes_come_and_go) },
    Scenario {
        nodes: Some(readme_from_bare_machines::NODES),
        bare: true,
        ..scenario("readme_from_bare_machines", readme_from_bare_machines::readme_from_bare_machines)
    },
];
