//! Input that has to pass through the CIB or the name service.

use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::scenario::Verdict;

pub(crate) fn typed_values(lab: &Lab) -> Verdict {
    const COMMAND: &str = "test ! -f /données/%f && cp \"%p\" </dev/null";
    let (primary, standby) = (lab.primary()?, lab.a_standby()?);
    let types = |line: &str, code, phrases: &[&str]| assert_says(&lab.expect(&standby, line, &[code])?, phrases);
    lab.take_back_later("settings")?;
    types(&format!("pgbaton settings set --yes 'a.b={COMMAND}' log_line_prefix='%m [%p]: '"), 0, &[])?;
    assert_says(&lab.sql(&primary, "show a.b")?, &[COMMAND])?;
    types("crm_verify --live-check && pgbaton settings", 0, &[COMMAND, "'%m [%p]: '"])?;

    let address = lab.expect(&standby, &format!("getent hosts {primary} | cut -d' ' -f1"), &[0])?;
    lab.sql(&standby, &format!("alter system set primary_conninfo = 'host={}'", address.trim()))?;
    let told = lab.expect(&standby, "pgbaton doctor || true", &[0]);
    lab.sql(&standby, "alter system reset primary_conninfo")?;
    assert_says(&told?, &["points only at"])?;

    types("pgbaton settings unset a.b --yes", 0, &[])
}
