//! The table of parameters.
//!
//! A parameter that accepts any text is a public field. One that can be malformed (`String => Type`) is kept as text and
//! parsed by its accessor, so that a mistake in it fails only the actions that need it. [`Entry`] explains the keys.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::complaints;
use super::endpoint::{Endpoint, endpoints, slot_name};
use super::entry::Unset::{Empty, SameAs, Usually, Value};
use super::entry::{Content, Entry, Field, parameters, value};
use super::parsers::{limit, malformed, one_of, positive, seconds};
use crate::types::{
    Degraded, Failure, Follow, LogFormat, Order, Priorities, Rejoin, SyncMethod, SyncMode, Transfer, UnloggedData,
    UseSlots, stable_hash, start_option,
};

parameters! {
    /// The values of the resource's parameters, with the defaults applied.
    #[derive(Clone, Debug)]
    pub struct Parameters;

    pub system_user: String {
        default: Value("postgres"),
        reloadable: false,
        short: "Operating system user that owns the data directory",
        long: "The operating system user that owns the data directory. PostgreSQL's programs run as this user. A \
            server that runs as another user counts as this resource's server if that user owns the data directory, \
            unless the path leads through a symbolic link made by neither root nor that user.",
        worker: true,
    }

    pub bindir: PathBuf {
        default: Value("/usr/bin"),
        reloadable: false,
        short: "Directory of PostgreSQL's programs",
        long: "The directory of `postgres`, `pg_ctl`, `pg_controldata`, `pg_waldump`, `psql`, `pg_rewind` and \
            `pg_basebackup`. On Debian this is, for example, `/usr/lib/postgresql/17/bin`.",
        worker: true,
    }

    pub pgdata: PathBuf {
        default: Value("/var/lib/pgsql/data"),
        reloadable: false,
        short: "Directory that is passed to `postgres -D`",
        long: "The directory that is passed to `postgres -D`. This is the data directory or, if `datadir` is set, the \
            directory of `postgresql.conf`.",
        unique: true,
        worker: true,
    }

    pub datadir: Option<PathBuf> {
        default: Empty,
        reloadable: false,
        short: "Data directory, if it differs from `pgdata`",
        long: "The data directory, if `data_directory` in `postgresql.conf` names a directory other than `pgdata`. \
            Otherwise leave it unset.",
        unique: true,
        worker: true,
    }

    pub pghost: String {
        default: Value("/var/run/postgresql"),
        reloadable: false,
        short: "Socket directory or host of the local server",
        long: "The directory of the Unix socket, or the host, through which the agent connects to the local server. \
            The address in the server's `postmaster.pid` takes precedence. The agent does not trust answers from a \
            server that belongs to another data directory.",
        worker: true,
    }

    pgport: String => u16 {
        parser: positive,
        expected: "a number from 1 to 65535",
        default: Value("5432"),
        reloadable: false,
        short: "Port of the local server",
        long: "The port on which PostgreSQL listens. The port in the server's `postmaster.pid` takes precedence.",
        content: Content::Integer,
        worker: true,
    }

    pub pguser: String {
        default: SameAs("system_user"),
        reloadable: true,
        short: "Role that the agent logs in as",
        long: "The PostgreSQL role that the agent logs in as, by default the name of the system user. A password is \
            read from the system user's `~/.pgpass`. Over a Unix socket, the password is sent only to a server that \
            runs as the system user. If the role lacks `pg_monitor`, the primary neither ranks its standbys for a \
            failover nor makes a returning standby promotable again. See pgbaton-setup(7) for the other privileges.",
    }

    pub pgdatabase: String {
        default: Value("postgres"),
        reloadable: true,
        short: "Database that the agent connects to",
        long: "The database that the agent connects to. The agent stores nothing in this database.",
        worker: true,
    }

    maxlag: String => Option<u64> {
        parser: limit,
        expected: "a number of bytes, 0 for no limit",
        default: Value("0"),
        reloadable: true,
        short: "Replication lag in bytes above which a standby is not promoted; 0 for no limit",
        long: "The replication lag, in bytes, that a standby may have and still get a promotion score. The value 0 \
            means no limit. See pgbaton-failures(7).",
        content: Content::Integer,
    }

    pub start_opts: String {
        default: Empty,
        reloadable: false,
        short: "Additional options for the server",
        long: "Additional options for the server, for example `-c \
            config_file=/etc/postgresql/17/main/postgresql.conf`. Quotes group words, and nothing is expanded. The \
            server also gets the variables from Debian's `environment` file next to that configuration file, and no \
            others.",
        worker: true,
    }

    election_timeout: String => Duration {
        parser: seconds,
        expected: "a number of seconds, for instance 60",
        default: Value("60"),
        reloadable: true,
        short: "Seconds that a failover waits for a standby to report its WAL position",
        long: "The number of seconds, over all attempts, that a promotion waits for a standby whose node is online but \
            which cannot report its WAL position. The promotion then goes ahead without that standby, unless the \
            standby is known to have more WAL. See pgbaton-failures(7).",
        content: Content::Integer,
    }

    failover_priority: String => Priorities {
        parser: Priorities::parse,
        expected: "like 'srv1=3 srv2=2', with numbers from 1 on",
        default: Empty,
        reloadable: true,
        short: "Preferred nodes among standbys with the same WAL, as `srv1=3 srv2=2`",
        long: "The priorities of the nodes in a failover, for example `srv1=3 srv2=2`. A node that is not listed has \
            priority 1. Among standbys with the same WAL, a failover promotes the standby with the highest priority. \
            Priorities never move a working primary, so there is no automatic failback. See pgbaton-failures(7).",
    }

    rejoin: String => Rejoin {
        parser: one_of(&[("none", Rejoin::None), ("rewind", Rejoin::Rewind), ("clone", Rejoin::Clone)]),
        expected: "none, rewind or clone",
        default: Value("rewind"),
        reloadable: true,
        short: "Repair of a node that cannot replicate: `none`, `rewind` or `clone`",
        long: "How the agent repairs a node that cannot replicate from the primary, such as the old primary after a \
            failover. With `none` the agent refuses the node's data directory, and leaves the repair to you. With \
            `rewind` the agent saves the WAL of a node that has diverged, and then runs `pg_rewind`. With `clone` the \
            agent also re-clones a node with `pg_basebackup` if its data directory cannot be rewound, is too far \
            behind or is empty. See pgbaton-rejoin(7).",
    }

    pub clone_command: String {
        default: Empty,
        reloadable: true,
        short: "Shell command that restores a base backup into `%p`",
        long: "A shell command that restores a base backup into the empty directory `%p`, and runs as the system user. \
            A re-clone tries this command before `pg_basebackup`, and `pgbaton restore` uses it too. PostgreSQL needs \
            a `restore_command` to recover the backup. Do not put secrets into the command. See pgbaton-backups(7).",
        worker: true,
    }

    clone_max_rate: String => Option<u64> {
        parser: Transfer::parse_rate,
        expected: "a size per second from 32kB to 1GB, or 0 for no limit",
        default: Value("0"),
        reloadable: true,
        short: "Rate limit of a re-clone, as `50MB` per second; 0 for no limit",
        long: "The most data per second that `pg_basebackup` transfers in a re-clone, or 0 for no limit. See \
            pgbaton-rejoin(7).",
        worker: true,
    }

    clone_compression: String => Option<String> {
        parser: Transfer::parse_compression,
        expected: "none, gzip, lz4 or zstd, optionally with a level as in zstd:3",
        default: Value("none"),
        reloadable: true,
        short: "Compression of a re-clone in transit: `none`, `gzip`, `lz4` or `zstd`",
        long: "How the sending server compresses the base backup of a re-clone, from PostgreSQL 15 on. A value such as \
            `zstd:3` also sets the compression level. See pgbaton-rejoin(7).",
        worker: true,
    }

    keep_aside: String => u32 {
        parser: positive,
        expected: "a number of directories, at least 1",
        default: Value("3"),
        reloadable: true,
        short: "Number of directories saved by rewinds and re-clones that each node keeps",
        long: "A rewind saves the node's WAL, and a re-clone saves its old data directory. Each node keeps this many \
            of the saved directories, which `pgbaton kept` lists. A directory that may hold acknowledged commits does \
            not count, and stays until you remove it. See pgbaton-rejoin(7).",
        content: Content::Integer,
    }

    slots: String => UseSlots {
        parser: one_of(&[("auto", UseSlots::Auto), ("yes", UseSlots::Yes), ("no", UseSlots::No)]),
        expected: "auto, yes or no",
        default: Value("auto"),
        reloadable: true,
        short: "Maintain replication slots: `auto`, `yes` or `no`",
        long: "Whether the agent maintains, on every node, a physical replication slot for every other node. With \
            `auto` the agent maintains the slots where `max_slot_wal_keep_size` limits the WAL that they retain. With \
            `yes` it always maintains them, and with `no` it removes the slots that it created. The role `pguser` must \
            be a superuser. See pgbaton-slots(7).",
    }

    failover_slots: String => bool {
        parser: one_of(&[("off", false), ("on", true)]),
        expected: "'off' or 'on'",
        default: Value("on"),
        reloadable: true,
        short: "Help logical slots survive a failover (PostgreSQL 17): `off` or `on`",
        long: "With `on`, the standbys copy each logical slot of the primary that has the option `failover`. While \
            there is such a slot, the agent also maintains `synchronized_standby_slots`, so that no subscriber gets \
            ahead of the next primary. Subscribers then wait while no standby is streaming. This parameter has no \
            effect before PostgreSQL 17, or without `slots`. See pgbaton-slots(7).",
    }

    unlogged: String => UnloggedData {
        parser: one_of(&[("keep", UnloggedData::Keep), ("discard", UnloggedData::Discard)]),
        expected: "'keep' or 'discard'",
        default: Value("keep"),
        reloadable: true,
        short: "Unlogged tables and sequences in a switchover or restart: `keep` or `discard`",
        long: "Only the primary has the contents of unlogged tables and sequences. With `keep`, pgbaton's commands \
            refuse to move the primary while such tables or sequences exist, and restart the primary in place. With \
            `discard` their contents count as a cache, which a switchover or restart may empty. A crash or a failover \
            empties them in any case. See pgbaton-switchover(7).",
    }

    degraded: String => Degraded {
        parser: one_of(&[("report", Degraded::Report), ("hide", Degraded::Hide)]),
        expected: "'report' or 'hide'",
        default: Value("report"),
        reloadable: true,
        short: "Degraded states in deep monitors: `report` or `hide`",
        long: "With `report`, a monitor with `OCF_CHECK_LEVEL=10` returns 190 (degraded) or 191 (degraded, promoted), \
            with the reason, once two monitors in a row have seen the problem. With `hide` only the node attribute \
            `RESOURCE-state` shows the problem. The plain monitor never returns these codes. See pgbaton-status(7).",
    }

    follow: String => Follow {
        parser: one_of(&[("conninfo", Follow::Conninfo), ("promoted", Follow::Promoted)]),
        expected: "'conninfo' or 'promoted'",
        default: Value("conninfo"),
        reloadable: true,
        short: "Upstream of the standbys: `conninfo` (as configured) or `promoted` (the promoted node)",
        long: "Which server the standbys replicate from. With `conninfo` they connect to the host in \
            `primary_conninfo`, for example the virtual IP. With `promoted` the agent sets that host to the new \
            primary after each promotion, and removes `hostaddr` and surplus ports. The host is the node's name, or \
            the value of its node attribute `pgbaton-RESOURCE-address`. Keep passwords in a password file, because \
            PostgreSQL logs the new `primary_conninfo`. See pgbaton-setup(7).",
    }

    sync: String => Option<SyncMode> {
        parser: one_of(&[
            ("", None),
            ("off", Some(SyncMode::Off)),
            ("on", Some(SyncMode::On)),
            ("strict", Some(SyncMode::Strict)),
        ]),
        expected: "off, on or strict",
        default: Usually("on"),
        reloadable: true,
        short: "Synchronous replication: `off`, `on` or `strict`",
        long: "Whether the agent manages synchronous replication, by setting `synchronous_standby_names`. With `on` a \
            commit waits for `sync_standbys` standbys, or for fewer while fewer are available. With `strict` a commit \
            waits until enough standbys are available. In both modes the agent keeps the list of synchronous standbys \
            in the CIB, and refuses a promotion that might lose an acknowledged commit. With `off` your own \
            `synchronous_standby_names` applies. While this parameter is not set, a server that has its own \
            `synchronous_standby_names` keeps that setting. See pgbaton-sync(7).",
    }

    sync_standbys: String => usize {
        parser: |text| positive::<u8>(text).map(usize::from),
        expected: "a number of standbys from 1 to 255",
        default: Value("1"),
        reloadable: true,
        short: "Number of synchronous standbys that must confirm a commit",
        long: "The number of standbys that must have a commit before it is acknowledged to the client. This many nodes \
            may be lost at once, and the remaining nodes can still fail over. See pgbaton-sync(7).",
        content: Content::Integer,
    }

    sync_method: String => SyncMethod {
        parser: one_of(&[("any", SyncMethod::Any), ("first", SyncMethod::First)]),
        expected: "'any' or 'first'",
        default: Value("any"),
        reloadable: true,
        short: "Which standbys confirm a commit: `any`, or the `first` by priority",
        long: "Which standbys a commit waits for. With `any` a commit waits for the quickest standbys. With `first` it \
            waits for the connected standbys with the lowest number in the permanent node attribute \
            `pgbaton-RESOURCE-sync`, and node names break a tie. The value `no` in that attribute excludes a node \
            under both methods. See pgbaton-sync(7).",
    }

    sync_timeout: String => Duration {
        parser: |text| seconds(text).filter(|timeout| timeout.as_secs() >= 6),
        expected: "a number of seconds, at least 6",
        default: Value("10"),
        reloadable: true,
        short: "Seconds after which commits stop waiting for a standby",
        long: "The number of seconds after which a standby stops being synchronous if it is not connected or holds up \
            a commit. The minimum of 6 seconds lets a standby reconnect under PostgreSQL's default \
            `wal_retrieve_retry_interval`. See pgbaton-sync(7).",
        content: Content::Integer,
    }

    pub sync_zone: String {
        default: Empty,
        reloadable: true,
        short: "Node attribute that names each node's zone",
        long: "The name of a permanent node attribute whose value is the node's zone. Commits then wait only for \
            standbys outside the primary's zone, so that they survive the loss of a whole zone. While no such standby \
            is streaming, commits wait under `sync=strict`, and `sync=on` uses the standbys in the primary's zone. See \
            pgbaton-sync(7).",
    }

    other_site: String => Vec<Endpoint> {
        parser: endpoints,
        expected: "an address, or up to 16 of HOST or HOST:PORT with commas between them",
        default: Empty,
        reloadable: true,
        short: "Virtual IP of the other site, if there are two sites",
        long: "The `site_address` of the other site, or a list of `host[:port]` if the other site does not run \
            pgbaton. While this cluster does not have the site ticket, it replicates from the other site. This \
            parameter needs `follow=promoted`. See pgbaton-sites(7).",
        worker: true,
    }

    pub site_address: String {
        default: Empty,
        reloadable: true,
        short: "Virtual IP of this site, if there are two sites",
        long: "This site's virtual IP, as in the parameter `ip` of that resource. At a standby site, the node with the \
            virtual IP is the standby leader, which streams from the other site.",
    }

    other_site_slot: String => String {
        parser: slot_name,
        expected: "the name of a replication slot",
        default: Empty,
        reloadable: true,
        short: "Slot to stream from, if the other site does not run pgbaton",
        long: "A physical replication slot that you maintain at the other site. Leave this parameter unset if the \
            other site runs pgbaton.",
    }

    pgbouncer: String => Vec<Endpoint> {
        parser: endpoints,
        expected: "up to 16 of HOST or HOST:PORT with commas between them",
        default: Empty,
        reloadable: true,
        short: "PgBouncers to pause during a switchover or restart",
        long: "A list of `host[:port]`, with 6432 as the default port. `pgbaton switchover` and `pgbaton restart` \
            pause these PgBouncers while no server takes writes, and a failover makes them reconnect. This parameter \
            needs a virtual IP. See pgbaton-pgbouncer(7).",
    }

    pub pgbouncer_user: String {
        default: Value("pgbaton"),
        reloadable: true,
        short: "User for PgBouncer's console",
        long: "One of PgBouncer's `admin_users`. Its password is read from the system user's `~/.pgpass`.",
    }

    pgbouncer_timeout: String => Duration {
        parser: |text| seconds(text).filter(|timeout| (10..=3600).contains(&timeout.as_secs())),
        expected: "a number of seconds from 10 to 3600",
        default: Value("30"),
        reloadable: true,
        short: "Seconds after which a pause of PgBouncer ends in any case",
        long: "The number of seconds after which PgBouncer is resumed, even if no new primary takes writes yet.",
        content: Content::Integer,
    }

    wake_clients: String => bool {
        parser: one_of(&[("yes", true), ("no", false)]),
        expected: "yes or no",
        default: Value("yes"),
        reloadable: true,
        short: "Whether to reset the clients' connections after a failover",
        long: "With `yes` the primary gives the other nodes a list of the TCP connections to the virtual IPs. After a \
            failover the new primary resets those connections, so that clients get an error at once instead of \
            hanging. See pgbaton-applications(7).",
    }

    log_format: String => LogFormat {
        parser: one_of(&[("text", LogFormat::Text), ("json", LogFormat::Json)]),
        expected: "'text' or 'json'",
        default: Value("text"),
        reloadable: true,
        short: "The agent's messages to syslog: `text` or `json`",
        long: "With `json` each message to syslog is one object with the keys `resource`, `action`, `level` and \
            `message`. Exit reasons and the server's own log stay as they are.",
        worker: true,
    }

    pub settings: String {
        default: Empty,
        reloadable: true,
        short: "PostgreSQL's settings for all nodes; set by `pgbaton settings`",
        long: "PostgreSQL's settings for all nodes, for example `max_connections = 200; work_mem = '64MB'`. The agent \
            writes the settings to a configuration file of its own, and reloads the server. A node that cannot use the \
            new settings keeps the previous settings and reports why. See pgbaton-settings(7).",
    }

    pub hba: String {
        default: Empty,
        reloadable: true,
        short: "Rules of `pg_hba.conf` for all nodes; set by `pgbaton hba`",
        long: "The rules of `pg_hba.conf` for all nodes, with semicolons between them. The agent replaces \
            `pg_hba.conf` and reloads the server. If the new rules are invalid on a node, or would lock out the agent \
            or replication, that node keeps the previous rules and reports why. See pgbaton-hba(7).",
    }

    request: String => Option<Order> {
        parser: |text: &str| if text.is_empty() { Some(None) } else { Order::parse(text).map(Some) },
        expected: "'TIME restart NODE', 'TIME reload NODE' or 'TIME clone NODE', with the time in seconds since 1970",
        default: Empty,
        reloadable: true,
        short: "Request to one node; set by pgbaton's commands",
        long: "A request to one node, which `pgbaton restart`, `reload`, `reinit` and `node drain` set. A running \
            instance carries the request out once, and only within a minute of the time in the request. An old value \
            has no effect and may be removed.",
    }

    pub recovery_template: Option<String> {
        default: Empty,
        reloadable: false,
        short: "Deprecated: must not be set",
        long: "Deprecated. This was the template for `recovery.conf`, which PostgreSQL 12 and newer do not read. The \
            agent runs only with those versions, so `validate-all` and `start` fail when it is set.",
        deprecated: true,
    }
}

