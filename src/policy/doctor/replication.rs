//! The connections that this node needs when another one is the primary, tried for real.

use super::facts::{Facts, REWIND_FUNCTIONS, get, silent};
use super::sheet::{Checked, Sheet, only_if};
use crate::policy::overview::facts::Silence;
use crate::types::{Follow, Rejoin, for_shell};

pub(super) fn to_others(facts: &Facts, sheet: &mut Sheet) -> Checked {
    for (node, answer) in facts.streaming.iter().filter(|(node, _)| !facts.is_here(node)) {
        match answer {
            Ok(_) => {}
            Err(Silence::NotAsked(why)) => sheet.unchecked(why),
            Err(Silence::NoAnswer(why)) => {
                sheet.error(format!(
                    "this node cannot stream from {node}: {why}; check the server there, its pg_hba.conf, \
                     listen_addresses and firewall, and the password here"
                ));
            }
        }
    }
    Ok(())
}

/// Only a refusal by `pg_hba.conf` proves anything. That name is in the message in every language.
pub(super) fn to_itself(facts: &Facts, sheet: &mut Sheet) -> Checked {
    only_if(facts.parameters.follow() != Ok(Follow::Promoted))?;
    let by_file = facts.local.as_ref()?.hba.as_ref()?;
    match (facts.streaming.iter().find(|(node, _)| facts.is_here(node)), by_file) {
        (Some((_, Err(Silence::NoAnswer(why)))), None) if why.contains("pg_hba.conf") => {}
        (_, Some(text)) => _ = sheet.warn(text),
        (Some((node, Ok(_))), None) => {
            sheet.warn(format!(
                "{node} can stream from itself, which looks healthy and delivers nothing; put 'host replication ROLE \
                 samehost reject' first in pg_hba.conf, and reload"
            ));
        }
        (Some((node, Err(silence))), None) => sheet.unchecked(silent(node, silence)),
        (None, None) => return only_if(false),
    }
    Ok(())
}

pub(super) fn rewind_rights(facts: &Facts, sheet: &mut Sheet) -> Checked {
    only_if(facts.parameters.rejoin() != Ok(Rejoin::None))?;
    for (node, answer) in facts.rewinding.iter().filter(|(node, _)| !facts.is_here(node)) {
        match answer {
            Ok(pairs) if !pairs.contains_key("denied") => sheet.unchecked(format!("{node} does not show the rights")),
            Ok(pairs) if get(pairs, "denied").is_empty() => {}
            Ok(pairs) => denied(facts, get(pairs, "denied"), sheet),
            Err(Silence::NoAnswer(why)) if facts.overview.server(node).is_some() => {
                sheet.warn(format!("pg_rewind cannot connect to {node}: {why}; see RIGHTS in pgbaton-rejoin(7)"));
            }
            Err(silence) => sheet.unchecked(silent(node, silence)),
        }
    }
    Ok(())
}

/// Only the primary takes a `GRANT`. A superuser runs it, so the other server's answer merely selects among known rights.
fn denied(facts: &Facts, answer: &str, sheet: &mut Sheet) {
    let it = &facts.parameters;
    let lacks = |name: &str| answer.split(' ').any(|denied| denied == name);
    let functions =
        REWIND_FUNCTIONS.iter().filter(|name| lacks(name)).map(|name| format!("EXECUTE ON FUNCTION {name}"));
    let temp = lacks("TEMP").then(|| format!("TEMP ON DATABASE {}", identifier(&it.pgdatabase)));
    let rights: Vec<_> = functions.chain(temp).collect();
    let found = format!("the replication role lacks {}, so an old primary cannot be rewound", rights.join(", "));
    let is_on_primary = facts.overview.primary().is_some_and(|primary| facts.is_here(&primary.name));
    let Some(role) = facts.local.as_ref().ok().and_then(|local| local.role.as_deref()).filter(|_| is_on_primary) else {
        sheet.warn(found + "; grant that on the primary");
        return;
    };
    let (user, host, database) = (for_shell(&it.system_user), for_shell(&it.pghost), for_shell(&it.pgdatabase));
    // With root's own terminal, the system user could type into it.
    let psql = format!("runuser --pty -u {user} -- psql -X -h {host} -p {} -d {database}", it.pgport().unwrap_or(5432));
    let grant = |right| format!(" -c {}", for_shell(&format!("GRANT {right} TO {}", identifier(role))));
    sheet.warn(found).cure(psql + &rights.iter().map(grant).collect::<String>());
}

fn identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}
