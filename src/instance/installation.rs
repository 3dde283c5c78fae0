//! Where the packages put PostgreSQL, for a node that has no resource yet.
//!
//! | packages | programs | data | configuration |
//! |---|---|---|---|
//! | Debian | `/usr/lib/postgresql/15/bin` | `/var/lib/postgresql/15/main` | `/etc/postgresql/15/main` |
//! | PGDG rpm | `/usr/pgsql-15/bin` | `/var/lib/pgsql/15/data` | with the data |
//! | Red Hat | `/usr/bin` | `/var/lib/pgsql/data` | with the data |
//! | SUSE | `/usr/lib/postgresql15/bin` | `/var/lib/pgsql/data` | with the data |
//!
//! The units of the rpm packages name the data directory, which administrators often change there.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use super::files::io::{beside, read_small, replace};
use super::files::layout::entries;
use super::files::{as_owner, settings};
use super::{Instance, unit};
use crate::parameters::Parameters;
use crate::sys::{Deadline, Owner, Program, read_as};
use crate::types::{for_shell, given_settings};

const DEBIAN: &str = "/etc/postgresql";
const SUSE: &str = "/usr/lib/postgresql";
const CONFIG: &str = "postgresql.conf";
const TIME_LIMIT: Duration = Duration::from_secs(30);
/// Of a configuration file.
const LARGEST_FILE: u64 = 16 << 20;
/// `FirstNormalObjectId`: `initdb` creates nothing from here on.
const FIRST_USER_OID: u32 = 16_384;

/// The paths of an instance, which need not exist yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Paths {
    pub major: u32,
    pub bindir: PathBuf,
    pub data: PathBuf,
    /// `postgresql.conf`.
    pub config: PathBuf,
}

/// The installed versions, or only that in `bindir`, each with its default paths. The newest is the last.
pub fn installed(bindir: Option<&Path>) -> Result<Vec<Paths>, String> {
    installed_for(&Parameters::read(|_| None).system_user, bindir)
}

/// Like `installed`, for a resource with this `system_user`, who runs the programs.
pub fn installed_for(user: &str, bindir: Option<&Path>) -> Result<Vec<Paths>, String> {
    let user = || Owner::lookup(user).map_err(|error| error.to_string());
    if let Some(bindir) = bindir {
        return Ok(vec![defaults(bindir.to_owned(), &user()?).map_err(|why| format!("{why}; correct --bindir"))?]);
    }
    let pgdg = below("/usr").into_iter().filter(|it| it.to_string_lossy().starts_with("/usr/pgsql-"));
    // On SUSE, /usr/bin leads to the highest version that is installed at the moment.
    let mut of_system: Vec<_> = below("/usr/lib").into_iter().filter(|it| is_suses(&it.join("bin"))).collect();
    if of_system.is_empty() {
        of_system.push("/usr".into());
    }
    let roots = of_system.into_iter().chain(pgdg).chain(below("/usr/lib/postgresql"));
    let places: Vec<_> = roots.map(|root| root.join("bin")).filter(|it| it.join("postgres").exists()).collect();
    let mut found = Vec::new();
    for bindir in places {
        found.extend(defaults(bindir, &user()?));
    }
    found.sort_by_key(|paths| paths.major);
    Ok(found)
}

/// Where SUSE has the programs of this version.
pub fn suses_programs(major: u32) -> PathBuf {
    format!("{SUSE}{major}/bin").into()
}

fn is_suses(bindir: &Path) -> bool {
    let version = bindir.to_str().and_then(|path| path.strip_prefix(SUSE)?.strip_suffix("/bin"));
    version.is_some_and(|major| major.parse::<u32>().is_ok()) && bindir.join("postgres").exists()
}

fn below(directory: impl AsRef<Path>) -> Vec<PathBuf> {
    entries(directory.as_ref()).iter().map(|name| directory.as_ref().join(name)).collect()
}

fn defaults(bindir: PathBuf, user: &Owner) -> Result<Paths, String> {
    let postgres = Program::new(bindir.join("postgres")).owned_by(user).arg("--version");
    let version = postgres.run(Deadline::after(TIME_LIMIT)).map_err(|error| error.to_string())?;
    let major = version.split(|c: char| !c.is_ascii_digit()).find_map(|digits| digits.parse::<u32>().ok());
    let major = major.ok_or_else(|| format!("{postgres} names no version"))?;
    let is_debian = bindir.starts_with("/usr/lib/postgresql");
    let data = if is_debian {
        format!("/var/lib/postgresql/{major}/main").into()
    } else {
        let [of_system, of_pgdg] = rpm_units(major);
        data_of(if bindir == Path::new("/usr/bin") || is_suses(&bindir) { &of_system } else { &of_pgdg })
    };
    let config = if is_debian { format!("{DEBIAN}/{major}/main/{CONFIG}").into() } else { data.join(CONFIG) };
    Ok(Paths { major, bindir, data, config })
}

