//! `pgbaton report` on a node that has a secret in every place that can hold one.

use std::slice;
use std::time::Duration;

use crate::error::Result;
use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::harness::sites::demand;
use crate::scenario::Verdict;
use crate::wait;

/// More than three monitors of a standby.
const STATES_LIMIT: Duration = Duration::from_secs(45);
/// Each secret begins with `hush`.
const IN_THE_CLUSTER: &str = r#"set -e
    pcs resource create other ocf:pacemaker:Dummy passwd=hush01 fake=hush02-has-no-name description=hush03 --force
    pcs resource update other passwd=hush04 fake=hush05-has-no-name meta resource-stickiness=1
    crm_attribute --type nodes --node "$(uname -n)" --name bmc_password --update hush06
    attrd_updater --name api_token --update hush07
    attrd_updater --name api_token --update hush21
    pcs alert create id=hook path=/bin/true options url=https://hooks.example.org/hush08
    pcs alert recipient add hook value=hush09@example.org
    pcs resource update pgsql clone_command='fetch -u me:hush10 %p'
    pgbaton settings set "archive_cleanup_command=true hush11" "shop.licence=hush12" --yes
    pgbaton settings set "archive_cleanup_command=true hush13" --yes
    pgbaton switchover --yes --reason 'password=hush14'
    echo '*:*:*:app:hush15' >>~postgres/.pgpass"#;

const IN_THE_DATABASE: [&str; 6] = [
    "create role app password\n'hush16' nonsense",
    "alter system set archive_command = 'put -k hush17'",
    "alter system set ssl_passphrase_command to 'echo hush18'",
    "select pg_reload_conf()",
    "create subscription s connection 'host=/nowhere password=hush19' publication p",
    "select 'postgresql://app:hush20@db/shop, and hush15, a row'::int",
];

pub(crate) fn without_secrets(lab: &Lab) -> Verdict {
    let here = &lab.a_standby()?;
    let planted = lab.type_in(here, &IN_THE_CLUSTER.replace("switchover", &format!("switchover --to {here}")))?;
    demand(planted.code == 0, format!("{planted:#?}"))?;
    // Most are meant to fail, so that the server logs them.
    IN_THE_DATABASE.iter().for_each(|statement| drop(lab.sql(here, statement)));
    lab.wait_until_idle()?;
    let places = format!("/var/log /var/lib/pacemaker/cib/cib.xml {}/log", lab.plan.pgdata().display());
    let found = lab.expect(here, &format!("grep -rhoE 'hush[0-9]+' {places} | sort -u"), &[0])?;
    demand(found.lines().count() >= 18, format!("too few secrets have reached the logs and the CIB: {found}"))?;

    let epoch = lab.cib()?.epoch;
    let files = unpacked_report(lab, here, "")?;
    demand(lab.cib()?.epoch == epoch, "the report has changed the CIB")?;
    let wanted = "README.txt cib.xml versions.txt crm_mon.txt pgbaton.log pacemaker.log pacemaker-detail.log pgsql/status.txt \
                  pgsql/explain.txt pgsql/doctor.txt pgsql/history.txt pgsql/pg_controldata.txt pgsql/postgresql.log";
    assert_says(&files, &Vec::from_iter(wanted.split_whitespace()))?;
    let has = |file: &str, words: &str| lab.expect(here, &format!("grep -q '{words}' /tmp/report/{file}"), &[0]);
    has("pgsql/postgresql*.log", "selected new timeline ID")?;
    lab.expect(here, "grep -r 'a row' /tmp/report", &[1])?;
    has("pgbaton.log", "election of")?;
    has("README.txt", "without rows or queries")?;
    has("pgsql/status.txt", "takes writes")?;
    let saved = "--cib /tmp/report/cib.xml";
    assert_status_of_saved_cib(lab, here)?;
    let explain = format!("explain --if-lost {}", lab.a_standby()?);
    let (live, from_file) = (lab.json(here, &explain)?, lab.json(here, &format!("{explain} {saved}"))?);
    demand(live["plan"] == from_file["plan"] && from_file["primary"] == **here, format!("{live}\n{from_file}"))?;

    unpacked_report(lab, here, "--full-server-log")?;
    has("pgsql/postgresql*.log", "a row")?;
    has("README.txt", "may quote rows")?;

    assert_says(&lab.expect(here, "pgbaton report -o /tmp/report.tgz", &[1])?, &["already exists"])?;
    wait::until_true("the standbys' states", STATES_LIMIT, || {
        let state = lab.state()?;
        Ok(state.unpromoted.iter().all(|node| state.words.get(node).is_some_and(|words| words == "streaming")))
    })?;
    let earlier = unpacked_report(lab, here, "--since 30h --until 20h")?;
    demand(!earlier.contains("pgbaton.log"), format!("it has logs of another time: {earlier}"))?;
    assert_says(&lab.expect(here, &format!("pgbaton status {saved}"), &[0])?, &["2 of 2 standbys stream"])?;
    let for_sos =
        "grep -v '^#' /etc/sos/extras.d/pgbaton | sh >/tmp/sos && grep -c '^==== ' /tmp/sos && ! grep hush /tmp/sos";
    lab.expect(here, for_sos, &[0])?;

    lab.stop_services(slice::from_ref(here))?;
    assert_says(&unpacked_report(lab, here, "")?, &["cib.xml", "pgsql/history.txt", "pgsql/pg_controldata.txt"])?;
    has("pgsql/status.txt", "does not run on this node").map(drop)
}

/// So soon after the switchover, the old primary may not have published its new state. The file tells which answer is true.
fn assert_status_of_saved_cib(lab: &Lab, primary: &str) -> Verdict {
    let count = format!("count(//node_state[@uname!='{primary}']//nvpair[@name='pgsql-state'][@value='streaming'])");
    let streaming = lab.run(primary, &["xmllint", "--xpath", &count, "/tmp/report/cib.xml"])?;
    let (code, words) =
        if streaming.trim() == "2" { (0, "2 of 2 standbys stream") } else { (1, "is not known yet to stream") };
    let status = lab.expect(primary, "pgbaton status --cib /tmp/report/cib.xml", &[code])?;
    assert_says(&status, &[&format!("{primary} is promoted"), words])?;
    demand(!status.contains("does not stream"), status)
}

/// Writes a report, which must be private and without secrets. Returns its files.
fn unpacked_report(lab: &Lab, node: &str, options: &str) -> Result<String> {
    lab.expect(node, &format!("rm -rf /tmp/report*; pgbaton report -o /tmp/report.tgz {options}"), &[0])?;
    assert_says(&lab.expect(node, "stat -c '%a %U' /tmp/report.tgz", &[0])?, &["600 root"])?;
    lab.expect(node, "mkdir /tmp/report && tar -xzf /tmp/report.tgz -C /tmp/report --strip-components=1", &[0])?;
    let leaks = lab.type_in(node, "grep -r hush /tmp/report")?.stdout;
    demand(leaks.is_empty(), leaks)?;
    lab.expect(node, "cd /tmp/report && find -type f", &[0])
}
