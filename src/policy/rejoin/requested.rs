//! May an instance be cloned because an administrator asks for it? The parameter `rejoin` has no say.
//!
//! | refused if | because |
//! |---|---|
//! | it is a primary, by its server or by Pacemaker | |
//! | no other node is promoted | it may be the last copy |
//! | it belongs to another cluster, or the directory holds something else | `pgdata` may be wrong |
//! | it is a restored backup | if the clone were called off, it would be started as a standby |
//! | it streams, and another node's copy is unfinished | two requests in a row would leave the primary alone |
//! | a worker is running | two would share the directory |
//! | the source is a standby that does not stream | that may have diverged |
//! | the source is a standby, and commits are synchronous | the copy could lack commits that this node has confirmed, and still vouch for them in an election |

use crate::types::{NodeName, Record, SystemId};

/// What the node knows when it is asked.
#[derive(Clone, Copy, Debug)]
pub struct RequestFacts<'a> {
    /// Its server may take writes, or Pacemaker counts it as promoted.
    pub is_primary: bool,
    /// Another node that is promoted, and says so itself.
    pub primary: Option<&'a Record>,
    /// Its own system identifier, if that can be read.
    pub system: Option<SystemId>,
    /// The directory has files and no trace of an instance, or its control file was not read in time.
    pub is_unidentified: bool,
    /// It has a `recovery.signal`.
    pub is_restored: bool,
    /// If it streams: another node whose copy is unfinished.
    pub waits_for: Option<&'a NodeName>,
    /// A worker is running.
    pub is_at_work: bool,
    /// The standby to copy from instead of the primary, and whether it streams.
    pub standby: Option<(&'a NodeName, bool)>,
    /// Commits are synchronous, or are on record as that.
    pub is_synchronous: bool,
}

/// The primary that the copy is to follow.
pub fn permit(facts: RequestFacts<'_>) -> Result<&Record, String> {
    if facts.is_primary {
        return Err("it is a primary; switch over first".to_owned());
    }
    let primary = facts.primary.ok_or("there is no primary, so its data may be needed; see pgbaton status")?;
    if let Some(other) = facts.waits_for {
        return Err(format!("it streams, and {other} is being rewound or cloned; wait until both stream"));
    }
    match (facts.system.filter(|system| *system != primary.system), facts.standby) {
        (Some(ours), _) => Err(format!(
            "its system identifier is {ours}, the primary's is {}; correct pgdata, or move the directory away first",
            primary.system
        )),
        _ if facts.is_unidentified => {
            Err("its directory cannot be identified; check pgdata and the disk, or move it away first".to_owned())
        }
        _ if facts.is_restored => {
            Err("it has a recovery.signal, like a restored backup; move the directory away first".to_owned())
        }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_danger_is_refused_by_name() {
        let (record, other) = ("7 srv1 1@0/0".parse().unwrap(), "srv3".parse().unwrap());
        let fit = RequestFacts {
            is_primary: false,
            primary: Some(&record),
            system: Some(SystemId(7)),
            is_unidentified: false,
            is_restored: false,
            waits_for: None,
            is_at_work: false,
            standby: None,
            is_synchronous: true,
        };
        for (facts, expected) in [
            (fit, "permitted"),
            (RequestFacts { system: None, ..fit }, "permitted"),
            (RequestFacts { standby: Some((&other, true)), is_synchronous: false, ..fit }, "permitted"),
            (RequestFacts { is_primary: true, ..fit }, "it is a primary"),
            (RequestFacts { primary: None, ..fit }, "there is no primary"),
            (RequestFacts { system: Some(SystemId(8)), ..fit }, "its system identifier is 8"),
            (RequestFacts { is_unidentified: true, ..fit }, "its directory cannot"),
            (RequestFacts { is_restored: true, ..fit }, "it has a recovery.signal"),
            (RequestFacts { waits_for: Some(&other), ..fit }, "it streams, and srv3"),
            (RequestFacts { is_at_work: true, ..fit }, "it is being rewound"),
            (RequestFacts { standby: Some((&other, false)), ..fit }, "srv3 is no other standby"),
            (RequestFacts { standby: Some((&other, true)), ..fit }, "commits are synchronous"),
        ] {
            let verdict = permit(facts).err().unwrap_or("permitted".to_owned());
            assert!(verdict.starts_with(expected), "{facts:?}: {verdict}");
        }
    }
}
