//! Servers that run, and that clients or other nodes cannot use.

use std::time::Duration;

use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::harness::sites::demand;
use crate::harness::sync::Rule;
use crate::scenario::Verdict;
use crate::wait;

const LIMIT: Duration = Duration::from_secs(120);
const ROWS: usize = 50;

/// The selectors of `tc` for incoming and outgoing packets.
type Packets = [&'static str; 2];
const OF_POSTGRESQL: Packets = ["ip dport 5432 0xffff", "ip sport 5432 0xffff"];
const OF_THE_CLIENTS_NETWORK: Packets = ["ip src 192.0.2.0/24", "ip dst 192.0.2.0/24"];

/// The node drops these packets during the story.
fn while_dropping(lab: &Lab, node: &str, [incoming, outgoing]: Packets, story: impl FnOnce() -> Verdict) -> Verdict {
    let drop = "action mirred egress redirect dev sink0";
    let firewall = format!(
        "set -e; ip link add sink0 type veth peer name sink1; ip link set sink0 up; ip link set sink1 up
        tc qdisc add dev eth0 clsact
        tc filter add dev eth0 ingress protocol ip u32 match {incoming} {drop}
        tc filter add dev eth0 egress protocol ip u32 match {outgoing} {drop}"
    );
    lab.expect(node, &firewall, &[0])?;
    let verdict = story();
    lab.expect(node, "tc qdisc del dev eth0 clsact; ip link del sink0", &[0])?;
    verdict
}

fn says(lab: &Lab, node: &str, line: &str, code: i32, phrases: &[&str]) -> Verdict {
    assert_says(&lab.expect(node, line, &[code])?, phrases)
}

fn comes_to_say(lab: &Lab, node: &str, line: &str, code: i32, phrases: &[&str]) -> Verdict {
    wait::until_true(line, LIMIT, || says(lab, node, line, code, phrases).map(|()| true))
}

fn await_unreachable_primary(lab: &Lab) -> Verdict {
    let phrases = ["CANNOT BE REACHED, 0 of 2", "cannot connect to port 5432 of the primary"];
    lab.nodes().iter().try_for_each(|node| comes_to_say(lab, node, "pgbaton status", 1, &phrases))
}

/// The command that `status` prints moves the role, although the primary has written statistics since.
pub(crate) fn primary_without_new_commits(lab: &Lab) -> Verdict {
    let [old, here, _] = &lab.cast()?;
    lab.use_sync(Rule::Any(1), &[("sync", "on")])?;
    lab.insert_rows(old, ROWS)?;
    let count = "select count(*) from lab.rows";
    let rows = lab.sql(old, count)?;
    lab.sql(old, "checkpoint")?;
    lab.wait_until_all_caught_up()?;
    while_dropping(lab, old, OF_POSTGRESQL, || {
        await_unreachable_primary(lab)?;
        lab.sql(old, "set synchronous_commit = local; analyze lab.rows")?;
        says(lab, here, "pgbaton switchover --yes", 107, &[&format!("run this command on {old}")])?;
        says(lab, old, "pgbaton restart --in-place --yes $HOSTNAME", 107, &["[unreachable"])?;
        let issue = lab.wait_for_issue(here, "unreachable", &[])?;
        demand(issue["command"] == "pgbaton switchover" && issue["run_on"] == **old, issue.to_string())?;
        says(lab, old, "pgbaton switchover --yes", 0, &["no client has committed since"])?;
        let new = lab.wait_for_another_primary(old)?;
        demand(lab.sql(&new, count)? == rows, "rows are lost")?;
        let client = lab.writing_client()?;
        client.wait_for_rows(ROWS)?;
        client.stop()?.assert_nothing_lost()
    })?;
    lab.wait_for_full_strength_within(LIMIT)?;
    lab.assert_no_failures()
}

/// A client on the primary's node has committed, so the printed commands lead to `accept-loss`.
pub(crate) fn primary_with_new_commits(lab: &Lab) -> Verdict {
    let [old, here, _] = &lab.cast()?;
    while_dropping(lab, old, OF_POSTGRESQL, || {
        lab.insert_rows(old, 1)?;
        await_unreachable_primary(lab)?;
        let refusal = lab.expect(old, "pgbaton switchover --yes", &[107])?;
        assert_says(&refusal, &["lacks", "of the commits on"])?;
        let ban = refusal.split("next: ").nth(1).unwrap_or("false").replace('\n', " ");
        lab.expect(old, &format!("{ban} >&2"), &[0])?;
        for node in [here, old] {
            comes_to_say(lab, node, "pgbaton explain", 1, &[&format!("no WAL can be fetched from {old}")])?;
            let first = &lab.json(node, "status")?["issues"][0];
            demand(first["command"] == "pgbaton accept-loss --dry-run", first.to_string())?;
            let price = ["repair the network or firewall", &format!("whatever only {old} has: at least")];
            comes_to_say(lab, node, "pgbaton accept-loss --dry-run", 0, &price)?;
        }
        says(lab, here, "pgbaton accept-loss --yes", 0, &["MAY BE LOST", "clients can write on"])?;
        lab.wait_for_another_primary(old).map(drop)
    })?;
    lab.clear_moves()?;
    lab.wait_for_full_strength_within(LIMIT)?;
    lab.assert_no_failures()
}

/// The standby streams, and cannot try its own port.
pub(crate) fn standby(lab: &Lab) -> Verdict {
    let [primary, target, _] = &lab.cast()?;
    lab.wait_until_all_is_well(target)?;
    let (server, client) = (lab.server_of(primary)?, lab.writing_client()?);
    let switchover = format!("pgbaton switchover --to {target} --yes");
    while_dropping(lab, target, OF_POSTGRESQL, || {
        // No two monitors have seen that yet.
        says(lab, target, &switchover, 1, &["taken back", "[unreachable]"])?;
        for node in lab.nodes() {
            says(lab, &node, &switchover, 107, &["[unreachable"])?;
        }
        lab.ask_for_switchover_to(target)?;
        lab.watch("the same primary", Duration::from_secs(25), |state| state.promoted == [primary.clone()])?;
        lab.clear_moves()
    })?;
    lab.wait_until_all_is_well(target)?;
    lab.assert_undisturbed(primary, &server, &client.stop()?)
}

/// Corosync goes on by its own link, and `pcs-examples/client-network.sh` moves the role.
pub(crate) fn clients_network_lost(lab: &Lab) -> Verdict {
    const OWN_LINK: &str = r"sed -i -e 's/ring0_addr: 192.0.2\(.*\)/&\n ring1_addr: 198.51.100\1/' \
        -e 's/^totem {/&\n interface {\n linknumber: 1\n knet_link_priority: 9\n }/' /etc/corosync/corosync.conf
        ip address add 198.51.100.$(hostname -i | cut -d. -f4)/24 dev eth0";
    let [old, here, _] = &lab.cast()?;
    let boots = lab.boots();
    let (mut hosts, mut addresses) = (String::new(), String::new());
    for node in lab.nodes() {
        lab.expect(&node, OWN_LINK, &[0])?;
        let address = &lab.plan.node(&node)?.address;
        hosts += &format!("{address} ");
        addresses += &format!("{node}={} ", address.replace("192.0.2", "198.51.100"));
    }
    lab.expect(here, "corosync-cfgtool -R", &[0])?;
    lab.wait_for_grade(old, &["links"], "ok")?;
    // The lab has no gateway, and the loss of that alone must move nothing.
    let example = "/usr/share/doc/resource-agents-pgbaton/pcs-examples/client-network.sh";
    lab.expect(here, &format!("HOSTS='{hosts}192.0.2.1' COROSYNC_ADDRESSES='{addresses}' {example} >&2"), &[0])?;
    lab.wait_until_idle()?;
    lab.wait_until_all_is_well(here)?;
    lab.assert_primary(old)?;

    let client = lab.writing_client()?;
    client.wait_for_rows(ROWS)?;
    while_dropping(lab, old, OF_THE_CLIENTS_NETWORK, || {
        lab.sql(old, "create table only_here ()")?;
        lab.wait_until("another primary", LIMIT, |state| state.promoted.iter().any(|node| node != old))?;
        let new = lab.wait_for_another_primary(old)?;
        lab.sql(&new, "drop table only_here")?;
        client.wait_for_rows(ROWS)
    })?;
    lab.wait_until_all_is_well(here)?;
    // The rule holds until the dampening is over.
    comes_to_say(lab, here, &format!("pgbaton switchover --to {old} --dry-run"), 0, &[])?;
    lab.expect(here, &format!("pgbaton switchover --to {old} --yes"), &[0])?;
    client.stop()?.assert_nothing_lost()?;
    lab.assert_nobody_fenced(&boots)?;
    lab.assert_no_failures()
}

pub(crate) fn writes_that_would_fail(lab: &Lab) -> Verdict {
    let [primary, standby, _] = &lab.cast()?;
    let both_say = |code, phrases: &[&str]| {
        [primary, standby].iter().try_for_each(|node| comes_to_say(lab, node, "pgbaton status", code, phrases))
    };
    let alter = |what: &str| lab.sql(primary, &format!("begin read write; alter {what}; commit"));
    lab.configure(primary, "default_transaction_read_only = on")?;
    both_say(1, &["is READ-ONLY", "[read-only]"])?;
    alter("role client set default_transaction_read_only = off")?;
    both_say(0, &["takes writes"])?;
    alter("role client reset default_transaction_read_only")?;
    lab.configure(primary, "")?;
    alter("role replicator set default_transaction_read_only = on")?;
    both_say(0, &["takes writes"])?;
    alter("role replicator reset default_transaction_read_only")?;

    let connections = lab.take_all_connections(primary)?;
    comes_to_say(lab, standby, "pgbaton status", 1, &["NO FREE CONNECTION", "[no-connections]"])?;
    connections.give_back()?;
    both_say(0, &["takes writes"])
}

/// `psql` takes longer to start than the commands wait, as on a busy node. The agents have the real one.
pub(crate) fn slow_answers(lab: &Lab) -> Verdict {
    const SLOWLY: &str = r#"psql=$(crm_resource -r pgsql -g bindir)/psql; cp "$psql" "$psql.real"
        printf '#!/bin/sh\nsleep 7 >&- 2>&-; exec "$0.real" "$@"\n' >"$psql.slow"; chmod +x "$psql.slow"
        unshare -m sh -c 'mount --bind "$0.slow" "$0" && pgbaton "$@"' "$psql""#;
    let here = &lab.a_standby()?;
    lab.wait_until_all_is_well(here)?;
    says(lab, here, &format!("{SLOWLY} status --timeout 8"), 1, &["not known to take writes", "may just be busy"])?;
    says(lab, here, &format!("{SLOWLY} doctor --timeout 16"), 112, &["0 errors", "ran out of time"])?;
    says(lab, here, &format!("{SLOWLY} status --timeout 30s"), 0, &["takes writes"])?;
    // For some seconds this node is too busy even to read the credentials for its questions.
    const BUSY: &str = r#"server=$(crm_resource -r pgsql -g bindir)/postgres; cp "$server" "$server.real"
        printf '#!/bin/sh\n[ $(date +%%s) -gt %s ] || sleep 7 >&- 2>&-; exec "$0.real" "$@"\n' \
            $(($(date +%s) + 4)) >"$server.slow"; chmod +x "$server.slow"
        unshare -m sh -c 'mount --bind "$0.slow" "$0" && pgbaton "$@"' "$server""#;
    says(lab, here, &format!("{BUSY} switchover --to {here} --dry-run"), 0, &["streams; behind:"])
}

/// The last primary returns between the decision and the promotion.
pub(crate) fn loss_that_does_not_happen(lab: &Lab) -> Verdict {
    let [old, one, other] = &lab.cast()?;
    let in_standby_mode = |nodes: &[&String], is_on| {
        nodes.iter().try_for_each(|node| lab.standby_mode(node, is_on))?;
        lab.wait_until_idle()
    };
    in_standby_mode(&[one, other], true)?;
    lab.sql(old, "create table alone ()")?;
    in_standby_mode(&[old], true)?;
    lab.standby_mode(one, false)?;
    lab.standby_mode(other, false)?;
    let keep = format!("to keep it whole, first: crm_standby --node {old} --update on");
    comes_to_say(lab, one, "pgbaton accept-loss --dry-run", 0, &["it is rewound or cloned", &keep])?;
    lab.set_property("transition-delay", "10s")?;
    let race = format!(
        "pgbaton accept-loss --yes >/run/said &
        until grep -q 'gave up' /run/said || ! kill -0 $!; do sleep 0.05; done
        crm_standby --node {old} --delete; crm_attribute --name transition-delay --update 0s; wait $! && cat /run/said"
    );
    says(lab, one, &race, 0, &["nothing was lost"])?;
    lab.sql(&lab.primary()?, "drop table alone")?;
    let entry = lab.json(one, "history")?["overruled"][0].to_string();
    demand(entry.contains("nothing was lost") && !entry.contains("surviving"), entry)
}
