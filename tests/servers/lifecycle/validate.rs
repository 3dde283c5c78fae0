//! What keeps an instance from doing its part is refused by `validate-all` before the first start and by `start`, with
//! the value and the cure, and never by the other actions.

use crate::support::cluster::Cluster;
use crate::support::node::Seen;

/// A setting that is wrong, and what the reason has to say about it.
const WRONG_SETTINGS: [(&str, &str); 4] = [
    ("primary_conninfo = 'host=x application_name=srv10'", "application_name=srv1"),
    ("primary_conninfo = ''", "primary_conninfo is empty"),
    ("recovery_target_timeline = 'current'", "set it to 'latest'"),
    ("hot_standby = off", "hot_standby is 'off'"),
];

#[test]
fn a_good_instance_is_accepted() {
    let node = Cluster::new().node("srv1");
    node.call("validate-all").run().expect_code(0);
    node.configure("primary_conninfo = 'host=x application_name=srv1 sslmode=require channel_binding=require'");
    node.call("validate-all").run().expect_code(0);
}

#[test]
#[ignore = "long"]
fn a_directory_in_which_nothing_can_be_noted_is_told() {
    let node = Cluster::new().node("srv1");
    let told = |node: &crate::support::node::Node| node.call("validate-all").run().expect_code(0).stdout;
    assert!(!told(&node).contains("may not write in"));
    std::os::unix::fs::chown(node.data.parent().unwrap(), Some(0), Some(0)).unwrap();
    assert!(told(&node).contains("postgres may not write in"), "{}", told(&node));
}

#[test]
#[ignore = "long"]
fn root_is_not_told_to_give_away_what_a_link_of_the_owner_leads_to() {
    let node = Cluster::new().node("srv1");
    let (away, of_root) = (node.data.with_file_name("away"), node.data.with_file_name("of-root"));
    std::fs::rename(&node.data, away).unwrap();
    std::fs::create_dir(&of_root).unwrap();
    std::os::unix::fs::symlink(&of_root, &node.data).unwrap();
    let owner = nix::unistd::User::from_name("postgres").unwrap().unwrap();
    std::os::unix::fs::lchown(&node.data, Some(owner.uid.as_raw()), None).unwrap();
    let told = node.call("validate-all").run().expect_code(5);
    assert!(told.stderr.contains("check who created it") && !told.stderr.contains("chown"), "{told:#?}");
}

#[test]
#[ignore = "long"]
fn a_pg_hba_that_lets_a_node_stream_from_itself_is_told() {
    let node = Cluster::new().node("srv1");
    let told = || node.call("validate-all").run().expect_code(0).stdout;
    assert!(!told().contains("rejects this node itself"), "{}", told());
    node.write("pg_hba.conf", "local all all trust\nhost replication all 10.0.0.0/24 trust\n");
    assert!(told().contains("line 2 of "), "{}", told());
    node.write("pg_hba.conf", "host replication all samehost reject\nhost replication all 10.0.0.0/24 trust\n");
    assert!(!told().contains("rejects this node itself"), "{}", told());
}

/// The ballot papers of the one would be the other's timelines.
#[test]
#[ignore = "long"]
fn a_server_that_nobody_could_reach_as_the_primary_is_told() {
    for (addresses, times) in [("localhost", 1), ("127.0.0.1, ::1", 1), ("*", 0), ("localhost, 10.0.0.1", 0)] {
        let node = Cluster::new().node("srv1");
        node.configure(&format!("listen_addresses = '{addresses}'"));
        let answer = node.call("validate-all").run().expect_code(0);
        assert_eq!(answer.logged("would be unreachable for standbys"), times, "{addresses} {answer:#?}");
    }
}

