//! The table against what the first release stored, and against the manual.

use std::collections::BTreeSet;

use super::row::Name;
use super::*;
use crate::cluster::cib::Cib;
use crate::cluster::{Cluster, reports, sync_record};
use crate::policy::sync::rollback::Found;
use crate::types::{Newer, NodeName, Position, Rank, Recorded, Stored, SystemId};

const MANUAL: &str = include_str!("../../../docs/internals/stored-state.md");

/// The rows that have been compared with what a release stored for the resource `pgsql`.
#[derive(Default)]
struct Released(Vec<(Name, Place)>);

impl Released {
    #[track_caller]
    fn name(&mut self, row: &Row, name: &str, place: Place) {
        assert_eq!((row.name("pgsql").as_str(), row.place), (name, place));
        self.0.push((row.name, row.place));
    }

    /// Each text is written as it was read. With the mark of format 2, it is treated as the row says.
    #[track_caller]
    fn texts<T: Codec>(&mut self, attribute: &Attribute<T>, name: &str, place: Place, texts: &[&str]) {
        self.name(attribute, name, place);
        for text in texts {
            let Decoded::Value(value) = attribute.decode(text) else { panic!("{name}: cannot read '{text}'") };
            assert_eq!(attribute.encode(&value), *text);
            let treated = match attribute.decode(&format!("v2 {text}")) {
                Decoded::Newer(newer) => {
                    assert_eq!(newer, Newer(2));
                    IfNewer::Recognized
                }
                Decoded::Unreadable => IfNewer::IgnoredWithWarning,
                Decoded::Missing => IfNewer::Ignored,
                Decoded::Value(_) => IfNewer::Accepted,
            };
            assert_eq!(treated, attribute.if_newer, "{name}: 'v2 {text}'");
        }
    }

    fn properties(&mut self) {
        use Place::{Property, PropertyInOwnSet, Status};
        let ledger = "9 srv2 2026-11-24T03:12:11Z switchover 5A/1F2C3058 srv1 800 root@srv3 kernel update; \
                      7 srv1 2026-10-02T08:00:41Z cold-start 31/9A000028 - - - -";
        let scheduled = ["srv1;root;srv2;switchover srv3;kernel update;done", "srv1;root;;restart;;"];
        let paused = ["7;12;192.0.2.100 2001:db8::1;pool1 [2001:db8::2]:6433/app/shop", "7;;192.0.2.100;pool1"];
        self.texts(&RECORD, "pgbaton-pgsql-record", Property, &[A_RECORD, "741 srv1 1@0/0"]);
        self.name(&SYNC_RECORD, "pgbaton-pgsql-sync", Property);
        self.name(&SYNC_RECORD_EPOCH, "pgbaton-pgsql-sync-epoch", Property);
        self.name(&SYNC_RECORD_COPY, "pgbaton-pgsql-sync-copy", Status);
        self.texts(&ANNOUNCED, "pgbaton-pgsql-announced", Property, &["1 4"]);
        self.texts(&LEDGER, "pgbaton-pgsql-ledger", Property, &[ledger]);
        self.texts(&SCHEDULED, "pgbaton-pgsql-scheduled-", Property, &scheduled);
        self.texts(&DRAINED, "pgbaton_drained", PropertyInOwnSet, &["srv2;1795489931;root@srv1: kernel update"]);
        let way_back = concat!(
            r#"{"plan":7,"from":15,"to":17,"at":1795489931,"whole_on":["srv3"],"record":"741 srv1 1@0/0","#,
            r#""final_position":"1 1 0/5000148 20261124T031211Z 741","claim":null,"is_rolled_back":false}"#
        );
        self.texts(&WAY_BACK, "pgbaton_upgraded-pgsql", Property, &[way_back]);
        let overruled = "2027-01-10T03:12:11Z;alice@srv2;accept-loss;fire;srv2 goes on;given up;;\
                         2027-01-09T08:00:41Z;root@srv1;switchover;-;ignored behind";
        self.texts(&OVERRULED, "pgbaton_overruled-pgsql", Property, &[overruled]);
        self.texts(&PAUSED, "pgbaton-pgsql-paused", PropertyInOwnSet, &paused);
        self.texts(&CHECKPOINT, "pgbaton-pgsql-checkpoint", PropertyInOwnSet, &["asked", "begun"]);
    }

