//! The space that a clone needs. A copy that lacks it would fill its volume hours later, and start over.

use std::path::{Path, PathBuf};

use crate::instance::directories::outside::Places;
use crate::instance::directories::tree::size_of;

pub(super) const SIZE_OF_ALL: &str =
    "select coalesce(sum(pg_database_size(oid)), 0) from pg_database where datallowconn";

/// The bytes that go into each tablespace's location, and into the data directory. `ask` runs SQL on the source. Where
/// the role may not query a size, the local size is the estimate.
pub(super) fn needs(
    data: &Path,
    outside: &Places,
    ask: &dyn Fn(&str) -> Result<String, String>,
) -> Vec<(PathBuf, u64)> {
    sizes(data, outside, ask)
        .into_iter()
        .map(|(place, size)| (place, size.unwrap_or_else(|(_, local)| local)))
        .collect()
}

/// Like `needs`, without estimates, which say nothing about a source that has outgrown this node.
pub(super) fn exact_needs(
    data: &Path,
    outside: &Places,
    ask: &dyn Fn(&str) -> Result<String, String>,
) -> Result<Vec<(PathBuf, u64)>, String> {
    let mut needs = Vec::new();
    for (place, size) in sizes(data, outside, ask) {
        let size = size.map_err(|(why, _)| {
            format!(
                "the size of the copy is unknown: {why}; grant pg_monitor to the replication role, and let it log in"
            )
        })?;
        needs.push((place, size));
    }
    Ok(needs)
}

/// The size on the source, or else the reason and the local size.
type Size = Result<u64, (String, u64)>;

fn sizes(data: &Path, outside: &Places, ask: &dyn Fn(&str) -> Result<String, String>) -> Vec<(PathBuf, Size)> {
    let size = |sql: &str, place: &Path| match ask(sql) {
        // An empty answer means that it no longer exists on the source.
        Ok(size) => Ok(size.parse().unwrap_or(0)),
        Err(why) => Err((why, size_of(place))),
    };
    let spaces: Vec<_> = outside.0.iter().filter_map(|at| Some((at.tablespace()?, &at.place))).collect();
    // A tablespace that the source has dropped takes no space.
    let listed = ask("select coalesce(string_agg(oid::text, ' '), '') from pg_tablespace");
    let is_copied = |oid: &str| listed.as_ref().is_ok_and(|listed| listed.split(' ').any(|listed| listed == oid));
    let mut needs = Vec::new();
    for (oid, place) in spaces.iter().filter(|(oid, _)| is_copied(oid)) {
        needs.push((place.to_path_buf(), size(&format!("select pg_tablespace_size({oid}::oid)"), place)));
    }
    let inside = match spaces.is_empty() {
        true => SIZE_OF_ALL,
        false => "select pg_tablespace_size('pg_default') + pg_tablespace_size('pg_global')",
    };
    needs.push((data.to_owned(), size(inside, &data.join("base"))));
    needs
}
