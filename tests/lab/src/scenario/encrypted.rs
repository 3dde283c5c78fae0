//! `docs/tls.md`, typed as it stands.

use std::time::Duration;

use super::Verdict;
use super::readme_from_bare_machines::{last_steps, let_the_client_in, type_in};
use super::setup::{assert_is_well, everywhere, examples, install_packages, says};
use crate::error::unexpected;
use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::harness::sync::Rule;
use crate::wait;

const PAGE: &str = include_str!("../../../../docs/tls.md");
const LIMIT: Duration = Duration::from_secs(120);

/// The authority lies where all nodes reach it. The page's files are in each node's working directory.
const AUTHORITY: &str = "cd /var/lib/archive
    openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=authority -keyout ca.key -out ca.crt";
/// `issue FILE NAMES`
const ISSUE: &str = "issue() {
        cp /var/lib/archive/ca.crt .
        openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=node -days 400 -CA ca.crt -CAkey /var/lib/archive/ca.key \\
            -addext basicConstraints=CA:false -addext subjectAltName=$2 -keyout $1.key -out $1.crt
    }";

fn issue_certificates(lab: &Lab) -> Verdict {
    let kind = if lab.plan.postgresql.major >= 15 { "IP" } else { "DNS" };
    everywhere(lab, &format!("{ISSUE}\nissue $(uname -n) DNS:$(uname -n),{kind}:192.0.2.100"))
}

fn assert_is_encrypted(lab: &Lab) -> Verdict {
    assert_is_encrypted_by(lab, "sslmode=verify-full")
}

/// Both standbys stream over TLS with this demand, and no other way is open to their role.
pub(super) fn assert_is_encrypted_by(lab: &Lab, demand: &str) -> Verdict {
    lab.wait_for_full_strength()?;
    let (primary, standby) = (lab.primary()?, lab.a_standby()?);
    let encrypted = "select count(*) from pg_stat_replication join pg_stat_ssl using (pid) where ssl";
    wait::until_true("two standbys with TLS", LIMIT, || Ok(lab.sql(&primary, encrypted)? == "2"))?;
    for node in lab.nodes() {
        assert_says(&lab.sql(&node, "show primary_conninfo")?, &[demand])?;
    }
    let plain = format!(
        "runuser -u postgres -- psql -w 'host={primary} user=replicator dbname=postgres sslmode=disable' -c ''"
    );
    says(lab, &standby, &plain, 2, &["rejects connection"])
}

/// A server that demands client certificates; then a switchover, a fetch, a rewind, a clone, and new secrets.
pub(super) fn from_the_start(lab: &Lab) -> Verdict {
    let ([prepare], [renew], [password]) =
        (examples(PAGE, "A new cluster")?, examples(PAGE, "Renewing")?, examples(PAGE, "Changing")?);
    install_packages(lab, "postgresql pacemaker pcs")?;
    says(lab, "srv1", AUTHORITY, 0, &[])?;
    issue_certificates(lab)?;
    refuse_mistakes(lab)?;
    let Some((first, rest)) = prepare.split_once("\n\n") else { return unexpected(prepare) };
    type_in(lab, first, "")?;
    says(lab, "srv2", "pgbaton node prepare --from srv1", 107, &["valid client certificate"])?;
    type_in(lab, rest, "")?;
    let [_, create] = last_steps()?;
    type_in(lab, &create, "")?;
    assert_is_well(lab)?;
    assert_is_encrypted(lab)?;
    let_the_client_in(lab)?;
    lab.expect("srv1", "pgbaton hba add --first --yes 'host all client all trust'", &[0])?;

    let client = lab.patient_client()?;
    let errors = || client.look(|history| history.text().lines().count() - history.acks.len());
    let before = errors();
    issue_certificates(lab)?;
    type_in(lab, renew, "")?;
    let served = "openssl s_client -starttls postgres -connect srv1:5432 </dev/null 2>/dev/null | openssl x509";
    says(lab, "srv1", &format!("diff <({served}) srv1.crt"), 0, &[])?;
    type_in(lab, password, "another\nanother")?;
    lab.flush_disks();
    client.wait_for_rows(50)?;
    if errors() != before {
        return unexpected(format!("a commit has failed: {}", client.look(|history| history.last_error().to_owned())));
    }
    lab.expect("srv1", "pgbaton switchover --to srv2 --yes", &[0])?;
    assert_is_encrypted(lab)?;
    lab.finish(client)?;

    fetch_and_rewind(lab)?;
    lab.expect("srv1", "pgbaton reinit srv3 --yes", &[0])?;
    assert_is_encrypted(lab)
}

