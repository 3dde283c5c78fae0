//! `switchover`, `pause` and `resume`: each ends with the truth, and leaves nothing behind.

use std::time::Duration;

use crate::bench::operations;
use crate::error::unexpected;
use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::scenario::Verdict;
use crate::wait;

const LIMIT: Duration = Duration::from_secs(60);
/// In the words of `crm_mon`, or at the latest of the command.
const MIDWAY: &str = "Demoting|Promoting|is demoted";
const HAS_CONSTRAINT: &str = "cibadmin --query --scope constraints | grep -q cli-prefer";

pub(crate) fn by_command(lab: &Lab) -> Verdict {
    let [old, new, here] = lab.cast()?;
    let client = lab.writing_client()?;
    let plan = lab.expect(&old, &format!("pgbaton switchover --to {new} --dry-run"), &[0])?;
    assert_says(&plan, &["ok no base backup"])?;
    assert_says(
        &plan,
        &[&format!("demote pgsql on {old}"), &format!("move pgsql-vip to {new}"), "would: crm_resource"],
    )?;
    lab.expect(&here, HAS_CONSTRAINT, &[1])?;

    let told = lab.expect(&here, &format!("pgbaton switchover --to {new} --reason 'kernel update' --yes"), &[0])?;

    let (writes, streams) = (format!("{new} takes writes"), format!("{old} streams from {new}"));
    assert_says(&told, &[&writes, &format!("pgsql-vip on {new}"), &streams, "no primary for"])?;
    assert_says(&lab.expect(&here, "pgbaton history", &[0])?, &[&format!("root@{here}"), "kernel"])?;
    lab.wait_for_full_strength()?;
    assert_says(&lab.expect(&here, "pgbaton status", &[0])?, &[&writes, &format!("(switchover from {old})")])?;
    client.stop()?.assert_nothing_lost()?;
    lab.assert_no_failures()
}

pub(crate) fn is_refused(lab: &Lab) -> Verdict {
    let [old, new, here] = lab.cast()?;
    let server = lab.server_of(&old)?;
    for (obstacle, words) in [
        (format!("pgsql-clone --move --promoted --node {old} --force"), "cli-prefer-pgsql-clone binds the primary"),
        (format!("pgsql-clone --ban --promoted --node {new}"), "keeps the primary off"),
        (format!("pgsql-vip --ban --node {new}"), "because of the constraint cli-ban-pgsql-vip"),
    ] {
        lab.expect(&here, &format!("crm_resource -r {obstacle} >&2"), &[0])?;
        let told = lab.expect(&here, &format!("pgbaton switchover --to {new} --yes"), &[107]);
        lab.expect(&here, "for it in clone vip; do crm_resource --clear -r pgsql-$it; done", &[0])?;
        assert_says(&told?, &[words])?;
    }
    let preference =
        format!("pcs constraint location pgsql-clone rule constraint-id=home role=Promoted score=50 '#uname' eq {old}");
    let line = format!("{preference}; pgbaton switchover --yes; code=$?; pcs constraint delete home; exit $code");
    assert_says(&lab.expect(&here, &line, &[107])?, &[&format!("move the primary to {old}"), "the constraint home"])?;
    lab.expect(&here, "echo no | script -qec 'pgbaton switchover' /dev/null >&2", &[1])?;
    if lab.server_of(&old)? == server { Ok(()) } else { unexpected("the primary was restarted") }
}

/// Of two commands at once, one moves the primary.
pub(crate) fn twice_at_once(lab: &Lab) -> Verdict {
    let [old, one, other] = lab.cast()?;
    let timeline = lab.timeline(&old)?;
    let both = format!("for to in {one} {other}; do (pgbaton switchover --to $to -y; echo exit=$?.) & done; wait");
    assert_says(&lab.expect(&old, &both, &[0])?, &["exit=0.", "exit=107."])?;
    lab.wait_for_full_strength()?;
    if lab.timeline(&lab.primary()?)? == timeline + 1 { Ok(()) } else { unexpected("more than one promotion") }
}

/// The target's server dies as soon as the constraint is there.
pub(crate) fn is_taken_back(lab: &Lab) -> Verdict {
    let [_, target, _] = lab.cast()?;
    let client = lab.writing_client()?;
    let sabotage = format!("grep -q asked; pkill -KILL postgres; crm_standby --node {target} --update on");
    let line = format!("pgbaton switchover --to {target} --yes | {{ {sabotage}; }}; exit $PIPESTATUS");
    // Whichever action comes next finds the server dead.
    lab.expect_failure("monitor", &target);
    lab.expect_failure("promote", &target);
    let told = lab.expect(&target, &line, &[1])?;
    assert_says(&told, &[&format!("taken back: {} is the primary, because", lab.primary()?)])?;
    lab.expect(&target, HAS_CONSTRAINT, &[1])?;
    client.wait_for_rows(50)?;
    client.stop()?.assert_nothing_lost()
}

