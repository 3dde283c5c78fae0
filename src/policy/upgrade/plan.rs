//! What an upgrade changes in the resource.
//!
//! The new version always gets new paths. The old ones can then be refused for good, so that a CIB from before the
//! upgrade starts no server.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::parameters::Parameters;
use crate::types::NodeName;

/// The parameters that depend on the major version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Layout {
    pub major: u32,
    pub bindir: PathBuf,
    pub pgdata: PathBuf,
    pub datadir: Option<PathBuf>,
    pub start_opts: String,
    pub settings: String,
}

impl Layout {
    pub fn of(major: u32, parameters: &Parameters) -> Self {
        let Parameters { bindir, pgdata, datadir, start_opts, settings, .. } = parameters.clone();
        Layout { major, bindir, pgdata, datadir, start_opts, settings }
    }

    pub fn applied_to(&self, parameters: &Parameters) -> Parameters {
        let (Layout { bindir, pgdata, datadir, start_opts, settings, .. }, mut changed) =
            (self.clone(), parameters.clone());
        changed.bindir = bindir;
        changed.pgdata = pgdata;
        changed.datadir = datadir;
        changed.start_opts = start_opts;
        changed.settings = settings;
        changed
    }

    pub fn data(&self) -> &Path {
        self.datadir.as_deref().unwrap_or(&self.pgdata)
    }

    /// The directory of `postgresql.conf`, if that is outside of the data directory.
    pub fn configuration(&self) -> Option<PathBuf> {
        let file = self.applied_to(&Parameters::read(|_| None)).config_file();
        if file.starts_with(self.data()) { None } else { file.parent().map(Path::to_owned) }
    }

    fn values(&self) -> [(&'static str, String); 5] {
        let text = |path: &Path| path.display().to_string();
        [
            ("bindir", text(&self.bindir)),
            ("pgdata", text(&self.pgdata)),
            ("datadir", self.datadir.as_deref().map(text).unwrap_or_default()),
            ("start_opts", self.start_opts.clone()),
            ("settings", self.settings.clone()),
        ]
    }
}

/// What all nodes are told.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// Tells it from that of any other command.
    pub id: u64,
    pub old: Layout,
    pub new: Layout,
    /// The node that runs `pg_upgrade`. A standby site has none.
    pub primary: Option<String>,
    /// The standby that may link its own files. The others keep theirs whole, as the way back.
    pub linker: Option<String>,
    /// The settings that the administrator has given for the new version.
    pub given: Vec<(String, String)>,
}

/// How a node gets the new database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Method {
    Upgrade,
    /// And clone, in any doubt.
    Link,
    Clone,
}

impl Plan {
    /// A plan that no node takes part in yet. `bindir` and `data` are those of the new version.
    pub fn new(old: Layout, major: u32, bindir: PathBuf, data: PathBuf) -> Self {
        let configuration = old.configuration().map(|directory| successor(&directory, old.major, major));
        let mut paths = vec![(old.data().to_owned(), data.clone())];
        paths.extend(old.configuration().zip(configuration));
        let moved = |text: &str| String::from_utf8_lossy_owned(replace_paths(text.as_bytes(), &paths));
        let new = Layout {
            major,
            bindir,
            pgdata: moved(&old.pgdata.to_string_lossy()).into(),
            datadir: old.datadir.as_ref().map(|_| data),
            start_opts: moved(&old.start_opts),
            settings: moved(&old.settings),
        };
        Plan { id: 0, old, new, primary: None, linker: None, given: Vec::new() }
    }

    pub fn method(&self, node: &NodeName) -> Method {
        if self.primary.as_deref() == Some(node.as_str()) {
            Method::Upgrade
        } else if self.linker.as_deref() == Some(node.as_str()) {
            Method::Link
        } else {
            Method::Clone
        }
    }

    /// The parameters that change, with their new values.
    pub fn changes(&self) -> Vec<(&'static str, String)> {
        let old = self.old.values();
        self.new.values().into_iter().filter(|pair| !old.contains(pair)).collect()
    }

    /// A configuration file or a value with the new paths. It may be in any encoding.
    pub fn rewritten(&self, text: &[u8]) -> Vec<u8> {
        let mut paths = vec![(self.old.data().to_owned(), self.new.data().to_owned())];
        paths.extend(self.old.configuration().zip(self.new.configuration()));
        // Debian also has the version in `cluster_name` and `external_pid_file`.
        if let Some(name) = self.old.configuration().as_deref().and_then(Path::file_name) {
            let name = name.to_string_lossy();
            for pattern in [format!("#/{name}"), format!("/var/run/postgresql/#-{name}.pid")] {
                let of = |layout: &Layout| PathBuf::from(pattern.replacen('#', &layout.major.to_string(), 1));
                paths.push((of(&self.old), of(&self.new)));
            }
        }
        replace_paths(text, &paths)
    }
}

/// The path for the new version: with its number in the last place that has the old one, or else beside the old path.
pub fn successor(path: &Path, old: u32, new: u32) -> PathBuf {
    let text = path.components().collect::<PathBuf>().display().to_string();
    let number = old.to_string();
    let is_digit = |character: char| character.is_ascii_digit();
    let stands_alone =
        |at: &usize| !text[..*at].ends_with(is_digit) && !text[at + number.len()..].starts_with(is_digit);
    match text.rmatch_indices(&number).map(|(at, _)| at).find(stands_alone) {
        Some(at) => format!("{}{new}{}", &text[..at], &text[at + number.len()..]).into(),
        None => format!("{text}-{new}").into(),
    }
}

