//! The kept-aside directories of an instance: naming, listing and removing them. [`crate::policy::rejoin::aside`]
//! decides which ones are removed.

use std::collections::BTreeSet;
use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::paths::{entries, is_there, links, resolve};
use super::tree;
use crate::instance::files::io::{beside, read_small, replace};
use crate::instance::process::procfs::process_ids;
use crate::policy::rejoin::aside;
use crate::sys::now;
use crate::types::{KeptVersion, LostCommits, Lsn, Moment, Timeline};

/// The name of a new kept directory, made of the time, the timeline and the LSN of the fork. If that is taken, by a
/// rejoin within the same second or under a clock that was set back, it is that of the next free second.
pub(in crate::instance) fn new_name(data: &Path, timeline: Timeline, fork: Lsn) -> PathBuf {
    let position = fork.to_string().replace('/', "-");
    let name = |time| beside(data, &format!(".kept-{}-{timeline}-{position}", Moment::from(time).compact()));
    let mut time = now();
    while fs::symlink_metadata(name(time)).is_ok() {
        time += Duration::from_secs(1);
    }
    name(time)
}

/// Writes the `README.txt` that identifies the directory as the agent's. Its number is higher than all earlier ones,
/// because a wrong clock would give a wrong order.
pub(in crate::instance) fn write_list(kept: &Path, data: &Path, list: &str) -> io::Result<()> {
    let number = all_kept(data).iter().map(|kept| kept.number).max().unwrap_or(0) + 1;
    let mut file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(kept.join(LIST))?;
    file.write_all(format!("{FIRST_LINE}\n{NUMBER}{number}\n\n{list}\n").as_bytes())?;
    file.sync_all()
}

/// A directory that the agent has kept aside.
#[derive(Clone, Debug)]
pub(in crate::instance) struct Kept {
    /// Where it is; a link, when the data directory was one.
    pub(in crate::instance) path: PathBuf,
    /// The data directory's path that its name begins with.
    pub(in crate::instance) data: PathBuf,
    /// Its sequence number; 0 if an older agent made it.
    number: u64,
    /// Only a person removes it, so it does not count for `keep_aside`.
    stays: bool,
    /// A rewind that is unfinished, perhaps for good, has yet to give WAL back to the archiver.
    has_unarchived: bool,
    /// The primary had all of its data.
    is_spare: bool,
    pub(in crate::instance) commits: LostCommits,
}

impl Kept {
    /// Its path with symbolic links resolved.
    pub(in crate::instance) fn directory(&self) -> PathBuf {
        fs::canonicalize(&self.path).unwrap_or_else(|_| self.path.clone())
    }

    /// Removes it. Its external directories go first: they can be found only while it exists.
    pub(in crate::instance) fn remove(&self) -> io::Result<()> {
        let directory = self.directory();
        // What is half removed must not pass for a whole database.
        if is_there(&directory.join("global")) {
            tree::remove(&directory.join("global"))?;
        }
        // Somebody may have copied the directory back, with links to the same external directories.
        let used: BTreeSet<_> = links(&self.data).iter().filter_map(|link| fs::canonicalize(link).ok()).collect();
        for outside in moved_with(&self.data, &self.path) {
            if !fs::canonicalize(&outside).is_ok_and(|place| used.contains(&place)) {
                tree::remove(&outside)?;
            }
        }
        // Its `README.txt` outlasts the bulk, so that an interrupted removal can be repeated.
        for below in entries(&directory).iter().filter(|path| path.is_dir()) {
            tree::remove(below)?;
        }
        fs::remove_dir_all(directory)?;
        if self.path.is_symlink() { fs::remove_file(&self.path) } else { Ok(()) }
    }
}

/// All kept directories of a data directory, oldest first. Only a directory with the agent's `README.txt` counts.
pub(in crate::instance) fn all_kept(data: &Path) -> Vec<Kept> {
    let mut homes = vec![data.to_owned()];
    homes.extend(Some(resolve(data)).filter(|home| home != data));
    let mut all: Vec<_> = homes.iter().flat_map(|home| kept_beside(home)).collect();
    // The names begin with the time.
    all.sort_by_key(|kept| (kept.number, kept.path.file_name().map(ToOwned::to_owned)));
    all
}

