//! The sections of `docs/applications.md` on reads and on a delayed standby, typed as they stand.

use std::time::Duration;

use crate::error::{Result, unexpected};
use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::harness::sync::Rule;
use crate::scenario::Verdict;
use crate::wait::{self, Seen};

const PAGE: &str = include_str!("../../../../docs/applications.md");
const LIMIT: Duration = Duration::from_secs(90);
const READ_ADDRESS: &str = "192.0.2.99";
const REFUSED: i32 = 107;

/// A session that runs a query, and another once the file `go` is there.
const SESSION: &str = "cd /run; rm -f go told; (psql -XAt -h 192.0.2.99 -U postgres -c \"select 'connected'\" \
    -c '\\! until test -e go; do sleep 0.1; done' -c 'select 2'; echo ended) >told 2>&1 </dev/null &";

/// Types the page's first example with these words.
fn type_example(lab: &Lab, node: &str, words: &str) -> Result<String> {
    let mut examples = PAGE.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next());
    match examples.find(|example| example.contains(words)) {
        Some(example) => lab.expect(node, &format!("set -e; exec >&2\n{example}"), &[0]),
        None => unexpected(format!("the page has no example with '{words}'")),
    }
}

fn holders(lab: &Lab) -> Result<Vec<String>> {
    let mut holders = Vec::new();
    for node in lab.nodes() {
        if lab.has_power(&node)? && !lab.run(&node, &["ip", "-o", "address", "show", "to", READ_ADDRESS])?.is_empty() {
            holders.push(node);
        }
    }
    Ok(holders)
}

fn wait_for_address_on(lab: &Lab, nodes: &[&String]) -> Verdict {
    wait::until(&format!("the address for reads on {nodes:?}"), LIMIT, || {
        let holders = holders(lab)?;
        let is_there = holders.iter().eq(nodes.iter().copied());
        Ok(if is_there { Seen::Yes(()) } else { Seen::NotYet(format!("it is on {holders:?}")) })
    })
}

fn wait_until_told(lab: &Lab, node: &str, words: &str) -> Result<String> {
    wait::until(&format!("'{words}' from the session"), LIMIT, || {
        let told = lab.run(node, &["cat", "/run/told"])?;
        Ok(if told.contains(words) { Seen::Yes(told) } else { Seen::NotYet(told) })
    })
}

pub(crate) fn address(lab: &Lab) -> Verdict {
    let [primary, one, other] = lab.cast()?;
    type_example(lab, &primary, "maxlag=")?;
    lab.wait_until_idle()?;
    lab.wait_for_full_strength()?;
    type_example(lab, &primary, "read-address.sh")?;
    wait::until_true("the address for reads", LIMIT, || Ok(!holders(lab)?.is_empty()))?;
    let (first, second) = if holders(lab)?.contains(&one) { (one, other) } else { (other, one) };
    assert_says(&type_example(lab, &primary, "connect_timeout")?, &["192.0.2.99 | t"])?;
    lab.assert_doctor_is_content()?;

    // Replay falls behind, while the stream goes on.
    lab.expect(&primary, SESSION, &[0])?;
    wait_until_told(lab, &primary, "connected")?;
    lab.configure(&first, "recovery_min_apply_delay = 1h")?;
    lab.sql(&primary, "create table orders ()")?;
    lab.write_wal(&primary, 80)?;
    lab.wait_for_words(&first, "catching up")?;
    wait_for_address_on(lab, &[&second])?;
    lab.run(&primary, &["touch", "/run/go"])?;
    assert_says(&wait_until_told(lab, &primary, "ended")?, &["server closed the connection unexpectedly"])?;

    // The other one receives nothing, and cannot know that.
    let sender =
        lab.sql(&primary, &format!("select pid from pg_stat_replication where application_name = '{second}'"))?;
    lab.run(&primary, &["kill", "-STOP", sender.trim()])?;
    lab.write_wal(&primary, 32)?;
    wait_for_address_on(lab, &[&primary])?;
    assert_says(&type_example(lab, &primary, "connect_timeout")?, &["192.0.2.99 | f"])?;
    lab.run(&primary, &["kill", "-CONT", sender.trim()])?;
    wait_for_address_on(lab, &[&second])?;

    // No standby qualifies right after this switchover.
    lab.wait_until_idle()?;
    lab.expect(&primary, &format!("pgbaton switchover --to {second} --yes"), &[0])?;
    wait_for_address_on(lab, &[&primary])?;

    lab.configure(&first, "")?;
    lab.wait_for_words(&first, "streaming")?;
    lab.assert_no_failures()?;
    lab.expect(&primary, &format!("pcs resource ban pgsql-clone {primary} >&2"), &[0])?;
    wait_for_address_on(lab, &[&first])?;
    lab.clear_moves()
}