/// The units of Red Hat's and of PGDG's packages, each with the data directory that it has by default.
fn rpm_units(major: u32) -> [(String, PathBuf); 2] {
    [
        ("postgresql.service".to_owned(), "/var/lib/pgsql/data".into()),
        (format!("postgresql-{major}.service"), format!("/var/lib/pgsql/{major}/data").into()),
    ]
}

fn data_of((name, default): &(String, PathBuf)) -> PathBuf {
    unit::data_directory(name).unwrap_or_else(|| default.clone())
}

/// The instances that the packages of these versions know.
pub fn instances(installed: &[Paths]) -> Vec<Paths> {
    let of_debian = |version: &Paths, directory: PathBuf| {
        let asked = Paths { config: directory.join(CONFIG), data: directory, ..version.clone() };
        let data = settings::read_one(&asked.instance(), "data_directory", Deadline::after(TIME_LIMIT))?;
        let config = last_config_file(Path::new(&data)).unwrap_or(asked.config.clone());
        Some(Paths { data: data.into(), config, ..asked })
    };
    let of = |version: &Paths| match version.debian_name() {
        Some(_) => {
            below(format!("{DEBIAN}/{}", version.major)).into_iter().filter_map(|it| of_debian(version, it)).collect()
        }
        // All of SUSE's versions have the same default.
        None if major_in(&version.data).is_some_and(|major| major != version.major) => Vec::new(),
        None => vec![version.clone()],
    };
    installed.iter().flat_map(of).filter(|paths| paths.config.exists()).collect()
}

/// The instance in `data`, else the only one, else the place for a new one.
pub fn find(installed: &[Paths], data: Option<&Path>) -> Result<Paths, String> {
    let mut known = instances(installed);
    known.retain(|paths| data.is_none_or(|data| paths.data == data));
    if known.len() > 1 {
        let all = known.iter().map(|paths| paths.data.to_string_lossy()).collect::<Vec<_>>().join(", ");
        return Err(format!("there are several instances: {all}; name one with --pgdata"));
    }
    let major = data.and_then(major_in);
    match (known.pop(), data) {
        (Some(paths), _) => Ok(paths),
        (None, Some(data)) => {
            with_programs(installed, major, data, &last_config_file(data).unwrap_or(data.join(CONFIG)))
        }
        (None, None) => {
            let newest = installed.last().ok_or_else(|| not_installed(None))?;
            with_programs(installed, major_in(&newest.data).or(Some(newest.major)), &newest.data, &newest.config)
        }
    }
}

/// The file that the server in this directory has read at its last start. Patroni keeps one in the data directory,
/// whatever Debian's `/etc/postgresql` says about that.
fn last_config_file(data: &Path) -> Option<PathBuf> {
    let file = config_file_in(&read_small(&data.join("postmaster.opts")).ok()?)?;
    // A copy of a data directory still has the original's options.
    let is_of_another = file.with_file_name("PG_VERSION").exists() && !is_same(file.parent()?, data);
    (file.is_absolute() && file.exists() && !is_of_another).then_some(file)
}

fn is_same(one: &Path, other: &Path) -> bool {
    one.canonicalize().is_ok_and(|one| other.canonicalize().is_ok_and(|other| one == other))
}

/// By the command line in `postmaster.opts`, which puts each argument in double quotes and escapes nothing.
fn config_file_in(options: &str) -> Option<PathBuf> {
    let (_, arguments) = options.trim_end().strip_suffix('"')?.split_once(" \"")?;
    let arguments: Vec<_> = arguments.split("\" \"").map(str::to_owned).collect();
    let given = given_settings(&arguments).into_iter().rfind(|(name, _)| name == "config_file");
    let directory = arguments.iter().rposition(|it| it == "-D").and_then(|at| arguments.get(at + 1));
    given.map(|(_, file)| file.into()).or(directory.map(|it| Path::new(it).join(CONFIG)))
}

fn major_in(data: &Path) -> Option<u32> {
    read_small(&data.join("PG_VERSION")).ok()?.trim().parse().ok()
}

/// These paths, with the programs of that version or else of the newest.
pub fn with_programs(installed: &[Paths], major: Option<u32>, data: &Path, config: &Path) -> Result<Paths, String> {
    let fitting = installed.iter().filter(|version| major.is_none_or(|major| version.major == major));
    let version = fitting.max_by_key(|it| (it.data == data, it.major)).ok_or_else(|| not_installed(major))?;
    Ok(Paths { data: data.to_owned(), config: config.to_owned(), ..version.clone() })
}