fn kept_beside(data: &Path) -> Vec<Kept> {
    let prefix = beside(data, ".kept-").file_name().unwrap_or_default().to_string_lossy().into_owned();
    let entries = fs::read_dir(data.parent().unwrap_or(Path::new("/"))).into_iter().flatten().flatten();
    let named = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(&prefix));
    let kept = named.filter_map(|entry| {
        let text = text_of_list(&entry.path().join(LIST))?;
        let number = text.lines().nth(1).and_then(|line| line.strip_prefix(NUMBER)?.parse().ok());
        let says = |words: &str| text.lines().any(|line| line == words);
        let commits = commits_in(&text);
        Some(Kept {
            path: entry.path(),
            data: data.to_owned(),
            number: number.unwrap_or(0),
            stays: says(ON_REQUEST) || commits.may_be_acknowledged(),
            has_unarchived: is_there(&entry.path().join(UNARCHIVED)),
            is_spare: says(SPARE),
            commits,
        })
    });
    kept.collect()
}

/// The lines of a `README.txt` about these commits. 0.5.0 understands only [`ON_REQUEST`], and then removes nothing.
pub(in crate::instance) fn lines_for(commits: LostCommits) -> String {
    match commits {
        LostCommits::None => format!("{COMMITS}0\n"),
        LostCommits::Unacknowledged(count) => format!("{COMMITS}{count}\n{UNACKNOWLEDGED}\n"),
        LostCommits::MaybeAcknowledged(count) => format!("{COMMITS}{count}\n{ON_REQUEST}\n"),
        LostCommits::Unknown => format!("{ON_REQUEST}\n"),
    }
}

fn commits_in(list: &str) -> LostCommits {
    let says = |words: &str| list.lines().any(|line| line == words);
    if list.lines().any(|line| line.starts_with(EARLIER_FORK)) {
        return LostCommits::Unknown;
    }
    match list.lines().find_map(|line| line.strip_prefix(COMMITS)?.parse().ok()) {
        Some(0) => LostCommits::None,
        Some(count) if says(UNACKNOWLEDGED) => LostCommits::Unacknowledged(count),
        Some(count) => LostCommits::MaybeAcknowledged(count),
        None if says(SPARE) || says(NO_COMMIT) => LostCommits::None,
        // All that 0.5.0 has noted are the records, the agent's own among them.
        None => {
            let counted = list.lines().filter(|line| counts_commits(line));
            match counted.filter_map(|line| line.split_whitespace().nth(1)?.parse().ok()).fold(0, u64::saturating_add) {
                0 => LostCommits::Unknown,
                count => LostCommits::MaybeAcknowledged(count),
            }
        }
    }
}

/// Whether a line of `pg_waldump --stats=record` counts commits. A prepared transaction's may be in another node's WAL.
pub(in crate::instance) fn counts_commits(line: &str) -> bool {
    ["Transaction/COMMIT", "Transaction/PREPARE"].iter().any(|word| line.trim_start().starts_with(word))
}

/// Removes the directories beyond `keep`. `spared` are those of the current rejoin; `used` are those that the agent
/// found in use. Neither kind is removed, nor is the data directory itself.
pub(in crate::instance) fn remove_oldest(data: &Path, keep: u32, spared: &[&Path], used: &[PathBuf]) -> io::Result<()> {
    // A removal can take long, so what is in use is looked up again for the second kind.
    for has_commits in [true, false] {
        let (all, facts): (Vec<_>, Vec<_>) = removable(data, spared, used).into_iter().unzip();
        let surplus = aside::surplus(keep, &facts).into_iter().map(|at| &all[at]);
        for kept in surplus.filter(|kept| kept.commits.may_exist() == has_commits) {
            log::info!("removing {}: more than keep_aside={keep} directories are kept", kept.path.display());
            kept.remove()?;
        }
    }
    Ok(())
}

/// Frees space by removing the directories whose data the primary also has. False if there are none.
pub(in crate::instance) fn remove_spare(data: &Path, spared: &[&Path], used: &[PathBuf]) -> io::Result<bool> {
    let mut spare = removable(data, spared, used);
    spare.retain(|(kept, facts)| kept.is_spare && !facts.is_current);
    for (kept, _) in &spare {
        log::info!("removing {}: free space is short, and the primary has all of its data", kept.path.display());
        kept.remove()?;
    }
    Ok(!spare.is_empty())
}

