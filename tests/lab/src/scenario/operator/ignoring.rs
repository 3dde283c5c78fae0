//! Findings that an administrator overrules by their IDs.

use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::harness::sites::demand;
use crate::scenario::Verdict;

/// The primary has to go, although its files would not let it return.
pub(crate) fn switchover_despite_findings(lab: &Lab) -> Verdict {
    let [old, new, banned] = &lab.cast()?;
    let client = lab.writing_client()?;
    let says = |line: &str, code, phrases: &[&str]| assert_says(&lab.expect(old, line, &[code])?, phrases);
    lab.wait_until_all_is_well(old)?;
    lab.change(&["crm_resource", "-r", "pgsql-clone", "--ban", "--promoted", "--node", banned])?;
    says("pgbaton status", 1, &["[constraint]"])?;
    says("pgbaton status --ignore constraint", 0, &["ignored: constraint"])?;
    says("pgbaton status --nagios --ignore constraint", 0, &["OK"])?;
    says("pgbaton status --ignore constrain", 64, &["lists the IDs"])?;

    let switchover = format!("pgbaton switchover --to {new} --yes --reason 'dying disk'");
    says(&format!("pgbaton switchover --to {banned} --yes --ignore next-start"), 107, &["[unpromotable]"])?;
    lab.configure(old, "shared_preload_libraries = 'missing'")?;
    lab.change(&["crm_resource", "-r", "pgsql-clone", "--clear"])?;
    says(&format!("{switchover} --ignore behind"), 107, &["missing", "[next-start, which --ignore overrules]"])?;
    // Without its configuration, that node cannot log in to the others, and has only their agents' word.
    lab.wait_for_words(new, "streaming")?;
    lab.configure(old, "max_connections = 'many'")?;
    says(&format!("{switchover} --ignore behind"), 107, &["[next-start, which --ignore overrules]"])?;
    says(&format!("{switchover} --ignore node-unclean"), 64, &["cannot be ignored"])?;
    let both = format!("{switchover} --ignore behind,next-start");
    let before = lab.json(old, "history")?["overruled"].clone();
    says(&format!("{both} --dry-run"), 0, &["ignored [next-start]"])?;
    demand(lab.json(old, "history")?["overruled"] == before, "a refusal or a dry run is in the history")?;

    // It does not end well for the old primary, as announced. A monitor starts it once the address has left.
    lab.expect_failure("monitor", old);
    lab.expect_failure("start", old);
    assert_says(&lab.expect(old, &format!("{both} --wait 25s"), &[1, 124])?, &[&format!("{new} takes writes")])?;
    lab.assert_primary(new)?;
    let entry = [&format!("root@{old} ran switchover --to {new}: dying disk")[..], "ignored [next-start]"];
    says("pgbaton history", 0, &entry)?;
    lab.configure(old, "").or_else(|_| lab.clean_up_failures())?;
    client.wait_for_rows(50)?;
    client.stop()?.assert_nothing_lost()
}
