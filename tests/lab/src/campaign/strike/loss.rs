//! The one fault that the cluster must not heal by itself: the only node with the last commits stays away.

use std::time::Duration;

use super::{Made, Scene, until_done};
use crate::error::{Result, unexpected};
use crate::wait::{self, Seen};

const LIMIT: Duration = Duration::from_secs(120);

/// The node returns after all, so the checker demands that it keeps aside every row that was given up.
pub(super) fn accept(scene: &Scene<'_>) -> Result<Made> {
    let (lab, began) = (scene.lab, scene.clock.now());
    let (Some(primary), Some(console)) = (&scene.primary, scene.standbys.first()) else {
        return unexpected("there is no primary with a standby");
    };
    let accepted = lose_sole_writer(scene, primary).and_then(|()| {
        wait::until("a loss to accept", LIMIT, || {
            let has_all = lab.state()?.unpromoted.len() == scene.standbys.len();
            let plan = lab.type_in(console, "pgbaton accept-loss --dry-run")?;
            Ok(if has_all && plan.code == 0 { Seen::Yes(()) } else { Seen::NotYet(plan.stderr) })
        })?;
        lab.expect(console, "pgbaton accept-loss --yes", &[0])
    });
    until_done(scene.fault.kind, || lab.boots_after_fencing(primary).and_then(|()| lab.power_on(primary)));
    accepted.map(|_| Made { nodes: vec![primary.clone()], began, ended: scene.clock.now() })
}

fn lose_sole_writer(scene: &Scene<'_>, primary: &str) -> Result<()> {
    let lab = scene.lab;
    let is_disqualified =
        |node: &String| lab.run(primary, &["crm_attribute", "-N", node, "-n", "pgbaton-pgsql-lacks", "-G"]).is_ok();
    scene.standbys.iter().try_for_each(|node| lab.standby_mode(node, true))?;
    wait::until_true("the standbys' disqualification", LIMIT, || Ok(scene.standbys.iter().all(is_disqualified)))?;
    lab.stays_off_after_fencing(primary)?;
    lab.power_off(primary)?;
    lab.wait_until("the fencing", LIMIT, |state| state.promoted.is_empty())?;
    scene.standbys.iter().try_for_each(|node| lab.standby_mode(node, false))
}
