//! What a planned move of the primary would destroy. The servers are asked now: an agent's report may be a minute old.

use std::collections::BTreeMap;

use super::{databases, overview, unlogged};
use crate::instance::other_site::Client;
use crate::instance::peer::{Answer, SQL};
use crate::instance::server::warnings;
use crate::policy::doctor::facts::{Known, major};
use crate::policy::findings::facts::{ClusterFacts, PlannedMove};
use crate::policy::overview::facts::Overview;
use crate::policy::overview::pacemaker::Member;
use crate::policy::site::facts::Other;
use crate::policy::warnings::Collations;
use crate::sys::{Deadline, concurrently};
use crate::types::{NodeName, UnloggedData};

/// A slot that is invalid has nothing left to lose. No column is named that an older version lacks.
const LOGICAL_SLOTS: &str = "select coalesce(string_agg(slot_name, ' ' order by slot_name), '') as logical_slots \
     from pg_replication_slots slot where slot_type = 'logical' and not temporary \
     and not to_jsonb(slot) @> '{\"wal_status\": \"lost\"}' and to_jsonb(slot) ->> 'invalidation_reason' is null";

/// From this version on, a server may have logical slots with `wal_level = replica`.
const RAISES_WAL_LEVEL: u32 = 19;

/// The version of the C library and of ICU, each by one of its collations.
const LIBRARIES: &str = "select collprovider as provider, pg_collation_actual_version(min(oid)) as library \
     from pg_collation where collprovider in ('c', 'i') and collversion is not null group by 1";

/// For each library, an index that has one of its collations rather than the database's.
const INDEXES: &str = "select collprovider as provider, min(indexrelid::regclass::text) as index \
     from pg_index join pg_collation c on c.oid = any (indcollation) where collversion is not null group by 1";

type Answers = Vec<(NodeName, Known<Answer>)>;

/// `None` without a primary. `other` is the other site, if that is to take over.
pub fn gather(facts: &ClusterFacts, other: Option<&Other>, deadline: Deadline) -> Option<PlannedMove> {
    let overview = &facts.overview;
    let primary = overview.serving()?;
    let major = overview.server(&primary.name).map_or(0, |server| major(&server.version));
    let locales = warnings::collations_sql(major);
    let locales = format!("select coalesce(json_agg(it), '[]') as locales from ({locales}) it");
    let of_standbys = [locales, LIBRARIES.to_owned()];
    let mut of_primary = of_standbys.to_vec();
    of_primary.extend(["SHOW wal_level", LOGICAL_SLOTS].map(str::to_owned));
    let keeps_unlogged = facts.parameters.unlogged() != Ok(UnloggedData::Discard);
    of_primary.extend(keeps_unlogged.then(|| unlogged::FILES.to_owned()));

    let standbys: Vec<_> = overview.status.members.iter().filter(|it| *it != primary && it.role.is_some()).collect();
    let first = deadline.at_most(deadline.remaining() * 2 / 3);
    let of_other_site =
        || other.map(|other| (NodeName::other_site(), ask_other_site(overview, other, &of_standbys, first)));
    let (mut answers, (others, of_other_site)) = concurrently(
        || ask(overview, &[primary], &of_primary, first),
        || concurrently(|| ask(overview, &standbys, &of_standbys, first), of_other_site),
    );
    let own = answers.first()?.1.clone();
    answers.extend(others.into_iter().chain(of_other_site));
    Some(PlannedMove {
        primary: primary.name.clone(),
        unlogged: if keeps_unlogged {
            unlogged::gather(overview, &primary.name, &own, deadline)
        } else {
            Ok(Vec::new())
        },
        logical_slots: own.and_then(|answer| logical_slots(&answer, major)),
        collations: collations(facts, &answers, deadline),
    })
}