fn refuse_mistakes(lab: &Lab) -> Verdict {
    let prepare = "pgbaton node prepare --address 192.0.2.100";
    let with = |certificate: &str, key: &str, authority: &str| {
        format!("{prepare} --tls-cert {certificate}.crt --tls-key {key}.key --tls-ca {authority}.crt")
    };
    says(lab, "srv1", &format!("{ISSUE}\nissue bare DNS:srv1"), 0, &[])?;
    says(lab, "srv1", &with("bare", "bare", "ca"), 107, &["not valid for 192.0.2.100"])?;
    says(lab, "srv1", &with("srv1", "bare", "ca"), 107, &["bare.key is not the key of srv1.crt"])?;
    says(lab, "srv1", &with("srv1", "srv1", "bare"), 107, &["no valid server certificate by bare.crt"])?;
    says(lab, "srv1", "install -m 644 ca.crt /etc/ssl/certs/$(openssl x509 -hash -noout -in ca.crt).0", 0, &[])?;
    says(lab, "srv1", &with("srv1", "srv1", "bare"), 107, &["no valid server certificate by bare.crt"])?;
    says(lab, "srv1", "runuser -u postgres -- ln -s /etc/shadow /var/lib/postgresql/planted.crt", 0, &[])?;
    says(lab, "srv1", &with("srv1", "srv1", "/var/lib/postgresql/planted"), 107, &["postgres can replace it"])?;
    everywhere(lab, "install -m 644 ca.crt /etc/ssl/clients.crt")?;
    let demand = "cd /etc/postgresql/*/main; echo 'hostssl all all all cert' >>pg_hba.conf
        echo \"ssl_ca_file = '/etc/ssl/clients.crt'\" >>postgresql.conf; systemctl reload postgresql@*-main";
    says(lab, "srv1", demand, 0, &[])?;
    says(lab, "srv1", prepare, 107, &["demands a client certificate"])
}

/// srv1 is promoted with WAL that only srv3 has, and srv2 returns with WAL that nobody has.
fn fetch_and_rewind(lab: &Lab) -> Verdict {
    lab.wait_until_all_in_sync(Rule::Any(1))?;
    lab.expect("srv1", "pcs resource ban pgsql-clone srv3 --promoted", &[0])?;
    let suspend = "pkill -STOP -f 'walsender replicator 192.0.2.1'";
    lab.expect("srv2", &suspend.replace(".1'", ".11'"), &[0])?;
    lab.sql("srv2", "create table fetched as select 1 as n")?;
    lab.expect("srv2", suspend, &[0])?;
    lab.sql("srv2", "set synchronous_commit = local; create table diverged as select 1 as n")?;
    lab.stays_off_after_fencing("srv2")?;
    lab.power_off("srv2")?;
    lab.wait_for_primary_on("srv1")?;
    assert_says(&lab.sql("srv1", "table fetched")?, &["1"])?;
    lab.boots_after_fencing("srv2")?;
    lab.power_on("srv2")?;
    lab.clear_moves()?;
    assert_is_encrypted(lab)?;
    assert_says(&lab.expect("srv2", "pgbaton kept list", &[0])?, &["WAL beyond"])
}

/// In a cluster that has no TLS, and keeps its configuration in the data directory.
pub(super) fn switch_on(lab: &Lab) -> Verdict {
    let [steps] = examples(PAGE, "Enabling TLS")?;
    lab.wait_for_findings("srv1", &["replication-tls", "in plain text"])?;
    says(lab, "srv1", AUTHORITY, 0, &[])?;
    issue_certificates(lab)?;
    type_in(lab, steps, "")?;
    assert_is_encrypted(lab)?;
    lab.wait_for_grade("srv1", &["replication-tls"], "ok")?;

    // Nothing in its data directory tells how to log in.
    let (standby, data) = (lab.a_standby()?, lab.sql("srv1", "show data_directory")?);
    lab.standby_mode(&standby, true)?;
    lab.wait_until_idle()?;
    says(lab, &standby, &format!("rm -r {data} /var/lib/archive/pgbackrest/backup/main/*F"), 0, &[])?;
    lab.standby_mode(&standby, false)?;
    assert_is_encrypted(lab)
}