    fn attributes_in_the_cib(&mut self) {
        use Place::{PauseSet, Permanent, RestoreSet, Transient, UpgradeSet};
        self.name(&FINAL_POSITION, "pgbaton-pgsql-left", Permanent);
        self.name(&DISQUALIFICATION, "pgbaton-pgsql-lacks", Permanent);
        self.name(&KEPT, "pgbaton-pgsql-kept", Permanent);
        self.name(&RANK, "pgbaton-pgsql-sync", Permanent);
        self.texts(&ADDRESS, "pgbaton-pgsql-address", Permanent, &["192.0.2.1"]);
        self.texts(&DRILL, "pgbaton_drilled", Permanent, &["2026-12-30"]);
        self.texts(&SCORE, "master-pgsql", Transient, &["1001", "-1000000"]);
        self.texts(&STATE, "pgsql-state", Transient, &["primary"]);
        self.texts(&PAUSE_MAINTENANCE, "maintenance", PauseSet, &["true"]);
        self.texts(&PAUSED_BY, "pgbaton-paused-by", PauseSet, &["root@srv1"]);
        self.texts(&RESTORE_TARGET_ROLE, "target-role", RestoreSet, &["Stopped"]);
        self.texts(&RESTORE_ON, "pgbaton-restore-on", RestoreSet, &["srv1"]);
        self.texts(&RESTORE_ACCEPTED_ON, "pgbaton-restore-accepted-on", RestoreSet, &["srv1"]);
        self.texts(&UPGRADE_TARGET_ROLE, "target-role", UpgradeSet, &["Stopped"]);
        self.texts(
            &UNFINISHED_UPGRADE,
            "pgbaton-upgrade",
            UpgradeSet,
            &["srv1 17 begun", "srv1 17 committed", "srv2 17 rolling-back"],
        );
    }

