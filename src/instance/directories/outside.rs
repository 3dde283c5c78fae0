//! Moving an old data directory aside, with its external directories: a `pg_wal` and tablespaces that are symbolic
//! links. Each is renamed in place with the same suffix, and the old directory's links are pointed at the new names, so
//! that it stays complete. [`crate::policy::rejoin::aside`] decides the order.

use std::os::unix::fs::{MetadataExt, chown, symlink};
use std::path::{Path, PathBuf};
use std::{fs, io};

use nix::unistd::AccessFlags;
use serde::{Deserialize, Serialize};

use super::kept::{LIST, is_list, restore_own_list, spare_own_list, suffix, write_list};
use super::paths::{access, is_there, links};
use super::tablespaces::foreign_entry;
use crate::instance::files::io::{beside, naming, sync_parent};
use crate::instance::files::layout;
use crate::policy::rejoin::aside::{self, Back, Old, Site, Step, next, next_back, refusal};
use crate::sys::has_mount_point;
use crate::sys::replace_atomically;
use crate::sys::selinux;

/// A directory outside of the data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outside {
    /// The link below the data directory that leads to it: `pg_wal` or `pg_tblspc/<oid>`.
    pub link: PathBuf,
    /// Where it is, without any link in the path.
    pub place: PathBuf,
}

/// All external directories. In the marker each is a line `<link> <place>`: no link has a space in its name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub struct Places(pub Vec<Outside>);

impl From<String> for Places {
    fn from(text: String) -> Self {
        let lines = text.lines().filter_map(|line| line.split_once(' '));
        Places(lines.map(|(link, place)| Outside { link: link.into(), place: place.into() }).collect())
    }
}

impl From<Places> for String {
    fn from(Places(all): Places) -> Self {
        let mut text = String::new();
        for Outside { link, place } in all {
            text += &format!("{} {}\n", link.display(), place.display());
        }
        text
    }
}

impl Outside {
    /// The OID of the tablespace, if it is one.
    pub(in crate::instance) fn tablespace(&self) -> Option<&str> {
        self.link.strip_prefix("pg_tblspc").ok()?.to_str()
    }
}

/// The external directories that the data directory links to.
pub(in crate::instance) fn find(data: &Path) -> Result<Places, String> {
    let mut found = Vec::new();
    for path in links(data) {
        let link = path.strip_prefix(data).unwrap_or(&path).to_owned();
        match fs::canonicalize(&path) {
            Ok(place) if place.to_str().is_some_and(|text| !text.contains('\n')) => found.push(Outside { link, place }),
            Ok(place) => {
                return Err(format!(
                    "{} points to {place:?}, whose name contains a newline; rename it",
                    path.display()
                ));
            }
            Err(error) => return Err(format!("{} is a dangling link: {error}; correct the link", path.display())),
        }
    }
    Ok(Places(found))
}

/// A data directory that is to be moved aside.
pub(in crate::instance) struct Move<'a> {
    /// Where it is.
    pub(in crate::instance) data: &'a Path,
    /// Its new name; `None` when it is empty.
    pub(in crate::instance) kept: Option<&'a Path>,
    /// Its external directories.
    pub(in crate::instance) outside: &'a [Outside],
    /// The text for its `README.txt`.
    pub(in crate::instance) list: &'a str,
}

