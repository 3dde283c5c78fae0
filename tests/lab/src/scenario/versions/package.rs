//! The package is installed over itself, removed and installed again on the primary's node, while a client writes.

use crate::error::unexpected;
use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::package::{self, NAME};
use crate::scenario::Verdict;

const NO_UNIT_IS_ENABLED: &str = "! find /etc/systemd -name 'pgbaton*' | grep .";

pub(crate) fn touches_no_server(lab: &Lab) -> Verdict {
    let Some(deb) = &lab.plan.install else { return unexpected("it needs --install") };
    let ([primary, standby, _], client) = (lab.cast()?, lab.writing_client()?);
    let (server, purge) = (lab.server_of(&primary)?, format!("dpkg --purge {NAME} >/dev/null"));
    package::install(&primary, deb)?;
    lab.expect(&primary, NO_UNIT_IS_ENABLED, &[0])?;
    assert_says(&lab.expect(&primary, &purge, &[1])?, &[&format!("Pacemaker manages an instance on {primary}")])?;

    lab.expect(&standby, "pgbaton pause --yes", &[0])?;
    lab.expect(&primary, &purge, &[0])?;
    lab.expect(&primary, "! find /usr /etc/logrotate.d -name '*pgbaton*' ! -name '*-lab-*' | grep .", &[0])?;
    lab.expect(&primary, "test -f /var/log/pgbaton/pgsql.log", &[0])?;
    client.wait_for_rows(50)?;
    package::install(&primary, deb)?;
    lab.expect(&standby, "pgbaton resume", &[0])?;

    lab.wait_for_full_strength()?;
    lab.assert_undisturbed(&primary, &server, &client.stop()?)?;
    lab.assert_no_failures()
}
