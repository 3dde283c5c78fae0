//! May an instance be cloned because an administrator asks for it? The parameter `rejoin` has no say.
//!
//! | refused if | because |
//! |---|---|
//! | it is a primary, by its server or by Pacemaker | |
//! | no other node is promoted | it may be the last copy |
//! | it belongs to another cluster | `pgdata` may be wrong |
//! | a worker is running | two would share the directory |
//! | the source is a standby that does not stream | that may have diverged |
//! | the source is a standby, and commits are synchronous | the copy could lack commits that this node has confirmed, and still vouch for them in an election |

use crate::policy::condition::shows_streaming;
use crate::types::{NodeName, Record, SystemId};

/// What the node knows when it is asked.
#[derive(Clone, Copy, Debug)]
pub struct Facts<'a> {
    /// Its server may take writes, or Pacemaker counts it as promoted.
    pub is_primary: bool,
    /// Another node that is promoted, and says so itself.
    pub primary: Option<&'a Record>,
    /// Its own system identifier, if that can be read.
    pub system: Option<SystemId>,
    /// A worker is running.
    pub is_at_work: bool,
    /// The standby to copy from instead of the primary, and whether it streams.
    pub standby: Option<(&'a NodeName, bool)>,
    /// Commits are synchronous, or are on record as that.
    pub is_synchronous: bool,
}

/// The primary that the copy is to follow.
///
/// # Errors
/// The refusal, with the cure.
pub fn permit(facts: Facts<'_>) -> Result<&Record, String> {
    if facts.is_primary {
        return Err("it is a primary; switch over first".to_owned());
    }
    let primary = facts.primary.ok_or("there is no primary, so its data may be needed; see pgbaton status")?;
    match (facts.system.filter(|system| *system != primary.system), facts.standby) {
        (Some(ours), _) => Err(format!(
            "its system identifier is {ours}, the primary's is {}; correct pgdata, or move the directory away first",
            primary.system
        )),
        _ if facts.is_at_work => {
            Err("it is being rewound or cloned already, or archives WAL; wait for that".to_owned())
        }
        (_, Some((source, false))) => Err(format!("{source} is no other standby that streams; leave out --from")),
        (_, Some((source, true))) if facts.is_synchronous => {
            Err(format!("commits are synchronous, and a copy of {source} may lack some of them; leave out --from"))
        }
        _ => Ok(primary),
    }
}

/// Whether the primary has all of an instance whose monitor last saw this state. Its directory then displaces none
/// that holds lost commits.
#[must_use]
pub fn is_spare(state: Option<&str>, is_on_the_primarys_history: impl FnOnce() -> bool) -> bool {
    state.is_some_and(|state| shows_streaming(state) || state.starts_with("too far behind"))
        && is_on_the_primarys_history()
}

/// Whether a start that was refused for this reason needs a new copy. Pacemaker keeps only 128 bytes of a reason, which
/// seldom reach the cure.
#[must_use]
pub fn is_cured_by_clone(reason: &str) -> bool {
    let says = |words| reason.contains(words);
    ["reinit", "this instance cannot follow", "it is half "].into_iter().any(says) && !says("another cluster")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_danger_is_refused_by_name() {
        let (record, other) = ("7 srv1 1@0/0".parse().unwrap(), "srv3".parse().unwrap());
        let fit = Facts {
            is_primary: false,
            primary: Some(&record),
            system: Some(SystemId(7)),
            is_at_work: false,
            standby: None,
            is_synchronous: true,
        };
        for (facts, expected) in [
            (fit, "permitted"),
            (Facts { system: None, ..fit }, "permitted"),
            (Facts { standby: Some((&other, true)), is_synchronous: false, ..fit }, "permitted"),
            (Facts { is_primary: true, ..fit }, "it is a primary"),
            (Facts { primary: None, ..fit }, "there is no primary"),
            (Facts { system: Some(SystemId(8)), ..fit }, "its system identifier is 8"),
            (Facts { is_at_work: true, ..fit }, "it is being rewound"),
            (Facts { standby: Some((&other, false)), ..fit }, "srv3 is no other standby"),
            (Facts { standby: Some((&other, true)), ..fit }, "commits are synchronous"),
        ] {
            let verdict = permit(facts).err().unwrap_or("permitted".to_owned());
            assert!(verdict.starts_with(expected), "{facts:?}: {verdict}");
        }
    }

    #[test]
    fn in_doubt_a_directory_is_not_spare() {
        assert!(is_spare(Some("streaming"), || true) && is_spare(Some("too far behind"), || true));
        assert!(!is_spare(Some("streaming"), || false));
        assert!(!is_spare(Some("not streaming"), || true) && !is_spare(None, || true));
    }
}
