//! `pgbaton create` and `pgbaton node`, typed from their pages into bare machines.

use std::time::Duration;

use super::Verdict;
use super::readme_from_bare_machines::{
    PASSWORDS, assert_no_password_shows, install, last_steps, let_the_client_in, set_up, type_in,
};
use crate::cluster::build;
use crate::error::{Result, unexpected};
use crate::harness::Lab;
use crate::harness::doctor::STRICT_DOCTOR;
use crate::harness::operator::assert_says;
use crate::harness::sync::Rule;
use crate::node::disk;
use crate::wait;

pub(super) const FIVE: &[&str] = &["srv1", "srv2", "srv3", "srv4", "srv5"];
pub(super) const CREATE: &str = include_str!("../../../../docs/create.md");
const NODES: &str = include_str!("../../../../docs/operations.md");
pub(super) const FENCE: &str = "--fence fence_ipmilan ip=%n-ipmi username=admin lanplus=1";
const LIMIT: Duration = Duration::from_secs(120);
/// Longer than the monitor interval of a standby.
const MONITORS: Duration = Duration::from_secs(15);

/// Its unit has another data directory than the package's, and a secret.
const USED_SERVER: &str = r#"install -d -o postgres /srv/pg /srv/spaces /srv/spaces/one /etc/systemd/system/postgresql-$V.service.d
    printf '%s\n' [Service] Environment=PGDATA=/srv/pg/data 'Environment="ARCHIVE_KEY=a s3cret"' \
        >/etc/systemd/system/postgresql-$V.service.d/own.conf
    runuser -u postgres -- /usr/pgsql-$V/bin/initdb --no-sync /srv/pg/data
    printf '%s\n' 'host all all 198.51.100.0/24 reject' 'host all all all reject' >>/srv/pg/data/pg_hba.conf
    echo '*:*:*:other:x' >~postgres/.pgpass; chown postgres ~postgres/.pgpass
    systemctl daemon-reload
    systemctl enable --now postgresql-$V
    runuser -u postgres -- psql -c "alter system set listen_addresses = 'localhost'" \
        -c "alter system set log_statement = 'ddl'" -c "create role taken" \
        -c "create tablespace space location '/srv/spaces/one'" \
        -c "create table old tablespace space as select generate_series(1, 1000)""#;
/// The image's host key serves as root's on every node.
pub(super) const SSH: &str = r#"install -D -m 600 /etc/ssh/ssh_host_rsa_key /root/.ssh/id_rsa
    tee /root/.ssh/{id_rsa.pub,authorized_keys} </etc/ssh/ssh_host_rsa_key.pub
    sed 's/^/* /' /etc/ssh/ssh_host_*.pub >/etc/ssh/ssh_known_hosts
    systemctl enable --now ssh"#;

/// The examples below a heading.
pub(super) fn examples<const COUNT: usize>(page: &'static str, heading: &str) -> Result<[&'static str; COUNT]> {
    let section = page.split("\n## ").find(|section| section.starts_with(heading)).unwrap_or_default();
    let all: Vec<_> = section.split("```sh\n").skip(1).filter_map(|rest| rest.split("\n```").next()).collect();
    all.try_into().or_else(|_| unexpected(format!("'{heading}' should have {COUNT} examples")))
}

/// Whether `create` gives this machine's clusters the longer token.
pub(super) fn is_virtual(lab: &Lab) -> Result<bool> {
    Ok(lab.type_in("srv1", "systemd-detect-virt --vm")?.stdout.trim() != "none")
}

/// The lab as if it had only these nodes.
pub(super) fn only(lab: &Lab, nodes: &[&str]) -> Lab {
    let mut part = lab.clone();
    part.plan.nodes.retain(|node| nodes.contains(&node.name.as_str()));
    part
}

pub(super) fn everywhere(lab: &Lab, commands: &str) -> Verdict {
    type_in(lab, &format!("# On {}:\nV={}\n{commands}", lab.nodes().join(", "), lab.plan.postgresql.major), "")?;
    lab.flush_disks();
    Ok(())
}

pub(super) fn install_packages(lab: &Lab, packages: &str) -> Verdict {
    install(lab).and_then(|()| everywhere(lab, &format!("apt-get install -y fence-agents {packages}")))
}

