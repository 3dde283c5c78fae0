//! The chapters that lead from bare machines to a cluster with an application.

use super::chapter::{Chapter, wait_until_well};
use crate::error::unexpected;
use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::package;
use crate::scenario::Verdict;
use crate::scenario::readme_from_bare_machines::INSTALL;
use crate::scenario::setup::CREATE;

const HBA: &str = include_str!("../../../../../docs/hba.md");
const PASSWORD: &str = "of-the-shop";

pub(super) fn install(lab: &Lab) -> Verdict {
    let Some(deb) = &lab.plan.install else { return unexpected("it needs --install") };
    lab.nodes().iter().try_for_each(|node| package::bring(node, deb).map(drop))?;
    let mut page = Chapter::open(lab, INSTALL);
    page.step("apt install")?.with("apt install", "cd /root\napt install").run()?;
    page.step("apt-get install")?.run()?;
    page.close()
}

pub(super) fn create(lab: &Lab) -> Verdict {
    let mut page = Chapter::open(lab, CREATE);
    for words in ["prepare --address", "prepare --from", "pgbaton create"] {
        page.step(words)?.run()?;
    }
    wait_until_well(lab, "srv1")?;
    lab.assert_primary("srv1")?;
    page.step("pgbaton doctor")?.succeeds_soon()?;
    for node in ["srv2", "srv3", "srv1"] {
        lab.flush_disks();
        let boots = lab.boots();
        lab.expect_drill(node);
        page.step(&format!("pgbaton drill {node}"))?.confirm()?;
        lab.assert_only_fenced(node, &boots)?;
    }
    page.step("switchover --to srv1")?.confirm()?;
    lab.assert_primary("srv1")?;
    page.close()
}

pub(super) fn connect_an_application(lab: &Lab) -> Verdict {
    let mut page = Chapter::open(lab, HBA);
    page.step("create role")?.with_password(PASSWORD)?;
    page.step("hba add")?.confirm()?;
    assert_says(&page.step("select current_user")?.with_password(PASSWORD)?, &["app (1 row)"])?;
    page.close()
}
