//! Protection of the postmaster from the OOM killer, as the distributions' units give it.
//!
//! A killed backend costs a crash recovery. A killed postmaster frees next to no memory, and fails the resource.

use std::fs;

use super::program::Program;

const OWN: &str = "/proc/self/oom_score_adj";
/// As in Debian's unit.
const PROTECTION: i32 = 900;
const LOWEST: i32 = -1000;

/// The adjustment of Pacemaker's service, normally 0.
fn inherited() -> i32 {
    fs::read_to_string(OWN).ok().and_then(|text| text.trim().parse().ok()).unwrap_or(0)
}

/// Has the postmaster's children give up its protection, and that of Pacemaker's service.
pub fn expose_children(postgres: Program) -> Program {
    postgres.variable("PG_OOM_ADJUST_FILE", OWN).variable("PG_OOM_ADJUST_VALUE", inherited().max(0).to_string())
}

/// Protects a child of this process. A container may lack the capability; the server runs without it then.
pub fn protect(pid: u32) {
    let adjustment = (inherited() - PROTECTION).max(LOWEST);
    if let Err(error) = fs::write(format!("/proc/{pid}/oom_score_adj"), adjustment.to_string()) {
        log::info!("cannot protect the postmaster from the OOM killer: {error}");
    }
}