/// Interrupted, out of patience, and killed after each step.
pub(crate) fn leaves_nothing(lab: &Lab) -> Verdict {
    let (here, client) = (lab.a_standby()?, lab.writing_client()?);
    let signalled = |signal: &str, after: &str| {
        let begin = "rm -f /tmp/told; pgbaton switchover --yes --lifetime 12s >/tmp/told &";
        format!(
            "{begin} until crm_mon -1 | cat - /tmp/told | grep -qE '{after}'; do kill -0 $! || break; sleep 0.02; done; kill -{signal} $!; wait $!"
        )
    };
    let told = lab.expect(&here, &signalled("TERM", "asked"), &[1])?;
    assert_says(&told, &[&format!("{} is the primary", lab.primary()?), "the command was interrupted"])?;
    lab.expect(&here, HAS_CONSTRAINT, &[1])?;

    lab.wait_for_full_strength()?;
    let old = lab.primary()?;
    let timeline = lab.timeline(&old)?;
    lab.expect(&here, &signalled("TERM", MIDWAY), &[1, 124])?;
    lab.wait_for_full_strength()?;
    if lab.primary()? == old || lab.timeline(&lab.primary()?)? != timeline + 1 {
        return unexpected("a late interrupt has reversed the switchover");
    }

    let killed = ["Pacemaker would", "asked", MIDWAY, "takes writes"].map(|after| (signalled("KILL", after), 137));
    for (line, code) in killed.into_iter().chain([("pgbaton switchover -y --lifetime 12s --wait 1ms".to_owned(), 124)])
    {
        lab.wait_for_full_strength()?;
        lab.expect(&here, &line, &[code])?;
        lab.wait_until_all_is_well(&here)?;
        lab.expect(&here, HAS_CONSTRAINT, &[1])?;
    }
    client.stop()?.assert_nothing_lost()?;
    lab.assert_no_failures()
}

/// A constraint that is left draws only the role to its node, and not the primary's whole instance.
pub(crate) fn left_behind_is_harmless(lab: &Lab) -> Verdict {
    let [_, target, here] = lab.cast()?;
    lab.expect(&here, &format!("pgbaton switchover -y --to {target} --wait 1ms"), &[124])?;
    lab.wait_for_primary_on(&target)?;
    // A primary that is stopped before any standby follows it is rightly waited for.
    lab.wait_for_full_strength()?;
    lab.change(&["crm_standby", "--node", &target, "--update", "on"])?;
    let primary = lab.wait_for_another_primary(&target)?;
    lab.wait_until_idle()?;
    let back =
        "cibadmin -Q | sed '/name=\"standby\"/d; /name=\"master-pgsql\" value=\"[^-]/{/1001/!d}' | crm_simulate -pR";
    let plan = lab.type_in(&primary, back)?.stdout;
    lab.expect(&primary, "pgbaton status | grep -o 'cibadmin .*' | sh", &[0])?;
    lab.expect(&primary, HAS_CONSTRAINT, &[1])?;
    assert_says(&plan, &["Start pgsql:"])?;
    if plan.contains("-> Unpromoted") { unexpected(plan) } else { Ok(()) }
}

/// The constraint of a command that has not waited is no obstacle once its target is the primary.
pub(crate) fn follows_an_abandoned_one(lab: &Lab) -> Verdict {
    let [_, first, second] = lab.cast()?;
    lab.expect(&second, &format!("pgbaton switchover -y --to {first} --wait 1ms"), &[124])?;
    lab.wait_for_primary_on(&first)?;
    lab.wait_for_full_strength()?;
    lab.expect(&second, HAS_CONSTRAINT, &[0])?;
    lab.expect(&second, &format!("pgbaton switchover -y --to {second}"), &[0])?;
    lab.expect(&second, HAS_CONSTRAINT, &[1])?;
    lab.assert_primary(&second)
}

/// Both ways move the primary in both directions, and lose nothing. The outages are only reported.
pub(crate) fn costs_what_a_move_costs(lab: &Lab) -> Verdict {
    operations::command_against_pcs(lab, 2).map(|ratio| lab.remark(ratio.to_string()))
}

pub(crate) fn pause_and_resume(lab: &Lab) -> Verdict {
    let [primary, here, victim] = lab.cast()?;
    let server = lab.server_of(&primary)?;
    assert_says(&lab.expect(&here, "pgbaton pause --reason firmware --yes", &[0])?, &["is not recovered"])?;
    assert_says(&lab.expect(&here, "pgbaton status", &[1])?, &["PAUSED", "firmware", "next: pgbaton resume"])?;
    assert_says(&lab.expect(&here, "pgbaton explain", &[1])?, &["NO PRIMARY"])?;
    lab.expect(&here, "pgbaton switchover --yes", &[107])?;
    lab.expect(&here, "pgbaton pause --for 5s --yes", &[0])?;
    lab.wait_until_all_is_well(&here)?;
    lab.wait_for_full_strength()?;
    lab.assert_no_failures()?;

    lab.expect(&here, "pgbaton pause --yes", &[0])?;
    lab.signal_server(&victim, "KILL")?;
    lab.watch("no monitor", Duration::from_secs(11), |state| state.failures.is_empty())?;
    assert_says(&lab.expect(&here, "pgbaton resume", &[64])?, &[&format!("{victim} may be recovered")])?;
    lab.expect(&here, "pgbaton resume --yes", &[0])?;
    wait::until_true("the recovery", LIMIT, || Ok(!lab.is_free_of_postgres(&victim)?))?;
    lab.wait_for_full_strength()?;
    if lab.server_of(&primary)? == server { Ok(()) } else { unexpected("the primary was restarted") }
}