impl Parameters {
    /// The environment variables that pass the parameters on to the rejoin worker.
    pub fn variables(&self) -> Vec<(String, String)> {
        let names = TABLE.iter().filter(|entry| entry.worker).map(|entry| entry.name);
        names.filter_map(|name| Some((format!("OCF_RESKEY_{name}"), self.text(name)?))).collect()
    }

    /// The server's main configuration file.
    pub fn config_file(&self) -> PathBuf {
        self.given_config_file().unwrap_or_else(|| self.pgdata.join("postgresql.conf"))
    }

    pub fn allow_clone(&mut self) {
        "clone".clone_into(&mut self.rejoin);
    }

    fn given_config_file(&self) -> Option<PathBuf> {
        start_option(&self.start_opts, "config_file").map(PathBuf::from)
    }

    /// Of the parameters whose entries have no parser.
    fn further_complaints(&self) -> Vec<Failure> {
        let mut found = complaints::of_shared(&self.settings, &self.hba);
        found.extend(complaints::of_paths(&self.bindir, &self.pgdata, self.datadir.clone(), self.given_config_file()));
        found
    }

    /// Whether there are two sites. A malformed value counts, or a typing error would switch the guards off.
    pub fn has_other_site(&self) -> bool {
        !self.other_site.is_empty()
    }

