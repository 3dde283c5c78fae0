//! What systemd knows about a unit that starts a server, or manages one or its address.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::files::layout::entries;
use crate::parameters::Parameters;
use crate::sys::{Deadline, Owner, Program, read_untrusted};
use crate::types::split_words;

const TIME_LIMIT: Duration = Duration::from_secs(30);

/// The `EnvironmentFile` of the unit that a mask hides.
const SUSES_FILE: &str = "/etc/sysconfig/postgresql";

/// Empty if systemd does not tell.
pub fn property(unit: &str, name: &str) -> String {
    let show = Program::new("systemctl").args(["show", "--value", "-p", name, "--", unit]);
    show.run(Deadline::after(TIME_LIMIT)).unwrap_or_default().trim().to_owned()
}

/// The services with such a name that run or are enabled, among others: systemd has those loaded.
pub fn loaded(pattern: &str) -> Result<Vec<String>, String> {
    let list = Program::new("systemctl").args(["list-units", "--all", "--plain", "--no-legend", "--type=service"]);
    let listed = list.arg(pattern).run(Deadline::after(TIME_LIMIT)).map_err(|error| error.to_string())?;
    Ok(listed.lines().filter_map(|line| line.split_whitespace().next()).map(str::to_owned).collect())
}

pub fn is_active(unit: &str) -> bool {
    property(unit, "ActiveState") == "active"
}

/// `UnitFileState` would not tell for an init script, such as Debian's for `repmgrd`.
pub fn starts_at_boot(unit: &str) -> bool {
    !property(unit, "WantedBy").is_empty()
}

/// The unit's file with its drop-ins.
pub fn text(unit: &str) -> String {
    Program::new("systemctl").args(["cat", "--", unit]).run(Deadline::after(TIME_LIMIT)).unwrap_or_default()
}

/// The absolute paths among the arguments of the unit's command, and in the variables that those name.
pub fn paths_given(unit: &str) -> Vec<PathBuf> {
    let (command, variables) = (property(unit, "ExecStart"), variables(unit));
    let arguments = command.split_once("argv[]=").and_then(|(_, rest)| rest.split(" ; ").next()).unwrap_or_default();
    let mut paths = Vec::new();
    for argument in arguments.split_whitespace().skip(1) {
        let argument = argument.rsplit('=').next().unwrap_or(argument);
        let name = argument.strip_prefix('$').map(|name| name.trim_matches(['{', '}']));
        let value = variables.iter().rfind(|it| Some(it.0.as_str()) == name).map_or(argument, |it| it.1.as_str());
        paths.extend(value.split([' ', '=']).map(PathBuf::from).filter(|path| path.is_absolute()));
    }
    paths
}

/// A program beside Pacemaker that adds and removes addresses.
#[derive(Clone, Debug)]
pub struct AddressManager {
    pub unit: String,
    /// All addresses that its configuration names.
    pub addresses: Vec<IpAddr>,
}

/// Those that run, or would after a boot.
pub fn address_managers() -> Vec<AddressManager> {
    let units = ["vip-manager*", "keepalived*"].into_iter().flat_map(|pattern| loaded(pattern).unwrap_or_default());
    let manager = |unit: String| {
        let mut files = paths_given(&unit);
        files.extend(unit.starts_with("keepalived").then(|| "/etc/keepalived/keepalived.conf".into()));
        let mut texts: Vec<_> = files.iter().map(|file| text_of(file)).collect();
        texts.extend(variables(&unit).into_iter().map(|(_, value)| value).chain([property(&unit, "ExecStart")]));
        let lines =
            texts.iter().flat_map(|text| text.lines()).filter(|line| !line.trim_start().starts_with(['#', '!']));
        let words = lines.flat_map(|line| line.split(|c: char| !c.is_ascii_hexdigit() && c != '.' && c != ':'));
        AddressManager { addresses: words.filter_map(|word| word.parse().ok()).collect(), unit }
    };
    units.filter(|unit| is_active(unit) || starts_at_boot(unit)).map(manager).collect()
}