pub(super) fn says(lab: &Lab, node: &str, line: &str, code: i32, phrases: &[&str]) -> Verdict {
    let output = lab.type_in(node, &format!("{PASSWORDS}\n{line}"))?;
    let said = output.stdout + &output.stderr;
    if output.code != code || said.contains("s3cret") {
        return unexpected(format!("`{line}` ended with {}, not {code}, or shows a password:\n{said}", output.code));
    }
    assert_says(&said, phrases)
}

/// Sends SIGKILL to the command and its programs as soon as it has printed these words.
pub(super) fn kill_at(lab: &Lab, node: &str, line: &str, words: &str) -> Verdict {
    let script = format!(
        ": >/tmp/said; set -m; {line} >>/tmp/said 2>&1 &
        while ! grep -q '{words}' /tmp/said && kill -0 $!; do sleep 0.05; done; kill -KILL -$!; cat /tmp/said; wait $!"
    );
    says(lab, node, &script, 137, &[words])
}

pub(super) fn assert_is_well(lab: &Lab) -> Verdict {
    // pcs leaves that to the machines.
    lab.flush_disks();
    lab.wait_for_full_strength()?;
    let (primary, count) = (lab.primary()?, lab.nodes().len());
    let slots = "select count(*), count(*) filter (where active) from pg_replication_slots";
    wait::until_true("slots in use", LIMIT, || Ok(lab.sql(&primary, slots)? == format!("{count}|{}", count - 1)))?;
    let doctor = format!("pgbaton {STRICT_DOCTOR}");
    lab.nodes().iter().try_for_each(|node| lab.expect(node, &doctor, &[0]).map(drop))
}

/// Also after the monitors have run again. Only the history of promotions and actions may name it.
fn assert_nothing_is_left(lab: &Lab, gone: &str) -> Verdict {
    lab.watch("a primary", MONITORS, |state| state.promoted.len() == 1)?;
    let traces = format!(
        "set -e; cibadmin -Q >/tmp/cib; {{ grep -v -e -ledger -e '<lrm_' /tmp/cib; crm_node -l; cat /etc/corosync/corosync.conf
        runuser -u postgres -- psql -c 'table pg_replication_slots'; }} >/tmp/traces
        for name in pgbaton-pgsql{{,-hold,-about,-here}} master-pgsql; do
            attrd_updater -QA -n $name >>/tmp/traces || test $? = 105
        done
        echo traces: $(grep -v 'value=\"\"' /tmp/traces | grep '{gone}') end"
    );
    lab.nodes().iter().try_for_each(|node| says(lab, node, &traces, 0, &["traces: end"]))
}

fn lose_for_good(lab: &Lab, node: &str) -> Verdict {
    lab.stays_off_after_fencing(node)?;
    lab.power_off(node)?;
    wait::until_true("its fencing", LIMIT, || {
        Ok(lab.run("srv1", &["crm_mon", "-1"])?.contains(&format!("OFFLINE: [ {node} ]")))
    })
}

fn boot_a_new_machine(lab: &Lab, node: &str) -> Verdict {
    disk::prepare_bare(&lab.plan, lab.plan.node(node)?)?;
    lab.boots_after_fencing(node)?;
    lab.power_on(node)?;
    build::wait_for_systemd(node)
}