    /// Whether any PgBouncer is named. A malformed value counts, so that a switchover is refused.
    pub fn has_pgbouncer(&self) -> bool {
        !self.pgbouncer.is_empty()
    }

    /// A number that changes with any reloadable parameter.
    pub fn digest(&self) -> u64 {
        let values = TABLE.iter().filter(|entry| entry.reloadable).filter_map(|entry| self.text(entry.name));
        stable_hash(&values.collect::<Vec<_>>().join("\n"))
    }

    /// The data directory: `datadir` if it is set, otherwise `pgdata`.
    pub fn data_directory(&self) -> &Path {
        self.datadir.as_deref().unwrap_or(&self.pgdata)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::ExitCode;

    fn read(set: &[(&str, &str)]) -> Parameters {
        Parameters::read(|name| set.iter().find(|(other, _)| *other == name).map(|(_, value)| *value))
    }

    #[test]
    fn the_defaults_are_those_of_paf() {
        let parameters = read(&[]);
        assert_eq!(parameters.system_user, "postgres");
        assert_eq!(parameters.pguser, "postgres");
        assert_eq!(parameters.data_directory(), PathBuf::from("/var/lib/pgsql/data"));
        assert_eq!(parameters.pgport(), Ok(5432));
        assert_eq!(parameters.maxlag(), Ok(None));
        assert_eq!(parameters.election_timeout(), Ok(Duration::from_secs(60)));
        assert_eq!(parameters.follow(), Ok(Follow::Conninfo));
        assert_eq!(parameters.slots(), Ok(UseSlots::Auto));
        assert_eq!((parameters.rejoin(), parameters.keep_aside()), (Ok(Rejoin::Rewind), Ok(3)));
    }

    #[test]
    fn a_word_that_is_none_is_named_with_its_cure() {
        let parameters = read(&[("rejoin", "copy"), ("keep_aside", "0")]);
        let reasons = [parameters.rejoin().unwrap_err().to_string(), parameters.keep_aside().unwrap_err().to_string()];
        assert!(reasons[0].contains("none, rewind or clone") && reasons[1].contains("at least 1"), "{reasons:?}");
    }

    #[test]
    fn degraded_is_one_of_two_words() {
        let degraded = |text| read(&[("degraded", text)]).degraded();
        assert_eq!((read(&[]).degraded(), degraded("hide")), (Ok(Degraded::Report), Ok(Degraded::Hide)));
        assert!(degraded("no").unwrap_err().to_string().contains("'report' or 'hide'"));
    }

    #[test]
    fn slots_is_one_of_three_words() {
        let slots = |text| read(&[("slots", text)]).slots();
        assert_eq!(slots("yes"), Ok(UseSlots::Yes));
        assert_eq!(slots("no"), Ok(UseSlots::No));
        for text in ["2", "automatic"] {
            assert!(slots(text).unwrap_err().to_string().contains("auto, yes or no"), "{text}");
        }
    }

    #[test]
    fn a_malformed_number_is_named_with_its_cure() {
        let long = "1".repeat(10_000);
        for text in ["0", "-1", "65536", "5432;id", "54\n32", &long, "$(id)"] {
            let parameters = read(&[("pgport", text)]);
            let failure = parameters.pgport().unwrap_err();
            let reason = failure.to_string();
            assert!(reason.contains("pgport") && reason.contains("65535") && reason.len() < 400, "{reason}");
            assert_eq!(failure.code(), ExitCode::Arguments);
        }
    }

    #[test]
    fn whom_to_follow_is_one_of_two_words() {
        let read = |text| read(&[("follow", text)]).follow();
        assert_eq!((read("promoted"), read("conninfo")), (Ok(Follow::Promoted), Ok(Follow::Conninfo)));
        for text in ["true", "primary", "promoted conninfo", "$(id)"] {
            assert!(read(text).unwrap_err().to_string().contains("'conninfo' or 'promoted'"), "{text}");
        }
    }

    #[test]
    fn the_agents_role_follows_the_system_user() {
        let user = [("system_user", "pg")];
        assert_eq!(read(&user).pguser, "pg");
        let both = [("system_user", "pg"), ("pguser", "monitor")];
        assert_eq!(read(&both).pguser, "monitor");
    }

    #[test]
    fn values_are_read_as_administrators_type_them() {
        for (texts, sync, slots) in [
            (["true", "yes", "Y", "1", "ON"], SyncMode::On, UseSlots::Yes),
            (["False", "no", "n", "0", "off"], SyncMode::Off, UseSlots::No),
        ] {
            for text in texts {
                let parameters = read(&[("sync", text), ("slots", text)]);
                assert_eq!((parameters.sync(), parameters.slots()), (Ok(Some(sync)), Ok(slots)), "{text}");
            }
        }
        let parameters = read(&[("sync_method", "ANY"), ("election_timeout", "1min"), ("maxlag", "16MB")]);
        assert_eq!(parameters.sync_method(), Ok(SyncMethod::Any));
        assert_eq!(parameters.election_timeout(), Ok(Duration::from_secs(60)));
        assert_eq!(parameters.maxlag(), Ok(Some(16 << 20)));
        assert!(read(&[("sync_timeout", "500ms")]).sync_timeout().is_err());
    }

    #[test]
    fn limits_and_durations_are_parsed() {
        let parameters = read(&[("maxlag", "4096"), ("election_timeout", "90s")]);
        assert_eq!(parameters.maxlag(), Ok(Some(4096)));
        assert_eq!(parameters.election_timeout(), Ok(Duration::from_secs(90)));
        assert!(read(&[("election_timeout", "0")]).election_timeout().is_err());
    }

    #[test]
    fn every_malformed_value_is_a_complaint_and_no_default_is() {
        assert_eq!(read(&[]).complaints(), []);
        let parameters = read(&[("follow", "x"), ("pgport", "x"), ("pghost", "x")]);
        assert_eq!(parameters.complaints(), [parameters.pgport().unwrap_err(), parameters.follow().unwrap_err()]);
    }

    #[test]
    fn a_default_refers_only_to_an_earlier_entry() {
        for (index, entry) in TABLE.iter().enumerate() {
            let SameAs(other) = entry.default else { continue };
            assert!(TABLE[..index].iter().any(|earlier| earlier.name == other), "{}", entry.name);
        }
    }

    #[test]
    fn the_worker_gets_what_it_needs_to_find_the_instance() {
        let variables = |set| {
            let pairs = read(set).variables().into_iter().map(|(name, value)| format!("{name}={value}"));
            pairs.collect::<Vec<_>>().join(" ").replace("OCF_RESKEY_", "")
        };
        let expected = "system_user=postgres bindir=/usr/bin pgdata=/var/lib/pgsql/data pghost=/var/run/postgresql \
            pgport=x pgdatabase=postgres start_opts= clone_command= clone_max_rate=0 clone_compression=none \
            other_site= log_format=text";
        assert_eq!(variables(&[("pgport", "x"), ("pguser", "monitor"), ("maxlag", "1")]), expected);
        assert!(variables(&[("datadir", "/data")]).contains(" datadir=/data "));
    }
}
