//! Every text, word for word: a healthy cluster is broken in one way, and one check is read.

use std::collections::BTreeSet;
use std::time::Duration;

use super::facts::{Address, Configuration, Corosync, Device, Local, Run, Systemd, Unlogged};
use crate::policy::findings::facts::{Admission, Facts};
use crate::policy::findings::row::{Applies, Check};
use crate::policy::findings::sheet::Grade;
use crate::policy::findings::table::TABLE;
use crate::policy::findings::views::Findings;
use crate::policy::lifecycle::raised::SIZES;
use crate::policy::overview::definition::{Move, Operation, Pairs, Pause};
use crate::policy::overview::facts::{Silence, Source};
use crate::policy::overview::sample::{changed, fail, node, preference, server, stop};
use crate::policy::sync::zones::Zones;
use crate::types::{HbaReport, Moment, Newer, Recorded, Role, Stored};

/// One paragraph for each case: `id: changes`, then the findings with their cures. See [`apply`].
const EXPECTED: &str = include_str!("texts.txt");

const NODES: [&str; 3] = ["srv1", "srv2", "srv3"];

type Case = (&'static str, fn(&mut Facts));

fn pairs(text: &str) -> Pairs {
    let pairs = text.split_whitespace().map(|pair| pair.split_once('=').unwrap());
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

fn op(name: &str, role: Option<Role>, seconds: u64, options: &str) -> Operation {
    let options = pairs(&format!("id={name}-{seconds} {options}"));
    Operation { name: name.to_owned(), role, interval: Duration::from_secs(seconds), timeout: None, options }
}

pub(crate) fn healthy() -> Facts {
    let mut overview = changed(&[]);
    overview.definition.meta = pairs("promotable=true notify=true migration-threshold=5 failure-timeout=60s");
    overview.definition.operations = vec![
        op("monitor", Some(Role::Primary), 2, "timeout=10s"),
        op("monitor", Some(Role::Standby), 10, "timeout=10s"),
        op("stop", None, 0, "timeout=60s"),
    ];
    for member in &mut overview.status.members {
        member.attributes.insert(crate::policy::overview::definition::DRILLED.to_owned(), "2026-01-01".to_owned());
    }
    overview.status.others.push(("fence".to_owned(), Some(node("srv1"))));
    let settings = SIZES.map(|name| format!("{name}=100 ")).concat()
        + "version=17.2 archive_mode=on unarchived= data_checksums=off wal_log_hints=on full_page_writes=on \
           max_slot_wal_keep_size=1GB failover_slots= local_slots= wal_level=logical \
           hot_standby_feedback=on sync_replication_slots=off \
           synchronous_commit=on restart_after_crash=on wal_retrieve_retry_interval=5s wal_receiver_status_interval=10s \
           checkpoint_bytes=8192 checkpoint_sync_ms=5 slots= primary_slot_name= plain_standbys=";
    let answers = |text: &str| NODES.map(|name| (node(name), Ok(pairs(text)))).to_vec();
    let mut streaming = answers("");
    streaming[2].1 = refused("pg_hba.conf rejects replication connection");
    let device = Device {
        id: "fence".to_owned(),
        values: pairs("pcmk_host_map=srv1:1,2;SRV2:3;srv3=4"),
        is_watchdog: false,
        is_monitored: true,
    };
    Facts {
        addresses: vec!["192.0.2.100".parse().unwrap()],
        hba: NODES.map(|name| (node(name), HbaReport::parse("1 2").unwrap())).into(),
        advised: [("stop", 60), ("monitor", 10), ("reload-agent", 120)]
            .map(|(it, s)| (it, Duration::from_secs(s)))
            .into(),
        configuration: Configuration {
            properties: pairs("start-failure-is-fatal=false"),
            default_timeout: Some("5min".to_owned()),
            devices: vec![device],
            ..Configuration::default()
        },
        admission: Ok(Admission { used: 1, allowed: 97, is_read_only: false }),
        servers: answers(&settings),
        streaming,
        rewinding: answers("denied="),
        local: Ok(healthy_instance()),
        corosync: Ok(healthy_corosync()),
        systemd: Ok(healthy_systemd()),
        removes_ipc: Ok(false),
        has_tickle_tcp: Ok(true),
        sbd: Ok(pairs("SBD_WATCHDOG_TIMEOUT=10")),
        ..Facts::of(overview, "pgbaton".to_owned())
    }
}

fn healthy_instance() -> Local {
    let [login, parent, hba, upstream, listening, commits] = [const { Ok(None) }; 6];
    Local {
        complaints: vec![],
        needs_password: false,
        lacks_database: false,
        role: Some("a\"';$(reboot)".to_owned()),
        host: Some("192.0.2.100".to_owned()),
        programs: None,
        login,
        parent,
        hba,
        upstream,
        listening,
        commits,
    }
}

fn healthy_corosync() -> Corosync {
    let keys = "totem.token=1000 runtime.config.totem.token=1650 runtime.config.totem.consensus=1980 \
        nodelist.node.0.ring0_addr=a nodelist.node.0.ring1_addr=b nodelist.node.0.nodeid=7 nodelist.node.0.name=srv1 \
        runtime.votequorum.this_node_id=3 runtime.members.3.status=joined runtime.members.7.status=joined";
    // A node's own second link is never connected, nor that of one which has left.
    let statistics = pairs("stats.knet.node3.link1.connected=0 stats.knet.node2.link1.connected=0");
    Corosync { keys: pairs(keys), statistics: Ok(statistics), device_votes: Ok(false) }
}

fn healthy_systemd() -> Systemd {
    Systemd {
        instance_unit: None,
        version: Some(17),
        enabled: ["pacemaker.service", "postgresql.service", "postgresql-16.service"].map(str::to_owned).into(),
        masked: vec!["postgresql.service".to_owned()],
        created: vec!["/run/postgresql".to_owned()],
        pacemaker: Ok(pairs("MemoryMax=infinity MemoryLimit=18446744073709551615 OOMPolicy=continue")),
    }
}

fn refused(why: &str) -> Result<Pairs, Silence> {
    Err(Silence::NoAnswer(why.to_owned()))
}

/// Makes changes like `srv2 version=15.7; meta notify=false`.
pub(crate) fn apply(facts: &mut Facts, changes: &str) {
    for (place, values) in changes.split("; ").filter(|it| it.contains('=')).map(|it| it.split_once(' ').unwrap()) {
        let target = match place {
            "parameter" => &mut facts.overview.definition.values,
            "meta" => &mut facts.overview.definition.meta,
            "monitor" => &mut facts.overview.definition.operations[0].options,
            "stop" => &mut facts.overview.definition.operations[2].options,
            "property" => &mut facts.configuration.properties,
            "device" => &mut facts.configuration.devices[0].values,
            "corosync" => &mut facts.corosync.as_mut().unwrap().keys,
            "statistic" => facts.corosync.as_mut().unwrap().statistics.as_mut().unwrap(),
            "service" => facts.systemd.as_mut().unwrap().pacemaker.as_mut().unwrap(),
            "sbd" => facts.sbd.as_mut().unwrap(),
            name => facts.servers[NODES.iter().position(|it| *it == name).unwrap()].1.as_mut().unwrap(),
        };
        target.extend(pairs(values));
    }
    for name in changes.split("; ").filter(|it| !it.contains('=')) {
        FAULTS.iter().find(|(it, _)| *it == name).unwrap().1(facts);
    }
    facts.parameters = facts.overview.definition.parameters();
}

fn ran(facts: &mut Facts, action: &str, interval: u64, took: u64) {
    let [interval, took] = [interval, took].map(Duration::from_secs);
    facts.configuration.runs.push(Run { action: action.to_owned(), interval, node: "srv2".to_owned(), took });
}

fn address<'a>(facts: &'a mut Facts, ip: &str) -> &'a mut Address {
    facts.configuration.addresses = vec![Address { id: "vip".to_owned(), ip: ip.to_owned(), ..Address::default() }];
    &mut facts.configuration.addresses[0]
}

