//! `pgbaton hba`, with its refusals. `the_guide` types the examples of docs/hba.md.

use std::time::Duration;

use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::harness::sites::demand;
use crate::scenario::Verdict;
use crate::wait;

const FILE: &str = "/etc/postgresql/pg_hba.conf";
const ADD: &str = "pgbaton hba add 'host shop app 198.51.100.0/24 scram-sha-256'";

pub(crate) fn shared_hba(lab: &Lab) -> Verdict {
    let [primary, standby, away] = lab.cast()?;
    let types = |line: &str, code, phrases: &[&str]| assert_says(&lab.expect(&standby, line, &[code])?, phrases);
    lab.take_back_later("hba")?;
    lab.expect(&primary, &format!("echo 'local odd odd peer' >>{FILE}"), &[0])?;
    wait::until_true("doctor sees the difference", Duration::from_secs(60), || {
        types("pgbaton doctor || true", 0, &["pg_hba.conf differs on"]).map(|()| true)
    })?;
    types(&format!("{ADD} --yes"), 107, &[&format!("the primary {primary} has other rules")])?;
    let on_primary = |line: &str, code, phrases: &[&str]| assert_says(&lab.expect(&primary, line, &[code])?, phrases);
    on_primary(&format!("{ADD} --dry-run >&2"), 0, &["pcs resource update", &format!("{standby} has other rules")])?;
    on_primary("pgbaton hba add 'host all all all turst' --yes", 107, &["invalid authentication method"])?;
    types("echo local all all peer | pgbaton hba set - --yes", 107, &["shut out replication"])?;
    on_primary("pgbaton hba remove 'local all all peer' --yes", 107, &["shut out the agent"])?;
    let edit = "EDITOR='sed -i s/scram-sha-256/ident/' pgbaton hba edit --yes";
    types(edit, 107, &["has other rules"])?;
    on_primary(edit, 107, &["streaming from", "taken back"])?;
    lab.expect(&primary, &format!("sed -n '$p' {FILE} | grep odd && sed -i '$d' {FILE}"), &[0])?;

    lab.wait_for_grade(&standby, &["hba"], "ok")?;
    lab.standby_mode(&away, true)?;
    types(&format!("{ADD} --yes"), 0, &[&format!("{primary}: applied"), &format!("{away}: stopped")])?;
    types("pgbaton hba add --first 'host template1 all all reject' --yes", 0, &[])?;
    lab.standby_mode(&away, false)?;
    lab.wait_for_full_strength()?;
    let login = |node: &str| format!("psql -h {node} -U postgres template1 -c ''");
    [&primary, &away].iter().try_for_each(|node| types(&login(node), 2, &["rejects connection"]))?;
    lab.wait_for_grade(&standby, &["hba"], "ok")?;
    types("pgbaton hba >/root/rules && pgbaton hba set /root/rules", 0, &["stored already"])?;
    types(&format!("pgbaton reload {standby}"), 0, &["a change by hand is undone"])?;
    for method in ["reject", "scram-sha-256"] {
        let add = format!("pgbaton hba add --first 'host replication barman all {method}' --dry-run >&2");
        let said = lab.expect(&standby, &add, &[0])?;
        demand(!said.contains("warn"), said)?;
    }
    types("pgbaton hba unset --yes", 0, &["- host shop app", &format!("{away}: own file")])?;
    types(&login(&primary), 0, &[])?;
    lab.assert_primary(&primary)?;
    lab.assert_no_failures()
}