/// Three nodes, five, three again, and a new machine for a dead one, with `sync=on` and no failed commit.
pub(super) fn nodes_come_and_go(five: &Lab) -> Verdict {
    let ([add], [remove]) = (examples(NODES, "Adding")?, examples(NODES, "Removing")?);
    let [remove_dead, add_again] = examples(NODES, "Replacing")?;
    let (three, boots) = (&only(five, &FIVE[..3]), five.boots());
    set_up(three)?;
    three.wait_until_all_in_sync(Rule::Any(1))?;
    let client = three.patient_client()?;
    let errors = || client.look(|history| history.text().lines().count() - history.acks.len());
    let errors_before = errors();

    install_packages(&only(five, &FIVE[3..]), "postgresql pcs")?;
    says(five, "srv1", &format!("pgbaton node add srv4 {FENCE}"), 107, &["no finished copy"])?;
    says(five, "srv2", "pgbaton node prepare --from srv1 --yes", 0, &["Pacemaker manages", "nothing was changed"])?;
    let renewed = "PGBATON_REPLICATION_PASSWORD=new pgbaton node prepare --from srv1 --yes";
    says(five, "srv2", renewed, 107, &["another replication role or password"])?;
    let etc = format!("/etc/postgresql/{}/main", five.plan.postgresql.major);
    let without_tls = format!(
        "echo ssl = off >{etc}/conf.d/z.conf; trap 'rm {etc}/conf.d/z.conf' EXIT; pgbaton node prepare --from srv1 --yes"
    );
    says(five, "srv2", &without_tls, 107, &["TLS turned off"])?;
    says(five, "srv2", &format!("{without_tls} --plain-text"), 0, &["nothing was changed"])?;
    says(five, "srv1", &format!("chmod 600 {etc}/environment; echo \"#KEY = 'old'\" >>{etc}/environment"), 0, &[])?;
    type_in(five, add, "")?;
    let modes = format!("cd {etc}; grep KEY environment; stat -c '%n %a' environment postgresql.conf");
    says(five, "srv4", &modes, 0, &["'old'", "environment 600", "postgresql.conf 644"])?;
    five.wait_until_all_in_sync(Rule::Any(1))?;
    assert_is_well(five)?;
    assert_no_password_shows(five)?;

    says(five, "srv2", "pgbaton node remove srv1 --yes", 107, &["is the primary"])?;
    says(five, "srv1", "pgbaton node remove srv3 srv4 srv5 --yes", 107, &["lose quorum"])?;
    says(five, "srv1", "pgbaton node remove srv9 --yes", 0, &["no node srv9"])?;
    says(five, "srv1", "pgbaton node remove srv2 --dry-run", 0, &["pcs cluster node remove srv2"])?;
    kill_at(five, "srv1", "pgbaton node remove srv4 srv5 --yes", "forget srv4")?;
    type_in(five, remove, "")?;
    assert_nothing_is_left(three, "srv[45]")?;
    three.wait_until_all_in_sync(Rule::Any(1))?;
    five.assert_nobody_fenced(&boots)?;
    five.expect("srv4", &format!("test -f {}/PG_VERSION", five.plan.pgdata().display()), &[0])?;

    lose_for_good(three, "srv3")?;
    says(three, "srv1", "pgbaton node add srv3", 107, &["pgbaton node remove srv3"])?;
    type_in(three, remove_dead, "")?;
    assert_nothing_is_left(&only(five, &FIVE[..2]), "srv3")?;
    boot_a_new_machine(five, "srv3")?;
    install_packages(&only(five, &["srv3"]), "postgresql pcs")?;
    type_in(three, add_again, "")?;
    three.wait_until_all_in_sync(Rule::Any(1))?;
    assert_is_well(three)?;
    if errors() != errors_before {
        return unexpected(format!("a commit has failed: {}", client.look(|history| history.last_error().to_owned())));
    }
    five.remark(format!("longest commit before the switchover {} ms", client.longest_commit(0).as_millis()));

    // The client's line in pg_hba.conf has come with the copy.
    three.expect("srv1", "pgbaton switchover --to srv3 --yes", &[0])?;
    three.declare_final_cluster();
    three.finish(client)
}