fn local(facts: &mut Facts) -> &mut Local {
    facts.local.as_mut().unwrap()
}

fn advice() -> Result<Option<String>, String> {
    Ok(Some("(what validate-all says)".to_owned()))
}

/// The changes that are more than a value.
const FAULTS: &[Case] = &[
    ("srv2 is silent", |it| it.servers[1].1 = refused("no answer within 3.0 s")),
    ("srv1 takes no SQL", |it| it.servers[0].1 = Ok(Pairs::new())),
    ("srv2 keeps its rules", |it| drop(it.hba.insert(node("srv2"), HbaReport::parse("1 3 why").unwrap()))),
    ("srv2 listens on a list", |it| server(&mut it.overview, 1).listens_on = Some("srv2,192.0.2.100".to_owned())),
    ("srv1 listens on loopback", |it| server(&mut it.overview, 0).listens_on = Some("localhost".to_owned())),
    ("binds nonlocal addresses", |it| it.binds_nonlocal = true),
    ("the address is closed", |it| it.closed = it.addresses.clone()),
    ("unlogged tables", |it| {
        let tables = vec![("shop".to_owned(), 1, "public.cache".to_owned())];
        it.unlogged = Unlogged { tables, unknown: Some("refused".to_owned()) };
    }),
    ("logind removes shared memory", |it| it.removes_ipc = Ok(true)),
    ("no tickle_tcp", |it| it.has_tickle_tcp = Ok(false)),
    ("no dbname", |it| local(it).lacks_database = true),
    ("no primary", |it| it.overview.status.members.clear()),
    ("on the primary", |it| it.overview.here = Some(node("srv1"))),
    ("refused by validate-all", |it| local(it).complaints.extend(advice().unwrap())),
    ("agent shut out", |it| local(it).login = advice()),
    ("agent has a password", |it| local(it).needs_password = true),
    ("fixed upstream", |it| local(it).upstream = advice()),
    ("parent is root's", |it| local(it).parent = advice()),
    ("a role does not wait", |it| local(it).commits = advice()),
    ("srv2 refuses", |it| (it.streaming[1].1, it.rewinding[1].1) = (refused("no entry"), refused("no entry"))),
    ("lets itself in", |it| it.streaming[2].1 = Ok(Pairs::new())),
    ("has no sender free", |it| it.streaming[2].1 = refused("too many")),
    ("a hostile answer", |it| {
        it.rewinding[1].1 = Ok([("denied".into(), "pg_stat_file(text,bool) ALL;DROP TEMP".into())].into())
    }),
    ("two nodes", |it| it.overview.status.members.truncate(2)),
    ("one host", |it| it.servers.truncate(1)),
    ("no clone", |it| it.overview.definition.clone = "pgsql".to_owned()),
    ("equal intervals", |it| it.overview.definition.operations[0].interval = Duration::from_secs(10)),
    ("no op_defaults", |it| it.configuration.default_timeout = None),
    ("slow stops", |it| [31, 40].into_iter().for_each(|took| ran(it, "stop", 0, took))),
    ("monitor timed out", |it| ran(it, "monitor", 2, 10)),
    ("moved", |it| it.overview.definition.moves.push(preference("srv1"))),
    ("banned", |it| it.overview.definition.moves.push(Move { is_ban: true, ..preference("srv2") })),
    ("expired", |it| it.overview.definition.moves.push(Move { until: Some(Moment(1)), ..preference("srv1") })),
    ("switching", |it| it.overview.definition.moves.push(Move { is_switchover: true, ..preference("srv2") })),
    ("symmetrical", |it| it.configuration.symmetrical_orders.push("up".to_owned())),
    ("mandatory", |it| it.configuration.mandatory_orders = vec![("down".into(), false), ("old".into(), true)]),
    ("bare address of the standbys", |it| _ = address(it, "192.0.2.100")),
    ("foreign address", |it| _ = address(it, "192.0.2.9")),
    ("only colocated", |it| address(it, "192.0.2.9").is_colocated = true),
    ("after another clone", |it| it.configuration.earlier_clone = Some("dlm-clone".to_owned())),
    ("srv2 stopped", |it| _ = stop(&mut it.overview, 1)),
    ("srv3 unpromotable", |it| it.overview.status.members[2].unpromotable_by = Some("never".to_owned())),
    ("srv3 without score", |it| it.overview.status.members[2].score = None),
    ("promoted by hand", |it| it.overview.status.members[0].role = Some(Role::Standby)),
    ("fence_watchdog", |it| it.configuration.devices[0].is_watchdog = true),
    ("made by create", |it| it.configuration.devices[0].id = "sbd_srv1".to_owned()),
    ("softdog", |it| it.has_softdog = true),
    ("srv2 never drilled", |it| it.overview.status.members[1].attributes.clear()),
    ("failure", |it| fail(&mut it.overview, "no space")),
    ("of the device", |it| it.overview.status.failures[0].resource = "fence".to_owned()),
    ("cluster in maintenance", |it| it.overview.status.in_maintenance = true),
    ("node in maintenance", |it| it.overview.status.members[1].in_maintenance = true),
    ("paused", |it| it.overview.definition.pause = Some(Pause { until: None, by: "root@srv1".to_owned() })),
    ("unmanaged", |it| it.overview.status.is_unmanaged = true),
    ("no quorum", |it| it.overview.status.has_quorum = false),
    ("cluster down", |it| it.overview.source = Source::Disk),
    ("newer", |it| it.overview.durable.unreadable.push((Stored::Record, Newer(2)))),
    ("damaged claim", |it| it.overview.durable.claim = Recorded::Unreadable("x".to_owned())),
    ("damaged", |it| it.configuration.damaged.push("ignoring x".to_owned())),
    ("one link", |it| it.corosync.as_mut().unwrap().keys.retain(|key, _| !key.contains("ring1"))),
    ("off", |it| it.overview.status.has_fencing = false),
    ("no device", |it| it.configuration.devices.clear()),
    ("unmonitored", |it| it.configuration.devices[0].is_monitored = false),
    ("stopped", |it| it.overview.status.others.clear()),
    ("only PostgreSQL enabled", |it| it.systemd.as_mut().unwrap().enabled = vec!["postgresql-17.service".into()]),
    ("Debian", |it| it.systemd.as_mut().unwrap().instance_unit = Some("postgresql@17-main.service".to_owned())),
];