impl Move<'_> {
    /// Whether any of it has its new name already.
    pub(in crate::instance) fn has_begun(&self) -> bool {
        let moved = |outside: &Outside| self.aside(outside).is_some_and(|path| is_there(&path));
        self.kept.is_some_and(is_there) || self.outside.iter().any(moved)
    }

    /// Whether the old directory and all its external directories are still in place. False if a volume is not mounted.
    pub(in crate::instance) fn is_whole(&self) -> bool {
        self.data.join("PG_VERSION").exists() && aside::is_in_place(self.old(), &self.facts())
    }

    ///
    /// Fails when one of the directories cannot be renamed, with the reason. Nothing is touched.
    pub(in crate::instance) fn refuse_what_cannot_be_moved(&self) -> Result<(), String> {
        self.refuse_by(refusal)
    }

    /// Like `refuse_what_cannot_be_moved`, for an upgrade, which moves only one version's directory out of each
    /// tablespace.
    pub(in crate::instance) fn refuse_what_a_version_cannot_leave(&self) -> Result<(), String> {
        self.refuse_by(|site| refusal(&Site { foreign: None, ..site.clone() }))
    }

    fn refuse_by(&self, refusal: impl Fn(&Site) -> Option<String>) -> Result<(), String> {
        let mut all = vec![("the data directory", self.data)];
        for outside in self.outside {
            all.push((outside.link.to_str().unwrap_or_default(), &outside.place));
        }
        for (at, (what, place)) in all.iter().enumerate() {
            let overlaps = |other: &Path| place.starts_with(other) || other.starts_with(place);
            let within = all.iter().enumerate().find(|(other, (_, path))| *other != at && overlaps(path));
            if let Some(why) = refusal(&self.site(what, place, within.map(|(_, (_, path))| *path))) {
                return Err(why);
            }
        }
        Ok(())
    }

    fn site(&self, what: &str, place: &Path, within: Option<&Path>) -> Site {
        let shown = |path: &Path| path.display().to_string();
        let parent = place.parent().unwrap_or(place);
        Site {
            what: what.to_owned(),
            place: shown(place),
            is_mount_point: has_mount_point(place),
            closed_parent: access(parent, AccessFlags::W_OK | AccessFlags::X_OK).is_err().then(|| shown(parent)),
            within: within.map(shown),
            foreign: if what.starts_with("pg_tblspc") { foreign_entry(self.data, place) } else { None },
        }
    }

    /// Goes through the steps until everything has its new name.
    ///
    /// Fails when a step fails. Earlier steps are undone then, unless the data directory itself was already renamed.
    pub(in crate::instance) fn run(&self) -> Result<(), String> {
        loop {
            let step = next(self.old(), &self.facts());
            let Err(why) = self.take(step) else {
                if step == Step::Done {
                    return Ok(());
                }
                continue;
            };
            self.go_back();
            return Err(why);
        }
    }

    /// Takes one step.
    pub(in crate::instance) fn take(&self, step: Step) -> Result<(), String> {
        let failed = |what: &Path| {
            let what = what.display().to_string();
            move |e: io::Error| format!("cannot move {what} aside: {e}")
        };
        let blocked = |place: &Path| {
            Err(format!("{} was moved aside, and something else is in its place; move that away", place.display()))
        };
        match step {
            Step::Done => Ok(()),
            Step::Move(at) => self.rename_outside(at, true).map_err(failed(&self.outside[at].place)),
            Step::Link(at) => self.link(at, true).map_err(failed(&self.outside[at].link)),
            Step::MoveData => self.rename_data().map_err(failed(self.data)),
            Step::Blocked(Some(at)) => blocked(&self.outside[at].place),
            Step::Blocked(None) => blocked(self.data),
        }
    }

    /// The old places, each with the name that its directory has now.
    fn moved(&self) -> Vec<(&Path, PathBuf)> {
        let outside = self.outside.iter().filter_map(|outside| Some((outside.place.as_path(), self.aside(outside)?)));
        outside.chain(self.kept.map(|kept| (self.data, kept.to_owned()))).filter(|(_, aside)| is_there(aside)).collect()
    }

    /// Creates the directories again, empty, with the mode and the group that they had.
    pub(in crate::instance) fn recreate(&self) -> io::Result<()> {
        for (place, aside) in self.moved().into_iter().filter(|(place, _)| !is_there(place)) {
            let before = fs::metadata(aside)?;
            fs::create_dir(place)?;
            // This fails for a group that the system user is not in.
            let _ = chown(place, None, Some(before.gid()));
            fs::set_permissions(place, before.permissions())?;
            selinux::restore_labels_below(place);
        }
        Ok(())
    }

    /// Removes the directories in the old places, which must be empty.
    pub(in crate::instance) fn vacate(&self) -> io::Result<()> {
        for (place, _) in self.moved().into_iter().filter(|(place, _)| is_there(place)) {
            fs::remove_dir(place).map_err(|error| {
                io::Error::new(error.kind(), format!("{}; move its contents away", naming(place, "remove", &error)))
            })?;
        }
        Ok(())
    }

    /// Gives everything its old name back, once the places are vacant. It can be repeated.
    pub(in crate::instance) fn undo(&self) -> io::Result<()> {
        if let Some(kept) = self.kept.filter(|kept| is_there(kept)) {
            fs::rename(kept, self.data).map_err(|error| naming(kept, "rename", &error))?;
            sync_parent(self.data)?;
        }
        if is_list(&self.data.join(LIST)) {
            fs::remove_file(self.data.join(LIST))?;
        }
        restore_own_list(self.data)?;
        self.go_back();
        if self.has_begun() { Err(io::Error::other("pg_wal or a tablespace cannot be renamed")) } else { Ok(()) }
    }

    fn go_back(&self) {
        while let Some(step) = next_back(self.old(), &self.facts()) {
            let done = match step {
                Back::Link(at) => self.link(at, false),
                Back::Move(at) => self.rename_outside(at, false),
            };
            if let Err(error) = done {
                return log::warn!(
                    "{} remains partly moved aside; the next attempt continues from there: {error}",
                    self.data.display()
                );
            }
        }
    }

    pub(in crate::instance) fn old(&self) -> Old {
        match self.kept {
            None => Old::Nothing,
            Some(kept) if !is_there(kept) => Old::InPlace,
            Some(_) if layout::is_in_use(self.data) => Old::Replaced,
            Some(_) => Old::Aside,
        }
    }

    pub(in crate::instance) fn facts(&self) -> Vec<aside::Outside> {
        let fact = |outside: &Outside| {
            let aside = self.aside(outside);
            aside::Outside {
                in_place: is_there(&outside.place),
                is_aside: aside.as_deref().is_some_and(is_there),
                linked: aside.is_some() && fs::read_link(self.holder().join(&outside.link)).ok() == aside,
            }
        };
        self.outside.iter().map(fact).collect()
    }

    /// The directory that has the links now.
    fn holder(&self) -> &Path {
        self.kept.filter(|kept| is_there(kept)).unwrap_or(self.data)
    }

    fn aside(&self, outside: &Outside) -> Option<PathBuf> {
        Some(beside(&outside.place, &suffix(self.data, self.kept?)?))
    }

    fn rename_outside(&self, at: usize, forth: bool) -> io::Result<()> {
        let place = &self.outside[at].place;
        let aside = self.aside(&self.outside[at]).ok_or(io::ErrorKind::InvalidInput)?;
        let (from, to) = if forth { (place, &aside) } else { (&aside, place) };
        fs::rename(from, to)?;
        sync_parent(to)
    }

    fn link(&self, at: usize, forth: bool) -> io::Result<()> {
        let outside = &self.outside[at];
        let aside = self.aside(outside).ok_or(io::ErrorKind::InvalidInput)?;
        lead(self.holder(), &outside.link, if forth { &aside } else { &outside.place })
    }

    fn rename_data(&self) -> io::Result<()> {
        let Some(kept) = self.kept else { return Ok(()) };
        spare_own_list(self.data)?;
        write_list(self.data, self.data, self.list)?;
        if let Err(error) = fs::rename(self.data, kept) {
            let _ = fs::remove_file(self.data.join(LIST)).and_then(|()| restore_own_list(self.data));
            return Err(error);
        }
        sync_parent(self.data)
    }
}