/// A used server in PGDG's layout, on a cluster of two that has another resource. The third machine is new.
pub(super) fn create_adopts_a_server(lab: &Lab) -> Verdict {
    // The manual takes the README's steps, and answers their questions with --yes.
    let [copy, create] = last_steps()?;
    let prepare = &format!("# On srv1:\npgbaton node prepare --address 192.0.2.100 --yes\n\n{copy}");
    let create = &format!("{} --yes", create.trim_end());
    install(lab)?;
    everywhere(lab, "dnf install -y postgresql$V-server pacemaker pcs fence-agents-all; systemctl enable --now pcsd")?;
    everywhere(&only(lab, &["srv1"]), USED_SERVER)?;
    form_a_cluster_by_hand(&only(lab, &FIVE[..2]))?;

    let (first, all) = ("pgbaton node prepare --address", "pgbaton create srv1 srv2 srv3 --yes");
    says(lab, "srv1", all, 107, &["not prepared"])?;
    says(
        lab,
        "srv1",
        &format!("{first} 192.0.2.100"),
        107,
        &["sets ARCHIVE_KEY", "/etc/postgresql-common/environment"],
    )?;
    everywhere(lab, "install -D -o postgres -m 600 <(echo ARCHIVE_KEY=s3cret) /etc/postgresql-common/environment")?;
    says(lab, "srv1", &format!("{first} 192.0.2.11"), 107, &["is in use"])?;
    // The machine answers only ARP, as behind a firewall.
    says(lab, "srv3", "ip address add 192.0.2.99/24 dev eth0; ip rule add from 192.0.2.99 prohibit", 0, &[])?;
    says(lab, "srv1", &format!("{first} 192.0.2.99"), 107, &["is in use"])?;
    says(lab, "srv1", &format!("{first} 192.0.2.12"), 107, &["is in use"])?;
    says(lab, "srv1", &format!("{first} 192.0.2.100 --role taken"), 107, &["another password"])?;
    says(
        lab,
        "srv1",
        &format!("{first} 192.0.2.100"),
        64,
        &["from 'localhost' to '*'", "although line", "ssl becomes on", "add --yes"],
    )?;
    says(lab, "srv1", &format!("{first} 192.0.2.100 --dry-run"), 0, &["CREATE ROLE", "systemctl restart postgresql-"])?;
    assert_says(&lab.sql("srv1", "select to_regrole('replicator') is null")?, &["t"])?;
    kill_at(lab, "srv1", &format!("{first} 192.0.2.100 --yes"), "password of the replication role")?;
    let copy = "pgbaton node prepare --from srv1";
    says(lab, "srv1", &format!("{first} 192.0.2.100 --yes; stat -c %a ~postgres/.pgpass"), 0, &["600"])?;
    says(
        lab,
        "srv1",
        "head /srv/pg/data/pg_hba.conf",
        0,
        &["replicator 198.51.100.0/24 reject hostssl replication,postgres"],
    )?;
    everywhere(&only(lab, &FIVE[1..3]), "install -d -o postgres /srv/pg")?;
    says(lab, "srv2", copy, 107, &["the copy needs /srv/spaces/one"])?;
    everywhere(&only(lab, &FIVE[1..3]), "install -d -o postgres /srv/spaces")?;
    type_in(lab, prepare, "")?;
    says(lab, "srv1", "pgbaton node prepare --from srv1 --yes", 107, &["is this machine"])?;
    says(lab, "srv3", "pgbaton node prepare --from srv1 >/tmp/said && ! grep 'copy srv1' /tmp/said", 0, &[])?;
    lab.sql("srv1", "insert into old select generate_series(1, 234)")?;

    says(lab, "srv1", all, 107, &["nothing fences srv1, srv2, srv3"])?;
    says(lab, "srv1", &format!("PGBATON_FENCE_PASSWORD=other {all} {FENCE}"), 107, &["fence device of srv1 fails"])?;
    says(lab, "srv1", &format!("{all} {FENCE} srv2:ip=srv1-ipmi"), 107, &["the same machine as fence_srv1"])?;
    lab.sql("srv1", "create unlogged table cache ()")?;
    says(lab, "srv1", &format!("{all} {FENCE}"), 107, &["such as public.cache in postgres"])?;
    lab.sql("srv1", "alter table cache set logged")?;
    says(lab, "srv2", &format!("{all} --pgdata /srv/pg/data {FENCE}"), 107, &["this node has a copy"])?;
    says(lab, "srv1", &format!("{all} {FENCE} --dry-run"), 0, &["pcs cluster node add", "cibadmin --modify"])?;
    let mistyped = format!("PGBATON_CLUSTER_PASSWORD=other {all} {FENCE}");
    says(lab, "srv1", &mistyped, 1, &["passwd hacluster"])?;
    kill_at(lab, "srv1", &format!("{all} {FENCE}"), "leave the server to Pacemaker")?;
    kill_at(lab, "srv1", &format!("{all} {FENCE}"), "has caught up")?;
    type_in(lab, create, "")?;
    assert_is_well(lab)?;
    says(lab, "srv1", "crm_resource --locate -r other", 0, &["is running"])?;
    says(lab, "srv1", "grep -rIsE 's3cret|SCRAM-SHA-256[$]' /var/log /var/lib/postgresql/*.log | grep .", 1, &[])?;

    lab.power_off("srv1")?;
    let new = lab.wait_for_another_primary("srv1")?;
    assert_says(&lab.sql(&new, "select count(*) from old")?, &["1234"])?;
    lab.wait_for_full_strength()
}

