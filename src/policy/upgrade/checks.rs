//! What rules an upgrade out, and what the new database takes over from the old one.

use std::collections::BTreeSet;
use std::time::Duration;

use super::plan::Plan;
use crate::policy::settings::Settings;
use crate::types::{joined, size};

/// What the running server says about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Database {
    /// The role that `initdb` has made.
    pub install_user: String,
    /// These three are those of `template0`.
    pub encoding: String,
    pub collate: String,
    pub ctype: String,
    /// `datlocprovider` and its locale, from version 15 on.
    pub provider: Option<(String, String)>,
    pub has_checksums: bool,
    /// By `recovery_min_apply_delay`, so its schema may be outdated.
    pub is_delayed: bool,
    pub segment_size: u64,
    pub has_group_access: bool,
    /// What the functions and the sessions of all databases load.
    pub libraries: BTreeSet<String>,
    pub extensions: BTreeSet<String>,
    pub logical_slots: Vec<String>,
    /// Physical ones that are not the agent's.
    pub foreign_slots: Vec<String>,
    /// A single-user server gives out such OIDs in a new database.
    pub tables_with_system_oids: Vec<String>,
    pub subscriptions: Vec<String>,
    /// Those that admit connections.
    pub databases: u64,
    /// The tables, indexes and the like that users have made.
    pub relations: u64,
    pub large_objects: u64,
    pub analyzed_columns: u64,
    /// The bytes in `pg_xact` and `pg_multixact`.
    pub transaction_status: u64,
    /// Indexes for full text search and `pg_trgm`, in databases whose locale is not libc's.
    pub text_indexes: Vec<String>,
    /// `max_locks_per_transaction`, unless that is left to its default.
    pub chosen_locks: Option<u32>,
}

impl Database {
    /// The options with which `initdb` of this version makes a database that `pg_upgrade` accepts.
    pub fn initdb_options(&self, major: u32) -> Vec<String> {
        let mut options = vec![
            format!("--username={}", self.install_user),
            format!("--encoding={}", self.encoding),
            format!("--lc-collate={}", self.collate),
            format!("--lc-ctype={}", self.ctype),
            format!("--wal-segsize={}", self.segment_size >> 20),
        ];
        match self.provider.as_ref().map(|(provider, locale)| (provider.as_str(), locale)) {
            Some(("i", locale)) => options.extend(["--locale-provider=icu".into(), format!("--icu-locale={locale}")]),
            Some(("b", locale)) => {
                options.extend(["--locale-provider=builtin".into(), format!("--builtin-locale={locale}")]);
            }
            _ => {}
        }
        if self.has_checksums {
            options.push("--data-checksums".to_owned());
        } else if major >= 18 {
            options.push("--no-data-checksums".to_owned());
        }
        if self.has_group_access {
            options.push("--allow-group-access".to_owned());
        }
        options
    }
}

/// The first version whose logical slots and subscriptions `pg_upgrade` carries over.
pub const KEEPS_LOGICAL_REPLICATION: u32 = 17;

/// From so many on, `pg_upgrade` spends seconds on them.
const MANY_LARGE_OBJECTS: u64 = 10_000;
const MANY_ANALYZED_COLUMNS: u64 = 10_000;
const MUCH_TRANSACTION_STATUS: u64 = 256 << 20;

/// The first version whose `pg_upgrade` keeps statistics.
pub const KEEPS_STATISTICS: u32 = 18;

/// The first version whose text search goes by the database's locale provider, and no longer by libc.
const SEARCHES_BY_PROVIDER: u32 = 18;