    fn private_attributes(&mut self) {
        use Place::Private;
        let ballots = [
            "vote srv1,srv2 3 0/5000148",
            "vote srv1,srv2 3 0/5000148 replay=7 serves=no replaying=yes unfit=no room",
            "unknown srv1,srv2 - - it is starting",
            "unknown srv1,srv2 3 0/5000148 final=yes it is not consistent",
            "primary srv1,srv2",
            "void srv1,srv2",
            "fork srv1,srv2 3 0/5000148",
            "left 3 0/5000148",
            "left 3 0/5000148 741",
        ];
        let heard = "2026-01-02T03:04:05Z primary 23 0/5000060 23 0/5000028";
        self.texts(&BALLOT, "pgbaton-pgsql", Private, &ballots);
        self.texts(&TIMELINE, "pgbaton-pgsql-timeline", Private, &[A_RECORD]);
        self.texts(&BY_HAND, "pgbaton_by_hand-pgsql", Private, &["2@0/5000060#1234567890abcdef"]);
        self.texts(&RESERVED, "pgbaton-pgsql-reserved", Private, &["4"]);
        self.texts(&TALLY, "pgbaton-pgsql-tally", Private, &["new", "counted"]);
        self.texts(&HERE, "pgbaton-pgsql-here", Private, &["1"]);
        self.texts(&BLIND, "pgbaton-pgsql-blind", Private, &["86400123"]);
        self.texts(&NOT_STREAMING, "pgbaton-pgsql-not-streaming", Private, &["86400123"]);
        let connections = "@192.0.2.100:5432 192.0.2.7=40000,2 192.0.2.8=51234 @[2001:db8::1]:5432 2001:db8::7=40000";
        self.texts(&CONNECTIONS, "pgbaton-pgsql-connections", Private, &[connections]);
        self.texts(&RING, "pgbaton-pgsql-ring", Private, &["86400123"]);
        self.texts(&HOLD, "pgbaton-pgsql-hold", Private, &["none", "srv2=0/5000000 srv3=-"]);
        let extents = [
            "1 0/2000000 3 5A/1F000000 -",
            "1 0/9000000 3 0/A000000 0/5000000",
            "1 0/2000000 1 0/5000000 - - 1 0/7000000 0/2000000 archived=0/2000000-0/5000000 waiting=0/5000000-0/7000000",
        ];
        self.texts(&ARCHIVED, "pgbaton_archived-pgsql", Private, &extents);
        self.texts(&COVERED, "pgbaton_covered-pgsql", Private, &["1@0/0 3@0/6000100"]);
        self.texts(&UNARCHIVED, "pgbaton_unarchived-pgsql", Private, &["3-4,0/5000000-0/9000000"]);
        self.texts(&SLOT_COPIES, "pgbaton_slots-pgsql", Private, &["2"]);
        self.texts(&OLDEST, "pgbaton-pgsql-oldest", Private, &["5A/1F000000"]);
        self.texts(&HEARD, "pgbaton-pgsql-heard", Private, &[heard]);
        self.texts(&HANDOVER, "pgbaton-pgsql-handover", Private, &["8 1795489931123"]);
        self.texts(&ACTIVATION, "pgbaton_activation-pgsql", Private, &["8 2026-11-24T03:22:09Z root@srv3"]);
        self.texts(&REASON_KIND, "pgbaton_reason_kind-pgsql", Place::Transient, &["old-paths-17 0badcafe"]);
        self.texts(&INTENT, "pgbaton-pgsql-intent", Private, &["8 2026-11-24T03:22:09Z root@srv3 kernel update"]);
        self.texts(
            &REQUEST,
            "pgbaton-pgsql-request",
            Private,
            &["1795489931 clone srv1 srv2", "1795489931 discard srv1"],
        );
        let layout = r#"{"major":15,"bindir":"/b","pgdata":"/d","datadir":null,"start_opts":"","settings":""}"#;
        let plan =
            format!(r#"{{"id":7,"old":{layout},"new":{layout},"primary":"srv1","linker":null,"given":[["a","b"]]}}"#);
        self.texts(&UPGRADE_PLAN, "pgbaton-upgrade-plan", Place::UpgradeSet, &[&plan]);
        self.name(&UPGRADE_ANSWER, "pgbaton_upgrade_answer-pgsql", Private);
        let stages = ["asks", "holds", "idle", "overtaken"];
        let turns = stages.map(|stage| format!("{stage};3;1795489931;4711;alice@srv1;node drain srv2"));
        self.texts(&TURN, "pgbaton_turn", Private, &turns.each_ref().map(String::as_str));
        self.name(&REASON, "pgbaton-pgsql-reason", Private);
        self.name(&LAG, "pgbaton-pgsql-lag", Private);
        self.name(&ABOUT, "pgbaton-pgsql-about", Private);
        self.name(&WARNINGS, "pgbaton_warnings-pgsql", Private);
        self.name(&FAIL_COUNT, "fail-count-pgsql#pgbaton_0", Place::Transient);
    }
}

const A_RECORD: &str = "7412345678901234567 srv2 1@0/0 2@0/5000148#00000000000000af";

/// A node with the release before reads these names and texts, so none of them may be changed to make this test pass.
#[test]
fn names_places_and_texts_are_those_that_were_released() {
    let mut released = Released::default();
    released.properties();
    released.attributes_in_the_cib();
    released.private_attributes();
    for row in TABLE {
        assert!(released.0.contains(&(row.name, row.place)), "{row:?} needs a sample here");
    }
    let sets = [Place::property_set, Place::pause_set, Place::restore_set].map(|id| id("pgsql"));
    assert_eq!(sets, ["pgbaton-pgsql", "pgbaton-pgsql-pause", "pgbaton-pgsql-restore"]);
}

/// A CIB with the released texts that have no codec, each after this mark.
fn cib_with(mark: &str) -> Cib {
    let pair = |row: &Row, text: &str| format!("<nvpair name='{}' value='{mark}{text}'/>", row.name("pgsql"));
    let property = pair(&SYNC_RECORD, "741 2 srv1,srv2");
    let attributes = [
        pair(&FINAL_POSITION, "3 3 0/9 20261124T080000Z 741 0/5 2"),
        pair(&DISQUALIFICATION, "1 3 0/4 20261124T070000Z it was away"),
        pair(&RANK, "no"),
        pair(&KEPT, "20261121T224002Z-7-4F-3000148 16777216 commits"),
    ];
    let xml = format!(
        "<cib><configuration><crm_config><cluster_property_set>{property}</cluster_property_set></crm_config><nodes>\
         <node uname='srv2'><instance_attributes>{}</instance_attributes></node></nodes></configuration></cib>",
        attributes.concat()
    );
    Cib::parse(&xml).unwrap()
}

#[test]
fn modules_with_their_own_parser_read_the_released_texts() {
    let (cluster, cib) = (Cluster::new("pgsql"), cib_with(""));
    let node: NodeName = "srv2".parse().unwrap();
    let at = |timeline, end| Position { timeline: Timeline(timeline), end: Lsn(end) };
    let records = cib.records(&cluster).unwrap();
    assert_eq!(records.sync_record.present().unwrap().to_string(), "2 of srv1, srv2");
    assert_eq!(records.final_positions, [(node.clone(), at(3, 9), Some(SystemId(741)))]);
    assert_eq!(records.confirmed[&node], at(2, 5));
    assert_eq!(records.disqualifications[&node].from, Some(at(3, 4)));
    assert_eq!(records.ranks[&node], Rank::Excluded);
    assert_eq!(reports::read_kept(&cluster, &cib)[0].1.as_ref().unwrap()[0].bytes, Some(16_777_216));

    let mut found = Found::default();
    sync_record::enter_epoch_or_copy(&cluster, &SYNC_RECORD_EPOCH.name("pgsql"), "9", &mut found);
    sync_record::enter_epoch_or_copy(&cluster, &SYNC_RECORD_COPY.name("pgsql"), "8 741 2 srv1,srv2", &mut found);
    assert_eq!(found.epoch, Some(9));
    assert_eq!(found.copy, Some((8, SystemId(741), records.sync_record.present().unwrap().clone())));

    let about = "agent=0.1.0|version=15.8|timeline=3|pending=max_connections:100:200|reply=5 done";
    assert_eq!(reports::about_text(&reports::parse_about(about).unwrap()), about);
    let lag = "srv2 0 0,srv3 1048576 16777216";
    assert_eq!(reports::lag_text(&reports::parse_lag(lag)), lag);
}

#[test]
fn modules_with_their_own_parser_treat_newer_texts_as_the_rows_say() {
    let (cluster, cib) = (Cluster::new("pgsql"), cib_with("v2 "));
    let node: NodeName = "srv2".parse().unwrap();
    let records = cib.records(&cluster).unwrap();
    assert_eq!(records.unreadable, [(Stored::FinalPosition(node.clone()), Newer(2))]);
    assert!(matches!(records.sync_record, Recorded::Unreadable(_)));
    assert!(records.disqualifications.contains_key(&node));
    assert!(records.ranks.is_empty());
    assert_eq!(reports::read_kept(&cluster, &cib), [(node, None)]);
    assert_eq!(cluster.remarks().all(), ["ignoring the attribute pgbaton-pgsql-sync of srv2: 'v2 no'"]);
}

#[test]
fn a_resource_is_a_namesake_if_its_ballots_have_the_name_of_another_attribute() {
    let suffixes = "about address announced blind handover heard here hold intent kept lacks lag ledger left \
                    not-streaming oldest reason record request reserved ring sync tally timeline";
    for suffix in suffixes.split(' ') {
        assert_eq!(namesake(&format!("my-db-{suffix}")).as_deref(), Some("my-db"), "{suffix}");
    }
    for resource in [
        "pgsql",
        "left",
        "pgsqlleft",
        "db-left-2",
        "db-state",
        "db-paused",
        "db-checkpoint",
        "db-restore",
        "db-sync-epoch",
    ] {
        assert_eq!(namesake(resource), None, "{resource}");
    }
}

fn name_in_the_manual(row: &Row) -> String {
    match row.name {
        Name::Suffix(suffix) => format!("-{suffix}"),
        Name::SuffixAndTime(suffix) => format!("-{suffix}-<time>"),
        Name::Around(..) | Name::Fixed(_) => row.name("<resource>"),
    }
}

fn place_in_the_manual(place: Place) -> &'static str {
    match place {
        Place::Property | Place::PropertyInOwnSet => "Property",
        Place::Status => "CIB status, until all nodes are down",
        Place::Permanent => "Permanent",
        Place::Transient => "Transient",
        Place::Private => "Private",
        Place::PauseSet => "Meta attributes of the clone, in the set `-pause`",
        Place::RestoreSet => "Meta attributes of the primitive, in the set `-restore`",
        Place::UpgradeSet => "Meta attributes of the primitive, in the set `-upgrade`",
    }
}