/// A server that has just been silent is not waited for again.
fn ask(overview: &Overview, members: &[&Member], statements: &[String], deadline: Deadline) -> Answers {
    let (awake, silent): (Vec<&Member>, Vec<_>) = members.iter().partition(|it| overview.server(&it.name).is_some());
    let mut answers = Answers::new();
    for (node, answer) in overview::ask(overview, &awake, statements, deadline) {
        answers.push((node, answer.map_err(|silence| silence.why().to_owned())));
    }
    for Member { name, .. } in silent {
        let silence = overview.answer(name).and_then(|answer| answer.as_ref().err());
        answers.push((name.clone(), Err(silence.map_or("it was not asked", |it| it.why()).to_owned())));
    }
    answers
}

fn ask_other_site(overview: &Overview, other: &Other, statements: &[String], deadline: Deadline) -> Known<Answer> {
    let instance = overview::instance(overview.source, &overview.definition).map_err(|it| it.why().to_owned())?;
    let statements: Vec<_> = statements.iter().map(String::as_str).collect();
    Ok(Client::new(&instance, deadline)?.ask(&other.endpoint, SQL, &statements, deadline)?)
}

fn logical_slots(answer: &Answer, major: u32) -> Known<Vec<String>> {
    match answer.text("logical_slots") {
        Some(names) => Ok(names.split_whitespace().map(str::to_owned).collect()),
        None if answer.text("wal_level") == Some("replica") && major < RAISES_WAL_LEVEL => Ok(Vec::new()),
        None => Err("it lets this node run no SQL".to_owned()),
    }
}

/// The first answer is the primary's. For a server that runs no SQL for this node, its agent's report counts.
fn collations(facts: &ClusterFacts, answers: &Answers, deadline: Deadline) -> Known<BTreeMap<NodeName, Collations>> {
    let mut all = BTreeMap::new();
    for (node, answer) in answers {
        let versions = match (answer.as_ref().ok().and_then(locales), &facts.node_warnings.unread) {
            (Some(versions), _) => versions,
            (None, Some(why)) if all.is_empty() => return Err(why.clone()),
            (None, _) => facts.node_warnings.reports.get(node).map(|it| it.collations.clone()).unwrap_or_default(),
        };
        all.insert(node.clone(), versions);
    }
    // Only while a library differs is each database searched for a use of it, and only if no locale tells already.
    let libraries: Vec<_> =
        answers.iter().flat_map(|(node, it)| Some((node, pairs(it.as_ref().ok()?, "library")))).collect();
    let Some((primary, ours)) = libraries.first() else { return Ok(all) };
    let differs = |provider: &str| {
        let mut alike = libraries.iter().filter(|(node, _)| all.get(*node) == all.get(*primary));
        alike.any(|(_, theirs)| theirs.get(provider).is_some_and(|it| ours.get(provider) != Some(it)))
    };
    let differing: Vec<_> = ours.keys().filter(|provider| differs(provider)).collect();
    for provider in differing {
        let index = match index_with(&facts.overview, provider, deadline) {
            Ok(None) => continue,
            Ok(Some(index)) => index,
            Err(why) => format!("collations that an index may use ({why})"),
        };
        for (node, versions) in &libraries {
            all.entry((*node).clone())
                .or_default()
                .extend(versions.get(provider).map(|it| (index.clone(), it.clone())));
        }
    }
    Ok(all)
}

fn locales(answer: &Answer) -> Option<Collations> {
    let rows: Vec<BTreeMap<String, Option<String>>> = serde_json::from_str(answer.text("locales")?).ok()?;
    Some(rows.into_iter().filter_map(|mut row| row.remove("locale")?.zip(row.remove("version")?)).collect())
}

/// The values of a column, by `provider`.
fn pairs(answer: &Answer, column: &str) -> BTreeMap<String, String> {
    let rows = answer.all("provider").into_iter().zip(answer.all(column));
    rows.map(|(provider, value)| (provider.to_owned(), value.to_owned())).collect()
}

/// The first index that depends on this library, in words.
fn index_with(overview: &Overview, provider: &str, deadline: Deadline) -> Known<Option<String>> {
    for database in databases::all(overview, deadline)? {
        if let Some(index) = pairs(&databases::ask(overview, &database, INDEXES, deadline)?, "index").get(provider) {
            return Ok(Some(format!("the index {index} in database {database}")));
        }
    }
    Ok(None)
}
