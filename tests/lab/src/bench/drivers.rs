//! Outages as real drivers see them, beside the ideal client's in the same round.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::series::{Outcome, Series};
use super::stage::Stage;
use super::table::Table;
use super::{Measure, fraction, outage, patroni, twice};
use crate::error::{Result, unexpected};
use crate::harness::routes::{Route, Settings};

/// The name of a contender's usual route, with the drivers' defaults.
const DEFAULTS: &str = "defaults";

/// These get the settings of the manual.
pub(super) const ROUTES: [(&str, Route); 4] = [
    ("address", Route::Address),
    ("list of hosts", Route::HostList),
    ("HAProxy", Route::Haproxy(5000)),
    ("PgBouncer", Route::CurrentPgbouncer),
];

/// It has no address, and pauses no PgBouncer.
pub(super) const ROUTES_OF_PATRONI: [(&str, Route); 2] =
    [("list of hosts", Route::HostList), ("HAProxy", Route::HaproxyOfPatroni)];

/// The rounds of one event on one route.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Sessions {
    /// Of those that did not hang.
    pub(super) slowest_ms: Series,
    pub(super) ideal_ms: Series,
    pub(super) hanging: usize,
    pub(super) count: usize,
}

/// The cells of a row in Markdown.
impl fmt::Display for Sessions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} | {} | {} of {}", self.slowest_ms, self.ideal_ms, self.hanging, self.count)
    }
}

pub(super) fn measure(
    stage: &mut Stage,
    measure: Measure,
    (rounds, losses): (usize, usize),
    table: &mut Table,
) -> Result<()> {
    let contender = stage.contender;
    let usual = [(DEFAULTS, if contender.is_patroni() { Route::HaproxyOfPatroni } else { Route::Address })];
    let all = if contender.is_patroni() { &ROUTES_OF_PATRONI[..] } else { &ROUTES[..] };
    let (routes, settings) =
        if measure == Measure::Routes { (all, Settings::OfThePage) } else { (&usual[..], Settings::Defaults) };
    for &(name, route) in routes {
        for (event, rounds) in [(Measure::Switchover, rounds), (Measure::NodeLoss, losses)] {
            for number in 0..rounds {
                let title = format!(", {name}, {} {}/{rounds}", event.title(), number + 1);
                let play = |stage: &mut Stage| round(stage, (route, settings), event, fraction(number, rounds));
                let Some(seen) = twice(stage, measure, &title, table.findings(contender), play) else { continue };
                let all =
                    table.findings(contender).drivers.entry(event).or_default().entry(name.to_owned()).or_default();
                all.slowest_ms.values.extend(seen.slowest_ms.values);
                all.ideal_ms.values.extend(seen.ideal_ms.values);
                (all.hanging, all.count) = (all.hanging + seen.hanging, all.count + seen.count);
                table.save()?;
            }
        }
    }
    Ok(())
}

fn round(stage: &mut Stage, (route, settings): (Route, Settings), event: Measure, phase: f64) -> Result<Sessions> {
    let lab = stage.lab()?;
    let applications = lab.applications(route, settings)?;
    if event == Measure::NodeLoss {
        applications.let_connections_age();
    }
    let Outcome { whole, .. } = match (event, stage.contender.is_patroni()) {
        (Measure::NodeLoss, true) => patroni::node_loss(&lab, phase),
        (Measure::NodeLoss, false) => outage::node_loss(stage),
        (_, true) => patroni::switchover(&lab),
        (_, false) if stage.contender.is_pgbaton() => outage::switchover_by_command(stage),
        (_, false) => outage::switchover(stage),
    }?;
    let (hanging, outages) = (applications.hanging(), applications.outages());
    println!("    the ideal client {whole:.0} ms; {outages:.1?}; hanging: {hanging:?}");
    let Some((slowest, _)) = outages.last() else { return unexpected("no session has reached the new primary") };
    if route.is_pgbouncer() {
        lab.write_parameters(&[("pgbouncer", "")])?;
    }
    Ok(Sessions {
        slowest_ms: Series::of(vec![slowest.as_secs_f64() * 1000.0]),
        ideal_ms: Series::of(vec![whole]),
        hanging: hanging.len(),
        count: applications.sessions.len(),
    })
}
