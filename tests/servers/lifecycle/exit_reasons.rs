//! The cause of an ordinary failure is within the 128 bytes of the exit reason that Pacemaker keeps.

use std::fs::{self, Permissions};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use crate::support::cluster::Cluster;
use crate::support::node::{Node, major_version, own, run};
use crate::support::volume::SmallVolume;

fn assert_shown(node: &Node, action: &str, parts: &[&str]) {
    let answer = node.call(action).run();
    let (_, reason) = answer.stderr.split_once("ocf-exit-reason:").unwrap_or_else(|| panic!("{parts:?}: {answer:#?}"));
    let shown = &reason[..reason.len().min(128)];
    println!("shown: {shown}");
    assert!(parts.iter().all(|part| shown.contains(part)), "{parts:?} are not in: {shown}");
}

fn chmod(node: &Node, name: &str, mode: u32) {
    fs::set_permissions(node.data.join(name), Permissions::from_mode(mode)).unwrap();
}

#[test]
fn a_mistake_in_the_settings() {
    let node = Cluster::new().node("srv1");
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port().to_string();
    let on_that_port = format!("listen_addresses = '127.0.0.1'\nport = {port}");
    for (settings, parts) in [
        (on_that_port.as_str(), &["Address already in use", port.as_str()][..]),
        ("shared_preload_libraries = 'pg_missing'", &["pg_missing", "No such file"]),
        ("work_men = '4MB'", &["unrecognized", "work_men"]),
        ("work_mem = '4 mb'", &["invalid value", "work_mem"]),
        ("unix_socket_directories = '/nowhere'", &["/nowhere", "No such file"]),
        ("wal_level = minimal\nlog_error_verbosity = verbose", &["FATAL: WAL streaming", "wal_level"]),
        (
            "work_mem = 4 MB\ninclude_if_exists = 'absent.conf'",
            &["syntax error", "postgresql.auto.conf\" line", "\"MB\""],
        ),
    ] {
        node.configure(settings);
        assert_shown(&node, "start", parts);
    }
    assert_shown(&node, "validate-all", &["syntax error", "postgresql.auto.conf\" line"]);
}

#[test]
fn a_mistake_in_pg_hba_conf_in_each_format_of_the_log() {
    let node = Cluster::new().node("srv1");
    node.write("pg_hba.conf", "local all all trust\nlocal all all md6\n");
    let json = (major_version() >= 15).then_some(("on", "jsonlog"));
    for (collector, format) in [("off", "stderr"), ("on", "stderr"), ("on", "csvlog")].into_iter().chain(json) {
        node.configure(&format!("logging_collector = {collector}\nlog_destination = {format}"));
        assert_shown(&node, "start", &["invalid authentication method \"md6\"", "line 2", "pg_hba.conf"]);
    }
}

#[test]
fn a_bad_key() {
    let node = Cluster::new().node("srv1");
    let request = "req -x509 -newkey ed25519 -nodes -subj /CN=srv1 -keyout server.key -out server.crt";
    run(Command::new("openssl").args(request.split(' ')).current_dir(&node.data));
    ["server.key", "server.crt"].iter().for_each(|name| own(&node.data.join(name)));
    node.configure("ssl = on");
    chmod(&node, "server.key", 0o644);
    assert_shown(&node, "start", &["\"server.key\" has group or world access"]);
    node.write("server.key", "no key");
    assert_shown(&node, "start", &["could not load private key file \"server.key\": "]);
}

#[test]
fn wrong_permissions() {
    let node = Cluster::new().node("srv1");
    for (name, mode, parts) in [
        (".", 0o500, ["standby.signal", "Permission denied"]),
        (".", 0o777, ["data directory", "invalid permissions"]),
        ("postgresql.conf", 0, ["postgresql.conf", "Permission denied"]),
        ("pg_hba.conf", 0, ["pg_hba.conf", "Permission denied"]),
        ("global/pg_control", 0, ["pg_control", "Permission denied"]),
        ("pg_wal/000000010000000000000001", 0, ["pg_wal", "Permission denied"]),
    ] {
        chmod(&node, name, mode);
        assert_shown(&node, "start", &parts);
        chmod(&node, name, 0o700);
    }
}

#[test]
fn a_full_disk() {
    let node = Cluster::new().node("srv1");
    let volume = SmallVolume::at_the_place_of(&node, "80m");
    volume.fill_up_to("0");
    assert_shown(&node, "start", &["No space left on device"]);
}

/// SELinux would take a descriptor away that also allows reading.
#[test]
fn the_server_gets_its_log_for_appending_only() {
    let node = Cluster::new().node("srv1");
    node.call("start").run().expect_code(0);
    let link = fs::symlink_metadata(format!("/proc/{}/fd/2", node.postmaster().unwrap())).unwrap();
    assert_eq!(link.permissions().mode() & 0o600, 0o200);
}

#[test]
fn a_version_file_that_cannot_be_read_is_neither_old_nor_missing() {
    let node = Cluster::new().node("srv1");
    let file = node.data.join("PG_VERSION");
    node.write("PG_VERSION", "");
    assert_shown(&node, "start", &["PG_VERSION holds no version"]);
    // The first cannot be opened, and the second cannot even be looked up.
    for target in ["postgresql.conf", "PG_VERSION"] {
        fs::remove_file(&file).unwrap();
        std::os::unix::fs::symlink(target, &file).unwrap();
        for action in ["start", "validate-all"] {
            assert_shown(&node, action, &["cannot read", "PG_VERSION: Too many levels of symbolic links"]);
        }
    }
}