/// The first version that needs twice the `max_locks_per_transaction` for as many locks.
const COUNTS_LOCKS_EXACTLY: u32 = 19;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Obstacle {
    #[error("pg_upgrade fails with PostgreSQL 17.{0} unless max_slot_wal_keep_size is -1; install 17.6 or newer")]
    SlotBound(u32),
    #[error(
        "the logical slots {0} would be lost, since pg_upgrade keeps none from before version 17; let their consumers \
         finish, and drop them"
    )]
    LogicalSlots(String),
    #[error(
        "the subscriptions {0} would silently skip rows, since pg_upgrade keeps their state only from version 17 on; \
         see \"Subscriptions\" in pgbaton-upgrades(7)"
    )]
    Subscriptions(String),
    #[error(
        "pg_upgrade would silently empty {0}, since it leaves out tables with an OID below 16384, as from single-user \
         mode; copy the rows into new tables, and drop these"
    )]
    SystemOids(String),
    #[error(
        "the new database would share the old one's archive; give it its own with --set {0}=..., and see \"The \
         archive\" in pgbaton-upgrades(7)"
    )]
    SameArchive(String),
    #[error("--set {0} would have no effect, since the node's own configuration overrides it; remove it there")]
    Overridden(String),
    #[error(
        "{0} would still name the old directory, from a file outside of the configuration directory; make it relative, \
         or move it into postgresql.conf"
    )]
    OldPath(String),
}

/// `version` is one of the two, as in `17.5`.
pub fn of_release(version: &str, slot_bound: &str) -> Result<(), Obstacle> {
    match version.strip_prefix("17.").and_then(|minor| minor.parse().ok()) {
        Some(minor @ ..=5) if slot_bound != "-1" => Err(Obstacle::SlotBound(minor)),
        _ => Ok(()),
    }
}

/// Refuses what `pg_upgrade` would lose without a word. A delayed standby still has what was removed because of that.
pub fn of_contents(database: &Database, old: u32) -> Result<(), Obstacle> {
    if database.is_delayed {
        return Ok(());
    }
    if !database.tables_with_system_oids.is_empty() {
        return Err(Obstacle::SystemOids(joined(&database.tables_with_system_oids, ", ")));
    }
    if old < KEEPS_LOGICAL_REPLICATION && !database.logical_slots.is_empty() {
        return Err(Obstacle::LogicalSlots(joined(&database.logical_slots, ", ")));
    }
    if old < KEEPS_LOGICAL_REPLICATION && !database.subscriptions.is_empty() {
        return Err(Obstacle::Subscriptions(joined(&database.subscriptions, ", ")));
    }
    Ok(())
}

/// The settings that may name a file in the old directories.
pub const WITH_PATHS: [&str; 7] =
    ["data_directory", "hba_file", "ident_file", "ssl_cert_file", "ssl_key_file", "ssl_ca_file", "primary_conninfo"];

/// Judges what the two servers would start with. The new database begins at timeline 1 again, so its history files have
/// the names of the old one's. Only the administrator knows whether a backup program keeps them apart, and says so by
/// giving the command.
pub fn of_settings(plan: &Plan, old: &Settings, new: &Settings) -> Result<(), Obstacle> {
    let value = |settings: &Settings, name: &str| settings.get(name).cloned().unwrap_or_default();
    for name in WITH_PATHS {
        if plan.rewritten(value(new, name).as_bytes()) != value(new, name).as_bytes() {
            return Err(Obstacle::OldPath(name.to_owned()));
        }
    }
    // PostgreSQL shows other values in a form of its own.
    for (name, given) in plan.given.iter().filter(|(name, _)| name.ends_with("_command")) {
        if value(new, name) != *given {
            return Err(Obstacle::Overridden(name.clone()));
        }
    }
    let (library, is_given) = (value(old, "archive_library"), |name: &str| plan.given.iter().any(|it| it.0 == name));
    let archives = value(old, "archive_mode") != "off";
    if archives && !library.is_empty() {
        // The place is a setting of the library's own.
        let is_elsewhere =
            plan.given.iter().any(|(name, it)| name.contains('.') || (name == "archive_library" && *it != library));
        if !is_elsewhere {
            return Err(Obstacle::SameArchive(format!("{library}.SETTING")));
        }
    } else if archives && !value(old, "archive_command").is_empty() && !is_given("archive_command") {
        return Err(Obstacle::SameArchive("archive_command".to_owned()));
    }
    // An archive that does not answer today looks like one without the old history.
    if !value(old, "restore_command").is_empty() && !is_given("restore_command") {
        return Err(Obstacle::SameArchive("restore_command".to_owned()));
    }
    Ok(())
}

