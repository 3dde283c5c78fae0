//! Unlogged tables. PostgreSQL keeps their rows over a clean restart of a primary, but every instance here starts as a
//! standby.

use super::facts::Unlogged;
use crate::policy::findings::facts::Facts;
use crate::policy::findings::sheet::{Checked, Sheet};

/// What to know before a switchover.
pub(crate) fn warnings(unlogged: &Unlogged) -> Vec<String> {
    let found = in_words(unlogged).map(|tables| format!("unlogged tables that would be emptied: {tables}"));
    let unknown = unlogged.unknown.as_ref().map(|why| format!("unlogged tables are not known: {why}"));
    found.into_iter().chain(unknown).collect()
}

fn in_words(unlogged: &Unlogged) -> Option<String> {
    let phrases = unlogged.tables.iter().map(|(database, count, first)| match count {
        0 | 1 => format!("{first} in database {database}"),
        _ => format!("{first} and {} more in database {database}", count - 1),
    });
    (!unlogged.tables.is_empty()).then(|| Vec::from_iter(phrases).join(", "))
}

pub(crate) fn tables(facts: &Facts, sheet: &mut Sheet) -> Checked {
    facts.local.as_ref()?;
    if !facts.servers.iter().any(|(node, answer)| facts.is_here(node) && answer.is_ok()) {
        sheet.unchecked("no server answers on this node");
        return Ok(());
    }
    if let Some(tables) = in_words(&facts.unlogged) {
        sheet.note(format!(
            "unlogged tables are emptied by a failover, a switchover and even a planned restart: {tables}; keep their rows \
             with ALTER TABLE ... SET LOGGED"
        ));
    }
    if let Some(why) = &facts.unlogged.unknown {
        sheet.unchecked(why);
    }
    Ok(())
}
