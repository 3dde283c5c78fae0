//! The new version's configuration: a copy of this node's own, with the new paths.

use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use super::marker::{Upgrade, as_owner, at};
use super::programs::Programs;
use crate::instance::directories::{own_files, tree};
use crate::instance::files::io::{beside, read_bytes, remove_file, replace};
use crate::instance::files::{settings, shared_settings};
use crate::policy::upgrade::checks::{self, WITH_PATHS};
use crate::policy::upgrade::plan::Plan;
use crate::types::SharedSettings;

/// What `initdb` writes.
const OF_INITDB: [&str; 4] = ["postgresql.conf", "postgresql.auto.conf", "pg_hba.conf", "pg_ident.conf"];

const LONGEST: u64 = 16 << 20;

/// Copies the configuration and the node's own files to the new paths. Returns the settings that the new version does
/// not know, which are comments there.
pub(super) fn carry_over(programs: &Programs, upgrade: &mut Upgrade) -> Result<Vec<String>, String> {
    upgrade.change(&programs.old, copy)?;
    let Programs { new, deadline, .. } = programs;
    let wanted: SharedSettings = upgrade.plan.new.settings.parse()?;
    let removed = comment_out_unknown(programs, &upgrade.plan)?;
    let major = upgrade.plan.new.major;
    shared_settings::install(new, &wanted, *deadline)
        .map_err(|why| format!("PostgreSQL {major} refuses the parameter settings: {why}; see pgbaton settings"))?;

    let mut names = [&["archive_mode", "archive_command", "restore_command"][..], &WITH_PATHS].concat();
    names.extend(upgrade.plan.given.iter().map(|(name, _)| name.as_str()).filter(|name| name.ends_with("_command")));
    let of_new = settings::read(new, &names, *deadline).map_err(|error| error.to_string())?;
    let mut names = vec!["archive_mode", "archive_command", "restore_command"];
    names.extend((upgrade.plan.old.major >= 15).then_some("archive_library"));
    let of_old = settings::read(&programs.old, &names, *deadline).map_err(|error| error.to_string())?;
    checks::of_settings(&upgrade.plan, &of_old, &of_new).map_err(|obstacle| obstacle.to_string())?;
    Ok(removed)
}

fn copy(upgrade: &mut Upgrade) -> io::Result<()> {
    let plan = upgrade.plan.clone();
    let data = plan.new.data();
    OF_INITDB.iter().try_for_each(|name| remove_file(&data.join(name)))?;
    let mut own = own_files::list(&upgrade.home).map_err(io::Error::other)?;
    // The old server's logs stay with it, and there may be many.
    own.retain(|name| !name.starts_with("log") || name == Path::new("log"));
    bring(&plan, own, &upgrade.home, data)?;
    if let Some((old, new)) = plan.old.configuration().zip(plan.new.configuration()) {
        upgrade.make(&new, &old)?;
        let all = tree::walk(&old, tree::Follow::Data).into_iter().map(|(name, _)| name).collect();
        bring(&plan, all, &old, &new)?;
    }
    Ok(())
}

fn bring(plan: &Plan, mut names: Vec<PathBuf>, from: &Path, to: &Path) -> io::Result<()> {
    // The server could not read those either.
    names.retain(|name| !own_files::is_unreadable(&from.join(name)));
    own_files::bring(&names, from, to).map_err(io::Error::other)?;
    for file in names.iter().map(|name| to.join(name)) {
        if file.extension().is_some_and(|it| it == "conf") && file.is_file() && !file.is_symlink() {
            edit(&file, |text| plan.rewritten(text))?;
        }
    }
    Ok(())
}

/// The copy may be a hard link, so it is replaced and not written to.
fn edit(file: &Path, change: impl FnOnce(&[u8]) -> Vec<u8>) -> io::Result<()> {
    let before = read_bytes(file, LONGEST).map_err(at(file))?;
    let after = change(&before);
    if after == before {
        return Ok(());
    }
    let mode = fs::metadata(file)?.permissions().mode() & 0o777;
    replace(file, &beside(file, ".pgbaton-new"), mode, &after).map_err(at(file))
}

/// A line of a file that the server rejects by its name.
#[derive(Debug, PartialEq, Eq)]
struct Unknown {
    name: String,
    file: PathBuf,
    line: usize,
}

/// The server names all of them at once (`ProcessConfigFileInternal`), before it reads `lc_messages`.
fn unknown_in(complaints: &str) -> Vec<Unknown> {
    let read = |line: &str| {
        let (name, rest) = line.split_once("unrecognized configuration parameter \"")?.1.split_once("\" in file \"")?;
        let (file, line) = rest.rsplit_once("\" line ")?;
        Some(Unknown { name: name.to_owned(), file: file.into(), line: line.parse().ok()? })
    };
    complaints.lines().filter_map(read).collect()
}

fn comment_out_unknown(programs: &Programs, plan: &Plan) -> Result<Vec<String>, String> {
    let complaints = settings::complaints(&programs.new, programs.deadline).map_err(|error| error.to_string())?;
    let (major, mut names) = (plan.new.major, Vec::new());
    for Unknown { name, file, line } in unknown_in(&complaints) {
        let is_copy =
            plan.new.configuration().iter().any(|it| file.starts_with(it)) || file.starts_with(plan.new.data());
        if !is_copy || file.is_symlink() {
            let file = file.display();
            return Err(format!("PostgreSQL {major} does not know the setting {name}; remove it from {file}"));
        }
        let comment_out = move |text: &[u8]| {
            let mut lines: Vec<_> = text.split_inclusive(|byte| *byte == b'\n').map(<[u8]>::to_vec).collect();
            if let Some(unknown) = lines.get_mut(line.wrapping_sub(1)) {
                *unknown = [format!("# Unknown to PostgreSQL {major}: ").as_bytes(), unknown].concat();
            }
            lines.concat()
        };
        as_owner(&programs.new, move || edit(&file, comment_out))?;
        names.push(name);
    }
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_server_names_each_setting_that_it_does_not_know() {
        let complaints = "2026-01-02 03:04:05.678 GMT [7] LOG:  unrecognized configuration parameter \
            \"stats_temp_directory\" in file \"/etc/postgresql/15/main/postgresql.conf\" line 612\n\
            2026-01-02 03:04:05.678 GMT [7] FATAL:  configuration file \"/etc/postgresql/15/main/postgresql.conf\" \
            contains errors\n";
        let file = "/etc/postgresql/15/main/postgresql.conf".into();
        assert_eq!(unknown_in(complaints), [Unknown { name: "stats_temp_directory".to_owned(), file, line: 612 }]);
    }
}