/// The lines of the first table after this heading, without its header.
fn table_after(heading: &str) -> Vec<&'static str> {
    let lines = MANUAL.lines().skip_while(|line| *line != heading).skip_while(|line| !line.starts_with('|'));
    lines.take_while(|line| line.starts_with('|')).skip(2).collect()
}

#[test]
fn the_manual_lists_these_attributes_and_no_others() {
    let expected: BTreeSet<_> =
        TABLE.iter().map(|row| (name_in_the_manual(row), place_in_the_manual(row.place))).collect();
    let mut listed = BTreeSet::new();
    for line in table_after("## All stored state") {
        let [_, state, place, ..] = line.split('|').map(str::trim).collect::<Vec<_>>()[..] else { panic!("{line}") };
        // The names stand before the explanation.
        let names = state.split(':').next().unwrap().split('`').skip(1).step_by(2);
        if expected.iter().any(|(_, known)| *known == place) {
            listed.extend(names.map(|name| (name.to_owned(), place)));
        }
    }
    let differences: Vec<_> = listed.symmetric_difference(&expected).collect();
    assert!(differences.is_empty(), "only in docs/internals/stored-state.md, or only in the table: {differences:?}");
}

#[test]
fn the_manual_says_what_the_table_says_of_newer_texts() {
    let name = |row: &Row| {
        let name = name_in_the_manual(row);
        if TABLE.iter().filter(|other| other.name == row.name).count() == 1 {
            return format!("`{name}`");
        }
        format!("`{name}` ({})", place_in_the_manual(row.place).to_lowercase())
    };
    let line = |rows: &[Row]| {
        let treated = match rows[0].if_newer {
            IfNewer::Recognized => "Recognized",
            IfNewer::IgnoredWithWarning => "Ignored with a warning",
            IfNewer::Ignored => "Ignored",
            IfNewer::Accepted => "Accepted",
        };
        format!("| {} | {treated} | {} |", rows.iter().map(name).collect::<Vec<_>>().join(", "), rows[0].effect)
    };
    assert!(TABLE.iter().all(|row| row.if_newer != IfNewer::Recognized || !row.effect.is_empty()));
    let alike = TABLE.chunk_by(|a, b| (a.if_newer, a.effect) == (b.if_newer, b.effect));
    let lines: Vec<_> = alike.filter(|rows| !rows[0].effect.is_empty()).map(line).collect();
    let wanted = lines.join("\n");
    assert!(table_after("### Newer entries") == lines, "docs/internals/stored-state.md must have:\n{wanted}");
}
