//! How an instance that cannot follow the primary becomes a standby again.

mod adverse_conditions;
mod empty_data_directory;
mod from_backup;
mod inherited_wal;
mod kept_data;
mod lost_commits;
mod rewind_and_clone;
mod tablespaces;
mod torn_record;
mod unarchived_wal;
mod used_directories;
