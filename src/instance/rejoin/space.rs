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
    let size = |sql: &str, place: &Path| {
        // An empty answer means that it no longer exists on the source.
        ask(sql).map_or_else(|_| size_of(place), |size| size.parse().unwrap_or(0))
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