/// The case's heading, and below it what its check says.
fn told(heading: &str) -> String {
    let ((id, changes), mut facts) = (heading.split_once(": ").unwrap(), healthy());
    apply(&mut facts, changes);
    let zones =
        facts.servers.iter().filter_map(|(node, it)| Some((node.clone(), it.as_ref().ok()?.get("zone")?.clone())));
    facts.zones = Some(Zones::new("zone", zones));
    let report = Findings::of(&facts).checks(&[]).into_iter().find(|report| report.check.id == id).unwrap();
    let mut lines = vec![heading.to_owned()];
    lines.extend(report.findings.is_empty().then(|| format!("  {}", report.grade.word())));
    for finding in report.findings {
        lines.push(format!("  {}: {}", finding.grade.word(), finding.cause));
        lines.extend(finding.cure.map(|cure| format!("    {cure}")));
    }
    lines.join("\n")
}

fn with_grade(facts: &Facts, is_meant: fn(Grade) -> bool) -> Vec<&'static str> {
    Findings::of(facts)
        .checks(&[])
        .iter()
        .filter(|report| is_meant(report.grade))
        .map(|report| report.check.id)
        .collect()
}

#[test]
fn a_healthy_cluster_has_no_finding() {
    assert_eq!(with_grade(&healthy(), |grade| grade > Grade::Ok), [""; 0]);
}