/// The kept directories that the agent may remove, oldest first, each with the facts that the retention rule needs.
fn removable(data: &Path, spared: &[&Path], used: &[PathBuf]) -> Vec<(Kept, aside::KeptDirectory)> {
    let (home, used) = (resolve(data), [used, &working_directories()].concat());
    let spared: Vec<_> = spared.iter().map(|path| resolve(path)).collect();
    let with_facts = |kept: Kept| {
        let directory = kept.directory();
        let facts =
            aside::KeptDirectory { has_commits: kept.commits.may_exist(), is_current: spared.contains(&directory) };
        let is_needed = kept.has_unarchived && !facts.is_current;
        (!is_needed && !home.starts_with(&directory) && !is_worked_in(&directory, &used)).then_some((kept, facts))
    };
    all_kept(data).into_iter().filter(|kept| !kept.stays).filter_map(with_facts).collect()
}

/// The kept directories that are in use. Only root can see that for all processes, so the agent checks on the worker's
/// behalf.
pub(in crate::instance) fn worked_in(data: &Path) -> Vec<PathBuf> {
    let used = working_directories();
    let directories = all_kept(data).into_iter().map(|kept| kept.directory());
    directories.filter(|directory| is_worked_in(directory, &used)).collect()
}

/// The working directories of all processes: a server's is its data directory, and an administrator's may be a kept
/// one.
fn working_directories() -> Vec<PathBuf> {
    process_ids().filter_map(|pid| fs::read_link(format!("/proc/{pid}/cwd")).ok()).collect()
}

fn is_worked_in(directory: &Path, used: &[PathBuf]) -> bool {
    used.iter().any(|path| path.starts_with(directory)) || has_postmaster(directory)
}

/// Whether a server runs in the directory; the working directory of another user's server is not visible. The agent's
/// own server was dead when this was kept. If another server has its PID by now, the directory is merely kept longer
/// than necessary.
fn has_postmaster(directory: &Path) -> bool {
    let text = read_small(&directory.join("postmaster.pid")).unwrap_or_default();
    let Some(pid) = crate::instance::files::pidfile::PidFile::parse(&text).pid else { return false };
    let command = fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default();
    matches!(command.trim(), "postgres" | "postmaster" | "edb-postgres")
}

/// The suffix that a kept directory adds to the name of the data directory.
pub(in crate::instance) fn suffix(data: &Path, kept: &Path) -> Option<String> {
    let name = |path: &Path| path.file_name().map(|name| name.to_string_lossy().into_owned());
    name(kept)?.strip_prefix(&name(data)?).map(str::to_owned)
}

/// The external directories that the agent moved along with a kept directory: they have the same suffix.
pub(in crate::instance) fn moved_with(data: &Path, kept: &Path) -> Vec<PathBuf> {
    let Some(suffix) = suffix(data, kept).filter(|suffix| suffix.starts_with(".kept-")) else { return Vec::new() };
    let mut moved = Vec::new();
    for place in links(kept).iter().filter_map(|link| fs::read_link(link).ok()) {
        let is_directory = fs::symlink_metadata(&place).is_ok_and(|found| found.is_dir());
        if is_directory && place.to_string_lossy().ends_with(&suffix) {
            moved.push(place);
        }
    }
    moved
}

/// The `README.txt` of a kept-aside directory. It explains the directory to an administrator, and identifies it as one
/// that the agent made. Other versions of the agent read its first lines, so they must not change.
pub(in crate::instance) const LIST: &str = "README.txt";

/// The name that the node's own `README.txt` gets in a kept data directory.
const OWN_LIST: &str = "README.txt.of-the-node";
pub(in crate::instance) const FIRST_LINE: &str = "Kept aside by pgbaton";
const NUMBER: &str = "Number: ";

/// The line for a directory whose data the primary also has.
pub(in crate::instance) const SPARE: &str = "The primary has all of it.";

/// The line for a directory that an administrator has had replaced, or that may hold the only copy of something.
pub(in crate::instance) const ON_REQUEST: &str = "It stays until you remove it.";
/// The line for a rewound directory that had no commit beyond the fork.
pub(in crate::instance) const NO_COMMIT: &str = "No transaction was committed beyond the fork.";