/// What the administrator should know before the question.
pub fn cautions(database: &Database, plan: &Plan) -> Vec<String> {
    let mut cautions = Vec::new();
    if !database.logical_slots.is_empty() {
        let slots = joined(&database.logical_slots, ", ");
        cautions
            .push(format!("unless the consumers of {slots} have all changes at the stop, the upgrade is cancelled"));
    }
    if !database.foreign_slots.is_empty() {
        let slots = joined(&database.foreign_slots, ", ");
        cautions
            .push(format!("the physical slots {slots} will be gone; create them again, and begin their backups anew"));
    }
    if !database.text_indexes.is_empty() && (plan.old.major + 1..=plan.new.major).contains(&SEARCHES_BY_PROVIDER) {
        let indexes = joined(&database.text_indexes, ", ");
        cautions.push(format!("the new version folds case otherwise in text search; afterwards REINDEX {indexes}"));
    }
    let gets_fewer_locks = (plan.old.major + 1..=plan.new.major).contains(&COUNTS_LOCKS_EXACTLY)
        && !plan.given.iter().any(|(name, _)| name == "max_locks_per_transaction");
    if let Some(locks) = database.chosen_locks.filter(|_| gets_fewer_locks) {
        cautions.push(format!(
            "max_locks_per_transaction={locks} has room for half as many locks in the new version; give \
             --set max_locks_per_transaction={}",
            2 * u64::from(locks)
        ));
    }
    let mut unseen = Vec::new();
    if database.large_objects >= MANY_LARGE_OBJECTS {
        unseen.push(format!("the {} large objects", database.large_objects));
    }
    if database.analyzed_columns >= MANY_ANALYZED_COLUMNS && plan.new.major >= KEEPS_STATISTICS {
        unseen.push(format!("the statistics of {} columns", database.analyzed_columns));
    }
    if database.transaction_status >= MUCH_TRANSACTION_STATUS {
        unseen.push(format!("the {} in pg_xact and pg_multixact", size(database.transaction_status)));
    }
    if !unseen.is_empty() {
        cautions.push(format!("the rehearsal lacks {}, which make the outage longer", joined(unseen, " and ")));
    }
    cautions
}

/// The caution about the settings of a node that the new version does not know.
pub fn of_unknown_settings(names: &[String], plan: &Plan) -> Option<String> {
    let (to, list) = (plan.new.major, joined(names, ", "));
    (!names.is_empty()).then(|| format!("PostgreSQL {to} does not know these settings, which become comments: {list}"))
}

/// The outage to expect: the rehearsal, and what Pacemaker takes to stop and start the instances.
pub fn expected_outage(rehearsal: Duration) -> Duration {
    rehearsal + Duration::from_secs(4)
}

/// The shortest `pgbouncer_timeout` with which clients are held. A pause that ends too early only delays their errors.
pub fn pause_needed(rehearsal: Duration) -> Duration {
    expected_outage(rehearsal) * 3 / 2
}

#[cfg(test)]
mod tests {
    use super::super::plan::tests::plan_for;
    use super::*;

    #[test]
    fn checksums_are_neither_gained_nor_lost() {
        let checksums = |has_checksums, major| {
            let options = Database { has_checksums, ..Database::default() }.initdb_options(major);
            options.into_iter().find(|option| option.contains("checksums"))
        };
        assert_eq!(checksums(true, 17).unwrap(), "--data-checksums");
        assert_eq!(checksums(false, 17), None);
        assert_eq!(checksums(false, 18).unwrap(), "--no-data-checksums");
    }

    #[test]
    fn early_releases_of_17_are_refused_where_they_would_fail() {
        assert_eq!(of_release("17.5", "10240"), Err(Obstacle::SlotBound(5)));
        for (version, bound) in [("17.5", "-1"), ("17.6", "10240"), ("17.10", "10240"), ("18.1", "10240")] {
            assert_eq!(of_release(version, bound), Ok(()));
        }
    }

    #[test]
    fn logical_slots_survive_only_from_17_on() {
        let database = Database { logical_slots: vec!["shop".to_owned()], ..Database::default() };
        assert_eq!(of_contents(&database, 16), Err(Obstacle::LogicalSlots("shop".to_owned())));
        assert_eq!(of_contents(&database, 17), Ok(()));
    }

