//! The profile `shared`: a cluster and machines that are not pgbaton's alone. `LAB_SEED` draws the leftovers and the
//! commands, and `LAB_COMMANDS` says how many.

use std::time::Duration;

use serde_json::Value;

use super::Verdict;
use super::gone_for_good::drawn::number_in;
use super::setup::{everywhere, examples, says};
use crate::campaign::dice::{Dice, Purpose};
use crate::cluster::build::Wish;
use crate::error::{Error, Result, unexpected};
use crate::harness::operator::assert_says;
use crate::harness::{Lab, full_strength};
use crate::profile::{Profile, Shared};
use crate::wait;

const LIMIT: Duration = Duration::from_secs(60);

/// Root's shell, with all that must make no difference.
const SHELL: &str = "umask 077; mkdir -p /root/bin; ln -sf /bin/false /root/bin/cibadmin; cd /root; trap '' CHLD
    PATH=/root/bin CIB_shadow=test CIB_user=nobody PGPORT=1 PGOPTIONS=-x LC_ALL=tr_TR.UTF-8 http_proxy=http://127.0.0.1:9 \
    OCF_RESKEY_CRM_meta_on_node=srv9 exec /usr/sbin/pgbaton";

/// Each of them would end a session, or change a result.
const DEFAULTS_OF_REPLICATOR: [&str; 7] = [
    "statement_timeout = 1",
    "default_transaction_read_only = on",
    "default_transaction_isolation = serializable",
    "local_preload_libraries = missing",
    "exit_on_error = on",
    "quote_all_identifiers = on",
    "search_path = nowhere",
];