pub(crate) fn delayed_standby(lab: &Lab) -> Verdict {
    let [primary, standby, delayed] = lab.cast()?;
    let count = |node: &str| lab.sql(node, "select count(*) from orders").map(|count| count.trim().to_owned());
    let assert_orders = |node: &str, wanted: &str| match count(node)? {
        found if found == wanted => Ok(()),
        found => unexpected(format!("{node} has {found} orders, not {wanted}")),
    };
    lab.use_sync(Rule::Any(1), &[("sync", "on")])?;
    lab.sql(&primary, "create table orders (n int primary key); insert into orders select generate_series(1, 100)")?;
    lab.sql(&primary, "create table emptied as select 1 as n")?;
    lab.wait_until_all_caught_up()?;

    let refusal =
        lab.expect(&primary, "/usr/share/doc/resource-agents-pgbaton/pcs-examples/delayed-standby.sh", &[1])?;
    assert_says(&refusal, &["is the primary"])?;
    type_example(lab, &delayed, "delayed-standby.sh")?;
    type_example(lab, &primary, "read-address.sh")?;
    wait_for_address_on(lab, &[&standby])?;
    lab.wait_for_sync(Rule::Any(1), &[&primary, &standby])?;
    lab.assert_doctor_is_content()?;
    lab.expect(&primary, &format!("pgbaton switchover --to {delayed} --yes"), &[REFUSED])?;

    // The page warns of this lock. It needs all earlier commits replayed, and the change of `sync` has made one.
    lab.sql(&delayed, "alter system set recovery_min_apply_delay = 0")?;
    lab.sql(&delayed, "select pg_reload_conf()")?;
    lab.sql(&primary, "analyze")?;
    lab.wait_until_all_caught_up()?;
    type_example(lab, &delayed, "delayed-standby.sh")?;
    lab.sql(&primary, "truncate emptied")?;
    let read = "runuser -u postgres -- psql -X -c 'set lock_timeout = 100' -c 'table emptied' >&2";
    wait::until_true("the lock", LIMIT, || Ok(lab.type_in(&delayed, read)?.stderr.contains("lock timeout")))?;

    lab.sql(&primary, "delete from orders where n > 40")?;
    assert_orders(&primary, "40")?;
    type_example(lab, &delayed, "pg_wal_replay_pause")?;
    assert_orders(&primary, "100")?;

    // The delay outlasts a change of the primary, and the node is passed over in it.
    lab.sql(&primary, "delete from orders where n > 70")?;
    lab.wait_until_idle()?;
    lab.expect(&primary, "pgbaton switchover --yes", &[0])?;
    lab.assert_primary(&standby)?;
    wait_for_address_on(lab, &[&primary])?;
    lab.wait_for_words(&delayed, "not streaming")?;
    lab.wait_for_sync(Rule::Any(1), &[&primary, &standby])?;
    lab.power_off(&standby)?;
    lab.wait_for_primary_on(&primary)?;
    assert_orders(&primary, "70")?;
    assert_orders(&delayed, "100")?;
    lab.power_on(&standby)?;

    type_example(lab, &delayed, "alter system reset")?;
    lab.wait_for_full_strength()?;
    wait::until_true("the replay of the deletion", LIMIT, || Ok(count(&delayed)? == "70"))?;
    lab.wait_until_all_in_sync(Rule::Any(1))
}