    #[test]
    fn subscriptions_survive_only_from_17_on() {
        let database = Database { subscriptions: vec!["shop.orders".to_owned()], ..Database::default() };
        assert_eq!(of_contents(&database, 16), Err(Obstacle::Subscriptions("shop.orders".to_owned())));
        assert_eq!(of_contents(&database, 17), Ok(()));
    }

    #[test]
    fn what_only_version_18_does_is_told_only_on_the_way_there() {
        let database = Database { text_indexes: vec!["i".to_owned()], analyzed_columns: 50_000, ..Database::default() };
        let told = |old, new| {
            let mut plan = plan_for(&[]);
            (plan.old.major, plan.new.major) = (old, new);
            let all = cautions(&database, &plan).join("; ");
            [all.contains("REINDEX i"), all.contains("statistics of 50000 columns")]
        };
        assert_eq!([told(15, 17), told(17, 18), told(18, 19)], [[false, false], [true, true], [false, true]]);
    }

    #[test]
    fn a_chosen_number_of_locks_has_to_be_doubled_for_version_19() {
        let told = |chosen_locks, (old, new), given: &[&str]| {
            let mut plan = plan_for(&[]);
            (plan.old.major, plan.new.major) = (old, new);
            plan.given = given.iter().map(|name| ((*name).to_owned(), "512".to_owned())).collect();
            cautions(&Database { chosen_locks, ..Database::default() }, &plan).concat()
        };
        assert!(told(Some(256), (17, 19), &[]).ends_with("--set max_locks_per_transaction=512"));
        assert_eq!(told(Some(256), (17, 19), &["max_locks_per_transaction"]), "");
        assert_eq!(told(None, (17, 19), &[]), "");
        assert_eq!(told(Some(256), (17, 18), &[]) + &told(Some(256), (19, 20), &[]), "");
    }

    #[test]
    fn a_table_that_would_be_emptied_is_refused() {
        let database = Database { tables_with_system_oids: vec!["shop.public.t".to_owned()], ..Database::default() };
        assert_eq!(of_contents(&database, 17), Err(Obstacle::SystemOids("shop.public.t".to_owned())));
    }

    #[test]
    fn an_archive_is_shared_only_if_the_administrator_says_so() {
        let of = |pairs: &[(&str, &str)]| pairs.iter().map(|(n, v)| (n.to_string(), v.to_string())).collect();
        let mut plan = plan_for(&[("pgdata", "/pg/15")]);
        let (off, on): (Settings, Settings) = (
            of(&[("archive_mode", "off"), ("archive_command", "push")]),
            of(&[("archive_mode", "on"), ("archive_command", "push")]),
        );
        assert_eq!(of_settings(&plan, &off, &off), Ok(()));
        assert_eq!(of_settings(&plan, &on, &on), Err(Obstacle::SameArchive("archive_command".to_owned())));
        plan.given = vec![("archive_command".to_owned(), "push".to_owned())];
        assert_eq!(of_settings(&plan, &on, &on), Ok(()));
        plan.given[0].1 = "push --new".to_owned();
        assert_eq!(of_settings(&plan, &on, &on), Err(Obstacle::Overridden("archive_command".to_owned())));
        let by_library: Settings = of(&[("archive_mode", "on"), ("archive_library", "basic_archive")]);
        plan.given = vec![("archive_library".to_owned(), "basic_archive".to_owned())];
        assert!(matches!(of_settings(&plan, &by_library, &by_library), Err(Obstacle::SameArchive(_))));
        plan.given = vec![("basic_archive.place".to_owned(), "/17".to_owned())];
        assert_eq!(of_settings(&plan, &by_library, &by_library), Ok(()));
        let restores = of(&[("archive_mode", "off"), ("restore_command", "fetch")]);
        assert_eq!(of_settings(&plan, &restores, &restores), Err(Obstacle::SameArchive("restore_command".to_owned())));
        let stale = of(&[("hba_file", "/pg/15/pg_hba.conf")]);
        assert_eq!(of_settings(&plan, &off, &stale), Err(Obstacle::OldPath("hba_file".to_owned())));
    }
}
