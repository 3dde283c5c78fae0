//! The chapters on a switchover, a round of reboots, and monitoring.

use super::chapter::{Chapter, LIMIT, wait_until_well};
use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::scenario::Verdict;
use crate::wait;

const SWITCHOVER: &str = include_str!("../../../../../docs/switchover.md");
const PATCHING: &str = include_str!("../../../../../docs/patching.md");
const MONITORING: &str = include_str!("../../../../../docs/monitoring.md");

pub(super) fn switch_over(lab: &Lab) -> Verdict {
    let mut page = Chapter::open(lab, SWITCHOVER);
    wait_until_well(lab, "srv3")?;
    page.step("--dry-run")?.expect(0)?;
    lab.assert_primary("srv1")?;
    for node in ["srv2", "srv1"] {
        page.step(&format!("switchover --to {node}"))?.confirm()?;
        lab.assert_primary(node)?;
    }
    wait_until_well(lab, "srv3")?;
    assert_says(&page.step("pgbaton history")?.expect(0)?, &["first try", "back again"])?;
    page.close()
}

pub(super) fn patch(lab: &Lab) -> Verdict {
    let mut page = Chapter::open(lab, PATCHING);
    let (away, back) = (page.step("node drain srv2")?, page.step("node return srv2")?);
    for (node, other) in [("srv2", "srv1"), ("srv3", "srv1"), ("srv1", "srv2")] {
        let boot = lab.boots().remove(node).flatten();
        away.with("srv2", node).run()?;
        wait::until_true("the boot", LIMIT, || {
            let now = lab.boots().remove(node).flatten();
            Ok(now.is_some() && now != boot)
        })?;
        back.with("srv2", node).with("# On srv1", &format!("# On {other}")).run()?;
    }
    page.step("switchover --to srv1")?.confirm()?;
    lab.assert_primary("srv1")?;
    page.close()
}

pub(super) fn monitor(lab: &Lab) -> Verdict {
    let mut page = Chapter::open(lab, MONITORING);
    page.step("systemctl enable")?.run()?;
    page.step("pgbaton.prom")?.followed_by(r#"| grep '^pgbaton_role.*role="standby"} 1'"#).succeeds_soon()?;
    let check = page.step("8008/primary")?;
    check.succeeds_soon()?;
    // That is wget's code for an error of the server.
    check.with("//srv1", "//srv3").expect(8)?;
    page.step("--nagios")?.succeeds_soon()?;
    page.close()
}