#[test]
fn each_fault_is_told_in_these_words() {
    let cases = EXPECTED.trim_end().split("\n\n");
    let changed = cases.filter_map(|case| Some(told(case.lines().next()?)).filter(|told| told != case));
    let changed = changed.collect::<Vec<_>>().join("\n\n");
    assert!(changed.is_empty(), "these differ from texts.txt:\n{changed}\n");
}

#[test]
fn what_was_not_seen_is_never_ok() {
    let mut facts = healthy();
    apply(&mut facts, "cluster down; parameter sync=on");
    let why = || "unknown".to_owned();
    (facts.local, facts.corosync, facts.systemd) = (Err(why()), Err(why()), Err(why()));
    facts.has_tickle_tcp = Err(why());
    for answers in [&mut facts.servers, &mut facts.streaming, &mut facts.rewinding] {
        answers[0].1 = Err(Silence::NotAsked(why()));
    }
    let by_configuration = "maintenance constraints pgbouncer-paused unfinished-change fencing record \
                            parameters scheduled sync-standbys clone monitors timeouts reload-timeout \
                            start-failure thresholds address-order fence-devices";
    assert_eq!(with_grade(&facts, |grade| grade == Grade::Ok).join(" "), by_configuration);
}

#[test]
fn each_check_has_a_case_and_an_entry_in_the_manual() {
    let page = include_str!("../../../docs/doctor.md");
    let listed: Vec<_> = page.lines().filter_map(|line| line.strip_prefix("| `")?.split(" |").next()).collect();
    // The manual of `status` has the checks that are named after its issues, and those of two sites and PgBouncer
    // have pages of their own.
    let is_released = |check: &Check| super::checks::ALL.iter().any(|it| it.id == check.id);
    let rows = TABLE.iter().filter(|row| row.applies == Applies::Always);
    let checks = rows.filter_map(|row| row.check.filter(|check| !row.is_issue || is_released(check)));
    let entry = |check: &Check| format!("{}`{}", check.id, if check.is_local { " (local)" } else { "" });
    let listed: BTreeSet<_> = listed.into_iter().map(str::to_owned).collect();
    assert_eq!(listed, checks.clone().map(|check| entry(&check)).collect());
    for check in checks {
        assert!(EXPECTED.lines().any(|line| line.starts_with(&format!("{}: ", check.id))), "{}", check.id);
    }
}

#[test]
fn every_setting_of_a_cure_may_be_shared() {
    for assignment in EXPECTED.split("settings set ").skip(1).filter_map(|rest| rest.split_whitespace().next()) {
        assert_eq!(crate::types::SharedSettings::default().set(assignment), Ok(()));
    }
}