fn form_a_cluster_by_hand(lab: &Lab) -> Verdict {
    everywhere(lab, "echo hacluster:earlier | chpasswd; chage -E -1 hacluster")?;
    let form = "pcs host auth srv1 srv2 -u hacluster -p earlier
        pcs cluster setup earlier srv1 srv2 totem token=1000 --enable --start --wait=120
        crm_attribute -n stonith-enabled -v false
        cibadmin -C -o resources -X '<primitive id=\"other\" class=\"ocf\" provider=\"pacemaker\" type=\"Dummy\"/>'";
    everywhere(&only(lab, &["srv1"]), form)
}

/// Types each answer once its prompt is there and the terminal does not echo. The terminal's settings are shown at the end.
fn typed_at_a_terminal(line: &str, answers: &str) -> String {
    format!(
        r#": >/tmp/terminal; asked=0
        for answer in {answers}; do
            asked=$((asked + 1))
            until [ $(grep -cE 'Password of|again:' /tmp/terminal) = $asked ] && stty -aF $(</tmp/tty) | grep -q ' -echo '
            do sleep 0.1; done
            echo "$answer"
        done | env -u PGBATON_REPLICATION_PASSWORD script -qefc 'tty >/tmp/tty; {line}; echo exit=$?; stty -a' /tmp/said \
            >>/tmp/terminal
        cat /tmp/terminal"#
    )
}

/// No machine has a database. One node then leaves and returns, and another is removed when it is dead.
pub(super) fn create_with_crmsh(lab: &Lab) -> Verdict {
    let [create] = examples(CREATE, "With crmsh")?;
    install_packages(lab, "crmsh")?;
    everywhere(lab, &format!("rm /usr/sbin/pcs\n{SSH}"))?;
    let first = "pgbaton node prepare --address 192.0.2.100";
    says(lab, "srv1", &format!("{first} --dry-run"), 0, &["pg_createcluster"])?;
    says(lab, "srv1", &typed_at_a_terminal(first, r"$'\003'"), 0, &["exit=130", " echo "])?;
    let password = r#""$PGBATON_REPLICATION_PASSWORD""#;
    let answers = format!("mistyped {password} {password} {password}");
    says(lab, "srv1", &typed_at_a_terminal(first, &answers), 0, &["differ", "srv1 is ready"])?;
    let copy = "pgbaton node prepare --from srv1";
    says(lab, "srv2", &format!("PGBATON_REPLICATION_PASSWORD=other {copy}"), 107, &["password authentication failed"])?;
    says(lab, "srv2", &format!("{copy} --dry-run"), 0, &["pg_basebackup"])?;
    kill_at(lab, "srv2", copy, "copy srv1")?;
    says(lab, "srv1", &format!("pgbaton create srv1 srv2 {FENCE}"), 107, &["srv2 has not finished its copy"])?;
    says(lab, "srv2", copy, 0, &["(100%)"])?;
    says(lab, "srv1", &format!("pgbaton create srv1 srv2 srv3 {FENCE}"), 107, &["srv3 has no copy"])?;
    says(lab, "srv3", &format!("{copy} && stat -c %a /etc/postgresql/*/main/environment"), 0, &["600"])?;
    type_in(lab, create, "")?;
    assert_is_well(lab)?;
    says(lab, "srv2", "runuser -u nobody pg_lsclusters", 0, &["5432 online"])?;
    let_the_client_in(lab)?;
    let client = lab.patient_client()?;

    says(lab, "srv1", "pgbaton node remove srv3 --yes", 0, &[])?;
    says(lab, "srv3", copy, 64, &["add --yes"])?;
    says(lab, "srv3", &format!("{copy} --yes && ls /var/lib/postgresql/*/main.before-pgbaton-*/PG_VERSION"), 0, &[])?;
    says(lab, "srv1", "pgbaton node add srv3", 107, &["nothing fences srv3"])?;
    says(lab, "srv1", &format!("pgbaton node add srv3 {FENCE}"), 0, &[])?;
    lab.wait_until_all_in_sync(Rule::Any(1))?;
    assert_no_password_shows(lab)?;
    lose_for_good(lab, "srv2")?;
    says(lab, "srv1", "pgbaton node remove srv2 --yes", 0, &[])?;
    assert_nothing_is_left(&only(lab, &["srv1", "srv3"]), "srv2")?;
    only(lab, &["srv1", "srv3"]).declare_final_cluster();
    lab.finish(client)
}
