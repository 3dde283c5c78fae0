//! Every public item of the releases is still found under its path. This file fails to compile otherwise.
//!
//! A release adds its new items. No line is ever changed: an item that moves leaves a re-export behind.

#![allow(unused_imports, deprecated, reason = "that the imports resolve is the test")]

macro_rules! released {
    ($($($module:ident)::+ { $($item:ident)* })*) => { $(use pgbaton::$($module)::+::{self as _, $($item as _),*};)* };
}

released! {
    agent { patience rejoin run }
    cluster { Addresses Cluster ClusterError Entry finish own_name }
    cluster::about { parse publish read_all text }
    cluster::attributes { Entry resend }
    cluster::ballots { begin_publishing discard publish read_all }
    cluster::blind { begin_publishing heartbeats }
    cluster::cib { Cib ON_DISK pairs }
    cluster::claim { await_on_disk remove ring_answers write }
    cluster::commands {  }
    cluster::corosync { read }
    cluster::formats {  }
    cluster::handover { announce announced intents set_intent }
    cluster::here { nodes publish }
    cluster::hold { begin_publishing of_primary }
    cluster::kept { of_nodes publish }
    cluster::lag { parse publish read_all text }
    cluster::ledger { begin_writing_disqualification begin_writing_final_position give_up_command read reinstate_command
        remove_command }
    cluster::members { Addresses address_name addresses has_quorum is_in_maintenance lost membership nodes own_name
        present promoted spare_votes standbys unmanaged }
    cluster::moves {  }
    cluster::not_streaming { heartbeats publish }
    cluster::oldest { begin_publishing of_primary }
    cluster::parameter { Change has_pending_action withdraw }
    cluster::pause { all_managed begin end in_copy is_monitored sweep }
    cluster::preference { Preference sweep }
    cluster::promotions { Found Promotions name parse read remove_command write_with_record }
    cluster::record { announce begin_publishing begin_removing_announced published published_unless_newer_of read
        remove_command write write_command }
    cluster::reserved { by_node highest publish }
    cluster::retry { clean_up cleaned_up order set_order }
    cluster::scheduler { monitor outcome plan status supposing }
    cluster::scores { begin_writing is_erased let_pacemaker_notice read write write_remote }
    cluster::state { begin_showing read_all refresh show unlist_degraded }
    cluster::xml { Element }
    instance { Archiving AsOwnerError ControlData ControlError Decoding EndError Ending Following Instance LaunchError
        Launched Observation PidFile Receiver Sending Session SettingsError SignalFileError SlotFacts SqlError
        TemporaryUpstream TemporaryUpstreamError Upstream WalError Watch }
    instance::checkup { rewind_rights statements }
    instance::files::as_owner { AsOwnerError }
    instance::files::control { ControlData ControlError read role_by_files }
    instance::files::data_directory { is_empty major_version missing missing_program version }
    instance::files::io {  }
    instance::files::layout { was_abandoned }
    instance::files::pidfile { PidFile read }
    instance::files::promise { may_write_beside note_timeline_by_hand note_wrote_on own_timeline promise_own_timeline
        promise_timeline promised_timeline timeline_by_hand wrote_on }
    instance::files::settings { SettingsError hba_file read read_one }
    instance::files::shared_settings { NAME check fall_back install note_started require_included }
    instance::files::signal_file { SignalFileError has_promote_signal has_recovery_signal has_standby_signal
        write_standby_signal }
    instance::files::standby_names { write }
    instance::files::volume { is_read_only lack_of_space_to_promote stuck_volume wal_volume }
    instance::files::words {  }
    instance::listener { Socket instance_at }
    instance::peer { Answer BOTH NO_PASSWORD PHYSICAL Route SQL conninfo_to }
    instance::portrait { Work read statements work work_statements }
    instance::position::by_files { vote }
    instance::position::by_replication { vote }
    instance::position::by_server { end_of_wal vote vote_with_fallback waits_for_wal }
    instance::process::environment {  }
    instance::process::launch { LaunchError Launched cut_log last_words spawn }
    instance::process::mandate { is_held_by publish }
    instance::process::options { keeps_to overrides }
    instance::process::pg_ctl { promote }
    instance::process::processes { is_postmaster_suspended is_running is_upgraded postmaster reload take_out_of_session
        terminate }
    instance::process::procfs {  }
    instance::process::progress { Watch age fetches_for is_archiving postmaster_identity recovery_is_suspended
        starts_for startup_in_words streams_by_title suspended_follower terminate_archiver terminate_slot_sync
        watch_archiver watch_checkpointer watch_recovery watch_shutdown watch_startup workers_in_words }
    instance::process::scanner {  }
    instance::process::shutdown { Decoding EndError Ending stop stop_by_force terminate_orphans }
    instance::process::stale_pid { remove }
    instance::rejoin { Found Marker Phase Task work }
    instance::rejoin::abandon { abandon_rejoin }
    instance::rejoin::basebackup {  }
    instance::rejoin::hold {  }
    instance::rejoin::inventory { Item fingerprint list need_for remove }
    instance::rejoin::keep_aside {  }
    instance::rejoin::lock {  }
    instance::rejoin::marker { Found Marker Phase Task }
    instance::rejoin::outside { Outside Places }
    instance::rejoin::own_files {  }
    instance::rejoin::own_wal {  }
    instance::rejoin::passfile {  }
    instance::rejoin::rewind {  }
    instance::rejoin::shape {  }
    instance::rejoin::source {  }
    instance::rejoin::staging {  }
    instance::rejoin::supervisor { Rejoining end_worker finish_rejoin is_at_work kept_and_worked_in new_ticket
        plan_rejoin rejoin_is_due rejoining remove_copies start_archiving start_worker was_put_back was_replaced }
    instance::rejoin::target_archive {  }
    instance::rejoin::worker { work }
    instance::server::archiver { Archiving mode status }
    instance::server::conflict { replay_waits_for_clients terminate_blocking_clients }
    instance::server::connect { connect }
    instance::server::error { SqlError }
    instance::server::failover_slots { READY drop_original originals wait_for }
    instance::server::first_reply {  }
    instance::server::following { Following recovery_from_archive status }
    instance::server::loaded { digest mistake_in_hba settings }
    instance::server::login {  }
    instance::server::observe { Observation observe }
    instance::server::replay { is_replaying resume target_in_effect }
    instance::server::row {  }
    instance::server::session { Session }
    instance::server::sizes { configured_lower pausing }
    instance::server::slots { SlotFacts advance_slot create_slot drop_slot read set_primary_slot take_slot_from
        terminate_user }
    instance::server::standbys { Receiver Sending began_to_write control_file_lags decoding leave_segment_of oldest_wal
        sending }
    instance::server::sync { SetError Surroundings await_checkpointer is_managed look may_set restore rewrite set
        surroundings write_barrier }
    instance::server::temporary_upstream { TemporaryUpstream TemporaryUpstreamError begin end end_leftover is_set }
    instance::server::upstream { Upstream may_set_primary_conninfo read read_from_files set_primary_conninfo streams
        streams_from }
    instance::wal::archive { has_more_in_archive }
    instance::wal::crc32c {  }
    instance::wal::end {  }
    instance::wal::first_segment { set_first_segment_aside }
    instance::wal::gap { beyond_break why_short_of }
    instance::wal::misleading { remove_misleading_histories target_before_recovery younger_timelines }
    instance::wal::page {  }
    instance::wal::partial { leave_partial_to_archive ready_partials }
    instance::wal::placeholder { archive_history history_files leave_history_to_archive remove_archived_mark
        set_history_aside write }
    instance::wal::reach { end_by_files has_begun_to_recover recovers_as_standby recovery_by_files whole_wal }
    instance::wal::records {  }
    instance::wal::segments {  }
    instance::wal::timelines { WalError has_unreached_parent history_of lineage_of own_wal with_ids_since
        youngest_timeline }
    instance::wal::unarchived { archiving_is_due give_unarchived_back has_unarchived has_unarchived_aside
        set_unarchived_aside }
    ocf { ADVISED Action Advised CLONE_ATTRIBUTES DESCRIPTION Environment Meta Moment Notification Operation Request
        SUMMARY meta_data report }
    operator { Caller Command CommandLine Invocation parse run }
    operator::abandon { Arguments }
    operator::context { Context named no_quorum }
    operator::convert { Arguments }
    operator::doctor { Arguments }
    operator::error { Error Exit Outcome }
    operator::explain { Arguments }
    operator::health { Arguments }
    operator::history { Arguments }
    operator::kept { Arguments }
    operator::layout { WIDTH command paragraph table }
    operator::metrics { Arguments }
    operator::options { Color Options duration }
    operator::output { Output Tone complain confirm object text }
    operator::pause { PauseArguments ResumeArguments }
    operator::reinit { Arguments }
    operator::restart { Arguments }
    operator::settings { Arguments }
    operator::status { Arguments }
    operator::switchover { Arguments carry_out }
    parameters { Content Entry Parameters TABLE Unset }
    policy::change::effect { Effect }
    policy::change::orders { REMEMBERED VALID_FOR Verdict objection_to_restart verdict }
    policy::change::pending { Loaded Origin UPGRADE described with_upgrade }
    policy::change::restarts { Manner Running Wish plan }
    policy::condition { Condition NO_SPACE Replay Showing showing shows_hidden_trouble shows_need_of_clone
        shows_no_server shows_rejoin shows_streaming }
    policy::convert { Agent Fate afterwards fate parameters }
    policy::degraded { Memory Step step }
    policy::doctor::checks { ALL Check Report examine }
    policy::doctor::facts { Address Answers Configuration Corosync Device Facts Known Local REWIND_FUNCTIONS Run Systemd
        major }
    policy::doctor::sheet { Finding Grade }
    policy::election::absence { CUT_OFF came_back was_cut_off }
    policy::election::ballots { Ballots Reported as_final_position ballot_of electors final_positions is_complete
        last_primary_covers_absent others_among published_minimum unheard_primary vote_of }
    policy::election::candidacy { CAME_BACK_ALONE Disqualification Objection OnRecord are_too_few confirm covers_absent
        disqualified_itself may_fetch may_have_been_passed_over objection reinstates_itself score_at_start
        stands_again }
    policy::election::catch_up { added lines without }
    policy::election::confirmed { is_unacknowledged lapsed_at lapses_at }
    policy::election::correction { Scores are_corrected correct }
    policy::election::count { Questions Round verdict }
    policy::election::coverage { covered uncovered }
    policy::election::disqualification { Plan View plan }
    policy::election::doubt { Facts doubts_in_minority doubts_on_return }
    policy::election::durable { Durable }
    policy::election::eligibility { Facts is_eligible }
    policy::election::final_position { Facts FinalPosition before_fork covers end_after final_position fork_binds
        is_given_up is_overtaken is_permanent last_before }
    policy::election::followers { count_streaming expected is_starting publishes_oldest_wal switches_segment }
    policy::election::grounds { Ground Grounds }
    policy::election::insistence { pacemaker_insists }
    policy::election::lineage { Descent Evidence Facts descent }
    policy::election::not_streaming { Heartbeats Step UNMONITORED may_have_gone_on step went_unmonitored }
    policy::election::origin { Facts Line Origin fork goes_on is_record_stale made_by_hand next_timeline origin
        writes_beside }
    policy::election::patience { DELIVERY GAP Noted Voters Wait begin is_decided is_over may_stand_again times_picked
        voters wait_for }
    policy::election::placeholders { Facts HistoryFile Last Status Step in_doubt next }
    policy::election::refetch { refuse_stale_votes }
    policy::election::rules { Poll REPLAY_TOLERANCE Verdict binding decide electorate has_diverged insists judge
        missing_bytes }
    policy::election::scores { Connected GRACE Plan View plan }
    policy::election::stopped { Data data last_on_disk lower_bound }
    policy::election::unreadable { objection_before_votes objection_to_all unreadable_objection }
    policy::election::vote { Source source }
    policy::election::words { Commands objection_in_words unsent_in_words verdict_in_words }
    policy::follow { FIRST_RELOADABLE_VERSION address leader named redirected wanted }
    policy::health { Facts Health Replication Wanted judge }
    policy::lag { LOWEST Lag REST bounds is_due }
    policy::lifecycle::demote { Manner Promotion Server Step gone_counts_as_demoted is_the_clusters_primary next
        promotion recovering }
    policy::lifecycle::elsewhere { ALL CLOSE close successor }
    policy::lifecycle::flush { HANGS Seen since }
    policy::lifecycle::handover { Checkpoint Demoted Facts REST checkpoint defends_score repeats_checkpoint }
    policy::lifecycle::misconfigured { Verdict verdict }
    policy::lifecycle::monitor { Answer Recovery STANDSTILL SUSPENDED answer recovering suspension }
    policy::lifecycle::overrides { Archive COMMANDS Override SLOW Stopped archive holds_up_promotion may_give_up_archive
        misleading second_try without_primary without_upstream }
    policy::lifecycle::progress { LONG_REPLAY LONG_START STALLED Work Works has_worked note_waits takes_long }
    policy::lifecycle::promote { Followers Prospect Step is_done next prospect stand_ins waits_for_receiver }
    policy::lifecycle::raised { Lower SIZES as_given in_words lower options }
    policy::lifecycle::space { space_needed }
    policy::lifecycle::start { AfterExit RECOVERY RETURN Recovery Step after_exit gives_way is_left_to_itself next }
    policy::lifecycle::stop { Budget Stall after_giving_up budget for_shutdown gives_up }
    policy::lifecycle::target_timeline { abandoned ahead hides_checkpoint }
    policy::login::address { Place places }
    policy::login::hba { lets_itself_in }
    policy::login::passfile { Wanted password }
    policy::login::refusal { Meaning meaning other_database }
    policy::login::unanswered { Attempt Diagnosis diagnose }
    policy::overview::advice { Issue clear_command issues }
    policy::overview::definition { Definition Move Operation Pairs Pause }
    policy::overview::facts { Overview Published Server Silence Source UNPROVEN }
    policy::overview::forecast { Election Forecast Scheduler promotes }
    policy::overview::outlook { commits difference doubts interruption keeps_quorum loss outsider replay survivor
        unwatched_loss verdict_in_brief }
    policy::overview::pacemaker { FailedAction Member Planned Presence Status in_words }
    policy::overview::reinit { Permit is_steady permit }
    policy::overview::switchover { best is_established lack objection origin setback surprise }
    policy::rejoin::archive { Before FromArchive Look PATIENCE from_archive }
    policy::rejoin::aside { Back Old Outside Site Step is_in_place next next_back refusal }
    policy::rejoin::attempt { Attempt Facts Progress Source first_gap fitness is_futile next pause_after }
    policy::rejoin::diagnosis { after_attempt diagnose too_far_behind was_cloned_in_vain }
    policy::rejoin::directory { Marked Untouched has_instance holds_nothing }
    policy::rejoin::failure { RewindError of_pg_rewind of_query }
    policy::rejoin::next { AtMonitor AtStart Change Stage at_monitor at_start is_due started_by_hand }
    policy::rejoin::placing { NewSite Next Place next refusal_of_new }
    policy::rejoin::repair { LOOKS Step drops_overrides has_waited_enough leaves_archive steps targets_timeline }
    policy::rejoin::requested { Facts is_cured_by_clone is_unfinished permit }
    policy::rejoin::retention { Directory surplus }
    policy::rejoin::retry { Attempted FirstRewind may_be_behind source }
    policy::rejoin::standing { Divergence OwnWal Prospect Reference Remedy Standing Trouble prospect remedy standing
        standing_with waits_for_primary }
    policy::rejoin::traces { Control Label Origin Traces origin }
    policy::rejoin::unarchived { Step command_for next }
    policy::rejoin::version { Version }
    policy::settings { NEEDED_TO_SERVE NEEDED_TO_START OLDEST_VERSION RECOVERY_TARGETS Settings advice_on_order
        complaints complaints_of_clone is_without_targets recovery_target without_targets }
    policy::slots::failover { FIRST_VERSION awaited of_the_administrator releases_subscribers }
    policy::slots::hold { hold is_away may_release_rows }
    policy::slots::members { BETWEEN_QUERIES Known asks_again }
    policy::slots::plan { AFTER_GIVING_UP BOUNDED_FROM DISTANCE GRACE LOOK_BEYOND REJOIN_PREFIX Step Why advice
        held_for_rejoins is_used left_behind needs_look of_rejoins plan }
    policy::slots::primary_slot { PATIENCE Step View needs_published_hold next }
    policy::slots::rejoin_slot { rejoin_position }
    policy::slots::rejoining { to_give_up }
    policy::slots::view { Checkpoint Look OwnSlot View Volume own_slots }
    policy::stream { is_lost monitors_without }
    policy::succession { Causes Facts entry }
    policy::sync::checks { PRIVILEGES advice_on_retry advice_on_status complaint_of_instance complaint_of_name
        warning_of_commit warning_of_slot }
    policy::sync::gate { Gate attaches gate }
    policy::sync::guards { covers follows may_record may_set needed }
    policy::sync::identity { Answer Identity }
    policy::sync::known { Known }
    policy::sync::membership { Membership Obstacle obstacle }
    policy::sync::memory { Memory Warning }
    policy::sync::next { Facts Step kept_by next }
    policy::sync::plan { Facts Occasion Plan plan }
    policy::sync::sending { Connection Look Sender }
    policy::sync::standbys { Facts Out Standings Track are_too_few counting judge }
    policy::sync::target { Wish at_promotion in_order target trusted }
    policy::sync::waits { Cancelled Waits has_lasted }
    policy::sync::words { Outcome absentee }
    policy::wal_end {  }
    survey::advice {  }
    survey::directory { Directory }
    survey::doctor::gather { facts }
    survey::election { Count TimedOut }
    survey::fact { Fact Unknown }
    survey::health { gather }
    survey::ledger { Ledger }
    survey::metrics { Readings gather }
    survey::node { Node ONE_LOOK }
    survey::overview { Way ask ask_by gather instance without_servers }
    survey::peers { Peers }
    survey::position { Positions }
    survey::primary { Primaries }
    survey::published { gather }
    survey::rejoin { Comparison }
    survey::requirements {  }
    survey::server {  }
    survey::snapshot { Snapshot Unavailable is_root }
    survey::stage {  }
    survey::sync { known membership states system warning }
    survey::timeline { Timelines }
    sys { Background Deadline IdentityError Interrupts Memo MemoryFile Output Owner Ownership Pace ProcessHandle Program
        ProgramError Remarks Running apart concurrently cut_log_file detach exit flush_log for_terminal has_mount_point
        in_time is_mount_point is_on_another_server ms_since_boot now open_log_file read_object read_text runs_as
        served_below since_boot start_log sync_filesystem_of sync_reports_errors take_out_of_sessions }
    types { About Ballot Claim Common Conninfo ConninfoError ControlState Degraded ExitCode Failure Follow Gather
        History Hold Intent KeptAside LogFormat Lsn Members Moment Newer NodeName Nodes Order ParseMomentError
        ParseNodeNameError ParsePositionError Pending Position PostmasterStatus Promotion PromotionId Rank Reach Record
        Recorded Rejoin Reply Role Score SenderState SharedSettings Slot SlotName StandbyNames State Stored Stretch
        Succession SyncMethod SyncMode SystemId Task Timeline UseSlots Versioned Vote excerpt for_shell for_xml is_true
        listed parse_size parse_span quoted size sort_by_key span stable_hash }
}