const COMMITS: &str = "Commits of clients that the primary lacks: ";
const UNACKNOWLEDGED: &str = "All of them still waited for a synchronous standby, so none was acknowledged.";

/// The beginning of the line for a directory that holds more than was counted.
pub(in crate::instance) const EARLIER_FORK: &str = "It was rewound to ";

/// The directory in a rewind's kept one for common WAL that is not archived yet, until the rewind is done.
pub(in crate::instance) const UNARCHIVED: &str = "unarchived";

/// The line for what an upgrade or its rollback has kept.
pub(in crate::instance) const OF_UPGRADE: &str = "Why: pgbaton upgrade";

/// The version of a directory that an upgrade has kept. `None` for any other, and for one that is half removed.
pub(in crate::instance) fn version_of(kept: &Path) -> Option<KeptVersion> {
    text_of_list(&kept.join(LIST))?.lines().find(|line| line.starts_with(OF_UPGRADE))?;
    let major = read_small(&kept.join("PG_VERSION")).ok()?.trim().parse().ok()?;
    let is_linked = is_there(&kept.join("global/pg_control.old"));
    let has_control_file = is_linked || is_there(&kept.join("global/pg_control"));
    (has_control_file && is_there(&kept.join("base"))).then_some(KeptVersion { major, is_linked })
}

/// Adds a note to the file, once, that the directory holds more than was counted.
pub(in crate::instance) fn add_commits_to_list(kept: &Path, words: &str) -> io::Result<()> {
    let is_outdated = |line: &str| [NO_COMMIT, UNACKNOWLEDGED, words].contains(&line) || line.starts_with(COMMITS);
    let Some(text) = text_of_list(&kept.join(LIST)) else { return Ok(()) };
    replace_by_staying(kept, text.lines().filter(|line| !is_outdated(line)).chain([words]))
}

/// Leaves the removal of a kept directory to a person.
pub(in crate::instance) fn let_stay(kept: &Path) -> io::Result<()> {
    text_of_list(&kept.join(LIST)).map_or(Ok(()), |text| replace_by_staying(kept, text.lines()))
}

fn replace_by_staying<'a>(kept: &Path, lines: impl Iterator<Item = &'a str>) -> io::Result<()> {
    let lines: Vec<_> = lines.filter(|line| *line != ON_REQUEST).chain([ON_REQUEST, ""]).collect();
    let list = kept.join(LIST);
    replace(&list, &beside(&list, ".new"), 0o600, lines.join("\n").as_bytes())
}

/// Renames the node's own `README.txt` to make way for the agent's. An empty file is what a power loss has left of the
/// agent's.
pub(in crate::instance) fn spare_own_list(data: &Path) -> io::Result<()> {
    let list = data.join(LIST);
    let is_own = fs::symlink_metadata(&list).is_ok_and(|found| !found.is_dir() && found.len() > 0) && !is_list(&list);
    if is_own { fs::rename(list, data.join(OWN_LIST)) } else { Ok(()) }
}

/// Gives the node's own `README.txt` its name back.
pub(in crate::instance) fn restore_own_list(data: &Path) -> io::Result<()> {
    let spared = data.join(OWN_LIST);
    if fs::symlink_metadata(&spared).is_ok() { fs::rename(spared, data.join(LIST)) } else { Ok(()) }
}

/// Whether this file is a `README.txt` that the agent wrote.
pub(in crate::instance) fn is_list(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name == LIST) && text_of_list(path).is_some()
}

pub(in crate::instance) fn text_of_list(list: &Path) -> Option<String> {
    read_small(list).ok().filter(|text| text.starts_with(FIRST_LINE))
}

#[cfg(test)]
mod tests {

    use super::*;

    fn data_directory() -> (tempfile::TempDir, PathBuf) {
        let directory = tempfile::tempdir().unwrap();
        let data = directory.path().join("main");
        fs::create_dir(&data).unwrap();
        fs::write(data.join("PG_VERSION"), "15").unwrap();
        (directory, data)
    }