#[test]
#[ignore = "long"]
fn an_upstream_that_is_one_node_is_told() {
    let cluster = Cluster::new();
    cluster.attributes.set_members(&["srv1", "srv2"]);
    let node = cluster.node("srv1");
    for (host, times) in [("srv2", 1), ("10.0.0.1", 0), ("srv1,srv2", 0)] {
        node.configure(&format!("primary_conninfo = 'host={host} application_name=srv1'"));
        let answer = node.call("validate-all").run().expect_code(0);
        assert_eq!(answer.logged("primary_conninfo points only at srv2"), times, "{host} {answer:#?}");
    }
}

#[test]
#[ignore = "long"]
fn an_order_that_stops_the_address_before_the_demotion_is_told() {
    let cluster = Cluster::new();
    let node = cluster.node("srv1");
    assert_eq!(node.call("validate-all").run().expect_code(0).logged("order constraint"), 0);
    cluster.set_reversed_order("<rsc_order id='order-1' first='pgsql-clone' then='vip'/>");
    let answer = node.call("validate-all").run().expect_code(0);
    assert_eq!(answer.logged("the order constraint order-1 is symmetrical"), 1, "{answer:#?}");
}

#[test]
#[ignore = "long"]
fn resources_that_share_the_name_of_an_attribute_are_refused() {
    let cluster = Cluster::new();
    let node = cluster.node("srv1");
    let validate = |name: &str| node.call("validate-all").variable("OCF_RESOURCE_INSTANCE", name).run();
    let name = format!("{}-timeline", cluster.resource);
    validate(&name).expect_code(0);
    cluster.attributes.set_primitives(&[&cluster.resource, &name]);
    validate(&name).expect_code(2).expect_reason("share the name of a node attribute");
    validate(&cluster.resource).expect_code(0);
    validate(&format!("{}-other", cluster.resource)).expect_code(0);
}

#[test]
#[ignore = "long"]
fn nodes_whose_long_names_postgresql_cannot_tell_apart_are_refused() {
    let cluster = Cluster::new();
    let long = |end: &str| format!("{}{end}", "x".repeat(63));
    let node = cluster.node("srv1");
    node.configure(&format!("primary_conninfo = 'host=x application_name={}'", long("1")));
    let validate = || node.call("validate-all").meta("on_node", &long("1")).run();
    cluster.attributes.set_members(&[&long("1"), "srv2"]);
    validate().expect_code(0);
    cluster.attributes.set_members(&[&long("1"), &long("2")]);
    validate().expect_code(5).expect_reason("truncates application_name to 63 bytes");
}

#[test]
fn a_wrong_setting_is_refused_with_its_cure_and_leaves_no_server_behind() {
    for (setting, cure) in WRONG_SETTINGS {
        let node = Cluster::new().node("srv1");
        node.configure(setting);
        node.call("validate-all").run().expect_code(5).expect_reason(cure);
        node.call("start").run().expect_code(5).expect_reason(cure);
        assert_eq!(node.seen(), Seen::Down, "{setting}");
    }
}

/// A template has written the same to all nodes, nobody has noticed, and the power was lost.
#[test]
#[ignore = "long"]
fn what_keeps_a_node_from_following_keeps_none_down_where_there_is_no_primary() {
    let cluster = Cluster::new();
    cluster.attributes.set_members(&["srv1", "srv2"]);
    let (primary, standbys) = cluster.replicating("srv1", &["srv2"]);
    primary.call("monitor").run().expect_code(8);
    cluster.attributes.set_promoted(&["srv1"]);
    let (setting, cure) = WRONG_SETTINGS[0];
    standbys[0].crash();
    standbys[0].configure(setting);
    standbys[0].call("start").run().expect_code(5).expect_reason("application_name=srv2");
    primary.crash();
    cluster.attributes.set_promoted(&[]);
    for (node, cure) in [(&primary, cure), (&standbys[0], "application_name=srv2")] {
        node.configure(setting);
        let started = node.call("start").run().expect_code(0);
        assert_eq!(started.logged(cure), 1, "{started:#?}");
        assert_eq!(node.seen(), Seen::Standby);
    }
}