/// Each has ids that begin with `left`, or is of a move or ban. `$P` is the primary, `$S` the target of the
/// round, and `$O` the other standby.
const LEFTOVERS: [&str; 15] = [
    "true",
    "defaults 100",
    "defaults INFINITY",
    "constraint \"<rsc_location id='cli-prefer-pgsql-vip' rsc='pgsql-vip' role='Started' node='$P' score='INFINITY'/>\"",
    "crm_resource --ban -r pgsql-vip --node $S",
    "crm_resource --ban -r shop-server --node $S",
    "constraint \"<rsc_location id='left' rsc='shop' node='$P' score='5000'/>\"",
    "constraint \"<rsc_location id='left' rsc-pattern='^shop' score='-INFINITY' node='$S'/>\"",
    "constraint \"<rsc_location id='left' rsc='shop'><rule id='left-rule' score='-INFINITY'>
        <expression id='left-node' attribute='#uname' operation='ne' value='$P'/></rule></rsc_location>\"",
    "constraint \"<rsc_location id='left' rsc='other1' node='$S' score='INFINITY'/>\"
     crm_resource --wait
     constraint \"<rsc_colocation id='left-apart' rsc='pgsql-clone' rsc-role='Promoted' with-rsc='other1' score='-INFINITY'/>\"",
    "cibadmin --modify --scope resources --xml-text \"<group id='shop'><meta_attributes id='left'>
        <nvpair id='left-unmanaged' name='is-managed' value='false'/></meta_attributes></group>\"",
    "attrd_updater --node $S --name 'fail-count-shop-server#start_0' --update INFINITY
     until cibadmin --query | grep -q fail-count-shop-server; do sleep 0.2; done",
    "defaults INFINITY; attrd_updater --node $P --name 'fail-count-shop-files#monitor_10000' --update 1",
    "crm_resource --ban -r pgsql-clone --promoted --node $O; crm_resource --ban -r shop --node $S",
    "crm_resource --ban -r mail --node $S; crm_resource --ban -r other2 --node $P",
];
const FUNCTIONS: &str = r#"set -e
    constraint() { cibadmin --create --scope constraints --xml-text "$1"; }
    defaults() { cibadmin --modify --xml-text "<configuration><rsc_defaults><meta_attributes id='left' score='9'>
        <nvpair id='left-sticks' name='resource-stickiness' value='$1'/></meta_attributes></rsc_defaults></configuration>"; }"#;
const TIDY_UP: &str = r#"cibadmin --delete-all --force --xpath "//*[@id='left' or @id='left-apart' or starts-with(@id, 'cli-')]"
    crm_resource --cleanup -r shop"#;

/// Each command, and whether a repetition finds its work done.
const COMMANDS: [&[(&str, bool)]; 8] = [
    &[("switchover --yes --to $S", true)],
    &[("switchover --yes --to $S", true)],
    &[("switchover --yes", false)],
    &[("node drain $P --yes", true), ("node return $P --yes", true)],
    &[("restart $S --yes", false)],
    &[("settings set --yes work_mem=7MB", true), ("settings unset --yes work_mem", true)],
    &[
        ("hba add --yes 'host a b 198.51.100.0/24 reject'", true),
        ("hba remove --yes 'host a b 198.51.100.0/24 reject'", true),
    ],
    &[("pause --yes", true), ("resume --yes", true)],
];

pub(super) fn prepare(wish: &Wish) -> Result<Lab> {
    full_strength::build_anew(&Wish { profile: Profile { shared: Shared::Yes, ..wish.profile }, ..wish.clone() })
}

pub(super) fn commands(lab: &Lab) -> Verdict {
    let (mut dice, count) =
        (Dice::with(number_in("LAB_SEED")?, Purpose::Commands), number_in::<usize>("LAB_COMMANDS")?);
    for setting in DEFAULTS_OF_REPLICATOR {
        lab.sql(&lab.primary()?, &format!("alter role replicator set {setting}"))?;
    }
    let (mut leftovers, mut refusals) = (Vec::new(), 0);
    for number in 0..count.max(3) {
        if leftovers.is_empty() {
            leftovers.extend(LEFTOVERS);
            dice.shuffle(&mut leftovers);
        }
        let (leftover, commands) = (leftovers.pop().unwrap_or_default(), COMMANDS[dice.index(COMMANDS.len())]);
        let failed = |error| Error::Unexpected(format!("round {number}, {commands:?} after `{leftover}`: {error}"));
        refusals += round(lab, &mut dice, leftover, commands).map_err(failed)?;
    }
    lab.remark(format!("{} rounds, {refusals} refusals whose advice led on", count.max(3)));
    lab.sql(&lab.primary()?, "alter role replicator reset all").map(drop)
}

/// Returns the number of refusals.
fn round(lab: &Lab, dice: &mut Dice, leftover: &str, commands: &[(&str, bool)]) -> Result<usize> {
    let nodes = lab.cast::<3>()?;
    let (primary, target, here) = (&nodes[0], &nodes[1 + dice.index(2)], &nodes[dice.index(3)]);
    let other = if *target == nodes[1] { &nodes[2] } else { &nodes[1] };
    lab.expect(here, &format!("P={primary} S={target} O={other}; {FUNCTIONS}\n{{ {leftover}; }} >&2"), &[0])?;
    lab.wait_until_idle()?;
    let mut refusals = 0;
    for (command, is_done_once) in commands {
        let command = command.replace("$P", primary).replace("$S", target);
        let mut told = typed(lab, here, &command)?;
        while told["exit_code"] == 107 && refusals < 3 {
            follow_advice(lab, here, told["message"].as_str().unwrap_or_default())?;
            (told, refusals) = (typed(lab, here, &command)?, refusals + 1);
        }
        if told["changed"] != true {
            return unexpected(format!("`{command}` has not done its work: {told}"));
        }
        let again = if *is_done_once { typed(lab, here, &command)? } else { continue };
        if again["changed"] != false {
            return unexpected(format!("`{command}` is not content the second time: {again}"));
        }
    }
    lab.wait_until_idle()?;
    let last = lab.primary()?;
    assert_says(&lab.expect(here, "crm_resource --locate -r shop-server", &[0])?, &[&last])?;
    lab.type_in(here, TIDY_UP)?;
    lab.wait_for_full_strength()?;
    lab.wait_until_all_is_well(here)?;
    Ok(refusals)
}

/// The JSON of a command that has ended with 0, or else with an error.
fn typed(lab: &Lab, node: &str, command: &str) -> Result<Value> {
    let output = lab.type_in(node, &format!("{SHELL} --json {command}"))?;
    match serde_json::from_str::<Value>(&output.stdout) {
        Ok(told) if output.code == 0 || told["exit_code"] == output.code => Ok(told),
        _ => unexpected(format!("`{command}` ended with {}:\n{}{}", output.code, output.stdout, output.stderr)),
    }
}

/// `status` must have known the cause beforehand, with the same advice.
fn follow_advice(lab: &Lab, node: &str, refusal: &str) -> Verdict {
    let Some((_, advice)) = refusal.split_once("; next: ") else {
        return unexpected(format!("the refusal has no command: {refusal}"));
    };
    let status = typed_status(lab, node)?;
    if !status["issues"].as_array().into_iter().flatten().any(|issue| issue["command"] == advice) {
        return unexpected(format!("status does not know of '{refusal}': {}", status["issues"]));
    }
    lab.expect(node, &format!("{{ {advice}; }} >&2"), &[0])?;
    // A cleanup is carried out by the nodes, a moment later.
    let is_clean = || Ok(!lab.run(node, &["cibadmin", "--query"])?.contains("fail-count-shop-server"));
    wait::until_true("no fail count", LIMIT, is_clean)?;
    lab.wait_until_idle()
}

fn typed_status(lab: &Lab, node: &str) -> Result<Value> {
    lab.json(node, "status --timeout 20")
}

/// A preference of what follows the primary draws the primary there, and `history` says so.
pub(super) fn unasked_move(lab: &Lab) -> Verdict {
    let [_, next, here] = lab.cast()?;
    let prefer = format!("<rsc_location id='shop-likes-it-there' rsc='shop' node='{next}' score='INFINITY'/>");
    lab.expect(&here, &format!("cibadmin --create --scope constraints --xml-text \"{prefer}\""), &[0])?;
    lab.wait_for_primary_on(&next)?;
    lab.wait_for_full_strength()?;
    wait::until_true("the reason in the history", LIMIT, || {
        Ok(lab.json(&here, "history --last 1")?["promotions"][0]["why"] == "the constraint shop-likes-it-there (shop)")
    })?;
    says(
        lab,
        &here,
        "pgbaton status --timeout 20",
        1,
        &["because of the constraint shop-likes-it-there", "[placement]"],
    )?;
    lab.expect(&here, "pcs constraint delete shop-likes-it-there", &[0]).map(drop)
}

/// A node without an instance must neither hinder a switchover, nor hide what does.
pub(super) fn beside_a_banned_node(lab: &Lab) -> Verdict {
    let [primary, next, away] = &lab.cast()?;
    lab.expect(primary, &format!("crm_resource --ban -r pgsql-clone --node {away} >&2"), &[0])?;
    lab.wait_until_idle()?;
    let ban = format!("crm_resource --ban -r shop-files --node {next} >&2");
    let switchover = format!("pgbaton switchover --yes --to {next}");
    says(lab, primary, &format!("{ban}; {switchover}"), 107, &["because of the constraint cli-ban-shop-files"])?;
    says(lab, primary, &format!("crm_resource --clear -r shop-files; {switchover}"), 0, &[])?;
    lab.clear_moves()
}

/// What would draw the primary back is named while the node is away. Advice that moves the primary loses no data.
pub(super) fn advice_is_safe(lab: &Lab) -> Verdict {
    let [primary, next, _] = &lab.cast()?;
    let likes = format!("<rsc_location id='left' rsc='shop' node='{next}' score='5000'/>");
    lab.expect(primary, &format!("pgbaton node drain {next} --yes >&2; {FUNCTIONS}\nconstraint \"{likes}\""), &[0])?;
    let status = "pgbaton status --timeout 20";
    says(lab, primary, status, 1, &[&format!("primary to {next} when that node is back"), "the constraint left"])?;
    let ban = format!("crm_resource --ban -r shop-files --node {next} >&2");
    lab.expect(primary, &format!("{ban}; pgbaton node return {next} --yes >&2"), &[0])?;
    lab.sql(primary, "create unlogged table cache as select 1 as n")?;
    lab.wait_until_idle()?;
    let issues = typed_status(lab, primary)?["issues"].clone();
    let is_for_ban = |command: &&str| command.contains("cli-ban-shop-files");
    let advice = issues.as_array().into_iter().flatten().filter_map(|it| it["command"].as_str()).find(is_for_ban);
    let Some(advice) = advice else { return unexpected(format!("no advice removes the ban: {issues}")) };
    says(lab, primary, advice, 107, &["unlogged"])?;
    lab.sql(primary, "drop table cache")?;
    says(lab, primary, "pgbaton resume --yes", 0, &[])?;
    lab.wait_for_primary_on(next)?;
    lab.type_in(primary, TIDY_UP)?;
    lab.wait_for_full_strength().map(drop)
}

/// A service that cannot run on a node is named, and not its colocation.
pub(super) fn service_is_not_installed(lab: &Lab) -> Verdict {
    let [primary, next, _] = &lab.cast()?;
    let agent = "/usr/lib/ocf/resource.d/pacemaker/Dummy";
    let probe = format!("crm_resource --refresh -r shop --node {next} >&2; sleep 2; crm_resource --wait");
    lab.expect_failures_of("shop-files", "probe");
    lab.expect_failures_of("shop-server", "probe");
    lab.expect(next, &format!("mv {agent} {agent}.away; {probe}"), &[0])?;
    let refusal = typed(lab, primary, &format!("switchover --yes --to {next}"))?;
    let refusal = refusal["message"].as_str().unwrap_or_default();
    assert_says(refusal, &[&format!("the failures of shop-files on {next} (install")])?;
    lab.expect(next, &format!("mv {agent}.away {agent}"), &[0])?;
    follow_advice(lab, primary, refusal)?;
    says(lab, primary, &format!("pgbaton switchover --yes --to {next}"), 0, &[])
}

/// The manual's recipe lets a database administrator look, and change nothing.
pub(super) fn looking_without_root(lab: &Lab) -> Verdict {
    const PAGE: &str = include_str!("../../../../docs/status.md");
    let [on_all, on_one, looks] = examples(PAGE, "Looking without root")?;
    let [primary, standby, _] = &lab.cast()?;
    everywhere(lab, "groupadd dba; useradd --groups dba alice")?;
    for node in lab.nodes() {
        says(lab, &node, &format!("set -e; umask 077\n{on_all}"), 0, &[])?;
    }
    says(lab, primary, &format!("set -e\n{on_one}"), 0, &[])?;
    let alice = |line: &str| format!("cd /; runuser -u alice -- bash -e <<'END'\n{line}\nEND");
    lab.wait_until_all_is_well(standby)?;
    // Root asks the servers. The reader depends on the agents, which publish a state at its second monitor.
    lab.wait_until("the published state of each node", LIMIT, |state| state.words.len() == lab.nodes().len())?;
    let answers = [(0, primary.as_str()), (112, "would fence"), (0, "cold start"), (0, "LOG:")];
    for (line, (code, words)) in looks.lines().filter(|line| !line.is_empty()).zip(answers) {
        says(lab, standby, &alice(line), code, &[words])?;
    }
    for (line, code) in [
        ("/usr/sbin/pgbaton status", 77),
        ("/usr/sbin/pgbaton health", 77),
        ("sudo -nu pgbaton-reader pgbaton pause --yes", 1),
        ("sudo -nu pgbaton-reader attrd_updater --private --name x --update 1", 1),
        ("/usr/sbin/cibadmin --query", 102),
    ] {
        says(lab, standby, &alice(line), code, &[])?;
    }
    says(lab, standby, "runuser -u pgbaton-reader -- crm_attribute --name maintenance-mode --update true", 4, &[])?;
    says(lab, standby, "runuser -u postgres -- tail -1 /var/log/pgbaton/pgsql.log", 0, &[])
}