/// Like `successor`, within one directory, and so on one file system.
pub fn sibling(path: &Path, old: u32, new: u32) -> PathBuf {
    path.with_file_name(successor(Path::new(path.file_name().unwrap_or_default()), old, new))
}

/// Replaces whole paths, and the beginnings of longer ones. What was put in is not looked at again.
fn replace_paths(text: &[u8], paths: &[(PathBuf, PathBuf)]) -> Vec<u8> {
    let plain = |path: &Path| path.components().collect::<PathBuf>().into_os_string().into_encoded_bytes();
    let mut paths: Vec<_> = paths.iter().map(|(old, new)| (plain(old), plain(new))).collect();
    // One directory may be inside the other.
    paths.sort_by_key(|(old, _)| std::cmp::Reverse(old.len()));
    let is_in_name = |byte: &u8| byte.is_ascii_alphanumeric() || b"._-".contains(byte);
    let (mut result, mut at) = (Vec::new(), 0);
    while at < text.len() {
        let begins = !text[..at].last().is_some_and(|byte| is_in_name(byte) || *byte == b'/');
        let is_here = |old: &[u8]| text[at..].starts_with(old) && !text.get(at + old.len()).is_some_and(is_in_name);
        match paths.iter().find(|(old, _)| begins && is_here(old)) {
            Some((old, new)) => {
                result.extend(new);
                at += old.len();
            }
            None => {
                result.push(text[at]);
                at += 1;
            }
        }
    }
    result
}

#[cfg(test)]
pub mod tests {
    use super::*;

    pub fn plan_for(values: &[(&str, &str)]) -> Plan {
        let parameters = Parameters::read(|name| values.iter().find(|it| it.0 == name).map(|it| it.1));
        let old = Layout::of(15, &parameters);
        let data = successor(old.data(), 15, 17);
        Plan::new(old, 17, "/usr/pgsql-17/bin".into(), data)
    }

    fn debian() -> Plan {
        let options = "-c config_file=/etc/postgresql/15/main/postgresql.conf -c work_mem=15";
        plan_for(&[("pgdata", "/var/lib/postgresql/15/main"), ("start_opts", options)])
    }

    #[test]
    fn the_new_path_has_the_new_version() {
        for (old, new) in [
            ("/var/lib/postgresql/15/main", "/var/lib/postgresql/17/main"),
            ("/disk15/pg15/data/", "/disk15/pg17/data"),
            ("/var/lib/pgsql/data", "/var/lib/pgsql/data-17"),
            ("/srv/2015/150", "/srv/2015/150-17"),
        ] {
            assert_eq!(successor(Path::new(old), 15, 17), Path::new(new));
        }
        assert_eq!(sibling(Path::new("/pg/15/main"), 15, 17), Path::new("/pg/15/main-17"));
        assert_eq!(sibling(Path::new("/pg/15/main-17"), 17, 18), Path::new("/pg/15/main-18"));
    }

    #[test]
    fn each_layout_changes_only_its_own_parameters() {
        let changes = |plan: Plan| Vec::from_iter(plan.changes().into_iter().skip(1).map(|(n, v)| format!("{n}={v}")));
        assert_eq!(
            changes(debian()),
            [
                "pgdata=/var/lib/postgresql/17/main",
                "start_opts=-c config_file=/etc/postgresql/17/main/postgresql.conf -c work_mem=15"
            ]
        );
        assert_eq!(changes(plan_for(&[("pgdata", "/var/lib/pgsql/15/data/")])), ["pgdata=/var/lib/pgsql/17/data/"]);
        let apart = plan_for(&[("pgdata", "/etc/pg"), ("datadir", "/data/pg"), ("settings", "x = '/data/pg/a'")]);
        assert_eq!(changes(apart), ["pgdata=/etc/pg-17", "datadir=/data/pg-17", "settings=x = '/data/pg-17/a'"]);
    }

    #[test]
    fn only_whole_paths_are_rewritten() {
        let lines = [
            ("data_directory = '/var/lib/postgresql/15/main'", "data_directory = '/var/lib/postgresql/17/main'"),
            ("a = '/etc/postgresql/15/main/pg_hba.conf'", "a = '/etc/postgresql/17/main/pg_hba.conf'"),
            ("b = 'x --pg1-path=/var/lib/postgresql/15/main y'", "b = 'x --pg1-path=/var/lib/postgresql/17/main y'"),
            ("cluster_name = '15/main'", "cluster_name = '17/main'"),
            ("c = '/var/run/postgresql/15-main.pid'", "c = '/var/run/postgresql/17-main.pid'"),
        ];
        for (old, new) in lines {
            assert_eq!(String::from_utf8(debian().rewritten(old.as_bytes())).unwrap(), new);
        }
        let others = b"/var/lib/postgresql/15/main2 /mnt/var/lib/postgresql/15/main /archive/15/main caf\xe9";
        assert_eq!(debian().rewritten(others), others);
    }
}