// What the next release has added, and the paths under which it defines the items above.
released! {
    agent { reconnect }
    cluster::heartbeats { begin_publishing_as_primary of_primaries of_standbys publish_as_standby publish_started
        started_nodes }
    cluster::promotion_history { Found Promotions announce_handover announced_handover intents name parse read
        remove_command set_intent write_with_record }
    cluster::reports { about_text lag_text parse_about parse_lag publish_about publish_kept publish_lag read_about
        read_kept read_lag }
    cluster::safety_records { begin_writing_disqualification begin_writing_final_position give_up_command read
        reinstate_command remove_command }
    cluster::wal_retention { begin_publishing_hold begin_publishing_oldest read_hold read_oldest }
    cluster::xml { ON_DISK }
    instance::files {  }
    instance::files::auto_conf { write_standby_names }
    instance::position { end_of_wal vote vote_by_files vote_by_replication vote_with_fallback waits_for_wal }
    instance::process {  }
    instance::process::launch { remove_stale_pid_file }
    instance::process::processes { keeps_to overrides promote }
    instance::server {  }
    instance::server::loaded { configured_lower pausing }
    instance::server::replay { replay_waits_for_clients terminate_blocking_clients }
    instance::server::upstream { Following following recovery_from_archive }
    instance::wal {  }
    instance::wal::archive { leave_partial_to_archive ready_partials }
    instance::wal::history_files { archive_history leave_history_to_archive list remove_archived_mark
        remove_misleading_histories set_history_aside target_before_recovery write_placeholders younger_timelines }
    operator { pgbouncer_worker }
    operator::hba { Arguments }
    operator::restore { Arguments }
    operator::schedule { Arguments }
    operator::site { Arguments }
    policy {  }
    policy::change {  }
    policy::change::pending { Effect }
    policy::condition { DegradedMemory DegradedStep degraded_step }
    policy::doctor {  }
    policy::election::ballots { VoteSource may_leave_refusal objection_before_votes objection_to_all
        unreadable_objection vote_source }
    policy::election::candidacy { CUT_OFF DoubtFacts EligibilityFacts came_back doubts_in_minority doubts_on_return
        is_eligible was_cut_off }
    policy::election::catch_up { refuse_stale_votes }
    policy::election::count { unless_futile }
    policy::election::coverage { is_unacknowledged lapsed_at lapses_at }
    policy::election::disqualification { Heartbeats StandbyStep UNMONITORED may_have_gone_on standby_step
        went_unmonitored }
    policy::election::origin { Descent Evidence TimelineFacts descent }
    policy::election::rules { Ground Grounds }
    policy::election::scores { Scores are_corrected correct pacemaker_insists }
    policy::lifecycle {  }
    policy::lifecycle::demote { AFTER_CHECKPOINT Checkpoint CheckpointFacts Demoted checkpoint defends_score
        repeats_checkpoint }
    policy::lifecycle::monitor { FLUSH_HANGS FlushSeen unflushed_since }
    policy::lifecycle::overrides { abandoned_timeline hides_checkpoint timeline_ahead }
    policy::lifecycle::progress { ALL CLOSE close_standbys successor }
    policy::lifecycle::promote { space_needed }
    policy::lifecycle::start { SettingsVerdict settings_verdict }
    policy::login { Attempt Diagnosis ErrorMeaning PassfileKey Place diagnose error_meaning lets_itself_in
        other_database password places }
    policy::overview {  }
    policy::rejoin::archive { UnarchivedStep archive_command_for unarchived_step }
    policy::rejoin::aside { KeptDirectory surplus }
    policy::rejoin::attempt { Attempted FirstRewind RewindError error_of_pg_rewind error_of_query may_be_behind source
        }
    policy::rejoin::marker { AtMonitor AtStart Change Control Label Marked Origin Stage Traces Untouched Version
        at_monitor at_start has_instance holds_nothing is_due origin started_by_hand }
    policy::rejoin::standing { after_attempt diagnose too_far_behind was_cloned_in_vain }
    policy::site {  }
    policy::site::activation { Facts Plan Refusal Token plan }
    policy::site::adoption { GAP Identity Known Refusal Step end_of_gap is_second_writer judge }
    policy::slots::plan { rejoin_position rejoin_slots_to_give_up }
    policy::slots::view { BETWEEN_QUERIES KnownMembers asks_for_members }
    policy::sync {  }
    policy::sync::guards { Membership Obstacle obstacle }
    policy::sync::rollback { Found }
    policy::sync::sending { Cancelled Waits has_lasted }
    policy::sync::standbys { Identity IdentityAnswer }
    policy::sync::target { Gate Known attaches gate }
    policy::sync::zones { Zones falls_back }
    survey {  }
    survey::doctor { facts }
    survey::monitoring { Readings health_facts metrics }
    survey::node { Fact Unknown }
    survey::overview { gather_published }
    survey::records { Records }
}