/// Points a symbolic link of the directory elsewhere, atomically: the new link is created at the top of the directory
/// and renamed.
pub(in crate::instance) fn lead(directory: &Path, link: &Path, to: &Path) -> io::Result<()> {
    let link = directory.join(link);
    let temporary = beside(&directory.join(link.file_name().unwrap_or_default()), ".pgbaton-new");
    replace_atomically(&link, &temporary, |new| symlink(to, new))?;
    sync_parent(&link)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::instance::directories::kept::{all_kept, moved_with};
    use crate::instance::directories::paths::resolve;
    use crate::instance::directories::tablespaces::refuse_missing_tablespace;

    struct Scene {
        home: tempfile::TempDir,
        data: PathBuf,
        kept: PathBuf,
        outside: Vec<Outside>,
    }

    /// A data directory with its WAL and a tablespace elsewhere, each of them with one file.
    fn scene() -> Scene {
        let home = tempfile::tempdir().unwrap();
        let root = fs::canonicalize(home.path()).unwrap();
        let data = root.join("main");
        for directory in ["main/pg_tblspc", "wal/15", "space/PG_15_2022"] {
            fs::create_dir_all(root.join(directory)).unwrap();
        }
        for (file, text) in [("main/PG_VERSION", "15\n"), ("wal/15/1", "wal"), ("space/PG_15_2022/1", "rows")] {
            fs::write(root.join(file), text).unwrap();
        }
        symlink("../wal/15", data.join("pg_wal")).unwrap();
        symlink(root.join("space"), data.join("pg_tblspc/16385")).unwrap();
        let kept = root.join("main.kept-20261121T000000Z-1-0-0");
        let outside = find(&data).unwrap().0;
        Scene { home, data, kept, outside }
    }

    impl Scene {
        fn moving(&self) -> Move<'_> {
            Move { data: &self.data, kept: Some(&self.kept), outside: &self.outside, list: "list" }
        }

        fn expect_whole(&self, directory: &Path) {
            for (file, text) in [("PG_VERSION", "15\n"), ("pg_wal/1", "wal"), ("pg_tblspc/16385/PG_15_2022/1", "rows")]
            {
                assert_eq!(fs::read_to_string(directory.join(file)).unwrap(), text);
            }
        }

        fn expect_all_aside(&self) {
            assert!([&self.data, &self.outside[0].place, &self.outside[1].place].iter().all(|path| !is_there(path)));
            self.expect_whole(&self.kept);
        }
    }

    /// Killed after each step, also while a link was made: renamed WAL, renamed tablespace, each link, the directory.
    #[test]
    fn an_interruption_after_any_step_is_gone_on_from() {
        const STEPS: [Step; 5] = [Step::Move(0), Step::Move(1), Step::Link(0), Step::Link(1), Step::MoveData];
        for killed_after in 0..=STEPS.len() {
            let scene = scene();
            for step in &STEPS[..killed_after] {
                assert_eq!(next(scene.moving().old(), &scene.moving().facts()), *step);
                scene.moving().take(*step).unwrap();
            }
            assert_eq!(scene.moving().has_begun(), killed_after > 0);
            let holder = if killed_after == STEPS.len() { &scene.kept } else { &scene.data };
            symlink("/half", holder.join("16385.pgbaton-new")).unwrap();
            scene.moving().run().unwrap();
            scene.expect_all_aside();
            scene.moving().run().unwrap();
        }
    }

    #[test]
    fn what_cannot_be_finished_is_undone() {
        let scene = scene();
        for step in [Step::Move(0), Step::Move(1), Step::Link(0), Step::Link(1)] {
            scene.moving().take(step).unwrap();
        }
        // The README.txt cannot be written where a directory has its name.
        fs::create_dir(scene.data.join(LIST)).unwrap();
        let why = scene.moving().run().unwrap_err();
        assert!(why.contains("cannot move") && why.contains("main"), "{why}");
        assert!(!scene.moving().has_begun());
        scene.expect_whole(&scene.data);
    }

    #[test]
    fn somebody_elses_directory_is_in_nobodys_way() {
        let scene = scene();
        scene.moving().take(Step::Move(0)).unwrap();
        fs::create_dir(&scene.outside[0].place).unwrap();
        let why = scene.moving().run().unwrap_err();
        assert!(why.contains("something else is in its place"), "{why}");
        fs::remove_dir(&scene.outside[0].place).unwrap();
        scene.moving().run().unwrap();
        scene.expect_all_aside();
        fs::create_dir(&scene.data).unwrap();
        fs::write(scene.data.join("PG_VERSION"), "15").unwrap();
        assert!(scene.moving().run().unwrap_err().contains("something else is in its place"));
    }

    #[test]
    fn what_must_not_be_moved_is_refused_with_the_values() {
        let scene = scene();
        assert_eq!(scene.moving().refuse_what_cannot_be_moved(), Ok(()));
        let space = scene.outside[0].place.clone();
        fs::create_dir(space.join("PG_14_2021")).unwrap();
        let why = scene.moving().refuse_what_cannot_be_moved().unwrap_err();
        assert!(why.contains("pg_tblspc/16385") && why.contains("PG_14_2021"), "{why}");
        fs::remove_dir(space.join("PG_14_2021")).unwrap();
        let inside = [Outside { link: "pg_wal".into(), place: scene.data.join("wal") }];
        let why = Move { outside: &inside, ..scene.moving() }.refuse_what_cannot_be_moved().unwrap_err();
        assert!(why.contains("overlaps"), "{why}");
    }

    #[test]
    fn a_path_leads_to_the_same_place_whether_or_not_something_is_there() {
        let scene = scene();
        let root = fs::canonicalize(scene.home.path()).unwrap();
        symlink("there", root.join("link")).unwrap();
        symlink(root.join("link"), root.join("link-to-link")).unwrap();
        for _ in 0..2 {
            for name in ["there", "link", "link-to-link"] {
                assert_eq!(resolve(&root.join(name)), root.join("there"));
            }
            fs::create_dir(root.join("there")).unwrap_or_default();
        }
        symlink("circle", root.join("circle")).unwrap();
        assert_eq!(resolve(&root.join("circle")), root.join("circle"));
    }

    #[test]
    fn a_kept_directory_goes_with_what_it_leads_to() {
        let scene = scene();
        scene.moving().run().unwrap();
        let stranger = scene.home.path().join("stranger");
        fs::create_dir(&stranger).unwrap();
        symlink(&stranger, scene.kept.join("pg_tblspc/1")).unwrap();
        assert_eq!(moved_with(&scene.data, &scene.kept).len(), 2);
        all_kept(&scene.data)[0].remove().unwrap();
        assert!(stranger.is_dir());
        let names = fs::read_dir(scene.home.path()).unwrap().map(|entry| entry.unwrap().file_name());
        assert!(names.into_iter().all(|name| !name.to_string_lossy().contains(".kept-")));
        assert_eq!(fs::read_dir(scene.home.path().join("wal")).unwrap().count(), 0);
    }

    /// The volume of temporary files may be empty after each loss of power.
    #[test]
    fn a_tablespace_that_is_empty_is_refused_with_the_command_that_makes_its_directory() {
        let scene = scene();
        refuse_missing_tablespace(&scene.data).unwrap();
        let space = &scene.outside[0].place;
        fs::remove_dir_all(space.join("PG_15_2022")).unwrap();
        fs::set_permissions(&scene.data, std::os::unix::fs::PermissionsExt::from_mode(0o750)).unwrap();
        fs::create_dir(scene.data.join("global")).unwrap();
        let version = [&[0; 12][..], &202_209_061_u32.to_ne_bytes()].concat();
        fs::write(scene.data.join("global/pg_control"), version).unwrap();
        let why = refuse_missing_tablespace(&scene.data).unwrap_err();
        let place = format!("-- mkdir -m 750 {}/PG_15_202209061", space.display());
        assert!(
            why.contains("mount its volume") && why.contains("runuser --pty -u ") && why.ends_with(&place),
            "{why}"
        );
    }
}
