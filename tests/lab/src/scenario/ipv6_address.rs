//! A cluster that `create` makes with an IPv6 address moves it as quickly as an IPv4 one.

use std::time::Duration;

use super::Verdict;
use super::readme_from_bare_machines::{install, last_steps, let_the_client_in, type_in};
use super::setup::everywhere;
use crate::error::{Result, unexpected};
use crate::harness::Lab;
use crate::wait;

const ADDRESS: &str = "2001:db8::100";
const LIMIT: Duration = Duration::from_secs(90);

/// Commits through the address until `/run/enough` exists, and prints the longest time between two commits.
const CLIENT: &str = r#"import os, sys, time, psycopg2
last, longest, link = None, 0, None
while not os.path.exists("/run/enough"):
    try:
        link = link or psycopg2.connect(host=sys.argv[1], user="client", dbname="postgres", connect_timeout=2, tcp_user_timeout=200)
        link.cursor().execute("insert into lab.rows values (6, 0)")
        link.commit()
        longest, last = max(longest, time.time() - (last or time.time())), time.time()
    except psycopg2.Error:
        link = None
    time.sleep(0.02)
print(round(max(longest, time.time() - last) * 1000))"#;

pub(super) fn from_creation_to_a_switchover(lab: &Lab) -> Verdict {
    install(lab)?;
    everywhere(lab, "apt-get install -y postgresql pcs fence-agents")?;
    for (number, node) in (11..).zip(lab.nodes()) {
        lab.expect(&node, &format!("ip address add 2001:db8::{number}/64 dev eth0 nodad"), &[0])?;
    }
    let [copy, create] = last_steps()?;
    type_in(lab, &format!("# On srv1:\npgbaton node prepare --address {ADDRESS} --yes\n\n{copy}\n\n{create}"), "")?;
    lab.expect("srv1", "pgbaton status >&2", &[0, 1])?;
    let_the_client_in(lab)?;

    let as_created = outage_of_switchover(lab, "srv2")?;
    let remove =
        "crm_resource -r pgsql-vip --delete-parameter nodad; crm_resource -r pgsql-vip --delete-parameter arp_bg";
    lab.expect("srv1", &format!("{{ {remove}; crm_resource --wait; }} >&2"), &[0])?;
    let with_defaults = outage_of_switchover(lab, "srv1")?;
    lab.remark(format!("outage {as_created} ms, and {with_defaults} ms with the defaults of IPaddr2"));
    lab.cure("srv1", &["note speed the IPv6 address pgsql-vip lacks nodad and arp_bg"])?;
    lab.declare_wreck("the lab knows only its IPv4 address");
    // The detection of duplicates alone takes a second.
    if as_created + 500 < with_defaults { Ok(()) } else { unexpected("the address of `create` moves no faster") }
}

/// In milliseconds, as a client on srv3 sees it.
fn outage_of_switchover(lab: &Lab, to: &str) -> Result<u64> {
    let is_ready =
        || Ok(lab.type_in("srv3", &format!("pgbaton status && pgbaton switchover --dry-run --to {to}"))?.code == 0);
    wait::until_true("a cluster that can switch over", LIMIT, is_ready)?;
    let script = r#"rm -f /run/enough; python3 -c "$0" "$1" & sleep 2; pgbaton switchover --yes --to "$2" >&2; moved=$?
        sleep 2; touch /run/enough; wait $! && exit $moved"#;
    let told = lab.try_run("srv3", &["bash", "-c", script, CLIENT, ADDRESS, to], LIMIT)?;
    match told.stdout.trim().parse() {
        Ok(ms) if told.code == 0 => Ok(ms),
        _ => unexpected(format!("the switchover or its client has failed:\n{}", told.stderr)),
    }
}