    fn kept_names(directory: &Path) -> Vec<String> {
        let names = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().file_name());
        let mut names: Vec<_> = names.map(|name| name.to_string_lossy().into_owned()).collect();
        names.retain(|name| name.contains(".kept-"));
        names.sort();
        names
    }

    /// As an older agent made it: without a number.
    fn make_kept(directory: &Path, name: &str) -> PathBuf {
        let path = directory.join(name);
        fs::create_dir(&path).unwrap();
        fs::write(path.join(LIST), format!("{FIRST_LINE}\n\n{NO_COMMIT}\n")).unwrap();
        path
    }

    #[test]
    fn a_new_name_is_not_taken() {
        let (_directory, data) = data_directory();
        for _ in 0..3 {
            fs::create_dir(new_name(&data, Timeline(1), Lsn(0))).unwrap();
            std::os::unix::fs::symlink("nowhere", new_name(&data, Timeline(1), Lsn(0))).unwrap();
        }
    }

    #[test]
    fn only_the_oldest_of_its_own_are_removed() {
        let (directory, data) = data_directory();
        for name in ["a.kept-1", "main.kept-1", "main.kept-3", "main.kept-4"] {
            make_kept(directory.path(), name);
        }
        fs::create_dir(directory.path().join("main.kept-2")).unwrap();
        remove_oldest(&data, 2, &[], &[]).unwrap();
        assert_eq!(kept_names(directory.path()), ["a.kept-1", "main.kept-2", "main.kept-3", "main.kept-4"]);
    }

    /// The names have the time, and the clock may have been years ahead when the first ones were made.
    #[test]
    fn age_is_not_the_clock_in_the_name() {
        let (directory, data) = data_directory();
        make_kept(directory.path(), "main.kept-2099");
        for name in ["main.kept-2080", "main.kept-2026", "main.kept-2025"] {
            let path = directory.path().join(name);
            fs::create_dir(&path).unwrap();
            write_list(&path, &data, NO_COMMIT).unwrap();
        }
        remove_oldest(&data, 2, &[], &[]).unwrap();
        assert_eq!(kept_names(directory.path()), ["main.kept-2025", "main.kept-2026"]);
    }

    #[test]
    fn what_the_present_return_has_made_is_not_removed() {
        let (directory, data) = data_directory();
        let paths: Vec<_> = (1..=4).map(|n| make_kept(directory.path(), &format!("main.kept-{n}"))).collect();
        remove_oldest(&data, 1, &[&paths[0], &paths[1]], &[]).unwrap();
        assert_eq!(kept_names(directory.path()), ["main.kept-1", "main.kept-2"]);
        remove_oldest(&data, 0, &[&paths[0]], &[]).unwrap();
        assert_eq!(kept_names(directory.path()), ["main.kept-1"]);
    }

    #[test]
    fn what_may_be_the_only_copy_of_something_is_never_removed() {
        let (directory, data) = data_directory();
        let of_0_5_0 =
            "Transaction/COMMIT    94 ( 49.47)   3196 ( 33.00)\nTransaction/PREPARE  1 ( 0.52)\nHeap/INSERT 95";
        let lists = [
            (lines_for(LostCommits::MaybeAcknowledged(7)), LostCommits::MaybeAcknowledged(7)),
            (lines_for(LostCommits::Unknown), LostCommits::Unknown),
            (of_0_5_0.to_owned(), LostCommits::MaybeAcknowledged(95)),
            ("The whole data directory of srv1.".to_owned(), LostCommits::Unknown),
            (lines_for(LostCommits::Unacknowledged(2)), LostCommits::Unknown),
            (NO_COMMIT.to_owned(), LostCommits::None),
            (NO_COMMIT.to_owned(), LostCommits::None),
        ];
        let path = |number: usize| directory.path().join(format!("main.kept-{number}"));
        for (number, (list, _)) in lists.iter().enumerate() {
            fs::create_dir(path(number)).unwrap();
            write_list(&path(number), &data, list).unwrap();
        }
        add_commits_to_list(&path(4), &format!("{EARLIER_FORK}srv3")).unwrap();
        fs::create_dir(path(5).join(UNARCHIVED)).unwrap();
        let_stay(&path(6)).unwrap();
        remove_oldest(&data, 0, &[], &[]).unwrap();
        assert_eq!(Vec::from_iter(all_kept(&data).iter().map(|kept| kept.commits)), lists.map(|(_, commits)| commits));
    }

    fn make_spare(directory: &Path, name: &str, data: &Path) -> PathBuf {
        let path = make_kept(directory, name);
        write_list(&path, data, &format!("{SPARE}\nWhy: it is too far behind")).unwrap();
        path
    }

    /// However often a node is cloned because it was too far behind.
    #[test]
    fn what_the_primary_has_as_well_goes_before_what_only_this_node_has() {
        let (directory, data) = data_directory();
        for name in ["main.kept-1", "main.kept-2"] {
            let path = make_kept(directory.path(), name);
            write_list(&path, &data, &lines_for(LostCommits::Unacknowledged(1))).unwrap();
        }
        for (number, keep, expected) in [
            (3, 1, &["main.kept-2", "main.kept-3"][..]),
            (4, 2, &["main.kept-2", "main.kept-4"]),
            (5, 3, &["main.kept-2", "main.kept-4", "main.kept-5"]),
            (6, 3, &["main.kept-2", "main.kept-5", "main.kept-6"]),
        ] {
            let now = make_spare(directory.path(), &format!("main.kept-{number}"), &data);
            remove_oldest(&data, keep, &[&now], &[]).unwrap();
            assert_eq!(kept_names(directory.path()), expected, "{number}");
        }
        assert!(remove_spare(&data, &[&directory.path().join("main.kept-6")], &[]).unwrap());
        assert_eq!(kept_names(directory.path()), ["main.kept-2", "main.kept-6"]);
        assert!(!remove_spare(&data, &[&directory.path().join("main.kept-6")], &[]).unwrap());
        // A rewound one without commits also goes before one with commits, but not to free space: it has an
        // administrator's files.
        let rewound = make_kept(directory.path(), "main.kept-7");
        write_list(&rewound, &data, &format!("{NO_COMMIT}\nWhy: it diverged")).unwrap();
        assert!(!remove_spare(&data, &[&directory.path().join("main.kept-6")], &[]).unwrap());
        remove_oldest(&data, 1, &[], &[]).unwrap();
        assert_eq!(kept_names(directory.path()), ["main.kept-2"]);
        remove_oldest(&data, 0, &[], &[]).unwrap();
        assert!(kept_names(directory.path()).is_empty());
    }

    #[test]
    fn what_somebody_works_in_is_not_removed_and_does_not_count() {
        let (directory, data) = data_directory();
        let paths: Vec<_> = (1..=3).map(|n| make_kept(directory.path(), &format!("main.kept-{n}"))).collect();
        fs::create_dir(paths[0].join("config")).unwrap();
        let mut person =
            std::process::Command::new("sleep").arg("60").current_dir(paths[0].join("config")).spawn().unwrap();
        remove_oldest(&data, 1, &[], &[]).unwrap();
        assert_eq!(kept_names(directory.path()), ["main.kept-1", "main.kept-3"]);
        person.kill().unwrap();
        person.wait().unwrap();
        remove_oldest(&data, 1, &[], &[]).unwrap();
        assert_eq!(kept_names(directory.path()), ["main.kept-3"]);
    }

    #[test]
    fn what_a_kept_link_leads_to_counts_and_goes_with_it() {
        let (directory, data) = data_directory();
        let old = make_kept(directory.path(), "elsewhere");
        std::os::unix::fs::symlink(&old, directory.path().join("main.kept-1")).unwrap();
        make_kept(directory.path(), "main.kept-2");
        remove_oldest(&data, 2, &[], &[]).unwrap();
        assert_eq!(kept_names(directory.path()), ["main.kept-1", "main.kept-2"]);
        remove_oldest(&data, 1, &[], &[]).unwrap();
        assert_eq!(kept_names(directory.path()), ["main.kept-2"]);
        assert!(!old.exists());
        // A kept link that leads to the data directory itself.
        std::os::unix::fs::symlink(&data, directory.path().join("main.kept-0")).unwrap();
        fs::write(data.join(LIST), format!("{FIRST_LINE}\n{NO_COMMIT}")).unwrap();
        remove_oldest(&data, 0, &[], &[]).unwrap();
        assert!(data.join("PG_VERSION").is_file());
    }
}