// The items of 0.3.0 that no list above has.
released! {
    agent { Outcome }
    operator { upgrade_worker whole_command_line }
    parameters { Endpoint }
    policy::slots::primary_slot { needs_the_primarys_word }
    sys { start_command_log }
    types { Priorities }
}

// From an earlier release. Only the paths hold: some of these items have had other fields or signatures since.
released! {
    action { Outcome rejoin run }
    cluster { Paper Record }
    instance { PostmasterStatus }
    instance::rejoin { Rejoining }
    ocf { Degraded ExitCode Failure Follow Parameters UseSlots }
    sys { sync_tells_errors }
    policy::aside { Back Old Outside Site Step next next_back refusal }
    policy::conninfo { Conninfo ConninfoError }
    policy::demote { Step gone_counts_as_demoted next }
    policy::election { Ballot Verdict Vote decide missing_bytes }
    policy::hold { Hold hold is_away }
    policy::monitor { Answer answer }
    policy::primary_slot { PATIENCE Step View needs_the_primarys_word next }
    policy::promote { Step next }
    policy::rejoin { Divergence OwnWal Prospect Reference Rejoin Remedy Standing Trouble prospect remedy standing
        waits_for_primary }
    policy::score { Connected GRACE Plan View plan }
    policy::slots { AFTER_GIVING_UP BOUNDED_FROM DISTANCE GRACE LOOK_BEYOND Look Members OwnSlot Slot Step View Volume
        Why advice is_used left_behind needs_look own_slots plan }
    policy::start { Step next }
    policy::stop { Budget budget }
}