/// The data directory that the unit names, as those of the rpm packages do.
pub(super) fn data_directory(unit: &str) -> Option<PathBuf> {
    let names_it =
        |(name, value): &(String, String)| ["PGDATA", "POSTGRES_DATADIR"].contains(&&**name) && !value.is_empty();
    let (_, value) = variables(unit).into_iter().rfind(names_it)?;
    // SUSE's default begins so, and its script has a shell expand it.
    let path = match value.strip_prefix("~postgres/") {
        Some(below) => Owner::lookup("postgres").ok()?.home().join(below),
        None => value.into(),
    };
    Some(path.components().collect())
}

/// The variables that the unit sets, itself or by files. The last of a name counts.
pub fn variables(unit: &str) -> Vec<(String, String)> {
    let is_masked = property(unit, "LoadState") == "masked";
    let Environment { mut assignments, mut files } =
        if is_masked { Environment::written_in(&drop_ins(unit)) } else { Environment::of(unit) };
    if is_masked && unit == "postgresql.service" {
        files.insert(0, SUSES_FILE.to_owned());
    }
    for file in files {
        assignments.extend(text_of(Path::new(&file)).lines().map(|line| words(line).join(" ")));
    }
    let pairs = assignments.iter().filter(|it| !it.starts_with(['#', ';'])).filter_map(|it| it.split_once('='));
    pairs.map(|(name, value)| (name.trim().to_owned(), value.to_owned())).collect()
}

/// An `EnvironmentFile` often lies in the home of postgres. One that cannot be read is empty.
fn text_of(file: &Path) -> String {
    const LARGEST: u64 = 1 << 20;
    let Ok(user) = Owner::lookup(&Parameters::read(|_| None).system_user) else { return String::new() };
    let bytes = read_untrusted(file, &user, LARGEST, Deadline::after(TIME_LIMIT)).unwrap_or_default();
    String::from_utf8_lossy_owned(bytes)
}

/// A unit's `Environment=` and `EnvironmentFile=`.
#[derive(Default)]
struct Environment {
    assignments: Vec<String>,
    files: Vec<String>,
}

impl Environment {
    fn of(unit: &str) -> Self {
        let listed = property(unit, "EnvironmentFiles");
        let files = listed.lines().filter_map(|line| line.rsplit_once(" (")).map(|(file, _)| file.to_owned());
        Environment { assignments: words(&property(unit, "Environment")), files: files.collect() }
    }

    fn written_in(text: &str) -> Self {
        let mut found = Environment::default();
        for (key, value) in text.lines().filter_map(|line| line.split_once('=')) {
            match (key.trim(), value.trim()) {
                ("Environment", "") => found.assignments.clear(),
                ("Environment", value) => found.assignments.extend(words(value)),
                ("EnvironmentFile", "") => found.files.clear(),
                ("EnvironmentFile", value) => found.files.push(value.trim_start_matches('-').to_owned()),
                _ => {}
            }
        }
        found
    }
}

/// The administrator's additions to a unit. systemd 257 no longer reads them once the unit is masked, but they still
/// tell where the server's data is.
fn drop_ins(unit: &str) -> String {
    let directory = PathBuf::from(format!("/etc/systemd/system/{unit}.d"));
    let mut names = entries(&directory);
    names.retain(|name| name.to_string_lossy().ends_with(".conf"));
    names.iter().map(|name| text_of(&directory.join(name)) + "\n").collect()
}

/// systemd quotes an assignment as a shell would, and ignores a line with an open quote.
fn words(text: &str) -> Vec<String> {
    split_words(text).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_drop_in_is_read_as_systemd_does() {
        let text = "[Service]\nEnvironment=OLD=1\nEnvironment=\n#Environment=A=0\nEnvironment = A=1 \"PGDATA=/my data\"\n\
                    EnvironmentFile=-/etc/sysconfig/pgsql\nUser=postgres";
        let found = Environment::written_in(text);
        assert_eq!(found.assignments, ["A=1", "PGDATA=/my data"]);
        assert_eq!(found.files, ["/etc/sysconfig/pgsql"]);
    }

    #[test]
    fn quotes_hold_an_assignment_together() {
        assert_eq!(
            words(r#"A=1 "PGDATA=/my data" "B=it's \"x\"" C='2 3'"#),
            ["A=1", "PGDATA=/my data", "B=it's \"x\"", "C=2 3"]
        );
    }
}