#[test]
fn settings_that_a_promotion_needs_are_checked_before_the_first_start() {
    let node = Cluster::new().node("srv1");
    node.configure("max_wal_senders = 1");
    node.call("validate-all").run().expect_code(5).expect_reason("max_wal_senders is 1");
}

#[test]
#[ignore = "long"]
fn a_slip_in_the_settings_of_a_running_server_disturbs_no_other_action() {
    let node = Cluster::new().node("srv1");
    node.call("start").run().expect_code(0);
    for (setting, _) in WRONG_SETTINGS {
        node.configure(setting);
        node.call("monitor").run().expect_code(0);
        node.call("start").run().expect_code(0);
        node.call("notify").run().expect_code(0);
    }
    node.call("stop").run().expect_code(0);
}

#[test]
#[ignore = "long"]
fn following_the_promoted_node_needs_a_server_that_can_be_told() {
    let node = Cluster::new().node("srv1");
    node.call("validate-all").parameter("follow", "promoted").run().expect_code(0);
    node.write("PG_VERSION", "12\n");
    let answer = node.call("validate-all").parameter("follow", "promoted").run();
    answer.expect_code(2).expect_reason("upgrade to PostgreSQL 13");
}

#[test]
fn parameters_and_meta_attributes_that_cannot_work_are_refused() {
    let node = Cluster::new().node("srv1");
    for (name, value, cure) in [
        ("recovery_template", "/etc/recovery.conf", "remove the parameter"),
        ("pgport", "0", "a number from 1 to 65535"),
        ("maxlag", "much", "a number of bytes"),
        ("election_timeout", "-1", "a number of seconds"),
        ("follow", "primary", "'conninfo' or 'promoted'"),
        ("system_user", "nobody-at-all", "create it or set system_user"),
        ("system_user", "daemon", "chown it, or correct system_user"),
        ("bindir", "/nowhere", "correct bindir"),
        ("pgdata", "/nowhere", "correct pgdata or datadir"),
        ("pghost", "/nowhere", "correct pghost"),
    ] {
        let answer = node.call("validate-all").parameter(name, value).run();
        assert!([2, 5].contains(&answer.code), "{name}={value}: {answer:#?}");
        answer.expect_reason(cure);
    }
    node.call("validate-all").meta("notify", "false").run().expect_code(2).expect_reason("notify=true");
    node.call("validate-all").meta("promoted_max", "2").run().expect_code(2).expect_reason("promoted-max=1");
}

#[test]
#[ignore = "long"]
fn with_sync_standbys_that_are_slow_to_find_a_new_primary_are_told() {
    let node = Cluster::new().node("srv1");
    let told = |sync| {
        let answer = node.call("validate-all").parameter("sync", sync).run().expect_code(0);
        ["wal_retrieve_retry_interval is", "wal_receiver_status_interval is"].map(|words| answer.logged(words))
    };
    node.configure("wal_retrieve_retry_interval = '5s'\nwal_receiver_status_interval = '10s'");
    assert_eq!([told("off"), told("on")], [[0, 0], [1, 1]]);
    node.configure("wal_retrieve_retry_interval = '500ms'\nwal_receiver_status_interval = '1s'");
    assert_eq!(told("on"), [0, 0]);
}

#[test]
fn an_option_of_pg_ctl_in_start_opts_is_named_as_the_cause() {
    let node = Cluster::new().node("srv1");
    let answer = node.call("validate-all").parameter("start_opts", "-w").run();
    // PostgreSQL 19 no longer has the C library read its options.
    let causes = ["invalid option -- 'w'", "illegal option -- w"];
    assert!(answer.code != 0 && causes.iter().any(|cause| answer.reason().contains(cause)), "{answer:#?}");
}

#[test]
fn a_mistyped_keyword_of_primary_conninfo_is_named() {
    let node = Cluster::new().node("srv1");
    node.configure("primary_conninfo = 'host=x application_name=srv1 sslmode=prefer keepalive_idle=10'");
    node.call("validate-all").run().expect_code(5).expect_reason("keyword 'keepalive_idle'");
}