pub fn not_installed(major: Option<u32>) -> String {
    let version = major.map(|major| format!(" {major}")).unwrap_or_default();
    format!("the server of PostgreSQL{version} is not installed; install it, or name its programs with --bindir")
}

impl Paths {
    /// As parameters of the resource.
    pub fn parameters(&self) -> Vec<(&'static str, String)> {
        let paths =
            [("bindir", &self.bindir), ("pgdata", &self.data)].map(|(name, it)| (name, it.display().to_string()));
        paths.into_iter().chain(self.start_opts().map(|options| ("start_opts", options))).collect()
    }

    pub fn start_opts(&self) -> Option<String> {
        let option = format!("config_file={}", self.config.display());
        (self.config != self.data.join(CONFIG)).then(|| format!("-c {}", for_shell(&option)))
    }

    pub fn instance(&self) -> Instance {
        let values = self.parameters();
        let read = Parameters::read(|name| values.iter().find(|it| it.0 == name).map(|it| it.1.as_str()));
        Instance::new(&read, "pgsql")
    }

    /// What Debian's tools call it, such as `main`.
    pub fn debian_name(&self) -> Option<&str> {
        self.config.strip_prefix(format!("{DEBIAN}/{}", self.major)).ok()?.parent()?.to_str()
    }

    /// Debian's directory for an instance with this data, if the server reads its configuration elsewhere.
    pub fn unused_configuration(&self) -> Option<PathBuf> {
        let name = self.data.strip_prefix(format!("/var/lib/postgresql/{}", self.major)).ok()?;
        let directory = Path::new(DEBIAN).join(self.major.to_string()).join(name);
        (self.debian_name().is_none() && directory.join(CONFIG).exists()).then_some(directory)
    }

    /// The package's unit that would start it.
    pub fn unit(&self) -> Option<String> {
        let unused = self.unused_configuration();
        match self.debian_name().or(unused.as_ref().and_then(|it| it.file_name()?.to_str())) {
            Some(name) => Some(format!("postgresql@{}-{name}.service", self.major)),
            None => rpm_units(self.major).into_iter().find(|it| data_of(it) == self.data).map(|(name, _)| name),
        }
    }

    pub fn exists(&self) -> bool {
        self.data.join("PG_VERSION").exists()
    }

    /// Whether it has a database, table or tablespace that `initdb` has not made.
    pub fn has_user_data(&self) -> bool {
        let databases = below(self.data.join("base"));
        let mut all =
            databases.iter().flat_map(below).chain(databases.clone()).chain(below(self.data.join("pg_tblspc")));
        all.any(|path| path.file_name().and_then(|name| name.to_str()?.parse().ok()) >= Some(FIRST_USER_OID))
    }
}

/// The major version of the instance's programs. All nodes have that, whatever is left in a data directory.
pub fn major_in_bindir(instance: &Instance) -> Option<u32> {
    let parameters = instance.parameters();
    Some(installed_for(&parameters.system_user, Some(&parameters.bindir)).ok()?.pop()?.major)
}

/// Reads a file as the instance's system user. A missing one is empty.
pub fn read(instance: &Instance, path: &Path) -> Result<Vec<u8>, String> {
    let owner = instance.owner().map_err(|error| error.to_string())?;
    match read_as(path, &owner, LARGEST_FILE, Deadline::after(TIME_LIMIT)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        read => read.map_err(|error| format!("the user postgres cannot read {}: {error}", path.display())),
    }
}

/// Replaces or creates a file as that user. It gets no permission beyond `most`, nor one that it has lacked.
/// A link to it stays a link.
pub fn write(instance: &Instance, path: &Path, most: u32, bytes: Vec<u8>) -> Result<(), String> {
    let file = path.to_owned();
    let work = move || {
        let file = fs::canonicalize(&file).unwrap_or(file);
        file.parent().map_or(Ok(()), fs::create_dir_all)?;
        let mode = fs::metadata(&file).map_or(most, |found| found.permissions().mode() & most);
        replace(&file, &beside(&file, ".pgbaton-new"), mode, &bytes)
    };
    let written = as_owner::run(instance, work, Deadline::after(TIME_LIMIT));
    written.map_err(|error| format!("the user postgres cannot write {}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_configuration_is_where_the_last_start_had_it() {
        for (arguments, expected) in [
            (r#" "-D" "/data" "--config-file=/data/own.conf" "--port=5432""#, Some("/data/own.conf")),
            (r#" "-D" "/data" "-c" "config_file=/etc/a b/postgresql.conf""#, Some("/etc/a b/postgresql.conf")),
            (r#" "-D" "/data""#, Some("/data/postgresql.conf")),
            ("", None),
        ] {
            assert_eq!(config_file_in(&format!("/usr/bin/postgres{arguments}\n")), expected.map(PathBuf::from));
        }
    }
}
